"""Runs the real command line against the real API of the simulated scheduler.

There is no socket, and no other thread decides anything, so a seed always plays the same way. While
a command waits for the scheduler, the simulated time goes on.
"""

import asyncio
import io
import re
import shlex
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout, suppress
from functools import cached_property
from types import SimpleNamespace
from typing import TYPE_CHECKING
from unittest.mock import patch
from urllib.parse import unquote, urlsplit

import click.termui
import requests

from holdfast import http_session
from holdfast.api.app import create_app
from holdfast.api.context import Context
from holdfast.api.routes import hosts, pods, recover, restore, volumes
from holdfast.core import operator_commands as od
from holdfast.core.conditions.vitals import Vitals
from holdfast.mesos.inventory import parse_state
from holdfast_cli.client import clock, connection, polling
from holdfast_cli.data import restore as restore_command
from holdfast_cli.data import volumes as volumes_command
from holdfast_cli.main import main
from holdfast_cli.operate import move
from tests.simulation.lost_records import state

if TYPE_CHECKING:
    from tests.simulation.world import World

URL = "http://localhost"
"""Requests for it never leave this process."""

ANSWER_SECONDS = 26.0
"""The longest time that a route waits for the scheduler."""

WATCH_SECONDS = 60.0
"""After this time the operator presses Ctrl-C in a command that only follows its work."""

_COLOURS = re.compile(r"\x1b\[[0-9;]*m")
_USERS_OF_TIME = (clock, restore_command, pods, recover, restore, volumes)
_USERS_OF_MONOTONIC = (polling, move, volumes_command)


class Terminal:
    """A terminal whose `holdfast` leads to the service of that world."""

    def __init__(self, world: World, send: Callable[[od.AnyCommand], Future | None]) -> None:
        """`send` hands a command of the API to the scheduler."""
        self._world, self._source = world, _Scheduler(world, send)
        self._typed_at = 0.0
        self._is_one_of_many = world.schedulers[-1].started is None

    def run(self, line: str, answer: Callable[[str, str], str]) -> str:
        if not self._world.newest.alive:
            return "No scheduler answers."
        screen, self._typed_at = _Screen(answer), self._world.clock.now
        words = shlex.split(line)[1:]
        if self._is_one_of_many and words == ["status"]:  # Any other command was printed.
            words = ["-s", self._world.spec.name, *words]
        with self._surroundings(screen), suppress(SystemExit):
            main(words, "holdfast")
        printed = _COLOURS.sub("", screen.getvalue())
        if words[-1] not in ("status", "conditions"):
            self._world.log(f"on call: $ {line}\n{printed}")
        return printed

    @contextmanager
    def _surroundings(self, screen: _Screen) -> Iterator[None]:
        def now() -> float:
            return self._world.clock.now

        simulated_time = SimpleNamespace(time=self._source.now, monotonic=now)
        patches = [
            *(patch.object(module, "time", simulated_time) for module in _USERS_OF_TIME),
            *(patch.object(module, "monotonic", now) for module in _USERS_OF_MONOTONIC),
            patch.object(polling, "sleep", self._sleep),
            patch.object(hosts, "CATCH_UP_SECONDS", 0.0),  # `_Scheduler.post` waits instead
            patch.object(connection, "open_session", self._open_session),
            patch.object(http_session, "within", lambda seconds, request: request()),
            patch.object(click.termui, "visible_prompt_func", screen.ask),
            patch.dict("os.environ", HOLDFAST_URL=URL, COLUMNS="120"),
            patch("sys.stdin", screen),
            redirect_stdout(screen),
            redirect_stderr(screen),
        ]
        with ExitStack() as stack:
            stack.callback(screen.forget_the_operator)
            for each in patches:
                stack.enter_context(each)
            yield

    def _sleep(self, seconds: float) -> None:
        world_clock = self._world.clock
        if world_clock.now - self._typed_at > WATCH_SECONDS:
            raise KeyboardInterrupt
        world_clock.run_until(world_clock.now + max(seconds, 3.0))  # Fewer requests are faster.

    def _open_session(self, url: str, access: object) -> requests.Session:
        session = requests.Session()
        session.trust_env = False
        session.adapters.clear()
        session.mount(URL, _DirectAdapter(self._app))
        return session

    @cached_property
    def _app(self):
        world, source, at_once = self._world, self._source, _AtOnce()
        context = Context(
            source,
            world.schedulers[-1]._config(),
            many=self._is_one_of_many,
            ask_master=source.ask_master,
            vitals=lambda: Vitals(now=source.now()),
            find_backups=lambda service, other: world.list_backups(),
            reader=at_once,
            monitor=at_once,
            comparer=at_once,
        )
        return create_app(context)


class _Screen(io.StringIO):
    """Collects what is printed, and lets the operator answer each question."""

    def __init__(self, answer: Callable[[str, str], str]) -> None:
        super().__init__()
        self._answer, self._answered_until = answer, 0

    def forget_the_operator(self) -> None:
        """click's cache keeps each stream for ever, and would keep the operator's world with it."""
        del self._answer

    def isatty(self) -> bool:
        return True

    def ask(self, prompt: str) -> str:
        self.write(prompt)
        unread = _COLOURS.sub("", self.getvalue()[self._answered_until :])
        shown, _, question = unread.rpartition("\n")
        typed = self._answer(shown, question)
        self.write(f"{typed}\n")
        self._answered_until = self.tell()
        return typed


class _Scheduler:
    """The newest scheduler, as the API sees an engine."""

    def __init__(self, world: World, send: Callable[[od.AnyCommand], Future | None]) -> None:
        self._world, self._send = world, send

    def __getattr__(self, name: str):
        return getattr(self._world.schedulers[-1].engine, name)

    def ask_master(self, roles):
        world = self._world
        told = state(world.master, world.target, world.records.recorded_tasks)
        return parse_state(told, frozenset(roles))

    def post(self, event) -> None:
        """The API asks for an echo of the master, and waits for it."""
        world, since = self._world, self.now()
        world.schedulers[-1].post(event)
        world.clock.run_until(world.clock.now + 3.0, lambda: self.view.confirmed_until >= since)

    def order(self, make) -> Future:
        return self.command(make(""))

    def command(self, command) -> Future:
        """Return the answer, or a cancelled future if the scheduler gives none in time."""
        world_clock, answer = self._world.clock, self._send(command)
        if answer is not None:
            world_clock.run_until(world_clock.now + ANSWER_SECONDS, answer.done)
            if answer.done():
                return answer
        unanswered: Future = Future()
        unanswered.cancel()
        return unanswered


class _AtOnce(Executor):
    def submit(self, function, /, *arguments) -> Future:
        result: Future = Future()
        result.set_result(function(*arguments))
        return result


class _DirectAdapter(requests.adapters.BaseAdapter):
    """Calls the application with each request. An exception of a route ends the seed."""

    def __init__(self, app) -> None:
        super().__init__()
        self._app = app

    def send(self, request, **options) -> requests.Response:
        start, *pieces = asyncio.run(self._call(request))
        response = requests.Response()
        response.status_code, response.url = start["status"], request.url
        response.headers.update({key.decode(): value.decode() for key, value in start["headers"]})
        response.raw = io.BytesIO(b"".join(piece["body"] for piece in pieces))
        response.encoding = "utf-8"
        return response

    async def _call(self, request) -> list[dict]:
        """Return the messages of the application, as the ASGI specification describes them."""
        url, headers = urlsplit(request.url), {"host": "localhost", **request.headers}
        scope = {
            "type": "http",
            "http_version": "1.1",
            "scheme": "http",
            "method": request.method,
            "path": unquote(url.path),
            "raw_path": url.path.encode(),
            "query_string": url.query.encode(),
            "headers": [(key.lower().encode(), value.encode()) for key, value in headers.items()],
            "client": ("127.0.0.1", 0),
        }
        incoming, outgoing = asyncio.Queue(), asyncio.Queue()
        incoming.put_nowait({"type": "http.request", "body": request.body or b""})
        await self._app(scope, incoming.get, outgoing.put)
        return [outgoing.get_nowait() for _ in range(outgoing.qsize())]

    def close(self) -> None:
        pass
