"""Finds the conditions that matter to a drill, and decides which of them the drill has caused.

A *condition* is a problem, or work under way, that the scheduler shows to operators, such as "db-0
is down". A *drill* causes a fault on purpose. It begins only when no condition is open, expects a
condition to show its fault, and counts the service as recovered when no condition is open again.

The notifier, which sends conditions to operators, also asks whether a drill has caused a condition,
to distinguish the drill's fault from a real failure that happens at the same time.
"""

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import of_service, sorted_for_display
from holdfast.core.conditions.vitals import NO_VITALS
from holdfast.core.records.drills import DrillRun
from holdfast.core.view import View
from holdfast.service.model import Fault

_CODES_ABOUT_DRILLS = (
    ConditionCode.DRILL_RUNNING,
    ConditionCode.DRILL_FAILED,
    ConditionCode.DRILL_LOST_WRITES,
    ConditionCode.DRILL_LATE,
)
"""The conditions that report on drills themselves."""

_SCHEDULER_CODES_BY_FAULT = {
    Fault.LOSE_MASTER: (ConditionCode.MESOS_DISCONNECTED,),
    Fault.LOSE_ZOOKEEPER: (ConditionCode.MESOS_DISCONNECTED, ConditionCode.ZOOKEEPER_LOST),
}
"""The conditions of the scheduler itself that each kind of fault is expected to cause."""

_SERVICE_WIDE_SUBJECTS = (SubjectType.SERVICE, SubjectType.POD, SubjectType.ENDPOINT)
"""The subjects that span several pod instances: the service, a pod type, and an endpoint."""

_UNRELATED_CODES = (
    ConditionCode.INTERNAL_ERROR,
    ConditionCode.SECRET_MISSING,
    ConditionCode.RUNTIME_MISSING,
    ConditionCode.RECORDS_OUTDATED,
    ConditionCode.TASKS_UNCONFIRMED,  # Every newly started scheduler has this condition.
)
"""The service-wide conditions that a drill does not cause, unless they name its instances."""


def open_conditions(view: View) -> list[Condition]:
    """Return the open conditions of the service and of the scheduler, with the worst first.

    `view` is a snapshot of the service. Conditions about drills are left out.
    """
    # A snapshot has no facts about the health of the scheduler's process, hence `NO_VITALS`.
    scheduler_conditions = of_scheduler([view], view.connected, NO_VITALS)
    conditions = [*scheduler_conditions, *of_service(view)]
    return sorted_for_display(
        condition for condition in conditions if _matters_to_drills(condition)
    )


def _matters_to_drills(condition: Condition) -> bool:
    if condition.code in _CODES_ABOUT_DRILLS:
        return False
    if condition.severity > INFO:
        return True
    # A code whose normal severity is INFO means work under way, which matters. Another code is
    # lowered to INFO while it is harmless, for example while a measurement is only awaited.
    return condition.code.severity is INFO


def is_caused_by_drill(condition: Condition, run: DrillRun) -> bool:
    """Return whether the drill `run` is taken to have caused the condition.

    The condition must be one of the drill's service, or of the scheduler.

    The first case that applies decides:

    1. A condition of the scheduler: if this kind of fault is known to cause it.
    2. A condition about drills: never.
    3. A condition that names instances, unless it is about an endpoint: if all are targets.
    4. A condition about an agent: if the drill hits that host.
    5. A service-wide condition: if the drill has targets, and the code is not an unrelated one.
    """
    subject_kind, subject_name, _ = condition.subject
    if condition.is_of_scheduler:
        return condition.code in _SCHEDULER_CODES_BY_FAULT.get(run.spec.fault, ())
    if condition.code in _CODES_ABOUT_DRILLS:
        # A failed drill is a real problem, and no part of the exercise.
        return False
    if condition.instances and subject_kind is not SubjectType.ENDPOINT:
        return set(condition.instances) <= set(run.instances)
    if subject_kind is SubjectType.AGENT:
        return subject_name in run.hosts
    if not run.targets:
        return False
    return subject_kind in _SERVICE_WIDE_SUBJECTS and condition.code not in _UNRELATED_CODES
