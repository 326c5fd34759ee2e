"""The offers of many agents are used in groups: in short steps, and with the same result."""

from collections import Counter
from dataclasses import replace
from unittest.mock import patch

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.offers import evaluator, held_offers, rounds
from holdfast.core.offers.evaluator import OfferEvaluator
from holdfast.core.records.unrecorded import UnrecordedSearch
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.hosted import Hosted
from holdfast.service.model import Constraint, Operator, Strategy
from tests.unit.core.made_up_offers import UNIQUE_HOST, offer, service
from tests.unit.core.world import World

AGENTS = 60
SMALL = replace(service().pods[0].tasks[0], ports=())


@pytest.fixture(autouse=True)
def _ten_are_many(monkeypatch):
    monkeypatch.setattr(held_offers, "GROUP_SIZE", 10)
    monkeypatch.setattr(rounds, "FEW_INSTANCES", 10)
    monkeypatch.setattr(evaluator, "MAX_WORK", 8)


def world_of(count, placement=(UNIQUE_HOST,)):
    spec = service(count, placement=placement, strategy=Strategy.PARALLEL, tasks=(SMALL,))
    return World(spec, AGENTS)


def offers_of(world, zone=lambda number: "a"):
    """Agents of one zone follow each other, so that a group in their order would have only one."""
    world.now += 1
    return [
        replace(agent.offer(f"{world.now}/agent-{agent.number}", 8.0), zone=zone(agent.number))
        for agent in world.agents.values()
    ]


def use(world, offers, *then):
    """Return the effects of each step until all offers are answered."""
    steps = [world.step(ev.OffersReceived(tuple(offers)), *then)]
    while world.scheduler.unfinished:
        steps.append(world.step())
        assert len(steps) < 500
    return steps


def answered(steps):
    calls = (each for step in steps for each in step if isinstance(each, ef.Accept | ef.Decline))
    return sorted(id_ for call in calls for id_ in call.offer_ids)


def places(world):
    return [pod.reservation for pod in world.core.ledger.pods.values() if pod.reservation]


def test_each_offer_is_answered_once_in_short_steps():
    world = world_of(AGENTS)
    offers = offers_of(world)
    steps = use(world, offers)
    assert answered(steps) == sorted(each.id for each in offers)
    assert len({place.hostname for place in places(world)}) == AGENTS
    assert max(sum(isinstance(each, ef.Accept) for each in step) for step in steps) <= 4


def test_a_few_offers_take_short_steps_too_if_the_service_has_many_agents(monkeypatch):
    world = world_of(AGENTS)
    use(world, offers_of(world)[:20])
    monkeypatch.setattr(evaluator, "MAX_WORK", 1)
    steps = use(world, offers_of(world)[20:24])
    assert len(places(world)) == 24
    assert max(sum(isinstance(each, ef.Accept) for each in step) for step in steps) == 1


def test_a_rescinded_offer_is_not_used():
    world = world_of(AGENTS)
    offers = offers_of(world)
    steps = use(world, offers, ev.OfferRescinded(offers[41].id))
    assert answered(steps) == sorted(each.id for each in offers if each is not offers[41])


def test_offers_of_a_former_subscription_are_not_used():
    world = world_of(AGENTS)
    assert not answered(use(world, offers_of(world), ev.Disconnected("lost")))


@pytest.mark.parametrize("rule", [(Operator.GROUP_BY, "3"), (Operator.SPREAD,)])
def test_a_few_instances_see_all_zones(rule):
    world = world_of(6, (Constraint("@zone", *rule),))
    use(world, offers_of(world, lambda number: f"zone-{(number - 1) // 20}"))
    assert Counter(place.zone for place in places(world)) == {f"zone-{n}": 2 for n in range(3)}


def test_no_agent_gets_a_second_instance_while_another_has_none():
    world = world_of(45, ())
    use(world, offers_of(world)[:30])
    use(world, offers_of(world))
    assert len({place.hostname for place in places(world)}) == 45


@pytest.mark.slow
def test_instances_return_to_their_volumes_without_being_tried_for_each_group():
    world = world_of(AGENTS)
    use(world, offers_of(world))
    while len(world.running()) < AGENTS or any(
        task.to_report for agent in world.agents.values() for task in agent.tasks.values()
    ):
        world.round()
    before = {name: world.volumes(name) for name in world.core.ledger.pods}
    for name in sorted(world.running()):
        world.end(name, TaskState.FAILED)
    use(world, [])
    world.now += 60
    use(world, [])
    launch = OfferEvaluator._try_to_start
    with patch.object(OfferEvaluator, "_try_to_start", autospec=True, side_effect=launch) as tried:
        use(world, offers_of(world))
    assert len(world.launched) == 2 * AGENTS
    assert tried.call_count <= 2 * AGENTS
    assert before == {name: world.volumes(name) for name in world.core.ledger.pods}


def test_all_that_find_no_place_are_told_what_every_agent_has_said():
    world = world_of(50)
    launch = OfferEvaluator._try_to_start
    with patch.object(OfferEvaluator, "_try_to_start", autospec=True, side_effect=launch) as tried:
        use(world, [offer(number, cpus=0.1) for number in range(AGENTS)])
    assert tried.call_count < 50 + AGENTS // 10
    explanations = world.core.view(world.now).explanations
    assert {len(explanations[f"db-{index}"].agents) for index in range(50)} == {AGENTS}


def without_records(count):
    """Return a scheduler whose records are older than all instances, and the offers: first those
    without their volumes."""
    world = world_of(count)
    spec, empty = world.core.ledger.service, dict(world.store.load())
    use(world, offers_of(world))
    for agent in world.agents.values():
        agent.tasks.clear()
    world.store.commit([(path, None) for path in world.store.load() if path not in empty])
    offers = offers_of(world)
    world.start(spec)
    world.launched.clear()
    free = tuple(each for each in offers if not world.agents[each.agent_id].reserved)
    return world, free, tuple(each for each in offers if each not in free)


def in_one_event():
    world, free, holding = without_records(40)
    world.step(after=60)
    use(world, free + holding)
    return world.launched


def in_a_later_event():
    world, free, holding = without_records(3)
    world.step(ev.OffersReceived(free[:9]), after=0.1)
    world.step(ev.OffersReceived(holding), after=0.4)
    for _ in range(10):
        world.step(after=0.3)
    return world.launched


def behind_a_backlog():
    world, free, holding = without_records(3)
    world.step(ev.OffersReceived(free[:5]), after=0.1)
    world.step(ev.Backlog(world.now + 2, world.now + 2), after=2)
    world.step(ev.OffersReceived(holding), after=0.1)
    return world.launched


@pytest.mark.parametrize("launched", [in_one_event, in_a_later_event, behind_a_backlog])
def test_no_instance_starts_empty_while_an_offer_that_waits_has_its_volume(launched, monkeypatch):
    assert launched() == []
    monkeypatch.setattr(held_offers.HeldOffers, "_find_unrecorded", lambda self, offers: None)
    monkeypatch.setattr(
        UnrecordedSearch, "is_search_complete", lambda self, now: now >= self._first_offers_due
    )
    assert launched(), "that is what both are for"


@pytest.mark.parametrize("waits", ["in a group", "in a backlog", "through an update"])
def test_an_old_offer_does_not_prove_that_nothing_was_reserved(waits):
    world = world_of(1)
    world.behaviour["node"] = ()
    first, *others = offers_of(world)
    use(world, [first])
    agent = world.agents[first.agent_id]
    (task_id,) = agent.tasks
    rest, began = agent.offer("rest/agent-1", 7.0), world.now
    agent.tasks.clear()
    dropped = TaskStatus(task_id, TaskState.DROPPED, agent_id="agent-1", source="SOURCE_AGENT")
    if waits == "in a group":
        world.step(ev.OffersReceived((*others, rest)), ev.StatusReceived(dropped))
        world.now += 10
        use(world, [])
    elif waits == "through an update":
        world.step(ev.OffersReceived((*others, rest)), ev.StatusReceived(dropped))
        former = world.core
        changed = replace(former.ledger.service, web_url="http://example.org")
        world.step(od.DefineService("update", Hosted(changed.name, "", {}, {}), changed), after=10)
        assert world.core is not former
        use(world, [])
    else:
        world.step(ev.Backlog(began, began), ev.StatusReceived(dropped))
        world.step(ev.Backlog(began, began + 10), ev.OffersReceived((rest,)), after=10)
    use(world, [agent.offer("whole/agent-1", 8.0)])
    assert "starting db-0 on host-1 again on its volumes" in world.decisions
