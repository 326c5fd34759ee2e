"""Holds the recovery decisions of a service in an immutable, ordered map.

A recovery decision says what happens to one failed pod instance: it waits, is replaced, fails over,
or needs an operator. `assessment.py` changes single decisions in many steps of the core, and the
API reads snapshots of all decisions from another thread. A dict would have to be copied for each
snapshot, which is slow when thousands of instances have failed. `immutables.Map` needs no copy, but
has no order. So each entry has a position.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.recovery.decision import RecoveryDecision


@dataclass(frozen=True, slots=True, eq=False)
class RecoveryDecisions(Mapping[str, RecoveryDecision]):
    """The decisions by the name of the instance, in the order in which instances were added."""

    entries: Map[str, tuple[int, RecoveryDecision]] = field(default_factory=Map)
    """The position and the decision, by instance. Positions are unique, and may have gaps."""
    next_position: int = 0
    """A position after all present ones, for the next new instance."""

    @staticmethod
    def of(decisions: Iterable[RecoveryDecision]) -> RecoveryDecisions:
        """Return a map with these decisions, in this order."""
        entries = Map(
            {decision.pod: (position, decision) for position, decision in enumerate(decisions)}
        )
        return RecoveryDecisions(entries, len(entries))

    def with_decision(self, decision: RecoveryDecision) -> RecoveryDecisions:
        """Return a map with this decision. An instance that had a decision keeps its position."""
        position, _ = self.entries.get(decision.pod, (self.next_position, None))
        entries = self.entries.set(decision.pod, (position, decision))
        return RecoveryDecisions(entries, self.next_position + 1)

    def without(self, instance: str) -> RecoveryDecisions:
        """Return a map without a decision for the instance."""
        if instance not in self.entries:
            return self
        return RecoveryDecisions(self.entries.delete(instance), self.next_position)

    def position_of(self, instance: str) -> int:
        """Return a key that sorts instances in the order of this map."""
        position, _ = self.entries[instance]
        return position

    def __getitem__(self, instance: str) -> RecoveryDecision:
        _, decision = self.entries[instance]
        return decision

    def __contains__(self, instance: object) -> bool:
        return instance in self.entries

    def __iter__(self) -> Iterator[str]:
        return (decision.pod for _, decision in sorted(self.entries.values()))

    def __len__(self) -> int:
        return len(self.entries)
