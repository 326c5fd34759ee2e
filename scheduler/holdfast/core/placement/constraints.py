"""Checks placement constraints: may one more instance of a pod type run on this agent?

The operators are Marathon's as dcos-commons reads them. Counts are of pod instances (dcos-commons
counts tasks, so that a pod of two tasks uses two places).
"""

import math
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.core.records.index import Peers, Place, values_at
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import Constraint, Operator
from holdfast.service.patterns import PatternError, matches

_NUMBER = re.compile(r"[+-]?[0-9]{1,30}(\.[0-9]*)?([eE][0-9]{1,2})?")


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why an agent was not taken: the rule that failed first, and the numbers behind it."""

    rule: str
    detail: str

    def __str__(self) -> str:
        return f"{self.rule}: {self.detail}"


def rule_of(refusal: str) -> str:
    """Return the rule of a Refusal that was made a string. Rules are codes, and never reworded."""
    return refusal.partition(": ")[0]


def first_refusal(
    constraints: Iterable[Constraint], candidate: Place, peers: Peers
) -> Refusal | None:
    """Return the first constraint that forbids the candidate; `peers` are the other instances."""
    for constraint in constraints:
        try:
            why = _forbids(constraint, values_at(candidate, constraint.field), peers)
        except PatternError as error:  # of a definition stored by a release that took more
            why = f"{constraint.parameter} cannot be used: {error}; change it in svc.yml"
        if why:
            return Refusal(str(constraint), why)
    return None


def preferences(constraints: Iterable[Constraint]) -> list[Constraint]:
    """Return the rules that forbid nothing, and only say which agents come first."""
    return [each for each in constraints if each.operator is Operator.SPREAD]


def crowding(rules: Iterable[Constraint], place: Place, peers: Peers) -> tuple[float, ...]:
    """Return for each rule how many `peers` have the place's value of the field; infinity if it
    has none. The lowest is preferred."""
    return tuple(
        max((peers.counts(r.field)[each] for each in values_at(place, r.field)), default=math.inf)
        for r in rules
    )


def _forbids(constraint: Constraint, values: tuple[str, ...], peers: Peers) -> str | None:
    """Return why an agent with those values of the field is forbidden; None when it is not.

    What is asked for must be one of them, and what is excluded none.
    """
    field, wanted = constraint.field, constraint.parameter
    has = f"{field} is {' and '.join(values)}"
    match constraint.operator:
        case Operator.SPREAD:
            return None
        case Operator.IS_NOT:  # an agent without the field is not it either
            return has if _is_among(constraint, values) else None
        case Operator.UNLIKE:
            fits = any(matches(wanted, value) for value in values)
            return f"{has}, which matches {wanted}" if fits else None
        case _ if not values:
            return f"the agent has no {field}"
        case Operator.LIKE:
            fits = any(matches(wanted, value) for value in values)
            return None if fits else f"{has}, which does not match {wanted}"
        case Operator.IS | Operator.CLUSTER if wanted:
            return None if _is_among(constraint, values) else f"{has}, not {wanted}"
    counts = peers.counts(field)
    match constraint.operator:
        case Operator.CLUSTER:
            if not counts or counts.keys() & values:
                return None
            return f"{has}, but the others are in {', '.join(sorted(counts))}"
        case Operator.GROUP_BY:
            return next(filter(None, (_uneven(constraint, each, counts) for each in values)), None)
        case _:  # UNIQUE and MAX_PER
            return next(
                (
                    f"{field} {value} already has {counts[value]} of at most {constraint.limit}"
                    for value in values
                    if counts[value] >= constraint.limit
                ),
                None,
            )


def _is_among(constraint: Constraint, values: tuple[str, ...]) -> bool:
    """Mesos makes numbers of attributes such as `07` and `22.10`, and offers 7 and 22.1."""
    wanted = constraint.parameter
    if wanted in values:
        return True
    is_attribute = constraint.field not in ("hostname", "@zone", "@region")
    return bool(is_attribute and _NUMBER.fullmatch(wanted) and scalar_text(float(wanted)) in values)


def _uneven(constraint: Constraint, value: str, counts: Counter[str]) -> str | None:
    """Return whether one more at `value` would be ahead of the values with the fewest.

    With a number of values, those not seen yet count as having none.
    """
    field = constraint.field
    if constraint.parameter and len(counts) < int(constraint.parameter):
        if not counts[value]:
            return None
        return (
            f"{field} {value} already has {counts[value]}, and only {len(counts)} of the "
            f"{constraint.parameter} values of {field} have any"
        )
    fewest = min(counts.values(), default=0)
    if counts[value] <= fewest:
        return None
    least = ", ".join(sorted(key for key, count in counts.items() if count == fewest))
    return f"{field} {value} already has {counts[value]}, while {least} has {fewest}"
