"""Finds out which pod instances have failed, how, and since when."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.maintenance import Window
from holdfast.core.records.pods import Pod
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
"""Mesos says that the agent or the executor is lost; the others are about the task alone."""

_DATA_AT_HAND = (CauseCode.BACK_AS_ANOTHER, CauseCode.VACANT)


class FailureCause(StrEnum):
    """What is known of the place of a failed instance."""

    MARKED_GONE = "marked gone"
    DRAINED = "drained"
    SERVICED = "serviced"
    UNREACHABLE = "unreachable"
    DOWN = "down"
    BLOCKED = "blocked"
    """Its place is in reach, but an unreachable task may still write to its external volume."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A pod instance without any task that runs, though one should. `since`: seconds, epoch.

    `lost` when Mesos lost its agent or executor, other than in a drain or a maintenance window;
    `host` and `agent_id` where it was. `service_ends` is the end of that window, if it has one.
    """

    cause: FailureCause
    since: float
    host: str
    agent_id: str
    lost: bool
    service_ends: float | None = None


def failure_of(pod: Pod, spec: PodSpec) -> Failure | None:
    """Return the failure of a pod instance launched as `spec`; None while something of it runs.

    What a plan or an operator stopped on purpose has not failed, nor what has reached its goal.
    A pause after failures (`not_before`) is not counted: it is tried again only after that.
    A drained agent that dies is drained still: its data may be there, until it is marked gone.
    """
    held = pod.reservation
    if held is None or pod.has_live_tasks:
        return None
    since_all_ended = max((task.since for task in pod.tasks), default=0.0)
    gone = [task for task in pod.tasks if task.state is TaskState.GONE_BY_OPERATOR]
    # What an offer proves to be lost has its data at hand: it starts again there.
    back = {task.id for task in pod.tasks if task.message.code in _DATA_AT_HAND}
    hidden = [task for task in pod.tasks if task.uncertain and task.id not in back]
    if gone:
        cause, since = FailureCause.MARKED_GONE, min(task.since for task in gone)
    elif hidden and not pod.drained:
        cause, since = FailureCause.UNREACHABLE, since_all_ended
    else:
        # A backup that has failed is a matter of its run, and no reason to recover anything.
        goals = {task.name: task.goal for task in spec.tasks if not task.backup or pod.source}
        failed = [
            task
            for task in pod.tasks
            if task.stopping is None
            and task.name in goals
            and (goals[task.name] is Goal.RUNNING or task.reached is None)
        ]
        if not failed:
            return None
        cause = FailureCause.DRAINED if pod.drained else FailureCause.DOWN
        since = max(since_all_ended, *(task.not_before for task in failed))
    lost = cause is not FailureCause.DRAINED and any(
        task.state in LOST_STATES and task.id not in back for task in pod.tasks
    )
    return Failure(cause, since, held.hostname, held.agent_id, lost)


def serviced(
    failures: Mapping[str, Failure], windows: Mapping[str, Window], now: float
) -> Mapping[str, Failure]:
    """Return the failures as the accepted windows, by agent id, explain them.

    What is down in a window is not lost; what still is after it has been down since its end.
    """
    return _Serviced(failures, windows, now) if windows else failures


class _Serviced(Mapping[str, Failure]):
    def __init__(
        self, failures: Mapping[str, Failure], windows: Mapping[str, Window], now: float
    ) -> None:
        self._failures, self._windows, self._now = failures, windows, now

    def __getitem__(self, name: str) -> Failure:
        failure = self._failures[name]
        return _explained(failure, self._windows.get(failure.agent_id), self._now)

    def __iter__(self) -> Iterator[str]:
        return iter(self._failures)

    def __len__(self) -> int:
        return len(self._failures)


def stage(windows: Iterable[Window], now: float) -> frozenset[tuple[Window, bool, bool]]:
    """Return what `serviced` depends on besides the failures."""
    return frozenset((window, window.going(now), window.over(now)) for window in windows)


def _explained(failure: Failure, window: Window | None, now: float) -> Failure:
    waits_anyhow = failure.cause in (FailureCause.MARKED_GONE, FailureCause.DRAINED)
    if window is None or waits_anyhow:
        return failure
    if window.going(now):
        return replace(failure, cause=FailureCause.SERVICED, lost=False, service_ends=window.end)
    if window.end is not None and failure.since < window.end <= now:
        return replace(failure, since=window.end, service_ends=window.end)
    return failure
