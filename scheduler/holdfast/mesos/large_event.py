"""Parses an event of the master; one with very many offers piece by piece.

The offers of ten thousand agents have tens of megabytes. A parser keeps all other threads waiting
while it runs, and needs many times the memory of its text.
"""

import re
from typing import Any

import orjson

PIECE_BYTES = 1 << 16
_HEAD_BYTES = 100
_OFFERS = re.compile(rb'\{(?:"type":"OFFERS",)?"offers":\{"offers":\[(\{"\w+":)')
"""The group is how the first offer begins, and likely each one."""


def parse_event(text: bytes) -> Any:
    """Return the same as `orjson.loads`. Raises ValueError."""
    if len(text) <= PIECE_BYTES or not (found := _OFFERS.match(text, 0, _HEAD_BYTES)):
        return orjson.loads(text)
    offers: list[Any] = []
    start, between = found.start(1), b"}," + found[1]
    while (end := text.find(between, start + PIECE_BYTES) + 1) > 0:
        try:
            # This succeeds only if the piece ends between two offers.
            offers += orjson.loads(b"[" + text[start:end] + b"]")
        except orjson.JSONDecodeError:
            break  # the rest is parsed at once, which also reports an error in it
        start = end + 1
    event = orjson.loads(text[: found.start(1)] + text[start:])
    event["offers"]["offers"][:0] = offers
    return event
