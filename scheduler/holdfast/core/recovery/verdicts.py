"""Holds the decisions about failed pod instances, for the snapshot."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.recovery.decision import RecoveryDecision


@dataclass(frozen=True, slots=True, eq=False)
class Verdicts(Mapping[str, RecoveryDecision]):
    """By instance, in the order they came. A change makes another one, without a copy of all."""

    numbered: Map[str, tuple[int, RecoveryDecision]] = field(default_factory=Map)
    count: int = 0

    @staticmethod
    def of(decisions: Iterable[RecoveryDecision]) -> "Verdicts":
        numbered = Map({each.pod: (number, each) for number, each in enumerate(decisions)})
        return Verdicts(numbered, len(numbered))

    def put(self, decision: RecoveryDecision) -> "Verdicts":
        number, _ = self.numbered.get(decision.pod, (self.count, None))
        return Verdicts(self.numbered.set(decision.pod, (number, decision)), self.count + 1)

    def without(self, name: str) -> "Verdicts":
        return Verdicts(self.numbered.delete(name), self.count) if name in self else self

    def __getitem__(self, name: str) -> RecoveryDecision:
        return self.numbered[name][1]

    def __contains__(self, name: object) -> bool:
        return name in self.numbered

    def __iter__(self) -> Iterator[str]:
        return (each.pod for _, each in sorted(self.numbered.values()))

    def __len__(self) -> int:
        return len(self.numbered)
