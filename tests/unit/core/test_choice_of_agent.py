"""On which agent a pod instance is placed that fits on several."""

from dataclasses import replace

from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import RUNS, World

REFUSED = (TaskState.DROPPED,)


def host(world: World, name: str) -> str:
    reservation = world.pod(name).reservation
    assert reservation is not None
    return reservation.hostname


def test_gpus_are_left_to_those_who_need_them() -> None:
    """They go there last, and still do: without another agent they would wait for ever."""
    world = World(service(count=2), agents=2)
    world.agents["agent-1"].gpus = 2
    world.settle()
    assert [host(world, name) for name in ("db-0", "db-1")] == ["host-2", "host-1"]


def test_an_agent_that_starts_nothing_is_left_while_others_of_the_service_run() -> None:
    world = World(service(count=1), agents=3)
    world.settle()
    former = world.core.ledger.service
    world.behaviour["node"] = REFUSED
    world.start(replace(former, pods=(replace(former.pods[0], count=2),)))
    world.settle(3)
    refusing = host(world, "db-1")
    for _ in range(6):
        world.settle(2, after=60.0)
        if host(world, "db-1") != refusing:
            break
    world.behaviour["node"] = RUNS
    for _ in range(4):
        world.settle(4, after=60.0)
    assert host(world, "db-1") not in (refusing, host(world, "db-0"))
    assert world.status() is PlanStatus.COMPLETE
    assert [left.pod for left in world.core.ledger.retired.values()] == ["db-1"]


def test_with_nothing_that_runs_the_definition_may_be_at_fault() -> None:
    world = World(service(count=1), agents=3)
    world.behaviour["node"] = REFUSED
    world.settle(3)
    first = host(world, "db-0")
    for _ in range(6):
        world.settle(3, after=60.0)
    assert host(world, "db-0") == first
    assert world.core.ledger.retired == {}
