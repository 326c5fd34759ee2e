"""The options of moves, `rebalance`, and what other commands show of moves."""

import json
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace

import pytest
from fastapi.testclient import TestClient

from holdfast.core import operator_commands as od
from holdfast.core.conditions.moves import _not_started_condition, of_moves
from holdfast.core.progress.evacuations import moves_using_host
from holdfast.core.progress.moves import describe_move_state
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.moves import Evacuation, Move, MovePhase, TransferSession, TransferTask
from holdfast.core.records.pods import Pod, Retired
from holdfast.mesos.inventory import Inventory, Running
from holdfast.mesos.messages import TaskState
from holdfast.mesos.room import Room
from holdfast.service.instance_names import executor_id
from holdfast.service.model import VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import as_replicated
from holdfast_cli.display import move_words
from holdfast_cli.operate import move_watch
from holdfast_executor.contract.progress import Progress
from tests.unit.api.agents import ListedAgents
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import (
    MEMBER,
    NOW,
    SERVICE,
    Source,
    all_well,
    answered,
    framework,
    reservation,
)
from tests.unit.api.serving import multi_app, serving, single_app
from tests.unit.core.moves.test_rebalance import BY_ZONE, listed, placed

COPYING = Move(
    *("move-1", "etcd-0", MovePhase.COPYING, NOW, NOW, "resource-volume-0", "host-1"),
    target_host="host-5",
    target=reservation(5, "volume-new"),
    session=TransferSession(
        "s", 3000, TransferTask("receiver-1", "agent-5", TaskState.RUNNING, NOW)
    ),
)


@contextmanager
def cluster(view, hosts, **more):
    source = Source(view)
    agents = ListedAgents(*(listed(host, **more) for host in hosts.split()))
    with serving(single_app(source, agents=agents)) as url:
        yield source, url


def inventory(*running):
    found = tuple(
        Running(
            kind=kind,
            id=id_,
            framework_id="framework-1",
            agent_id="agent-5",
            hostname="host-5",
            roles=frozenset(),
            since=NOW,
        )
        for kind, id_ in running
    )
    return lambda _roles: Inventory(
        held=(), running=found, silent=(), agents=frozenset(), room=Room()
    )


@pytest.mark.parametrize(
    "options",
    [
        *(["--limit", bad] for bad in ("100", "100Mbit", "-1M", "10b", "")),
        ["--max-pause", "0"],
        ["--timeout", "5"],
        ["--force"],
        ["--cancel", "--to", "host-5"],
    ],
)
def test_options_that_could_be_misread_order_nothing(run, source, options):
    assert run("pod", "move", "etcd-0", *options).exit_code == 2
    assert not source.commands


@pytest.mark.parametrize(
    "query", ["limit=100", "limit=-1", "limit=nan", "max_pause=inf", "max_pause=0", "to="]
)
def test_the_api_refuses_bad_parameters(query):
    source = Source()
    http = TestClient(single_app(source, names=["testserver"]))
    answer = http.post(f"/v1/pod/etcd-0/move?{query}")
    assert (answer.status_code, source.commands) == (400, [])
    assert answer.json()["message"].endswith("Nothing was changed.")


def test_the_options_reach_the_core_in_bytes_and_seconds(run, source):
    done = replace(COPYING, phase=MovePhase.DONE, target=None, session=None)
    source.view = replace(all_well(), moves={"etcd-0": done})
    result = run("pod", "move", "etcd-0", "--bandwidth", "2M/s", "--max-pause", "2m", "--json")
    assert json.loads(result.stdout)["move"]["id"] == "move-1"
    assert source.commands == [od.MovePod("etcd-0", limit=2 * 1024**2, max_pause=120.0)]


def test_an_unknown_target_is_refused_with_the_nearest_name(run):
    with cluster(all_well(), "alpha beta") as (source, url):
        result = run("pod", "move", "etcd-0", "--to", "alpah", at=url)
    assert (result.exit_code, source.commands) == (4, [])
    assert "Did you mean 'alpha'?" in result.stderr


def test_rebalance_asks_and_orders_what_was_shown(run):
    with cluster(placed("a1 a2", BY_ZONE), "a1 a2 b1") as (source, url):
        declined = run("rebalance", typed="n\n", at=url)
        assert (declined.exit_code, source.commands) == (1, [])
        assert declined.stdout.splitlines()[1].split()[:3] == ["etcd-1", "a2", "b1"]
        assert json.loads(run("rebalance", "--json", at=url).stdout)["moves"][0]["target"] == "b1"
        assert "move: etcd-1" in run("rebalance", "--yes", "--dry-run", at=url).stdout
        assert not source.commands
        assert run("rebalance", "--limit", "1K", typed="y\n", at=url).exit_code == 0
    assert source.commands == [od.MovePod("etcd-1", to="b1", limit=1024)]


def test_rebalance_says_that_a_host_name_changes(run):
    view = placed("a1 a2", BY_ZONE)
    service = replace(view.service, pods=(replace(view.service.pods[0], image="etcd:3"),))
    with cluster(replace(view, service=service), "a1 a2 b1") as (_, url):
        result = run("rebalance", "--dry-run", at=url)
    assert "The host name of etcd-1 CHANGES when it leaves a2" in result.stdout


def test_rebalance_says_what_it_cannot_mend(run):
    with cluster(placed("a1 a2", BY_ZONE), "a1 a2 b1", disk=100) as (_, url):
        result = run("rebalance", at=url)
    assert result.exit_code == 11
    assert "does not fit b1 (disk: needs 512" in result.stdout


def test_a_proposal_that_has_changed_is_not_carried_out():
    source, agents = Source(placed("a1 a2", BY_ZONE)), ListedAgents(listed("c1"))
    http = TestClient(single_app(source, names=["testserver"], agents=agents))
    seen = [{"instance": "etcd-1", "source": "a2", "target": "b1"}]
    assert http.post("/v1/rebalance", json=seen).status_code == 409
    assert http.post("/v1/rebalance", json=[{"instance": 1}]).status_code == 400
    assert not source.commands


def test_the_tasks_of_a_move_are_no_orphans():
    executor = executor_id(SERVICE.name, "move.etcd-0", "1")
    ask = inventory(("task", "receiver-1"), ("executor", executor))
    source = Source(replace(all_well(), moves={"etcd-0": COPYING}))
    http = TestClient(single_app(source, names=["testserver"], ask_master=ask))
    items = http.get("/v1/orphans").json()["items"]
    assert [(each["class"], each["applicable"]) for each in items] == [("explained", False)] * 2


def test_a_host_is_not_empty_while_a_copy_or_any_task_of_ours_is_there():
    emptied = replace(all_well(), evacuations={"host-5": Evacuation("host-5", NOW)})

    def state(view, *running):
        app = single_app(Source(view), names=["testserver"], ask_master=inventory(*running))
        return TestClient(app).get("/v1/maintenance/host-5/move").json()

    assert state(emptied)["safe"]
    assert not state(emptied, ("task", "unrecorded"))["safe"]
    assert not state(replace(emptied, connected=False))["safe"]
    copying = state(replace(emptied, moves={"etcd-0": COPYING}))
    assert (copying["safe"], copying["waits_for"]) == (False, ["etcd-0 is being copied to host-5"])


@pytest.mark.parametrize(("storage", "action"), [("", "moving"), ("local", "being copied")])
def test_replicated_volumes_are_said_to_be_copied_only_in_a_conversion(storage, action):
    view = all_well()
    pods = {**view.pods, "etcd-0": replace(view.pods["etcd-0"], replicated_volume_ids=("image-0",))}
    view = replace(view, pods=pods, moves={"etcd-0": replace(COPYING, storage=storage)})
    assert list(moves_using_host(view, "host-5")) == [("etcd-0", f"etcd-0 is {action} to host-5")]


def test_a_host_of_a_framework_is_empty_only_when_all_services_have_left():
    orders = {"host-1": Evacuation("host-1", NOW)}
    gone = replace(all_well(), service=replace(SERVICE, name="gone"), pods={}, evacuations=orders)
    source = ManySource(view=framework(gone, replace(all_well(), evacuations=orders)))
    http = TestClient(multi_app(source, names=["testserver"], ask_master=inventory()))
    whole = http.get("/v1/maintenance/host-1/move").json()
    assert (whole["safe"], whole["instances"]) == (False, [f"{SERVICE.name}: etcd-0"])
    own = http.get("/v1/service/gone/maintenance/host-1/move").json()
    assert (own["safe"], own["other_services"]) == (True, [SERVICE.name])


def test_a_half_copy_is_not_offered_for_a_restore(run, source):
    reason = Cause(CauseCode.HALF_COPY, "a half copy")
    left = Retired("r", Pod("etcd", 0, reservation(5, "volume-new")), reason, NOW)
    source.view = replace(all_well(), retired={"r": left})
    assert json.loads(run("volumes", "list", "--json").stdout)[-1]["half_copy"]
    assert "Give it back?" not in run("volumes", "restore", "volume-new").output


@pytest.mark.parametrize("closed", [False, True])
def test_the_way_back_from_a_target_works_as_printed_and_is_not_destroyed_unawares(
    run, source, closed
):
    held = reservation(7, "volume-old")
    switched = replace(COPYING, phase=MovePhase.SWITCHED, target=None, session=None)
    switched = replace(switched, source=held.resource_id, source_host=held.hostname)
    moved = Cause(CauseCode.MOVED, "moved to host-1", "move-1,volume-0")
    left = Retired("r", Pod("etcd", 0, held), moved, NOW)
    emptied = {held.hostname: Evacuation(held.hostname, NOW)} if closed else {}
    view = replace(all_well(), moves={"etcd-0": switched}, retired={"r": left}, evacuations=emptied)
    source.view = view
    http = TestClient(single_app(source, names=["testserver"]))
    (move,) = http.get("/v1/moves").json()["moves"]
    for text in (
        move_words.not_started(move, "holdfast"),
        _not_started_condition(view, switched).text,
    ):
        assert (f"`holdfast maintenance end {held.hostname}`, then" in text) is closed
        assert "`holdfast volumes restore volume-old`" in text
    assert "this is the way back" in run("volumes", "destroy", "volume-old").output


def test_the_repeat_that_status_proposes_keeps_the_limits_of_the_move(run, source):
    failed = replace(COPYING, phase=MovePhase.FAILED, target=None, session=None)
    failed = replace(failed, limit=500 * 1024, max_pause=10.0)
    source.view = view = replace(all_well(), moves={"etcd-0": failed})
    (found,) = of_moves(view, ())
    run(*found.command.split()[1:])
    assert source.commands == [od.MovePod("etcd-0", limit=500 * 1024, max_pause=10.0)]


def test_the_repeat_of_a_failed_conversion_is_a_conversion(run, source):
    failed = replace(COPYING, phase=MovePhase.FAILED, target=None, session=None, storage="fast")
    source.view = view = replace(all_well(), moves={"etcd-0": failed})
    (found,) = of_moves(view, ())
    run(*found.command.split()[1:])
    assert source.commands == [od.MovePod("etcd-0", storage="fast")]


def test_explain_proposes_the_conversion_that_svc_yml_asks_for(run, source):
    service = replace(SERVICE, pods=(as_replicated(SERVICE.pods[0], "fast"),))
    source.view = replace(all_well(), service=service)
    told = " ".join(run("explain", "etcd-0").output.split())
    assert "Its volumes are local and do not fail over" in told
    assert "`holdfast pod move etcd-0 --storage fast`" in told


def test_explain_proposes_a_move_for_another_type_of_disk_without_an_alarm(run, source):
    member = replace(MEMBER, volumes=(VolumeSpec("data", 512, VolumeKind.MOUNT),))
    service = replace(SERVICE, pods=(replace(SERVICE.pods[0], tasks=(member,)),))
    source.view = all_well()
    before = run("status").exit_code
    source.view = replace(all_well(), service=service)
    told = run("explain").stdout
    assert "has the type ROOT, but svc.yml asks for MOUNT" in told
    assert "`holdfast pod move etcd-2`" in told
    assert run("status").exit_code == before


@pytest.mark.parametrize(("to", "listed_hosts"), [("host-1", "host-11"), ("10.0.0.8", "10.0.0.9")])
def test_no_other_machine_is_proposed_for_an_unreachable_target(run, to, listed_hosts):
    with cluster(all_well(), listed_hosts) as (source, url):
        result = run("pod", "move", "etcd-1", "--to", to, at=url)
    assert (result.exit_code > 0, source.commands) == (True, [])
    assert f"{to!r} is unreachable or not registered" in result.stderr
    assert listed_hosts not in result.stderr


def test_a_guess_and_an_old_measurement_are_called_so():
    move = {"stage": "copy", "expected_pause": 41, "max_pause": 300, "total": 4200}
    assert "41 s at most" in move_words.pause(move)
    assert "at most" not in move_words.pause({**move, "stage": "ready"})
    assert "last measurement" in move_words.amount({**move, "estimated": True})


def test_rebalance_with_watch_waits_for_running_moves(run, monkeypatch):
    idle, read, reads = placed("a1 b1", BY_ZONE), move_watch.read, []
    with cluster(replace(idle, moves={"etcd-0": COPYING}), "a1 a2 b1") as (source, url):
        assert run("rebalance", "--yes", "--watch", "--timeout", "1", at=url).exit_code == 10

        def ends_after_one_look(api):
            reads.append(read(api))
            source.view = idle
            return reads[-1]

        monkeypatch.setattr(move_watch, "read", ends_after_one_look)
        result = run("rebalance", "--yes", "--watch", at=url)
    assert (result.exit_code, len(reads)) == (0, 2)
    assert "All placement rules hold" in result.stdout


def test_a_stopped_instance_waits_for_the_last_pass():
    session = replace(COPYING.session, sender=replace(COPYING.session.receiver, id="sender-1"))
    report = SimpleNamespace(progress=Progress("ready", 9, 9, None, 0.0, 1.0), at=NOW)
    view = replace(all_well(), task_progress={"sender-1": report}, taken_at=NOW)
    text = describe_move_state(view, replace(COPYING, phase=MovePhase.STOPPED, session=session))
    assert text.startswith("etcd-0 is stopped, the last pass is next")


@pytest.mark.parametrize(("done", "told"), [(79, False), (500_000, True)])
def test_the_time_left_is_not_guessed_from_the_first_bytes(done, told):
    session = replace(COPYING.session, sender=replace(COPYING.session.receiver, id="sender-1"))
    report = SimpleNamespace(progress=Progress("copy", done, 10**6, 39.0, 0.0, 1.0), at=NOW)
    view = replace(all_well(), task_progress={"sender-1": report}, taken_at=NOW)
    assert (" left" in describe_move_state(view, replace(COPYING, session=session))) is told


def test_the_receiver_of_a_failed_move_is_said_to_be_given_up():
    failed = replace(COPYING, phase=MovePhase.FAILED, target=None, session=None)
    ask = inventory(("task", f"{SERVICE.name}__move.etcd-0-receiver__1"))
    source = Source(replace(all_well(), moves={"etcd-0": failed}))
    http = TestClient(single_app(source, names=["testserver"], ask_master=ask))
    assert "is being killed" in http.get("/v1/orphans").json()["items"][0]["hint"]


@pytest.mark.parametrize(("phase", "code"), [(MovePhase.FAILED, 0), (MovePhase.SWITCHED, 10)])
def test_an_instance_that_is_already_there_is_watched_only_while_it_starts(run, phase, code):
    last = replace(COPYING, phase=phase, target=None, session=None)
    with cluster(replace(all_well(), moves={"etcd-0": last}), "host-1") as (source, url):
        source.reply = answered(208)
        move = ("pod", "move", "etcd-0", "--to", "host-1")
        assert run(*move, "--watch", "--timeout", "1", at=url).exit_code == code
        assert run(*move, "--force", at=url).exit_code == 0
    assert [each.force for each in source.commands] == [False, True]
