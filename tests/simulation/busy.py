"""A scheduler as in a large cluster: it is behind with the master's events, and decides steps
while those before are still to be stored and sent."""

from concurrent.futures import Future
from functools import cached_property, partial

from holdfast.core import events as ev
from holdfast.core.effects import launched_task_ids
from holdfast.core.records.causes import CauseCode
from holdfast.engine.loop import Engine, Threads
from holdfast.mesos.channel import CallOutcome
from tests.simulation.news_judge import NewsJudge
from tests.simulation.part import Part
from tests.simulation.scheduler import Scheduler, TracedFramework

OF_THE_MASTER = (
    *(ev.StatusReceived, ev.OffersReceived, ev.OfferRescinded, ev.AgentFailed),
    *(ev.InverseOffersReceived, ev.InverseOfferRescinded, ev.Subscribed, ev.Disconnected),
)


class Late(Future):
    """Work that is done only when the engine waits for it."""

    def __init__(self, work):
        super().__init__()
        self._work = work

    def result(self):
        if not self.done():
            self.set_result(self._work())
        return super().result()


class Slowest:
    """Another thread at its slowest."""

    def submit(self, work, *arguments):
        return Late(partial(work, *arguments))


SLOWEST = Threads(Slowest(), Slowest())


class JudgedFramework(TracedFramework):
    @cached_property
    def _judge(self):
        return NewsJudge()

    @cached_property
    def unheard(self):
        """The tasks whose launch has failed, until it is told so."""
        return set()

    def step(self, events, now):
        failed = (event.call for event in events if isinstance(event, ev.CallFailed))
        self.unheard -= {task for call in failed for task in launched_task_ids(call)}
        if self._start is None or not self.may_launch:
            return super().step(events, now)
        self._judge.before(events, *self._services.ledgers.values(), now)
        effects = super().step(events, now)
        for text in self._judge.violations(effects, now):
            self.world.judge.violate(*text.split(": ", 1))
        return effects


class BusyScheduler(Scheduler):
    """Takes one event of the master in a step, and is slow about it."""

    def _engine_of(self, core) -> Engine:
        engine = super()._engine_of(core)
        engine._threads = SLOWEST
        cycle = engine.cycle

        def after_some_answers(events):
            if self.world.overlap.clock.between(0, 1) < 0.2:
                queue = engine._sender._queue
                leave = int(self.world.overlap.clock.between(0, len(queue) / 2))
                for each in list(queue)[: len(queue) - leave]:
                    each.results.result()
            cycle(events)

        engine.cycle = after_some_answers
        return engine

    def call(self, message):
        body, unheard = message.get(message["type"].lower(), {}), self.framework.unheard
        asked = [body] if message["type"] == "KILL" else body.get("tasks", ())
        if any(each["task_id"]["value"] in unheard for each in asked):
            self.world.judge.violate(
                "LAG", "the master is asked for a task that the core does not doubt yet"
            )
        result = super().call(message)
        if result.outcome is CallOutcome.UNKNOWN:
            launches = (each["launch"] for each in body.get("operations", ()) if "launch" in each)
            unheard |= {i["task_id"]["value"] for each in launches for i in each["task_infos"]}
        return result

    def has_unread(self):
        """Most of the time other things wait too, such as reports of executors."""
        waits = any(isinstance(event, OF_THE_MASTER) for event in self._inbox)
        return waits or self._clock.now - self._last_event < 0.3

    def _batch(self):
        at = [n for n, event in enumerate(self._inbox) if isinstance(event, OF_THE_MASTER)]
        end = at[1] if at[1:] else len(self._inbox)
        batch, self._inbox = self._inbox[:end], self._inbox[end:]
        return batch

    def _replaced(self):
        ledgers = self.framework._services.ledgers.values()
        left = (each for ledger in ledgers for each in ledger.retired.values())
        return {each.id for each in left if each.reason.code is CauseCode.POLICY_REPLACE}

    def _cycle_soon(self, low, high):
        super()._cycle_soon(low, high + 0.1)

    def _cycle(self):
        before = self._replaced()
        waits = sum(isinstance(event, OF_THE_MASTER) for event in self._inbox) > 1
        super()._cycle()
        if self.alive and waits and self._replaced() - before:
            self.world.judge.violate(
                "NEWS", "a policy has replaced an instance while events waited unread"
            )
        if self.alive and (self.engine._unstored or self.engine._sender._queue):
            self.world.seen.add("a lag")
            self._cycle_soon(0.0, 0.01)
        if self.alive and self.engine._backlog.since is not None:
            self.world.seen.add("a backlog")
            self._inbox = self._inbox or [ev.Tick()]  # as the engine ticks then
            self._cycle_soon(0.0, 0.01)


class Overlap(Part):
    name = "overlap"
    scheduler_layer = BusyScheduler
    framework_layer = JudgedFramework
    is_punctual = True
