"""Asks agents for their features (`/flags` and `/version`).

Anyone who registers as an agent is asked. So the credentials here must not be those of the
framework, which would allow others to take it over.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from urllib.parse import urljoin

import requests
import structlog

from holdfast.core.effects import InspectAgent
from holdfast.core.events import AgentInspected
from holdfast.engine.background import Asker
from holdfast.http_session import ask
from holdfast.mesos.access import Access
from holdfast.mesos.messages import AgentFeatures
from holdfast.mesos.parse import parse_version
from holdfast.mesos.stream import connection_problem

ANSWER_SECONDS = 5.0
DEFAULT_ISOLATION = "posix/cpu,posix/mem"

log = structlog.get_logger("holdfast.engine.agent_inspector")


class AgentInspector(Asker[InspectAgent, AgentInspected]):
    """Asks agents for their features."""

    def __init__(
        self,
        access: Access,
        post: Callable[[AgentInspected], None],
        encrypted: Callable[[], bool] = lambda: False,
    ) -> None:
        """`encrypted`: the master uses TLS, so agents do, too."""
        super().__init__(post, "inspect")
        self._access = access
        self._encrypted = encrypted

    def answer(self, question: InspectAgent) -> AgentInspected:
        if self._encrypted():
            # Masters give agent URLs as http:// even if agents use TLS (Mesos 1.11).
            question = replace(question, url=question.url.replace("http://", "https://", 1))
        event = inspect(self._access, question)
        if event.reason:
            log.warning("cannot read the features of an agent", why=event.reason)
        return event

    def failed(self, question: InspectAgent, reason: str) -> AgentInspected:
        return AgentInspected(question.agent_id, None, reason)


def inspect(access: Access, question: InspectAgent) -> AgentInspected:
    """Return the agent's features; never raises for errors of the network or the agent."""
    id_ = question.agent_id
    if not question.url:
        return AgentInspected(id_, None, "its offers do not contain its address")
    try:
        with access.session(question.url) as session:
            flags = _answer(session, f"{question.url}/flags")
            # This option applies to the whole process, not to the agent in it.
            version = _answer(session, urljoin(question.url, "/version"))
        return AgentInspected(id_, features(flags, version))
    except json.JSONDecodeError as error:
        reason = f"its API at {question.url} did not return JSON: {error}"
    except requests.RequestException as error:
        reason = f"its API at {question.url} does not answer: {connection_problem(error)}"
    except AgentRefused as error:
        reason = f"its API at {question.url} refused the request: {error}"
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        reason = f"its API at {question.url} returned an unexpected answer: {error!r}"
    return AgentInspected(id_, None, reason)


class AgentRefused(Exception):
    """The agent did not answer with HTTP 200."""


def _answer(session: requests.Session, url: str) -> Any:
    answer = ask(session, "GET", url, ANSWER_SECONDS)
    if answer.status in (401, 403):
        raise AgentRefused(f"HTTP {answer.status}: it requires credentials; set --agent-auth-file")
    if answer.status != 200:
        raise AgentRefused(
            f"{url} returned HTTP {answer.status}: {answer.text() or 'no reason given'}"
        )
    return json.loads(answer.body)


def features(flags: Any, version: Any) -> AgentFeatures:
    """Parse the answers. Raises KeyError, TypeError, ValueError or AttributeError."""
    values = flags["flags"]
    if not (numbers := parse_version(version["version"])):
        raise ValueError(f"{version['version']!r} is not a valid version")
    return AgentFeatures(
        launcher=values.get("launcher", "posix"),
        isolation=_names(values.get("isolation", DEFAULT_ISOLATION)),
        image_providers=_names(values.get("image_providers", "")),
        has_cni=bool(values.get("network_cni_config_dir")),
        version=numbers,
        image_store=values.get("docker_store_dir", ""),
        registry=values.get("docker_registry", ""),
    )


def _names(text: str) -> frozenset[str]:
    return frozenset(name.strip().lower() for name in text.split(",") if name.strip())
