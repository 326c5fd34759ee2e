"""Asks one agent, and the master about it, which reservations and tasks it has."""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlsplit

import requests

from holdfast.adoption.errors import NoAnswer
from holdfast.core.records.pods import DEAD
from holdfast.core.records.survey import OldAgent, OldTask
from holdfast.http_session import ask
from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi
from holdfast.mesos.messages import Json, Resource, TaskState
from holdfast.mesos.parse import parse_domain, parse_resource, parse_task_status, parse_version
from holdfast.mesos.scalars import scalar_text
from holdfast.mesos.stream import connection_problem

ANSWER_SECONDS = 5.0
MOST_BYTES = 64 << 20


def ask_agent(access: Access, agent_access: Access, master_url: str, agent_id: str) -> OldAgent:
    """Raises NoAnswer, also that of `AgentApi`; for a strange answer LookupError or ValueError."""
    with access.session(master_url) as session:
        known = get(session, f"{master_url}/slaves?slave_id={quote(agent_id)}", "the master")
    if not (found := [each for each in known["slaves"] if each["id"] == agent_id]):
        raise NoAnswer(f"the master has no contact with agent {agent_id}")
    (listed,) = found
    address = listed["pid"].rpartition("@")[2]
    url = f"{urlsplit(master_url).scheme}://{address}"
    with agent_access.session(url) as session:
        state = get(session, f"{url}/state", f"agent {listed['hostname']}")
        tasks = AgentApi(session, url).call("GET_TASKS", None)
    if state["id"] != agent_id:
        raise NoAnswer(f"agent {listed['hostname']} has another id now")
    return OldAgent(
        listed["hostname"],
        urlsplit(url).hostname or "",
        parse_version(state["version"]),
        _reserved(state),
        _reserved(listed),
        tuple(_tasks(tasks)),
        *parse_domain(listed.get("domain")),
        {name: (_as_offered(value),) for name, value in listed["attributes"].items()},
    )


def get(session: requests.Session, url: str, who: str) -> Any:
    try:
        answer = ask(session, "GET", url, ANSWER_SECONDS, MOST_BYTES)
    except requests.RequestException as error:
        raise NoAnswer(f"{who} does not answer: {connection_problem(error)}") from error
    if answer.status != 200:
        remedy = ". See --agent-auth-file" if answer.status == 401 else ""
        raise NoAnswer(f"{who} answers with HTTP {answer.status}{remedy}")
    return json.loads(answer.body)


def _as_offered(attribute: str | float) -> str:
    """Placement compares it with those of offers, where `rack:1` is not 1.0."""
    return attribute.replace(", ", ",") if isinstance(attribute, str) else scalar_text(attribute)


def _reserved(agent: Json) -> tuple[Resource, ...]:
    every = (each for of_role in agent["reserved_resources_full"].values() for each in of_role)
    return tuple(each for each in map(parse_resource, every) if not each.is_static)


def _tasks(answer: Json) -> Iterator[OldTask]:
    for kind in ("pending_tasks", "queued_tasks", "launched_tasks"):
        for task in (each for each in answer.get(kind, ()) if each["state"] not in DEAD):
            last = parse_task_status(task["statuses"][-1]) if task.get("statuses") else None
            ready = last is not None and last.healthy is not False
            ready = ready and task["state"] == TaskState.RUNNING
            # Marathon also has checks by HTTP and TCP, which have no exit code.
            if last is not None and "command" in task["statuses"][-1].get("check_status", ()):
                ready = ready and last.check_exit_code == 0
            labels = tuple(parse_resource(each).labels for each in task.get("resources", ()))
            ip = last.container_ip if last else None
            yield OldTask(task["task_id"]["value"], labels, ready, ip)
