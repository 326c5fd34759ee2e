"""An event that is parsed piece by piece has the same offers."""

from unittest.mock import patch

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.mesos import large_event
from holdfast.mesos.large_event import parse_event

TEXTS = st.sampled_from(["a", '},{"id":', "]}}", "\\", "é"])
NESTED = st.lists(st.fixed_dictionaries({"id": TEXTS}), max_size=3)
OFFERS = st.lists(st.fixed_dictionaries({"id": TEXTS}, optional={"parts": NESTED}), max_size=20)


def offers_of(text):
    event = parse_event(text, in_pieces=True)
    assert event["type"] == "OFFERS"
    return list(event["offers"]["offers"])


@given(OFFERS, OFFERS, st.integers(1, 200))
def test_whatever_is_in_the_offers_or_follows_them(offers, others, piece):
    event = {"type": "OFFERS", "offers": {"offers": offers, "inverse_offers": others}}
    with patch.object(large_event, "PIECE_BYTES", piece):
        assert offers_of(orjson.dumps(event)) == offers
        assert parse_event(orjson.dumps(event)) == event, "programs of pymesos get all, as lists"


def test_no_piece_is_large():
    offers = [{"id": {"value": str(number)}, "hostname": "h" * 1000} for number in range(1000)]
    text = orjson.dumps({"type": "OFFERS", "offers": {"offers": offers}})
    with patch.object(orjson, "loads", wraps=orjson.loads) as loads:
        assert offers_of(text) == offers
    assert max(len(call.args[0]) for call in loads.call_args_list) < 2 * large_event.PIECE_BYTES
    with pytest.raises(orjson.JSONDecodeError):
        offers_of(text.replace(b'"500"', b'"500'))
