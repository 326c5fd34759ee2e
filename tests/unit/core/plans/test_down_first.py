"""An update changes instances that keep failing as they were before it stops one that serves."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.instances.availability import START_TIMEOUT_SECONDS
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ReadinessCheckSpec, Strategy
from tests.unit.core.test_plan_engine import DATA, build, changed, deployed, task
from tests.unit.core.world import CRASHES, FAILS, World

pytestmark = pytest.mark.slow

NODE = task("node", volumes=DATA)


def failing(count: int = 2, crashes: int = 3) -> World:
    """The last instance was deployed, and has crashed so often since."""
    world = deployed(build(NODE, count=count))
    last = f"db-{count - 1}"
    world.behaviour[f"{last}-node"] = FAILS
    world.end(f"{last}-node")
    world.until(lambda: world.task(last, "node").failure_count == crashes)
    world.forget()
    return world


def test_an_update_reaches_the_instance_that_crashes_first_and_at_once() -> None:
    world = failing()
    assert world.task("db-1", "node").backoff_ends_at > world.now + 5
    world.behaviour.clear()
    world.start(changed(build(NODE, count=2), cmd="repaired"))
    world.settle(3)
    assert world.names_launched() == ["db-1-node"]
    assert not world.killed, "what serves runs on until the other one is well"
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.names_launched() == ["db-1-node", "db-0-node"]


def versions(world: World) -> list[str]:
    """The last launch of each instance, told by the command of its task."""
    configs = world.core.ledger.configs
    pods = sorted(world.core.ledger.pods.items())
    return [configs[pod.launched_with].pod("db").tasks[0].cmd for _, pod in pods]


def reason(world: World, name: str) -> str:
    return world.core.view(world.now).explanations[name].reason


def test_one_crash_does_not_change_the_order_of_an_update() -> None:
    """It may be an accident, and the new definition has yet to prove itself."""
    spec = build(NODE, count=3, min_ready_secs=10)
    world = deployed(spec)
    world.start(changed(spec, cmd="new"))
    world.until(lambda: world.task("db-0", "node").running)
    world.end("db-2-node")
    world.settle(3)
    assert versions(world) == ["new", "run node", "run node"]
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_what_ran_well_once_is_not_given_a_definition_that_fails() -> None:
    spec = build(NODE, count=3, min_ready_secs=10)
    world = deployed(spec)
    world.behaviour["db-0-node"] = FAILS
    world.start(changed(spec, cmd="bad"))
    world.until(lambda: bool(world.plan().stopped))
    world.behaviour["db-2-node"] = FAILS
    world.end("db-2-node")
    world.until(lambda: world.task("db-2", "node").failure_count == 3)
    assert versions(world) == ["bad", "run node", "run node"]
    assert "former definition, because node of db-0 has failed" in reason(world, "db-2")


def test_an_instance_that_does_not_get_ready_is_changed_after_a_while() -> None:
    check = ReadinessCheckSpec("check", 1, 0, 1)
    spec = build(task("node", volumes=DATA, readiness_check=check), count=2, min_ready_secs=10)
    world = deployed(spec)
    world.ready = False
    world.end("db-1-node")
    world.until(lambda: world.task("db-1", "node").state is TaskState.RUNNING)
    world.start(changed(spec, cmd="repaired"))
    world.settle(4)
    assert versions(world) == ["run node", "run node"], "it may get ready yet"
    world.round(after=START_TIMEOUT_SECONDS)
    world.ready = True
    world.settle(4)
    assert versions(world) == ["run node", "repaired"]
    assert world.killed == ["db-1-node"]
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_while_the_plan_is_paused_it_starts_as_it_was_and_says_so() -> None:
    world = failing()
    assert world.order(od.CommandVerb.PLAN_INTERRUPT, "deploy") == 200
    world.start(changed(build(NODE, count=2), cmd="repaired"))
    world.until(lambda: bool(world.launched))
    assert versions(world) == ["run node", "run node"]
    world.until(lambda: world.task("db-1", "node").dead)
    assert "former definition, because deploy is paused" in reason(world, "db-1")
    assert world.order(od.CommandVerb.POD_RESTART, "db-1") == 200
    assert "former definition, because deploy is paused" in world.answer
    world.behaviour.clear()
    assert world.order(od.CommandVerb.PLAN_CONTINUE, "deploy") == 200
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert versions(world) == ["repaired", "repaired"]


def test_a_canary_that_fails_says_who_lets_it_go() -> None:
    spec = build(NODE, count=2, strategy=Strategy.SERIAL_CANARY)
    world = World(spec, 2)
    while world.status() is not PlanStatus.COMPLETE:
        world.order(od.CommandVerb.PLAN_CONTINUE, "deploy", phase="db")
        world.round()
    world.behaviour["db-1-node"] = FAILS
    world.end("db-1-node")
    world.until(lambda: world.task("db-1", "node").failure_count == 3)
    world.behaviour.clear()
    world.start(changed(spec, cmd="repaired"))
    assert "`holdfast plan resume deploy db`" in reason(world, "db-1")
    for _ in range(2):
        assert world.order(od.CommandVerb.PLAN_CONTINUE, "deploy", phase="db") == 200
    world.settle(2)
    assert versions(world) == ["run node", "repaired"]


def test_who_restarts_an_instance_while_an_update_waits_gets_what_he_changed() -> None:
    """It waits here for an instance whose agent is away."""
    spec = build(NODE, count=3)
    world = deployed(spec)
    world.lose(1)
    world.start(changed(spec, cmd="new"))
    world.settle(3)
    assert not world.launched
    assert world.order(od.CommandVerb.POD_RESTART, "db-2", force=True) == 200
    assert "former" not in world.answer
    world.settle(4)
    assert versions(world) == ["run node", "run node", "new"]


def test_nothing_waits_for_itself() -> None:
    """Both have just been restarted; the other one counts as down for longer."""
    spec = build(NODE, count=2, min_ready_secs=20)
    world = deployed(spec)
    world.end("db-0-node")
    world.settle(6)
    assert world.order(od.CommandVerb.POD_RESTART, "db-1", force=True) == 200
    world.settle(4)
    world.start(changed(spec, cmd="new"))
    world.settle(2)
    assert reason(world, "db-0").endswith("and db-1 has just been restarted")
    world.until(lambda: "db-1" not in world.core.view(world.now).maintenance.down, rounds=60)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_where_all_fail_none_waits_for_another() -> None:
    spec = build(NODE, count=3, min_ready_secs=60)
    world = deployed(spec)
    world.behaviour["node"] = FAILS
    for index in range(3):
        world.end(f"db-{index}-node")
    world.until(lambda: all(world.task(f"db-{n}", "node").failure_count > 2 for n in range(3)))
    world.behaviour.clear()
    world.start(changed(spec, cmd="repaired"))
    world.settle(5)
    assert versions(world) == ["repaired"] * 3


def test_a_second_correction_reaches_what_fails_with_the_first() -> None:
    world = failing(count=3)
    world.start(changed(build(NODE, count=3), cmd="no better"))
    world.until(
        lambda: world.task("db-2", "node").failure_count > 1 and "no better" in versions(world)
    )
    assert versions(world) == ["run node", "run node", "no better"]
    world.behaviour.clear()
    world.start(changed(build(NODE, count=3), cmd="repaired"))
    world.settle(4)
    assert versions(world)[2] == "repaired"
    world.until(lambda: world.status() is PlanStatus.COMPLETE)


def test_one_that_cannot_even_be_launched_is_changed_first() -> None:
    """As with an image that does not exist."""
    spec = build(NODE, count=2)
    world = deployed(spec)
    world.behaviour["db-1-node"] = CRASHES
    world.end("db-1-node")
    world.until(lambda: world.task("db-1", "node").failure_count > 2)
    world.behaviour.clear()
    world.start(changed(spec, cmd="repaired"))
    world.settle(3)
    assert versions(world) == ["run node", "repaired"]
