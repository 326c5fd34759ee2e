"""Reports the placement constraints of svc.yml that existing pod instances break.

The constraints are those of Marathon, such as `hostname:UNIQUE` or `@zone:GROUP_BY:3`. The
scheduler applies them when it chooses an agent. Afterwards an instance stays with its volumes, even
if an update adds a stricter constraint. `of_placement_violations` then yields a condition, which is
a warning that operators are shown. `cluster.py` calls it with the view, a snapshot of the service.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.conditions.instance_state import recorded_instances
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.records.index import PeerLocations, placement_values
from holdfast.core.records.reservations import Reservation
from holdfast.core.view import View
from holdfast.service.model import Constraint, Operator

_LIMITING_OPERATORS = (Operator.UNIQUE, Operator.MAX_PER)
"""These operators allow every value of the field, but limit the instances that share a value."""

_COUNTING_OPERATORS = (*_LIMITING_OPERATORS, Operator.GROUP_BY, Operator.CLUSTER)
"""With these operators, the result depends on where the other instances are."""

_NamesByValues = Mapping[tuple[str, ...], list[str]]
"""The names of instances, grouped by the values that the constraint's field has on their agents.
The key is a tuple, because an agent can have several values of an attribute, or no value."""


class _Violation(NamedTuple):
    """A violation of one constraint."""

    names: list[str]
    """The instances that break the constraint."""
    why: str
    """The explanation for operators."""


def of_placement_violations(view: View) -> Iterator[Condition]:
    """Yield a condition for each constraint that the instances of a pod type break."""
    for spec in view.service.pods:
        if not spec.placement:
            continue
        pods = recorded_instances(view, spec)
        reservations = {pod.name: pod.reservation for pod in pods if pod.reservation}
        all_placed = len(reservations) == spec.count
        for constraint in spec.placement:
            violation = _find_violation(constraint, reservations, all_placed)
            if violation is None:
                continue
            names = join_shortened(violation.names)
            text = (
                f"the placement rule {constraint} of {spec.type} does not hold for {names}:"
                f" {violation.why}. An instance stays with its volumes until you move it"
            )
            subject = Subject(SubjectType.POD, spec.type)
            command = "holdfast rebalance"
            yield make_condition(
                ConditionCode.PLACEMENT_VIOLATED, subject, view.core_started_at, text, command
            )


def _find_violation(
    constraint: Constraint, reservations: Mapping[str, Reservation], all_placed: bool
) -> _Violation | None:
    """Return how the instances break the constraint, or None if the constraint holds.

    `reservations` is by instance name. `all_placed` says that every instance has a reservation.

    First look for agents that the constraint forbids by themselves, as LIKE does. If there are
    none, look for too many or too few instances with the same value.
    """
    names_by_values: dict[tuple[str, ...], list[str]] = {}
    for name, reservation in reservations.items():
        names_by_values.setdefault(placement_values(reservation, constraint.field), []).append(name)
    violation = _find_forbidden_agents(constraint, reservations, names_by_values)
    if violation is None and constraint.operator in _COUNTING_OPERATORS:
        return _find_bad_distribution(constraint, names_by_values, all_placed)
    return violation


def _find_forbidden_agents(
    constraint: Constraint, reservations: Mapping[str, Reservation], names_by_values: _NamesByValues
) -> _Violation | None:
    """Return the instances whose agent would be forbidden even without any other instance."""
    no_other_instances = PeerLocations()
    forbidden_names: list[str] = []
    reasons: list[str] = []
    for values, names in names_by_values.items():
        if values and constraint.operator in _LIMITING_OPERATORS:
            continue  # These operators only forbid an agent that has no value at all.
        # All instances of a group have the same values, so one instance stands for the group.
        # `first_refusal` is the test by which the scheduler accepts or refuses an agent.
        refusal = first_refusal([constraint], reservations[names[0]], no_other_instances)
        if refusal is not None:
            forbidden_names += names
            reasons.append(refusal.detail)
    return _Violation(forbidden_names, reasons[0]) if reasons else None


def _find_bad_distribution(
    constraint: Constraint, names_by_values: _NamesByValues, all_placed: bool
) -> _Violation | None:
    """Return the instances that are too crowded, or that CLUSTER wants elsewhere; else None."""
    count_by_value: Counter[str] = Counter()
    for values, names in names_by_values.items():
        for value in values:
            count_by_value[value] += len(names)
    if not count_by_value:
        return None
    top_value, top_count = count_by_value.most_common(1)[0]

    offenders: list[str] = []
    if constraint.operator is Operator.CLUSTER:
        # All instances must share one value. The most common value is taken as the right value.
        for values, names in names_by_values.items():
            if top_value not in values:
                offenders += names
        why = f"the others have {constraint.field} {top_value}"
    else:
        limit = _max_instances_per_value(constraint, count_by_value, all_placed)
        for values, names in names_by_values.items():
            if any(count_by_value[value] > limit for value in values):
                offenders += names
        why = f"{constraint.field} {top_value} has {top_count} instances"
    return _Violation(offenders, why) if offenders else None


def _max_instances_per_value(
    constraint: Constraint, count_by_value: Mapping[str, int], all_placed: bool
) -> int:
    """Return how many instances may share one value under UNIQUE, MAX_PER or GROUP_BY."""
    if constraint.operator is not Operator.GROUP_BY:
        return constraint.limit  # 1 for UNIQUE, and the parameter for MAX_PER
    if not all_placed:
        return max(count_by_value.values())  # An even spread is only expected once all are placed.
    # GROUP_BY allows a difference of one instance. Its parameter, if given, is the number of values
    # that exist. If fewer values are in use, one value has no instances. For example, with
    # `@zone:GROUP_BY:3` and instances in only two zones, each zone may have 0 + 1 instances.
    has_unused_value = bool(constraint.parameter) and len(count_by_value) < int(
        constraint.parameter
    )
    smallest_count = 0 if has_unused_value else min(count_by_value.values())
    return smallest_count + 1
