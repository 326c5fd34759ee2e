"""Pauses and resumes tasks, so that an operator can inspect their data and sandbox.

As in dcos-commons, a paused task is killed and launched again with a command that only sleeps. It
has no health check, and its readiness check fails, so that no plan continues past it.

Two things are stored. `ledger.paused` has, for each pod instance, the tasks that the operator wants
paused. That entry stays until the tasks are resumed. `Task.paused` says whether the task's last
launch was a paused one. While the two differ, the task is on its way to the other state.

`instances.py` calls this module for `pod pause` and `pod resume`. The API calls it for the status.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from holdfast.core.errors import NotFound
from holdfast.core.operator_commands import PausePod, ResumePod
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

# The statuses that the API shows, as with dcos-commons' GoalStateOverride.
PAUSED = "PAUSED"
"""The task runs the command that only sleeps."""
PAUSING = "PAUSING"
"""The task should be paused, and its paused launch is not running yet."""
RESUMING = "RESUMING"
"""The task should run its own command, and its last launch is still a paused one."""


def task_pause_status(task: Task | None, should_be_paused: bool) -> str | None:
    """Return the task's pause status, or None if a pause does not concern the task.

    `task` is None for a task that was never launched.
    """
    if task is None:
        return PAUSING if should_be_paused else None
    if should_be_paused:
        # A task with a `stop_cause` is about to be killed.
        is_sleeping = task.paused and task.state is TaskState.RUNNING and task.stop_cause is None
        return PAUSED if is_sleeping else PAUSING
    return RESUMING if task.paused else None


def step_pause_status(
    pod: Pod | None, step_tasks: Iterable[str], paused_tasks: Collection[str]
) -> str | None:
    """Return the pause status of a plan's step, or None unless all its tasks should be paused."""
    names = list(step_tasks)
    if pod is None or not names or not set(names) <= set(paused_tasks):
        return None
    statuses = {task_pause_status(pod.task(name), True) for name in names}
    return PAUSED if statuses == {PAUSED} else PAUSING


@dataclass(frozen=True, slots=True)
class PauseChange:
    """The change that one `pod pause` or `pod resume` asks for. Tasks have their short names."""

    instance: str
    """The name of the pod instance, such as `db-0`."""
    is_pause: bool
    """True for `pod pause`, and False for `pod resume`."""
    requested_tasks: tuple[str, ...]
    """The tasks that the command applies to. Some may already be in the requested state."""
    paused_before: frozenset[str]
    """All tasks of the instance that should be paused, before the command."""
    paused_after: frozenset[str]
    """All tasks of the instance that should be paused, after the command."""

    @property
    def changed_tasks(self) -> frozenset[str]:
        """The tasks whose wanted state the command changes."""
        return self.paused_before ^ self.paused_after

    @property
    def verb(self) -> str:
        """The verb for messages."""
        return "paused" if self.is_pause else "resumed"

    @property
    def cause(self) -> Cause:
        """The reason that is stored with the stop of each changed task."""
        code = CauseCode.PAUSED if self.is_pause else CauseCode.RESUMED
        return Cause(code, f"{self.verb} by the operator")


def requested_pause_change(ledger: Ledger, command: PausePod | ResumePod) -> PauseChange:
    """Return the change that the command asks for. A command without tasks means all tasks.

    Raises NotFound for an unknown instance or task.
    """
    instance = command.target
    all_tasks = _task_names(ledger, instance)
    # An operator may type `server` or `db-0-server` for the task `server` of `db-0`.
    named_tasks = {name.removeprefix(f"{instance}-") for name in command.tasks}
    unknown_tasks = named_tasks - set(all_tasks)
    if unknown_tasks:
        raise NotFound(
            f"{instance} has no task {', '.join(sorted(unknown_tasks))}; it has"
            f" {', '.join(all_tasks)}. Nothing was changed",
        )
    requested_tasks = tuple(name for name in all_tasks if not named_tasks or name in named_tasks)

    is_pause = isinstance(command, PausePod)
    before = ledger.paused.get(instance, frozenset())
    after = before | set(requested_tasks) if is_pause else before - set(requested_tasks)
    return PauseChange(
        instance, is_pause, requested_tasks, paused_before=before, paused_after=after
    )


def _task_names(ledger: Ledger, instance: str) -> list[str]:
    """Return the instance's tasks: those in svc.yml, and then any others that were launched."""
    names: list[str] = []
    if instance in ledger.instance_names():
        names += [task.name for task in ledger.service.pod(type_of(instance)).tasks]
    pod = ledger.pods.get(instance)
    if pod is not None:
        names += [task.name for task in pod.tasks]
    if not names:
        raise NotFound(f"there is no pod instance {instance}; nothing was changed")
    return list(dict.fromkeys(names))


def tasks_to_stop(ledger: Ledger, change: PauseChange) -> tuple[str, ...]:
    """Return the tasks that may be running and that the change stops.

    If an essential task stops, all other tasks of the instance stop with it.
    """
    pod = ledger.pods.get(change.instance)
    if pod is None or not pod.tasks:
        return ()
    essential = {task.name for task in ledger.spec_of(pod).tasks if task.essential}
    running = [task.name for task in pod.tasks if not task.dead]
    running_and_changed = [name for name in running if name in change.changed_tasks]
    if essential.intersection(running_and_changed):
        return tuple(running)
    return tuple(running_and_changed)


def apply_pause_change(ledger: Ledger, change: PauseChange, down_peers: Iterable[str]) -> str:
    """Store the change, mark its tasks for a restart, and return the reply.

    The reply to a pause warns of `down_peers`: other instances of the pod type that are down.
    """
    full_names = ", ".join(f"{change.instance}-{task}" for task in change.requested_tasks)
    is_or_are = "is" if len(change.requested_tasks) == 1 else "are"
    if not change.changed_tasks:
        state = "paused already" if change.is_pause else "not paused"
        return f"{full_names} {is_or_are} {state}; nothing was changed"

    ledger.put_paused(change.instance, change.paused_after)
    pod = ledger.pods.get(change.instance)
    if pod is not None:
        tasks = tuple(_marked_for_restart(task, change) for task in pod.tasks)
        ledger.put_pod(replace(pod, tasks=tasks))

    message = f"{full_names} {is_or_are} being {change.verb}, on the same volumes"
    peers = sorted(down_peers)
    if change.is_pause and peers:
        message += f". Note: {', '.join(peers)} {'is' if len(peers) == 1 else 'are'} down, too"
    return message


def _marked_for_restart(task: Task, change: PauseChange) -> Task:
    """Return the task marked to be killed and launched without backoff, if the change affects it.

    A dead task stays as it is. An unreachable task is marked, and is killed if its agent returns.
    """
    if task.name not in change.changed_tasks or task.dead:
        return task
    return replace(task, stop_cause=change.cause, failure_count=0, backoff_ends_at=0.0)
