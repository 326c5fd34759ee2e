"""This release continues a service of release 0.1.0."""

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.updates.update import on_scheduler_start, update_by_command
from holdfast.daemon.starting import check_uninstall
from holdfast.engine.exit import Fatal
from holdfast.service.hosted import Hosted
from holdfast.upgrade.format1 import to_format_2
from tests.unit.core.commands.test_restore import restore
from tests.unit.upgrade.first_release import SVC_YML, read, records, upgraded
from tests.unit.upgrade.test_format1 import definition, ledger_of, of_many

ALL = {"db-0-node", "db-1-node", "web-0-server"}


def retired_volume(world):
    (left,) = world.core.ledger.retired.values()
    return left.reservation.volumes[0].id


def disks(world):
    """By the id of each volume on the agents, its resource."""
    found = (each for agent in world.agents.values() for each in agent.reserved.values())
    return {each["disk"]["persistence"]["id"]: each for each in found if "disk" in each}


def labels(resource):
    return {each["key"] for each in resource["reservations"][-1]["labels"]["labels"]}


def sent(world, kind):
    operations = (op for call in world.calls for op in call.operations)
    return [op[kind.lower()] for op in operations if op["type"] == kind]


def test_nothing_restarts_and_each_volume_keeps_its_state():
    world = upgraded().settle(after=30)
    assert (world.running(), world.killed, world.operations()) == (ALL, [], [])
    assert world.status() is PlanStatus.COMPLETE
    (quarantined,) = world.core.view(world.now).quarantined.values()
    used = {volume.id for name in ("db-0", "db-1") for volume in world.volumes(name)}
    assert disks(world).keys() == {*used, retired_volume(world), quarantined.id}
    assert quarantined.owner is None


@pytest.mark.parametrize("name", ["db-0", "db-1"])
def test_a_task_that_dies_starts_on_its_volume(name):
    """db-0 also has a volume that no record knows, since 0.1.0 was told to forget it."""
    world = upgraded().settle()
    before = world.volumes(name)
    world.end(f"{name}-node")
    world.until(lambda: world.running() == ALL)
    assert world.volumes(name) == before
    assert (world.names_launched(), world.operations()) == ([f"{name}-node"], ["LAUNCH"])


def test_a_volume_grows_by_a_disk_with_exactly_its_labels():
    world = upgraded().settle()
    assert world.order(CommandVerb.VOLUMES_GROW, "db-1", size=250) == 200
    world.until(lambda: world.volumes("db-1")[0].size_mb == 250 and world.running() == ALL)
    (grow,), (reserve,) = sent(world, "GROW_VOLUME"), sent(world, "RESERVE")
    assert "reservation" not in labels(grow["volume"])
    for disk in (grow["addition"], *reserve["resources"]):
        assert disk["reservations"] == grow["volume"]["reservations"]


def test_a_retired_volume_is_restored_without_being_formatted():
    world = upgraded().settle()
    volume = retired_volume(world)
    assert restore(world, volume) == 200, world.answer
    world.until(lambda: world.volumes("db-1")[0].id == volume and world.launched)
    world.settle(after=30)
    assert (world.running(), world.names_launched()) == (ALL, ["db-1-node"])
    assert world.launch_of("db-1-node").hook is None
    assert world.status() is PlanStatus.COMPLETE


def test_a_retired_volume_is_destroyed_by_name():
    world = upgraded().settle()
    volume, before = retired_volume(world), set(disks(world))
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume) == 200
    world.until(lambda: not world.core.ledger.retired)
    assert set(disks(world)) == before - {volume}


def test_the_same_file_starts_no_update_although_this_release_reads_it_differently():
    world = upgraded()
    target = world.core.ledger.target_id
    assert world.core.ledger.service.pod("web").tasks != read().pod("web").tasks
    for _ in range(2):
        world.start(read())
        assert (world.settle().core.ledger.target_id, world.warnings) == (target, [])
        assert world.scheduler.view(world.now).services["db"].operator_notes == ()
    assert not update_by_command(world.core.ledger, read(), None).changed


@pytest.mark.parametrize("at_once", [True, False])
def test_a_changed_file_restarts_only_the_pods_that_changed(at_once):
    world = upgraded(read(version="2") if at_once else None)
    world.start(read(version="2"))
    world.settle(70)
    assert (world.status(), world.names_launched()) == (
        PlanStatus.COMPLETE,
        ["db-0-node", "db-1-node"],
    )
    service = world.core.ledger.service
    assert service.pod("db") == read(version="2").pod("db")
    assert service.pod("web").tasks[0].cmd == "serve --log ''"


def test_a_pod_that_changes_is_taken_as_this_release_reads_it():
    changed = read(SVC_YML.replace("serve --log", "serve --fast --log"))
    world = upgraded(changed)
    assert world.core.ledger.service.pod("web") == changed.pod("web")
    assert world.settle(70).names_launched() == ["web-0-server"]


def test_after_the_first_start_an_unknown_scheduler_updates_nothing():
    ledger = upgraded().core.ledger
    target = ledger.target_id
    assert on_scheduler_start(
        ledger, SchedulerStart("another", read(version="2")), leads=True
    ).warning
    assert ledger.target_id == target


def test_a_secret_of_one_of_many_keeps_its_path_until_its_pod_changes():
    stored = of_many("db", "db")
    secret = {"name": "s", "secret": "a/b", "env_key": "B", "file": None}
    definition(stored)["pods"][0]["secrets"] = [secret]
    ledger = ledger_of(stored)
    text = SVC_YML.replace("    hooks:", "    secrets: {s: {secret: a/b, env-key: B}}\n    hooks:")

    def path_after(text, version):
        hosted = Hosted("db", text, {"VERSION": version}, {"web.conf": "a\nb\n"})
        assert update_by_command(ledger, hosted.spec("db-principal"), None).changed
        return ledger.service.pod("db").secrets[0].secret

    assert path_after(text.replace("count: 2", "count: 3"), "1") == "a/b"
    assert path_after(text.replace("count: 2", "count: 3"), "2") == "db/a/b"


def test_the_first_scheduler_may_uninstall():
    check_uninstall("db", "another", to_format_2(records()), ordered=True)
    with pytest.raises(Fatal, match="has never led"):
        check_uninstall("db", "another", upgraded().store.load(), ordered=True)
