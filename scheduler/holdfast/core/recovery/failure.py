"""Finds out from a pod instance's record whether the instance has failed, how, and since when.

An instance has failed if none of its tasks is live, although a task should run. The kind of failure
says what is known about the instance's agent, where its data is. For example, an instance on a
healthy agent simply restarts there, while an instance on an unreachable agent may have to be
replaced.

`assessment.py` calls `failure_of` for each changed record. It then adjusts the failures for planned
maintenance, during which an absent agent is expected.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.maintenance import MaintenanceWindow
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, PodSpec

LOST_STATES = frozenset(
    {
        TaskState.UNREACHABLE,
        TaskState.LOST,
        TaskState.UNKNOWN,
        TaskState.GONE,
        TaskState.GONE_BY_OPERATOR,
    }
)
"""The task states in which Mesos has lost the agent or the executor, and not only the task."""

_VOLUMES_OFFERED_AGAIN = (CauseCode.BACK_AS_ANOTHER, CauseCode.VACANT)
"""The message codes of a task that the scheduler itself has marked as lost.

It does so when an offer has the task's volumes, which proves that the task no longer runs. For
example, the agent has come back with another id. Such a task does not count as lost here, because
its data is within reach, and the instance starts again on that agent.
"""


class FailureCause(StrEnum):
    """The kinds of failure, by what is known about the instance's agent."""

    MARKED_GONE = "marked gone"
    """An operator has marked the agent as gone in Mesos."""
    DRAINED = "drained"
    """Mesos has ended the tasks to drain the agent."""
    SERVICED = "serviced"
    """The agent is in a maintenance window that the scheduler has accepted."""
    UNREACHABLE = "unreachable"
    """The master cannot reach the agent. The tasks may still run."""
    DOWN = "down"
    """The tasks have ended, and nothing is known to be wrong with the agent."""
    BLOCKED = "blocked"
    """The agent is reachable, but an unreachable task may still write to an external volume."""


@dataclass(frozen=True, slots=True)
class InstanceFailure:
    """The failure of one pod instance. Times are seconds since the epoch."""

    cause: FailureCause
    """The kind of failure."""
    since: float
    """From when the time of the failure counts. During a crash backoff this is in the future."""
    host: str
    """The hostname of the instance's agent."""
    agent_id: str
    """The id of that agent."""
    lost: bool
    """Whether Mesos has lost the agent or the executor, other than in a drain or in maintenance.
    Only such failures can make a disaster."""
    maintenance_ends: float | None = None
    """The end of the maintenance window during which the instance was down, if there is an end."""


def failure_of(pod: Pod, spec: PodSpec) -> InstanceFailure | None:
    """Return the failure of an instance that was launched with `spec`; None if it has not failed.

    A crash backoff does not count as time of failure, because the instance may not try to start
    before the backoff ends. A drained agent that becomes unreachable still counts as drained: its
    data may still exist, until an operator marks the agent as gone.
    """
    reservation = pod.reservation
    if reservation is None or pod.has_live_tasks:
        return None
    last_state_change = max((task.since for task in pod.tasks), default=0.0)
    gone_tasks = [task for task in pod.tasks if task.state is TaskState.GONE_BY_OPERATOR]
    # The tasks whose state comes from Mesos, and not from the scheduler's own conclusion.
    unexplained = [task for task in pod.tasks if task.message.code not in _VOLUMES_OFFERED_AGAIN]

    if gone_tasks:
        cause = FailureCause.MARKED_GONE
        since = min(task.since for task in gone_tasks)
    elif any(task.uncertain for task in unexplained) and not pod.drained:
        # `uncertain` is TASK_UNREACHABLE, TASK_LOST or TASK_UNKNOWN.
        cause = FailureCause.UNREACHABLE
        since = last_state_change
    else:
        failed_tasks = _tasks_that_should_run(pod, spec)
        if not failed_tasks:
            return None
        cause = FailureCause.DRAINED if pod.drained else FailureCause.DOWN
        since = max(last_state_change, *(task.backoff_ends_at for task in failed_tasks))

    is_lost = cause is not FailureCause.DRAINED and any(
        task.state in LOST_STATES for task in unexplained
    )
    return InstanceFailure(cause, since, reservation.hostname, reservation.agent_id, is_lost)


def _tasks_that_should_run(pod: Pod, spec: PodSpec) -> list[Task]:
    """Return the tasks whose absence is a failure of the instance.

    These tasks are left out:

    - a task that a plan or an operator has stopped on purpose;
    - a ONCE or FINISH task that has reached its goal;
    - a backup's task, unless it restores the instance: the backup's run handles its failure.
    """
    is_being_restored = pod.restore_source is not None
    goals = {task.name: task.goal for task in spec.tasks if not task.backup or is_being_restored}
    return [
        task
        for task in pod.tasks
        if task.stop_cause is None
        and task.name in goals
        and (goals[task.name] is Goal.RUNNING or task.goal_reached_under is None)
    ]


def adjusted_for_maintenance(
    failures: Mapping[str, InstanceFailure], windows: Mapping[str, MaintenanceWindow], now: float
) -> Mapping[str, InstanceFailure]:
    """Return the failures, by instance, adjusted for the accepted maintenance windows, by agent id.

    An instance that is down during a window is not lost. If it is still down after the window, its
    failure counts from the end of the window.
    """
    return _FailuresWithMaintenance(failures, windows, now) if windows else failures


def window_states(
    windows: Iterable[MaintenanceWindow], now: float
) -> frozenset[tuple[MaintenanceWindow, bool, bool]]:
    """Return each window with whether it is in effect, and whether it is over.

    Callers only compare the result with an earlier one. While it stays the same, the passing of
    time does not change the result of `adjusted_for_maintenance`.
    """
    return frozenset(
        (window, window.is_active_or_imminent(now), window.is_over(now)) for window in windows
    )


class _FailuresWithMaintenance(Mapping[str, InstanceFailure]):
    """A mapping that adjusts each failure when it is read, so that many failures need no copy."""

    def __init__(
        self,
        failures: Mapping[str, InstanceFailure],
        windows: Mapping[str, MaintenanceWindow],
        now: float,
    ) -> None:
        self._failures = failures
        """The unadjusted failures, by instance."""
        self._windows = windows
        """The maintenance windows, by agent id."""
        self._now = now
        """The time for which the windows are evaluated."""

    def __getitem__(self, instance: str) -> InstanceFailure:
        failure = self._failures[instance]
        return _adjusted_for_window(failure, self._windows.get(failure.agent_id), self._now)

    def __iter__(self) -> Iterator[str]:
        return iter(self._failures)

    def __len__(self) -> int:
        return len(self._failures)


def _adjusted_for_window(
    failure: InstanceFailure, window: MaintenanceWindow | None, now: float
) -> InstanceFailure:
    """Return the failure, adjusted for the maintenance window of its agent."""
    if window is None or failure.cause in (FailureCause.MARKED_GONE, FailureCause.DRAINED):
        return failure
    if window.is_active_or_imminent(now):  # the window is in effect, or begins within minutes
        return replace(
            failure, cause=FailureCause.SERVICED, lost=False, maintenance_ends=window.end
        )
    if window.end is not None and failure.since < window.end <= now:
        return replace(failure, since=window.end, maintenance_ends=window.end)
    return failure
