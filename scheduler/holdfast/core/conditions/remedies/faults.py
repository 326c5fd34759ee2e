"""Decides which fault an instance has that does not heal by itself."""

from collections.abc import Sequence
from enum import Enum, auto

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.crash_loop import crash_loop
from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.writers import unreachable_writers
from holdfast.core.recovery.decision import Choice
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import STALLED_SECONDS, View

NOT_READY_SECONDS = 300.0
"""A server that runs, and is not ready for so long, is not expected to become ready."""

DRAINED_SECONDS = 900.0
"""An agent that has been drained for so long may have been wiped or removed since."""


class Fault(Enum):
    """What keeps an instance from serving until somebody acts."""

    AGENT_LOST = auto()
    SECOND_WRITER = auto()
    """A task on an unreachable agent may still write to its external volume."""
    WRONG_DATA = auto()
    DISK_FAULTY = auto()
    IMAGE_UNUSABLE = auto()
    """Its replicated volume, or the claim on that, is damaged or missing."""
    VOLUME_FULL = auto()
    RESTORE_FAILS = auto()
    UPDATE_FAILS = auto()
    CANNOT_START = auto()
    """Other volumes would not help: it lacks memory, for example, or only a helper fails."""
    CRASHES = auto()
    NEVER_READY = auto()
    NO_LONGER_READY = auto()
    CANNOT_LEAVE = auto()
    """It is being removed, and its last steps fail."""


_OF_IMAGES = (Code.VOLUME_DAMAGED, Code.VOLUME_MISSING, Code.CLAIM_DAMAGED)

_OF_CODES = {
    Code.VOLUME_MISMATCH: Fault.WRONG_DATA,
    Code.VOLUME_VANISHED: Fault.DISK_FAULTY,
    Code.VOLUME_FULL: Fault.VOLUME_FULL,
    Code.RESTORE_FAILING: Fault.RESTORE_FAILS,
}
"""The conditions that never end by themselves. The first one that an instance has is its fault."""

MAY_BE_THE_DATA = (FailureKind.CRASHED, FailureKind.ENDED, FailureKind.HEALTH_CHECK)


def lasting_fault(view: View, pod: Pod, found: Sequence[Condition]) -> Fault | None:
    """Return the fault of an instance that has these conditions. Return None while it may heal."""
    by_code = {each.code: each for each in found}
    if Code.PLAN_STUCK in by_code:
        return Fault.CANNOT_LEAVE
    if not by_code.keys().isdisjoint(_OF_IMAGES):  # no other agent could use it either
        return Fault.IMAGE_UNUSABLE
    if _has_lost_its_agent(view, pod):
        return Fault.AGENT_LOST
    if not pod.has_live_tasks and unreachable_writers(view, pod.name, view.away):
        return Fault.SECOND_WRITER
    if Code.VOLUME_MISMATCH in by_code and _is_checked_again(view, pod):
        return None
    for code, fault in _OF_CODES.items():
        if code in by_code:
            return fault
    has_disk_error = Code.VOLUME_READ_ONLY in by_code or Code.VOLUME_IO_ERROR in by_code
    if has_disk_error and not pod.data_outlives_agent:
        return Fault.DISK_FAULTY
    return _fault_of_server(view, pod, by_code)


def _is_checked_again(view: View, pod: Pod) -> bool:
    """Return whether an operator has just had the instance tried again, perhaps elsewhere."""
    is_fresh = any(view.at - task.since < STALLED_SECONDS for task in pod.tasks)
    return is_fresh and not any(task.failures or task.running for task in pod.tasks)


def is_long_drained(view: View, name: str) -> bool:
    """Return whether the instance has waited so long for its drained agent that it may be lost."""
    decision = view.verdicts.get(name)
    if decision is None or decision.cause is not FailureCause.DRAINED:
        return False
    return view.at - decision.since >= DRAINED_SECONDS


def _has_lost_its_agent(view: View, pod: Pod) -> bool:
    """An agent that was drained lately, or is serviced as scheduled, is expected back."""
    if is_long_drained(view, pod.name):
        return True
    decision = view.verdicts.get(pod.name)
    if decision is not None and decision.cause is not FailureCause.DOWN:
        if decision.cause is FailureCause.MARKED_GONE:
            # In all other cases it is replaced without a command.
            return may_be_given_back(pod) or decision.choice is Choice.ASK
        return decision.cause is FailureCause.UNREACHABLE
    held = pod.reservation
    is_away = held is not None and held.agent_id in view.away and pod.name not in view.link.silent
    return is_away and not pod.has_live_tasks and pod.name not in view.upkeep.going


def _fault_of_server(view: View, pod: Pod, by_code: dict[Code, Condition]) -> Fault | None:
    loop = crash_loop(view, pod)
    # A task that a plan has started is a matter of that plan.
    if loop is not None and (loop.is_vital or not loop.task.run) and loop.task.failed is not None:
        kind = loop.task.failed.kind
        if _is_tried_with_another_definition(view, pod, loop.task):
            return None
        if kind is FailureKind.DISK_FULL:
            return Fault.VOLUME_FULL
        if pod.name in view.failing or _runs_unproven_update(view, pod):
            return Fault.UPDATE_FAILS
        if not loop.is_lasting(view.at):
            return None
        return Fault.CRASHES if loop.is_vital and kind in MAY_BE_THE_DATA else Fault.CANNOT_START
    if Code.INSTANCE_STALLED in by_code and pod.has_live_tasks:
        # Earlier launches say nothing about this one, which may have the fix.
        launched = min((task.since for task in pod.tasks if task.live), default=view.at)
        waited = view.at - max(launched, view.starting.get(pod.name, launched))
        if _runs_unproven_update(view, pod):
            return Fault.UPDATE_FAILS if waited >= STALLED_SECONDS else None
        return Fault.NEVER_READY if waited >= NOT_READY_SECONDS else None
    if (lost := by_code.get(Code.READINESS_LOST)) and view.at - lost.since >= NOT_READY_SECONDS:
        return Fault.NO_LONGER_READY
    return None


def _is_tried_with_another_definition(view: View, pod: Pod, failed: Task) -> bool:
    """Return whether the instance has just started with a change that the failed task lacked."""
    later = (task for task in pod.tasks if task.live and task.launched > failed.launched)
    return any(
        task.config_id != failed.config_id and view.at - task.launched < STALLED_SECONDS
        for task in later
    )


def _runs_unproven_update(view: View, pod: Pod) -> bool:
    """Return whether the instance was launched with a change that is not deployed everywhere."""
    deployed = view.configs.get(view.deployed) if view.deployed else None
    if deployed is None or view.deployed == view.target_id:
        return False
    before = next((each for each in deployed.pods if each.type == pod.type), None)
    if before is None or pod.index >= before.count:
        return True
    failing = (task for task in pod.tasks if not task.available and not task.run)
    return any(view.launched_as(pod, task).tasks != before.tasks for task in failing)
