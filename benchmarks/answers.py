"""What the answers about very large services cost, and what a scheduler costs that nobody asks.

python -m benchmarks answers
"""

import http.client
import itertools
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future

import structlog

from benchmarks import scenes
from benchmarks.reads import Master
from benchmarks.report import Report, Row, within
from benchmarks.rig import Failed
from holdfast.api.app import create_app
from holdfast.api.context import Context
from holdfast.api.server.server import ApiServer
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.framework.view import FrameworkView
from holdfast.daemon import gc_tuning
from holdfast.engine.event_log import EventLog
from holdfast.engine.loop import Engine
from holdfast.engine.timer import Timer
from holdfast.notify.notifier import PACE, Notifier
from holdfast.notify.routes import Route, Routes, Target
from holdfast.pace import PacedWorker
from holdfast.state.memory import MemoryStore

INSTANCES, SERVICES, IDLE_SECONDS = 10_000, 500, 60.0
TINY = {"instances": 30, "services": 3, "idle_seconds": 0.5}

MOST_KB, MOST_IDLE_PERCENT = 200.0, 10.0

OF_A_SERVICE = {
    "`holdfast status`": "status?limit=10",
    "`holdfast explain`": "explain?limit=20&agents=20",
    "health": "health",
    "metrics with a limit": "metrics/prometheus?limit=10",
    "instances on the page": "status?limit=100",
    "machines on the page": "agents?limit=100",
    "volumes on the page": "volumes?limit=100",
    "a plan on the page": "plans/deploy?limit=100",
}
OF_MANY = {"`holdfast status`": "status?services=50", "the page": "status?services=100"}
WHOLE = {"all metrics": "metrics/prometheus"}


class _Shown:
    """Has a view for the API, and takes no commands."""

    def __init__(self, view: FrameworkView) -> None:
        self.view, self.events, self.offers_timer = view, EventLog(), Timer()

    def events_of(self, service: str) -> EventLog:
        return self.events

    def post(self, event: ev.Event) -> None:
        raise AssertionError("this only reads")

    def command(self, command: ev.Command) -> "Future[ef.Reply]":
        raise AssertionError("this only reads")

    def order(self, make: Callable[[str], ev.Order]) -> "Future[ef.Reply]":
        raise AssertionError("this only reads")


def _answers(
    view: Callable[[], FrameworkView], paths: Mapping[str, str], many: bool = False
) -> Iterator[Row]:
    """Yield the CPU time and size of each answer. Each is the first to read its view."""
    source, framework = _Shown(view()), Framework("bench", "root", "bench", "unused")
    server = ApiServer(create_app(Context(source, framework, many)), "127.0.0.1", 0)
    first = next(iter(paths.values()))
    server.start()
    try:
        _size(server.port, first)  # the first request builds the routes
        for name, path in {**paths, **WHOLE}.items():
            source.view, began = view(), time.process_time()
            size = _size(server.port, path)
            seconds = time.process_time() - began
            yield Row(f"{name}, CPU", seconds * 1000, "ms", headline=path == first)
            yield Row(f"{name}, size", size / 1000, "kB", MOST_KB if name in paths else None)
    finally:
        server.stop()


def _size(port: int, path: str) -> int:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request("GET", f"/v1/{path}")
        answer = connection.getresponse()
        content = answer.read()
    finally:
        connection.close()
    if answer.status >= 300:
        raise Failed(f"/v1/{path} answered {answer.status}: {content[:200]!r}")
    return len(content)


def _idle(scheduler: FrameworkScheduler, seconds: float) -> Row:
    """Return the CPU of an engine that gets no events, with a route for notifications."""
    ids = map(str, itertools.count())
    routes = Routes((Route("all", Target.WEBHOOK, "http://unused"),))
    worker = PacedWorker(PACE, "notifier")
    notifier = Notifier(routes, {}, ids.__next__, lambda _: None, worker=worker)
    engine = Engine(
        *(scheduler, MemoryStore(), Master(), ids.__next__, lambda _: None),
        clock=lambda: scenes.LATER,
        follower=notifier,
    )
    thread = threading.Thread(target=engine.run)
    began = time.process_time()
    thread.start()
    time.sleep(seconds)
    used, has_run = time.process_time() - began, thread.is_alive()
    engine.stop()
    thread.join()
    if not has_run or notifier.broken:
        raise Failed("the engine or the notifier has ended; the log says why")
    percent = 100 * used / seconds
    return Row("CPU while nobody asks", percent, "%", MOST_IDLE_PERCENT, headline=True)


def _of_one_service(scheduler: FrameworkScheduler, idle_seconds: float) -> list[Row]:
    gc_tuning.settle()
    idle = _idle(scheduler, idle_seconds)
    return [idle, *_answers(lambda: scheduler.view(scenes.LATER + idle_seconds), OF_A_SERVICE)]


def report(
    instances: int = INSTANCES, services: int = SERVICES, idle_seconds: float = IDLE_SECONDS
) -> Report:
    """Measure one service of so many instances, and as many in all of so many services."""
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))
    rows = []
    for case, scene in scenes.OF_ONE_SERVICE.items():
        rows += within(case, _of_one_service(scene(instances), idle_seconds))
    views = scenes.many(services, instances // services)
    gc_tuning.settle()
    rows += within("many services", list(_answers(views, OF_MANY, many=True)))
    about = f"{instances:,} instances of {scenes.TASKS} tasks, in one service and in {services}"
    return Report(about, rows)
