"""Keeps finished phases of recovery and decommission, so that their plans still show them.

As in dcos-commons it is forgotten when the scheduler ends, and when the service gets another
definition. Nothing is decided by it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from holdfast.core.records.plan import Phase, Status


@dataclass(frozen=True, slots=True)
class Finished:
    """The phases under one configuration, the one with the id `about`.

    Those of `recovery` are by pod instance: only the last of each stays.
    """

    about: str = ""
    recovery: Mapping[str, Phase] = field(default_factory=dict)
    decommission: tuple[Phase, ...] = ()

    def under(self, target_id: str) -> "Finished":
        """Return the same, or nothing when it is about another configuration than that."""
        return self if self.about == target_id else Finished(target_id)

    def recovered(self, name: str, phase: Phase) -> "Finished":
        """Return the same once the instance is recovered, however it was recovered before."""
        return replace(self, recovery={**self.recovery, name: complete(phase)})

    def decommissioned(self, phase: Phase) -> "Finished":
        """Return the same once an instance is gone."""
        return replace(self, decommission=(*self.decommission, complete(phase)))


def complete(phase: Phase) -> Phase:
    """Return the phase as it is at its end."""
    steps = (replace(s, status=Status.COMPLETE, message="", held=False) for s in phase.steps)
    return replace(phase, steps=tuple(steps), interrupted=False)
