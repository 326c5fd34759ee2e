"""A master can lose track of a reservation that was made while its agent registered again."""

from holdfast.core import events as ev
from holdfast.core.conditions.summary import of_service
from holdfast.core.view import STALLED_SECONDS
from tests.unit.core.offers.test_unreachable_agents import DATA, deployed

ADVICE = "restart the Mesos agent process on host-1"


def told(world):
    return " ".join(each.text for each in of_service(world.core.view(world.now)))


def forgotten():
    """Return a world whose task has failed, and the reservation that is no longer offered."""
    world = deployed(DATA)
    world.end("db-0-node")
    reserved, world.agents["agent-1"].reserved = world.agents["agent-1"].reserved, {}
    return world, reserved


def test_a_restart_of_the_agent_is_advised_after_a_while_and_keeps_the_volume():
    world, reserved = forgotten()
    volumes = world.volumes("db-0")
    assert ADVICE not in told(world.settle(after=STALLED_SECONDS / 20))
    assert ADVICE in told(world.settle(after=STALLED_SECONDS / 20))
    world.agents["agent-1"].reserved = reserved
    world.until(world.running)
    assert world.volumes("db-0") == volumes


def test_it_is_not_advised_for_an_agent_that_is_unreachable():
    world, _ = forgotten()
    world.settle()
    world.lose(1)
    world.step(ev.AgentFailed("agent-1"))
    assert "db-0" in told(world.settle(after=STALLED_SECONDS / 4))
    assert ADVICE not in told(world)
