"""Reads the reservations and tasks of one Mesos agent, for an adoption.

An adoption takes over another scheduler's instance: it stops the instance's tasks, and gives its
reservations Holdfast's labels. The core verifies each of these steps with the state read here.
The master applies a change of a reservation before the agent does, so both are asked.
"""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlsplit

import requests

from holdfast.adoption.errors import NoAnswer
from holdfast.core.records.survey import OldAgent, OldTask
from holdfast.core.records.task_records import DEAD_STATES
from holdfast.http_session import ask
from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi
from holdfast.mesos.messages import Json, Resource, TaskState
from holdfast.mesos.parse import parse_domain, parse_resource, parse_task_status, parse_version
from holdfast.mesos.scalars import scalar_text
from holdfast.mesos.stream import connection_problem

TIMEOUT_SECONDS = 5.0
"""The time limit of each GET request."""

MAX_RESPONSE_BYTES = 64 << 20
"""The size limit of each response to a GET request."""


def ask_agent(access: Access, agent_access: Access, master_url: str, agent_id: str) -> OldAgent:
    """Return the agent's state, from the master's `/slaves` and from the agent's own API.

    `access` has the credentials for the master, and `agent_access` those for agents.
    Raises NoAnswer (this package's, or that of `AgentApi`) if a request fails, and LookupError or
    ValueError if a response has an unexpected form.
    """
    with access.session(master_url) as session:
        listing = get_json(session, f"{master_url}/slaves?slave_id={quote(agent_id)}", "the master")
    matches = [agent for agent in listing["slaves"] if agent["id"] == agent_id]
    if not matches:
        raise NoAnswer(f"the master has no contact with agent {agent_id}")
    (at_master,) = matches

    address = at_master["pid"].rpartition("@")[2]  # a pid has the form slave(1)@IP:PORT
    agent_url = f"{urlsplit(master_url).scheme}://{address}"
    with agent_access.session(agent_url) as session:
        at_agent = get_json(session, f"{agent_url}/state", f"agent {at_master['hostname']}")
        tasks = AgentApi(session, agent_url).call("GET_TASKS", None)
    if at_agent["id"] != agent_id:
        raise NoAnswer(f"agent {at_master['hostname']} has another id now")

    region, zone = parse_domain(at_master.get("domain"))
    return OldAgent(
        hostname=at_master["hostname"],
        ip=urlsplit(agent_url).hostname or "",
        version=parse_version(at_agent["version"]),
        resources=_dynamic_reservations(at_agent),
        at_master=_dynamic_reservations(at_master),
        tasks=tuple(_live_tasks(tasks)),
        region=region,
        zone=zone,
        attributes={
            name: (_attribute_as_in_offers(value),)
            for name, value in at_master["attributes"].items()
        },
    )


def get_json(session: requests.Session, url: str, peer: str) -> Any:
    """GET the URL and return its JSON. Raises NoAnswer, whose message names the `peer`."""
    try:
        response = ask(session, "GET", url, TIMEOUT_SECONDS, MAX_RESPONSE_BYTES)
    except requests.RequestException as error:
        raise NoAnswer(f"{peer} does not answer: {connection_problem(error)}") from error
    if response.status != 200:
        remedy = ". See --agent-auth-file" if response.status == 401 else ""
        raise NoAnswer(f"{peer} answers with HTTP {response.status}{remedy}")
    return json.loads(response.body)


def _attribute_as_in_offers(value: str | float) -> str:
    """Return an agent attribute as the text that Holdfast gets from an offer.

    Placement constraints compare these texts. For `rack:1`, the text must be "1" and not "1.0".
    """
    if isinstance(value, str):
        return value.replace(", ", ",")
    return scalar_text(value)


def _dynamic_reservations(agent: Json) -> tuple[Resource, ...]:
    """Return the dynamically reserved resources of all roles in an agent's state."""
    reserved = []
    for resources_of_role in agent["reserved_resources_full"].values():
        for message in resources_of_role:
            resource = parse_resource(message)
            if not resource.is_static:
                reserved.append(resource)
    return tuple(reserved)


def _live_tasks(response: Json) -> Iterator[OldTask]:
    """Yield the tasks of a GET_TASKS response that have not ended."""
    for group in ("pending_tasks", "queued_tasks", "launched_tasks"):
        for task in response.get(group, ()):
            if task["state"] not in DEAD_STATES:
                yield _parse_task(task)


def _parse_task(task: Json) -> OldTask:
    """Parse a task. It is ready if it runs, is not unhealthy, and passes its command check."""
    is_ready, container_ip = False, None
    if task.get("statuses"):
        status_message = task["statuses"][-1]
        status = parse_task_status(status_message)
        container_ip = status.container_ip
        is_ready = task["state"] == TaskState.RUNNING and status.healthy is not False
        # Marathon also has checks by HTTP and TCP, which have no exit code.
        has_command_check = "command" in status_message.get("check_status", ())
        if has_command_check and status.check_exit_code != 0:
            is_ready = False
    labels = tuple(parse_resource(resource).labels for resource in task.get("resources", ()))
    return OldTask(task["task_id"]["value"], labels, is_ready, container_ip)
