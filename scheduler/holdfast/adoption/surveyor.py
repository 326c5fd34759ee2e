"""Does what the core asks of an old scheduler and the master, and then reports what there is."""

import time
from collections.abc import Callable, Collection, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import TypeVar
from urllib.parse import urlsplit

import requests

from holdfast.adoption.agents import ask_agent, get
from holdfast.adoption.dcos_commons import ROOT_PREFIX, DcosCommons
from holdfast.adoption.errors import NoAnswer
from holdfast.adoption.marathon import APP_PATH, Marathon
from holdfast.adoption.old_framework import kill_as
from holdfast.core.effects import AskOldScheduler, Deed
from holdfast.core.events import Surveyed
from holdfast.core.records.survey import OldAgent, OldService, Survey
from holdfast.engine.background import AT_ONCE, Asker
from holdfast.mesos import agent_api
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.parse import parse_version
from holdfast.mesos.relabel import NotRelabelled, send_calls
from holdfast.zookeeper.client import FailFastClient, ZkAddressError, parse_zk_address

PAUSE_SECONDS = 0.05
"""Lets a call reach its agent, and limits the rate of questions."""

SOURCES = "zk://HOST:PORT/dcos-service-NAME, or http://MARATHON/v2/apps/ID"
_REFUSALS = (NoAnswer, agent_api.NoAnswer, NoInventory, NotRelabelled, requests.RequestException)

T = TypeVar("T")


def why_no_source(url: str) -> str:
    """Return why the URL names no old service; "" if it may."""
    if "@" in url:
        return "the URL of the old service must not contain a login, because it is stored and shown"
    try:
        parts = urlsplit(url)
        if parts.scheme == "zk" and ROOT_PREFIX in parse_zk_address(url).path:
            return ""
    except (ValueError, ZkAddressError) as error:
        return str(error)
    is_app = parts.scheme in ("http", "https") and parts.hostname and APP_PATH.fullmatch(parts.path)
    if is_app and not (parts.query or parts.fragment or ".." in parts.path):
        return ""
    return f"expected {SOURCES}; found {url!r}. A pod of Marathon can only be copied"


class Surveyor:
    """`zookeeper` returns a client for these hosts, which has not started. `marathons` are the
    URLs of `--marathon-url`."""

    def __init__(
        self,
        access: Access,
        agent_access: Access,
        master_url: Callable[[], str | None],
        zookeeper: Callable[[str], FailFastClient],
        marathons: Collection[str] = (),
    ) -> None:
        self._marathons = marathons
        self._access, self._agent_access = access, agent_access
        self._master_url, self._zookeeper = master_url, zookeeper
        self._logs_in = access.principal is not None or access.account is not None

    def first_look(self, source: str) -> Survey:
        """Return the old service with all its agents. Changes nothing."""
        with closing(self._open(source)) as scheduler:
            old = _tried(scheduler.read)
        ids = (each.agent_id for each in old.instances.values()) if not isinstance(old, str) else ()
        if isinstance(version := _tried(self._master_version), str):
            return Survey(version)
        return Survey(old, self._agents(ids), version, self._logs_in)

    def answer(self, question: AskOldScheduler) -> Surveyed:
        """Do the deed, and look. The old scheduler is read last: that is the proof for a deed."""
        with closing(self._open(question.source)) as scheduler:
            failure = _tried(partial(self._act, scheduler, question.deed))
            time.sleep(PAUSE_SECONDS)
            agents = self._agents(question.agents)
            old: OldService | str = _tried(scheduler.read)
        survey = Survey(old, agents, logs_in=self._logs_in)
        return Surveyed(question.id, question.service, survey, failure or "")

    def _open(self, source: str) -> DcosCommons | Marathon:
        if not source.startswith("zk://"):
            return Marathon(source, self._access, self._marathons)
        address = parse_zk_address(source)
        return DcosCommons(
            self._zookeeper(address.hosts),
            address.path,
            lambda framework_id, tasks: kill_as(self._access, self._master(), framework_id, tasks),
        )

    def _act(self, scheduler: DcosCommons | Marathon, deed: Deed) -> None:
        if deed.calls:
            with self._access.session(master := self._master()) as session:
                send_calls(session, master, deed.calls)
        if deed != Deed(calls=deed.calls):
            scheduler.act(deed)

    def _master(self) -> str:
        if (url := self._master_url()) is None:
            raise NoAnswer("no Mesos master is connected")
        return url

    def _master_version(self) -> tuple[int, ...]:
        with self._access.session(master := self._master()) as session:
            return parse_version(get(session, f"{master}/version", "the master")["version"])

    def _agents(self, ids: Iterable[str]) -> dict[str, OldAgent | str]:
        def one(id_: str) -> tuple[str, OldAgent | str]:
            access = self._access, self._agent_access
            return id_, _tried(lambda: ask_agent(*access, self._master(), id_))

        with ThreadPoolExecutor(AT_ONCE, "survey") as threads:
            return dict(threads.map(one, dict.fromkeys(ids)))


def _tried(work: Callable[[], T]) -> T | str:
    """Return the result, or why there is none."""
    try:
        return work()
    except _REFUSALS as error:
        return str(error)
    except (LookupError, TypeError, ValueError, AttributeError, RecursionError) as error:
        return f"an answer has an unexpected form ({type(error).__name__}: {str(error)[:100]})"


class OldSchedulerAsker(Asker[AskOldScheduler, Surveyed]):
    def __init__(self, surveyor: Surveyor, post: Callable[[Surveyed], None]) -> None:
        super().__init__(post, "adoption")
        self._surveyor = surveyor

    def answer(self, question: AskOldScheduler) -> Surveyed:
        return self._surveyor.answer(question)

    def failed(self, question: AskOldScheduler, reason: str) -> Surveyed:
        survey = Survey(reason, dict.fromkeys(question.agents, reason))
        return Surveyed(question.id, question.service, survey)
