"""Checks whether the other instances of a pod type can refill an empty volume.

Many services replicate their data between their instances. With `min-serving-copies: N`, svc.yml
promises that an empty instance gets all data back while N other instances serve. With
`lost-majority`, svc.yml also says that a new instance can only join through a majority.

`ranking.py` uses this module to decide whether it may advise an operator to give a failed instance
an empty volume. The numbers come from the view, a snapshot of the service.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from holdfast.core.conditions.remedies.faults import LastingFault
from holdfast.core.disruption.outage import LossKind, with_present_members, worst_loss
from holdfast.core.instances.copies import has_copy
from holdfast.core.view import View
from holdfast.service.model import PodSpec

_FAULTS_WITH_INTACT_DATA = (
    LastingFault.VOLUME_FULL,
    LastingFault.UPDATE_FAILS,
    LastingFault.CANNOT_START,
    LastingFault.NO_LONGER_READY,
    LastingFault.SECOND_WRITER,
)
"""With one of these faults, the data of an instance is neither in doubt nor out of reach."""


@dataclass(frozen=True, slots=True)
class PeerCopies:
    """The number of instances of a pod type that have an intact copy of the data."""

    spec: PodSpec
    """The definition of the pod type, without the instances that an update has yet to add."""
    serving: int
    """The number of instances with a copy that serve now, and pass their checks."""
    intact: int
    """The number of instances that serve now, or can serve again with all their data."""

    @classmethod
    def count_in(cls, view: View, pod_type: str, faults: Mapping[str, LastingFault]) -> Self:
        """Count the copies of the pod type. `faults` has the lasting faults, by instance name."""
        last_deployed = (
            view.configs.get(view.deployed_config_id) if view.deployed_config_id else None
        )
        # While an update adds instances, those that have not joined yet do not count.
        spec = with_present_members(view.service.pod(pod_type), last_deployed, view.pods)
        serving = 0
        intact = 0
        for index in range(spec.count):
            name = f"{pod_type}-{index}"
            pod = view.pods.get(name)
            if pod is None:
                continue
            if name in faults and faults[name] not in _FAULTS_WITH_INTACT_DATA:
                continue
            if has_copy(pod):  # It has been deployed, and is not being replaced or restored.
                intact += 1
                if _is_reliably_serving(view, name):
                    serving += 1
            elif _is_proving_readiness(view, name):
                intact += 1  # A replacement that is ready has been refilled.
        return cls(spec, serving, intact)

    @property
    def have_copies(self) -> bool:
        """Whether svc.yml says that the instances have copies of each other's data."""
        return self.spec.min_serving_copies is not None

    @property
    def have_survivor(self) -> bool:
        """Whether any instance has an intact copy, even if that copy may lack the last writes."""
        # With `min-serving-copies: 0`, an empty instance does not depend on the other instances.
        return bool(self.spec.min_serving_copies) and self.intact > 0

    @property
    def can_refill(self) -> bool:
        """Whether enough instances serve now to refill an empty volume with all data."""
        return self._is_enough_to_refill(self.serving)

    @property
    def can_refill_later(self) -> bool:
        """Whether enough instances can serve again to refill an empty volume with all data."""
        return self._is_enough_to_refill(self.intact)

    @property
    def have_lost_majority(self) -> bool:
        """Whether a new instance needs a majority to join, and too few instances are intact."""
        if not self.spec.lost_majority:
            return False
        # With only the intact instances, the worst loss is None, too few COPIES, the majority, or
        # the last instance. The last two mean that no majority is left.
        return worst_loss(self.spec, self.intact) not in (None, LossKind.COPIES)

    def _is_enough_to_refill(self, instance_count: int) -> bool:
        return self.have_copies and instance_count >= (self.spec.min_serving_copies or 0)


def _is_reliably_serving(view: View, name: str) -> bool:
    """Return whether the instance serves, passes its checks, and is not about to be stopped."""
    if name in view.maintenance.down or name in view.maintenance.may_go_down:
        return False
    is_unready_or_overdue = view.maintenance.may_not_serve(name)
    return not is_unready_or_overdue


def _is_proving_readiness(view: View, name: str) -> bool:
    """Return whether the instance serves, but still counts as down for `min-ready-secs`."""
    # The mapping contains only the instances that count as down. Its values say whether they serve.
    return view.maintenance.down.get(name, False)
