"""What routes work with: the views of the services, and the way of commands to the engine."""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import CancelledError, Executor, Future, ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Protocol, TypeVar

from fastapi import Depends, Response
from starlette.requests import HTTPConnection

from holdfast.api.answers import as_json, look_up
from holdfast.api.auth.access import caller
from holdfast.api.server.sessions import NO_EXECUTORS, Executors
from holdfast.backup.listing import Lister
from holdfast.backup.store import BackupStore
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.effects import Reply
from holdfast.core.errors import CommandOutcome
from holdfast.core.events import Event
from holdfast.core.framework.config import Framework
from holdfast.core.framework.view import FrameworkView
from holdfast.core.operator_commands import AnyCommand, Command
from holdfast.core.records.catalog import BackupListing
from holdfast.core.records.survey import Survey
from holdfast.core.view import View
from holdfast.discovery.leader_watch import NO_LEADERS, Leaders
from holdfast.engine.event_log import EventLog
from holdfast.engine.timer import Timer
from holdfast.images.checker import ImageChecker
from holdfast.mesos.agents import NO_AGENTS, Agents
from holdfast.mesos.inventory import Inventory, NoInventory
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec

T = TypeVar("T")

STATUS = {
    CommandOutcome.DONE: 200,
    CommandOutcome.UNCHANGED: 208,
    CommandOutcome.INVALID: 400,
    CommandOutcome.NOT_FOUND: 404,
    CommandOutcome.CONFLICT: 409,
}

AskMaster = Callable[[Collection[str]], Inventory]
"""Asks the leading master once about these roles. Raises NoInventory."""

FindBackups = Callable[[ServiceSpec, str], BackupListing]
"""Lists the backups of a service: its own, or those of the service that is named."""

Read = Callable[[Hosted], ServiceSpec]
"""Reads a definition. Raises ServiceError, or SettingsError if a setting is missing."""


def no_master(roles: Collection[str]) -> Inventory:
    """Raise NoInventory, for a scheduler without a master."""
    raise NoInventory("not connected to a Mesos master at the moment")


class FrameworkSource(Protocol):
    """A running framework with its services; the engine is one."""

    @property
    def view(self) -> FrameworkView: ...

    @property
    def events(self) -> EventLog: ...

    @property
    def offers_timer(self) -> Timer: ...

    def events_of(self, service: str) -> EventLog: ...

    def post(self, event: Event) -> None: ...

    def command(self, command: Command) -> Future[Reply]: ...

    def order(self, make: Callable[[str], AnyCommand]) -> Future[Reply]: ...


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer to a command: an HTTP status and a JSON body."""

    status: int
    body: dict[str, Any]


class Unanswered(Exception):
    """The engine did not answer. The message says what that means for the command."""


@dataclass(frozen=True, slots=True)
class Context:
    """The scheduler, as a request sees it.

    `many` is true with `--multi`; otherwise the framework has one service, of the same name. `read`
    and `settings` are for that one: how a definition is read, and the variables that its own
    svc.yml was read with. `artifacts` are the files that agents fetch, by name. `answer_seconds`
    is how long a command waits for the engine.
    """

    source: FrameworkSource
    framework: Framework
    many: bool = False
    read: Read = Hosted.read
    settings: Mapping[str, str] | None = None
    artifacts: Mapping[str, bytes | Path] = field(default_factory=dict)
    answer_seconds: float = 10.0
    ask_master: AskMaster = no_master
    agents: Agents = NO_AGENTS
    executors: Executors = NO_EXECUTORS
    vitals: Callable[[], Vitals] = Vitals
    find_backups: FindBackups = Lister().find
    backup_store: BackupStore = field(default_factory=BackupStore)
    leaders: Leaders = NO_LEADERS
    check_needs: Callable[[ServiceSpec], None] = lambda _spec: None
    """Raises as `Read` does if a definition needs what the scheduler lacks, such as a storage."""
    why_not_added: Callable[[str], str | None] = lambda _name: None
    """Asks the master whether a new one of many services would begin beside its former data."""
    first_look: Callable[[str], Survey] = lambda _source: Survey("no Mesos master is connected")
    """Asks an old scheduler, by its URL, and the agents of its instances."""
    images: ImageChecker = field(default_factory=ImageChecker)
    streams: set[object] = field(default_factory=set)
    """The open streams of events."""
    reader: Executor = field(default_factory=partial(ThreadPoolExecutor, 1, "reader"))
    monitor: Executor = field(default_factory=partial(ThreadPoolExecutor, 1, "monitor"))
    """The thread of health and metrics, which wait for no other request."""
    comparer: Executor = field(default_factory=partial(ThreadPoolExecutor, 1, "comparer"))
    """The thread for work on whole definitions and their revisions, which can take seconds."""
    service: str | None = None
    """The service that the request is about; None for all services. The application sets it."""

    @property
    def view(self) -> View:
        """Return the latest view of the service. Raises Unknown if it has gone meanwhile."""
        assert self.service is not None
        return look_up("service", self.service, self.source.view.services)

    @property
    def views(self) -> Mapping[str, View]:
        """Return the services of the request by name; one at its own address has the name ""."""
        return self.source.view.services if self.service is None else {"": self.view}

    @property
    def subject(self) -> View | FrameworkView:
        """Return the view of the service, or of the framework in a request about all services."""
        return self.source.view if self.service is None else self.view

    @property
    def events(self) -> EventLog:
        return self.source.events if self.service is None else self.source.events_of(self.service)

    async def computed(self, work: Callable[[], T], thread: Executor | None = None) -> T:
        """Return the result of work that reads every instance. One thread does all such work in
        turn, so that commands are answered meanwhile, and readers cannot outnumber the engine."""
        return await asyncio.wrap_future((thread or self.reader).submit(copy_context().run, work))

    def send(self, command: Command, service: str = "") -> Future[Reply]:
        """Send a command to the service of the request, or to one of `views`."""
        name = service if self.service is None else self.service
        return self.source.command(replace(command, by=caller.get(), service=name))

    async def ask(self, command: Command, service: str = "") -> Answer:
        """Send a command and return the engine's answer. Raises Unanswered."""
        words = " ".join(filter(None, command.journal_subject()))
        return await answered(self.send(command, service), words, self.answer_seconds)

    async def execute(self, command: Command) -> Response:
        """Send a command and respond with the engine's answer. Raises Unanswered."""
        answer = await self.ask(command)
        return as_json(answer.body, answer.status)


async def context_of(connection: HTTPConnection) -> Context:
    """Return the context of a request. It is a coroutine so that FastAPI needs no thread for it."""
    context: Context = connection.scope.get("context") or connection.app.state.context
    return context


Current = Annotated[Context, Depends(context_of)]


async def answered(future: Future[Reply], command: str, seconds: float) -> Answer:
    """Return the answer to a command, with messages. Raises Unanswered after `seconds`.

    The future is never cancelled, because the engine may be about to answer it.
    """
    loop = asyncio.get_running_loop()
    done = asyncio.Event()

    def tell(_future: Future[Reply]) -> None:
        # After the event loop is closed nobody waits any more.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(done.set)

    future.add_done_callback(tell)
    try:
        await asyncio.wait_for(done.wait(), seconds)
    except TimeoutError:
        raise Unanswered(
            f"The scheduler accepted `{command}` but has not answered within {seconds:g} s. While"
            " ZooKeeper is unavailable, or the master takes no calls, scheduling is paused; the"
            " command is taken up afterwards, unless the scheduler restarts before. Tasks keep"
            " running. Check the pod, volume or plan before you repeat the command."
        ) from None
    except asyncio.CancelledError:
        # The server gave up waiting for this request while stopping.
        raise Unanswered(
            f"The scheduler is stopping, and may or may not have stored `{command}`. If it was"
            " stored, the next scheduler carries it out. Tasks keep running. Check the pod,"
            " volume or plan before you repeat the command."
        ) from None
    try:
        reply = future.result(0)
    except CancelledError:
        raise Unanswered(
            f"The scheduler is stopping and did not carry out `{command}`. Nothing was changed, and"
            " tasks keep running. Repeat the command when the scheduler is back."
        ) from None
    return Answer(STATUS[reply.outcome], dict(reply.body))
