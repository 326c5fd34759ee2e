"""Asks the leading master for all frameworks and reservations, whoever owns them.

https://mesos.apache.org/documentation/latest/operator-http-api/

Mesos silently omits what the caller's principal is not allowed to see. Its metrics count
everything, so the difference shows what is hidden.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory, ask_operator
from holdfast.mesos.messages import FrameworkSeen, Held, Json, Presence
from holdfast.mesos.parse import parse_resource

FRAMEWORKS = "frameworks (view_frameworks)"
RESERVATIONS = "reserved resources (view_roles)"
"""Things that a principal may not see, with the Mesos ACL that permits it."""

ELECTION_SECONDS = 5.0
"""Maximum seconds that the masters of a new cluster need to elect a leader."""

_COUNTED = ("cpus", "mem", "disk")
_LEAST = 0.001


def ask_presence(access: Access, master_url: str | None) -> Presence:
    """Ask the master, or the leader that it names. Raises NoInventory."""
    with access.session(master_url) as session:
        frameworks = ask_operator(session, master_url, "GET_FRAMEWORKS")
        agents = ask_operator(session, master_url, "GET_AGENTS")
        metrics = ask_operator(session, master_url, "GET_METRICS")
        master = ask_operator(session, master_url, "GET_MASTER")
        known = frameworks.get("frameworks", ())
        is_idle = any(not (one.get("connected") or one.get("allocated_resources")) for one in known)
        tasks = ask_operator(session, master_url, "GET_TASKS") if is_idle else {}
    try:
        return with_unreachable(parse_presence(frameworks, agents, metrics, master), tasks)
    except (KeyError, TypeError, ValueError) as error:
        raise NoInventory(f"cannot parse the answer of {master_url}: {error!r}") from error


def parse_presence(frameworks: Json, agents: Json, metrics: Json, master: Json) -> Presence:
    """Parse the answers to GET_FRAMEWORKS, GET_AGENTS, GET_METRICS and GET_MASTER.

    Raises KeyError, TypeError or ValueError.
    """
    known = [_framework(one, False) for one in frameworks.get("frameworks", ())]
    ended = [_framework(one, True) for one in frameworks.get("completed_frameworks", ())]
    counts = {one["name"]: float(one.get("value", 0.0)) for one in metrics["metrics"]}
    here = agents.get("agents", [])
    return Presence(
        frameworks=(*known, *ended),
        held=tuple(_held(here)),
        silent=tuple(sorted(one["hostname"] for one in agents.get("recovered_agents", ()))),
        hidden=tuple(_hidden(len(known), here, counts)),
        took_over=_took_over(master, counts["master/uptime_secs"]),
    )


def with_unreachable(presence: Presence, tasks: Json) -> Presence:
    """Add what the answer to GET_TASKS tells. Raises KeyError or TypeError."""
    away = {task["framework_id"]["value"] for task in tasks.get("unreachable_tasks", ())}
    frameworks = tuple(replace(one, away=one.id in away) for one in presence.frameworks)
    return replace(presence, frameworks=frameworks)


def _took_over(master: Json, uptime: float) -> float | None:
    """Return the seconds since the master took over, by its clock. A single master leads seconds
    after its start.
    """
    if "elected_time" not in master:
        return None
    waited = float(master["elected_time"]) - float(master["start_time"])
    return max(0.0, uptime - waited) if waited > ELECTION_SECONDS else None


def _framework(body: Json, completed: bool) -> FrameworkSeen:
    info = body["framework_info"]
    return FrameworkSeen(
        id=info["id"]["value"],
        name=info["name"],
        connected=body["connected"],
        completed=completed,
        busy=bool(body.get("allocated_resources")),
    )


def _held(agents: Iterable[Json]) -> Iterator[Held]:
    for agent in agents:
        info = agent["agent_info"]
        for resource in map(parse_resource, agent.get("total_resources", ())):
            if resource.role is not None and not resource.is_static:
                yield Held(info["id"]["value"], info["hostname"], resource)


def _hidden(frameworks: int, agents: Iterable[Json], counts: Mapping[str, float]) -> Iterator[str]:
    """Return what the metrics count but the answers omit."""
    there = counts["master/frameworks_connected"] + counts["master/frameworks_disconnected"]
    if frameworks < there:
        yield FRAMEWORKS
    told = dict.fromkeys(_COUNTED, 0.0)
    for agent in agents:
        for resource in agent.get("total_resources", ()):
            # Resources of providers and oversubscription are not counted.
            extra = "provider_id" in resource or "revocable" in resource
            if resource["name"] in told and not extra:
                told[resource["name"]] += float(resource["scalar"]["value"])
    if any(counts[f"master/{name}_total"] - told[name] > _LEAST for name in _COUNTED):
        yield RESERVATIONS
