"""Who is asked about, and when again."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.unrecorded import MADE_UP_AGENT_ID
from holdfast.core.tasks import tracker
from holdfast.core.tasks.reconciler import MAX_TASKS_PER_CALL, PERIOD, Reconciler
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import MASTER, World, scheduler_of


def asked(of: Reconciler, begin: int, end: int) -> dict[int, tuple[str, ...]]:
    """The questions by the second they fall due in, of those from `begin` up to `end`."""
    questions = {now: of.take_due_tasks(float(now)) for now in range(begin, end)}
    return {now: tasks for now, tasks in questions.items() if tasks}


def test_who_does_not_answer_is_asked_again_after_1_2_4_and_at_most_30_seconds() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 100.0)
    assert list(asked(reconciliation, 100, 250)) == [100, 101, 103, 107, 115, 131, 161, 191, 221]


def test_only_who_has_not_answered_is_asked_again() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["c", "a", "b"], 0.0)
    assert reconciliation.take_due_tasks(0.0) == ("a", "b", "c")
    reconciliation.on_answer("b")
    assert not reconciliation.awaits_answer("b")
    assert reconciliation.take_due_tasks(1.0) == ("a", "c")
    reconciliation.on_answer("a")
    reconciliation.on_answer("c")
    assert asked(reconciliation, 2, 200) == {}


def test_a_round_is_due_after_the_period_and_asks_at_once_and_anew() -> None:
    reconciliation = Reconciler(period=60.0)
    assert reconciliation.is_round_due(0.0)
    reconciliation.start(["a", "b"], 0.0)
    reconciliation.on_answer("b")
    asked(reconciliation, 0, 60)
    assert not reconciliation.is_round_due(59.0)
    assert reconciliation.is_round_due(60.0)
    reconciliation.start(["b"], 60.0)
    assert asked(reconciliation, 60, 70) == {60: ("b",), 61: ("b",), 63: ("b",), 67: ("b",)}
    assert not reconciliation.is_round_due(119.0)
    assert reconciliation.is_round_due(120.0)


def test_one_noticed_while_nobody_is_asked_about_is_asked_about_at_once() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 0.0)
    asked(reconciliation, 0, 40)
    reconciliation.on_answer("a")
    reconciliation.ask("b", 41.0)
    assert asked(reconciliation, 41, 50) == {41: ("b",), 42: ("b",), 44: ("b",), 48: ("b",)}


def test_one_noticed_meanwhile_is_asked_about_soon_with_the_others() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 0.0)
    assert list(asked(reconciliation, 0, 5)) == [0, 1, 3]
    reconciliation.ask("b", 5.0)
    reconciliation.ask("b", 5.0)
    assert asked(reconciliation, 5, 16) == {6: ("a", "b"), 14: ("a", "b")}


def test_a_silent_task_stays_silent_until_it_answers_or_another_master_is_asked() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["silent"], 0.0)
    asked(reconciliation, 0, 14)
    reconciliation.ask("new", 14.0)
    assert reconciliation.take_due_tasks(15.0) == ("new", "silent")
    reconciliation.on_call_failed(15.0)
    assert list(reconciliation.silent_tasks(60.0)) == ["silent"]
    reconciliation.start(["silent", "new"], PERIOD)
    assert list(reconciliation.silent_tasks(PERIOD)) == ["silent"]
    reconciliation.on_subscribed()
    assert list(reconciliation.silent_tasks(PERIOD)) == []


def test_a_call_that_fails_slowly_makes_no_task_silent() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 0.0)
    reconciliation.take_due_tasks(0.0)
    reconciliation.on_call_failed(15.0)
    assert list(reconciliation.silent_tasks(60.0)) == []


def test_a_failed_repetition_is_repeated_soon_but_only_once() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 0.0)
    assert list(asked(reconciliation, 0, 8)) == [0, 1, 3, 7]
    reconciliation.on_call_failed(8.0)
    assert list(asked(reconciliation, 8, 10)) == [9]
    assert list(reconciliation.silent_tasks(18.0)) == []
    assert list(reconciliation.silent_tasks(19.0)) == ["a"]
    reconciliation.on_call_failed(10.0)
    assert list(asked(reconciliation, 10, 30)) == [25], "a master that fails gets the backoff"


def questions(world: World, after: float) -> list[ef.Reconcile]:
    return [e for e in world.step(ev.Tick(), after=after) if isinstance(e, ef.Reconcile)]


def test_the_core_asks_in_one_call_for_all_who_have_not_answered() -> None:
    world = World(service(2), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    ids = sorted(world.task(pod, "node").id for pod in ("db-0", "db-1"))
    for agent in world.agents.values():
        agent.reachable = False
    world.start(world.core.ledger.service)
    assert questions(world, 0.5) == []
    both = ef.Reconcile(tuple((id_, world.core.ledger.agent_of(id_)) for id_ in ids))
    assert questions(world, 0.5) == [both]
    world.step(ev.StatusReceived(TaskStatus(ids[0], TaskState.RUNNING, agent_id="agent-1")))
    assert questions(world, 2.0) == [ef.Reconcile(both.tasks[1:])]


def test_the_core_begins_a_new_round_after_the_period() -> None:
    world = World(service(1))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    id_ = world.task("db-0", "node").id
    assert questions(world, PERIOD / 2) == []
    one = ef.Reconcile(((id_, world.core.ledger.agent_of(id_)),))
    assert questions(world, PERIOD / 2) == [ef.Reconcile(()), one]


def test_very_many_are_asked_for_in_several_calls() -> None:
    tasks = [f"task-{number}" for number in range(2 * MAX_TASKS_PER_CALL + 1)]
    reconciliation = Reconciler()
    reconciliation.start(tasks, 0.0)
    calls = [reconciliation.take_due_tasks(0.0)]
    reconciliation.on_answer(tasks[-2])
    while reconciliation.unfinished:
        assert not reconciliation.is_settled(60.0)
        calls.append(reconciliation.take_due_tasks(0.0))
    assert [len(call) for call in calls] == [MAX_TASKS_PER_CALL, MAX_TASKS_PER_CALL - 1, 1]
    assert {task for call in calls for task in call} == set(tasks) - {tasks[-2]}


def test_of_many_tasks_only_those_are_asked_for_that_the_master_has_not_told_of(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tracker, "SLICE", 2)
    world = World(service(3), 3).settle(20)
    *told, left = (world.task(f"db-{index}", "node").id for index in range(3))
    world.scheduler = scheduler_of(world.core.ledger.service, world.store, world.now)
    effects = world.step(ev.Subscribed("framework", MASTER))
    roll_call = ef.Reconcile(((world.core.ledger.sentinel_task_id, MADE_UP_AGENT_ID),))
    assert [e for e in effects if isinstance(e, ef.Reconcile)] == [ef.Reconcile(()), roll_call]
    world.step(*(ev.StatusReceived(TaskStatus(id_, TaskState.RUNNING)) for id_ in told))
    assert questions(world, 1.0) == [ef.Reconcile(((left, world.core.ledger.agent_of(left)),))]


def test_an_answer_that_waits_in_a_backlog_is_no_silence() -> None:
    reconciliation = Reconciler()
    reconciliation.start(["a"], 0.0)
    assert reconciliation.take_due_tasks(0.0) == ("a",)
    for now in range(1, 61):
        reconciliation.on_backlog(0.5, now)
        assert reconciliation.take_due_tasks(now) == ()
        assert not reconciliation.is_silent("a", now)
        assert not reconciliation.is_settled(now)
    assert asked(reconciliation, 61, 62) == {61: ("a",)}
    assert list(reconciliation.silent_tasks(69.0)) == []
    assert list(reconciliation.silent_tasks(70.0)) == ["a"]
    reconciliation.on_backlog(80.0, 200.0)
    assert reconciliation.is_silent("a", 200.0), "it has been so before"
