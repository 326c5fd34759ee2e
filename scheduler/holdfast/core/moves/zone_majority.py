"""Warns if the failure of one zone would take the majority of a pod type, and moves can fix that.

Services such as etcd work only while more than half of their instances run. With three instances,
two in one zone are a risk. The status API shows the warning only if `holdfast rebalance` would
propose moves that remove the risk. `view` is an immutable snapshot of the service.
"""

from collections import Counter
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.disruption.outage import LossKind, worst_loss
from holdfast.core.moves.rebalance import propose_moves
from holdfast.core.view import View
from holdfast.mesos.messages import Offer
from holdfast.service.model import Constraint, Operator, PodSpec

SMALLEST_QUORUM = 3
"""With fewer instances, or fewer zones, no distribution survives the failure of every zone."""

LARGEST_QUORUM = 15
"""Larger pod types are skipped: the search for moves would slow down each status request."""

_SPREAD_OVER_ZONES = Constraint("@zone", Operator.SPREAD)


def pod_types_at_risk(view: View) -> Iterator[tuple[PodSpec, dict[str, str | None]]]:
    """Yield each pod type that needs a majority, and would lose it with one zone.

    The pod type comes with the zones of its placed instances, by instance name.
    """
    for spec in view.service.pods:
        if not SMALLEST_QUORUM <= spec.count <= LARGEST_QUORUM:
            continue
        # The pod type needs a majority if a single serving instance would mean a lost majority.
        needs_majority = worst_loss(spec, 1) is LossKind.MAJORITY
        if not needs_majority:
            continue
        pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
        zones = {pod.name: pod.reservation.zone for pod in pods if pod and pod.reservation}
        if _critical_zone(spec, zones):
            yield spec, zones


def zone_warnings(
    view: View, agents: Sequence[Offer], reserved: Container[str] = ()
) -> Iterator[str]:
    """Yield a warning for each pod type at risk that `holdfast rebalance` can fix.

    `agents` describes each active agent, with its free resources, in the form of an offer.
    `reserved` has the resource ids of the reservations that hold CPUs on those agents.
    """
    for spec, zones in pod_types_at_risk(view):
        zone_by_host = {agent.hostname: agent.zone for agent in agents}
        available_zones = set(zone_by_host.values()) - {None}
        if len(available_zones) < SMALLEST_QUORUM:
            return
        # Try the present placement rules first, and then the same with one more rule.
        spread_spec = replace(spec, placement=(*spec.placement, _SPREAD_OVER_ZONES))
        add_rule = 'Add the placement rule `["@zone", "SPREAD"]`, and type'
        for tried_spec, advice in ((spec, "Type"), (spread_spec, add_rule)):
            moves = propose_moves(view, agents, reserved, [tried_spec]).moves
            new_zones = {move.pod: zone_by_host[move.target] for move in moves}
            if _critical_zone(spec, zones | new_zones):
                continue
            zone = _critical_zone(spec, zones)
            count_in_zone = list(zones.values()).count(zone)
            yield (
                f"zone {zone} has {count_in_zone} of {spec.count} instances"
                f" of {spec.type}, so no majority is left if that zone fails. {advice}"
                " `holdfast rebalance`"
            )
            break


def _critical_zone(spec: PodSpec, zones: Mapping[str, str | None]) -> str | None:
    """Return a zone that has at least half of the instances, or None. `zones` is by instance."""
    counts = Counter(zone for zone in zones.values() if zone)
    for zone, count in counts.items():
        if 2 * count >= spec.count:
            return zone
    return None
