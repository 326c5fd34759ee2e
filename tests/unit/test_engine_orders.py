"""Orders that are answered in a later cycle than the one that took them up."""

import math
from collections.abc import Iterable, Iterator
from concurrent.futures import CancelledError

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework.view import FrameworkView
from holdfast.engine.loop import Engine
from holdfast.state.memory import MemoryStore
from holdfast.state.store import Fenced, Writes
from holdfast_executor.contract.report import Report
from holdfast_executor.contract.volume_use import VolumeUse
from tests.made_up_master import MadeUpMaster
from tests.unit.api.pictures import framework, well


class Slow:
    """A core that answers an order once something else has happened."""

    unfinished = False

    def wakes_at(self, now: float) -> float:
        return math.inf

    def __init__(self) -> None:
        self._waiting: list[od.Command] = []

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        taken = list(events)
        asked = self._waiting if any(isinstance(e, ev.DisruptionAnswered) for e in taken) else []
        self._waiting = [e for e in taken if isinstance(e, od.Command)]
        return [
            effect
            for command in asked
            for effect in (ef.Write("pods/a-0", {}), ef.Reply(command.id, CommandOutcome.DONE, {}))
        ]

    def view(self, now: float) -> FrameworkView:
        return framework(well())

    def journalled(self) -> Iterator[ef.Journalled]:
        return iter(())


class FailingStore(MemoryStore):
    def commit(self, writes: Writes) -> None:
        raise Fenced("another scheduler leads")


def engine(store: MemoryStore) -> Engine:
    return Engine(Slow(), store, MadeUpMaster(), lambda: "order", lambda _: None)


def test_an_order_is_answered_when_its_core_has_an_answer() -> None:
    running = engine(MemoryStore())
    answer = running.command(od.RestartPod("a-0"))
    running.cycle(running._batch() or [])
    assert not answer.done()
    running.cycle([ev.DisruptionAnswered("q", "a", True)])
    assert answer.result(0) == ef.Reply("order", CommandOutcome.DONE, {})


def test_an_order_that_waits_was_not_carried_out_when_the_engine_stops() -> None:
    running = engine(MemoryStore())
    answer = running.command(od.RestartPod("a-0"))
    running.cycle(running._batch() or [])
    running.stop()
    running.run()
    with pytest.raises(CancelledError):
        answer.result(0)


def test_nobody_says_so_when_it_may_have_been_stored() -> None:
    running = engine(FailingStore())
    answer = running.command(od.RestartPod("a-0"))
    running.cycle(running._batch() or [])
    running.post(ev.DisruptionAnswered("q", "a", True))
    with pytest.raises(Fenced):
        running.run()
    assert not answer.done()


class Noting(Slow):
    """A core that keeps what it is told."""

    def __init__(self) -> None:
        super().__init__()
        self.told: list[ev.Event] = []

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        self.told += events
        return []


def test_the_use_of_volumes_is_told_with_the_next_cycle_and_causes_none() -> None:
    core = Noting()
    running = Engine(core, MemoryStore(), MadeUpMaster(), lambda: "order", lambda _: None)
    one, two = {"a": VolumeUse(1.0, 3.0, 2.0)}, {"b": VolumeUse(2.0, 3.0, 1.0)}
    running.reported(Report(one))
    running.reported(Report(two))
    assert running._inbox.take(0) == []
    running.cycle([ev.Tick()])
    running.cycle([ev.Tick()])
    assert core.told == [ev.VolumesMeasured(one | two), ev.Tick(), ev.Tick()]
