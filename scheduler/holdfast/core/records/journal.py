"""The stored journal of operators' commands: who sent which command when, and what the reply was.

The journal is a ring of 500 records in ZooKeeper, so it never grows: entry number 503 overwrites
entry number 3 at `journal/003`. An entry is stored in the same transaction as the changes that its
command has made. The values of a command's parameters are never stored.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from holdfast.codec import Codec
from holdfast.core.effects import Journalled, Reply
from holdfast.core.errors import CommandOutcome

JOURNAL_SIZE = 500
"""The number of entries in the ring."""

MAX_TEXT_LENGTH = 1000
"""The message of a reply is cut to this number of characters."""

MAX_NAME_LENGTH = 200
"""The operator's name, and each part of a command, are cut to this number of characters."""

STORED_STATUS = {
    CommandOutcome.DONE: 200,
    CommandOutcome.UNCHANGED: 208,
    CommandOutcome.INVALID: 400,
    CommandOutcome.NOT_FOUND: 404,
    CommandOutcome.CONFLICT: 409,
}
"""The HTTP status that stands for each outcome of a command in a stored entry."""


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """One command with its reply."""

    number: int
    """The sequence number. It begins at 0, and keeps growing when the ring wraps around."""
    at: float
    """When the command was answered, in seconds since the epoch."""
    by: str
    """The operator who sent the command."""
    what: str
    """The command as text: its verb, what it applies to (such as an instance, or a plan with its
    phase and step), and the names of its parameters."""
    status: int
    """The outcome, as a value of `STORED_STATUS`."""
    text: str
    """The message of the reply."""

    def as_effect(self, service: str = "") -> Journalled:
        """Return the effect that passes this entry on to the scheduler's process."""
        return Journalled(self.at, self.by, self.what, self.status, self.text, service)


class Journal:
    """The journal's entries in memory. The caller of `append` must store the new entry."""

    def __init__(self, entries: Iterable[JournalEntry] = ()) -> None:
        oldest_first = sorted(entries, key=lambda entry: entry.number)
        self.entries: deque[JournalEntry] = deque(oldest_first, maxlen=JOURNAL_SIZE)
        """The latest entries, the oldest first."""

    def append(
        self, by: str, command_parts: Sequence[str], reply: Reply, now: float
    ) -> JournalEntry:
        """Add an entry for a command and its reply, and return the entry.

        `by` names the operator. `command_parts` are joined with spaces, except the empty ones.
        """
        number = self.entries[-1].number + 1 if self.entries else 0
        entry = JournalEntry(
            number=number,
            at=now,
            by=by[:MAX_NAME_LENGTH],
            what=" ".join(part[:MAX_NAME_LENGTH] for part in command_parts if part),
            status=STORED_STATUS[reply.outcome],
            text=str(reply.body.get("message", ""))[:MAX_TEXT_LENGTH],
        )
        self.entries.append(entry)
        return entry


def journal_path(entry: JournalEntry) -> str:
    """Return the path in ZooKeeper of the entry's slot in the ring."""
    return f"journal/{entry.number % JOURNAL_SIZE:03}"


JOURNAL_ENTRY_CODEC = Codec(JournalEntry)
"""Converts a `JournalEntry` to JSON and back."""
