"""A service takes the external volumes of another only once nothing of that one can write."""

import pytest

from holdfast.core import uninstall
from holdfast.core.offers import unexpected_resources
from tests.sampling import sample
from tests.simulation.faults import Fault
from tests.simulation.parts.many.handover import HANDOVER, Handover, Way
from tests.simulation.parts.many.services import bystander
from tests.simulation.run import report, run
from tests.simulation.world import World, quiet

REMOVED = Way.REMOVED.value
"""A seed in which the giver is removed."""
SLOW_UNMOUNT = [
    Fault(58.0, "slow_unmount", 0),
    Fault(59.0, "slow_unmount", 1),
    Fault(60.0, "hand_over", 0),
]
FORGET = "`holdfast plan force-complete deploy unreserve-resources-{}`"


def assert_refused_and_then_taken(outcome):
    assert not outcome.violations, report(outcome)
    _, refused, after = "\n".join(outcome.trace).rpartition("taker would be a second writer")
    assert refused
    assert " LAUNCH taker-0 " in after


@pytest.mark.slow
@pytest.mark.parametrize("way", Way)
def test_the_taker_waits_for_a_writer_that_is_cut_off(way):
    faults = [Fault(59.0, "cut_writer", 999), Fault(60.0, "hand_over", 0), Fault(80.0, "kill", 0)]
    assert_refused_and_then_taken(run(way.value, faults, 300.0, HANDOVER))


@pytest.mark.slow
@pytest.mark.parametrize("way", Way)
def test_the_refusal_names_the_way_out_if_the_machine_is_lost(way):
    faults = [Fault(59.0, "lose_writer", 0), Fault(60.0, "hand_over", 0)]
    assert_refused_and_then_taken(run(way.value, faults, 200.0, HANDOVER))


@pytest.mark.slow
def test_an_uninstall_waits_for_a_slow_unmount():
    outcome = run(REMOVED, SLOW_UNMOUNT, 500.0, HANDOVER)
    assert_refused_and_then_taken(outcome)
    assert not any("force-complete" in line for line in outcome.trace if "operator: " in line)


def test_an_uninstall_that_does_not_wait_for_the_unmount_is_found(monkeypatch):
    for module in (uninstall, unexpected_resources):
        monkeypatch.setattr(module, "may_write", lambda *_: False)
        monkeypatch.setattr(module, "awaits_unmount", lambda *_: False)
    found = run(REMOVED, SLOW_UNMOUNT, 500.0, HANDOVER).violations
    assert any("both write to the external volume" in text for text in found)


def fail_unmounts(master, agent):
    tell = master._tell

    def told(kind, body):
        failed = kind == "FAILURE" and body[0] == agent.id
        tell(kind, (*body[:2], False) if failed else body)

    master._tell = told


@pytest.mark.parametrize("offers_go_on", sample([True, False]))
def test_after_a_failed_unmount_an_uninstall_waits_for_the_operator(offers_go_on, monkeypatch):
    if not offers_go_on:  # as if others took all that is freed
        monkeypatch.setattr(
            unexpected_resources.UnexpectedResources, "_forget_gone_resources", lambda *_: None
        )
    with quiet():
        world = World(REMOVED, bystander(), parts=[Handover(REMOVED)])
        world.clock.run_until(60.0)
        agent = world.many.writing_agent(0)
        fail_unmounts(world.master, agent)
        world.many.hand_over()
        world.clock.run_until(500.0)
        assert not world.many.taker.newest.alive
        (step, *_) = [s for s in world.many.giver.newest.view.plans[0].steps() if "`" in s.message]
        for text in (step.message, world.many.taker.last_answer):
            assert "could not destroy its container" in text
            assert FORGET.format(agent.hostname) in text
        world.many.giver.follow(step.message)
        world.clock.run_until(600.0)
    assert not world.many.giver.newest.alive
    assert world.many.taker.missing() == world.judge.violations == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in range(1, 6))]
)
def test_seeds(seed):
    """Each way to leave the volumes, with a taker that is added and with one that is updated."""
    outcome = run(seed, service=HANDOVER)
    assert not outcome.violations, report(outcome)
