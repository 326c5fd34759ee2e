"""Where tasks stand on the way to their goals, and what is to be recovered."""

from dataclasses import replace
from typing import Any

import pytest

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import (
    RESTART_RUN,
    ConfigComparison,
    StepAim,
    any_plan_tasks,
    is_instance_serving,
    least_advanced,
    planned_tasks,
    recovery_status,
    step_status,
    task_status,
    tasks_to_recover,
)
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import (
    Goal,
    InstanceSteps,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    ServiceSpec,
    TaskSpec,
)

NOW = 1000.0


def only(config: str) -> ConfigComparison:
    """Only that configuration asks the same of the pod; `like-it` asks the same of each task."""

    def same(other: str, task: str | None = None, /) -> bool:
        return other == config or (task is not None and other == "like-it")

    return same


DEPLOY = StepAim(only("new"))


def spec(name: str = "t", goal: Goal = Goal.RUNNING, essential: bool = True) -> TaskSpec:
    return TaskSpec(name, goal, "run", 0.1, 32, essential=essential)


def task(state: TaskState = TaskState.RUNNING, name: str = "t", **facts: Any) -> Task:
    values: dict[str, Any] = {"config_id": "new", "ready": state is TaskState.RUNNING} | facts
    return Task(name, f"id-{name}", state=state, **values)


DONE = task(goal_reached_under="new")


@pytest.mark.parametrize(
    ("goal", "facts", "expected"),
    [
        (Goal.RUNNING, None, PlanStatus.PENDING),
        (Goal.RUNNING, task(TaskState.STAGING), PlanStatus.STARTING),
        (Goal.RUNNING, task(TaskState.STARTING), PlanStatus.STARTING),
        (Goal.RUNNING, task(ready=False), PlanStatus.STARTED),
        (Goal.RUNNING, DONE, PlanStatus.COMPLETE),
        # Once complete it stays so; recovery does the rest.
        (Goal.RUNNING, replace(DONE, state=TaskState.FAILED), PlanStatus.COMPLETE),
        (Goal.RUNNING, replace(DONE, state=TaskState.UNREACHABLE), PlanStatus.COMPLETE),
        (Goal.RUNNING, task(TaskState.FAILED), PlanStatus.PENDING),
        (Goal.RUNNING, task(TaskState.FAILED, backoff_ends_at=NOW + 1), PlanStatus.DELAYED),
        (Goal.RUNNING, task(TaskState.FAILED, backoff_ends_at=NOW), PlanStatus.PENDING),
        (Goal.RUNNING, task(TaskState.FINISHED), PlanStatus.PENDING),
        # Under another configuration.
        (Goal.RUNNING, task(config_id="old", goal_reached_under="old"), PlanStatus.PENDING),
        (
            Goal.RUNNING,
            task(config_id="old", goal_reached_under="old", stop_cause=RESTARTED_BY_OPERATOR),
            PlanStatus.PREPARED,
        ),
        (
            Goal.RUNNING,
            task(TaskState.FAILED, config_id="old", backoff_ends_at=9e9),
            PlanStatus.PENDING,
        ),
        # It was well under this one, and then launched with another.
        (Goal.RUNNING, task(config_id="old", goal_reached_under="new"), PlanStatus.PENDING),
        # An operator wants it launched anew.
        (Goal.RUNNING, task(plan_run=RESTART_RUN), PlanStatus.PENDING),
        (
            Goal.RUNNING,
            task(plan_run=RESTART_RUN, stop_cause=RESTARTED_BY_OPERATOR),
            PlanStatus.PREPARED,
        ),
        (Goal.FINISH, task(ready=True), PlanStatus.STARTED),
        (Goal.FINISH, task(TaskState.FINISHED, goal_reached_under="new"), PlanStatus.COMPLETE),
        (
            Goal.FINISH,
            task(TaskState.FINISHED, config_id="old", goal_reached_under="old"),
            PlanStatus.PENDING,
        ),
        # Its pod has changed, and not what it does itself.
        (
            Goal.FINISH,
            task(TaskState.FINISHED, config_id="like-it", goal_reached_under="like-it"),
            PlanStatus.COMPLETE,
        ),
        (Goal.FINISH, task(config_id="like-it"), PlanStatus.STARTED),
        (Goal.ONCE, task(TaskState.FAILED), PlanStatus.PENDING),
    ],
)
def test_of_the_deploy_plan(goal: Goal, facts: Task | None, expected: PlanStatus) -> None:
    assert task_status(spec(goal=goal), facts, DEPLOY, NOW) is expected


@pytest.mark.parametrize(
    ("goal", "facts", "first", "expected"),
    [
        # What runs already is done in the first run, and launched again in later ones.
        (Goal.RUNNING, DONE, True, PlanStatus.COMPLETE),
        (Goal.RUNNING, DONE, False, PlanStatus.PENDING),
        (Goal.RUNNING, task(config_id="old", goal_reached_under="old"), True, PlanStatus.PENDING),
        # What ended before is run in every run.
        (Goal.ONCE, task(TaskState.FINISHED, goal_reached_under="new"), True, PlanStatus.PENDING),
        (
            Goal.ONCE,
            task(TaskState.FINISHED, goal_reached_under="new", plan_run="b/2"),
            False,
            PlanStatus.COMPLETE,
        ),
        (Goal.ONCE, task(TaskState.STAGING, plan_run="b/2"), False, PlanStatus.STARTING),
        (Goal.ONCE, task(TaskState.RUNNING, plan_run="other/1"), True, PlanStatus.PENDING),
    ],
)
def test_of_a_plan_of_the_operators(
    goal: Goal, facts: Task, first: bool, expected: PlanStatus
) -> None:
    aim = StepAim(only("new"), run="b/1" if first else "b/2", first_run=first)
    assert task_status(spec(goal=goal), facts, aim, NOW) is expected


def test_a_step_is_as_far_as_its_last_task() -> None:
    order = [
        PlanStatus.ERROR,
        PlanStatus.DELAYED,
        PlanStatus.PENDING,
        PlanStatus.PREPARED,
        PlanStatus.STARTING,
    ]
    order += [PlanStatus.STARTED, PlanStatus.COMPLETE]
    for number, status in enumerate(order):
        assert least_advanced(order[number:]) is status
    assert least_advanced([]) is PlanStatus.COMPLETE


POD = PodSpec("db", 1, (spec("a"), spec("b")))


def test_step_of_an_instance_that_was_deployed_stays_complete() -> None:
    replaced = Pod("db", 0, deployed_config_id="new")

    def status(pod: Pod | None, deployed: tuple[str, ...], *tasks: str) -> PlanStatus:
        return step_status(POD, pod, tasks, DEPLOY, deployed, NOW)

    assert status(None, (), "a") is PlanStatus.PENDING
    assert status(replaced, ("a", "b"), "a", "b") is PlanStatus.COMPLETE
    assert status(replaced, ("a",), "b") is PlanStatus.PENDING, "the plan did not have it then"
    moved = replace(replaced, tasks=(task(TaskState.FAILED, "a", config_id="other"),))
    assert status(moved, ("a", "b"), "a") is PlanStatus.PENDING, (
        "it was launched with another since"
    )


SERVER_AND_HELP = PodSpec(
    "db", 1, (spec("a"), spec("b"), spec("help", essential=False), spec("once", Goal.ONCE))
)
ALL = {"a", "b", "help", "once"}


def pod(**states: TaskState) -> Pod:
    tasks = tuple(task(state, name, goal_reached_under="new") for name, state in states.items())
    return Pod("db", 0, tasks=tasks)


RUNNING, FAILED = TaskState.RUNNING, TaskState.FAILED


def test_what_is_to_be_recovered() -> None:
    def ill(pod: Pod, planned: set[str] = ALL, forced: tuple[str, ...] = ()) -> tuple[str, ...]:
        return tasks_to_recover(SERVER_AND_HELP, pod, planned, forced)

    assert ill(pod(a=RUNNING, b=RUNNING, help=RUNNING)) == ()
    assert ill(pod(a=FAILED, b=RUNNING, help=RUNNING)) == ("a", "b", "help")
    assert ill(pod(a=RUNNING, b=RUNNING, help=FAILED)) == ("help",)
    assert ill(pod(a=TaskState.UNREACHABLE, b=RUNNING)) == ("a", "b")
    assert ill(pod(a=RUNNING, once=FAILED)) == (), "plans try those again, recovery does not"
    assert ill(pod(a=RUNNING, b=FAILED), planned={"a"}) == (), "no plan needs it"
    never = Pod("db", 0, tasks=(task(FAILED, "a"),))
    assert ill(never) == (), "it is being deployed"
    assert ill(never, forced=("a",)) == ("a",), "the operator took it from the deploy plan"
    assert ill(Pod("db", 0, tasks=(task(FAILED, "a", plan_run=RESTART_RUN),))) == ("a",)


def test_an_instance_serves_while_its_essential_tasks_run() -> None:
    assert is_instance_serving(SERVER_AND_HELP, pod(a=RUNNING, b=RUNNING, help=FAILED), ALL)
    assert not is_instance_serving(SERVER_AND_HELP, pod(a=RUNNING, b=FAILED), ALL)
    assert is_instance_serving(SERVER_AND_HELP, pod(a=RUNNING, b=FAILED), {"a"})
    assert not is_instance_serving(SERVER_AND_HELP, pod(a=TaskState.STAGING), ALL)
    help_only = PodSpec("db", 1, (spec("help", essential=False),))
    assert not is_instance_serving(help_only, pod(help=FAILED), ALL)


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        (task(TaskState.UNREACHABLE), PlanStatus.PENDING),
        (task(FAILED), PlanStatus.PENDING),
        (task(FAILED, backoff_ends_at=NOW + 1), PlanStatus.DELAYED),
        (task(stop_cause=RESTARTED_BY_OPERATOR), PlanStatus.PREPARED),
        (task(TaskState.STAGING), PlanStatus.STARTING),
        (task(ready=False), PlanStatus.STARTED),
        (task(), PlanStatus.COMPLETE),
    ],
)
def test_recovery(facts: Task, expected: PlanStatus) -> None:
    assert recovery_status(Pod("db", 0, tasks=(facts,)), ["t"], NOW) is expected


def test_what_plans_launch() -> None:
    steps = (InstanceSteps(0, (("a",), ("b", "a"))), InstanceSteps(None, (("a",),)))
    deploy = PlanSpec("deploy", (PhaseSpec("one", "db", steps=steps),))
    once = (InstanceSteps(None, (("once",),)),)
    backup = PlanSpec("backup", (PhaseSpec("one", "db", steps=once),))
    pods = (replace(SERVER_AND_HELP, count=2),)
    service = ServiceSpec("s", "root", "p", "z:1", pods, deploy, plans=(backup,))
    assert planned_tasks(service, "db", 0) == ("a", "b")
    assert planned_tasks(service, "db", 1) == ("a",)
    assert any_plan_tasks(service, "db", 0) == {"a", "b", "once"}
