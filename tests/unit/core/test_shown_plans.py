"""Plans as operators see them: what was finished stays to be seen, what waits for room is begun."""

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from tests.unit.core.test_plan_engine import build, deployed, task
from tests.unit.core.world import World


def statuses(world: World, plan: str) -> dict[str, PlanStatus]:
    return {phase.name: phase.status for phase in world.plan(plan).phases}


def test_recovery_shows_what_it_has_finished() -> None:
    world = deployed(build(task("node"), count=2))
    assert statuses(world, "recovery") == {}
    world.end("db-0-node")
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    assert statuses(world, "recovery") == {"db-0:[node]": PlanStatus.COMPLETE}
    world.end("db-1-node")
    world.step()
    assert world.status("recovery") is PlanStatus.IN_PROGRESS
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    assert set(statuses(world, "recovery")) == {"db-0:[node]", "db-1:[node]"}
    assert world.order(CommandVerb.PLAN_RESTART, "recovery") == 208
    assert world.order(CommandVerb.PLAN_FORCE_COMPLETE, "recovery") == 208


def test_a_paused_recovery_does_not_look_complete() -> None:
    world = deployed(build(task("node")))
    world.end("db-0-node")
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    for phase in (None, "db-0:[node]"):
        assert world.order(CommandVerb.PLAN_INTERRUPT, "recovery", phase=phase) == 200
        assert world.status("recovery") is PlanStatus.WAITING
        assert world.order(CommandVerb.PLAN_CONTINUE, "recovery", phase=phase) == 200
        assert statuses(world, "recovery") == {"db-0:[node]": PlanStatus.COMPLETE}


def test_recovery_shows_nothing_of_an_update() -> None:
    world = deployed(build(task("node")))
    world.start(build(task("node", cmd="run another")))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(3)
    assert world.names_launched() == ["db-0-node"]
    assert statuses(world, "recovery") == {}


def test_what_was_recovered_is_forgotten_with_the_definition() -> None:
    world = deployed(build(task("node")))
    world.end("db-0-node")
    world.until(lambda: statuses(world, "recovery") == {"db-0:[node]": PlanStatus.COMPLETE})
    world.start(build(task("node")))
    world.settle(3)
    assert statuses(world, "recovery") == {}


def test_decommission_stays_once_it_is_done() -> None:
    world = deployed(build(task("node"), count=3, allow_decommission=True))
    assert "decommission" not in [plan.name for plan in world.core.view(world.now).plans]
    world.start(build(task("node"), allow_decommission=True))
    world.until(lambda: set(world.core.ledger.pods) == {"db-0"})
    assert statuses(world, "decommission") == {
        "db-2": PlanStatus.COMPLETE,
        "db-1": PlanStatus.COMPLETE,
    }
    assert world.status("decommission") is PlanStatus.COMPLETE
    assert world.order(CommandVerb.PLAN_RESTART, "decommission") == 409


def test_a_step_that_nothing_but_room_is_missing_for_is_begun() -> None:
    world = World(build(task("node"), task("late"), count=2, deploy=(("node",), ("late",))), 1)
    world.free_cpus = 0.0
    world.settle(2)
    assert world.status() is PlanStatus.IN_PROGRESS
    assert world.steps() == {
        "db-0:[node]": PlanStatus.PREPARED,
        "db-0:[late]": PlanStatus.PENDING,
        "db-1:[node]": PlanStatus.PENDING,
        "db-1:[late]": PlanStatus.PENDING,
    }


def test_deploy_is_stopped_and_started_without_repeating_anything() -> None:
    world = World(build(task("node"), count=2), 2)
    world.until(lambda: world.steps()["db-0:[node]"] is PlanStatus.COMPLETE)
    running = world.running()
    assert world.order(CommandVerb.PLAN_STOP, "deploy") == 200
    assert world.order(CommandVerb.PLAN_STOP, "deploy") == 200
    world.settle(3)
    assert world.status() is PlanStatus.WAITING
    assert world.running() == running
    assert world.order(CommandVerb.PLAN_START, "deploy") == 200
    assert world.order(CommandVerb.PLAN_START, "deploy") == 200
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.names_launched() == ["db-0-node", "db-1-node"]
    assert world.order(CommandVerb.PLAN_START, "deploy") == 200  # which repeats nothing either
    assert "nothing was changed" in world.answer
    world.settle(2)
    assert world.names_launched() == ["db-0-node", "db-1-node"]
