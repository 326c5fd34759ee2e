"""How a command can end, and the exceptions that refuse one."""

from enum import Enum, auto
from typing import ClassVar


class Outcome(Enum):
    DONE = auto()
    UNCHANGED = auto()
    """There was nothing to do."""
    INVALID = auto()
    NOT_FOUND = auto()
    CONFLICT = auto()


class CommandRefused(Exception):
    """The command cannot be carried out. The message is the answer to the operator."""

    outcome: ClassVar[Outcome]


class Invalid(CommandRefused):
    """The command is malformed."""

    outcome = Outcome.INVALID


class NotFound(CommandRefused):
    """What the command names does not exist."""

    outcome = Outcome.NOT_FOUND


class Conflict(CommandRefused):
    """The state of the service does not allow the command."""

    outcome = Outcome.CONFLICT


class NotYet(Conflict):
    """The command has waited for as long as it may. Given again, it may be carried out."""

    def __init__(self, text: str, waits_for: str) -> None:
        super().__init__(text)
        self.waits_for = waits_for


class CannotRestore(Conflict):
    """A backup cannot be restored as asked. The text says why, and what to do."""
