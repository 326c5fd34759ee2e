"""Tells whether the other instances of a pod type can fill an empty volume."""

from collections.abc import Collection
from dataclasses import dataclass

from holdfast.core.disruption.outage import Loss, loss_with, members
from holdfast.core.instances.copies import has_copy
from holdfast.core.view import View
from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class Peers:
    """The instances of a pod type that have a copy of its data, apart from the faulty ones."""

    spec: PodSpec
    """The pod type without the instances that an update has yet to add."""
    serving: int
    """So many serve, and pass their checks."""
    expected: int
    """So many serve, or are down for a reason that ends by itself."""

    @classmethod
    def of(cls, view: View, pod_type: str, faulty: Collection[str]) -> "Peers":
        deployed = view.configs.get(view.deployed) if view.deployed else None
        spec = members(view.service.pod(pod_type), deployed, view.pods)
        serving = expected = 0
        for index in range(spec.count):
            name = f"{pod_type}-{index}"
            pod = view.pods.get(name)
            if pod is None or name in faulty or not has_copy(pod):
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
    def can_refill(self) -> bool:
        """Whether enough of them serve to be sure of a whole copy."""
        return self._are_enough(self.serving)

    @property
    def can_refill_later(self) -> bool:
        """Whether enough of them will serve without the help of an operator."""
        return self._are_enough(self.expected)

    @property
    def have_lost_majority(self) -> bool:
        """Whether svc.yml says that a new member needs a majority, and they are too few."""
        loss = loss_with(self.spec, self.expected)
        return bool(self.spec.lost_majority) and loss not in (None, Loss.COPIES)

    def _are_enough(self, count: int) -> bool:
        return self.have_copies and count >= (self.spec.min_serving_copies or 0)
