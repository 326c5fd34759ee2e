"""Explains why a task has failed: as a text for operators, and as one of a few kinds of failure.

The messages of Mesos are often cryptic ("Executor terminated") or very long. So this module
rewrites them, and adds a remedy where it knows one. It does not search the message itself. When a
status update arrives, the parser turns its message and labels into codes, the *signs*
(`status.signs`).

The module has three parts:

1. The message and the kind of failure of one status update. `status.py` calls these functions.
2. The `LastFailure` in a task's record, which survives the relaunches of the task.
3. The explanation for an entire pod instance, which the API and the plans show.
"""

import re
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.ceph.rules.faults import Fault, error_in
from holdfast.core.instances.limits import raised_limits
from holdfast.core.records.causes import Cause, CauseCode, plain_cause
from holdfast.core.records.failures import FailureKind, LastFailure, next_failure
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.missing_programs import describe_executor_exit, with_remedy
from holdfast.core.tasks.normal_end import why_ended_normally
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

HEALTH_CHECK_UPDATED = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
"""The `reason` of a status update with a new result of the health check."""

READINESS_CHECK_UPDATED = "REASON_TASK_CHECK_STATUS_UPDATED"
"""The `reason` of a status update with a new result of the readiness check."""

MAX_MESSAGE_LENGTH = 500
"""How many characters of a message are kept."""

AGENT_LOSS_SECONDS = 300.0
"""A full disk can explain the loss of an agent that Mesos reports within this time.

By default, Mesos takes 75 s to declare an agent unreachable.
"""

RECOVERED_SECONDS = 60.0
"""A launch that has run for this long has overcome an earlier failure of the task."""

_SANDBOX_PATH = re.compile(r" \(/\S+\)$")
"""The path of the sandbox, at the end of a message with Sign.NO_SANDBOX."""

_KIND_BY_SIGN = {
    Sign.OUT_OF_MEMORY: FailureKind.OUT_OF_MEMORY,
    Sign.FETCH_FAILED: FailureKind.FETCH,
    Sign.HEALTH_CHECK: FailureKind.HEALTH_CHECK,
    Sign.DISK_FULL: FailureKind.DISK_FULL,
    Sign.PORT_IN_USE: FailureKind.PORT_IN_USE,
    Sign.NOT_STARTED: FailureKind.NOT_STARTED,
    Sign.UNKNOWN_USER: FailureKind.UNKNOWN_USER,
}
"""The kind of failure for each sign. Of several signs the first wins, as it is the most certain."""

_KIND_BY_STATE = {
    TaskState.FAILED: FailureKind.CRASHED,
    TaskState.KILLED: FailureKind.CRASHED,
    TaskState.FINISHED: FailureKind.ENDED,
    TaskState.DROPPED: FailureKind.NOT_STARTED,
    TaskState.ERROR: FailureKind.NOT_STARTED,
}
"""The kind of a failure without such a sign. Any other state means that the agent was lost."""


# -- one status update ----------------------------------------------------------------------------


def message_for_record(
    status: TaskStatus,
    spec: PodSpec,
    *,
    staging: bool = False,
    executor_mb: float = 0.0,
    host: str = "",
) -> Cause:
    """Return the text of `describe_status` in the form that the task's record stores.

    If the task has made a backup, the result also has a code for that, and the id of the backup.
    """
    text = describe_status(status, spec, staging=staging, executor_mb=executor_mb, host=host)
    if status.state is TaskState.FINISHED and Sign.BACKUP_MADE in status.signs:
        return Cause(CauseCode.BACKUP_MADE, text, backup_id_in(status.message))
    return plain_cause(text)


def describe_status(
    status: TaskStatus,
    spec: PodSpec,
    *,
    staging: bool = False,
    executor_mb: float = 0.0,
    host: str = "",
) -> str:
    """Return the message of a status update for operators, without secrets; "" if there is none.

    The messages of Mesos that are known to be cryptic are replaced by an explanation. Any other
    message is kept. In both cases the text is shortened, and gets a remedy if one is known.

    `spec` is the pod as it was launched. `staging` says that the task was still in TASK_STAGING
    before this update. `executor_mb` is the memory that the executor adds to the memory of the
    tasks. `host` is the hostname of the agent.
    """
    signs = status.signs
    is_from_executor = status.source == "SOURCE_EXECUTOR"
    if signs.memory_limit_mb is not None:  # the original message is a page of statistics
        text = _explain_memory_limit(signs.memory_limit_mb, executor_mb, is_from_executor)
    elif status.reason == OVER_MEMORY:
        text = "memory limit exceeded: raise `memory` in svc.yml"
    elif Sign.FETCH_FAILED in signs and not is_from_executor:
        text = f"cannot fetch {_describe_downloads(spec)}: `holdfast logs` tells why"
    elif staging and Sign.EXECUTOR_TERMINATED in signs:
        text = _explain_early_executor_exit(status.message, spec, host)
    elif Sign.AGENT_RETURNED in signs:
        text = "its agent was unreachable for a while"
    elif Sign.AGENT_SILENT in signs:
        text = "the Mesos master does not reach it"
    elif Sign.NO_SANDBOX in signs:  # the agent could not create the sandbox
        text = _SANDBOX_PATH.sub("", status.message)
    elif not status.message:
        return ""
    elif is_from_executor:
        text = _with_secrets_masked(status.message, spec)
    else:
        text = status.message
    return with_remedy(
        without_logins(text)[:MAX_MESSAGE_LENGTH], host, image=spec.image is not None
    )


def _explain_memory_limit(limit_mb: int, executor_mb: float, is_from_executor: bool) -> str:
    """Return the message for an exceeded memory limit.

    The executor reports the limit of a single task. The agent reports the limit of the entire
    container, which is more than svc.yml says, because it includes the executor's memory.
    """
    shares = ""
    if not is_from_executor and 0 < executor_mb < limit_mb:
        shares = f" ({limit_mb - executor_mb:g} MB of tasks, {executor_mb:g} MB of the executor)"
    return f"memory limit of {limit_mb} MB exceeded{shares}: raise `memory` in svc.yml"


def _describe_downloads(spec: PodSpec) -> str:
    """Return which downloads may have failed. The message of Mesos does not name the URI."""
    if not spec.uris:
        return (
            "the executor from the scheduler: the agent does not reach its address (--host), or"
            " does not trust the certificate of its API, or its disk is full"
        )
    # The URIs in `spec.downloads` are cached, so the agent may not have fetched them at all. The
    # failed download may then be that of the executor.
    candidates = ["the executor"] if spec.downloads else []
    candidates += [without_logins(uri) for uri in spec.uris]
    return " or ".join(candidates)


def _explain_early_executor_exit(message: str, spec: PodSpec, host: str) -> str:
    """Return the likely reason why the executor has ended before it started the task."""
    limits = raised_limits(spec)  # the rlimits that the agent must raise for the executor
    if not limits:
        return describe_executor_exit(host)
    names = ", ".join(limit.name for limit in limits)
    return (
        f"{message} before it started the task: the agent may lack CAP_SYS_RESOURCE, which it"
        f" needs to set {names}. Give it that, or remove the limit from `rlimits`"
    )


def _with_secrets_masked(message: str, spec: PodSpec) -> str:
    """Mask the secrets in the pod's environment. Executors of earlier releases mask nothing."""
    mask = Mask()
    for task_spec in spec.tasks:
        mask.add_variables({**task_spec.derived_env, **task_spec.env})
    return mask.message(message)


def ended_with_agent(status: TaskStatus) -> bool:
    """Return whether an agent that was unreachable is back, and reports the task as failed."""
    return status.state is TaskState.FAILED and Sign.AGENT_RETURNED in status.signs


def ended_unnoticed(status: TaskStatus) -> bool:
    """Return whether a reconciliation says that a registered agent no longer has the task."""
    return status.state is TaskState.GONE and status.reason == "REASON_RECONCILIATION"


def failure_kind_of(status: TaskStatus) -> FailureKind:
    """Return the kind of failure for a status update that is known to be a failure."""
    if status.state not in _KIND_BY_STATE or ended_with_agent(status):
        return FailureKind.AGENT_LOST
    if status.reason == "REASON_CONTAINER_LAUNCH_FAILED" and Sign.FETCH_FAILED not in status.signs:
        return FailureKind.NOT_STARTED
    return _kind_by_signs(status.signs) or _KIND_BY_STATE[status.state]


def _kind_by_signs(signs: Signs) -> FailureKind | None:
    return next((kind for sign, kind in _KIND_BY_SIGN.items() if sign in signs), None)


# -- the last failure of a task -------------------------------------------------------------------


def failure_after_status(task: Task, status: TaskStatus, message: str, now: float) -> LastFailure:
    """Return the task's last failure after a status update that reports a failure.

    `task` is the record before the update, and `message` is the update's text for operators. The
    new failure is counted together with the earlier failures. In two cases the earlier failure
    explains more than the new one, and so its text stays:

    1. The agent is lost soon after its disk was full.
    2. A mount is slow after the previous launch has found a damaged file system.
    """
    kind = failure_kind_of(status)
    previous = task.last_failure
    if previous is not None:
        if kind is FailureKind.AGENT_LOST and _may_explain_agent_loss(previous, now):
            return previous
        if _is_still_damaged(task, previous, kind, status):
            return replace(previous, at=now, times=previous.times + 1)

    if kind is FailureKind.ENDED:
        message = f"it ended by itself: {message}"
    elif ended_unnoticed(status):
        message = "its agent no longer has it: it ended unnoticed, or the records are outdated"
    elif kind is FailureKind.AGENT_LOST:
        message = f"its agent was lost: {message}"
    failure = next_failure(previous, kind, message, now)
    if kind is FailureKind.DISK_FULL:
        return replace(failure, full_volumes=status.signs.full_volumes)
    if status.signs.damaged_volume:  # the stored record has one field for full and damaged volumes
        return replace(failure, full_volumes=(status.signs.damaged_volume,))
    return failure


def _may_explain_agent_loss(failure: LastFailure, agent_lost_at: float) -> bool:
    """Return whether the failure was a recent full disk, which can make a Mesos agent exit."""
    is_recent = agent_lost_at - failure.at < AGENT_LOSS_SECONDS
    return failure.kind is FailureKind.DISK_FULL and is_recent


def _is_still_damaged(
    task: Task, previous: LastFailure, kind: FailureKind, status: TaskStatus
) -> bool:
    """Return whether the previous launch found a damaged file system, and this one a slow mount.

    `Fault.REPLAYING` is the fault of that slow mount. The damage is then still the better
    explanation. An old damage that was repaired does not count: the launches must have failed in a
    row, and `failure_count` begins again after an operator's restart, and after a long run.
    """
    if kind is not FailureKind.NOT_STARTED or not task.failure_count:
        return False
    was_damaged = bool(previous.damaged_volumes)
    if previous.kind is FailureKind.NOT_STARTED and _storage_fault(previous.text) is Fault.DAMAGED:
        was_damaged = True
    return was_damaged and _storage_fault(status.message) is Fault.REPLAYING


def _storage_fault(message: str) -> Fault | None:
    """Return the fault of a volume in Ceph that the message names, if any."""
    error = error_in(message)
    return None if error is None else error.fault


def with_backup_exit_code(failure: LastFailure, status: TaskStatus) -> LastFailure:
    """Return the failure of a backup's task with the exit code of the backup program.

    The exit codes are the members of the program's enum `FailureCode`. The code is 0 unless the
    program has exited by itself. A lack of memory can show in the code or in the kind of the
    failure, so each of the two is corrected by the other.
    """
    exit_code = exit_code_in(status.message) if status.state is TaskState.FAILED else 0
    if exit_code == FailureCode.OUT_OF_MEMORY:
        failure = replace(failure, kind=FailureKind.OUT_OF_MEMORY)
    elif failure.kind is FailureKind.OUT_OF_MEMORY and exit_code:
        # The program has failed because the kernel has killed one of its processes.
        exit_code = FailureCode.OUT_OF_MEMORY
    return replace(failure, backup_failure_code=int(exit_code))


def with_launch_error(failure: LastFailure, error_text: str) -> LastFailure:
    """Return the failure of a launch with the error that was later read from its sandbox."""
    kind = _kind_by_signs(signs_in(error_text)) or failure.kind
    if kind is FailureKind.DISK_FULL:
        error_text = f"the disk of the agent is full: {error_text}"
    return replace(failure, kind=kind, text=error_text[:MAX_MESSAGE_LENGTH])


# -- explanations for a pod instance --------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class InstanceCause:
    """The reason why a pod instance does not serve, or did not serve the last time."""

    task: str
    """The name of the task that has failed, or is not ready."""
    failed: LastFailure
    """How the task has failed."""
    over: bool
    """Whether the task has recovered since, for example because it runs and is ready again."""


def instance_cause(pod: Pod) -> InstanceCause | None:
    """Return the instance's present problem, or else its last failure; None if it has neither.

    Among several problems, the latest wins. But a job of a plan, such as a backup, mostly fails
    because its server has failed before. So a job comes second, unless it ran out of memory, which
    also kills the server.
    """
    causes = [task_cause for task in pod.tasks if (task_cause := _task_cause(task)) is not None]
    job_names = {task.name for task in pod.tasks if task.plan_run}  # launched by a custom plan

    def priority(candidate: InstanceCause) -> tuple[bool, bool, float]:
        is_present = not candidate.over
        is_job = candidate.task in job_names
        is_out_of_memory = candidate.failed.kind is FailureKind.OUT_OF_MEMORY
        is_secondary = is_present and is_job and not is_out_of_memory
        return is_present, not is_secondary, candidate.failed.at

    return max(causes, key=priority, default=None)


def _task_cause(task: Task) -> InstanceCause | None:
    """Return the problem or the last failure of one task; None if the task explains nothing."""
    is_not_ready = task.state is TaskState.RUNNING and not task.ready
    should_be_ready = not task.paused and not task.stop_cause
    # After a failure, a task may need long to get ready. That failure is the better explanation.
    if is_not_ready and should_be_ready and not task.failure_count:
        text = task.message.text or "its readiness check has not succeeded yet"
        not_ready = LastFailure(FailureKind.NOT_READY, text, task.since, times=1, first=task.since)
        return InstanceCause(task.name, not_ready, over=False)
    if task.last_failure is None:
        return None
    has_succeeded_since = task.state is TaskState.FINISHED and task.since > task.last_failure.at
    if has_succeeded_since and task.plan_run:
        return None  # the old failure of a plan's job says nothing about the instance
    is_over = (
        task.running or has_succeeded_since or _had_recovered_before_stop(task, task.last_failure)
    )
    return InstanceCause(task.name, task.last_failure, is_over)


def _had_recovered_before_stop(task: Task, failure: LastFailure) -> bool:
    """Return whether a launch after the failure ran well until the scheduler stopped it.

    Such a planned stop must not make the old failure look like a present problem.
    """
    if task.stop_cause is None or task.launched_at < failure.at or task.paused:
        return False
    if task.live:
        return task.ready
    return (
        why_ended_normally(task) is not None and task.since - task.launched_at >= RECOVERED_SECONDS
    )


def full_disk_prefix(pod: Pod | None, agent_lost_at: float) -> str:
    """Return a prefix for a message about the instance's lost agent, if a full disk may explain it.

    Otherwise return "".
    """
    last_cause = instance_cause(pod) if pod is not None else None
    if last_cause is None or not _may_explain_agent_loss(last_cause.failed, agent_lost_at):
        return ""
    return f"{last_cause.failed.text}. A full disk ends a Mesos agent: "


def how_often(failures: int) -> str:
    """Return a number of consecutive failures as a part of a message."""
    return "once" if failures == 1 else f"{failures} times in a row"


def describe_failures(task: Task) -> str:
    """Return how often the task has failed, and why it failed the last time."""
    summary = f"{task.name} failed {how_often(task.failure_count)}"
    reason = task.last_failure.text if task.last_failure else task.message.text
    if task.last_failure and task.last_failure.kind is FailureKind.AGENT_LOST:
        return f"{summary}, and then {reason}"  # `failure_count` does not count a lost agent
    if not reason:
        return summary
    label = "last: " if task.failure_count > 1 else ""
    return f"{summary} ({label}{reason})"
