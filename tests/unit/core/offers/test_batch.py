"""The thread that reads offers looks through them, so that a step need not."""

from dataclasses import replace
from unittest.mock import patch

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.offers.batch import OfferBatch, OffersByRole
from holdfast.engine.listener import Listener
from tests.unit.core.offers.test_many_agents import offers_of, world_of


def test_each_role_has_its_offers_in_their_order():
    first, other, last = offers_of(world_of(1))[:3]
    other = replace(other, role="other")
    last = replace(last, resources=tuple(replace(each, role=last.role) for each in last.resources))
    offers = OffersByRole([first, other, last])
    assert offers == (first, other, last)
    assert offers.batches == {first.role: (first, last), "other": (other,)}
    batch = offers.batches[first.role]
    assert batch.by_id == {first.id: first, last.id: last}
    assert batch.hostnames == {first.agent_id: first.hostname, last.agent_id: last.hostname}
    assert batch.with_reservations == {last.id: last}


def test_a_step_answers_what_the_listener_has_sorted_without_sorting_it_again():
    world = world_of(1).settle()
    *ours, other = offers_of(world)
    events: list[ev.Event] = []
    Listener(events.append, None, None, bool).offers((*ours, replace(other, role="other")))
    with patch.object(OfferBatch, "__init__", side_effect=AssertionError("sorted again")):
        effects = world.step(*events)
    declined = [id_ for each in effects if isinstance(each, ef.Decline) for id_ in each.offer_ids]
    assert sorted(declined) == sorted(offer.id for offer in (*ours, other))
