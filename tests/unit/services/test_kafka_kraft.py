"""What services/kafka decides about controllers, the migration, and where partitions go."""

import random
from collections import Counter
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

FIRST, SECOND, THIRD = 3000, 3001, 3002


@pytest.fixture
def controller(program, monkeypatch, tmp_path):
    """The program of controller 1."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CONTROLLER_PORT", "19093")
    (tmp_path / "data/logs").mkdir(parents=True)
    return program("kafka", "kafka_controller")


def member(id_, directory=b"own", current=True):
    return SimpleNamespace(id=id_, directory=directory, caught_up=90_000 if current else 1)


def quorum(controller, *voters, observers=()):
    hosts = {each.id: "127.0.0.1" for each in voters}
    return controller.Quorum("id", FIRST, "host", {v.id: v for v in voters}, observers, hosts)


def test_no_controller_stops_that_the_majority_needs(controller):
    whole = quorum(controller, member(FIRST), member(SECOND), member(THIRD))
    weak = quorum(controller, member(FIRST), member(SECOND), member(THIRD, current=False))
    for action in ("restart", "replace", "maintenance"):
        assert controller.may_stop(whole, FIRST, action) == ""
        assert controller.may_stop(weak, THIRD, action) == ""
        assert "majority" in controller.may_stop(weak, SECOND, action)
    assert "still votes" in controller.may_stop(whole, THIRD, "decommission")


def test_a_single_controller_restarts_but_is_not_replaced(controller):
    single = quorum(controller, member(FIRST))
    assert controller.may_stop(single, FIRST, "restart") == ""
    assert "no majority" in controller.may_stop(single, FIRST, "replace")


def test_a_controller_is_ready_only_with_its_own_vote(controller):
    def why(own):
        return controller.unready(quorum(controller, member(FIRST), own), b"own")

    assert why(member(SECOND)) == ""
    assert why(member(SECOND, b"former")) == why(member(THIRD)) == "it does not vote"
    assert "lacks metadata" in why(member(SECOND, current=False))
    moved = quorum(controller, member(FIRST), member(SECOND))._replace(hosts={SECOND: "10.0.0.9"})
    assert "former address" in controller.unready(moved, b"own")


def test_the_former_volume_loses_its_vote_only_when_the_new_one_has_caught_up(
    controller, monkeypatch
):
    def asked(*voters, current=True):
        found = quorum(controller, *voters, observers=[member(SECOND, current=current)])
        monkeypatch.setattr(controller.kraft, "quorum", lambda *_: found)
        monkeypatch.setattr(controller.kraft, "ask", ask := Mock())
        controller.join()
        return [(call.args[1], call.kwargs["directory"]) for call in ask.call_args_list]

    monkeypatch.setattr(controller.kraft, "directory", lambda: b"own")
    lost = member(SECOND, b"former", current=False)
    assert asked(member(FIRST), lost, member(THIRD), current=False) == []
    assert asked(member(FIRST), lost, member(THIRD)) == [("RemoveRaftVoter", b"former")]
    assert asked(member(FIRST), member(THIRD)) == [("AddRaftVoter", b"own")]
    with pytest.raises(ConnectionError, match="too few"):
        asked(member(FIRST), lost, member(THIRD, current=False))


def test_only_the_first_controller_begins_a_cluster(controller, monkeypatch, capsys):
    monkeypatch.setenv("POD_PEERS", "")
    with pytest.raises(SystemExit):
        controller.replace()
    assert "volumes restore" in capsys.readouterr().err
    monkeypatch.setattr(controller, "prepare", prepare := Mock())
    controller.create()
    prepare.assert_called_once_with(begins=False)


@pytest.fixture
def migration(controller):
    return controller.kafka_migration


def test_no_stage_begins_before_the_former_one_is_complete(migration, monkeypatch):
    def at(brokers=(), claimed=True, copied=True, finalized=False):
        state = migration.State(list(brokers), claimed, 7 if copied else -1, finalized)
        monkeypatch.setattr(migration, "state_at", lambda _: state)

    monkeypatch.setenv("MODE", "migration-copy")
    monkeypatch.setattr(migration, "source", str)
    at([0, 1, 2], copied=False)
    assert "not copied" in migration.keeps_broker("migration-trial")
    assert "KAFKA_MODE=migration-copy" in migration.keeps_controller("kraft", [])
    assert "migration-undo" in migration.keeps_broker("zookeeper")
    at([2])
    assert migration.keeps_broker("migration-trial") == ""
    assert "ZooKeeper mode: 2" in migration.keeps_controller("kraft", [])
    at()
    assert migration.keeps_controller("kraft", []) == ""
    at(finalized=True)
    assert "cannot be undone" in migration.keeps_controller("migration-trial", [])
    with pytest.raises(SystemExit):
        migration.admit_with_zookeeper("zk/kafka")


@pytest.mark.parametrize(
    ("own", "wanted"), [("zookeeper", "migration-trial"), ("kraft", "zookeeper")]
)
def test_a_broker_that_is_two_stages_away_says_no_too(migration, monkeypatch, own, wanted):
    monkeypatch.setenv("MODE", own)
    monkeypatch.setattr(migration, "source", str)
    monkeypatch.setattr(migration, "state_at", lambda _: migration.State([0], False, -1, False))
    assert "complete KAFKA_MODE=migration-copy" in migration.keeps_broker(wanted)
    assert migration.keeps_broker(own) == migration.keeps_broker("migration-copy") == ""


@pytest.mark.parametrize(("end", "is_refused"), [(502, False), (600, True)])
def test_the_way_back_needs_all_changes_in_zookeeper(controller, monkeypatch, end, is_refused):
    migration, leader = controller.kafka_migration, member(FIRST)
    leader.end = end
    monkeypatch.setenv("MODE", "migration-copy")
    monkeypatch.setattr(migration, "source", str)
    monkeypatch.setattr(migration, "state_at", lambda _: migration.State([0], True, 500, False))
    monkeypatch.setattr(migration.kraft, "quorum", lambda _: quorum(controller, leader))
    assert ("lacks changes" in migration.keeps_controller("migration-undo", [])) is is_refused


def test_the_sources_of_an_old_release_are_not_its_library(controller, tmp_path):
    (libs := tmp_path / "kafka_2.12-2.3.0/libs").mkdir(parents=True)
    for ending in ("-sources.jar", ".jar", "-test.jar"):
        (libs / f"kafka_2.12-2.3.0{ending}").touch()
    assert controller.kafka_release.library().name == "kafka_2.12-2.3.0.jar"


def test_a_volume_of_the_other_mode_starts_no_broker(migration, monkeypatch, capsys):
    kraft = migration.kraft
    monkeypatch.setattr(migration, "state_at", lambda _: migration.State([], False, -1, False))
    kraft.IDENTITY.write_text("#a comment\nversion=0\nbroker.id=1\n")
    with pytest.raises(SystemExit):
        migration.admit_with_kraft()
    (kraft.LOGS / "__cluster_metadata-0").mkdir()
    migration.admit_with_kraft()
    kraft.IDENTITY.write_text("version=1\nnode.id=1\ncluster.id=a\n")
    with pytest.raises(SystemExit):
        migration.admit_with_zookeeper("zk/kafka")
    assert capsys.readouterr().err.count("its volume is that of a broker in") == 2
    monkeypatch.setenv("MODE", "migration-copy")
    migration.admit_with_zookeeper("zk/kafka")
    assert kraft.identity() == {"version": "0", "broker.id": "1", "cluster.id": "a"}


@pytest.fixture
def moves(program):
    return program("kafka", "kafka_moves")


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("zones", ["", "abc"])
def test_partitions_become_even_and_lose_no_copy_and_no_zone(moves, seed, zones):
    chance = random.Random(seed)
    racks = {id_: zones[id_ % 3] if zones else None for id_ in range(6)}
    before = {
        (f"topic-{topic}", number): chance.sample(range(3), chance.randint(1, 3))
        for topic in range(5)
        for number in range(chance.randint(1, 20))
    }
    after = moves.evenly_led(moves.balanced(before, racks))
    for key, replicas in after.items():
        assert len(set(replicas)) == len(replicas) == len(before[key])
        assert moves.spread(replicas, racks) >= moves.spread(before[key], racks)
    load = Counter(each for replicas in after.values() for each in replicas)
    assert max(load.values()) - min(load[id_] for id_ in racks) <= 1 + bool(zones)
    assert moves.evenly_led(moves.balanced(after, racks)) == after

    left = moves.drained(after, racks, 5)
    for key, replicas in left.items():
        assert 5 not in replicas
        assert moves.spread(replicas, racks) == moves.spread(after[key], racks)
        assert replicas == after[key] or 5 in after[key]


def test_a_broker_is_not_drained_to_one_that_leaves_too(moves, capsys):
    with pytest.raises(SystemExit):
        moves.drained({("orders", 0): [0, 1, 2]}, dict.fromkeys(range(4)), 2)
    assert "it still has partitions: 1 (orders-0)" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("given", "users"),
    [
        ("User:admin", "User:kafka;User:admin"),
        ("User:CN=a,O=b; User:kafka;", "User:kafka;User:CN=a,O=b"),
        ("", "User:kafka"),
    ],
)
def test_the_servers_stay_super_users(controller, monkeypatch, given, users):
    """With other super users the servers refused each other (bitnami/containers 23237)."""
    monkeypatch.setenv("FRAMEWORK_NAME", "kafka")
    assert "super.users" not in controller.properties()
    monkeypatch.setenv("KAFKA_SUPER_USERS", given)
    assert controller.properties()["super.users"] == users
    assert controller.kafka_release.own_properties()["super.users"] == users, "in ZooKeeper mode"
