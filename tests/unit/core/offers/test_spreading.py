"""The placement rule SPREAD."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.offers.spreading import WAIT_SECONDS
from holdfast.core.records.scheduler_starts import SchedulerStart, start_from_json, start_to_json
from holdfast.service.model import Constraint, Operator, Strategy
from tests.unit.core.made_up_offers import UNIQUE_HOST, service
from tests.unit.core.world import World

RULES = (UNIQUE_HOST, Constraint("@zone", Operator.SPREAD))


class Zoned(World):
    """Agent N is in the zone that is the Nth letter; `-` is none. Only `offering` make offers."""

    def __init__(self, spec, zones):
        self.zones, self.offering, self.full = zones, range(1, len(zones) + 1), ()
        super().__init__(spec, len(zones))

    def step(self, *events, after=0.0):
        return super().step(*map(self._in_zones, events), after=after)

    def _in_zones(self, event):
        if not isinstance(event, ev.OffersReceived):
            return event
        offers = []
        for made in event.offers:
            number = int(made.agent_id.removeprefix("agent-"))
            zone = self.zones[number - 1]
            if number in self.full:
                made = self.agents[made.agent_id].offer(made.id, 0)
            if number in self.offering:
                offers.append(replace(made, zone=None if zone == "-" else zone))
        return ev.OffersReceived(tuple(offers))

    def used(self):
        pods = self.core.ledger.pods.values()
        return "".join(sorted(pod.reservation.zone or "-" for pod in pods if pod.reservation))


@pytest.mark.parametrize("strategy", [Strategy.SERIAL, Strategy.PARALLEL])
@pytest.mark.parametrize(
    ("zones", "count", "used"),
    [
        ("aaabc", 3, "abc"),
        ("aaaabbbb", 4, "aabb"),
        ("aaaab", 4, "aaab"),
        ("---", 3, "---"),
        ("--ab", 3, "-ab"),
    ],
)
def test_it_spreads_as_far_as_it_can_and_waits_for_nothing(zones, count, used, strategy):
    world = Zoned(service(count, placement=RULES, strategy=strategy), zones)
    assert world.settle(2 * count).used() == used


def test_a_full_zone_is_left_out():
    world = Zoned(service(3, placement=RULES), "aabc")
    world.full = (4,)
    assert world.settle(6).used() == "aab"


def grown(zones):
    """One instance runs in the first zone, and a second one is wanted."""
    world = Zoned(service(1, placement=RULES), zones).settle(3)
    world.start(service(2, placement=RULES))
    world.full = range(1, 9)
    world.round()
    world.full, world.offering = (), (1, 2)
    return world.settle(1, after=301)


def test_an_offer_of_an_emptier_zone_is_awaited():
    world = grown("aab").settle(5)
    assert world.used() == "a"
    assert "host-3 would spread" in world.core.view(world.now).explanations["db-1"].agents["host-2"]
    world.offering = (3,)
    assert world.settle(1).used() == "ab"


def test_the_wait_ends_with_an_offer_without_room():
    world = grown("aab")
    world.offering = world.full = (3,)
    world.round()
    world.offering = (2,)
    assert world.settle(1).used() == "aa"


def test_the_wait_ends_in_time():
    world = grown("aaab")
    assert world.settle(1, after=WAIT_SECONDS - 1).used() == "a"
    assert world.settle(1).used() == "aa"


def test_a_replacement_does_not_wait_for_the_lost_agent():
    world = Zoned(service(2, placement=RULES), "aab").settle(4)
    world.lose(3)
    assert world.order(od.CommandVerb.POD_REPLACE, "db-1", empty=("db-1",), force=True) == 200, (
        world.answer
    )
    assert world.settle(3).used() == "aa"


def test_a_start_with_the_rule_does_not_lock_the_release_before_out():
    start = SchedulerStart("ours", service(placement=(RULES[1], UNIQUE_HOST, RULES[1])), held=True)
    record = start_to_json(start)
    assert "requires" not in record
    assert "SPREAD" not in str(record)
    assert start_from_json(record) == start


def test_adding_the_rule_restarts_nothing():
    world = Zoned(service(3), "aaab").settle()
    launched = list(world.launched)
    world.start(service(3, placement=RULES))
    world.settle()
    assert (world.used(), world.killed, world.launched) == ("aaa", [], launched)
    assert world.environment("db-0-node").get("PLACEMENT_REFERENCED_ZONE") != "true"
