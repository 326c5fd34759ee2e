"""The durable journal of commands: who ordered what, when, and what was answered.

A ring of records: entry `number` is at `journal/<number mod 500>`, so that it never grows. Each is
stored in one transaction with what the command changed. Values of parameters are never in it.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from holdfast.codec import Codec
from holdfast.core.effects import Journalled, Reply
from holdfast.core.errors import Outcome

KEPT = 500
TEXT_LENGTH = 1000
NAME_LENGTH = 200

STORED_STATUS = {
    Outcome.DONE: 200,
    Outcome.UNCHANGED: 208,
    Outcome.INVALID: 400,
    Outcome.NOT_FOUND: 404,
    Outcome.CONFLICT: 409,
}
"""The number that stands for each outcome in a stored entry."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One command. `what` names verb, target, phase, step, and parameters without values."""

    number: int
    at: float
    by: str
    what: str
    status: int
    text: str

    def journalled(self, service: str = "") -> Journalled:
        return Journalled(self.at, self.by, self.what, self.status, self.text, service)


class Journal:
    """The last commands, the oldest first."""

    def __init__(self, entries: Iterable[Entry] = ()) -> None:
        ordered = sorted(entries, key=lambda entry: entry.number)
        self.entries: deque[Entry] = deque(ordered, maxlen=KEPT)

    def note(self, by: str, words: Sequence[str], reply: Reply, now: float) -> Entry:
        """Add the command that these words describe, with its answer."""
        number = self.entries[-1].number + 1 if self.entries else 0
        entry = Entry(
            number=number,
            at=now,
            by=by[:NAME_LENGTH],
            what=" ".join(word[:NAME_LENGTH] for word in words if word),
            status=STORED_STATUS[reply.outcome],
            text=str(reply.body.get("message", ""))[:TEXT_LENGTH],
        )
        self.entries.append(entry)
        return entry


def journal_path(entry: Entry) -> str:
    return f"journal/{entry.number % KEPT:03}"


ENTRY = Codec(Entry)
