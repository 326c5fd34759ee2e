"""Changes the labels of reservations (RESERVE_RESOURCES with `source`, in the operator API).

The master accepts the call before the agent has stored it, so its answer does not prove the change.
"""

from collections.abc import Iterable

import requests

from holdfast.http_session import ask
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import ANSWER_SECONDS, NoInventory, ask_operator
from holdfast.mesos.messages import Json
from holdfast.mesos.parse import parse_version
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import connection_problem
from holdfast.mesos.versions import RELABELLING, version_text

_REFUSALS = {
    403: "the master's ACLs must allow reserve_resources and unreserve_resources",
    409: (
        "the reservation is in use or has changed (HTTP 409). If that lasts, check that the ACLs"
        " view_frameworks and view_tasks let the scheduler see the task that uses it"
    ),
}


class NotRelabelled(Exception):
    """A call has failed. With `no_effect` it is certain that no label and no offer has changed."""

    def __init__(self, reason: str, no_effect: bool) -> None:
        super().__init__(reason)
        self.no_effect = no_effect


def relabel(access: Access, master_url: str, agent_id: str, calls: Iterable[Json]) -> None:
    """Send calls of `operations.relabel`. Raises NotRelabelled at the first one that fails."""
    with access.session(master_url) as session:
        _require_versions(session, master_url, agent_id)
        send_calls(session, master_url, calls)


def send_calls(session: requests.Session, master_url: str, calls: Iterable[Json]) -> None:
    """Do the same without a look at the versions."""
    for sent, call in enumerate(calls):
        try:
            answer = ask(session, "POST", f"{master_url}/api/v1", ANSWER_SECONDS, json=call)
        except LoginRefused as error:
            raise NotRelabelled(str(error), not sent) from error
        except requests.RequestException as error:
            why = f"the master does not answer: {connection_problem(error)}"
            raise NotRelabelled(why, False) from error
        if answer.status != 202:
            why = f"the master answered HTTP {answer.status}: {answer.text()}"
            why = _REFUSALS.get(answer.status, why)
            raise NotRelabelled(why, not sent and answer.status in (400, 401, 403))


def _require_versions(session: requests.Session, master_url: str, agent_id: str) -> None:
    def version_of(agent: Json) -> tuple[str, str]:
        return agent["agent_info"]["id"]["value"], agent.get("version", "")

    try:
        master = ask_operator(session, master_url, "GET_VERSION")["version_info"]["version"]
        agents = dict(ask_operator(session, master_url, "GET_AGENTS", version_of).get("agents", ()))
    except NoInventory as error:
        raise NotRelabelled(str(error), True) from error
    for name, version in (("master", master), ("agent", agents.get(agent_id, ""))):
        if parse_version(version) < RELABELLING.since:
            has = version or "an unknown version"
            needed = version_text(RELABELLING.since)
            raise NotRelabelled(f"that needs Mesos {needed}, and the {name} has {has}", True)
