"""Finds the cause of a failure in what Mesos and the executor tell, in words and in one of a few
kinds."""

import re
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.agent.ceph.rules.faults import Fault, error_in
from holdfast.core.instances.limits import raised_limits
from holdfast.core.records.causes import Cause, CauseCode, reported
from holdfast.core.records.failures import FailureKind, LastFailure, next_failure
from holdfast.core.records.pods import Pod, Task
from holdfast.core.tasks.missing import not_started, with_remedy
from holdfast.core.tasks.normal_end import normal_end
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import (
    OVER_MEMORY,
    Sign,
    Signs,
    backup_id_in,
    exit_code_in,
    signs_in,
)
from holdfast.service.model import PodSpec
from holdfast.service.redact import without_logins
from holdfast_executor.contract.masking import Mask

HEALTH_CHECKED = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
CHECKED = "REASON_TASK_CHECK_STATUS_UPDATED"
LONGEST = 500
NOTICED_SECONDS = 300.0
"""Mesos takes 75 s by default to call an agent unreachable."""

WELL_SECONDS = 60.0
"""A launch that has run for so long has left an earlier failure behind."""

_SANDBOX = re.compile(r" \(/\S+\)$")
"""The path of the directory, at the end of a message with Sign.NO_SANDBOX."""

_KINDS = {
    Sign.OUT_OF_MEMORY: FailureKind.OUT_OF_MEMORY,
    Sign.FETCH_FAILED: FailureKind.FETCH,
    Sign.HEALTH_CHECK: FailureKind.HEALTH_CHECK,
    Sign.DISK_FULL: FailureKind.DISK_FULL,
    Sign.PORT_IN_USE: FailureKind.PORT_IN_USE,
    Sign.NOT_STARTED: FailureKind.NOT_STARTED,
    Sign.UNKNOWN_USER: FailureKind.UNKNOWN_USER,
}
"""The kind of failure for each sign, the surest first."""

_STATES = {
    TaskState.FAILED: FailureKind.CRASHED,
    TaskState.KILLED: FailureKind.CRASHED,
    TaskState.FINISHED: FailureKind.ENDED,
    TaskState.DROPPED: FailureKind.NOT_STARTED,
    TaskState.ERROR: FailureKind.NOT_STARTED,
}
"""The kind of a failure whose message has no such sign."""


def message_of(
    status: TaskStatus,
    spec: PodSpec,
    *,
    staging: bool = False,
    executor_mb: float = 0.0,
    host: str = "",
) -> Cause:
    """Return the message that the task's record gets from the status; see `cause`."""
    text = cause(status, spec, staging=staging, executor_mb=executor_mb, host=host)
    if status.state is TaskState.FINISHED and Sign.BACKUP_MADE in status.signs:
        return Cause(CauseCode.BACKUP_MADE, text, backup_id_in(status.message))
    return reported(text)


def cause(
    status: TaskStatus,
    spec: PodSpec,
    *,
    staging: bool = False,
    executor_mb: float = 0.0,
    host: str = "",
) -> str:
    """Return what the status says of the task's state, for people; empty if nothing.

    `staging` says that nothing was heard of the task before. `executor_mb` is the memory that
    the executor of its instance adds to that of the tasks. `host` is its agent.
    """
    text, signs = status.message, status.signs
    if signs.memory_limit_mb is not None:  # what follows is a page of statistics
        limit, parts = signs.memory_limit_mb, ""
        # The executor tells of a task with a limit of its own, the agent of the whole instance.
        if status.source != "SOURCE_EXECUTOR" and 0 < executor_mb < limit:
            parts = f" ({limit - executor_mb:g} MB of tasks, {executor_mb:g} MB of the executor)"
        text = f"memory limit of {limit} MB exceeded{parts}: raise `memory` in svc.yml"
    elif status.reason == OVER_MEMORY:
        text = "memory limit exceeded: raise `memory` in svc.yml"
    elif Sign.FETCH_FAILED in signs and status.source != "SOURCE_EXECUTOR":
        text = f"cannot fetch {_fetched(spec)}: `holdfast logs` tells why"
    elif staging and Sign.EXECUTOR_TERMINATED in signs and (limits := raised_limits(spec)):
        names = ", ".join(limit.name for limit in limits)
        text = (
            f"{text} before it started the task: the agent may lack CAP_SYS_RESOURCE, which it"
            f" needs to set {names}. Give it that, or remove the limit from `rlimits`"
        )
    elif staging and Sign.EXECUTOR_TERMINATED in signs:
        text = not_started(host)
    elif Sign.AGENT_RETURNED in signs:
        text = "its agent was unreachable for a while"
    elif Sign.AGENT_SILENT in signs:
        text = "the Mesos master does not reach it"
    elif Sign.NO_SANDBOX in signs:
        text = _SANDBOX.sub("", text)
    elif not text:
        return ""
    elif status.source == "SOURCE_EXECUTOR":  # one of an earlier release masks nothing
        mask = Mask()
        for task in spec.tasks:
            mask.add_variables({**task.derived_env, **task.env})
        text = mask.message(text)
    return with_remedy(without_logins(text)[:LONGEST], host, image=spec.image is not None)


def ended_with_agent(status: TaskStatus) -> bool:
    """Return whether the task failed because its agent did, which is back and tells so."""
    return status.state is TaskState.FAILED and Sign.AGENT_RETURNED in status.signs


def ended_unnoticed(status: TaskStatus) -> bool:
    """Return whether Mesos, when it was asked, no longer knew the task on a registered agent."""
    return status.state is TaskState.GONE and status.reason == "REASON_RECONCILIATION"


def kind_of(status: TaskStatus) -> FailureKind:
    """Return what kind of failure the status of a task tells."""
    if status.state not in _STATES or ended_with_agent(status):
        return FailureKind.AGENT_LOST
    if status.reason == "REASON_CONTAINER_LAUNCH_FAILED" and Sign.FETCH_FAILED not in status.signs:
        return FailureKind.NOT_STARTED
    return _signalled(status.signs) or _STATES[status.state]


def _signalled(signs: Signs) -> FailureKind | None:
    return next((kind for sign, kind in _KINDS.items() if sign in signs), None)


def fetch_failed(failed: LastFailure, text: str) -> LastFailure:
    """Return the failure of a fetch or of an executor once the launch's output has told why."""
    kind = _signalled(signs_in(text)) or failed.kind
    if kind is FailureKind.DISK_FULL:
        text = f"the disk of the agent is full: {text}"
    return replace(failed, kind=kind, text=text[:LONGEST])


def may_have_ended_agent(failed: LastFailure, lost: float) -> bool:
    """Return whether the failure may be why its agent was `lost` at that time."""
    return failed.kind is FailureKind.DISK_FULL and lost - failed.at < NOTICED_SECONDS


def why_agent_ended(pod: Pod | None, lost: float) -> str:
    """Return the words that go before those on its `lost` agent, if a full disk may be why."""
    known = instance_cause(pod) if pod is not None else None
    if known is None or not may_have_ended_agent(known.failed, lost):
        return ""
    return f"{known.failed.text}. A full disk ends a Mesos agent: "


def failure_after(task: Task, status: TaskStatus, message: str, now: float) -> LastFailure:
    """Return the failure that the status tells, which has that `message` for people, counted with
    those that the task had before."""
    kind = kind_of(status)
    if kind is FailureKind.AGENT_LOST and task.failed and may_have_ended_agent(task.failed, now):
        return task.failed
    if task.failed and _is_still_damaged(task, task.failed, kind, status):
        return replace(task.failed, at=now, times=task.failed.times + 1)
    if kind is FailureKind.ENDED:
        message = f"it ended by itself: {message}"
    elif ended_unnoticed(status):
        message = "its agent no longer has it: it ended unnoticed, or the records are outdated"
    elif kind is FailureKind.AGENT_LOST:
        message = f"its agent was lost: {message}"
    failure = next_failure(task.failed, kind, message, now)
    if kind is FailureKind.DISK_FULL:
        return replace(failure, full_volumes=status.signs.full_volumes)
    if damaged := status.signs.damaged_volume:
        return replace(failure, full_volumes=(damaged,))
    return failure


def _is_still_damaged(task: Task, last: LastFailure, kind: FailureKind, status: TaskStatus) -> bool:
    """Return whether the try after a damage only tells that its mount takes long.

    `failures` begin anew with a restart, and after a long run: a repaired damage does not count.
    """
    if kind is not FailureKind.NOT_STARTED or not task.failures:
        return False
    before = error_in(last.text) if last.kind is FailureKind.NOT_STARTED else None
    was_damaged = last.damaged_volumes or (before is not None and before.fault is Fault.DAMAGED)
    error = error_in(status.message)
    return bool(was_damaged) and error is not None and error.fault is Fault.REPLAYING


def with_trouble(failed: LastFailure, status: TaskStatus) -> LastFailure:
    """Return the failure of a backup's task with its exit code, if it ended by itself."""
    code = exit_code_in(status.message) if status.state is TaskState.FAILED else 0
    if code == Trouble.OUT_OF_MEMORY:
        failed = replace(failed, kind=FailureKind.OUT_OF_MEMORY)
    elif failed.kind is FailureKind.OUT_OF_MEMORY and code:  # the kernel ended a process of it
        code = Trouble.OUT_OF_MEMORY
    return replace(failed, trouble=int(code))


@dataclass(frozen=True, slots=True)
class InstanceCause:
    """Why a pod instance does not serve, or did not: what `failed` of its `task`.

    `over` once the task runs again and is ready.
    """

    task: str
    failed: LastFailure
    over: bool


def instance_cause(pod: Pod) -> InstanceCause | None:
    """Return the cause of a pod instance: of what is wrong now, or else of its last failure.

    A backup or another job of a plan mostly fails because its server does, and later. So it comes
    second, unless it ran out of memory, which ends the server.
    """
    known = [cause for task in pod.tasks if (cause := _task_cause(task)) is not None]
    jobs = {task.name for task in pod.tasks if task.run}

    def rank(cause: InstanceCause) -> tuple[bool, bool, float]:
        follows = cause.task in jobs and cause.failed.kind is not FailureKind.OUT_OF_MEMORY
        return not cause.over, cause.over or not follows, cause.failed.at

    return max(known, key=rank, default=None)


def _task_cause(task: Task) -> InstanceCause | None:
    waits = task.state is TaskState.RUNNING and not (task.ready or task.paused or task.stopping)
    if waits and not task.failures:  # else it starts again, and may be slow to get ready
        text = task.message.text or "its readiness check has not succeeded yet"
        not_ready = LastFailure(FailureKind.NOT_READY, text, task.since, 1, task.since)
        return InstanceCause(task.name, not_ready, over=False)
    if task.failed is None:
        return None
    succeeded = task.state is TaskState.FINISHED and task.since > task.failed.at
    if succeeded and task.run:
        return None  # a job that has since succeeded explains nothing of its instance
    over = task.running or succeeded
    return InstanceCause(task.name, task.failed, over or _outlived(task, task.failed))


def _outlived(task: Task, failed: LastFailure) -> bool:
    """Return whether a later launch did well until it was asked to stop. That stop does not bring
    the failure back."""
    if task.stopping is None or task.launched < failed.at or task.paused:
        return False
    if task.live:
        return task.ready
    return normal_end(task) is not None and task.since - task.launched >= WELL_SECONDS


def _fetched(spec: PodSpec) -> str:
    if not spec.uris:
        return (
            "the executor from the scheduler: the agent does not reach its address (--host), or"
            " does not trust the certificate of its API, or its disk is full"
        )
    own = ["the executor"] if spec.downloads else []  # the agent may have had none of the others
    return " or ".join([*own, *map(without_logins, spec.uris)])


def often(failures: int) -> str:
    """Say how often something failed."""
    return "once" if failures == 1 else f"{failures} times in a row"


def how_failed(task: Task) -> str:
    """Return how often the task has failed, and why it did last."""
    why = task.failed.text if task.failed else task.message.text
    if task.failed and task.failed.kind is FailureKind.AGENT_LOST:  # which is not counted
        return f"{task.name} failed {often(task.failures)}, and then {why}"
    last = "last: " if why and task.failures > 1 else ""
    return f"{task.name} failed {often(task.failures)}{f' ({last}{why})' if why else ''}"
