"""Checks whether the operator's site policy allows a pod instance to keep data on an agent.

The site policy (the file of `--policy`) gives a service a *data class*. The rules of the class are
the service's *guardrails*: the allowed regions and kinds of storage, required encryption, and the
least number of agents or zones with a copy. A `Breach` names the rule that would be broken.

All code that gives an instance a new location calls this module: the first placement, a move, a
restore, and the adoption of another scheduler's instance. No operator command overrides a breach.
Each check returns None if the policy allows the location.

The class is *unknown* while the scheduler cannot determine the service's rules. `rails.unknown` is
then the breach that says why, and is otherwise None.
"""

from collections.abc import Iterable, Iterator

from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.index import AgentLocation, PeerLocations, placement_values
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.service.model import PodSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.definition import of_stores
from holdfast.service.policy.guardrails import Guardrails


def location_breach(
    rails: Guardrails, region: str | None, volumes: Iterable[Volume | ReplicatedVolume] = ()
) -> Breach | None:
    """Return the breach if data may not go to an agent in the region, or into existing `volumes`.

    Every location that an instance gets passes this check. If the class lists regions, an agent
    without a region is refused. While the class is unknown, every agent is refused.
    """
    # `rails.region` returns the breach for a forbidden region, or None.
    return encryption_breach(rails, volumes) or rails.region(region)


def guardrail_refusal(
    rails: Guardrails, spec: PodSpec, agent: AgentLocation, peers: PeerLocations
) -> Refusal | None:
    """Return a refusal if an instance of the pod may not begin to keep data on the agent.

    `peers` are the locations of the other instances of the pod type.
    """
    if not rails.applies:  # the policy has no rules on this service's data
        return None
    breach = (
        location_breach(rails, agent.region)
        or breach_on_every_agent(rails, spec)
        or _spread_breach(rails, spec, agent, peers)
    )
    return as_refusal(breach) if breach else None


def reservation_breach(rails: Guardrails, reservation: Reservation) -> Breach | None:
    """Return the breach if data may not go into the existing volumes of the reservation."""
    return location_breach(rails, reservation.region, reservation.volumes)


def encryption_breach(
    rails: Guardrails, volumes: Iterable[Volume | ReplicatedVolume]
) -> Breach | None:
    """Return the breach if the class requires encryption, and one of the volumes is unencrypted."""
    if rails.rules.encryption_at_rest and any(volume.encryption is None for volume in volumes):
        text = f"class {rails.class_name} requires encryption, which the volume there lacks"
        return Breach(Rule.ENCRYPTION_AT_REST, text)
    return None


def as_refusal(breach: Breach) -> Refusal:
    """Return the breach as the refusal of an agent, in the form that `holdfast explain` shows."""
    return Refusal(f"guardrail {breach.rule}", breach.message)


def new_volumes_breach(rails: Guardrails, spec: PodSpec) -> Breach | None:
    """Return the breach if instances of the pod may not get new volumes on any agent.

    That is so if the class is unknown, or if the pod asks for storage that the class forbids.
    """
    if rails.unknown:
        return rails.unknown
    # `of_stores` yields a breach for each way of storing data that the class forbids the pod.
    storage_breaches = of_stores(rails, spec)
    return next(storage_breaches, None)


def breach_on_every_agent(rails: Guardrails, spec: PodSpec) -> Breach | None:
    """Return the breach if instances of the pod may not get a new reservation on any agent.

    Replicated volumes are images in Ceph, and stay there when the instance changes its agent. They
    are checked when they are created. So for such a pod only the drivers of external volumes count.
    """
    has_replicated_volumes = spec.data_outlives_agent
    if not has_replicated_volumes:
        return new_volumes_breach(rails, spec)
    if rails.unknown:
        return rails.unknown
    for breach in of_stores(rails, spec):
        if breach.rule is Rule.VOLUME_DRIVERS:
            return breach
    return None


def required_spreads(rails: Guardrails, spec: PodSpec) -> Iterator[tuple[Rule, str, int]]:
    """Yield each rule that spreads the pod's instances, its agent field, and its least count.

    For example, `(Rule.MIN_ZONES, "@zone", 2)` requires instances in two zones. These rules apply
    only to pods with local persistent volumes.
    """
    rules = rails.rules
    for rule, field, least_count in (
        (Rule.MIN_COPIES, "hostname", rules.min_copies),
        (Rule.MIN_ZONES, "@zone", rules.min_zones),
    ):
        if least_count and spec.volumes:
            yield rule, field, least_count


def _spread_breach(
    rails: Guardrails, spec: PodSpec, agent: AgentLocation, peers: PeerLocations
) -> Breach | None:
    """Return the breach if the peers cover too few hosts or zones, and the agent adds none."""
    for rule, field, least_count in required_spreads(rails, spec):
        covered_values = peers.count_by_value(field)
        agent_values = placement_values(agent, field)
        if len(covered_values) >= least_count:
            continue
        if any(value not in covered_values for value in agent_values):
            continue
        preposition, unit = ("on", "agent") if field == "hostname" else ("in", "zone")
        if agent_values:
            problem = f"{unit} {agent_values[0]} has one already"
        else:
            problem = "the agent has no zone"
        required = (
            f"class {rails.class_name} requires instances {preposition} {least_count} {unit}s"
        )
        return Breach(rule, f"{required}, and {problem}")
    return None
