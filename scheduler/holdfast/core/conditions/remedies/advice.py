"""Gives the conditions of each instance with a lasting fault its ranked remedies."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from holdfast.core.conditions.codes import CRITICAL, ERROR, WARNING, Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.conditions.remedies.faults import Fault, is_long_drained, lasting_fault
from holdfast.core.conditions.remedies.ranking import Ranking
from holdfast.core.conditions.remedies.remedy import Remedy
from holdfast.core.instances.ownership import is_ours
from holdfast.core.recovery.decision import Choice
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index

RECOVER = "holdfast recover"

_ENDED_BY_REMEDIES = frozenset(
    {
        Code.AGENT_UNREACHABLE,
        Code.DECISION_NEEDED,
        Code.UPDATE_FAILING,
        Code.RESTORE_FAILING,
        Code.INSTANCE_CRASHING,
        Code.TASK_FAILING,
        Code.INSTANCE_STALLED,
        Code.INSTANCE_DOWN,
        Code.READINESS_LOST,
        Code.PLAN_STUCK,
        Code.VOLUME_FULL,
        Code.VOLUME_READ_ONLY,
        Code.VOLUME_IO_ERROR,
        Code.VOLUME_VANISHED,
        Code.VOLUME_MISMATCH,
        Code.VOLUME_MISSING,
        Code.VOLUME_DAMAGED,
        Code.CLAIM_DAMAGED,
    }
)


def with_remedies(view: View, found: Sequence[Condition]) -> Iterator[Condition]:
    """Yield the conditions, with remedies for those that do not end by themselves."""
    by_instance: dict[str, list[Condition]] = {}
    for each in found:
        is_reported = each.severity >= WARNING or each.code is Code.INSTANCE_STOPPED
        if each.instance and is_reported and _has_remedies(view, each):
            by_instance.setdefault(each.instance, []).append(each)
    faults = _lasting_faults(view, by_instance)
    ranking = Ranking(view, faults)
    remedies = {name: ranking.ways_out(name) for name in faults}
    for each in found:
        if each.instance in remedies and _has_remedies(view, each):
            yield _advised(view, each, remedies[each.instance])
        elif each.subject.about is About.POD and each.code is Code.TOO_MANY_DOWN:
            commands = (next_command(remedies.get(name, ())) for name in each.instances)
            # That of an only instance is shown in place of the instance's own condition.
            ways = remedies.get(each.instances[0], ()) if len(each.instances) == 1 else ()
            yield replace(each, command=next(filter(None, commands), each.command), remedies=ways)
        else:
            yield each


def _has_remedies(view: View, found: Condition) -> bool:
    if found.code is Code.INSTANCE_STOPPED:
        return is_long_drained(view, found.instance or "")
    return found.code in _ENDED_BY_REMEDIES


def next_command(remedies: Sequence[Remedy]) -> str:
    """Return what to type for the best remedy that has a command, or "" if none has one.

    If that remedy needs an operator's consent, `recover` shows the others and asks.
    """
    best = next((each for each in remedies if each.words), None)
    if best is None:
        return ""
    return RECOVER if best.way.needs_consent else best.command


def _lasting_faults(view: View, by_instance: dict[str, list[Condition]]) -> dict[str, Fault]:
    counts = {spec.type: spec.count for spec in view.service.pods}
    faults = {}
    for name, its in by_instance.items():
        pod_type, index = type_and_index(name)
        pod = view.pods.get(name)
        fault = lasting_fault(view, pod, its) if pod is not None and is_ours(pod) else None
        is_wanted = index < counts.get(pod_type, 0)
        if fault is not None and (is_wanted or fault is Fault.CANNOT_LEAVE):
            faults[name] = fault
    return faults


def _advised(view: View, found: Condition, remedies: tuple[Remedy, ...]) -> Condition:
    """An error becomes critical, because retries do not end it, unless a policy will."""
    decision = view.verdicts.get(found.instance or "")
    is_automatic = decision is not None and decision.choice in (Choice.REPLACE, Choice.FAILOVER)
    waits_for_policy = is_automatic or found.code is Code.AGENT_UNREACHABLE
    severity = CRITICAL if found.severity is ERROR and not waits_for_policy else found.severity
    command = next_command(remedies) or found.command
    return replace(found, severity=severity, command=command, remedies=remedies)
