"""The records that are made of what Mesos tells are those that were lost."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.service.model import ExternalVolumeSpec, ServiceSpec
from tests.unit.rebuild.watched import SVC_YML, deployed, read, rebuilt
from tests.unstamped import unstamped


def timeless(pod: Pod) -> Pod:
    """The record without what Mesos does not know, or only nearly."""
    tasks = tuple(replace(task, since=0.0, launched_at=0.0, last_status="") for task in pod.tasks)
    return unstamped(replace(pod, tasks=tasks))


def test_they_are_those_that_were_lost(spec: ServiceSpec) -> None:
    world = deployed(spec)
    before = {name: timeless(pod) for name, pod in world.core.ledger.pods.items()}
    rebuilt(world, spec)
    assert {name: timeless(pod) for name, pod in world.core.ledger.pods.items()} == before
    world.settle(after=60)
    assert (world.launched, world.killed, world.status()) == ([], [], PlanStatus.COMPLETE)


def test_a_volume_that_was_left_behind_is_kept(spec: ServiceSpec) -> None:
    world = deployed(spec)
    (before,) = world.volumes("db-0")
    assert world.order(CommandVerb.POD_REPLACE, "db-0", force=True) == 200
    world.settle(rounds=30)
    assert world.volumes("db-0") != (before,)
    lines = rebuilt(world, spec)
    (left,) = world.core.ledger.retired.values()
    assert [volume.id for volume in left.reservation.volumes] == [before.id]
    assert any("left behind by db-0" in line for line in lines)


def test_an_instance_that_is_down_starts_again_on_its_data(spec: ServiceSpec) -> None:
    world = deployed(spec)
    volumes = world.volumes("db-1")
    for task in ("db-1-server", "db-1-helper"):
        world.end(task) if task in world.running() else None
    rebuilt(world, spec)
    world.settle(after=30)
    assert sorted(world.names_launched()) == ["db-1-helper", "db-1-server"]
    assert world.volumes("db-1") == volumes


def test_work_on_the_data_that_mesos_has_forgotten_is_not_done_again(spec: ServiceSpec) -> None:
    world = deployed(spec)
    world.ended.clear()
    rebuilt(world, spec)
    world.settle(after=60)
    assert world.launched == []
    world.end("db-0-server")
    world.settle(after=30)
    assert "db-0-format" not in world.names_launched()


def test_another_definition_restarts_nothing_until_an_operator_says_so(
    spec: ServiceSpec, tmp_path: Path
) -> None:
    world = deployed(spec)
    changed = read(tmp_path, SVC_YML.replace("serve data", "serve data quickly"))
    lines = rebuilt(world, changed)
    assert any("holdfast plan resume deploy" in line for line in lines)
    world.settle(after=60)
    assert (world.launched, world.killed) == ([], [])
    assert world.order(CommandVerb.PLAN_CONTINUE, "deploy") == 200
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert sorted(world.names_launched()) == sorted(
        f"db-{index}-{task}" for index in (0, 1) for task in ("server", "helper")
    )


def test_paused_tasks_stay_paused(spec: ServiceSpec) -> None:
    world = deployed(spec)
    assert world.order(CommandVerb.POD_PAUSE, "db-0") == 200
    world.settle()
    assert world.task("db-0", "server").paused
    rebuilt(world, spec)
    assert world.core.ledger.paused == {"db-0": {"server", "helper"}}
    world.settle(after=60)
    assert world.launched == []


def test_an_instance_that_is_out_of_reach_is_not_begun_anew_unless_named(spec: ServiceSpec) -> None:
    world = deployed(spec)
    held = world.pod("db-1").reservation
    assert held is not None
    world.lose(int(held.agent_id.removeprefix("agent-")))
    with pytest.raises(CannotRebuild, match="--rebuild-lost db-1") as refused:
        rebuilt(world, spec)
    assert held.hostname in str(refused.value)
    rebuilt(world, spec, lost=["db-1"])
    world.settle(after=30)
    assert "db-1-server" in world.names_launched()
    assert world.volumes("db-1")[0].id != held.volumes[0].id


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("count: 2", "count: 1", "db-1 run.*svc.yml that was deployed last"),
        ("name: db", "name: other", "neither a framework called other nor volumes"),
    ],
)
def test_another_svc_yml_stops_nothing(
    spec: ServiceSpec, tmp_path: Path, old: str, new: str, why: str
) -> None:
    world = deployed(spec)
    with pytest.raises(CannotRebuild, match=why):
        rebuild(read(tmp_path, SVC_YML.replace(old, new)), world.told(), world.now)


def test_while_a_scheduler_is_connected_nothing_is_lost(spec: ServiceSpec) -> None:
    world = deployed(spec)
    state = world.state()
    state["get_frameworks"]["frameworks"][0]["connected"] = True
    with pytest.raises(CannotRebuild, match="is connected"):
        rebuild(spec, parse_cluster(state), world.now)


@pytest.mark.parametrize("count", [2, 1])
def test_an_unreachable_writer_of_an_external_volume_must_be_named(spec, count) -> None:
    """Also one that svc.yml does not ask for: `count` may be raised again."""
    world = deployed(spec)
    world.lose(int(world.pod("db-1").reservation.agent_id.removeprefix("agent-")))
    volume = ExternalVolumeSpec("disk", "plain", "disk")
    spec = replace(spec, pods=(replace(spec.pod("db"), count=count, external_volumes=(volume,)),))
    with pytest.raises(CannotRebuild, match=r"db-1 may still run .* --rebuild-lost db-1"):
        rebuild(spec, world.told(), world.now)
    made = rebuild(spec, world.told(), world.now, Choices(lost=["db-1"]))
    assert set(made.services["db"].ledger.pods) == {"db-0"}
