"""Of many services, only those hear of a lost agent or executor that it can concern."""

from unittest.mock import patch

from holdfast.core import events as ev
from holdfast.core.framework.service import HostedService
from tests.unit.core.framework.test_asking_for_all import many


def hearers(world, event):
    step, heard = HostedService.step, set()

    def noted(service, events, now):
        heard.update([service.name] if event in events else [])
        return step(service, events, now)

    with patch.object(HostedService, "step", noted):
        world.step(event)
        for _ in range(30):
            world.step(ev.Tick(), after=0.5)
    return heard


def test_the_end_of_an_executor_goes_to_its_service():
    assert hearers(many(), ev.AgentFailed("agent-1", "s3__node-0__1")) == {"s3"}


def test_the_loss_of_an_agent_goes_to_those_that_were_offered_it():
    world = many()
    services = world.scheduler._services
    for name in ("s1", "s7"):
        services[name].core._parts.unreachable._offered_at["agent-9"] = world.now
    assert hearers(world, ev.AgentFailed("agent-9", None)) == {"s1", "s7"}
