"""Parses an event of the master; one with very many offers piece by piece.

The offers of ten thousand agents have tens of megabytes. A parser keeps all other threads waiting
while it runs, and needs many times the memory of its text.
"""

import re
from collections.abc import Iterator
from typing import Any

import orjson

PIECE_BYTES = 1 << 16
_HEAD_BYTES = 100
_OFFERS = re.compile(rb'\{(?:"type":"OFFERS",)?"offers":\{"offers":\[(\{"\w+":)')
"""The group is how the first offer begins, and likely each one."""


def parse_event(text: bytes, in_pieces: bool = False) -> Any:
    """Return the same as `orjson.loads`. With `in_pieces`, very many offers are an iterator.
    Both raise ValueError."""
    found = _OFFERS.match(text, 0, _HEAD_BYTES) if len(text) > PIECE_BYTES else None
    if found is None or not in_pieces:
        return orjson.loads(text)
    return {"type": "OFFERS", "offers": {"offers": _offers(text, found)}}


def _offers(text: bytes, head: re.Match[bytes]) -> Iterator[Any]:
    start, between = head.start(1), b"}," + head[1]
    while (end := text.find(between, start + PIECE_BYTES) + 1) > 0:
        try:
            # This succeeds only if the piece ends between two offers.
            offers = orjson.loads(b"[" + text[start:end] + b"]")
        except orjson.JSONDecodeError:
            break  # the rest is parsed at once, which also reports an error in it
        yield from offers
        start = end + 1
    yield from orjson.loads(text[: head.start(1)] + text[start:])["offers"]["offers"]
