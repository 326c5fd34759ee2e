"""Volumes grow by a rule of svc.yml, or once an operator agrees."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.volumes.rule import next_size
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign, Signs
from holdfast.service.model import GrowthRule, ServiceSpec, VolumeSpec
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.core.made_up_offers import service
from tests.unit.core.test_volume_growth import sizes
from tests.unit.core.volumes.test_grow import size_of
from tests.unit.core.world import FAILS, RUNS, World


@pytest.mark.parametrize(
    ("size", "used", "grown"),
    [
        (100, 80, None),
        (100, 81, 150),
        (100, 130, 225),
        (300, 290, 400),
        (400, 399, None),
        (500, 499, None),
    ],
)
def test_it_grows_until_there_is_room(size: int, used: int, grown: int | None) -> None:
    assert next_size(GrowthRule(400), size, used) == grown


def with_rule(above: int = 80, approve: bool = False) -> ServiceSpec:
    spec = service(count=2)
    (pod,) = spec.pods
    volumes = (VolumeSpec("data", 100, grow=GrowthRule(400, above, approve=approve)),)
    task = replace(pod.tasks[0], volumes=volumes)
    return replace(spec, pods=(replace(pod, tasks=(task,)),))


def deployed(approve: bool = False) -> World:
    world = World(with_rule(approve=approve), agents=3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(after=30)
    world.forget()
    return world


def use(world: World, **megabytes: float) -> None:
    """As executors tell it; keywords are the instances, with _ for -."""
    told = {
        world.volumes(name.replace("_", "-"))[0].id: VolumeUse(used, 9000.0, 5000.0)
        for name, used in megabytes.items()
    }
    world.step(ev.VolumesMeasured(told))


def test_a_volume_that_fills_grows_and_not_again_for_a_while() -> None:
    world = deployed()
    use(world, db_0=50, db_1=90)
    world.until(lambda: size_of(world, "db-1") == 150 and len(world.running()) == 2)
    assert world.names_launched() == ["db-1-node"]
    use(world, db_1=149)
    world.settle(after=60)
    assert size_of(world, "db-1") == 150
    world.settle(after=300)
    world.until(lambda: size_of(world, "db-1") == 225)
    assert size_of(world, "db-0") == 100


def test_what_is_down_as_it_is_full_grows_first_and_does_not_wait() -> None:
    world = deployed()
    use(world, db_0=90, db_1=50)
    world.until(lambda: size_of(world, "db-0") == 150 and len(world.running()) == 2)
    world.settle(after=30)
    world.forget()
    world.behaviour["node"] = FAILS
    world.end("db-0-node")
    world.until(lambda: world.pod("db-0").tasks[0].failure_count > 4)
    use(world, db_0=150, db_1=95)
    world.behaviour["node"] = RUNS
    world.until(lambda: set(sizes(world).values()) == {150, 225} and len(world.running()) == 2)
    assert world.killed == ["db-1-node"]
    assert size_of(world, "db-0") == 225


def test_an_operator_may_have_to_agree() -> None:
    world = deployed(approve=True)
    use(world, db_0=90)
    world.settle(after=5)
    assert set(sizes(world).values()) == {100}
    (proposed,) = world.core.view(world.now).proposed_growth
    assert "90 of 100 MB" in str(proposed)
    assert proposed.command == "volumes grow db-0 150 --path data"
    assert len([text for text in world.warnings if "150 MB" in text]) == 1
    assert world.order(CommandVerb.RECOVER, "all", seen=(proposed.command,)) == 200
    world.until(lambda: size_of(world, "db-0") == 150)
    world.settle(after=5)
    assert not world.core.view(world.now).proposed_growth


def test_no_instance_is_restarted_for_another_rule() -> None:
    world = deployed()
    for _ in range(2):
        world.start(with_rule(above=50, approve=True))
        world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.names_launched() == []


@pytest.mark.parametrize(("full", "size"), [(("data",), 150), (("other",), 100), ((), 100)])
def test_an_unmeasured_volume_grows_if_the_executor_names_it_as_full(full, size) -> None:
    world = deployed()
    world.executors.silent.add("db-0")
    world.start(world.core.ledger.service)
    world.behaviour["db-0-node"] = ()
    task_id = world.task("db-0", "node").id
    for agent in world.agents.values():
        agent.tasks.pop(task_id, None)
    signs = Signs(frozenset({Sign.DISK_FULL}), full_volumes=full)
    status = TaskStatus(task_id, TaskState.FAILED, message="volume data is full", signs=signs)
    world.step(ev.StatusReceived(status), after=10)
    world.step(ev.Tick(), after=10)
    assert max(100, world.core.ledger.requested_size("db-0", "data")) == size
