"""When a leader confirms its records, and when the next one may skip the wait for offers."""

from dataclasses import replace
from math import inf

import pytest

from holdfast.core import events as ev
from holdfast.core.records.handover import why_records_unproven
from holdfast.core.records.unrecorded import OFFERS_SECONDS, PROOF_SECONDS
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.state.seal import Handover, Seal
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import MASTER, World, scheduler_of

SEAL = Seal(created=5, version=40, records="abc")
PROOF = Handover(SEAL, SEAL, written=100, asked=90)


@pytest.mark.parametrize(
    ("handover", "why"),
    [
        (None, "no scheduler"),
        (replace(PROOF, seal=None), "not confirmed"),
        (replace(PROOF, found=replace(SEAL, created=95)), "a copy"),
        (replace(PROOF, found=replace(SEAL, version=41)), "a copy"),
        (replace(PROOF, found=replace(SEAL, records="abd")), "differ"),
        (replace(PROOF, seen=101), "gone back"),
        (replace(PROOF, asked=None), "connected"),
        (replace(PROOF, asked=101), "connected"),
    ],
)
def test_each_part_of_the_proof_is_needed(handover, why):
    assert why_records_unproven(PROOF) is None
    assert why in why_records_unproven(handover)


def taken_over(handover):
    """Return a new leader that has just subscribed, with an instance that has failed."""
    world = World(service(1), 2).settle(20)
    world.end("db-0-node")
    world.now += 60
    world.handover, world.launched = handover, []
    world.start(world.core.ledger.service)
    return world


def test_with_a_proof_an_instance_starts_at_once():
    world = taken_over(PROOF)
    world.round(after=0.01)
    assert world.launched


def test_without_one_it_starts_when_the_core_wants_to_wake():
    world = taken_over(replace(PROOF, seal=None))
    end = world.now + OFFERS_SECONDS
    world.round(after=0.5)
    assert (world.launched, world.scheduler.wakes_at(world.now)) == ([], end)
    world.step(ev.Tick(), after=0.5)
    assert world.launched
    assert world.scheduler.wakes_at(world.now) == inf


def test_with_a_proof_it_still_waits_for_all_tasks(monkeypatch):
    world = taken_over(PROOF)
    monkeypatch.setattr(world, "_call_the_roll", lambda ids: None)
    world.start(world.core.ledger.service)
    world.settle(3)
    assert not world.launched


def test_a_proof_does_not_outlast_a_long_time_without_the_master():
    world = taken_over(PROOF)
    world.scheduler = scheduler_of(
        world.core.ledger.service, world.store, world.now, handover=PROOF
    )
    world.step(ev.Subscribed("framework", MASTER), after=PROOF_SECONDS)
    world.round(after=0.5)
    assert not world.launched
    world.step(ev.Tick(), after=0.5)
    assert world.launched


def status(task_id, state):
    return ev.StatusReceived(TaskStatus(task_id, state, agent_id="agent-2"))


def test_a_task_that_no_record_has_ends_the_proof():
    world = taken_over(PROOF)
    world.step(status(f"{world.core.ledger.task_prefix}db-7-node__x", TaskState.RUNNING))
    world.round(after=0.01)
    assert not world.launched


@pytest.mark.parametrize("handover", [None, PROOF])
def test_a_leader_confirms_only_what_it_has_checked_itself(handover):
    world = taken_over(handover)
    world.round(after=0.5)
    assert not world.scheduler.confirms_records
    world.step(ev.Backlog(world.now, world.now + 1), after=1)
    assert not world.scheduler.confirms_records
    world.step(ev.Tick(), after=0.1)
    assert world.scheduler.confirms_records


def test_it_confirms_nothing_without_the_master_and_checks_again_after_that():
    world = taken_over(None).settle(3)
    world.step(ev.Disconnected("lost"))
    assert not world.scheduler.confirms_records
    world.step(ev.Subscribed("framework", MASTER), after=30)
    assert not world.scheduler.confirms_records
    world.step(ev.Tick(), after=OFFERS_SECONDS)
    assert world.scheduler.confirms_records


@pytest.mark.parametrize("of_its_service", [True, False])
def test_it_never_confirms_again_after_a_task_that_no_record_has(of_its_service):
    world = taken_over(None).settle(3)
    id_ = f"{world.core.ledger.task_prefix if of_its_service else 'other__'}db-7-node__x"
    world.step(status(id_, TaskState.RUNNING))
    assert not world.scheduler.confirms_records
    world.step(status(id_, TaskState.FAILED))
    assert not world.settle(3).scheduler.confirms_records


def test_it_confirms_nothing_during_an_uninstall():
    world = taken_over(None).settle(3)
    world.start_uninstall(world.core.ledger.service)
    world.step(ev.Tick(), after=2)
    assert not world.scheduler.confirms_records
