"""What agents have left for new reservations, as the master's GET_STATE tells."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from holdfast.mesos.messages import Json, Offer, Resource
from holdfast.mesos.parse import parse_attributes, parse_domain, parse_resource


@dataclass(frozen=True, slots=True)
class Room:
    """What each of the `agents` could offer. `unknown` says why there may be more than these."""

    agents: tuple[Offer, ...] = ()
    unknown: str = ""


def parse_room(known: Json) -> Room:
    """Parse `get_agents`. Raises KeyError, TypeError or ValueError."""
    silent = sorted(each["hostname"] for each in known.get("recovered_agents", []))
    return Room(
        tuple(
            free_of(agent)
            for agent in known.get("agents", [])
            if agent.get("active", True) and not agent.get("deactivated")
        ),
        f"a new Mesos master has not heard from {', '.join(silent)} yet" if silent else "",
    )


def free_of(agent: Json) -> Offer:
    """Return what one of the master's agents could offer."""
    info = agent["agent_info"]
    region, zone = parse_domain(info.get("domain"))
    total, used = (
        [each for each in map(parse_resource, agent.get(key, [])) if _is_unreserved(each)]
        for key in ("total_resources", "allocated_resources")
    )
    return Offer(
        id="",
        agent_id=info["id"]["value"],
        hostname=info["hostname"],
        ip=info["hostname"],
        role="",
        region=region,
        zone=zone,
        attributes=parse_attributes(info.get("attributes", ())),
        resources=tuple(_less(each, used) for each in total),
    )


def _is_unreserved(resource: Resource) -> bool:
    """What the agent's own settings reserve can still be had, by that role."""
    is_free = resource.role is None or resource.is_static
    return is_free and not resource.persistence_id and "revocable" not in resource.raw


def _less(total: Resource, used: Iterable[Resource]) -> Resource:
    for each in used:
        if (each.name, each.role, each.source) == (total.name, total.role, total.source):
            ranges = total.ranges
            for taken in each.ranges:
                ranges = tuple(_without(ranges, *taken))
            total = replace(total, amount=max(0.0, total.amount - each.amount), ranges=ranges)
    return total


def _without(ranges: Iterable[tuple[int, int]], low: int, high: int) -> Iterator[tuple[int, int]]:
    for begin, end in ranges:
        if begin < low:
            yield begin, min(end, low - 1)
        if end > high:
            yield max(begin, high + 1), end
