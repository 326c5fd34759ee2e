"""A new scheduler starts nothing until the master has surely told of all tasks."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework import inboxes
from holdfast.core.framework.implicit_reconciliation import IMPLICIT_RECONCILE
from holdfast.core.framework.inboxes import FEW_SERVICES
from holdfast.core.records.unrecorded import UnrecordedSearch
from holdfast.core.tasks import tracker
from holdfast.core.tasks.reconciler import MAX_DELAY, Reconciler
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.core.world import MASTER, Process


def answers(effects):
    asked = (id_ for e in effects if isinstance(e, ef.Reconcile) for id_, _ in e.tasks)
    calls = [id_ for id_ in asked if id_.endswith("roll-call")]
    return [ev.StatusReceived(TaskStatus(id_, TaskState.UNKNOWN)) for id_ in calls]


@pytest.mark.parametrize("services", [1, FEW_SERVICES + 1])
def test_a_roll_call_counts_only_after_a_question_for_all_that_has_arrived(services):
    world = MultiWorld()
    for number in range(services):
        assert world.host(f"s{number}") == 200
    ledgers = world.scheduler._services.ledgers.values()
    for ledger in ledgers:
        ledger.observed.unrecorded = UnrecordedSearch(framework_existed=True)

    def step(*events, after=0.0):
        effects = Process.step(world, *events, after=after)
        while world.scheduler.unfinished:
            effects += Process.step(world)
        return effects

    first = Process.step(world, ev.Subscribed("framework", MASTER))
    assert IMPLICIT_RECONCILE in first
    later = step(ev.CallFailed(IMPLICIT_RECONCILE, "HTTP 503", sent=False), *answers(first))
    step(*answers(later))
    assert all(ledger.observed.unrecorded.awaits_reconciliation for ledger in ledgers)
    again = step(ev.Tick(), after=1.5)
    questions = [effect for effect in (*later, *again) if isinstance(effect, ef.Reconcile)]
    counting = next(n for n, each in enumerate(questions) if "__1__roll-call" in str(each))
    assert IMPLICIT_RECONCILE in questions[:counting]
    step(*answers(again))
    assert not any(ledger.observed.unrecorded.awaits_reconciliation for ledger in ledgers)


def test_the_roll_call_of_a_broken_subscription_does_not_count():
    world = MultiWorld()
    assert world.host("db") == 200
    (ledger,) = world.scheduler._services.ledgers.values()
    ledger.observed.unrecorded = UnrecordedSearch(framework_existed=True)
    first = Process.step(world, ev.Subscribed("framework", MASTER))
    second = Process.step(world, ev.Disconnected("cut"), ev.Subscribed("framework", MASTER))
    Process.step(world, *answers(first))
    assert ledger.observed.unrecorded.awaits_reconciliation
    Process.step(world, *answers(second))
    assert not ledger.observed.unrecorded.awaits_reconciliation


def test_services_that_list_their_tasks_in_several_steps_ask_for_all_once(monkeypatch):
    world = MultiWorld()
    assert world.host("a") == world.host("b") == 200
    world.settle()
    monkeypatch.setattr(tracker, "MAX_LISTED_PER_STEP", 0)
    effects = Process.step(world, ev.Subscribed("framework", MASTER))
    assert IMPLICIT_RECONCILE not in effects
    monkeypatch.setattr(tracker, "MAX_LISTED_PER_STEP", 100)
    monkeypatch.setattr(inboxes, "MAX_WORK", 1)  # one service in a step
    while world.scheduler.unfinished:
        effects += Process.step(world)
    assert effects.count(IMPLICIT_RECONCILE) == 1


def test_the_first_question_is_asked_also_in_an_endless_backlog():
    reconciler = Reconciler()
    reconciler.start(["a"], 0.0, after=1.0)
    asked = []
    for now in range(1, 100):
        reconciler.on_backlog(0.0, now)
        asked += [now] if reconciler.take_due_tasks(now) else []
    assert asked == [MAX_DELAY]


def test_until_all_tasks_of_a_round_are_listed_each_owes_an_answer():
    reconciler = Reconciler()
    reconciler.prepare_round()
    reconciler.ask("launched meanwhile", 0.0)
    assert reconciler.awaits_answer("a")
    assert not reconciler.is_settled(100.0)
    assert not reconciler.take_due_tasks(100.0)
    reconciler.start(["a"], 100.0)
    assert reconciler.take_due_tasks(100.0) == ("a", "launched meanwhile")
