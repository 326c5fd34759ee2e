"""Warns if one zone has the majority of a pod type, and moves can change that."""

from collections import Counter
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.disruption.outage import Loss, loss_with
from holdfast.core.moves.rebalance import propose
from holdfast.core.view import View
from holdfast.mesos.messages import Offer
from holdfast.service.model import Constraint, Operator, PodSpec

LARGEST_QUORUM = 15
"""For a larger pod type, the search for moves would slow down each request for the status."""

_SPREAD = Constraint("@zone", Operator.SPREAD)


def crowded(view: View) -> Iterator[tuple[PodSpec, dict[str, str | None]]]:
    """Yield the pod types that lose their majority with one zone, and their instances' zones."""
    for spec in view.service.pods:
        if 3 <= spec.count <= LARGEST_QUORUM and loss_with(spec, 1) is Loss.MAJORITY:
            pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
            zones = {pod.name: pod.reservation.zone for pod in pods if pod and pod.reservation}
            if _critical_zone(spec, zones):
                yield spec, zones


def zone_warnings(
    view: View, agents: Sequence[Offer], reserved: Container[str] = ()
) -> Iterator[str]:
    """Yield a warning for each `crowded` pod type that `rebalance` can fix with these agents."""
    for spec, zones in crowded(view):
        zone_of = {agent.hostname: agent.zone for agent in agents}
        if len(set(zone_of.values()) - {None}) < 3:
            return
        spread = replace(spec, placement=(*spec.placement, _SPREAD))
        add_rule = 'Add the placement rule `["@zone", "SPREAD"]`, and type'
        for variant, advice in ((spec, "Type"), (spread, add_rule)):
            moves = propose(view, agents, reserved, [variant]).moves
            moved = {each.pod: zone_of[each.target] for each in moves}
            if not _critical_zone(spec, zones | moved):
                zone = _critical_zone(spec, zones)
                yield (
                    f"zone {zone} has {list(zones.values()).count(zone)} of {spec.count} instances"
                    f" of {spec.type}, so no majority is left if that zone fails. {advice}"
                    " `holdfast rebalance`"
                )
                break


def _critical_zone(spec: PodSpec, zones: Mapping[str, str | None]) -> str | None:
    counts = Counter(filter(None, zones.values()))
    return next((zone for zone, count in counts.items() if 2 * count >= spec.count), None)
