"""A remedy: one way out of a fault, with the command that takes it."""

import shlex
from dataclasses import dataclass
from enum import StrEnum
from math import inf

ALL_DATA = inf
NO_DATA = -inf


class Way(StrEnum):
    """The kinds of remedies. Of two that keep the same data, the earlier one is preferred.

    Programs rely on the values, and `holdfast recover --confirm POD:WAY` takes them.
    """

    WAIT = "wait"
    BY_HAND = "by-hand"
    """A step for a person outside Holdfast."""
    RESUME = "resume"
    ROLL_BACK = "rollback"
    GROW = "grow"
    MOVE = "move"
    RESTART = "restart"
    CONFIRM_STOPPED = "stopped"
    USE_DUPLICATE = "duplicate"
    FINISH_ADOPTION = "finish"
    FAIL_OVER = "failover"
    RELOCATE = "relocate"
    """The instance has no data on its agent, so it can start on any other."""
    REFILL = "refill"
    RETURN = "return"
    RESTORE = "restore"
    ACCEPT = "accept"
    SKIP = "skip"
    """An instance that is being removed leaves without handing its data over."""
    EMPTY = "empty"

    @property
    def needs_consent(self) -> bool:
        """Whether it leaves data behind, or rests on something that only a person can know."""
        return self not in _HARMLESS


_HARMLESS = frozenset({Way.RESUME, Way.ROLL_BACK, Way.GROW, Way.MOVE, Way.RESTART, Way.FAIL_OVER})


@dataclass(frozen=True, slots=True)
class Remedy:
    """One way out of a fault."""

    way: Way
    text: str
    """What it does and what that means for the data, as a sentence without the last period."""
    words: tuple[str, ...] = ()
    """The arguments of `holdfast`. A remedy without any is not carried out by a command."""
    confirm: str = ""
    """If the command asks a question, the name for `--confirm` that answers it."""
    data_until: float = ALL_DATA
    """The time of the newest write that it keeps, in seconds since the epoch."""

    @property
    def command(self) -> str:
        return shlex.join(("holdfast", *self.words)) if self.words else ""

    def __str__(self) -> str:
        return f"{self.text}: `{self.command}`" if self.words else self.text
