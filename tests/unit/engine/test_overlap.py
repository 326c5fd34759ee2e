"""Steps are decided while those before are stored and sent, and all keeps its order."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework.overlap import (
    MAX_BACKGROUND_STEPS,
    doubted_task_ids_of,
    may_finish_in_background,
    without_doubted_tasks,
)
from holdfast.core.tasks.echo import ECHO_TASK_PREFIX
from holdfast.engine.background import DaemonThread
from holdfast.engine.loop import MAX_STEPS_AHEAD, Engine, Threads
from holdfast.engine.sender import SLOW_SECONDS
from holdfast.mesos.channel import SENT, unknown
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.state.memory import MemoryStore
from holdfast.state.store import Fenced
from tests.made_up_master import MadeUpMaster
from tests.simulation.busy import SLOWEST
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World, scheduler_of

LAUNCH = ef.Accept(("offer",), ({"type": "RESERVE"}, {"type": "LAUNCH"}), 1.0)


class Rig(MadeUpMaster):
    """The core, the store and the master. Step N stores `N`, and kills the task N."""

    unfinished = may_lag = True

    def __init__(self):
        self.did, self.told, self.result, self.error = [], [], SENT, None
        self.answers = threading.Event()
        self.answers.set()
        self._empty = scheduler_of(service(), MemoryStore(), 0.0).view(0.0)
        self.now, self.more = 0.0, []
        self.engine = Engine(self, self, self, str, print, float, steady=lambda: self.now)
        self.engine._threads = SLOWEST  # as within `run`

    def step(self, events, now):
        self.told.append([type(event).__name__ for event in events])
        name = str(len(self.told))
        self.did.append(f"decide {name}")
        replies = [
            ef.Reply(e.id, CommandOutcome.DONE, {}) for e in events if isinstance(e, od.Command)
        ]
        more, self.more = self.more, []
        return [ef.Write(name, {}), *more, ef.Kill(name, None), ef.Log(name), *replies]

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
        what = message["kill"]["task_id"]["value"] if "kill" in message else message["type"]
        self.did.append(f"send {what}")
        self.answers.wait(30)
        return self.result

    def run(self):
        with ThreadPoolExecutor(1) as storing:
            self.engine.run(Threads(storing, DaemonThread("send")))


def test_the_next_step_is_decided_meanwhile_and_nothing_is_shown_before_it_is_stored():
    rig = Rig()
    rig.engine.cycle([ev.Tick()])
    assert rig.engine.events.last == 0
    rig.engine.cycle([ev.Tick()])
    rig.engine.finish()
    assert rig.did == ["decide 1", "decide 2", "store 1", "store 2", "send 1", "send 2"]


@pytest.mark.parametrize(
    "event",
    [
        ev.Disconnected("gone"),
        ev.StatusReceived(TaskStatus("task", TaskState.GONE)),
        ev.StatusReceived(TaskStatus("db__roll-call", TaskState.UNKNOWN)),
    ],
)
def test_some_events_are_taken_only_after_the_failures_of_the_steps_before(event):
    rig = Rig()
    rig.result, rig.more = unknown("no answer"), [ef.Reconcile(())]
    rig.engine.cycle([ev.Tick()])
    rig.engine.cycle([event])
    assert rig.told[1] == ["CallFailed", "CallFailed", type(event).__name__]


def test_a_failure_is_told_with_all_later_ones_and_that_step_does_not_lag():
    rig = Rig()
    rig.result = unknown("no answer")
    for _ in range(MAX_BACKGROUND_STEPS + 1):
        rig.engine.cycle([ev.Tick()])
    assert rig.told[-1] == ["CallFailed"] * MAX_BACKGROUND_STEPS + ["Tick"]
    assert rig.did[-1] == f"send {MAX_BACKGROUND_STEPS + 1}"


def test_a_step_that_must_not_lag_is_stored_after_the_calls_before():
    rig = Rig()
    rig.engine.cycle([ev.Tick()])
    rig.may_lag = False
    rig.engine.cycle([ev.Tick()])
    assert rig.did[2:] == ["store 1", "send 1", "store 2", "send 2"]


def test_only_a_step_with_other_calls_waits_until_the_master_has_the_question_for_an_echo():
    rig = Rig()
    rig.may_lag = False
    question = ef.Reconcile(((f"{ECHO_TASK_PREFIX}1", "nowhere"),))
    steps = iter([[question], [ef.Write("2", {})], [ef.Kill("3", None)]])
    rig.step = lambda events, now: next(steps)
    for _ in range(3):
        rig.engine.cycle([ev.Tick()])
    assert rig.did == ["store 2", "send RECONCILE", "send 3"]


def test_a_step_is_stored_at_once_if_no_other_follows():
    rig = Rig()
    rig.unfinished = False
    rig.engine.cycle([ev.Tick()])
    assert rig.did == ["decide 1", "store 1"]


def test_a_step_without_effects_leaves_nothing_to_hurry_for():
    rig = Rig()
    rig.step = lambda events, now: []
    rig.engine.cycle([ev.Tick()])
    assert rig.engine._unstored is None
    assert rig.engine.lagging_since() is None


def test_calls_without_an_answer_are_a_backlog():
    rig = Rig()
    rig.unfinished = False
    rig.engine.cycle([ev.Tick()])
    rig.now = SLOW_SECONDS
    rig.engine.cycle([ev.Tick()])
    assert rig.told == [["Tick"], ["Backlog", "Tick"]]
    assert rig.engine.lagging_since() == 0


def test_so_are_answers_that_came_late_between_two_steps():
    rig = Rig()
    rig.unfinished = False
    rig.engine.cycle([ev.Tick()])
    rig.now = 12.0
    rig.engine.finish()
    rig.engine.cycle([ev.Tick()])
    assert rig.told[1] == ["Backlog", "Tick"]


def test_a_silent_master_is_a_backlog():
    rig = Rig()
    rig.silence = lambda: 1.0
    rig.engine.cycle([ev.Tick()])
    assert rig.told == [["Backlog", "Tick"]]


@pytest.mark.parametrize("unfinished", [False, True])
def test_a_slow_store_is_no_slow_master(unfinished):
    rig = Rig()
    rig.unfinished, rig.commit = unfinished, lambda writes: setattr(rig, "now", rig.now + 1)
    for _ in range(2):
        rig.engine.cycle([ev.Tick()])
        rig.engine.finish()
    assert rig.told == [["Tick"]] * 2


def test_the_engine_itself_sends_nothing_for_a_subscription_that_has_ended():
    rig = Rig()
    rig.may_lag = False
    rig.engine.from_master(ev.Disconnected("gone"))
    rig.engine.cycle([ev.Tick()])
    assert rig.did == ["decide 1", "store 1"]


def test_queued_calls_are_not_sent_on_the_next_subscription():
    rig = Rig()
    rig.engine.cycle([ev.Tick()])
    rig.engine.from_master(ev.Disconnected("gone"))
    rig.engine.cycle([ev.Tick()])
    rig.engine.cycle(rig.engine._batch())
    rig.engine.cycle([ev.Tick()])
    rig.engine.finish()
    assert [each for each in rig.did if "send" in each] == ["send 3", "send 4"]
    assert rig.told[1] == ["Backlog", "Tick"]
    assert rig.told[2].count("CallFailed") == 2


def test_the_master_is_told_the_roles_of_that_step_and_not_of_a_later_one():
    rig, sent = Rig(), []

    def framework_update():
        step = len(rig.told)
        return lambda: sent.append(step) or SENT

    engine = rig.engine
    rig.framework_update, rig.more = framework_update, [ef.UpdateFramework()]
    engine.cycle([ev.Tick()])
    engine.cycle([ev.Tick()])
    engine.finish()
    assert sent == [1]


def test_an_order_without_an_answer_gets_steps_while_the_master_owes_answers():
    rig = Rig()
    rig.step = lambda events, now: [ef.Kill("task", None)]
    rig.engine.command(od.RestartPod("db-0"))
    for _ in range(MAX_STEPS_AHEAD):
        rig.engine.cycle(rig.engine._batch())
    assert rig.engine._batch() == [ev.Tick()]


def test_while_the_master_does_not_answer_commands_are_answered_and_other_work_waits():
    rig = Rig()
    rig.answers.clear()
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(rig.run)
        try:
            for _ in range(5):
                assert (
                    rig.engine.command(od.RefreshState("")).result(20).outcome
                    is CommandOutcome.DONE
                )
            assert len(rig.told) <= MAX_STEPS_AHEAD + 5
            assert "send 2" not in rig.did
        finally:
            rig.answers.set()
            rig.engine.stop()
        running.result()


def test_a_fenced_scheduler_sends_nothing_of_either_step():
    rig = Rig()
    rig.error = Fenced("another leads")
    with pytest.raises(Fenced):
        rig.run()
    assert set(rig.did) <= {"decide 1", "decide 2"}


def test_an_engine_that_is_stopped_stores_and_sends_all_that_it_has_decided():
    rig = Rig()
    threading.Timer(0.05, rig.engine.stop).start()
    rig.run()
    steps = range(1, len(rig.told) + 1)
    for what in ("store", "send"):
        assert [each for each in rig.did if what in each] == [f"{what} {n}" for n in steps]
    assert all(rig.did.index(f"store {n}") < rig.did.index(f"send {n}") for n in steps)


@pytest.mark.parametrize(
    "effect",
    [
        ef.Accept(("offer",), ({"type": "DESTROY"},), 1.0),
        ef.Accept(("offer",), ({"type": "UNRESERVE"}, {"type": "LAUNCH"}), 1.0),
        *(ef.AcceptInverse(("offer",), 1.0), ef.Wipe(), ef.Teardown(), ef.DropKey("volume")),
    ],
)
def test_only_plain_steps_lag(effect):
    assert may_finish_in_background([LAUNCH], has_pending_failed_calls=False)
    assert not may_finish_in_background([LAUNCH, effect], has_pending_failed_calls=False)


def test_a_step_that_takes_an_offer_back_does_not_lag():
    world = World(service(1))
    world.settle()
    world.step()
    assert world.scheduler.may_lag
    decline = ef.Decline(("offer",), 1.0)
    world.scheduler._outbox.add_call(decline, "db")
    for number in range(MAX_BACKGROUND_STEPS - 1):  # the failure is told as late as can be
        world.step()
        world.scheduler._outbox.add_call(ef.Kill(str(number), None), "db")
    world.step()
    effects = world.step(ev.CallFailed(decline, "no answer", sent=True))
    assert decline in effects
    assert world.core.has_pending_failed_calls
    assert not world.scheduler.may_lag


def test_no_question_for_a_doubted_launch_goes_before_its_offer_is_taken_back():
    launch = {"type": "LAUNCH", "launch": {"task_infos": [{"task_id": {"value": "new"}}]}}
    doubted = doubted_task_ids_of([ef.Accept(("offer",), (launch,), 1.0)])
    others = [ef.Reconcile(()), ef.Kill("old", None)]
    both = ef.Reconcile((("new", None), ("old", None)))
    calls = [*others, both, ef.Reconcile((("new", None),)), ef.Kill("new", None)]
    assert [without_doubted_tasks(call, ()) for call in calls] == calls
    left = [without_doubted_tasks(call, doubted) for call in calls]
    assert left == [*others, ef.Reconcile((("old", None),)), None, None]


def test_a_queued_kill_is_left_out_if_the_launch_before_it_fails():
    rig = Rig()
    launch = {"type": "LAUNCH", "launch": {"task_infos": [{"task_id": {"value": "3"}}]}}
    rig.engine._delivery.filled = tuple
    rig.result, rig.more = unknown("no answer"), [ef.Accept(("offer",), (launch,), 1.0)]
    for _ in range(3):
        rig.engine.cycle([ev.Tick()])
    rig.engine.finish()
    assert rig.did[-3:] == ["send ACCEPT", "send 1", "send 2"]
    rig.more = [ef.Kill("3", None)]
    rig.engine.cycle([ev.Tick()])  # the core has heard of it
    assert "send 3" in rig.did


def test_a_cycle_before_the_run_is_stored_when_it_returns():
    rig = Rig()
    Engine(rig, rig, rig, str, print).cycle([ev.Tick()])
    assert rig.did == ["decide 1", "store 1", "send 1"]
