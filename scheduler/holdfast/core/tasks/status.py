"""Updates the record of a pod instance from a task status. Pure."""

import json
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from holdfast.core.effects import AcknowledgeOperation
from holdfast.core.records.causes import DRAINED, Cause
from holdfast.core.records.pods import NEVER_STARTED, UNCERTAIN, Mount, Pod, Task
from holdfast.core.records.step_status import at_goal
from holdfast.core.tasks.cause import (
    CHECKED,
    HEALTH_CHECKED,
    ended_with_agent,
    failure_after,
    kind_of,
    message_of,
    with_trouble,
)
from holdfast.mesos.messages import OperationStatus, TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign
from holdfast.service.model import Goal, PodSpec, TaskSpec

_COMPACT = json.JSONEncoder(separators=(",", ":"), check_circular=False)

FROM_EXECUTOR = "SOURCE_EXECUTOR"

STEADY_SECONDS = 600.0
"""Seconds of running after which failures are forgotten."""

LARGEST = 700.0
"""The natural logarithm of a number that a float can still hold."""


@dataclass(frozen=True, slots=True)
class CrashBackoff:
    """The pauses after failures, in seconds: the `first`, each `factor` times longer, at `most`.

    `at_once` has a first failure tried again without one.
    """

    first: float = 5.0
    factor: float = 2.0
    most: float = 300.0
    at_once: bool = True

    def after(self, failures: int) -> float:
        """Return the pause after that many failures in a row."""
        steps = failures - 2 if self.at_once else failures - 1
        if steps < 0:
            return 0.0
        if steps * math.log(self.factor) > LARGEST:
            return self.most
        return min(self.most, self.first * self.factor**steps)


DEFAULT_BACKOFF = CrashBackoff()

LAUNCHED = frozenset(
    {
        TaskState.STARTING,
        TaskState.RUNNING,
        TaskState.KILLING,
        TaskState.FINISHED,
        TaskState.FAILED,
    }
)
"""States a task reaches only after its launch came to the agent, and so after the CREATE."""


def task_after(task: Task, status: TaskStatus, message: Cause, now: float) -> Task:
    """Return the task once the status is known, which has that `message` for people.

    What comes after death is not believed.
    """
    if task.dead:
        return task
    status = _as_known(status)
    if status.state is TaskState.STAGING and task.state is not TaskState.STAGING:
        if not task.uncertain:
            return task  # an answer to an old question
    elif status.state is TaskState.STARTING and task.state is TaskState.RUNNING:
        return task
    ready = task.ready
    if status.state is TaskState.RUNNING:
        passed = not status.has_check or status.check_exit_code == 0
        ready = passed or (task.ready and task.proving is None)
    elif status.state not in UNCERTAIN:
        ready = False
    starts_or_stops = task.stopping or status.state is TaskState.STARTING
    tells = message != task.message and (
        (starts_or_stops and status.source == FROM_EXECUTOR and message.text)
        or (not ready and status.reason == CHECKED)
    )
    if status.state is task.state and ready == task.ready and not tells:
        return task
    # Masters have several names for an unreachable task.
    unchanged = status.state is task.state or (task.uncertain and status.state in UNCERTAIN)
    return replace(
        task,
        state=status.state,
        ready=ready,
        message=message,
        since=task.since if unchanged else now,
        last_status=_as_text(status),
    )


def _as_text(status: TaskStatus) -> str:
    return _COMPACT.encode(status.raw) if status.raw else ""


def _as_known(status: TaskStatus) -> TaskStatus:
    """Return the status with TASK_DROPPED kept for launches that certainly never ran.

    An agent also answers so for a task it has forgotten, as after its machine lost power; that one
    may have run, and written (slave.cpp: "task unknown to the agent", "Cannot find executor").
    """
    forgotten = {"REASON_RECONCILIATION", "REASON_EXECUTOR_TERMINATED"}
    refused = Sign.NO_SANDBOX in status.signs
    if status.state is TaskState.DROPPED and status.reason in forgotten and not refused:
        return replace(status, state=TaskState.GONE)
    return status


def pod_after(
    pod: Pod,
    status: TaskStatus,
    spec_of: Callable[[Pod], PodSpec],
    now: float,
    backoff: CrashBackoff = DEFAULT_BACKOFF,
    available_at: Callable[[Pod, Task], float] = lambda pod, task: 0.0,
) -> Pod:
    """Return the pod instance once the status of one of its tasks is known.

    `available_at` tells since when a task that stays ready counts as available.
    """
    before = next(task for task in pod.tasks if task.id == status.task_id)
    runs_on = status.state is TaskState.RUNNING and before.available and not before.paused
    if runs_on and (status.container_ip in (None, before.ip) or spec_of(pod).uses_host_ports):
        return pod  # as for nearly every answer of a reconciliation
    launched = spec_of(pod)
    spec = next((t for t in launched.tasks if t.name == before.name), None)
    if spec is not None and spec.readiness_check is not None and not status.has_check:
        # Silence is no proof that it is ready, nor that it is not any more.
        status = replace(status, has_check=True, check_exit_code=0 if before.ready else None)
    staging = before.state is TaskState.STAGING
    executor_mb = 0.0 if status.signs.memory_limit_mb is None else _executor_memory(pod)
    host = pod.reservation.hostname if pod.reservation else ""
    message = message_of(status, launched, staging=staging, executor_mb=executor_mb, host=host)
    if spec is not None and spec.backup and lacks_words(before) and status.state is before.state:
        return pod.with_task(_with_words(before, status, message))
    task = task_after(before, status, message, now)
    if before.dead and _gives_up(pod, status):
        task = replace(before, state=status.state, message=message, since=now)
    if status.container_ip and not task.dead and not launched.uses_host_ports:
        task = replace(task, ip=status.container_ip)
    if before.paused and task.ready:
        task = replace(task, ready=False)  # it only sleeps, whatever its checks say
    if task.proving is not None and task.running and status.state is TaskState.RUNNING:
        if not before.ready or status.reason == HEALTH_CHECKED:
            task = replace(task, proving=now)
        if available_at(pod, task) <= now:
            task = replace(task, proving=None)
    if task is before or task == before:
        return pod
    if spec is not None:
        if at_goal(spec, task) and not task.paused:  # it only slept
            task = replace(task, reached=task.config_id)
        if task.dead and _is_drained(status):
            task = replace(task, message=DRAINED)
        elif task.dead and (_is_failure(spec, task, status) or _is_refused(before, status)):
            failed = failure_after(before, status, message.text, now)
            failed = with_trouble(failed, status) if spec.backup else failed
            task = replace(_failed(task, now, backoff), failed=failed)
        elif _is_lost(before, task, status):
            task = replace(task, failed=failure_after(before, status, message.text, now))
    pod = pod.with_task(task)
    held = pod.reservation
    if held and proves_volumes(status) and (proven := held.proven()) is not held:
        pod = replace(pod, reservation=proven)
    if pod.reservation and pod.reservation.relabelling and task.state is TaskState.RUNNING:
        # An agent drops a launch on labels that it has not stored (slave.cpp, __run).
        pod = replace(pod, reservation=replace(pod.reservation, relabelling=False))
    if task.dead and not before.dead and launched.external_volumes:
        pod = pod.with_task(replace(task, mount=_mount_after(pod, task, status)))
    has_begun = task.state in (TaskState.RUNNING, TaskState.FINISHED) and not task.paused
    if has_begun and pod.hook is not None:
        pod = replace(pod, hook=None)
    return pod


def lacks_words(task: Task) -> bool:
    """Return whether only a reconciliation has told that the task has ended by itself.

    That has no exit code and no last line. The agent repeats the update that has them.
    """
    ended = task.state in (TaskState.FINISHED, TaskState.FAILED) and task.stopping is None
    return ended and json.loads(task.last_status or "{}").get("reason") == "REASON_RECONCILIATION"


def _with_words(task: Task, status: TaskStatus, message: Cause) -> Task:
    """Return the task of a backup with what the update of its agent adds to its end."""
    if status.uuid is None:
        return task
    failed = task.failed
    if failed is not None and failed.at == task.since:
        failed = with_trouble(replace(failed, kind=kind_of(status), text=message.text), status)
    return replace(task, message=message, failed=failed, last_status=_as_text(status))


def _mount_after(pod: Pod, task: Task, status: TaskStatus) -> Mount | None:
    """Return what is known of the external volumes of a task that has just ended."""
    if status.destroy_failed or task.mount is Mount.FAILED:
        return Mount.FAILED
    arrived = pod.reservation is not None and pod.reservation.confirmed
    if not arrived or task.state in NEVER_STARTED or task.mount is Mount.RELEASED:
        return None
    return Mount.HELD


def ended_by_agent(task: Task) -> bool:
    """Return whether the agent reported the end of the task, and not its executor."""
    return task.dead and json.loads(task.last_status or "{}").get("source") == "SOURCE_AGENT"


def proves_volumes(status: TaskStatus) -> bool:
    """Return whether the launch has reached its agent, which then has all its volumes."""
    if status.state in LAUNCHED or status.source == FROM_EXECUTOR:
        return True
    return status.state is TaskState.KILLED and status.source == "SOURCE_AGENT"


def _gives_up(pod: Pod, status: TaskStatus) -> bool:
    """Return whether an operator has marked the agent gone that an instance waits for which is
    down."""
    return (
        status.state is TaskState.GONE_BY_OPERATOR
        and pod.reservation is not None
        and pod.reservation.agent_id == status.agent_id
        and all(task.dead for task in pod.tasks)
        and all(task.state is not status.state for task in pod.tasks)
    )


def _is_failure(spec: TaskSpec, task: Task, status: TaskStatus) -> bool:
    """Return whether the end counts against the task: not when we asked for it, nor when Mesos lost
    it."""
    if task.stopping or ended_with_agent(status):
        return False
    if task.state in (TaskState.FAILED, TaskState.ERROR, TaskState.KILLED):
        return True
    return task.state is TaskState.FINISHED and (spec.goal is Goal.RUNNING or task.paused)


def _is_refused(task: Task, status: TaskStatus) -> bool:
    """Return whether the launch could not be sent, or the agent did not start the task.

    The cause may last, so the next try waits. A master drops launches for agents that it misses.
    """
    dropped = status.state is TaskState.DROPPED and status.source != "SOURCE_MASTER"
    return dropped and task.state is TaskState.STAGING


def _is_lost(before: Task, task: Task, status: TaskStatus) -> bool:
    """Return whether a task that nobody is ending was just lost with its agent, or out of sight."""
    gone = task.state in (TaskState.GONE, TaskState.GONE_BY_OPERATOR)
    return (
        (task.uncertain or gone or ended_with_agent(status))
        and before.live
        and before.stopping is None
    )


def _is_drained(status: TaskStatus) -> bool:
    """Return whether Mesos ended the task to empty its agent, and did not declare the agent
    gone."""
    gone = status.state is TaskState.GONE_BY_OPERATOR
    return status.reason == "REASON_AGENT_DRAINING" and not gone


def _failed(task: Task, now: float, backoff: CrashBackoff) -> Task:
    steady = now - task.launched > STEADY_SECONDS
    failures = 1 if steady else task.failures + 1
    return replace(task, failures=failures, not_before=now + backoff.after(failures))


def operation_acknowledged(status: OperationStatus) -> Iterator[AcknowledgeOperation]:
    """Yield the acknowledgement of an operation's status, if it wants one."""
    if status.uuid:
        yield AcknowledgeOperation(
            status.operation_id, status.uuid, status.agent_id, status.resource_provider_id
        )


def _executor_memory(pod: Pod) -> float:
    """Return the MB that its executor was launched with."""
    resources = (pod.executor or {}).get("resources", ())
    return float(sum(each["scalar"]["value"] for each in resources if each["name"] == "mem"))
