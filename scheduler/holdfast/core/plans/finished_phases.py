"""Keeps the finished phases of the plans `recovery` and `decommission`, only to show them.

Plans are derived from the current records. Without this module, the phase of a pod instance would
vanish as soon as the instance is recovered or removed. No decision depends on these phases.

As in dcos-commons, they are forgotten when the scheduler ends, and when the service gets another
definition.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from holdfast.core.records.plan import Phase, PlanStatus


@dataclass(frozen=True, slots=True)
class FinishedPhases:
    """The phases that have finished under one definition of the service."""

    config_id: str = ""
    """The id of that definition."""
    recovery: Mapping[str, Phase] = field(default_factory=dict)
    """The phase of the latest recovery of each instance, by the name of the instance."""
    decommission: tuple[Phase, ...] = ()
    """The phase of each instance that was removed, the oldest first."""

    def for_target(self, target_id: str) -> FinishedPhases:
        """Return these phases if they belong to that definition. Otherwise return no phases."""
        return self if self.config_id == target_id else FinishedPhases(target_id)

    def with_recovery(self, name: str, phase: Phase) -> FinishedPhases:
        """Return a copy with the recovery of the instance, in place of its previous recovery."""
        return replace(self, recovery={**self.recovery, name: _as_complete(phase)})

    def with_decommission(self, phase: Phase) -> FinishedPhases:
        """Return a copy with the phase of one more instance that was removed."""
        return replace(self, decommission=(*self.decommission, _as_complete(phase)))


def _as_complete(phase: Phase) -> Phase:
    """Return the phase with all steps complete, without messages and pauses."""
    steps = (
        replace(step, status=PlanStatus.COMPLETE, message="", held=False) for step in phase.steps
    )
    return replace(phase, steps=tuple(steps), interrupted=False)
