"""The one failure that a drill causes does not count against its instance."""

from holdfast.core.drills import forgiving
from holdfast.core.drills.context import DrillContext
from tests.unit.core.drills.made_up import deployed, ran


def crash(world):
    former = world.task("db-0", "server").id
    world.end("db-0-server")
    world.until(lambda: (now := world.task("db-0", "server")).id != former and now.running)


def hit(world):
    context = DrillContext("db", ran(1, result="running", target="db-0"), inherited=False)
    context.services = world.scheduler._services
    context.update_run(before=forgiving.failure_histories(context))
    return context


def counted(world):
    task = world.task("db-0", "server")
    return task.failure_count, task.last_failure


def test_one_failure_is_taken_back_once_and_earlier_ones_stay():
    world = deployed(role=False)
    crash(world)
    context, before = hit(world), counted(world)
    forgiving.forgive_drill_failures(context)
    assert context.run.before, "the task has not failed yet"
    crash(world)
    assert counted(world)[1].times == 2
    for _ in range(2):
        forgiving.forgive_drill_failures(context)
        assert (counted(world), context.run.before, context.services_to_step) == (
            before,
            (),
            {"db"},
        )


def test_a_task_that_fails_again_is_not_forgiven():
    world = deployed(role=False)
    context = hit(world)
    crash(world)
    crash(world)
    forgiving.forgive_drill_failures(context)
    assert (counted(world)[1].times, context.run.before) == (2, ())
