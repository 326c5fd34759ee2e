"""A waiting instance learns the new id of its agent, unless a task may still use its data."""

from dataclasses import replace

import pytest

from holdfast.core.offers import returned_agents, start_checks
from holdfast.core.offers.batch import OfferBatch
from holdfast.mesos.messages import TaskState
from tests.unit.core.made_up_offers import offer
from tests.unit.core.offers.test_stages import Bench


@pytest.fixture
def bench(monkeypatch):
    """An instance with data, whose start waits."""
    found = Bench().reserve(has_data=True)
    monkeypatch.setattr(start_checks, "has_lost_storage", lambda *_: True)
    return found


def set_state(bench, state):
    tasks = tuple(replace(task, state=state) for task in bench.pod.tasks)
    bench.ledger.put_pod(replace(bench.pod, tasks=tasks))


def offer_under_new_id(bench, offered):
    offers = [replace(offered, agent_id="new")]
    result = bench.evaluator.use_offers(offers, [bench.wanted], "here", bench.now)
    assert not result.started
    return result


@pytest.mark.parametrize("state", [TaskState.UNREACHABLE, TaskState.LOST, TaskState.UNKNOWN])
def test_an_offer_of_all_volumes_ends_an_unreachable_task(bench, state):
    set_state(bench, state)
    result = offer_under_new_id(bench, bench.own_offer())
    (task,) = bench.pod.tasks
    assert (bench.pod.reservation.agent_id, task.state) == ("new", TaskState.GONE)
    assert task.id in bench.ledger.given_up
    assert "db-0: agent host-1 is back with another id (new)" in result.log_lines[0]


def test_a_task_that_has_ended_keeps_its_record(bench):
    tasks = bench.pod.tasks
    offer_under_new_id(bench, bench.own_offer())
    assert (bench.pod.reservation.agent_id, bench.pod.tasks) == ("new", tasks)


def test_an_offer_without_the_volumes_proves_nothing(bench):
    set_state(bench, TaskState.UNREACHABLE)
    before, own = bench.pod, bench.own_offer()
    others = tuple(each for each in own.resources if not each.persistence_id)
    offer_under_new_id(bench, replace(own, resources=others))
    offer_under_new_id(bench, offer(1))
    assert bench.pod == before


def test_the_offer_of_a_clone_proves_nothing(bench):
    set_state(bench, TaskState.UNREACHABLE)
    before = bench.pod
    clone = replace(bench.own_offer(), hostname="clone", agent_id="new")
    offers = bench.evaluator.duplicates.remove_from_offers(OfferBatch([clone]), bench.now)
    offer_under_new_id(bench, *offers)
    assert bench.pod == before


def test_a_live_task_keeps_its_agent_id(bench):
    set_state(bench, TaskState.RUNNING)
    before = bench.pod
    offer_under_new_id(bench, bench.own_offer())
    assert bench.pod == before


@pytest.mark.parametrize("doubt", ["may_write", "awaits_unmount"])
def test_a_possible_writer_of_an_external_volume_keeps_its_agent_id(bench, monkeypatch, doubt):
    set_state(bench, TaskState.UNREACHABLE)
    monkeypatch.setattr(returned_agents, doubt, lambda *_: True)
    before = bench.pod
    offer_under_new_id(bench, bench.own_offer())
    assert bench.pod == before


def test_a_possible_writer_of_a_replicated_volume_keeps_its_agent_id(bench):
    set_state(bench, TaskState.UNREACHABLE)
    bench.ledger.put_pod(replace(bench.pod, replicated_volume_ids=("image",)))
    before = bench.pod
    offer_under_new_id(bench, bench.own_offer())
    assert bench.pod == before
