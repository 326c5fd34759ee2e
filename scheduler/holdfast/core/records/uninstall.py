"""Record of an uninstall in progress.

`uninstalling` is written first and deleted last: while it is there, nothing but the uninstall goes
on. What was held when it began has a record each, so that the plan can be told again after a crash.
"""

from dataclasses import dataclass
from typing import Annotated, NamedTuple

from pydantic import Field

from holdfast.codec import Codec
from holdfast.state.store import LAST_RECORD

UNINSTALLING_PATH = LAST_RECORD
HOLDINGS = "uninstall/"


class Forgotten(NamedTuple):
    """A reservation given up on an operator's word: its machine still has it, data included.

    `at` is seconds since the epoch. It is stored as a list, like `Left`.
    """

    pod: str
    hostname: str
    volumes: tuple[str, ...]
    at: float


class Left(NamedTuple):
    """Something reserved for the service that no record explained, and so was not touched.

    `owner` is whose it is by its labels, if it is foreign.
    """

    id: str
    kind: str
    size: float
    hostname: str
    owner: str | None


@dataclass(frozen=True, slots=True)
class Uninstalling:
    """How far it is: `deregistering` once nothing is held any more, `done` when all is wiped.

    `done` is never stored, since nothing is stored then. `at` is when it was ordered.
    """

    at: float
    deregistering: bool = False
    done: Annotated[bool, Field(exclude=True)] = False
    forgotten: tuple[Forgotten, ...] = ()
    left: tuple[Left, ...] = ()


@dataclass(frozen=True, slots=True)
class HeldReservation:
    """What one reservation held when the uninstall came to it; `id` is that of its `Retired`."""

    id: str
    pod: str
    hostname: str
    tasks: tuple[str, ...]
    resource_ids: Annotated[tuple[str, ...], Field(alias="resources")]


UNINSTALLING = Codec(Uninstalling)
HOLDING = Codec(HeldReservation)
