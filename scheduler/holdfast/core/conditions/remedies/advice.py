"""Attaches remedies to the conditions of each pod instance that has a lasting fault.

A condition is a fault that operators are shown, with a severity and a command to type. A lasting
fault is a fault that restarts will not end. A remedy is one way out of such a fault.

`summary.py` calls `with_remedies` as its last step, with the view (a snapshot of the service) and
all conditions. A condition that gets remedies also changes in two other ways. Its command becomes
the command for the best remedy. And an ERROR, which means that Holdfast keeps trying, usually
becomes CRITICAL, which means that a person must act.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.conditions.codes import CRITICAL, ERROR, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.conditions.remedies.faults import LastingFault, is_long_drained, lasting_fault
from holdfast.core.conditions.remedies.ranking import RemedyRanking
from holdfast.core.conditions.remedies.remedy import Remedy
from holdfast.core.instances.ownership import is_ours
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index

RECOVER_COMMAND = "holdfast recover"
"""The command that lists the remedies of all failed instances, and asks which to apply."""

_CODES_WITH_REMEDIES = frozenset(
    {
        ConditionCode.AGENT_UNREACHABLE,
        ConditionCode.DECISION_NEEDED,
        ConditionCode.UPDATE_FAILING,
        ConditionCode.RESTORE_FAILING,
        ConditionCode.INSTANCE_CRASHING,
        ConditionCode.TASK_FAILING,
        ConditionCode.INSTANCE_STALLED,
        ConditionCode.INSTANCE_DOWN,
        ConditionCode.READINESS_LOST,
        ConditionCode.PLAN_STUCK,
        ConditionCode.VOLUME_FULL,
        ConditionCode.VOLUME_READ_ONLY,
        ConditionCode.VOLUME_IO_ERROR,
        ConditionCode.VOLUME_VANISHED,
        ConditionCode.VOLUME_MISMATCH,
        ConditionCode.VOLUME_MISSING,
        ConditionCode.VOLUME_DAMAGED,
        ConditionCode.CLAIM_DAMAGED,
    }
)
"""The codes of the conditions that a remedy can end."""


def with_remedies(view: View, conditions: Sequence[Condition]) -> Iterator[Condition]:
    """Yield all conditions in the same sequence, with remedies where a fault is lasting."""
    fault_by_instance = _lasting_faults(view, conditions)
    ranking = RemedyRanking(view, fault_by_instance)
    remedies_by_instance = {name: ranking.remedies_for(name) for name in fault_by_instance}
    for condition in conditions:
        # A condition of one instance gets its remedies. The condition that too many instances of a
        # pod type are down gets the best command of those instances. All others stay as they are.
        if condition.instance in remedies_by_instance and _can_have_remedies(view, condition):
            yield _advise_on_instance(view, condition, remedies_by_instance[condition.instance])
        elif (
            condition.subject.about is SubjectType.POD
            and condition.code is ConditionCode.TOO_MANY_DOWN
        ):
            yield _advise_on_pod_type(condition, remedies_by_instance)
        else:
            yield condition


def _can_have_remedies(view: View, condition: Condition) -> bool:
    if condition.code is ConditionCode.INSTANCE_STOPPED:
        # A stop on purpose needs no remedy. The exception is an instance whose agent Mesos has
        # drained long ago, because that agent may never come back.
        return is_long_drained(view, condition.instance or "")
    return condition.code in _CODES_WITH_REMEDIES


def _lasting_faults(view: View, conditions: Sequence[Condition]) -> dict[str, LastingFault]:
    """Return the lasting fault of each instance that has one, by the name of the instance."""
    count_by_type = {spec.type: spec.count for spec in view.service.pods}
    fault_by_instance = {}
    for name, instance_conditions in _relevant_conditions_by_instance(view, conditions).items():
        pod = view.pods.get(name)
        if pod is None or not is_ours(pod):
            continue  # The instance has no record, or still belongs to another scheduler.
        fault = lasting_fault(view, pod, instance_conditions)
        if fault is None:
            continue
        pod_type, index = type_and_index(name)
        is_being_removed = index >= count_by_type.get(pod_type, 0)
        # An instance that is being removed only needs a remedy if the removal itself is stuck.
        if not is_being_removed or fault is LastingFault.CANNOT_LEAVE:
            fault_by_instance[name] = fault
    return fault_by_instance


def _relevant_conditions_by_instance(
    view: View, conditions: Sequence[Condition]
) -> dict[str, list[Condition]]:
    """Group the conditions that may point to a lasting fault by the name of their instance."""
    conditions_by_instance: dict[str, list[Condition]] = {}
    for condition in conditions:
        # The stop for a drained agent is only INFO, but may have a remedy.
        is_serious = (
            condition.severity >= WARNING or condition.code is ConditionCode.INSTANCE_STOPPED
        )
        if condition.instance and is_serious and _can_have_remedies(view, condition):
            conditions_by_instance.setdefault(condition.instance, []).append(condition)
    return conditions_by_instance


def _advise_on_instance(
    view: View, condition: Condition, remedies: tuple[Remedy, ...]
) -> Condition:
    """Return the condition with the remedies, and with the resulting command and severity."""
    severity = condition.severity
    if severity is ERROR and not _may_end_automatically(view, condition):
        severity = CRITICAL
    command = _command_for_best_remedy(remedies) or condition.command
    return replace(condition, severity=severity, command=command, remedies=remedies)


def _may_end_automatically(view: View, condition: Condition) -> bool:
    """Return whether a policy of svc.yml will replace the instance or fail it over.

    A replacement starts it with empty volumes. A failover starts it on another agent with its
    volumes in Ceph.
    """
    if condition.code is ConditionCode.AGENT_UNREACHABLE:
        return True  # Without such a policy, this condition is CRITICAL already.
    decision = view.recovery_decisions.get(condition.instance or "")
    return decision is not None and decision.choice in (
        RecoveryChoice.REPLACE,
        RecoveryChoice.FAILOVER,
    )


def _advise_on_pod_type(
    condition: Condition, remedies_by_instance: Mapping[str, tuple[Remedy, ...]]
) -> Condition:
    """Return the condition TOO_MANY_DOWN with the command for the first instance that has one."""
    command = condition.command
    for name in condition.instances:
        if instance_command := _command_for_best_remedy(remedies_by_instance.get(name, ())):
            command = instance_command
            break
    remedies: tuple[Remedy, ...] = ()
    if len(condition.instances) == 1:
        # For a single instance, this condition is shown in place of the instance's own condition.
        remedies = remedies_by_instance.get(condition.instances[0], ())
    return replace(condition, command=command, remedies=remedies)


def _command_for_best_remedy(remedies: Sequence[Remedy]) -> str | None:
    """Return the command for the first remedy that has one, or None if no remedy has a command.

    If that kind of remedy (its `way`) needs an operator's consent, for example because it gives up
    data, return `holdfast recover` instead, which shows the alternatives and asks.
    """
    for remedy in remedies:
        if remedy.arguments:
            return RECOVER_COMMAND if remedy.way.needs_consent else remedy.command
    return None
