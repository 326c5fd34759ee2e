"""An instance that is lost, or hangs, while a plan stops it."""

from dataclasses import replace

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.causes import plain_cause
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.step_status import StepAim, task_status
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.status import task_after_status
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.model import Goal, TaskSpec

AIM = StepAim(lambda config, task=None: config == "new")
SPEC = TaskSpec("node", Goal.RUNNING, "run", 0.1, 32)
STOPPED = Task(
    "node", "node-1", "old", TaskState.RUNNING, ready=True, stop_cause=RESTARTED_BY_OPERATOR
)


def test_a_plan_holds_a_task_only_as_long_as_it_can_be_stopped() -> None:
    assert task_status(SPEC, STOPPED, AIM, 0.0) is PlanStatus.PREPARED
    lost = replace(STOPPED, state=TaskState.UNREACHABLE)
    assert task_status(SPEC, lost, AIM, 0.0) is PlanStatus.PENDING


def test_what_hangs_while_it_is_stopped_is_told() -> None:
    """By its executor: what the master answers when asked says nothing about that."""
    hangs = TaskStatus(
        STOPPED.id, TaskState.RUNNING, message="SIGKILL does not end it", source="SOURCE_EXECUTOR"
    )
    known = task_after_status(STOPPED, hangs, plain_cause(hangs.message), 9.0)
    assert known == replace(STOPPED, message=plain_cause("SIGKILL does not end it"))
    latest = replace(hangs, message="Reconciliation: Latest task state", source="SOURCE_MASTER")
    assert task_after_status(known, latest, plain_cause(latest.message), 9.0) == known


def test_each_step_of_a_start_is_told() -> None:
    task = Task(
        "node", "node-1", "new", TaskState.STARTING, message=plain_cause("unpacking"), since=1.0
    )
    hook = TaskStatus(task.id, task.state, message="the create hook runs", source="SOURCE_EXECUTOR")
    assert task_after_status(task, hook, plain_cause(hook.message), 9.0) == replace(
        task, message=plain_cause(hook.message)
    )
