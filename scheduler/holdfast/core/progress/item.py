"""One piece of long work, and its numbers in words."""

from dataclasses import dataclass
from enum import StrEnum


class Unit(StrEnum):
    BYTES = "bytes"
    STEPS = "steps"


@dataclass(frozen=True, slots=True)
class WorkItem:
    """Work of that `kind` for the `plan` that shows it. `name` is that of a backup or of the plan.

    It has `done` so many units of the `total`, which may be `estimated`. `rate` is per second.
    None means that a number is not known. It is `stalled` for so many seconds if bytes should move
    and do not. `text` says all this in one line.
    """

    kind: str
    name: str
    plan: str
    instance: str | None
    since: float
    text: str
    unit: Unit = Unit.STEPS
    done: int = 0
    total: int | None = None
    estimated: bool = False
    rate: float | None = None
    seconds_left: float | None = None
    stalled: float | None = None


def size(count: float) -> str:
    """Return `512 bytes`, `3.2 MB` or `150 GB`. A kB has 1,000 bytes."""
    if count < 999.5:
        return f"{count:.0f} bytes"
    for unit in ("kB", "MB", "GB", "TB"):
        count /= 1000
        if count < 999.5:
            return f"{count:.{int(count < 99.95)}f} {unit}"
    return f"{count:.0f} TB"
