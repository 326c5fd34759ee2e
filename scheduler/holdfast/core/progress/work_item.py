"""The description of one piece of long work, such as a backup or an update, for `GET /work`."""

from dataclasses import dataclass
from enum import StrEnum

_ROUNDS_UP_TO_1000 = 999.5
"""From this number on, `format_size` takes the next unit."""

_ROUNDS_UP_TO_100 = 99.95
"""From this number on, `format_size` shows no decimal."""


class WorkUnit(StrEnum):
    """The unit in which the progress of work is counted."""

    BYTES = "bytes"
    STEPS = "steps"
    """The steps of a plan, or other countable parts, such as instances."""


@dataclass(frozen=True, slots=True)
class WorkItem:
    """A piece of work that is under way, and how far it is."""

    kind: str
    """The type of work, such as `backup`, `restore`, `deployment` or `move`."""
    name: str
    """The name of the backup, of the plan, or of the instance that moves."""
    plan: str
    """The name of the plan that shows this work; "" if no plan does."""
    instance: str | None
    """The pod instance, such as `db-0`. None if the item is about more than one instance."""
    since: float
    """When the work began, in seconds since the epoch."""
    text: str
    """One line for the operator, which says what the work is and how far it is."""
    unit: WorkUnit = WorkUnit.STEPS
    done: int = 0
    """How many units are finished."""
    total: int | None = None
    """How many units there are in all. None if that is unknown."""
    estimated: bool = False
    """Whether `total` is only an estimate."""
    rate: float | None = None
    """The speed in units per second. None if it is unknown."""
    seconds_left: float | None = None
    """The expected time until the end. None if it is unknown."""
    stalled_seconds: float | None = None
    """For how many seconds a transfer has moved no byte. None unless that is unusually long."""


def format_size(byte_count: float) -> str:
    """Return the size as text, such as `512 bytes`, `3.2 MB` or `150 GB`. A kB has 1,000 bytes."""
    if byte_count < _ROUNDS_UP_TO_1000:
        return f"{byte_count:.0f} bytes"
    amount = byte_count
    for unit in ("kB", "MB", "GB", "TB"):
        amount /= 1000
        if amount < _ROUNDS_UP_TO_1000:
            decimals = 1 if amount < _ROUNDS_UP_TO_100 else 0
            return f"{amount:.{decimals}f} {unit}"
    return f"{amount:.0f} TB"
