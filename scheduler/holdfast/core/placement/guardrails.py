"""Applies the operator's policy to a new place of an instance. No order overrules it."""

from collections.abc import Iterable, Iterator

from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.index import Peers, Place, values_at
from holdfast.core.records.pods import Reservation, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.service.model import PodSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.definition import of_stores
from holdfast.service.policy.guardrails import Guardrails


def forbidden_location(
    rails: Guardrails, region: str | None, volumes: Iterable[Volume | ReplicatedVolume] = ()
) -> Breach | None:
    """Return why no data may come to an agent of that region, or to the `volumes` that exist there.

    Every place that an instance gets is judged here. An agent without a region is refused if the
    class has `regions`, and every agent is refused while the class is unknown.
    """
    return forbidden_plain(rails, volumes) or rails.region(region)


def forbidden_place(rails: Guardrails, spec: PodSpec, at: Place, peers: Peers) -> Refusal | None:
    """Return why the instance must not begin to keep data there; `peers` are the others."""
    if not rails.applies:
        return None
    breach = (
        forbidden_location(rails, at.region)
        or forbidden_anywhere(rails, spec)
        or _crowds(rails, spec, at, peers)
    )
    return as_refusal(breach) if breach else None


def forbidden_reservation(rails: Guardrails, held: Reservation) -> Breach | None:
    """Return why no data may come to these volumes, which exist already."""
    return forbidden_location(rails, held.region, held.volumes)


def forbidden_plain(
    rails: Guardrails, volumes: Iterable[Volume | ReplicatedVolume]
) -> Breach | None:
    """Return the breach if one of them lacks the encryption that is required."""
    if rails.rules.encryption_at_rest and any(each.encryption is None for each in volumes):
        text = f"class {rails.class_name} requires encryption, which the volume there lacks"
        return Breach(Rule.ENCRYPTION_AT_REST, text)
    return None


def as_refusal(breach: Breach) -> Refusal:
    return Refusal(f"guardrail {breach.rule}", breach.message)


def no_new_volumes(rails: Guardrails, spec: PodSpec) -> Breach | None:
    """Return why no instance of the pod gets new volumes, on whichever agent."""
    return rails.unknown or next(of_stores(rails, spec), None)


def forbidden_anywhere(rails: Guardrails, spec: PodSpec) -> Breach | None:
    """Return why no instance of the pod gets a new place, on whichever agent.

    Replicated volumes are judged when they are created: a failover leaves them where they are.
    """
    if not spec.data_outlives_agent:
        return no_new_volumes(rails, spec)
    drivers = (each for each in of_stores(rails, spec) if each.rule is Rule.VOLUME_DRIVERS)
    return rails.unknown or next(drivers, None)


def spreads(rails: Guardrails, spec: PodSpec) -> Iterator[tuple[Rule, str, int]]:
    """Yield over how many values of which field the instances of the pod must be spread."""
    rules = rails.rules
    for rule, field, least in (
        (Rule.MIN_COPIES, "hostname", rules.min_copies),
        (Rule.MIN_ZONES, "@zone", rules.min_zones),
    ):
        if least and spec.volumes:
            yield rule, field, least


def _crowds(rails: Guardrails, spec: PodSpec, at: Place, peers: Peers) -> Breach | None:
    """Until the others are spread far enough, only an agent fits that adds to that."""
    for rule, field, least in spreads(rails, spec):
        used, own = peers.counts(field), values_at(at, field)
        if len(used) < least and all(value in used for value in own):
            within, kind = ("on", "agent") if field == "hostname" else ("in", "zone")
            there = f"{kind} {own[0]} has one already" if own else "the agent has no zone"
            asked = f"class {rails.class_name} requires instances {within} {least} {kind}s"
            return Breach(rule, f"{asked}, and {there}")
    return None
