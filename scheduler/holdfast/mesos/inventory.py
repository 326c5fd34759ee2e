"""Asks the leading master which reservations and tasks exist (GET_STATE).

https://mesos.apache.org/documentation/latest/operator-http-api/#get_state
"""

import json
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import Any

import requests

from holdfast.http_session import CONNECT_SECONDS, Login
from holdfast.mesos.access import Access, leader_at
from holdfast.mesos.large_answer import parse_answer
from holdfast.mesos.messages import Held, Json
from holdfast.mesos.parse import parse_resource
from holdfast.mesos.room import Room, parse_room
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import connection_problem

ANSWER_SECONDS = 20.0
MOST_OF_A_REASON = 200
PIECE_BYTES = 1 << 16


class NoInventory(Exception):
    """The master did not answer; the text says why. `status` is the HTTP status, if there is
    one.
    """

    def __init__(self, reason: str, status: int | None = None) -> None:
        super().__init__(reason)
        self.status = status


@dataclass(frozen=True, slots=True)
class Running:
    """A task or an executor; `since` is in seconds since the epoch, if known.

    `volumes` are the ids of the persistent volumes that it holds. Of an `unreachable` task the
    master has heard nothing since it lost the agent.
    """

    kind: str
    id: str
    framework_id: str
    agent_id: str
    hostname: str
    roles: frozenset[str]
    since: float | None = None
    volumes: frozenset[str] = frozenset()
    unreachable: bool = False


@dataclass(frozen=True, slots=True)
class Inventory:
    """Reservations and tasks; `silent` has the hostnames of agents that have not yet registered
    with this master.

    `room` is what the agents have left.
    """

    held: tuple[Held, ...]
    running: tuple[Running, ...]
    agents: frozenset[str]
    silent: tuple[str, ...]
    room: Room


def ask_master(access: Access, master_url: str | None, roles: Collection[str]) -> Inventory:
    """Ask the master once. Raises NoInventory."""
    with access.session(master_url) as session:
        state = ask_operator(session, master_url, "GET_STATE")
    try:
        return parse_state(state, frozenset(roles))
    except (KeyError, TypeError, ValueError) as error:
        raise NoInventory(f"cannot parse the answer of {master_url}: {error!r}") from error


def ask_operator(
    session: requests.Session,
    master_url: str | None,
    kind: str,
    of_agent: Callable[[Json], object] = lambda agent: agent,
) -> Json:
    """Return the master's answer to an operator API call without parameters. Raises NoInventory.

    Each agent in it is replaced with the result of `of_agent` as soon as it is read.
    """
    if master_url is None:
        raise NoInventory("not connected to a Mesos master at the moment")
    url = f"{master_url}/api/v1"
    try:
        answer = _post(session, url, kind)
        leader = leader_at(master_url, answer.headers.get("Location", ""))
        if answer.status_code == 307 and leader is not None:
            answer.close()
            login = session.auth.at(leader) if isinstance(session.auth, Login) else None
            answer = _post(session, f"{leader}/api/v1", kind, login)
        if answer.status_code != 200:
            text = answer.text.strip()[:MOST_OF_A_REASON] or answer.reason
            why = f"{master_url} refused the request: HTTP {answer.status_code}, {text}"
            raise NoInventory(why, answer.status_code)
        with answer:
            body: Json = parse_answer(answer.iter_content(PIECE_BYTES), of_agent)[kind.lower()]
        return body
    except LoginRefused as error:
        raise NoInventory(str(error), 401) from error
    except json.JSONDecodeError as error:
        raise NoInventory(f"{master_url} did not answer with JSON") from error
    except requests.RequestException as error:
        raise NoInventory(f"{master_url} does not answer: {connection_problem(error)}") from error
    except (KeyError, TypeError, ValueError) as error:
        raise NoInventory(f"cannot parse the answer of {master_url}: {error!r}") from error


def _post(
    session: requests.Session, url: str, kind: str, login: Login | None = None
) -> requests.Response:
    call: Json = {"type": kind, **({kind.lower(): {}} if kind == "GET_METRICS" else {})}
    return session.post(
        url,
        auth=login,
        json=call,
        headers={"Accept": "application/json"},
        timeout=(CONNECT_SECONDS, ANSWER_SECONDS),
        allow_redirects=False,
        stream=True,
    )


def parse_state(state: Json, roles: frozenset[str]) -> Inventory:
    """Parse the answer to GET_STATE. Raises KeyError, TypeError or ValueError."""
    known = state.get("get_agents", {})
    agents = known.get("agents", [])
    hosts = {a["agent_info"]["id"]["value"]: a["agent_info"]["hostname"] for a in agents}
    held = []
    for agent in agents:
        agent_id = agent["agent_info"]["id"]["value"]
        for resource in map(parse_resource, agent.get("total_resources", [])):
            if resource.role in roles and not resource.is_static:
                held.append(Held(agent_id, hosts[agent_id], resource))
    return Inventory(
        tuple(held),
        tuple(_running(state, hosts)),
        frozenset(hosts),
        tuple(sorted(one["hostname"] for one in known.get("recovered_agents", []))),
        parse_room(known),
    )


def _running(state: Json, hosts: dict[str, str]) -> Iterator[Running]:
    tasks = state.get("get_tasks", {})
    for task in [*tasks.get("tasks", []), *tasks.get("unreachable_tasks", [])]:
        times = [one["timestamp"] for one in task.get("statuses", []) if "timestamp" in one]
        yield _one("task", task["task_id"]["value"], task, hosts, min(times, default=None))
    for executor in state.get("get_executors", {}).get("executors", []):
        info = executor["executor_info"]
        merged = {**info, "agent_id": executor["agent_id"]}
        yield _one("executor", info["executor_id"]["value"], merged, hosts, None)


def _one(kind: str, id_: str, body: Any, hosts: dict[str, str], since: float | None) -> Running:
    agent_id = body["agent_id"]["value"]
    resources = [parse_resource(each) for each in body.get("resources", [])]
    return Running(
        kind=kind,
        id=id_,
        framework_id=body["framework_id"]["value"],
        agent_id=agent_id,
        hostname=hosts.get(agent_id, agent_id),
        roles=frozenset(resource.role for resource in resources if resource.role),
        since=since,
        volumes=frozenset(each.persistence_id for each in resources if each.persistence_id),
        unreachable=agent_id not in hosts,
    )
