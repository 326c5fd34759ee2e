"""What commands, updates and lost records do to instances with replicated volumes."""

import re
from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules.state import Snapshot
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.events import StatusReceived, VolumesMeasured
from holdfast.core.last_launch import task_info
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.failures import FailureKind, LastFailure
from holdfast.core.records.plan import PlanStatus
from holdfast.core.updates.existing import existing_service
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import signs_of
from holdfast.rebuild.choices import CannotRebuild
from holdfast.service.load import loads
from holdfast_executor.contract.causes import Causes
from holdfast_executor.contract.replicated import CORRUPT, mounted_epochs
from holdfast_executor.contract.volume_use import VolumeState
from tests.simulation.parts.replicated.storage import Pool
from tests.unit.core.replicated.with_storage import REPLICATED, YAML, WithStorage
from tests.unit.rebuild.watched import Watched, rebuilt


class Stored(WithStorage, Watched):
    pass


def read(text=REPLICATED):
    variables = {"NAME": "db", "MORE": ""}
    return loads(text, source="svc.yml", read_template=str, environment=variables)


@pytest.fixture
def world():
    world = Stored(read(), 3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle()
    return world


def test_the_last_launch_is_shown_with_its_volume_and_changes_nothing(world):
    pod, stored = world.pod("node-0"), world.store.load()
    info = task_info(world.core.view(world.now), pod, pod.reservation, pod.tasks[0])
    (mount,) = info["executor"]["container"]["volumes"]
    assert mount["source"]["docker_volume"]["name"].startswith(pod.replicated_volume_ids[0])
    world.step()
    assert world.store.load() == stored


def test_a_decommission_keeps_the_volume(world):
    spec, (id_,) = read(), world.pod("node-1").replicated_volume_ids
    world.start(replace(spec, pods=(replace(spec.pods[0], count=1, allow_decommission=True),)))
    world.until(lambda: "node-1" not in world.core.ledger.pods)
    world.settle(rounds=30)
    assert world.core.ledger.replicas.volumes[id_].left is not None
    assert len(world.cluster.images) == 2


@pytest.mark.parametrize("text", [YAML, REPLICATED], ids=["local", "replicated"])
def test_no_update_takes_the_volume_of_an_instance_between_two_agents(world, text):
    text = text.replace("path: data", "path: other")
    view = world.core.view(world.now)
    pods = {name: replace(pod, reservation=None) for name, pod in view.pods.items()}
    assert existing_service(replace(view, pods=pods)).refusals(read(text))


def test_a_storage_that_has_never_answered_can_be_corrected():
    world = Watched(read(REPLICATED.replace("fast", "typo")), 3)
    world.settle()
    assert not existing_service(world.core.ledger).refusals(read())


def test_a_rebuild_finds_the_volumes_of_running_and_stopped_instances(world):
    volumes = {name: pod.replicated_volume_ids for name, pod in world.core.ledger.pods.items()}
    world.stop("node-1")
    lines = rebuilt(world, read())
    assert "node-1 runs nowhere in reach, and its data is looked for in its storage" in lines
    world.settle(rounds=30)
    assert world.names_launched() == ["node-1-server"]
    assert {
        name: pod.replicated_volume_ids for name, pod in world.core.ledger.pods.items()
    } == volumes


def test_after_a_rebuild_no_empty_volume_stands_in_for_a_missing_one(world):
    world.stop("node-1")
    (id_,) = world.pod("node-1").replicated_volume_ids
    for folder in (world.cluster.images, world.cluster.claims):
        del folder[next(name for name in folder if name.endswith(id_))]
    rebuilt(world, read())
    world.settle(rounds=30)
    assert (world.launched, len(world.cluster.images)) == ([], 1)
    view = world.core.view(world.now)
    assert re.search("--rebuild again. To start it EMPTY", view.explanations["node-1"].reason)
    assert all_conditions(view)[0].code is ConditionCode.VOLUME_MISSING
    assert world.order(CommandVerb.POD_REPLACE, "node-1", empty=("node-1",), force=True) == 200
    world.until(lambda: world.launched)


def test_a_rebuild_with_local_volumes_in_the_file_is_refused(world):
    with pytest.raises(CannotRebuild, match="runs with the replicated volume `data`"):
        rebuilt(world, read(YAML))


def test_a_rebuild_gives_a_stopped_instance_no_empty_local_volume(world):
    for name in ("node-0", "node-1"):
        world.stop(name)
    with pytest.raises(CannotRebuild, match=r"node-0: .* may have been converted.*REPLICATED"):
        rebuilt(world, read(YAML))


def test_a_rebuild_needs_no_agent_that_is_away(world):
    world.lose(world.agent_of_pod("node-1").number)
    assert any(line.startswith("node-1 runs nowhere in reach") for line in rebuilt(world, read()))


def corrupt(world, **changes):
    """Return the task of node-0 after its executor has found the file system corrupt."""
    failed = LastFailure(
        FailureKind.CRASHED, "any words", world.now, 2, world.now - 72000, ("data",)
    )
    return replace(world.pod("node-0").tasks[0], last_failure=failed, failure_count=1, **changes)


def damage(world, *tasks, later=0):
    """Return the text of volume-damaged if node-0 had these tasks; "" without it."""
    view, pod = world.core.view(world.now), replace(world.pod("node-0"), tasks=tasks)
    found = all_conditions(
        replace(view, taken_at=view.taken_at + later, pods={**view.pods, pod.name: pod})
    )
    damaged = (each for each in found if each.code is ConditionCode.VOLUME_DAMAGED)
    return "".join(" ".join([each.text, *map(str, each.remedies)]) for each in damaged)


def test_a_file_system_that_an_executor_finds_corrupt_is_damaged(world):
    again = corrupt(world, launched_at=world.now + 1, since=world.now + 1)
    assert "xfs_repair" in damage(world, again, later=2)
    assert not damage(world, again, later=50)
    assert not damage(world, replace(again, state=TaskState.FINISHED), later=2)


@pytest.mark.parametrize(
    ("message", "causes", "is_damaged"),
    [
        ("other words", Causes(damaged_volume="data"), True),
        (f"{CORRUPT} data (Structure needs cleaning). All tasks were ended", Causes(), True),
        (f"exit code 1: {CORRUPT} data (says a server)", Causes(), False),
    ],
    ids=["by its label", "by the words of 0.11.0", "not by the output of a task"],
)
def test_the_executor_tells_of_a_damage(world, message, causes, is_damaged):
    labels = [(each["key"], each["value"]) for each in causes.labels()["labels"]]
    task, signs = world.task("node-0", "server"), signs_of(message, labels)
    status = TaskStatus(task.id, TaskState.FAILED, message=message, signs=signs)
    world.step(StatusReceived(status))
    assert bool(damage(world, *world.pod("node-0").tasks)) == is_damaged


def test_any_later_task_of_the_instance_ends_the_damage(world):
    once = corrupt(world, name="once", state=TaskState.FAILED, launched_at=world.now - 9)
    server = replace(world.pod("node-0").tasks[0], launched_at=world.now + 1, since=world.now + 1)
    assert damage(world, server, once, later=2)
    assert not damage(world, server, once, later=50)
    earlier = replace(server, state=TaskState.FINISHED, launched_at=world.now - 9)
    assert damage(world, earlier, once, later=50)
    crash = LastFailure(FailureKind.CRASHED, "exit code 1", world.now + 900, 1, world.now + 900)
    assert not damage(
        world, replace(server, state=TaskState.FAILED, last_failure=crash), once, later=901
    )


def test_an_earlier_crash_does_not_make_the_recommended_snapshot_older(world, monkeypatch):
    (id_,) = world.pod("node-0").replicated_volume_ids
    ages = {"auto-old": 80000, "auto-new": 600, "manual": 60}
    taken = tuple(Snapshot(name, world.now - age, 512) for name, age in ages.items())
    image = replace(world.core.ledger.replicas.storages["fast"].images[id_], snapshots=taken)
    monkeypatch.setattr(type(world.core.view(world.now).replicas), "image_of", lambda *_: image)
    assert f"{id_}@auto-new`" in damage(world, corrupt(world, launched_at=world.now - 9))


def test_a_growth_says_that_it_is_for_good_and_warns_beyond_the_pool(world):
    free = world.core.ledger.replicas.storages["fast"].pool.free_mb
    for size, warns in ((600, False), (free + 1, True)):
        assert world.order(CommandVerb.VOLUMES_GROW, "node-0", size=size) == 200
        assert "cannot be undone" in world.answer
        assert (f"has only {free} MB free" in world.answer) == warns


def test_no_restart_begins_in_a_pool_that_is_full_but_not_marked(world, monkeypatch):
    state = Pool.state
    monkeypatch.setattr(Pool, "state", lambda pool: replace(state(pool), used=1.0))
    world.settle(rounds=30)
    assert world.order(CommandVerb.POD_RESTART, "node-0") == 409
    assert "storage fast is full" in world.answer
    assert world.order(CommandVerb.POD_RESTART, "node-0", force=True) == 200


def test_no_restart_begins_while_a_write_of_the_present_executor_hangs(world):
    ((id_, epoch),) = mounted_epochs(world.pod("node-0").executor).items()
    world.step(VolumesMeasured({}, {id_: VolumeState(epoch=epoch, hangs_for=45.0)}))
    assert world.order(CommandVerb.POD_RESTART, "node-0") == 409
    assert "`holdfast pod failover node-0 --force`" in world.answer

    assert world.order(CommandVerb.POD_RESTART, "node-0", force=True) == 200
    world.until(lambda: mounted_epochs(world.pod("node-0").executor)[id_] > epoch)
    present = mounted_epochs(world.pod("node-0").executor)[id_]
    world.step(VolumesMeasured({}, {id_: VolumeState(epoch=present)}))
    world.step(VolumesMeasured({}, {id_: VolumeState(epoch=epoch, hangs_for=99.0)}))
    assert world.core.ledger.observed.evidence.volumes[id_].hangs_since is None
