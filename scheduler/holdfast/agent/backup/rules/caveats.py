"""What is amiss with work that has succeeded, as codes. Operators see them as warnings.

An exit code would fail the task, so they are a number near the beginning of its last line: the
executors of every release pass that on. No value is ever changed or reused.
"""

from __future__ import annotations

import re
from enum import IntEnum
from typing import NamedTuple, Sequence


class Caveat(IntEnum):
    """Each is a bit of the number."""

    OTHER = 1
    """Also stands for a number that an executor has masked."""
    LINKS_LEAD_OUT = 2
    KEEP_FAILED = 4
    PRUNE_FAILED = 8
    NO_ROOM_FREED = 16
    OLDER_DAMAGED = 32
    NOTES_DROPPED = 64
    ATTRIBUTES_LOST = 128
    LINE_FAILED = 256
    MUCH_SMALLER = 512
    INPUT_LEFT = 1024
    SERVER_KILLED = 2048
    LEFT_RUNNING = 4096
    REPOSITORY_ON_AGENT = 8192
    MAY_LACK_WRITES = 16384
    RESTORED_PARTLY = 32768
    RESTORED_NOTHING = 65536
    OTHER_HOSTNAME = 131072

    @property
    def code(self) -> str:
        """Its name in the API."""
        return self.name.lower().replace("_", "-")


class Noticed(NamedTuple):
    """A caveat, and its details for people."""

    caveat: Caveat
    words: str


def of_failed_lines(lines: Sequence[str]) -> list[Noticed]:
    """Return the caveat on lines whose failure the shell has passed over, if there are any."""
    return [Noticed(Caveat.LINE_FAILED, f"Failed: {', '.join(lines)}")] if lines else []


def of_hostnames(former: str, present: str) -> Noticed:
    """Return the caveat on data that was written under another host name."""
    words = f"It was {former}, and is {present}. The pod's `hostname` can set it to {former}"
    return Noticed(Caveat.OTHER_HOSTNAME, words)


HOSTNAME_WORDS = re.compile(
    r"It was (?P<former>\S+), and is \S+\. The pod's `hostname` can set it to (?P=former)"
)
"""Finds the details of `of_hostnames` in a last line."""

_MARK = re.compile(r"\A[^:]*: \[!(\d{1,9}\] )?")
_ALL = sum(Caveat)


def last_line(outcome: str, details: Sequence[str], noticed: Sequence[Noticed]) -> str:
    """Return the last line of a success. `outcome` has no colon. The caveats come before the other
    `details`, since a long line is cut."""
    bits = sum({each.caveat for each in noticed})
    words = ". ".join([*(each.words for each in noticed), *details])
    return f"{outcome}: [!{bits}] {words}" if bits else ": ".join(filter(None, (outcome, words)))


def read(line: str) -> tuple[int, str]:
    """Return the bits in such a line, and the words that follow them; 0 and "" without any."""
    found = _MARK.match(line)
    if found is None:
        return 0, ""
    if not found[1]:
        return int(Caveat.OTHER), line[found.end() :].partition("] ")[2]
    return int(found[1][:-2]), line[found.end() :]


def caveats_in(bits: int) -> list[Caveat]:
    """Return the caveats of a number. Those of a later release count as OTHER."""
    known = bits | Caveat.OTHER if bits & ~_ALL else bits
    return [each for each in Caveat if known & each]
