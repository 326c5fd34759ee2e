"""Offers stay on between the batches of an update, if a REVIVE would have to wait."""

import pytest

from holdfast.core.offers.revive import REFILL_SECONDS, TOKENS, Demand
from holdfast.core.outbox import Outbox


@pytest.mark.parametrize("expects_more", [True, False])
def test_suppress_waits_until_a_revive_can_follow_it(expects_more):
    demand = Demand(Outbox())
    for batch in range(TOKENS):
        for key in (f"batch {batch}", None):
            demand.need("db-0", key)
            demand.update({}, False, 100.0, expects_more)
    assert demand.suppressed is not expects_more
    demand.update({}, False, 100.0 + REFILL_SECONDS, expects_more)
    assert demand.suppressed
