"""The outcomes of an operator's command, and the exceptions that refuse a command.

The code of a command raises a `CommandRefused`. `commands/handler.py` catches the exception, and
replies with its message and its outcome. The API turns the outcome into an HTTP status.
"""

from enum import Enum, auto
from typing import ClassVar


class CommandOutcome(Enum):
    """How a command has ended."""

    DONE = auto()
    """The command was accepted (HTTP 200). The work that it has started may still be running."""
    UNCHANGED = auto()
    """There was nothing to do (HTTP 208)."""
    INVALID = auto()
    """The command is malformed (HTTP 400)."""
    NOT_FOUND = auto()
    """The command names something that does not exist (HTTP 404)."""
    CONFLICT = auto()
    """The state of the service does not allow the command (HTTP 409)."""


class CommandRefused(Exception):
    """The base class of all refusals. The exception's message is the reply to the operator."""

    outcome: ClassVar[CommandOutcome]
    """The outcome of the reply. Each subclass sets it."""


class Invalid(CommandRefused):
    """A refusal because the command is malformed."""

    outcome = CommandOutcome.INVALID


class NotFound(CommandRefused):
    """A refusal because the command names something that does not exist."""

    outcome = CommandOutcome.NOT_FOUND


class Conflict(CommandRefused):
    """A refusal because the state of the service does not allow the command."""

    outcome = CommandOutcome.CONFLICT


class NotYetPossible(Conflict):
    """A refusal because the command cannot wait any longer. It may succeed if it is repeated."""

    def __init__(self, text: str, waits_for: str) -> None:
        super().__init__(text)
        self.waits_for = waits_for
        """What the command was waiting for. The reply has this text in a key of its own."""


class CannotRestore(Conflict):
    """A refusal to restore a backup. The message says why, and what the operator can do."""


class CommandDeferred(Exception):
    """A signal that the command waits for a response, such as that of a service's own check.

    This is no refusal. The operator gets no reply yet, and the next step tries the command again.
    """
