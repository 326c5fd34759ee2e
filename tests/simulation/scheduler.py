"""A scheduler process of the simulation: the real core and engine on a simulated wire and store."""

from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.task_records import DEAD_STATES
from holdfast.core.settings import DEFAULT_CORE_SETTINGS
from holdfast.core.tasks.readiness import PAUSE_SECONDS
from holdfast.core.view import View
from holdfast.engine.loop import Engine
from holdfast.mesos.calls import framework_info
from holdfast.mesos.channel import SENT, CallOutcome, CallResult, rejected, unknown
from holdfast.mesos.messages import MasterInfo, TaskState
from holdfast.mesos.parse import parse_inverse_offers, parse_offer, parse_task_status
from holdfast.secrets.delivery import Delivery, RepositoryAccess
from holdfast.secrets.keyring import Keyring
from holdfast.service.hosted import split_path
from holdfast.state.memory import MemoryStore
from holdfast.state.seal import Handover
from holdfast.state.store import (
    LAST_RECORD,
    Fenced,
    LeadershipLost,
    StoreUnavailable,
    Writes,
    decode,
)
from holdfast_executor.contract.progress import Progress
from holdfast_executor.contract.report import Report
from tests.commands import status_of
from tests.made_up_master import MadeUpMaster
from tests.simulation.agent import REGION
from tests.simulation.clock import START, Clock
from tests.simulation.part import stacked

if TYPE_CHECKING:
    from tests.simulation.world import World

OWN = "10.0.0.5:8080"
"""The scheduler of the operators, whose starts may order updates."""

PRINCIPAL = "sim-principal"
FRAMEWORK = Framework("many", "root", PRINCIPAL, "zk")
"""One to which operators add services; no more than `LIMIT` are deployed at once at first."""
LIMIT = 2

SETTINGS = LaunchSettings("http://scheduler/executor.pyz", "scheduler", 8080, "0" * 64)
SILENCE_SECONDS = 75.0
"""Five heartbeats: how long a scheduler believes in a silent stream."""

QUIET_SECONDS = 15.0
IDLE_TICK_SECONDS = 4.0


class Crash(BaseException):
    """The scheduler's process dies here. Not an Exception: no handler may survive it."""


class Records:
    """The records in ZooKeeper with their epoch, shared by all scheduler processes."""

    def __init__(self) -> None:
        self.raw: dict[str, bytes] = {}
        self.epoch = 0
        self.away_until = 0.0
        self.slow_until = 0.0
        self.stale_writes: list[str] = []
        self.begun_anew: list[str] = []
        self.recorded_tasks: dict[str, float] = {}
        self.recorded_intents: set[str] = set()
        self.recorded_volumes: set[str] = set()
        self.wanted_tasks: dict[str, bool] = {}
        """By id whether the last record that had the task, of whatever copy, wanted it to run."""
        self.kinds: set[str] = set()
        """The kinds of records that were ever stored."""
        self.of_tenants: dict[str, Records] = {}
        """By the key of another service in the framework, what is noted of that one."""
        self.watch: Callable[[Writes], None] = lambda writes: None

    def tasks_in(self, writes: Writes) -> set[str]:
        """The tasks that the records have so far of the instances to be written."""
        known = {path: self.raw[path] for path, _ in writes if "pods/" in path and path in self.raw}
        return {task["id"] for path, raw in known.items() for task in decode(path, raw)["tasks"]}

    def note(self, writes: Writes, now: float, former: Collection[str]) -> None:
        """Remember what was ever stored, and tasks since when, for whoever judges what is sent.

        Paths are those within the records of the service. `former` are the tasks that its instances
        had until now.
        """
        self.wanted_tasks |= dict.fromkeys(former, False)
        split = [(*split_path(path), data) for path, data in writes]
        for tenant, records in self.of_tenants.items():
            if its := [(path, data) for key, path, data in split if key == tenant]:
                records.note(its, now, former)
        writes = [(path, data) for key, path, data in split if key not in self.of_tenants]
        self.kinds.update(path.partition("/")[0] for path, data in writes if data)
        for path, data in writes:
            if data is not None and path.startswith(("pods/", "retired/")):
                runs_on = path.startswith("pods/")
                for task in (data if runs_on else data["former"])["tasks"]:
                    ends = task["stopping"] is not None or TaskState(task["state"]) in DEAD_STATES
                    self.wanted_tasks[task["id"]] = runs_on and not ends
            if data is not None and path.startswith("pods/") and data["reservation"]:
                self.recorded_volumes |= {volume["id"] for volume in data["reservation"]["volumes"]}
            if data is not None and path.startswith("pods/"):
                for task in data["tasks"]:
                    self.recorded_tasks.setdefault(task["id"], now)
            elif data is not None and path.startswith("intents/"):
                self.recorded_intents.add(data["volume_id"])
        self.watch(writes)


class FencedStore(MemoryStore):
    """One scheduler's hold on the records; only the newest may write."""

    fence = True
    handover: Handover | None = None

    def __init__(
        self,
        shared: Records,
        clock: Clock,
        boundary: Callable[[], None],
        pause: Callable[[float], None],
    ) -> None:
        super().__init__(shared.raw)
        shared.epoch += 1
        self.epoch = shared.epoch
        self._shared = shared
        self._clock = clock
        self._boundary = boundary
        self._pause = pause

    def subscribes_anew(self, living: Iterable[str]) -> None:
        """The leader is about to get another framework; these tasks of the one before run."""
        if self.epoch == self._shared.epoch:
            self._shared.begun_anew += living

    def commit(self, writes: Writes) -> None:
        self._boundary()
        if self._clock.now < self._shared.slow_until:
            self._pause(self._clock.between(0.1, 4.0))
        if self._clock.now < self._shared.away_until:
            self.fail_next(StoreUnavailable("the simulated ZooKeeper is away"))
        elif self.epoch != self._shared.epoch:
            if self.fence:
                raise Fenced("another scheduler leads")
            self._shared.stale_writes.append(str([path for path, _ in writes]))
        before, former = self.commits, self._shared.tasks_in(writes)
        try:
            super().commit(writes)
        finally:
            if self.commits > before:  # it is applied, whether or not that is told
                self._shared.note(writes, self._clock.now, former)
        self._boundary()

    def wipe(self) -> None:
        self._boundary()
        if self._clock.now < self._shared.away_until:
            self.fail_next(StoreUnavailable("the simulated ZooKeeper is away"))
        elif self.epoch != self._shared.epoch and self.fence:
            raise Fenced("another scheduler leads")
        last = self.records.get(LAST_RECORD)
        super().wipe()
        if last is not None:  # it is deleted after all others
            self.records[LAST_RECORD] = last
            self._boundary()
            del self.records[LAST_RECORD]
        self._boundary()


class Stream:
    """A subscription: events arrive in order, until it breaks."""

    def __init__(self, owner: Scheduler, clock: Clock, stream_id: str) -> None:
        self.open = True
        self.heard = True
        self.subscribed = False
        self.stream_id = stream_id
        self._owner = owner
        self._clock = clock
        self._last = 0.0
        self._slow_until = 0.0

    def deliver(self, kind: str, body: Any) -> None:
        delay = self._clock.between(0.001, 0.05)
        if self._clock.now < self._slow_until:
            delay = self._clock.between(0.5, 8.0)
        self._last = max(self._last, self._clock.now + delay)
        self._clock.at(self._last, lambda: self._arrive(kind, body))

    def report(self, report: Report) -> None:
        if self.heard and self.subscribed and self._owner.alive:
            # No other thread would empty a full inbox, so it must never count as full.
            self._owner.engine._inbox._master_weight = 0
            self._owner.engine.reported(report)

    def progress(self, task_id: str, progress: Progress) -> None:
        if self.heard and self.subscribed and self._owner.alive:
            self._owner.post(ev.ProgressReported(task_id, progress))

    def slow_down(self, seconds: float) -> None:
        self._slow_until = self._clock.now + seconds

    def _arrive(self, kind: str, body: Any) -> None:
        if self.heard:
            self._owner.hear(self, kind, body)


class Faults:
    """What is to go wrong at the next boundary or call; set by the fault plan."""

    def __init__(self) -> None:
        self.crash_in: int | None = None
        self.calls: list[tuple[str, float]] = []


class TracedFramework(FrameworkScheduler):
    """The decisions of a process, told to the trace."""

    log: Callable[[str], None]

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        effects = super().step(events, now)
        for effect in effects:
            if isinstance(effect, ef.Log):
                named = effect.service and self._start is None
                self.log(f"{effect.service}: {effect.text}" if named else effect.text)
            elif isinstance(effect, ef.Reply):
                self.log(f"reply {status_of(effect)}: {effect.body['message']}")
        return effects


class Scheduler(MadeUpMaster):
    """A process from its start to its end; `alive` in between."""

    framework_type = TracedFramework
    store_type = FencedStore

    def __init__(self, world: World, name: str, start: SchedulerStart | None) -> None:
        """Without a `start` for one service, operators add services to it."""
        self.world, clock = world, world.clock
        self.name = name
        self.started = start
        self.runs_since = clock.now
        self.alive = True
        self.faults = Faults()
        self.subscribed_at = -1e9
        self.offered: dict[str, deque[tuple[float, float, float]]] = {}
        """By agent when, and how many cpus and MB nobody had, its core was offered lately."""
        self.heard: set[str] = set()
        self.questions: dict[str, float] = {}
        """The tasks heard of since it subscribed, and those it asks about, since when, or since
        it last did so in vain."""
        self._clock = clock
        self._master = world.master
        self._is_lazy = not world.is_punctual
        """Whether it takes more events at once, and looks at the clock less often, to save time."""
        self._skew = clock.between(-2.0, 2.0)
        self._inbox: list[ev.Event] = []
        self._busy = False
        self._scheduled = False
        self._dying = False
        self._stream: Stream | None = None
        self.decided_at = self._last_cycle = self._last_event = clock.now
        self.store = self.store_type(world.records, clock, self._boundary, self._pause)
        stored, layers = self.store.load(), (part.framework_layer for part in world.parts)
        self.framework = stacked(self.framework_type, *layers)(
            stored,
            self._config(),
            SETTINGS,
            self._new_id,
            self._time(),
            scheduler=OWN if start is None else start.scheduler,
            start=start,
            limit=LIMIT if start is None else 0,
            uninstall=world.uninstalling,
            handover=self.store.handover,
            **self._core_options(stored),
        )
        self.framework.log, self.framework.world = self._log, world
        self.engine = self._engine_of(self.framework)
        self._roles: Sequence[str] | None = ()
        self._over = self.framework.has_ended
        self._log("starts")
        self._connect_soon(0.1, 1.0)
        self._tick()

    def _config(self) -> Framework:
        return FRAMEWORK if self.started is None else framework_of(self.started.definition)

    def _core_options(self, stored: Mapping[str, Any]) -> dict[str, Any]:
        return {"core_settings": DEFAULT_CORE_SETTINGS}

    def _keyring(self, core: Any) -> Keyring | None:
        return None

    def _follower(self) -> Any:
        return None

    def _engine_of(self, core: Any) -> Engine:
        repositories, keyring = {"archive": RepositoryAccess(b"")}, self._keyring(core)
        return Engine(
            *(core, self.store, self, self._new_id, self._ask),
            delivery=Delivery(self.world.secret, None, repositories=repositories, keyring=keyring),
            clock=self._time,
            steady=lambda: self._clock.now,
            pause=self._pause,
            follower=self._follower(),
        )

    @property
    def view(self) -> View:
        """That of the world's own service."""
        return self.engine.view.services[self.world.spec.name]

    @property
    def ledger(self) -> Ledger:
        return self.framework._services[self.world.spec.name].ledger

    def _log(self, text: str) -> None:
        self.world.log(f"{self.name}: {text}")

    # -- what the engine is given -------------------------------------------------------------

    def _new_id(self) -> str:
        return self._clock.new_id()

    def _time(self) -> float:
        return START + self._clock.now + self._skew

    @property
    def clock_is_right(self) -> bool:
        """By and large, as clocks are."""
        return abs(self._skew) < 60.0

    @property
    def listens(self) -> bool:
        """Whether it can ask the master, and would hear of an answer."""
        stream = self._stream
        return (
            not self._busy
            and stream is not None
            and stream.subscribed
            and stream.heard
            and self._master.subscriber is stream
        )

    def set_clock(self, seconds: float) -> None:
        """The clock of its machine goes forwards, or back, by so much."""
        self._log(f"its clock is set by {seconds:+.0f} s")
        self._skew += seconds

    def _pause(self, seconds: float) -> None:
        self._clock.run_until(self._clock.now + seconds)
        if self._dying:
            raise Crash

    def _inspect(self, question: ef.InspectAgent) -> None:
        """The agent answers, or the connection to it fails, some time later."""

        def answer() -> None:
            if self.alive:
                self._log(f"asked {question.agent_id} what it can do")
                features = self._master.features(question.agent_id)
                reason = "" if features else "connection refused"
                self.post(ev.AgentInspected(question.agent_id, features, reason))

        self._clock.after(self._clock.between(0.01, 3.0), answer)

    def _relabel(self, question: ef.Relabel, sent: int = 0) -> None:
        """Each call takes a moment, and the process may die between two."""

        def send() -> None:
            if not self.alive:
                return
            status = self._master.reserve_resources(question.calls[sent]["reserve_resources"])
            if status == 202 and sent + 1 < len(question.calls):
                self._relabel(question, sent + 1)
            elif self.alive:
                refusal = "" if status == 202 else f"HTTP {status}"
                no_effect = not sent and status in (400, 403)
                self.post(ev.RelabelAnswered(question.id, refusal, no_effect))

        self._clock.after(self._clock.between(0.01, 0.3), send)

    def _ask(self, question: ef.ExternalRequest) -> None:
        if isinstance(question, ef.InspectAgent):
            self._inspect(question)
        elif isinstance(question, ef.Relabel):
            self._relabel(question)
        elif isinstance(question, ef.AskQuotas | ef.ReadFetchError):
            pass  # there are no quotas here, and nothing is fetched
        else:
            self._log(f"asks whether {question.question['pod']} may be stopped")
            self.world.coordinator.ask(question, self._told)

    def _told(self, answer: ev.DisruptionAnswered) -> None:
        if self.alive:
            self.post(answer)

    def call(self, message: Mapping[str, Any]) -> CallResult:
        self._boundary()
        result = self._call(message)
        self._boundary()
        return result

    def teardown(self) -> CallResult:
        result = self.call({"type": "TEARDOWN"})
        if result.outcome is CallOutcome.SENT:
            self._end_stream()
        return result

    def update_framework(self) -> CallResult:
        """Tell the master the roles, if it knows others."""
        if self._roles == self.framework.roles:
            return SENT
        roles = self.framework.roles
        body = {"framework_info": self._info(), "suppressed_roles": self.framework.suppressed_roles}
        result = self.call({"type": "UPDATE_FRAMEWORK", "update_framework": body})
        if result.outcome is CallOutcome.UNKNOWN:
            self._roles = None  # it may still arrive, after later ones
        elif result.outcome is CallOutcome.SENT and self._roles is not None:
            self._roles = roles
        return result

    def _end_stream(self) -> None:
        """The framework is over: nothing more is heard, and no subscription tried."""
        self._over = True
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.heard = False

    def _call(self, message: Mapping[str, Any]) -> CallResult:
        stream = self._stream
        if stream is None or not stream.subscribed:
            return rejected("not subscribed to a master")
        fault, seconds = self.faults.calls.pop(0) if self.faults.calls else ("", 0.0)
        if message["type"] == "RECONCILE":
            answered = {e.status.task_id for e in self._inbox if isinstance(e, ev.StatusReceived)}
            for asked in message["reconcile"]["tasks"]:
                task_id = asked["task_id"]["value"]
                if task_id in answered:
                    continue  # asked before it took up the answer
                # One that may not arrive leaves the answer open for as long again.
                since = None if fault else self.questions.get(task_id)
                self.questions[task_id] = self._clock.now if since is None else since
        if fault:
            self._log(f"{message['type']} meets: {fault}")
        if fault == "slow":
            self._clock.run_until(self._clock.now + seconds)
            if self._dying:
                raise Crash
        if fault == "rejected":
            return rejected("HTTP 503: the master is busy")
        if fault == "lost":
            return unknown("no answer")
        if fault == "late":
            self._clock.after(seconds, lambda: self._arrives_late(stream, message))
            return unknown("no answer")
        if not self._master.up:
            return rejected("connection refused")
        if self._master.subscriber is not stream:
            self._lose_stream(stream, "the master no longer knows the subscription")
            return rejected("HTTP 403: not subscribed", stale=True)
        self._master.call(message)
        return unknown("no answer") if fault == "answer lost" else SENT

    def _arrives_late(self, stream: Stream, message: Mapping[str, Any]) -> None:
        if self._master.up and self._master.subscriber is stream:
            self._log(f"{message['type']} arrives late")
            self._master.call(message)

    def _boundary(self) -> None:
        """A place between two steps where the process may die."""
        if self.faults.crash_in is not None:
            self.faults.crash_in -= 1
            if self.faults.crash_in <= 0:
                raise Crash

    # -- the loop -----------------------------------------------------------------------------

    def post(self, event: ev.Event) -> None:
        if not isinstance(event, ev.RoleAnswered | ev.Tick):  # these also come when all is quiet
            self._last_event = self._clock.now
        self._inbox.append(event)
        self._cycle_soon(0.001, 0.05)

    def order(self, command: od.AnyCommand) -> Future[ef.Reply]:
        """An operator's command; it is answered once what came of it is stored."""
        answer: Future[ef.Reply] = Future()
        self.engine._answers[command.id] = answer
        self.post(command)
        return answer

    def _cycle_soon(self, low: float, high: float) -> None:
        if not self._scheduled:
            self._scheduled = True
            high *= 30 if self._is_lazy else 1
            self._clock.after(self._clock.between(low, high), self._cycle)

    def _tick(self) -> None:
        """As often as the engine when something went on lately, and else not: it costs the most."""
        if not self.alive:
            return
        if self._is_lazy:
            self._tick_lazily()
            return
        if not self._busy and not self._scheduled and self._clock.now - self._last_cycle >= 1.0:
            self._inbox.append(ev.Tick())
            self._scheduled = True
            self._cycle()
        quiet = self._clock.now - self._last_event >= QUIET_SECONDS
        self._clock.after(IDLE_TICK_SECONDS if quiet else 1.0, self._tick)

    def _tick_lazily(self) -> None:
        seconds = self._tick_seconds()
        if self._clock.now - self._last_cycle >= seconds / 2:
            self._inbox.append(ev.Tick())
            self._cycle_soon(0.0, 0.0)
        self._clock.after(seconds, self._tick)

    def _tick_seconds(self) -> float:
        """It looks more often while a task must stay ready, or a new master waits for agents."""
        pods = (
            pod for each in self.framework._services.values() for pod in each.ledger.pods.values()
        )
        proves = any(task.running and task.min_ready_since for pod in pods for task in pod.tasks)
        if proves or self._master.recovered:
            return PAUSE_SECONDS * 0.6
        return 10.0 if self._clock.now - self._last_event < 30.0 else 20.0

    def _note_offers(self, batch: Iterable[ev.Event]) -> None:
        for event in batch:
            for offer in event.offers if isinstance(event, ev.OffersReceived) else ():
                free = {"cpus": 0.0, "mem": 0.0}
                for resource in offer.resources:
                    if resource.role is None and resource.name in free:
                        free[resource.name] += resource.amount
                lately = self.offered.setdefault(offer.agent_id, deque(maxlen=50))
                lately.append((self._clock.now, free["cpus"], free["mem"]))

    def _batch(self) -> list[ev.Event]:
        batch, self._inbox = self._inbox, []
        return batch

    def _cycle(self) -> None:
        self._scheduled = False
        if not self.alive or self._busy:
            return
        batch = self._batch()
        self._note_offers(batch)
        self._busy = True
        self.decided_at = self._last_cycle = self._clock.now
        try:
            self.engine.cycle(batch)
        except Crash:
            self._busy = False
            self.exit("crashed")
            return
        except LeadershipLost as lost:
            self._busy = False
            self.exit("fenced" if isinstance(lost, Fenced) else f"{lost}")
            return
        self._busy = False
        if self._dying:
            self.exit("crashed")
        elif self._inbox or self.failed_calls or self.framework.unfinished:
            self._cycle_soon(0.0, 0.01)

    @property
    def failed_calls(self) -> Sequence[ev.Event]:
        return self.engine._sender.failed

    def die(self) -> None:
        """Kill the process; when it is within a cycle, at its next wait."""
        if self._busy:
            self._dying = True
        elif self.alive:
            self.exit("killed")

    def exit(self, reason: str) -> None:
        if not self.alive:
            return
        self.alive = False
        self._log(f"{reason}: process ends")
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.heard = False
            self._clock.after(
                self._clock.between(0.0, 0.5), lambda: self._master.unsubscribe(stream)
            )
        self.world._exited(self, reason)

    # -- the subscription ---------------------------------------------------------------------

    def _connect_soon(self, low: float, high: float) -> None:
        self._clock.after(self._clock.between(low, high), self._connect)

    def _connect(self) -> None:
        if not self.alive or self._stream is not None or self._over:
            return
        if not self._master.up:
            self._connect_soon(1.0, 4.0)
            return
        if not self.store.records:  # they come first
            self._cycle()
            if not self.alive:
                return
            if not self.store.records:  # a cycle still waits for the store
                self._connect_soon(1.0, 4.0)
                return
        self._stream = Stream(self, self._clock, f"stream-{self._clock.new_id()}")
        self._subscribe(self._stream)

    def _info(self) -> dict[str, Any]:
        config = self.framework.config
        return framework_info(config.name, roles=self.framework.roles, user=config.user)

    def _subscribe(self, stream: Stream) -> None:
        framework = self.framework
        if framework.framework_id is None:
            self.store.subscribes_anew(t.id for t in self._master.tasks.values() if t.used)
            self.world.judge.subscribes_anew(self._master.agents.keys() | self._master.had_tasks)
        self._roles = framework.roles
        self._master.subscribe(
            stream, framework.framework_id, self._info(), framework.suppressed_roles
        )

    def break_stream(self, half_open: bool) -> None:
        """The event stream breaks; half open, the scheduler finds out by missed heartbeats only."""
        stream = self._stream
        if stream is None:
            return
        if half_open:
            self._log("the event stream falls silent")
            stream.heard = False
            self._clock.after(
                SILENCE_SECONDS, lambda: self._lose_stream(stream, "five heartbeats missed")
            )
        else:
            self._master.unsubscribe(stream)
            self._lose_stream(stream, "connection reset")

    def slow_stream(self, seconds: float) -> None:
        if self._stream is not None:
            self._log("the event stream is slow")
            self._stream.slow_down(seconds)

    def master_gone(self) -> None:
        if self._stream is not None:
            stream = self._stream
            self._clock.after(
                self._clock.between(0.0, 3.0), lambda: self._lose_stream(stream, "the master left")
            )

    def _lose_stream(self, stream: Stream, reason: str) -> None:
        if self._stream is not stream:
            return
        self._stream = None
        stream.heard = False
        self._clock.after(self._clock.between(0.0, 1.0), lambda: self._master.unsubscribe(stream))
        if self.alive:
            self.post(ev.Disconnected(reason))
            self._connect_soon(0.5, 8.0)

    def hear(self, stream: Stream, kind: str, body: Any) -> None:
        if not self.alive or stream is not self._stream:
            return
        match kind:
            case "SUBSCRIBED":
                stream.subscribed = True
                self.subscribed_at = self._clock.now
                self.heard.clear()
                self.questions.clear()
                master = MasterInfo(
                    f"master-{self._master.generation}",
                    "http://master:5050",
                    self._master.version,
                    region=REGION,
                )
                self.post(ev.Subscribed(body, master))
            case "OFFERS":
                self.post(ev.OffersReceived(tuple(parse_offer(offer) for offer in body)))
            case "INVERSE_OFFERS":
                asked = {"inverse_offers": {"inverse_offers": body}}
                self.post(ev.InverseOffersReceived(parse_inverse_offers(asked)))
            case "RESCIND_INVERSE_OFFER":
                self.post(ev.InverseOfferRescinded(body))
            case "RESCIND":
                self.post(ev.OfferRescinded(body))
            case "UPDATE":
                status = parse_task_status(body)
                self.heard.add(status.task_id)
                self.questions.pop(status.task_id, None)
                self.post(ev.StatusReceived(status))
            case "FAILURE":
                self.post(ev.AgentFailed(*body))
            case "ERROR" if "removed" in body and self.framework.is_deregistering:
                self._end_stream()
                self.post(ev.FrameworkRemoved())
            case "ERROR":
                if self._busy:
                    self._dying = True
                else:
                    self.exit(f"ERROR {body}")
            case _:
                raise AssertionError(kind)
