"""Refuses a scale-down after which a pod type would be on too few agents or in too few zones.

The site's policy can require that the instances of a pod type with volumes are spread over a
minimum number of agents or zones. A lower `count` removes the instances with the highest indexes,
wherever they are. For example, `db-0` and `db-1` are in zone A, and `db-2` is in zone B. If the
policy requires two zones, `count: 2` is refused until one of the first two instances has moved.
"""

from collections.abc import Iterable, Iterator

from holdfast.core.placement.guardrails import required_spreads
from holdfast.core.records.index import placement_values
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.stored_service import StoredService
from holdfast.inputs.problems import Problem
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.breach import Breach
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy


def spread_refusals(
    records: StoredService, new: ServiceSpec, policy: SitePolicy
) -> Iterator[Problem]:
    """Yield a problem for each rule on spread that a lower `count` in `new` would break."""
    guardrails = Guardrails.of(new, policy)  # The rules of the policy for this service's class.
    old_counts = {spec.type: spec.count for spec in records.service.pods}
    for spec in new.pods:
        if 0 < spec.count < old_counts.get(spec.type, 0):
            yield from _refusals_of_pod(records, spec, guardrails)


def _refusals_of_pod(
    records: StoredService, spec: PodSpec, guardrails: Guardrails
) -> Iterator[Problem]:
    """Yield the problems of one pod type. `spec` has its new, lower count."""
    all_reservations = []
    staying_reservations = []
    for pod in records.pods.values():
        if pod.type == spec.type and pod.reservation is not None:
            all_reservations.append(pod.reservation)
            if pod.index < spec.count:
                staying_reservations.append(pod.reservation)
    # An instance that is not placed yet will get an agent that adds to the spread.
    unplaced = spec.count - len(staying_reservations)

    # For example, the field is the zone, and 2 different values of it are required.
    for rule, field, required in required_spreads(guardrails, spec):
        before = _count_distinct(all_reservations, field)
        after = _count_distinct(staying_reservations, field) + unplaced
        loses_spread = after < required and after < before
        # With fewer instances than required agents or zones, no move helps, so nothing is refused
        # here.
        could_be_mended_by_move = required <= spec.count
        if loses_spread and could_be_mended_by_move:
            unit = "agents" if field == "hostname" else "zones"
            text = (
                f"class {guardrails.class_name} requires {required} {unit}, but the instances that"
                f" stay have {after}. Move one of them first: `holdfast pod move`"
            )
            yield Problem(0, f"pods.{spec.type}.count", str(Breach(rule, text)))


def _count_distinct(reservations: Iterable[Reservation], field: str) -> int:
    """Return how many different values the agents have in the field, which is hostname or zone."""
    values: set[str] = set()
    for reservation in reservations:
        values.update(placement_values(reservation, field))
    return len(values)
