"""No stop begins that would hang, and nothing waits for ever for one that does."""

import re
from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.replicated.hanging_writes import STUCK_SECONDS
from holdfast.core.replicated.supply import why_no_new_volume, why_volumes_unusable
from holdfast.mesos.messages import InverseOffer, Unavailability
from tests.simulation.parts.replicated.storage import Pool
from tests.unit.core.replicated.test_conversions import deployed
from tests.unit.core.replicated.with_storage import REPLICATED


@pytest.fixture
def world():
    return deployed(REPLICATED)


def fill(world, patch):
    """Ceph has not marked the pool yet."""
    state = Pool.state
    patch.setattr(Pool, "state", lambda pool: replace(state(pool), used=1.0))
    world.settle(rounds=30).forget()


def test_a_pool_that_is_not_marked_as_full_takes_no_attach_and_no_volume(world, monkeypatch):
    fill(world, monkeypatch)
    ledger = world.core.ledger
    assert "is full" in why_volumes_unusable(ledger.replicas, world.pod("node-0"))
    assert "it is full" in why_no_new_volume(ledger.replicas, ledger.service.pods[0])


@pytest.mark.parametrize(
    ("verb", "more"),
    [(CommandVerb.POD_PAUSE, {}), (CommandVerb.POD_REPLACE, {"empty": ("node-0",)})],
)
def test_a_command_stops_nothing_in_a_full_pool_without_force(world, monkeypatch, verb, more):
    fill(world, monkeypatch)
    assert world.order(verb, "node-0", **more) == 409
    assert re.search("storage fast (takes no new volume, because it )?is full", world.answer)
    assert not world.killed
    assert world.order(verb, "node-0", force=True, **more) == 200


def test_an_instance_is_resumed_in_a_full_pool(world, monkeypatch):
    assert world.order(CommandVerb.POD_PAUSE, "node-0") == 200
    fill(world, monkeypatch)
    assert world.order(CommandVerb.POD_RESUME, "node-0") == 200


def test_a_maintenance_waits_until_the_pool_has_room(world, monkeypatch):
    fill(world, monkeypatch)
    assert (
        world.order(CommandVerb.MAINTENANCE_START, world.pod("node-0").reservation.hostname) == 200
    )
    assert not world.settle().killed
    assert "storage fast is full" in world.core.view(world.now).explanations["node-0"].reason
    monkeypatch.undo()
    world.until(lambda: "node-0-server" in world.killed, rounds=30)


def test_a_maintenance_in_mesos_is_declined_in_a_full_pool(world, monkeypatch):
    fill(world, monkeypatch)
    agent_id = world.pod("node-0").reservation.agent_id
    asked = InverseOffer("i", agent_id, Unavailability(world.now + 60, 60))
    effects = world.step(ev.InverseOffersReceived((asked,)))
    assert any(isinstance(each, ef.DeclineInverse) for each in effects)


def test_an_uninstall_cuts_off_a_task_that_does_not_end_and_names_its_host(world, monkeypatch):
    monkeypatch.setattr(world, "_kill", lambda task_id: None)
    assert world.order(CommandVerb.UNINSTALL, "db") == 200
    world.settle(rounds=10, after=STUCK_SECONDS / 12)
    assert len(world.cluster.images) == 2
    world.settle(rounds=20, after=10.0)
    assert not world.cluster.images
    messages = [step.message for phase in world.plan().phases for step in phase.steps]
    assert any("does not end" in text and "force-complete" in text for text in messages)
