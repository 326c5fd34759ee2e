"""A simulated cluster whose scheduler has all that makes and shows conditions: the API, the
notifier with its sender, the monitor, and the parts that ask for leaders and announce addresses.

All run on the simulated clock. Only the wire to Mesos, ZooKeeper, the receivers of notifications,
the answers of instances and the look at the repository are made up.
"""

import datetime
import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import yaml

from holdfast.api.routes import hosts
from holdfast.api.routes.hosts import CATCH_UP_SECONDS
from holdfast.core import events as ev
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.settings import CoreSettings
from holdfast.daemon.vitals import Monitor
from holdfast.discovery import announcer
from holdfast.discovery.leader_watch import LeaderWatch
from holdfast.engine.loop import Engine
from holdfast.mesos.inventory import parse_state
from holdfast.notify import sender
from holdfast.notify.failures import NotSent
from holdfast.notify.message import Kind
from holdfast.notify.notifier import Notifier
from holdfast.notify.routes import Route, Routes, Target
from holdfast.secrets.delivery import Delivery, RepositoryAccess
from holdfast.secrets.keyring import Keyring
from holdfast.secrets.store import SecretStore
from holdfast.service.load import loads
from holdfast_cli.client import polling
from holdfast_cli.display import watch
from holdfast_cli.operate import move
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.part import Part
from tests.simulation.parts.backups.part import Backups
from tests.simulation.parts.backups.services import REPOSITORY
from tests.simulation.parts.backups.services import definition as backed_up
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World

NAME = "sim"

TICK_SECONDS, LONG_TICK_SECONDS = 5.0, 25.0
"""The second is for waits of an hour. It is less than a stalled scheduler needs."""

_TIME = ThreadPoolExecutor(1, "simulated-time")

ROUTES = Routes(
    (
        Route("pager", Target.WEBHOOK, "http://pager.example"),
        Route("audit", Target.WEBHOOK, "http://audit.example", events=frozenset({Kind.COMMAND})),
    ),
    after=15,
)


def definition(*arguments, **keys):
    """Return the service of `definition_text`."""
    text = definition_text(*arguments, **keys)
    return loads(text, source="svc.yml", read_template=str, environment={})


def definition_text(pod=None, task=None, tasks=None, **top):
    """Return a service of three instances `db`, with these keys added to its pod and server."""
    server = {
        "goal": "RUNNING",
        "cmd": "run",
        "cpus": 0.5,
        "memory": 128,
        "ports": {"client": {"port": 0}},
        "volume": {"path": "data", "type": "ROOT", "size": 100},
        **(task or {}),
    }
    db = {"count": 3, "placement": "hostname:UNIQUE", "min-ready-secs": 0, **(pod or {})}
    whole = {
        "name": NAME,
        "scheduler": {"principal": "sim-principal", "user": "nobody", "zookeeper": "zk:2181"},
        "pods": {"db": {**db, "tasks": {"server": server, **(tasks or {})}}},
        **top,
    }
    return yaml.dump(whole, Dumper=yaml.CSafeDumper, sort_keys=False)


def _in_one_thread(function, *arguments):
    """Simulated processes are greenlets, which stay in one thread. Tests and the API run them."""
    if threading.current_thread().name.startswith("simulated-time"):
        return function(*arguments)
    return _TIME.submit(function, *arguments).result()


def soon(done):
    """Wait for a thread of the scheduler."""
    deadline = time.monotonic() + 30.0
    while not done():
        assert time.monotonic() < deadline
        time.sleep(0.0005)


class _Asking(LeaderWatch):
    def __init__(self, views, roles):
        super().__init__(views)
        self._roles = roles

    def answer(self, question):
        return self._roles.get(question.instance, False)


class _Process(Scheduler):
    def __init__(self, world, *arguments):
        self._stage = world.staged.stage
        self._answers = queue.SimpleQueue()
        self._checked = None
        super().__init__(world, *arguments)

    def _config(self):
        return replace(super()._config(), allowed_commands=self._stage.allowed)

    def _core_options(self, stored):
        core_settings = CoreSettings(repositories=self._stage.repositories)
        return super()._core_options(stored) | {"core_settings": core_settings}

    def _time(self):
        return START + self._clock.now + self._stage.ahead

    def _engine_of(self, core):
        stage = self._stage
        self.sender = sender.Sender(ROUTES, {"pager": stage.told.append, "audit": stage.audit})
        self.monitor = Monitor(self, self.sender, clock=self._time)
        self.monitor.notifier = notifier = Notifier(
            ROUTES, self.store.load(), self._new_id, self.sender.send, self.monitor.vitals
        )
        self.sender.start(notifier.sent)
        self.leaders = _Asking(lambda: self.engine.view.services, stage.roles)
        self.leaders.answers_to(self._answers.put)
        self.monitor.announcer = announcer.Announcer(self.leaders._views, self.leaders)
        delivery = Delivery(
            SecretStore(stage.folder, {}),
            stage.authority,
            lambda: datetime.datetime.fromtimestamp(self._time(), datetime.UTC),
            {REPOSITORY: RepositoryAccess(b"")},
            stage.keyring(self.store.load()),
        )
        return Engine(
            core,
            self.store,
            self,
            self._new_id,
            self._ask,
            clock=self._time,
            steady=lambda: self._clock.now,
            pause=self._pause,
            delivery=delivery,
            follower=notifier,
        )

    @property
    def connected(self):
        """Whether ZooKeeper answers, as the monitor asks it."""
        return self._clock.now >= self.store._shared.away_until

    def _cycle_soon(self, low, high):
        super()._cycle_soon(low, high * 10)

    def _tick(self):
        if self.alive:
            self._look_around()
            self.post(ev.Tick())
            self._clock.after(self._stage.tick_seconds, self._tick)

    def _look_around(self):
        """Do what the threads of the background do, and wait for it."""
        stage, announcing = self._stage, self.monitor.announcer
        if stage.asks_leaders:
            self.leaders.look()
            soon(lambda: not self.leaders._asked)
        answers = [self._answers.get() for _ in range(self._answers.qsize())]
        for answer in sorted(answers, key=lambda each: each.answer.instance):
            self.post(answer)
        announcing.look()
        soon(lambda: not any(told.running for told in announcing._told.values()))
        soon(lambda: not self.sender.waiting()["pager"])
        if stage.repositories and stage.checked is not None:
            self.post(stage.checked)

    def exit(self, reason):
        self.stop()
        super().exit(reason)

    def stop(self):
        for part in (self.sender, self.leaders, self.monitor.announcer):
            part.stop()


class _Staged(Part):
    name = "staged"
    scheduler_layer = _Process
    is_punctual = True

    def __init__(self, stage):
        self.stage = stage


class Stage:
    """`roles` says whether each instance leads, None if it does not answer. `ahead` is added to the
    clock of the next scheduler, which is started with the `allowed` commands, the `repositories`
    and the `authority`. `told` has what has reached the pager."""

    def __init__(self, patch, folder, type_):
        """`type_` runs a command line against the API. Commands wait in simulated time."""
        self.patch, self.folder, self.type = patch, folder, type_
        self.roles, self.asks_leaders = {"db-0": True}, True
        self.ahead, self.tick_seconds = 0.0, TICK_SECONDS
        self.allowed, self.repositories, self.authority = frozenset(), None, None
        self.checked = ev.RepositoriesChecked(NAME, {})
        self.told, self.audit_is_down = [], False
        self.world = None
        self.keyring = Keyring
        steady = SimpleNamespace(monotonic=lambda: self.world.clock.now if self.world else 0.0)
        for module in (polling, watch):
            patch.setattr(module, "sleep", self.wait)
        for module in (move, polling, watch):
            patch.setattr(module, "monotonic", steady.monotonic)
        patch.setattr(hosts, "CATCH_UP_SECONDS", 0.0)  # `Source.post` waits instead
        patch.setattr(announcer, "time", steady)
        patch.setattr(sender, "time", steady)
        patch.setattr(sender, "FIRST_RETRY_SECONDS", 0.002)
        patch.setattr(sender, "LONGEST_RETRY_SECONDS", 0.01)

    def audit(self, notification):
        if self.audit_is_down:
            raise NotSent("connection refused")

    def install(self, **keys):
        """Install a service, and wait until it is healthy. `keys` are those of `definition`."""
        self.begin(definition(**keys), 4)
        self.until(lambda: not self.codes())

    def install_with_backups(self, settings):
        """Install a service with a repository, and make a first backup."""
        self.repositories = {REPOSITORY: None}
        self.begin(backed_up.__wrapped__(settings), 3, Backups(settings))  # tests change `TIMEOUT`
        self.until(lambda: not self.codes())
        self.world.backups.operator.back_up()
        self.until(lambda: self.world.backups.runs.told_made and not self.codes())

    def begin(self, spec, machines=6, *parts):
        """Start a world with these parts."""
        self.world = World(0, spec, machines, parts=[_Staged(self), *parts])
        self.world.clock.run_until = partial(_in_one_thread, self.world.clock.run_until)

    def close(self):
        if self.world is not None:
            self.scheduler.stop()
            _in_one_thread(self.world.close)

    @property
    def scheduler(self):
        return self.world.newest

    def conditions(self):
        return all_conditions(self.scheduler.view, self.scheduler.monitor.vitals())

    def codes(self):
        return {each.code: each.severity for each in reversed(self.conditions())}

    def until(self, done, seconds=600.0):
        deadline = self.world.clock.now + seconds
        while not done():
            trace = "\n".join(self.world.trace[-12:])
            assert self.world.clock.now < deadline, f"{self.conditions()}\n{self.told}\n{trace}"
            self.wait(2 * TICK_SECONDS)

    def wait(self, seconds):
        self.tick_seconds = LONG_TICK_SECONDS if seconds > 200 else TICK_SECONDS
        self.world.clock.run_until(self.world.clock.now + seconds)
        self.tick_seconds = TICK_SECONDS

    def restart(self):
        """Another scheduler takes over."""
        self.scheduler.die()
        self.until(self._is_subscribed)

    def update(self, **keys):
        """Restart the scheduler with another svc.yml."""
        self.world.update_to(definition(**keys))
        self.until(self._is_subscribed)

    def _is_subscribed(self):
        return self.scheduler.alive and self.scheduler.view.connected

    def agent(self, name="db-0"):
        host = self.scheduler.view.pods[name].reservation.hostname
        return next(agent for agent in self.world.agents if agent.hostname == host)

    def task(self, name="db-0", task="server"):
        return self.agent(name).tasks[self.scheduler.view.pods[name].task(task).id]

    def volume(self, name="db-0"):
        return self.scheduler.view.pods[name].reservation.volumes[0].id


class Source:
    """The engine of the present stage, for one API that serves all stages. While the API waits
    for an echo or the answer to a command, the simulated time goes on."""

    stage: Stage

    def __getattr__(self, name):
        return getattr(self.stage.scheduler.engine, name)

    def vitals(self):
        return self.stage.scheduler.monitor.vitals()

    def leader(self, service, endpoint):
        return self.stage.scheduler.leaders.leader(service, endpoint)

    def ask_master(self, roles):
        world = self.stage.world
        told = state(world.master, world.target, world.records.recorded_tasks)
        return parse_state(told, frozenset(roles))

    def post(self, event):
        clock, since = self.stage.world.clock, self.vitals().now
        self.stage.scheduler.post(event)
        clock.run_until(clock.now + CATCH_UP_SECONDS, lambda: self.view.confirmed_until >= since)

    def command(self, command):
        return self.order(lambda id_: replace(command, id=id_))

    def order(self, make):
        clock = self.stage.world.clock
        answer = self.stage.scheduler.order(make(clock.new_id()))
        clock.run_until(clock.now + 60.0, answer.done)
        return answer
