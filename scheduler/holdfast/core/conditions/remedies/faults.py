"""Decides whether a pod instance has a lasting fault, and which fault that is.

Most failures end by themselves, because the scheduler restarts the tasks. A lasting fault is a
fault that is not expected to end until an operator acts. Only such a fault gets remedies, which are
the ways out that `holdfast recover` offers.

`advice.py` calls `lasting_fault` with the view (a snapshot of the service) and with the instance's
conditions (the symptoms that operators are shown). An instance can have several conditions, but
has at most one lasting fault: the first test that applies decides.
"""

from collections.abc import Sequence
from enum import Enum, auto

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.crash_loop import LASTING_FAILURES, CrashLoop, crash_loop
from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.records.external_writers import unreachable_writers
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import STALLED_SECONDS, View
from holdfast.mesos.messages import TaskState

NOT_READY_SECONDS = 300.0
"""A server that runs, but is not ready for this long, is not expected to become ready."""

LONG_DRAINED_SECONDS = 900.0
"""An agent that has been drained for this long may have been wiped or removed since."""


class LastingFault(Enum):
    """A fault that keeps an instance from serving until an operator acts."""

    AGENT_LOST = auto()
    """The agent is unreachable, is gone, or has been drained for a long time."""
    SECOND_WRITER = auto()
    """A task on an unreachable agent may still write to the instance's external volume."""
    WRONG_DATA = auto()
    """A volume has other or older data than expected."""
    DISK_FAULTY = auto()
    """A volume on the agent's disk has vanished, is read-only, or gives I/O errors."""
    IMAGE_UNUSABLE = auto()
    """The Ceph image of a replicated volume, or the record of its owner, is damaged or missing."""
    VOLUME_FULL = auto()
    """A volume is full."""
    RESTORE_FAILS = auto()
    """The restore from a backup fails."""
    UPDATE_FAILS = auto()
    """The instance fails with the definition of the update that is under way."""
    CANNOT_START = auto()
    """A task keeps failing, and other volumes would not help. For example, the task lacks memory,
    or it is only a helper of the server."""
    CRASHES = auto()
    """The server keeps crashing, and its data may be the cause."""
    NEVER_READY = auto()
    """The server runs, but has not become ready since its launch."""
    NO_LONGER_READY = auto()
    """The server was ready, and has been failing its readiness check for a long time."""
    CANNOT_LEAVE = auto()
    """The instance is being removed, and its last steps fail."""


_UNUSABLE_IMAGE_CODES = (
    ConditionCode.VOLUME_DAMAGED,
    ConditionCode.VOLUME_MISSING,
    ConditionCode.CLAIM_DAMAGED,
)
"""The codes of a replicated volume that no agent can use."""

_FAULT_BY_CODE = {
    ConditionCode.VOLUME_MISMATCH: LastingFault.WRONG_DATA,
    ConditionCode.VOLUME_VANISHED: LastingFault.DISK_FAULTY,
    ConditionCode.VOLUME_FULL: LastingFault.VOLUME_FULL,
    ConditionCode.RESTORE_FAILING: LastingFault.RESTORE_FAILS,
}
"""The conditions that never end by themselves. The first that an instance has decides its fault."""

FAILURES_THAT_DATA_MAY_CAUSE = (FailureKind.CRASHED, FailureKind.ENDED, FailureKind.HEALTH_CHECK)
"""The kinds of task failures whose cause may be the data on the volumes."""


def lasting_fault(view: View, pod: Pod, conditions: Sequence[Condition]) -> LastingFault | None:
    """Return the lasting fault of the instance, or None while the instance may recover by itself.

    `conditions` are the conditions of this instance. The tests are, in this sequence:

    1. Its removal is stuck.
    2. Its image in Ceph is unusable.
    3. Its agent is lost, or a task on a lost agent may still write to its external volume.
    4. A volume is wrong, gone or full, a restore fails, or the disk gives errors.
    5. Its tasks crash, or are not ready.
    """
    condition_by_code = {condition.code: condition for condition in conditions}
    if ConditionCode.PLAN_STUCK in condition_by_code:
        # Only the removal of an instance reports a stuck plan as a condition of that instance.
        return LastingFault.CANNOT_LEAVE
    if any(code in condition_by_code for code in _UNUSABLE_IMAGE_CODES):
        # This comes before a lost agent, because another agent could not use the image either.
        return LastingFault.IMAGE_UNUSABLE
    if _has_lost_its_agent(view, pod):
        return LastingFault.AGENT_LOST
    if not pod.has_live_tasks and unreachable_writers(view, pod.name, view.unreachable_agents):
        return LastingFault.SECOND_WRITER
    if ConditionCode.VOLUME_MISMATCH in condition_by_code and _is_being_retried(view, pod):
        return None  # The operator may have put the right disk back. The new launch will show it.
    for code, fault in _FAULT_BY_CODE.items():
        if code in condition_by_code:
            return fault
    has_disk_error = (
        ConditionCode.VOLUME_READ_ONLY in condition_by_code
        or ConditionCode.VOLUME_IO_ERROR in condition_by_code
    )
    # With a replicated volume, which outlives its agent, such an error ends at the next mount.
    if has_disk_error and not pod.data_outlives_agent:
        return LastingFault.DISK_FAULTY
    return _fault_of_tasks(view, pod, condition_by_code)


def _is_being_retried(view: View, pod: Pod) -> bool:
    """Return whether an operator has just restarted the instance, and the result is still open."""
    has_recent_change = any(view.taken_at - task.since < STALLED_SECONDS for task in pod.tasks)
    has_result = any(task.failure_count or task.running for task in pod.tasks)
    return has_recent_change and not has_result


def is_long_drained(view: View, name: str) -> bool:
    """Return whether the instance has waited so long for its drained agent that it may be lost."""
    decision = view.recovery_decisions.get(name)
    if decision is None or decision.cause is not FailureCause.DRAINED:
        return False
    return view.taken_at - decision.since >= LONG_DRAINED_SECONDS


def _has_lost_its_agent(view: View, pod: Pod) -> bool:
    """Return whether the agent of the instance is lost, and is not expected back by itself.

    An agent that was drained recently, or is in a scheduled maintenance, is expected back.

    The recovery's decision says what is known about the agent of a failed instance. If it knows of
    no problem with the agent, the list of unreachable agents decides.
    """
    if is_long_drained(view, pod.name):
        return True
    # The recovery has a decision for each failed instance. Its cause is DOWN if only tasks failed.
    decision = view.recovery_decisions.get(pod.name)
    if decision is not None and decision.cause is FailureCause.MARKED_GONE:
        # An instance on an agent that is marked gone is normally replaced at once, so it needs no
        # remedy. But the recovery may ask an operator, or meet an obstacle that lasts, such as a
        # volume that could not be unlocked. And an instance that Holdfast may still give back to
        # dcos-commons or Marathon must keep its volumes, so it is never replaced automatically.
        is_overdue = view.taken_at - decision.since >= STALLED_SECONDS
        return decision.choice is RecoveryChoice.ASK or is_overdue or may_be_given_back(pod)
    if decision is not None and decision.cause is not FailureCause.DOWN:
        return decision.cause is FailureCause.UNREACHABLE

    # The instance may have had no task on the agent, so that no task became unreachable.
    if pod.reservation is None or pod.reservation.agent_id not in view.unreachable_agents:
        return False
    if pod.name in view.mesos_link.silent_instances:
        return False  # The master is new, and the agent may still register with it.
    is_in_maintenance = pod.name in view.maintenance.may_go_down
    return not pod.has_live_tasks and not is_in_maintenance


def _fault_of_tasks(
    view: View, pod: Pod, condition_by_code: dict[ConditionCode, Condition]
) -> LastingFault | None:
    """Return the fault of tasks that crash or are not ready, or None while they may recover."""
    loop = crash_loop(view, pod)
    if loop is not None and loop.task.last_failure is not None:
        # A failing job of a plan from svc.yml is a fault of that plan, and not of the instance.
        is_job_of_plan = loop.task.plan_run and not loop.is_vital
        if not is_job_of_plan:
            return _fault_of_crash_loop(view, pod, loop, loop.task.last_failure.kind)
    if ConditionCode.INSTANCE_STALLED in condition_by_code and pod.has_live_tasks:
        return _fault_of_stalled_start(view, pod)
    readiness_lost = condition_by_code.get(ConditionCode.READINESS_LOST)
    if readiness_lost is not None and view.taken_at - readiness_lost.since >= NOT_READY_SECONDS:
        return LastingFault.NO_LONGER_READY
    return None


def _fault_of_crash_loop(
    view: View, pod: Pod, loop: CrashLoop, failure_kind: FailureKind
) -> LastingFault | None:
    """Return the fault behind a crash loop, or None while the loop may end by itself.

    A full disk and a failing update are lasting at once. Any other loop must first go on for a
    while. Then it is CRASHES if the server needs the task and the data may be the cause, and
    otherwise CANNOT_START.
    """
    if _is_trying_another_definition(view, pod, loop.task):
        return None  # The new definition may be the fix.
    if failure_kind is FailureKind.DISK_FULL:
        return LastingFault.VOLUME_FULL
    has_stopped_the_update = pod.name in view.update_failures
    is_updating = has_stopped_the_update or _runs_unproven_update(view, pod)
    if is_updating and not _has_other_cause_than_update(view, pod, loop.task):
        return LastingFault.UPDATE_FAILS
    if not loop.is_lasting(view.taken_at):
        return None
    if loop.is_vital and failure_kind in FAILURES_THAT_DATA_MAY_CAUSE:
        return LastingFault.CRASHES
    return LastingFault.CANNOT_START


def _fault_of_stalled_start(view: View, pod: Pod) -> LastingFault | None:
    """Return the fault of an instance whose tasks were launched, but do not become ready."""
    # Only the time of the present launch counts, because this launch may have the fix.
    live_since = min((task.since for task in pod.tasks if task.live), default=view.taken_at)
    waited_seconds = view.taken_at - max(live_since, view.starting_since.get(pod.name, live_since))
    if _runs_unproven_update(view, pod):
        return LastingFault.UPDATE_FAILS if waited_seconds >= STALLED_SECONDS else None
    return LastingFault.NEVER_READY if waited_seconds >= NOT_READY_SECONDS else None


def _is_trying_another_definition(view: View, pod: Pod, failed_task: Task) -> bool:
    """Return whether the instance has just started with another definition than the failed task."""
    later_tasks = (
        task for task in pod.tasks if task.live and task.launched_at > failed_task.launched_at
    )
    return any(
        task.config_id != failed_task.config_id
        and view.taken_at - task.launched_at < STALLED_SECONDS
        for task in later_tasks
    )


def _has_other_cause_than_update(view: View, pod: Pod, failed_task: Task) -> bool:
    """Return whether the task kept failing before the update, and runs with it elsewhere.

    A rollback would then not help this instance, and may break the instances that need the update.
    """
    updated_at = view.revisions[-1].at if view.revisions else None
    series = failed_task.last_failure
    if not updated_at or series is None or series.first >= updated_at:
        return False
    # `failure_count` begins anew with another definition, while the series goes on.
    if series.times - failed_task.failure_count < LASTING_FAILURES:
        return False
    peers = (other for other in view.pods.values() if other.type == pod.type and other is not pod)
    same_tasks = (peer.task(failed_task.name) for peer in peers)
    return any(task and task.available and task.config_id == view.target_id for task in same_tasks)


def _runs_unproven_update(view: View, pod: Pod) -> bool:
    """Return whether an unfinished update has added the instance, or changed its failing tasks."""
    last_deployed = view.configs.get(view.deployed_config_id) if view.deployed_config_id else None
    if last_deployed is None or view.deployed_config_id == view.target_id:
        return False
    previous_spec = next((spec for spec in last_deployed.pods if spec.type == pod.type), None)
    if previous_spec is None or pod.index >= previous_spec.count:
        return True
    # A task with a `plan_run` was started by a plan of svc.yml, and not by the update. A task that
    # has finished keeps its definition, which may be many updates old.
    failing_tasks = (
        task
        for task in pod.tasks
        if not task.available and not task.plan_run and task.state is not TaskState.FINISHED
    )
    return any(
        view.spec_at_launch(pod, task).tasks != previous_spec.tasks for task in failing_tasks
    )
