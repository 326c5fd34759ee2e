"""Asks agents, on demand, through their operator API.

https://mesos.apache.org/documentation/latest/operator-http-api/#agent-api
"""

from collections.abc import Callable
from urllib.parse import urlsplit

import requests

from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory, ask_operator
from holdfast.mesos.messages import Json
from holdfast.mesos.stream import connection_problem

ANSWER_SECONDS = 10.0
NEEDED_ACLS = {
    "GET_EXECUTORS": "view_frameworks and view_executors",
    "GET_CONTAINERS": "view_containers",
    "LIST_FILES": "access_sandboxes",
    "READ_FILE": "access_sandboxes",
}

Call = Callable[[str, Json | None], Json]
"""A call of the operator API, by its type and its body."""


class NoAnswer(Exception):
    """Why an agent told nothing; `status` is that of HTTP for whoever asked."""

    def __init__(self, reason: str, status: int = 503) -> None:
        super().__init__(reason)
        self.status = status


class Missing(NoAnswer):
    """The agent has no such file or folder."""

    def __init__(self) -> None:
        super().__init__("the agent has removed that sandbox already", 404)


def agent_urls(access: Access, master_url: str | None) -> dict[str, str]:
    """Return where each agent is reached, by its id, as the master knows it. Raises NoAnswer."""
    if master_url is None:
        raise NoAnswer("no master is connected at the moment")
    scheme = urlsplit(master_url).scheme  # agents speak TLS where masters do

    def url(agent: Json) -> tuple[str, str]:
        return agent["agent_info"]["id"]["value"], f"{scheme}://{agent['pid'].rpartition('@')[2]}"

    try:
        with access.session(master_url) as session:
            return dict(ask_operator(session, master_url, "GET_AGENTS", url).get("agents", []))
    except NoInventory as problem:
        raise NoAnswer(str(problem)) from problem


class AgentApi:
    """The operator API of one agent."""

    def __init__(self, session: requests.Session, url: str) -> None:
        self._session = session
        self._url = url

    def call(self, kind: str, body: Json | None) -> Json:
        """Return the answer to a call. Raises NoAnswer."""
        call = {"type": kind, **({kind.lower(): body} if body is not None else {})}
        try:
            answer = self._session.post(
                f"{self._url}/api/v1",
                json=call,
                # With gzip, an agent takes three times as long to send a file.
                headers={"Accept": "application/json", "Accept-Encoding": "identity"},
                timeout=ANSWER_SECONDS,
                allow_redirects=False,
            )
            if answer.status_code == 403 and kind in NEEDED_ACLS:
                raise NoAnswer(
                    f"agent {self._url} does not let the scheduler read it (HTTP 403): its ACLs"
                    f" must allow {NEEDED_ACLS[kind]} to the principal of --agent-auth-file"
                )
            if answer.status_code in (401, 403):
                raise NoAnswer(
                    f"agent {self._url} does not let the scheduler read it (HTTP"
                    f" {answer.status_code}): see --agent-auth-file"
                )
            if answer.status_code == 404:
                raise Missing
            if answer.status_code != 200:
                text = answer.text.strip()[:200]
                raise NoAnswer(f"agent {self._url} refuses: HTTP {answer.status_code}, {text}")
        except requests.RequestException as error:
            why = connection_problem(error)
            raise NoAnswer(f"agent {self._url} does not answer: {why}") from error
        return self._content(kind, answer)

    def _content(self, kind: str, answer: requests.Response) -> Json:
        """An agent with nothing to list sends only the type of its answer."""
        try:
            whole = answer.json()
        except ValueError:
            whole = None
        if isinstance(whole, dict):
            found = whole.get(kind.lower(), {} if whole.get("type") == kind else None)
            if isinstance(found, dict):
                return found
        text = answer.text.strip()[:200] or "nothing"
        raise NoAnswer(f"agent {self._url} gives no valid answer to {kind}: it has sent {text}")
