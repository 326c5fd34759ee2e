"""Defines a remedy: one way out of a pod instance's fault, with the command that takes that way.

For example, an instance on a lost agent can have these remedies: bring the agent back, let the
other instances refill an empty volume, or restore a backup. `ranking.py` sorts the remedies by how
much data they keep, and `holdfast recover` offers them to the operator.
"""

import shlex
from dataclasses import dataclass
from enum import StrEnum
from math import inf

ALL_DATA = inf
"""The value of `Remedy.data_until` for a remedy that loses no write."""

NO_DATA = -inf
"""The value of `Remedy.data_until` for a remedy that keeps none of the instance's data."""


class RemedyKind(StrEnum):
    """The kind of a remedy. Of two remedies that keep the same data, the earlier kind is preferred.

    Do not change the values: programs rely on them, and `holdfast recover --confirm POD:WAY` takes
    them as WAY.
    """

    WAIT = "wait"
    """Wait for something, such as the return of an agent."""
    BY_HAND = "by-hand"
    """A person takes a step for which Holdfast has no single command."""
    RESUME = "resume"
    """Resume the paused instance, or its paused recovery."""
    ROLL_BACK = "rollback"
    """Return to the last definition that ran on all instances."""
    GROW = "grow"
    """Make a full volume larger."""
    MOVE = "move"
    """Copy the data to another agent, and start the instance there."""
    RESTART = "restart"
    """Restart the instance on its volumes."""
    CONFIRM_STOPPED = "stopped"
    """Confirm that a task on an unreachable agent no longer writes to an external volume."""
    USE_DUPLICATE = "duplicate"
    """Start the instance on another host that offers its volumes, such as a renamed machine."""
    FINISH_ADOPTION = "finish"
    """Finish the takeover from dcos-commons or Marathon, which permits further remedies."""
    FAIL_OVER = "failover"
    """Start the instance on another agent with its replicated volumes, which are in Ceph."""
    RELOCATE = "relocate"
    """Start the instance on any other agent, because it has no data on its own agent."""
    REFILL = "refill"
    """Give the instance an empty volume, which the other instances fill with their copy."""
    RETURN = "return"
    """Return to a volume that the instance had before, or to a snapshot."""
    RESTORE = "restore"
    """Restore a backup."""
    ACCEPT = "accept"
    """Continue with the other or older data that was found on the volume."""
    SKIP = "skip"
    """Let an instance that is being removed leave without handing its data over."""
    EMPTY = "empty"
    """Start the instance without any of its data."""

    @property
    def needs_consent(self) -> bool:
        """Whether the remedy may give up data, or relies on a fact that only a person can know."""
        return self not in _HARMLESS_KINDS


_HARMLESS_KINDS = frozenset(
    {
        RemedyKind.RESUME,
        RemedyKind.ROLL_BACK,
        RemedyKind.GROW,
        RemedyKind.MOVE,
        RemedyKind.RESTART,
        RemedyKind.FAIL_OVER,
    }
)
"""The kinds of remedies that need no consent of an operator."""


@dataclass(frozen=True, slots=True)
class Remedy:
    """One way out of a fault."""

    way: RemedyKind
    """The kind of the remedy."""
    text: str
    """What the remedy does and what that means for the data. The last sentence has no period."""
    arguments: tuple[str, ...] = ()
    """The arguments of the `holdfast` command. They are empty if no command applies the remedy."""
    confirm: str = ""
    """If the command asks for a confirmation, the value of `--confirm` that gives it."""
    data_until: float = ALL_DATA
    """The time of the newest write that the remedy keeps, in seconds since the epoch."""

    @property
    def command(self) -> str:
        """The complete command line, or "" if no command applies the remedy."""
        return shlex.join(("holdfast", *self.arguments)) if self.arguments else ""

    def __str__(self) -> str:
        return f"{self.text}: `{self.command}`" if self.arguments else self.text
