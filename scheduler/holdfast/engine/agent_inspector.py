"""Reads the features of Mesos agents from their endpoints `/flags` and `/version`.

Offers do not say which isolators or image providers an agent has. So the scheduler's core requests
an inspection (`InspectAgent`) before it places an instance that needs such a feature. The result
returns to the core as the event `AgentInspected`.

Any machine that registers as an agent gets these requests. So they must not carry the framework's
credentials, with which that machine could take over the framework.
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

TIMEOUT_SECONDS = 5.0
"""The time limit of each HTTP request."""

DEFAULT_ISOLATION = "posix/cpu,posix/mem"
"""Mesos' default for `--isolation`."""

log = structlog.get_logger("holdfast.engine.agent_inspector")


class AgentInspector(Asker[InspectAgent, AgentInspected]):
    """Inspects agents in background threads, and passes each result to `post`."""

    def __init__(
        self,
        access: Access,
        post: Callable[[AgentInspected], None],
        encrypted: Callable[[], bool] = lambda: False,
    ) -> None:
        super().__init__(post, "inspect")
        self._access = access
        """Makes HTTP sessions with the credentials and TLS settings for agents."""
        self._master_uses_tls = encrypted
        """Returns whether the master uses TLS. The agents then use TLS too."""

    def answer(self, question: InspectAgent) -> AgentInspected:
        """Inspect the agent, and log a failure."""
        if self._master_uses_tls():
            # Masters give agent URLs as http:// even if agents use TLS (Mesos 1.11).
            question = replace(question, url=question.url.replace("http://", "https://", 1))
        event = inspect(self._access, question)
        if event.reason:
            log.warning("cannot read the features of an agent", why=event.reason)
        return event

    def failed(self, question: InspectAgent, reason: str) -> AgentInspected:
        """Return the event for an inspection that has raised an unexpected exception."""
        return AgentInspected(question.agent_id, None, reason)


def inspect(access: Access, question: InspectAgent) -> AgentInspected:
    """Return the agent's features. An error of the network or the agent becomes the `reason`."""
    agent_id = question.agent_id
    if not question.url:
        return AgentInspected(agent_id, None, "its offers do not contain its address")
    try:
        with access.session(question.url) as session:
            flags = _get_json(session, f"{question.url}/flags")
            # /version belongs to the process, so it is at the root, not below the agent's path.
            version = _get_json(session, urljoin(question.url, "/version"))
        return AgentInspected(agent_id, features(flags, version))
    except json.JSONDecodeError as error:
        reason = f"its API at {question.url} did not return JSON: {error}"
    except requests.RequestException as error:
        reason = f"its API at {question.url} does not answer: {connection_problem(error)}"
    except AgentRefused as error:
        reason = f"its API at {question.url} refused the request: {error}"
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        reason = f"its API at {question.url} returned an unexpected answer: {error!r}"
    return AgentInspected(agent_id, None, reason)


class AgentRefused(Exception):
    """The agent has responded with another HTTP status than 200."""


def _get_json(session: requests.Session, url: str) -> Any:
    response = ask(session, "GET", url, TIMEOUT_SECONDS)
    if response.status in (401, 403):
        raise AgentRefused(
            f"HTTP {response.status}: it requires credentials; set --agent-auth-file"
        )
    if response.status != 200:
        raise AgentRefused(
            f"{url} returned HTTP {response.status}: {response.text() or 'no reason given'}"
        )
    return json.loads(response.body)


def features(flags: Any, version: Any) -> AgentFeatures:
    """Parse the JSON bodies of `/flags` and `/version`.

    Raises KeyError, TypeError, ValueError or AttributeError for an unexpected body.
    """
    flag_values = flags["flags"]
    version_numbers = parse_version(version["version"])
    if not version_numbers:
        raise ValueError(f"{version['version']!r} is not a valid version")
    return AgentFeatures(
        launcher=flag_values.get("launcher", "posix"),
        isolation=_split_names(flag_values.get("isolation", DEFAULT_ISOLATION)),
        image_providers=_split_names(flag_values.get("image_providers", "")),
        has_cni=bool(flag_values.get("network_cni_config_dir")),
        version=version_numbers,
        image_store=flag_values.get("docker_store_dir", ""),
        registry=flag_values.get("docker_registry", ""),
    )


def _split_names(text: str) -> frozenset[str]:
    """Return the entries of a comma-separated flag, in lower case."""
    return frozenset(name.strip().lower() for name in text.split(",") if name.strip())
