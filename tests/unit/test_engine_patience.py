"""How long the engine waits, also with a master that takes no calls."""

import math
import time
from collections.abc import Iterable, Mapping
from typing import Any, cast

import pytest
from structlog.testing import capture_logs

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.engine.inbox import Inbox
from holdfast.engine.loop import TICK_SECONDS, Engine
from holdfast.engine.sender import RETRY_SECONDS
from holdfast.mesos.channel import CallResult, rejected
from holdfast.mesos.messages import MasterInfo
from holdfast.state.memory import MemoryStore
from tests.made_up_master import MadeUpMaster


class Insists:
    """A core that gives the same call again as soon as it failed."""

    unfinished = False

    def wakes_at(self, now: float) -> float:
        return math.inf

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        return [ef.Suppress(("role",))]

    def view(self, now: float) -> Any:
        class Empty:
            definitions_token = 1
            hosted: Mapping[str, Any] = {}
            services: Mapping[str, Any] = {}

        return Empty()

    def journalled(self) -> Iterable[ef.Journalled]:
        return ()


class OutOfReach(MadeUpMaster):
    def __init__(self, calls: int) -> None:
        self.times: list[float] = []
        self.calls = calls
        self.engine: Engine | None = None

    def call(self, message: Mapping[str, Any]) -> CallResult:
        assert self.engine is not None
        self.times.append(time.monotonic())
        if len(self.times) == self.calls:
            self.engine.stop()
        return rejected("not sent: No route to host")


def test_a_call_that_fails_again_and_again_is_tried_ever_more_seldom() -> None:
    link = OutOfReach(4)
    engine: Engine = Engine(
        cast(FrameworkScheduler, Insists()), MemoryStore(), link, lambda: "id", lambda ask: None
    )
    link.engine = engine
    engine.post(ev.Tick())
    engine.run()
    pauses = [later - earlier for earlier, later in zip(link.times, link.times[1:], strict=False)]
    assert len(pauses) == 3
    for doubled, pause in enumerate(pauses):
        assert pause >= RETRY_SECONDS / 2 * 2**doubled


def test_what_waits_for_an_operator_is_a_warning_of_its_own() -> None:
    class Decides(Insists):
        def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
            decisions = [ef.Log("declined"), ef.Log("it waits", "db", warning=True)]
            return [*decisions, *super().step(events, now)]

    link = OutOfReach(1)
    engine: Engine = Engine(
        cast(FrameworkScheduler, Decides()), MemoryStore(), link, lambda: "id", lambda ask: None
    )
    link.engine = engine
    engine.post(ev.Tick())
    with capture_logs() as logs:
        engine.run()
    told = [(entry["log_level"], entry["event"]) for entry in logs]
    assert ("warning", "db: it waits") in told
    assert ("info", "declined") in told


def test_the_core_gets_a_step_when_it_wants_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now, steps = [0.0], []
    subscribed = ev.Subscribed("framework", MasterInfo("", "http://master", "1.11.0"))
    arrivals: list[tuple[float, ev.Event]] = [(0.0, subscribed), (0.75, ev.OfferRescinded("id"))]

    def take(_inbox: Inbox, seconds: float) -> list[ev.Event]:
        now[0], event = arrivals.pop(0) if arrivals else (now[0] + seconds, ev.Tick())
        return [event]

    class Notes(Insists):
        def wakes_at(self, now: float) -> float:
            return 1.25 if now < 1.25 else math.inf

        def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
            steps.append(now)
            if len(steps) == 4:
                engine.stop()
            return []

    monkeypatch.setattr(Inbox, "take", take)
    core, clock = cast(FrameworkScheduler, Notes()), lambda: now[0]
    engine: Engine = Engine(core, MemoryStore(), OutOfReach(0), str, print, clock, steady=clock)
    engine.run()
    assert steps == [0.0, 0.75, 1.25, 1.25 + TICK_SECONDS]
