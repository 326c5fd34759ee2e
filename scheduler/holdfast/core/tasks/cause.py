"""Finds the cause of a failure in what Mesos and the executor tell, in words and in one of a few
kinds."""

import re
from dataclasses import dataclass, replace

from holdfast.core.launch.containers import raised_limits
from holdfast.core.records.failures import FailureKind, LastFailure, next_failure
from holdfast.core.records.pods import Pod, Task
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.model import PodSpec
from holdfast.service.redact import without_logins
from holdfast_executor.masking import Mask

CHECKED = "REASON_TASK_CHECK_STATUS_UPDATED"
LONGEST = 500

_MEMORY = re.compile(r"Memory limit exceeded: Requested: (\d+)MB")
_FETCH = "Failed to fetch all URIs"
_NOT_STARTED = "Executor terminated"
"""All that an agent says when it could not prepare the executor's container."""
NO_SANDBOX = "Failed to create executor directory"
"""How an agent's message begins when the task's user is unknown there or its disk is full, for
instance; nothing of the launch has run (slave.cpp, Slave::__run)."""

RETURNED = "Unreachable agent re-rereg"
"""How the master begins, typing error included, when an agent is back (`__reregisterSlave`)."""

_SILENT = "health check timed out"
"""The master's message about an unreachable agent: no check of the task is meant."""

_SANDBOX = re.compile(r" \(/\S+\)$")
"""The path of the directory, at the end of such a message."""

_SIGNS = (
    (_MEMORY, FailureKind.OUT_OF_MEMORY),
    (re.compile(r"ran out of memory"), FailureKind.OUT_OF_MEMORY),
    (re.compile(_FETCH), FailureKind.FETCH),
    (re.compile(r"health check failed"), FailureKind.HEALTH_CHECK),
    (re.compile(r"No space left|[Qq]uota exceeded|exceeds quota"), FailureKind.DISK_FULL),
    (re.compile(r"(volume \S+|disk of the agent) is full"), FailureKind.DISK_FULL),
    (re.compile(r"port \d+ is used by|[Aa]ddress already in use"), FailureKind.PORT_IN_USE),
    (re.compile(r"could not (be started|start)\b"), FailureKind.NOT_STARTED),
    (re.compile(r"[Nn]o such user|Failed to get user"), FailureKind.UNKNOWN_USER),
)
"""The signs of each kind in messages, the surest first."""

_STATES = {
    TaskState.FAILED: FailureKind.CRASHED,
    TaskState.KILLED: FailureKind.CRASHED,
    TaskState.FINISHED: FailureKind.ENDED,
    TaskState.DROPPED: FailureKind.NOT_STARTED,
    TaskState.ERROR: FailureKind.NOT_STARTED,
}
"""The kind of a failure whose message has no such sign."""


def cause(status: TaskStatus, spec: PodSpec, *, staging: bool = False) -> str:
    """Return what the status says of the task's state, for people; empty if nothing.

    `staging` says that nothing was heard of the task before.
    """
    text = status.message
    if memory := _MEMORY.match(text):  # what follows is a page of statistics
        text = f"memory limit of {memory[1]} MB exceeded: raise `memory` in svc.yml"
    elif _FETCH in text:
        text = f"cannot fetch {_fetched(spec)}: `holdfast logs` tells why"
    elif staging and text == _NOT_STARTED and (limits := raised_limits(spec)):
        names = ", ".join(limit.name for limit in limits)
        text = (
            f"{text} before it started the task: the agent may lack CAP_SYS_RESOURCE, which it"
            f" needs to set {names}. Give it that, or remove the limit from `rlimits`"
        )
    elif text.startswith(RETURNED):
        text = "its agent was unreachable for a while"
    elif text == _SILENT:
        text = "the Mesos master does not reach it"
    elif text.startswith(NO_SANDBOX):
        text = _SANDBOX.sub("", text)
    elif status.source == "SOURCE_EXECUTOR":  # one of an earlier release masks nothing
        mask = Mask()
        for task in spec.tasks:
            mask.add_variables(task.env)
        text = mask.message(text)
    return without_logins(text)[:LONGEST]


def ended_with_agent(status: TaskStatus) -> bool:
    """Return whether the task failed because its agent did, which is back and tells so."""
    return status.state is TaskState.FAILED and status.message.startswith(RETURNED)


def kind_of(status: TaskStatus) -> FailureKind:
    """Return what kind of failure the status of a task tells."""
    if status.state not in _STATES or ended_with_agent(status):
        return FailureKind.AGENT_LOST
    if status.reason == "REASON_CONTAINER_LAUNCH_FAILED" and _FETCH not in status.message:
        return FailureKind.NOT_STARTED
    return _signalled(status.message) or _STATES[status.state]


def _signalled(text: str) -> FailureKind | None:
    return next((kind for sign, kind in _SIGNS if sign.search(text)), None)


def fetch_failed(failed: LastFailure, text: str) -> LastFailure:
    """Return the failure of a fetch once the output of the launch has told why."""
    kind = _signalled(text) or FailureKind.FETCH
    if kind is FailureKind.DISK_FULL:
        text = f"the disk of the agent is full: {text}"
    return replace(failed, kind=kind, text=text[:LONGEST])


def failure_after(task: Task, status: TaskStatus, message: str, now: float) -> LastFailure:
    """Return the failure that the status tells, which has that `message` for people, counted with
    those that the task had before."""
    kind = kind_of(status)
    if kind is FailureKind.ENDED:
        message = f"it ended by itself: {message}"
    elif kind is FailureKind.AGENT_LOST:
        message = f"its agent was lost: {message}"
    return next_failure(task.failed, kind, message, now)


@dataclass(frozen=True, slots=True)
class InstanceCause:
    """Why a pod instance does not serve, or did not: what `failed` of its `task`.

    `over` once the task runs again and is ready.
    """

    task: str
    failed: LastFailure
    over: bool


def instance_cause(pod: Pod) -> InstanceCause | None:
    """Return the cause of a pod instance: of what is wrong now, or else of its last failure."""
    known = [cause for task in pod.tasks if (cause := _task_cause(task)) is not None]
    return max(known, key=lambda cause: (not cause.over, cause.failed.at), default=None)


def _task_cause(task: Task) -> InstanceCause | None:
    waits = task.state is TaskState.RUNNING and not (task.ready or task.paused or task.stopping)
    if waits and not task.failures:  # else it starts again, and may be slow to get ready
        text = task.message or "its readiness check has not succeeded yet"
        not_ready = LastFailure(FailureKind.NOT_READY, text, task.since, 1, task.since)
        return InstanceCause(task.name, not_ready, over=False)
    if task.failed is None:
        return None
    over = task.running or (task.state is TaskState.FINISHED and task.since > task.failed.at)
    return InstanceCause(task.name, task.failed, over)


def _fetched(spec: PodSpec) -> str:
    if not spec.uris:
        return (
            "the executor from the scheduler: the agent does not reach its address (--host), or"
            " does not trust the certificate of its API, or its disk is full"
        )
    return " or ".join(map(without_logins, spec.uris))
