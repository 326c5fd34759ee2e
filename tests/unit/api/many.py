"""A framework of many services at one moment, and a source that shows it and takes commands."""

from collections.abc import Callable
from concurrent.futures import Future

from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import Framework
from holdfast.core.framework.view import FrameworkView
from holdfast.engine.event_log import EventLog
from holdfast.service.hosted import Hosted
from tests.commands import reply_with
from tests.unit.api.pictures import SERVICE, Reply, Source, answered, well

FRAMEWORK = Framework("many", "root", "ours", "zk:2181")
PATH = "/v1/service/team__etcd.prod"
YAML = "name: web\npods: {node: {count: 1, tasks: {server: {goal: RUNNING, cmd: run, cpus: 1}}}}"


class ManySource:
    """Shows one service, `well()`, or `view`, and records what it was given to do."""

    def __init__(self, reply: Reply | None = None, view: FrameworkView | None = None) -> None:
        self._one = Source(reply=reply or answered(200))
        self.commands = self._one.commands
        self.view = view or FrameworkView(
            "framework-1",
            True,
            {SERVICE.name: well()},
            {SERVICE.name: Hosted(SERVICE.name, YAML, {"DB_PASSWORD": "x"}, {"main.tmpl": "y"})},
            frozenset(),
        )
        self.events = self._one.events
        self.offers_timer = self._one.offers_timer
        self.given: list[od.AnyCommand] = []

    def events_of(self, service: str) -> EventLog:
        assert service == SERVICE.name
        return self.events

    def command(self, command: od.Command) -> Future[ef.Reply]:
        assert command.service == SERVICE.name
        return self._one.command(command)

    def order(self, make: Callable[[str], od.AnyCommand]) -> Future[ef.Reply]:
        self.given.append(make("id"))
        future: Future[ef.Reply] = Future()
        future.set_result(reply_with(200, {"message": "added"}))
        return future
