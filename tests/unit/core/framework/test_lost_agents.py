"""Of many services, only those hear of a lost agent or executor that it can concern."""

from unittest.mock import patch

from benchmarks.in_memory import offers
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
        world.scheduler.step([ev.OffersReceived(offers(10, *services[name].roles))], world.now)
    assert hearers(world, ev.AgentFailed("agent-9", None)) == {"s1", "s7"}


def test_an_offer_that_is_rescinded_before_the_step_of_its_service_is_not_answered():
    world = many()
    offered = ev.OffersReceived(offers(2, *world.scheduler._services["s7"].roles))
    effects = world.scheduler.step([offered, ev.OfferRescinded("offer-0")], world.now)
    while world.scheduler.unfinished:
        effects += world.scheduler.step([], world.now)
    assert [id_ for each in effects for id_ in getattr(each, "offer_ids", ())] == ["offer-1"]
    assert hearers(world, ev.OfferRescinded("offer-1")) == set()
