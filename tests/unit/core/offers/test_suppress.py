"""Offers stay on between the batches of an update, if a REVIVE would have to wait."""

import pytest

from holdfast.core.offers.revive import BUCKET_TOKENS, REFILL_SECONDS, OfferDemand
from holdfast.core.outbox import Outbox


@pytest.mark.parametrize("expects_more", [True, False])
def test_suppress_waits_until_a_revive_can_follow_it(expects_more):
    demand = OfferDemand(Outbox())
    for batch in range(BUCKET_TOKENS):
        for key in (f"batch {batch}", None):
            demand.set_need("db-0", key)
            demand.revive_or_suppress({}, False, 100.0, expects_more)
    assert demand.suppressed is not expects_more
    demand.revive_or_suppress({}, False, 100.0 + REFILL_SECONDS, expects_more)
    assert demand.suppressed
