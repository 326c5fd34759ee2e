"""A step is decided while the one before is stored and sent, and all keeps its order."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.overlap import may_lag, without_early_questions
from holdfast.engine.loop import Engine
from holdfast.mesos.channel import SENT, unknown
from holdfast.state.memory import MemoryStore
from holdfast.state.store import Fenced
from tests.simulation.busy import Late
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World, scheduler_of

LAUNCH = ef.Accept(("offer",), ({"type": "RESERVE"}, {"type": "LAUNCH"}), 1.0)


class Rig:
    """The core, the store and the master. Step N stores `N`, and kills the task N."""

    unfinished = may_lag = True

    def __init__(self):
        self.did, self.told, self.result, self.error = [], [], SENT, None
        self._empty = scheduler_of(service(), MemoryStore(), 0.0).view(0.0)
        self.engine = Engine(self, self, self, str, print)
        self.engine._aside = Late  # as within `run`

    def step(self, events, now):
        self.told.append([type(event).__name__ for event in events])
        name = str(len(self.told))
        self.did.append(f"decide {name}")
        return [ef.Write(name, {}), ef.Kill(name, None), ef.Log(name)]

    def view(self, now):
        return self._empty

    def journalled(self):
        return ()

    def wakes_at(self, now):
        return now

    def commit(self, writes):
        if self.error:
            raise self.error
        self.did.append(f"store {writes[0][0]}")

    def call(self, message):
        self.did.append(f"send {message['kill']['task_id']['value']}")
        return self.result


def test_the_next_step_is_decided_meanwhile_and_nothing_is_shown_before_it_is_stored():
    rig = Rig()
    rig.engine.cycle([ev.Tick()])
    assert rig.engine.events.last == 0
    rig.engine.cycle([ev.Tick()])
    rig.engine.finish()
    assert rig.did == ["decide 1", "decide 2", "store 1", "send 1", "store 2", "send 2"]


@pytest.mark.parametrize("event", [ev.Disconnected("gone"), ev.RefreshState("", id="order")])
def test_other_events_are_taken_only_after_the_failures_of_the_step_before(event):
    rig = Rig()
    rig.result = unknown("no answer")
    rig.engine.cycle([ev.Tick()])
    rig.engine.cycle([event])
    assert rig.did[:4] == ["decide 1", "store 1", "send 1", "decide 2"]
    assert rig.told[1] == ["CallFailed", type(event).__name__]


def test_after_a_failed_call_no_step_lags_until_it_is_told():
    rig = Rig()
    rig.result = unknown("no answer")
    for _ in range(3):
        rig.engine.cycle([ev.Tick()])
    assert rig.did[:7] == [
        *("decide 1", "decide 2", "store 1", "send 1", "store 2", "send 2", "decide 3")
    ]
    assert rig.told[2] == ["CallFailed", "CallFailed", "Tick"]


def test_a_step_does_not_lag_if_no_other_follows():
    rig = Rig()
    rig.unfinished = False
    rig.engine.cycle([ev.Tick()])
    assert rig.did == ["decide 1", "store 1", "send 1"]


def test_a_step_without_effects_leaves_nothing_to_hurry_for():
    rig = Rig()
    rig.step = lambda events, now: []
    rig.engine.cycle([ev.Tick()])
    assert rig.engine._lagging is None


def test_a_fenced_scheduler_sends_nothing_of_either_step():
    with ThreadPoolExecutor(1) as thread:
        rig = Rig()
        rig.error = Fenced("another leads")
        with pytest.raises(Fenced):
            rig.engine.run(thread.submit)
    assert rig.did == ["decide 1", "decide 2"]


def test_an_engine_that_is_stopped_stores_and_sends_all_that_it_has_decided():
    with ThreadPoolExecutor(1) as thread:
        rig = Rig()
        threading.Timer(0.05, rig.engine.stop).start()
        rig.engine.run(thread.submit)
        steps = range(1, len(rig.told) + 1)
        carried_out = [each for each in rig.did if not each.startswith("decide")]
        assert carried_out == [f"{what} {n}" for n in steps for what in ("store", "send")]


@pytest.mark.parametrize(
    "effect",
    [
        ef.Accept(("offer",), ({"type": "DESTROY"},), 1.0),
        ef.Accept(("offer",), ({"type": "UNRESERVE"}, {"type": "LAUNCH"}), 1.0),
        *(ef.Reconcile(()), ef.Wipe(), ef.Teardown(), ef.DropKey("volume")),
    ],
)
def test_only_plain_steps_lag(effect):
    assert may_lag([LAUNCH], withdrawing=False)
    assert not may_lag([LAUNCH, effect], withdrawing=False)


def test_a_step_that_takes_an_offer_back_does_not_lag():
    world = World(service(1))
    world.settle()
    world.step()
    assert world.scheduler.may_lag
    decline = ef.Decline(("offer",), 1.0)
    world.scheduler._out.call(decline, "db")
    world.step()  # the failure is told one step late
    effects = world.step(ev.CallFailed(decline, "no answer", sent=True))
    assert decline in effects
    assert world.core.withdrawing
    assert not world.scheduler.may_lag


def test_no_question_for_a_doubted_launch_goes_before_its_offer_is_taken_back():
    launch = {"type": "LAUNCH", "launch": {"task_infos": [{"task_id": {"value": "new"}}]}}
    failed = [ev.CallFailed(ef.Accept(("offer",), (launch,), 1.0), "no answer", sent=True)]
    others = [ef.Reconcile(()), ef.Kill("old", None)]
    both = ef.Reconcile((("new", None), ("old", None)))
    effects = [*others, both, ef.Reconcile((("new", None),)), ef.Kill("new", None)]
    assert without_early_questions(effects, []) == effects
    assert without_early_questions(effects, failed) == [*others, ef.Reconcile((("old", None),))]


def test_a_cycle_before_the_run_is_stored_when_it_returns():
    rig = Rig()
    Engine(rig, rig, rig, str, print).cycle([ev.Tick()])
    assert rig.did == ["decide 1", "store 1", "send 1"]
