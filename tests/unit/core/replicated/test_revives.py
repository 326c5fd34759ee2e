"""A failover does not wait for its turn to ask for offers."""

from holdfast.core import effects as ef
from holdfast.core.offers.revive import BUCKET_TOKENS, OfferDemand
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.outbox import Outbox
from holdfast.core.records.plan import PlanStatus
from tests.unit.core.replicated.test_instances import Stored, read


def test_failovers_in_a_row_each_ask_for_offers_at_once():
    world = Stored(read(), 2 * BUCKET_TOKENS + 3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    for _ in range(2 * BUCKET_TOKENS):
        before = world.core.view(world.now).counters["revives"]
        assert world.order(CommandVerb.POD_FAILOVER, "node-0", force=True) == 200
        assert world.core.view(world.now).counters["revives"] == before + 1
        world.settle(rounds=6, after=0.5)
        assert world.pod("node-0").has_live_tasks


def test_urgent_revives_are_limited_too():
    out = Outbox()
    demand = OfferDemand(out)
    for number in range(100):
        demand.revive_or_suppress({f"need {number}": True}, False, 1000 + number / 50)
    assert out.take().count(ef.Revive()) == 2 * BUCKET_TOKENS + 1
