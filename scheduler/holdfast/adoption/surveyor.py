"""Carries out the core's requests during an adoption, and reads the state that results.

In an adoption, Holdfast takes over the instances of an *old scheduler* (dcos-commons or Marathon)
in place. The core does no input or output, so it sends an `AskOldScheduler` request. That request
may contain an action, such as killing a task or changing the labels of a reservation. The response
is always a *survey*: the present state of the old service and of its agents. The core judges by
the survey whether an action has worked, because a request that failed may still have had an effect.
"""

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from urllib.parse import urlsplit

import requests

from holdfast.adoption.agents import ask_agent, get_json
from holdfast.adoption.dcos_commons import ROOT_PREFIX, DcosCommons
from holdfast.adoption.errors import NoAnswer
from holdfast.adoption.marathon import APP_PATH, Marathon
from holdfast.adoption.old_framework import kill_as
from holdfast.core.effects import AskOldScheduler, OldSchedulerAction
from holdfast.core.events import OldSchedulerSurveyed
from holdfast.core.records.survey import OldAgent, OldService, Survey
from holdfast.engine.background import AT_ONCE, Asker
from holdfast.mesos import agent_api
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.parse import parse_version
from holdfast.mesos.relabel import NotRelabelled, send_calls
from holdfast.zookeeper.client import FailFastClient, ZkAddressError, parse_zk_address

PAUSE_SECONDS = 0.05
"""The pause between an action and the survey. It gives a call of the master time to reach the
agent, and limits the rate of surveys."""

SOURCES = "zk://HOST:PORT/dcos-service-NAME, or http://MARATHON/v2/apps/ID"
"""The forms of a *source*, which is the URL of an old service."""

_REQUEST_ERRORS = (
    NoAnswer,
    agent_api.NoAnswer,
    NoInventory,
    NotRelabelled,
    requests.RequestException,
)
"""The errors of failed requests. Their messages can be shown to the operator as they are."""


def why_invalid_source(url: str) -> str | None:
    """Return why the URL cannot be that of an old service, or None. Only its form is checked."""
    if "@" in url:
        return "the URL of the old service must not contain a login, because it is stored and shown"
    try:
        parts = urlsplit(url)
        if parts.scheme == "zk" and ROOT_PREFIX in parse_zk_address(url).path:
            return None
    except (ValueError, ZkAddressError) as error:
        return str(error)
    is_app = parts.scheme in ("http", "https") and parts.hostname and APP_PATH.fullmatch(parts.path)
    may_lead_elsewhere = parts.query or parts.fragment or ".." in parts.path
    if is_app and not may_lead_elsewhere:
        return None
    return f"expected {SOURCES}; found {url!r}. A pod of Marathon can only be copied"


class Surveyor:
    """The client of old schedulers, and of the master and agents of their instances.

    Its methods block. Where a request fails, the survey has a message in place of that result.
    """

    def __init__(
        self,
        access: Access,
        agent_access: Access,
        master_url: Callable[[], str | None],
        zookeeper: Callable[[str], FailFastClient],
        marathons: Collection[str] = (),
    ) -> None:
        self._access = access
        """The credentials and TLS settings for the master."""
        self._agent_access = agent_access
        """The credentials and TLS settings for agents."""
        self._master_url = master_url
        """Returns the URL of the leading master, or None while the scheduler is not connected."""
        self._new_zookeeper_client = zookeeper
        """Returns a client for the given hosts that has not connected yet."""
        self._trusted_marathons = marathons
        """The URLs of `--marathon-url`, to which a credential may be sent."""
        self._has_credentials = access.principal is not None or access.account is not None

    def initial_survey(self, source: str) -> Survey:
        """Survey the old service and all its agents before an adoption begins. Change nothing."""
        with closing(self._open(source)) as scheduler:
            service = _result_or_error(scheduler.read)
        master_version = _result_or_error(self._master_version)
        if isinstance(master_version, str):
            return Survey(master_version)
        agent_ids = []
        if isinstance(service, OldService):
            agent_ids = [instance.agent_id for instance in service.instances.values()]
        return Survey(service, self._read_agents(agent_ids), master_version, self._has_credentials)

    def answer(self, request: AskOldScheduler) -> OldSchedulerSurveyed:
        """Run the request's action, and then survey the agents that it names and the old service.

        The old service is read last, because its state is the core's evidence for the next action.
        """
        with closing(self._open(request.source)) as scheduler:
            action_error = _result_or_error(partial(self._act, scheduler, request.action))
            time.sleep(PAUSE_SECONDS)
            agents = self._read_agents(request.agents)
            service: OldService | str = _result_or_error(scheduler.read)
        survey = Survey(service, agents, logs_in=self._has_credentials)
        return OldSchedulerSurveyed(request.id, request.service, survey, action_error or "")

    def _open(self, source: str) -> DcosCommons | Marathon:
        """Return the client for the old service at that URL. The caller closes it."""
        if not source.startswith("zk://"):
            return Marathon(source, self._access, self._trusted_marathons)
        address = parse_zk_address(source)

        def kill_tasks(framework_id: str, task_ids: Sequence[str]) -> None:
            kill_as(self._access, self._require_master(), framework_id, task_ids)

        return DcosCommons(self._new_zookeeper_client(address.hosts), address.path, kill_tasks)

    def _act(self, scheduler: DcosCommons | Marathon, action: OldSchedulerAction) -> None:
        """Send the action's calls to the master's operator API, then act on the old scheduler."""
        if action.calls:
            master_url = self._require_master()
            with self._access.session(master_url) as session:
                send_calls(session, master_url, action.calls)
        has_only_calls = action == OldSchedulerAction(calls=action.calls)
        if not has_only_calls:
            scheduler.act(action)

    def _require_master(self) -> str:
        """Return the URL of the leading master. Raises NoAnswer if there is none."""
        url = self._master_url()
        if url is None:
            raise NoAnswer("no Mesos master is connected")
        return url

    def _master_version(self) -> tuple[int, ...]:
        """Ask the master for its version."""
        master_url = self._require_master()
        with self._access.session(master_url) as session:
            response = get_json(session, f"{master_url}/version", "the master")
        return parse_version(response["version"])

    def _read_agents(self, agent_ids: Iterable[str]) -> dict[str, OldAgent | str]:
        """Ask the agents in parallel. Return the state of each, or an error message, by its id."""

        def read_agent(agent_id: str) -> OldAgent | str:
            return _result_or_error(
                lambda: ask_agent(
                    self._access, self._agent_access, self._require_master(), agent_id
                )
            )

        unique_ids = list(dict.fromkeys(agent_ids))
        with ThreadPoolExecutor(AT_ONCE, "survey") as threads:
            return dict(zip(unique_ids, threads.map(read_agent, unique_ids), strict=True))


def _result_or_error[T](request: Callable[[], T]) -> T | str:
    """Run the request. Return its result, or a message if it fails or its response is malformed."""
    try:
        return request()
    except _REQUEST_ERRORS as error:
        return str(error)
    except (LookupError, TypeError, ValueError, AttributeError, RecursionError) as error:
        return f"an answer has an unexpected form ({type(error).__name__}: {str(error)[:100]})"


class OldSchedulerAsker(Asker[AskOldScheduler, OldSchedulerSurveyed]):
    """Runs the surveyor in background threads, and passes each response to the core with `post`."""

    def __init__(self, surveyor: Surveyor, post: Callable[[OldSchedulerSurveyed], None]) -> None:
        super().__init__(post, "adoption")
        self._surveyor = surveyor

    def answer(self, question: AskOldScheduler) -> OldSchedulerSurveyed:
        return self._surveyor.answer(question)

    def failed(self, question: AskOldScheduler, reason: str) -> OldSchedulerSurveyed:
        """Return the response for a request that has raised an unexpected exception."""
        survey = Survey(reason, dict.fromkeys(question.agents, reason))
        return OldSchedulerSurveyed(question.id, question.service, survey)
