"""Gives the API the current view of the services, and passes commands to the engine."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from concurrent.futures import CancelledError, Future
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any, Protocol

from holdfast.api.names import Unknown
from holdfast.core.effects import Reply
from holdfast.core.errors import Outcome
from holdfast.core.events import Command, Order
from holdfast.core.framework.view import FrameworkView
from holdfast.core.view import View
from holdfast.engine.event_log import EventLog
from holdfast.engine.timer import Timer

ANONYMOUS = "anonymous"

caller: ContextVar[str] = ContextVar("caller", default=ANONYMOUS)
"""The user who sent the current request, if known."""


class ServiceSource(Protocol):
    """A running service, for the API."""

    @property
    def view(self) -> View:
        """Return the latest view, which is immutable."""
        ...

    @property
    def events(self) -> EventLog:
        """Return the recent events."""
        ...

    @property
    def offers_timer(self) -> Timer:
        """Return the times that batches of offers took, from arrival to answer."""
        ...

    def command(self, command: Command) -> "Future[Reply]":
        """Send a command. The future gets the answer."""
        ...

    def order(self, make: Callable[[str], Order]) -> "Future[Reply]":
        """Send the command that `make` builds from an id; otherwise like `command`."""
        ...


class FrameworkSource(Protocol):
    """A running framework with its services; the engine is one."""

    @property
    def view(self) -> FrameworkView: ...

    @property
    def events(self) -> EventLog: ...

    @property
    def offers_timer(self) -> Timer: ...

    def events_of(self, service: str) -> EventLog: ...

    def command(self, command: Command) -> "Future[Reply]": ...

    def order(self, make: Callable[[str], Order]) -> "Future[Reply]": ...


class ServiceOf:
    """A service of a running framework, as a source of its own."""

    def __init__(self, source: FrameworkSource, name: Callable[[], str]) -> None:
        """`name` tells which it is at that moment."""
        self._source = source
        self._name = name

    @property
    def view(self) -> View:
        """Raises Unknown when the service has gone while a request was under way."""
        services, name = self._source.view.services, self._name()
        if name not in services:
            raise Unknown("service", name, services.keys())
        return services[name]

    @property
    def events(self) -> EventLog:
        return self._source.events_of(self._name())

    @property
    def offers_timer(self) -> Timer:
        return self._source.offers_timer

    def command(self, command: Command) -> "Future[Reply]":
        return self._source.command(replace(command, service=self._name()))

    def order(self, make: Callable[[str], Order]) -> "Future[Reply]":
        return self._source.order(make)


Views = Callable[[], Mapping[str, View]]
"""Services, by name."""


@dataclass(frozen=True, slots=True)
class Services:
    """The services that a route is about, which one has as well as all of them together.

    `views` has them by what their pod instances are told after: nothing at that of one alone.
    """

    views: Views
    give: Callable[[Command, str], "Future[Reply]"]
    """Sends a command to the service of that name."""
    connected: Callable[[], bool]
    offers_timer: Callable[[], Timer]


def alone(source: ServiceSource) -> Services:
    """The service, at its own address."""
    return Services(
        lambda: {"": source.view},
        lambda command, _: source.command(replace(command, by=caller.get())),
        lambda: source.view.connected,
        lambda: source.offers_timer,
    )


def together(source: FrameworkSource) -> Services:
    """All services of the framework, by name."""
    return Services(
        lambda: source.view.services,
        lambda command, name: source.command(replace(command, by=caller.get(), service=name)),
        lambda: source.view.connected,
        lambda: source.offers_timer,
    )


STATUS = {
    Outcome.DONE: 200,
    Outcome.UNCHANGED: 208,
    Outcome.INVALID: 400,
    Outcome.NOT_FOUND: 404,
    Outcome.CONFLICT: 409,
}


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer to a command: an HTTP status and a JSON body."""

    status: int
    body: dict[str, Any]


class Unanswered(Exception):
    """The engine did not answer. The message says what that means for the command."""


async def ask(source: ServiceSource, command: Command, seconds: float) -> Answer:
    """Return the engine's answer to a command. Raises Unanswered after `seconds`."""
    future = source.command(replace(command, by=caller.get()))
    return await answered(future, " ".join(filter(None, command.subject())), seconds)


async def answered(future: "Future[Reply]", order: str, seconds: float) -> Answer:
    """Return the answer to a command, with messages. Raises Unanswered after `seconds`.

    The future is never cancelled, because the engine may be about to answer it.
    """
    loop = asyncio.get_running_loop()
    done = asyncio.Event()

    def tell(_future: "Future[Reply]") -> None:
        # After the event loop is closed nobody waits any more.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(done.set)

    future.add_done_callback(tell)
    try:
        await asyncio.wait_for(done.wait(), seconds)
    except TimeoutError:
        raise Unanswered(
            f"The scheduler accepted `{order}` but has not answered within {seconds:g} s. While"
            " ZooKeeper is unavailable, scheduling is paused; the command is carried out"
            " afterwards, unless the scheduler restarts before. Tasks keep running. Check the"
            " pod, volume or plan before you repeat the command."
        ) from None
    except asyncio.CancelledError:
        # The server gave up waiting for this request while stopping.
        raise Unanswered(
            f"The scheduler is stopping, and may or may not have stored `{order}`. If it was"
            " stored, the next scheduler carries it out. Tasks keep running. Check the pod,"
            " volume or plan before you repeat the command."
        ) from None
    try:
        reply = future.result(0)
    except CancelledError:
        raise Unanswered(
            f"The scheduler is stopping and did not carry out `{order}`. Nothing was changed, and"
            " tasks keep running. Repeat the command when the scheduler is back."
        ) from None
    return Answer(STATUS[reply.outcome], dict(reply.body))
