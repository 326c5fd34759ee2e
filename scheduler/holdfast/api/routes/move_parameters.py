"""The parameters of all orders that begin moves."""

import re
from typing import Annotated, NamedTuple

from fastapi import Depends, HTTPException, Query

from holdfast.inputs.units import BYTES, SECONDS, Unit

LEAST_LIMIT, MOST_LIMIT = 1024, 1024**4
LONGEST_PAUSE = 7 * 86400

_NUMBER = re.compile(r"[0-9]{1,20}(\.[0-9]{1,9})?")

Limit = Annotated[
    str | None,
    Query(
        description="At most so many bytes per second, or with a unit as in 100M. 0: no limit.",
        examples=["100M"],
    ),
]
MaxPause = Annotated[
    str | None,
    Query(
        description="The longest pause in seconds, or with a unit as in 2m. Default: 5m.",
        examples=["2m"],
    ),
]


class MoveSettings(NamedTuple):
    """None is the default for a new move, and leaves a running one as it is."""

    limit: int | None
    max_pause: float | None


def _amount(unit: Unit, given: str) -> float:
    """Return -1 for a text that is no amount."""
    bare = unit.bare(given)
    return float(bare) if _NUMBER.fullmatch(bare) else -1.0


async def _settings(limit: Limit = None, max_pause: MaxPause = None) -> MoveSettings:
    rate = None if limit is None else _amount(BYTES, limit)
    if limit is not None and rate and not LEAST_LIMIT <= rate <= MOST_LIMIT:
        raise HTTPException(
            400,
            f"limit is {limit[:40]!r}; expected bytes per second from 1K to 1T, such as 100M, or 0"
            " for no limit. Nothing was changed.",
        )
    pause = None if max_pause is None else _amount(SECONDS, max_pause)
    if max_pause is not None and not 1 <= (pause or 0) <= LONGEST_PAUSE:
        raise HTTPException(
            400,
            f"max_pause is {max_pause[:40]!r}; expected a time from 1s to 7d, such as 2m. Nothing"
            " was changed.",
        )
    return MoveSettings(None if rate is None else int(rate), pause)


Settings = Annotated[MoveSettings, Depends(_settings)]
