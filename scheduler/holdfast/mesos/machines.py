"""The agents that the master knows, with their state and their free resources (GET_AGENTS)."""

from collections.abc import Container, Iterator
from dataclasses import dataclass
from enum import StrEnum

from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory, ask_operator
from holdfast.mesos.messages import RESOURCE_ID, Json, Offer
from holdfast.mesos.parse import parse_resource
from holdfast.mesos.room import free_of


class AgentState(StrEnum):
    """The state of an agent. An operator has DEACTIVATED it, or it has lost its connection and is
    DISCONNECTED; a new master has not heard from one that is RECOVERING. The master lists none that
    is UNREACHABLE, and without its answer the state is UNKNOWN."""

    ACTIVE = "active"
    DRAINING = "draining"
    DRAINED = "drained"
    DEACTIVATED = "deactivated"
    DISCONNECTED = "disconnected"
    RECOVERING = "recovering"
    UNREACHABLE = "unreachable"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Machine:
    """An agent; `free` is what it could offer for new reservations. `reserved` has the ids of the
    reservations that hold CPUs there."""

    state: AgentState
    free: Offer
    reserved: frozenset[str] = frozenset()


def ask_machines(access: Access, master_url: str | None) -> tuple[Machine, ...]:
    """Ask the master once. Raises NoInventory."""
    with access.session(master_url) as session:
        known = ask_operator(session, master_url, "GET_AGENTS", _machine)
    try:
        return (*known.pop("agents", ()), *parse_machines(known))
    except (KeyError, TypeError, ValueError) as error:
        raise NoInventory(f"cannot parse the answer of {master_url}: {error!r}") from error


@dataclass(frozen=True, slots=True)
class ListedAgent:
    """A registered agent. `resource_ids` are the labels of its reservations, if it is new."""

    id: str
    registration: str
    """Differs each time that the agent registers."""
    is_deactivated: bool
    resource_ids: frozenset[str]


def ask_agents(access: Access, master_url: str | None, known: Container[str]) -> list[ListedAgent]:
    """Return the registered agents. `known` are former `registration`s. Raises NoInventory."""

    def listed(agent: Json) -> ListedAgent:
        id_ = agent["agent_info"]["id"]["value"]
        registration = f"{id_} {agent.get('reregistered_time')}"
        resources = () if registration in known else agent.get("total_resources", ())
        reserved = (parse_resource(each) for each in resources if each.get("reservations"))
        labels = (each.labels.get(RESOURCE_ID) for each in reserved)
        is_deactivated = _state(agent) is AgentState.DEACTIVATED
        return ListedAgent(id_, registration, is_deactivated, frozenset(filter(None, labels)))

    with access.session(master_url) as session:
        answer = ask_operator(session, master_url, "GET_AGENTS", listed)
    return list(answer.get("agents", ()))


def parse_machines(known: Json) -> Iterator[Machine]:
    """Parse `get_agents`. Raises KeyError, TypeError or ValueError."""
    yield from map(_machine, known.get("agents", []))
    for info in known.get("recovered_agents", []):
        yield Machine(AgentState.RECOVERING, free_of({"agent_info": info}))


def _machine(agent: Json) -> Machine:
    cpus = (each for each in agent.get("total_resources", ()) if each["name"] == "cpus")
    ids = (parse_resource(each).labels.get(RESOURCE_ID) for each in cpus)
    return Machine(_state(agent), free_of(agent), frozenset(filter(None, ids)))


def _state(agent: Json) -> AgentState:
    drain = agent.get("drain_info", {}).get("state")
    if drain in ("DRAINING", "DRAINED"):
        return AgentState[drain]
    if agent.get("deactivated"):
        return AgentState.DEACTIVATED
    return AgentState.ACTIVE if agent.get("active", True) else AgentState.DISCONNECTED
