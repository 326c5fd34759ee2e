"""Computes the new record of a pod instance from a task status update. All functions are pure.

`tracker.py` calls `pod_after_status` for each update, and stores the result if it differs. Besides
the task's state, an update can change:

- whether the task is ready, and whether it has been ready for long enough to count as available;
- the number of its failures, and the time before which it must not be launched again;
- whether the instance's volumes are known to exist;
- whether its external volumes (of a Docker or CSI driver) may still be mounted.

Updates can be repeated or late, because the answer to a reconciliation may overtake an update of
the agent. So a dead task never comes back to life, and a running task never goes back to starting.

A task is *dead* in a terminal state, *uncertain* while its agent is unreachable, and otherwise
*live*. `task.running` means TASK_RUNNING, ready, and not being killed. A *paused* task was launched
with a command that only sleeps. `status.signs` are codes that were parsed from the update's message
and labels.

The module also builds the acknowledgement for the status update of an offer operation.
"""

import json
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from holdfast.core.effects import AcknowledgeOperation
from holdfast.core.records.causes import DRAINED, Cause
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_at_goal
from holdfast.core.records.task_records import (
    NEVER_STARTED_STATES,
    UNCERTAIN_STATES,
    MountState,
    Task,
)
from holdfast.core.tasks.cause import (
    HEALTH_CHECK_UPDATED,
    READINESS_CHECK_UPDATED,
    ended_with_agent,
    failure_after_status,
    failure_kind_of,
    message_for_record,
    with_backup_exit_code,
)
from holdfast.mesos.messages import OperationStatus, TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign
from holdfast.service.model import Goal, PodSpec, TaskSpec

FROM_EXECUTOR = "SOURCE_EXECUTOR"
"""The `source` of a status update that the executor has sent."""

STEADY_SECONDS = 600.0
"""If a task fails later than this after its launch, its earlier failures no longer count."""

_MAX_FLOAT_LOG = 700.0
"""The natural logarithm of a number that still fits into a float."""

_STATES_AFTER_LAUNCH = frozenset(
    {
        TaskState.STARTING,
        TaskState.RUNNING,
        TaskState.KILLING,
        TaskState.FINISHED,
        TaskState.FAILED,
    }
)
"""The states that a task has only after its launch has reached the agent, and so after CREATE."""

_REASONS_OF_FORGOTTEN_TASK = frozenset({"REASON_RECONCILIATION", "REASON_EXECUTOR_TERMINATED"})
"""The reasons of a TASK_DROPPED with which an agent answers for a task that it no longer knows."""

_COMPACT_JSON = json.JSONEncoder(separators=(",", ":"), check_circular=False)
"""Encodes a status update for `Task.last_status`."""


@dataclass(frozen=True, slots=True)
class CrashBackoff:
    """The pauses between the launches of a task that keeps failing. Default: 0, 5, 10, 20 s ..."""

    first: float = 5.0
    """The first pause, in seconds."""
    factor: float = 2.0
    """Each further pause is this many times as long as the previous pause."""
    most: float = 300.0
    """The longest pause, in seconds."""
    at_once: bool = True
    """Whether the relaunch after the first failure is immediate, so that pauses begin later."""

    def after(self, failures: int) -> float:
        """Return the seconds of the pause after this many failures in a row."""
        exponent = failures - 2 if self.at_once else failures - 1
        if exponent < 0:
            return 0.0
        if exponent * math.log(self.factor) > _MAX_FLOAT_LOG:  # the power would overflow
            return self.most
        return min(self.most, self.first * self.factor**exponent)


DEFAULT_BACKOFF = CrashBackoff()
"""The backoff of a scheduler whose settings name none."""


# -- the record of the instance -------------------------------------------------------------------


def pod_after_status(
    pod: Pod,
    status: TaskStatus,
    spec_of: Callable[[Pod], PodSpec],
    now: float,
    backoff: CrashBackoff = DEFAULT_BACKOFF,
    available_at: Callable[[Pod, Task], float] = lambda pod, task: 0.0,
) -> Pod:
    """Return the instance after a status update of one of its tasks.

    1. Return early if an available task just keeps running.
    2. Return early if the update only adds the exit code of a backup that has already ended.
    3. Compute the task's state, address and readiness. Return if nothing has changed.
    4. Record whether the task has reached its goal, or has failed.
    5. Record what follows for the instance: its volumes, its mounts and its hook.

    `spec_of` returns the pod as it was launched. `available_at` returns when a ready task has
    waited long enough to count as available.
    """
    old_task = next(task for task in pod.tasks if task.id == status.task_id)
    # 1. Nearly all answers of a reconciliation end here, so this test must be cheap. The address of
    # the container matters only if the pod does not use the agent's network.
    keeps_running = status.state is TaskState.RUNNING and old_task.available and not old_task.paused
    if keeps_running and (
        status.container_ip in (None, old_task.ip) or spec_of(pod).uses_host_ports
    ):
        return pod

    pod_spec = spec_of(pod)
    task_spec = next((spec for spec in pod_spec.tasks if spec.name == old_task.name), None)
    if task_spec is not None and task_spec.readiness_check is not None and not status.has_check:
        # An update without a result of the check must not change whether the task is ready.
        status = replace(status, has_check=True, check_exit_code=0 if old_task.ready else None)
    message = _message_of(status, pod, pod_spec, old_task)

    # 2. A reconciliation has reported the end first, and the agent's own update may follow now.
    is_backup_task = task_spec is not None and bool(task_spec.backup)
    if is_backup_task and lacks_exit_message(old_task) and status.state is old_task.state:
        return pod.with_task(_with_late_exit_message(old_task, status, message))

    # 3. The state, the address and the readiness.
    task = task_after_status(old_task, status, message, now)
    if old_task.dead and _marks_agent_gone(pod, status):
        task = replace(old_task, state=status.state, message=message, since=now)
    if status.container_ip and not task.dead and not pod_spec.uses_host_ports:
        task = replace(task, ip=status.container_ip)
    if old_task.paused and task.ready:
        task = replace(task, ready=False)  # the task only sleeps, whatever its checks say
    # A restarted task must stay ready for `min-ready-secs`. `min_ready_since` is the start of that
    # wait, and None once the task is available.
    if task.min_ready_since is not None and task.running and status.state is TaskState.RUNNING:
        if not old_task.ready or status.reason == HEALTH_CHECK_UPDATED:
            task = replace(task, min_ready_since=now)  # the wait starts again
        if available_at(pod, task) <= now:
            task = replace(task, min_ready_since=None)
    if task is old_task or task == old_task:
        return pod

    # 4. The goal in svc.yml is to run (RUNNING), or to finish (ONCE and FINISH).
    if task_spec is not None:
        if is_at_goal(task_spec, task) and not task.paused:
            task = replace(task, goal_reached_under=task.config_id)
        task = _with_failure(task, old_task, task_spec, status, message.text, backoff, now)
    # 5. The consequences for the instance.
    pod = _with_confirmed_reservation(pod.with_task(task), task, status)
    if task.dead and not old_task.dead and pod_spec.external_volumes:
        pod = pod.with_task(replace(task, mount_state=_mount_after_end(pod, task, status)))
    # A hook is a shell command of svc.yml that runs before the tasks of a new instance. So if a
    # task has begun, the hook has run.
    has_begun = task.state in (TaskState.RUNNING, TaskState.FINISHED) and not task.paused
    if has_begun and pod.pending_hook is not None:
        pod = replace(pod, pending_hook=None)
    return pod


def _message_of(status: TaskStatus, pod: Pod, pod_spec: PodSpec, old_task: Task) -> Cause:
    """Return the update's message for the task's record, rewritten for operators."""
    return message_for_record(
        status,
        pod_spec,
        staging=old_task.state is TaskState.STAGING,
        executor_mb=0.0 if status.signs.memory_limit_mb is None else _executor_memory_mb(pod),
        host=pod.reservation.hostname if pod.reservation else "",
    )


def _executor_memory_mb(pod: Pod) -> float:
    """Return the memory with which the instance's executor was launched."""
    resources = (pod.executor or {}).get("resources", ())
    sizes = (resource["scalar"]["value"] for resource in resources if resource["name"] == "mem")
    return float(sum(sizes))


def _marks_agent_gone(pod: Pod, status: TaskStatus) -> bool:
    """Return whether this is the first update that marks the agent of a stopped instance as gone.

    It is the only update that changes the state of a dead task. Without it, the instance would wait
    for that agent for ever.
    """
    return (
        status.state is TaskState.GONE_BY_OPERATOR
        and pod.reservation is not None
        and pod.reservation.agent_id == status.agent_id
        and all(task.dead for task in pod.tasks)
        and all(task.state is not status.state for task in pod.tasks)
    )


def _with_confirmed_reservation(pod: Pod, task: Task, status: TaskStatus) -> Pod:
    """Return the instance with what the update proves about its reservation."""
    reservation = pod.reservation
    if reservation is None:
        return pod
    if proves_volumes_exist(status):
        reservation = reservation.after_launch()  # marks the volumes as existing (`confirmed`)
    if reservation.relabelling and task.state is TaskState.RUNNING:
        # `relabelling` means that the scheduler has asked Mesos to change the reservation's labels,
        # and does not know if the agent has done so. An agent refuses a launch whose labels differ
        # from its own (slave.cpp, __run). So a running task proves that the record is right.
        reservation = replace(reservation, relabelling=False)
    return pod if reservation is pod.reservation else replace(pod, reservation=reservation)


def proves_volumes_exist(status: TaskStatus) -> bool:
    """Return whether the launch has reached its agent, which then has all volumes of the launch."""
    if status.state in _STATES_AFTER_LAUNCH or status.source == FROM_EXECUTOR:
        return True
    return status.state is TaskState.KILLED and status.source == "SOURCE_AGENT"


def _mount_after_end(pod: Pod, task: Task, status: TaskStatus) -> MountState | None:
    """Return whether the container of a task that has just ended may still hold external volumes.

    HELD means that it may, and FAILED that the agent could not destroy it. None means that no mount
    is left to wait for: the launch never started, or the container is already gone (RELEASED).
    """
    if status.destroy_failed or task.mount_state is MountState.FAILED:
        return MountState.FAILED
    has_reached_agent = pod.reservation is not None and pod.reservation.confirmed
    if (
        not has_reached_agent
        or task.state in NEVER_STARTED_STATES
        or task.mount_state is MountState.RELEASED
    ):
        return None
    return MountState.HELD


# -- the state of the task ------------------------------------------------------------------------


def task_after_status(task: Task, status: TaskStatus, message: Cause, now: float) -> Task:
    """Return the task with the state, the readiness and the `message` of a status update.

    Return the same object if the update is outdated, or changes nothing that is worth a write.
    """
    if task.dead:
        return task
    status = _with_corrected_state(status)
    if _is_outdated(task, status):
        return task

    if status.state is TaskState.RUNNING:
        passes_check = not status.has_check or status.check_exit_code == 0
        # A task that is available stays ready in its record, even if its check fails later.
        ready = passes_check or (task.ready and task.min_ready_since is None)
    elif status.state in UNCERTAIN_STATES:  # the task may still run, on an unreachable agent
        ready = task.ready
    else:
        ready = False
    is_unchanged = status.state is task.state and ready == task.ready
    if is_unchanged and not _has_useful_message(task, status, message):
        return task

    # Masters have several states for an unreachable task. They count as one state.
    keeps_state = status.state is task.state or (
        task.uncertain and status.state in UNCERTAIN_STATES
    )
    return replace(
        task,
        state=status.state,
        ready=ready,
        message=message,
        since=task.since if keeps_state else now,
        last_status=_as_json(status),
    )


def _with_corrected_state(status: TaskStatus) -> TaskStatus:
    """Return the update with TASK_GONE in place of TASK_DROPPED if the task may have run.

    For the core, TASK_DROPPED means that the task has certainly never run. But an agent also
    answers so for a task that it has forgotten, for example after a power loss. Such a task may
    have written data (slave.cpp: "task unknown to the agent", "Cannot find executor").
    """
    if status.state is not TaskState.DROPPED or status.reason not in _REASONS_OF_FORGOTTEN_TASK:
        return status
    if Sign.NO_SANDBOX in status.signs:  # the agent could not even create the sandbox
        return status
    return replace(status, state=TaskState.GONE)


def _is_outdated(task: Task, status: TaskStatus) -> bool:
    """Return whether the update has an earlier state than the task, as in a late reconciliation."""
    if status.state is TaskState.STAGING:
        return task.state is not TaskState.STAGING and not task.uncertain
    return status.state is TaskState.STARTING and task.state is TaskState.RUNNING


def _has_useful_message(task: Task, status: TaskStatus, message: Cause) -> bool:
    """Return whether an update that changes nothing else has a new message that explains a wait.

    That is the executor's progress during a start or a stop, or the output of the readiness check
    of a task that is not ready.
    """
    if message == task.message:
        return False
    starts_or_stops = task.stop_cause is not None or status.state is TaskState.STARTING
    if starts_or_stops and status.source == FROM_EXECUTOR and message.text:
        return True
    return not task.ready and status.reason == READINESS_CHECK_UPDATED


def _as_json(status: TaskStatus) -> str:
    return _COMPACT_JSON.encode(status.raw) if status.raw else ""


def ended_by_agent(task: Task) -> bool:
    """Return whether the agent has reported the end of the task, and not the executor."""
    return task.dead and task.status_details.get("source") == "SOURCE_AGENT"


def lacks_exit_message(task: Task) -> bool:
    """Return whether the task has ended by itself, and only a reconciliation has reported that.

    Such an answer has neither the exit code nor the last line of output. The agent will repeat the
    original update, which has both.
    """
    if task.state not in (TaskState.FINISHED, TaskState.FAILED) or task.stop_cause is not None:
        return False
    return task.status_details.get("reason") == "REASON_RECONCILIATION"


def _with_late_exit_message(task: Task, status: TaskStatus, message: Cause) -> Task:
    """Return the ended task of a backup with the exit code and the output from the late update."""
    if status.uuid is None:  # just another answer to a reconciliation
        return task
    failure = task.last_failure
    if failure is not None and failure.at == task.since:  # the recorded failure is this end
        failure = replace(failure, kind=failure_kind_of(status), text=message.text)
        failure = with_backup_exit_code(failure, status)
    return replace(task, message=message, last_failure=failure, last_status=_as_json(status))


# -- failures of the task -------------------------------------------------------------------------


def _with_failure(
    task: Task,
    old_task: Task,
    spec: TaskSpec,
    status: TaskStatus,
    message: str,
    backoff: CrashBackoff,
    now: float,
) -> Task:
    """Return the updated `task` with the failure that the update reports, if it reports one.

    1. The drain of the agent is no failure. It only sets the task's message.
    2. A failure of the task itself, or a refused launch, is counted and delays the next launch.
    3. The loss of the agent is recorded, but not counted.
    """
    if task.dead and _is_drained(status):
        return replace(task, message=DRAINED)
    if task.dead and (_is_own_failure(spec, task, status) or _is_launch_refused(old_task, status)):
        failure = failure_after_status(old_task, status, message, now)
        if spec.backup:
            failure = with_backup_exit_code(failure, status)
        ran_steadily = now - task.launched_at > STEADY_SECONDS
        failure_count = 1 if ran_steadily else task.failure_count + 1
        backoff_ends_at = now + backoff.after(failure_count)
        return replace(
            task, last_failure=failure, failure_count=failure_count, backoff_ends_at=backoff_ends_at
        )
    if _is_newly_lost(old_task, task, status):
        failure = failure_after_status(old_task, _with_corrected_state(status), message, now)
        return replace(task, last_failure=failure)
    return task


def _is_drained(status: TaskStatus) -> bool:
    """Return whether Mesos has ended the task to drain its agent, without marking it as gone."""
    is_marked_gone = status.state is TaskState.GONE_BY_OPERATOR
    return status.reason == "REASON_AGENT_DRAINING" and not is_marked_gone


def _is_own_failure(spec: TaskSpec, task: Task, status: TaskStatus) -> bool:
    """Return whether the end counts against the task. A planned stop or a lost agent does not."""
    if task.stop_cause or ended_with_agent(status):
        return False
    if task.state in (TaskState.FAILED, TaskState.ERROR, TaskState.KILLED):
        return True
    should_run_for_ever = spec.goal is Goal.RUNNING or task.paused
    return task.state is TaskState.FINISHED and should_run_for_ever


def _is_launch_refused(old_task: Task, status: TaskStatus) -> bool:
    """Return whether the launch could not be sent, or the agent has refused to start the task.

    The cause may last, so this counts as a failure, and the next launch waits. A launch that the
    master drops does not count: the master does that when it misses the agent.
    """
    is_dropped = status.state is TaskState.DROPPED and status.source != "SOURCE_MASTER"
    return is_dropped and old_task.state is TaskState.STAGING


def _is_newly_lost(old_task: Task, task: Task, status: TaskStatus) -> bool:
    """Return whether a live task that was not being stopped has become unreachable or gone."""
    if not old_task.live or old_task.stop_cause is not None:
        return False
    is_gone = task.state in (TaskState.GONE, TaskState.GONE_BY_OPERATOR)
    return task.uncertain or is_gone or ended_with_agent(status)


# -- offer operations -----------------------------------------------------------------------------


def acknowledge_operation(status: OperationStatus) -> Iterator[AcknowledgeOperation]:
    """Yield the acknowledgement for the status update of an offer operation, if it needs one."""
    if status.uuid:
        yield AcknowledgeOperation(
            status.operation_id, status.uuid, status.agent_id, status.resource_provider_id
        )
