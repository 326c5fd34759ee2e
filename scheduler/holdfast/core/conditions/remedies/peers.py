"""Tells whether the other instances of a pod type can fill an empty volume."""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.core.conditions.remedies.faults import Fault
from holdfast.core.disruption.outage import Loss, loss_with, members
from holdfast.core.instances.copies import has_copy
from holdfast.core.view import View
from holdfast.service.model import PodSpec

_WITH_SOUND_DATA = (
    Fault.VOLUME_FULL,
    Fault.UPDATE_FAILS,
    Fault.CANNOT_START,
    Fault.NO_LONGER_READY,
    Fault.SECOND_WRITER,
)


@dataclass(frozen=True, slots=True)
class Peers:
    """The instances of a pod type that have a copy of its data, and whose data is sound."""

    spec: PodSpec
    """The pod type without the instances that an update has yet to add."""
    serving: int
    """So many serve, and pass their checks."""
    expected: int
    """So many serve, or can serve again with all their data."""

    @classmethod
    def of(cls, view: View, pod_type: str, faults: Mapping[str, Fault]) -> "Peers":
        """An instance counts unless its fault puts its data in doubt, or out of reach."""
        deployed = view.configs.get(view.deployed) if view.deployed else None
        spec = members(view.service.pod(pod_type), deployed, view.pods)
        serving = expected = 0
        for index in range(spec.count):
            name = f"{pod_type}-{index}"
            pod, fault = view.pods.get(name), faults.get(name)
            if pod is None or (fault and fault not in _WITH_SOUND_DATA):
                continue
            if not has_copy(pod):
                # A replacement that is ready has been filled, and only has to stay ready.
                expected += bool(view.upkeep.down.get(name))
                continue
            expected += 1
            is_away = name in view.upkeep.down or name in view.upkeep.going
            if not is_away and not view.upkeep.doubts(name):
                serving += 1
        return cls(spec, serving, expected)

    @property
    def have_copies(self) -> bool:
        """Whether svc.yml says that the instances have copies of each other's data."""
        return self.spec.min_serving_copies is not None

    @property
    def have_survivor(self) -> bool:
        """Whether one of them has a sound copy, even if it may lack the last writes."""
        return bool(self.spec.min_serving_copies) and self.expected > 0

    @property
    def can_refill(self) -> bool:
        """Whether enough of them serve to be sure of a whole copy."""
        return self._are_enough(self.serving)

    @property
    def can_refill_later(self) -> bool:
        """Whether enough of them can serve again with all their data."""
        return self._are_enough(self.expected)

    @property
    def have_lost_majority(self) -> bool:
        """Whether svc.yml says that a new member needs a majority, and they are too few."""
        loss = loss_with(self.spec, self.expected)
        return bool(self.spec.lost_majority) and loss not in (None, Loss.COPIES)

    def _are_enough(self, count: int) -> bool:
        return self.have_copies and count >= (self.spec.min_serving_copies or 0)
