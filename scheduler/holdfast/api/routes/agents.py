"""Route for the machines: what is on each, its room, and what would be down without it."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, TypedDict

from fastapi import Query, Response

from holdfast.api.answers import Example, documented, need, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.drain_order import serving_in, told_of
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.hosts import ask_for_machines, reservations, with_disconnected
from holdfast.api.routes.maintenance import OutageBody, maintenance_body, outage_bodies
from holdfast.api.routes.volume_list import volumes_body
from holdfast.api.server.paging import (
    Page,
    Paged,
    counted,
)
from holdfast.core.disruption.outage import ServingInstances
from holdfast.core.progress.evacuations import moves_using_host
from holdfast.core.view import View
from holdfast.mesos.machines import AgentState, Machine

router = new_router("maintenance")


class RoomBody(TypedDict):
    """What is neither reserved nor used, so that a new instance or a larger volume can have it."""

    cpus: Annotated[float, Example(1.5)]
    mem_mb: Annotated[float, Example(2048.0)]
    disk_mb: Annotated[float, Example(20480.0)]


class AgentVolumeBody(TypedDict):
    """`state` and `used_as_of` are those of `/v1/volumes`. `used_mb` is null if it is not known."""

    id: Annotated[str, Example("e19fd42d8f5b49b0")]
    instance: Annotated[str | None, Example("hello-0")]
    path: Annotated[str | None, Example("data")]
    state: Annotated[str, Example("in-use")]
    size_mb: Annotated[float, Example(512.0)]
    used_mb: Annotated[float | None, Example(470.0)]
    used_as_of: Annotated[float | None, Example(1700000000.0)]


class WithoutBody(TypedDict):
    """What happens if the host goes down now: the instances in `down` stop serving."""

    down: Annotated[list[str], Example(["hello-0"])]
    service_down: Annotated[bool, Example(True)]
    outages: list[OutageBody]
    text: Annotated[
        str, Example("the service would be down: hello-0 is the only instance of hello")
    ]


class AgentBody(TypedDict):
    """`state` is `active`, `draining`, `drained`, `deactivated`, `disconnected`, `recovering`,
    `unreachable` or `unknown`. `maintenance` is null, `stopping` or `stopped` (maintenance mode),
    `emptying` or `emptied` (by moves), or `scheduled` or `refused` (the answer to the schedule of
    Mesos). `room` is null unless the agent is active.
    """

    host: Annotated[str, Example("10.0.0.7")]
    id: Annotated[str, Example("5d8b-S3")]
    zone: Annotated[str | None, Example("zone-a")]
    region: Annotated[str | None, Example("west")]
    state: Annotated[str, Example("active")]
    maintenance: Annotated[str | None, Example("scheduled")]
    room: RoomBody | None
    instances: Annotated[list[str], Example(["hello-0"])]
    volumes: list[AgentVolumeBody]
    without_it: WithoutBody


class AgentsBody(TypedDict):
    """`master_error` says why the master did not answer: then only the agents in the records are
    listed. With many services, an instance has the name of its service in front: `db: node-0`.
    """

    agents: list[AgentBody]
    master_error: Annotated[str | None, Example("not connected to a Mesos master at the moment")]


Host = Annotated[str | None, Query(description="Only this host, or the agent with this id.")]


@router.get("/agents", responses=documented(ok(AgentsBody), 400, 404))
async def list_agents(context: Current, own: OwnAnswer, page: Paged, host: Host = None) -> Response:
    """List the agents: what of the service is on each, its room, and what would be down without
    it."""
    if own is not None:
        return own
    machines, error = await ask_for_machines(context)
    return await context.computed(lambda: _listed(context, machines, error, host, page))


def _listed(
    context: Context,
    machines: Sequence[Machine] | None,
    error: str | None,
    host: str | None,
    page: Page,
) -> Response:
    agents = agent_bodies(with_disconnected(context.views, machines), machines)
    if host:
        if error is None:
            need("agent", host, {each[key] for each in agents for key in ("host", "id")})
        agents = [each for each in agents if host in (each["host"], each["id"])]
    agents = [a for a in agents if page.admits(a["instances"], a["host"], a["zone"], a["state"])]
    body: AgentsBody = {"agents": list(page.first_by(_rank, agents)), "master_error": error}
    return counted(body, len(agents))


def _rank(agent: AgentBody) -> tuple[bool, bool]:
    """Agents with something of the service come first, and of those the ones out of order."""
    is_unused = not (agent["instances"] or agent["volumes"])
    return is_unused, agent["state"] == AgentState.ACTIVE and not agent["maintenance"]


def agent_bodies(views: Mapping[str, View], machines: Sequence[Machine] | None) -> list[AgentBody]:
    """Return the agents of the master and of the records, by zone and host. `machines` is None
    without an answer of the master."""
    roles = {view.service.role for view in views.values()}
    roles |= {pod.pre_reserved_role for view in views.values() for pod in view.service.pods}
    agents = {each.free.agent_id: _of_master(each, roles) for each in machines or ()}
    on_host: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for service, view in views.items():
        unlisted = AgentState.UNKNOWN if machines is None else AgentState.UNREACHABLE
        for found in _of_records(view, unlisted):
            agents.setdefault(found["id"], found)
        for pod in sorted(view.pods.values(), key=lambda pod: (pod.type, pod.index)):
            if pod.reservation is not None:
                agents[pod.reservation.agent_id]["instances"].append(told_of(service, pod.name))
                on_host[pod.reservation.hostname][service].append(pod.name)
        for agent_id, volume in _volumes(service, view):
            agents[agent_id]["volumes"].append(volume)
    serving = {service: serving_in(view) for service, view in views.items()}
    maintenance = _maintenance(views)
    moving = {service: view for service, view in views.items() if view.moves}
    for agent in agents.values():
        agent["maintenance"] = maintenance.get(agent["host"])
        moves = [
            told_of(service, text)
            for service, view in moving.items()
            for _, text in moves_using_host(view, agent["host"])
        ]
        agent["without_it"] = _without(serving, on_host[agent["host"]], moves)
    return sorted(agents.values(), key=lambda each: (each["zone"] or "", each["host"], each["id"]))


def _agent(
    id_: str, host: str, state: AgentState, zone: str | None = None, region: str | None = None
) -> AgentBody:
    return {
        "host": host,
        "id": id_,
        "zone": zone,
        "region": region,
        "state": state.value,
        "maintenance": None,
        "room": None,
        "instances": [],
        "volumes": [],
        "without_it": _without({}, {}, ()),
    }


def _of_master(machine: Machine, roles: set[str]) -> AgentBody:
    free = machine.free
    agent = _agent(free.agent_id, free.hostname, machine.state, free.zone, free.region)

    def left(name: str) -> float:
        ours = (each for each in free.resources if each.role is None or each.role in roles)
        return round(sum((each.amount for each in ours if each.name == name), 0.0), 3)

    if machine.state is AgentState.ACTIVE:
        agent["room"] = {"cpus": left("cpus"), "mem_mb": left("mem"), "disk_mb": left("disk")}
    return agent


def _of_records(view: View, unlisted: AgentState) -> Iterator[AgentBody]:
    def state(agent_id: str) -> AgentState:
        return AgentState.UNREACHABLE if agent_id in view.unreachable_agents else unlisted

    for held in reservations(view):
        yield _agent(held.agent_id, held.hostname, state(held.agent_id), held.zone, held.region)
    for item in view.quarantined.values():
        yield _agent(item.agent_id, item.hostname, state(item.agent_id))
    for host in (duplicate.host for duplicate in view.duplicates.values()):
        yield _agent(host.agent_id, host.hostname, state(host.agent_id))


def _volumes(service: str, view: View) -> Iterator[tuple[str, AgentVolumeBody]]:
    """Yield each volume with the id of its agent. A replicated one is on none."""
    where = {item.id: item.agent_id for item in view.quarantined.values()}
    where |= {each.id: each.host.agent_id for each in view.duplicates.values()}
    where |= {volume.id: held.agent_id for held in reservations(view) for volume in held.volumes}
    for each in (each for each in volumes_body(view, view.taken_at) if "replicated" not in each):
        volume: AgentVolumeBody = {
            "id": each["id"],
            "instance": told_of(service, each["pod"] or "") or None,
            "path": each["path"],
            "state": each["state"],
            "size_mb": each["size"],
            "used_mb": each["used"],
            "used_as_of": each.get("used_as_of"),
        }
        yield where[each["id"]], volume


def _maintenance(views: Mapping[str, View]) -> dict[str, str]:
    """Return the kind of maintenance by host. One service that refuses a window is enough."""
    body = maintenance_body(views)
    found = {window["host"]: "scheduled" for window in body["windows"]}
    found |= {window["host"]: "refused" for window in body["windows"] if not window["accepted"]}
    found |= {h["host"]: "stopping" if h["running"] else "stopped" for h in body["hosts"]}
    emptied = body["evacuations"]
    return found | {h["host"]: "emptying" if h["waits_for"] else "emptied" for h in emptied}


def _without(
    serving: Mapping[str, ServingInstances], there: Mapping[str, list[str]], moves: Sequence[str]
) -> WithoutBody:
    down = [
        told_of(service, name)
        for service, names in there.items()
        for of_type in serving[service].serving_among(names).values()
        for name in of_type
    ]
    outages = outage_bodies({name: serving[name].outages_without(of) for name, of in there.items()})
    service_down = any(each["service_down"] for each in outages)
    text = "; ".join(each["text"] for each in outages if each["service_down"] == service_down)
    if service_down:
        text = f"{'the' if '' in there else 'a'} service would be down: {text}"
    elif not text:
        text = "the other instances serve" if down else "nothing that serves is there"
    lesser = (each["text"] for each in outages if each["service_down"] != service_down)
    if also := "; ".join((*lesser, *moves)):
        text += f". Also, {also}"
    return {"down": down, "service_down": service_down, "outages": outages, "text": text}
