"""Measures how far the running instances of a pod type are from satisfying a placement constraint.

Constraints are enforced only when an instance gets its agent. Later the instances can violate a
constraint, for example after svc.yml has changed. The planner for rebalancing
(`moves/rebalance.py`) then compares possible layouts by their *distance*, and proposes the moves
that reduce it. A layout is the list of the instances' locations.

A constraint names a *field* of the agent: `hostname`, `@zone`, `@region` or an attribute.
"""

from collections import Counter
from collections.abc import Collection, Iterable

from holdfast.core.placement.constraints import first_refusal
from holdfast.core.records.index import AgentLocation, PeerLocations, placement_values
from holdfast.service.model import Constraint, Operator

_LIMITING_OPERATORS = (Operator.UNIQUE, Operator.MAX_PER)
"""The operators that limit the number of instances for each value of the field."""

_BALANCING_OPERATORS = (Operator.GROUP_BY, Operator.SPREAD)
"""The operators that ask for equally many instances for each value of the field."""

_SHOWN_AT_EACH_END = 3
"""How many of the fullest values, and how many of the emptiest, a description lists."""


class ConstraintFit:
    """One placement constraint, with the measure of how well a layout satisfies it."""

    def __init__(self, rule: Constraint, usable_agents: Iterable[AgentLocation]) -> None:
        self.rule = rule
        """The constraint."""
        self._usable_values = {
            value for agent in usable_agents for value in placement_values(agent, rule.field)
        }
        """The field's values on the agents to which instances could move. GROUP_BY and SPREAD count
        these values too, so an empty zone makes a layout uneven."""
        self._is_forbidden: dict[tuple[str, ...], bool] = {}
        """The cached results of `forbids`, by the agent's values of the field."""

    def forbids(self, agent: AgentLocation) -> bool:
        """Return whether the constraint rules out the agent, wherever the other instances are.

        For SPREAD, that is an agent without the field, provided that a usable agent has the field.
        """
        values = placement_values(agent, self.rule.field)
        if self.rule.operator is Operator.SPREAD:
            return bool(self._usable_values) and not values
        if values not in self._is_forbidden:
            no_other_instances = PeerLocations()
            refusal = first_refusal([self.rule], agent, no_other_instances)
            self._is_forbidden[values] = refusal is not None
        return self._is_forbidden[values]

    def count_instances(self, layout: Iterable[AgentLocation]) -> Counter[str]:
        """Return the number of instances for each value of the field."""
        return Counter(
            value for agent in layout for value in placement_values(agent, self.rule.field)
        )

    def equivalence_key(self, agent: AgentLocation, instance_counts: Counter[str]) -> object:
        """Return a key that is equal for agents that this constraint treats alike.

        Hostnames all differ. So two hosts count as alike if both are allowed, or both forbidden,
        and have equally many instances.
        """
        values = placement_values(agent, self.rule.field)
        if self.rule.field != "hostname":
            return values
        return self.forbids(agent), instance_counts[values[0]]

    def distance(self, layout: Collection[AgentLocation]) -> int:
        """Return 0 if the layout satisfies the constraint. Each useful move lowers the result."""
        allowed = [agent for agent in layout if not self.forbids(agent)]
        on_forbidden_agents = len(layout) - len(allowed)
        counts = self.count_instances(allowed)
        operator = self.rule.operator
        if operator is Operator.CLUSTER and not self.rule.parameter:
            # All instances must join the largest group.
            return len(layout) - max(counts.values(), default=0)
        if operator in _LIMITING_OPERATORS:
            above_limit = sum(max(0, count - self.rule.limit) for count in counts.values())
            return on_forbidden_agents + above_limit
        if operator in _BALANCING_OPERATORS:
            # An instance on a forbidden agent counts many times. So moving it away lowers the
            # distance, even if the layout becomes less even.
            return on_forbidden_agents * len(layout) + self._imbalance(counts)
        return on_forbidden_agents

    def _imbalance(self, counts: Counter[str]) -> int:
        """Return half of the amount by which the sum of the squared counts exceeds its minimum.

        An even distribution has the minimum. Four instances in two zones give 4 for the counts
        (4, 0), 1 for (3, 1), and 0 for (2, 2).
        """
        declared_groups = int(self.rule.parameter or 1)  # the 3 in `@zone:GROUP_BY:3`
        groups = max(len(self._usable_values | counts.keys()), declared_groups)
        size, larger_groups = divmod(counts.total(), groups)
        minimum = larger_groups * (size + 1) ** 2 + (groups - larger_groups) * size**2
        return (sum(count * count for count in counts.values()) - minimum) // 2

    def describe_counts(self, layout: Collection[AgentLocation]) -> str:
        """Return the counts as a text for operators, such as "zone-a has 3, zone-b has 0"."""
        counts = self.count_instances(layout)
        if self.rule.operator is Operator.GROUP_BY:
            counts.update(dict.fromkeys(self._usable_values, 0))  # also list the empty values
        shown = sorted(counts.items(), key=lambda item: (-item[1], item[0]))  # the fullest first
        if len(shown) > 2 * _SHOWN_AT_EACH_END:
            shown = [*shown[:_SHOWN_AT_EACH_END], *shown[-_SHOWN_AT_EACH_END:]]
        description = ", ".join(f"{value} has {count}" for value, count in shown)
        return description or f"no agent of its instances has {self.rule.field}"
