"""Checks the placement constraints of svc.yml, such as `hostname:UNIQUE` or `@zone:GROUP_BY:3`.

A constraint decides whether one more instance of a pod type may run on an agent. It names a *field*
of the agent: `hostname`, `@zone`, `@region` or an attribute. An attribute can have several values.
The *peers* are the other instances of the pod type, counted by their agents' values of a field.

The operators are Marathon's, as dcos-commons interprets them. One difference is that Holdfast
counts pod instances. dcos-commons counts tasks, so a pod with two tasks counts twice there.
"""

import math
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.core.records.index import AgentLocation, PeerLocations, placement_values
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import Constraint, Operator
from holdfast.service.patterns import PatternError, matches

_NUMBER = re.compile(r"[+-]?[0-9]{1,30}(\.[0-9]*)?([eE][0-9]{1,2})?")
"""Matches an attribute value that Mesos reads as a number."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """The reason why a pod instance cannot use an agent. Operators see it in `holdfast explain`."""

    rule: str
    """The first rule that the agent failed: a constraint, or a code such as `cpus` or `ports`."""
    detail: str
    """The explanation for people, such as "needs 2, the agent offers 1"."""

    def __str__(self) -> str:
        return f"{self.rule}: {self.detail}"


def rule_of_refusal(refusal: str) -> str:
    """Return the rule in the string form of a `Refusal`.

    Callers may compare the result with a constant, because rules are codes and are never reworded.
    """
    return refusal.partition(": ")[0]


def first_refusal(
    constraints: Iterable[Constraint], candidate: AgentLocation, peers: PeerLocations
) -> Refusal | None:
    """Return the refusal of the first constraint that forbids the agent. None if all allow it."""
    for constraint in constraints:
        try:
            why = _why_forbidden(constraint, placement_values(candidate, constraint.field), peers)
        except PatternError as error:
            # An earlier release of Holdfast accepted more patterns, and may have stored this one.
            why = f"{constraint.parameter} cannot be used: {error}; change it in svc.yml"
        if why:
            return Refusal(str(constraint), why)
    return None


def spread_rules(constraints: Iterable[Constraint]) -> list[Constraint]:
    """Return the SPREAD constraints. They forbid no agent, and only prefer some agents."""
    return [constraint for constraint in constraints if constraint.operator is Operator.SPREAD]


def crowding(
    rules: Iterable[Constraint], agent: AgentLocation, peers: PeerLocations
) -> tuple[float, ...]:
    """Return, for each SPREAD rule, how many peers share the agent's value of the rule's field.

    The agent with the lowest result is preferred. With `@zone:SPREAD`, an agent in a zone with two
    peers gets `(2,)`. An agent without a zone gets infinity, and so comes last.
    """
    result = []
    for rule in rules:
        peer_counts = (
            peers.count_by_value(rule.field)[value] for value in placement_values(agent, rule.field)
        )
        result.append(max(peer_counts, default=math.inf))
    return tuple(result)


def _why_forbidden(
    constraint: Constraint, values: tuple[str, ...], peers: PeerLocations
) -> str | None:
    """Return why the constraint forbids an agent with these values of the field, or None.

    With several values, one of them must be the required value, and none may be an excluded value.
    """
    field, parameter = constraint.field, constraint.parameter
    agent_has = f"{field} is {' and '.join(values)}"
    match constraint.operator:
        case Operator.SPREAD:
            return None
        case Operator.IS_NOT:
            return agent_has if _has_parameter_value(constraint, values) else None
        case Operator.UNLIKE:
            is_match = any(matches(parameter, value) for value in values)
            return f"{agent_has}, which matches {parameter}" if is_match else None
        case _ if not values:  # Only the operators above allow an agent that lacks the field.
            return f"the agent has no {field}"
        case Operator.LIKE:
            is_match = any(matches(parameter, value) for value in values)
            return None if is_match else f"{agent_has}, which does not match {parameter}"
        case Operator.IS | Operator.CLUSTER if parameter:
            if _has_parameter_value(constraint, values):
                return None
            return f"{agent_has}, not {parameter}"

    # The remaining operators depend on where the peers are.
    peer_counts = peers.count_by_value(field)
    match constraint.operator:
        case Operator.CLUSTER:  # Without a parameter, the first instance chooses the value.
            if not peer_counts or peer_counts.keys() & values:
                return None
            return f"{agent_has}, but the others are in {', '.join(sorted(peer_counts))}"
        case Operator.GROUP_BY:
            for value in values:
                if why := _why_uneven(constraint, value, peer_counts):
                    return why
        case _:  # UNIQUE and MAX_PER
            for value in values:
                count = peer_counts[value]
                if count >= constraint.limit:
                    return f"{field} {value} already has {count} of at most {constraint.limit}"
    return None


def _has_parameter_value(constraint: Constraint, values: tuple[str, ...]) -> bool:
    """Return whether one of the agent's values equals the parameter of the constraint.

    Mesos reads attributes such as `07` and `22.10` as numbers, and offers them as 7 and 22.1. So a
    numeric parameter also equals that form.
    """
    parameter = constraint.parameter
    if parameter in values:
        return True
    is_attribute = constraint.field not in ("hostname", "@zone", "@region")
    if not is_attribute or not _NUMBER.fullmatch(parameter):
        return False
    return scalar_text(float(parameter)) in values


def _why_uneven(constraint: Constraint, value: str, peer_counts: Counter[str]) -> str | None:
    """Return why GROUP_BY forbids one more instance at this value, or None if it allows that.

    A new instance must go to a value with the fewest peers. The parameter, if given, is the number
    of values. With `@zone:GROUP_BY:3` and peers in two zones, only a third zone is allowed.
    """
    field, count = constraint.field, peer_counts[value]
    if constraint.parameter and len(peer_counts) < int(constraint.parameter):
        if not count:
            return None
        return (
            f"{field} {value} already has {count}, and only {len(peer_counts)} of the "
            f"{constraint.parameter} values of {field} have any"
        )
    fewest = min(peer_counts.values(), default=0)
    if count <= fewest:
        return None
    emptiest_values = ", ".join(sorted(key for key in peer_counts if peer_counts[key] == fewest))
    return f"{field} {value} already has {count}, while {emptiest_values} has {fewest}"
