"""The data on volumes. Servers only add to it, and no two writes are the same.

So a backup has the data of an earlier one exactly if it has all of its writes.
"""

import itertools
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

DUMP, TAR, END = b"dump", b"tar", b"end"
"""The first block of what `command` writes, that of an archive, and the last block of both."""


@dataclass(slots=True, eq=False)
class Content:
    """What a volume has. Instances with copies of each other's data share one list of `writes`.

    `marked` is the file by which the product knows a half restored volume. `filled` is true from
    the begin of a restore until a server starts, and `used` from then on.
    """

    volume: str
    writes: list[bytes] = field(default_factory=list)
    marked: bool = False
    filled: bool = False
    used: bool = False


class Data:
    """The content of all volumes."""

    def __init__(self) -> None:
        self._contents: dict[str, Content] = {}
        self._numbers = itertools.count(1)

    def on(self, volume: str) -> Content:
        return self._contents.setdefault(volume, Content(volume))

    def write(self, content: Content) -> None:
        content.writes.append(f"write {next(self._numbers)} on {content.volume}".encode())

    def copy(self, source: str, target: str) -> None:
        """A move copies a volume. Its instance goes on with the same list of writes."""
        self._contents[target] = replace(self.on(source), volume=target)

    def clone(self, source: str, target: str) -> None:
        """A snapshot is taken, or becomes a volume. It gets none of the later writes."""
        self.copy(source, target)
        self.on(target).writes = list(self.on(source).writes)

    def start(self, content: Content, copies: Iterable[Content]) -> None:
        """A server starts. It catches up with one of the `copies` if it has only a beginning of
        their writes, as on an empty volume or on a snapshot. A restored one does not."""
        own = content.writes if content.used else []
        others = (each.writes for each in copies if each.used and each is not content)
        ahead = (writes for writes in others if writes[: len(own)] == own)
        if not content.filled:
            content.writes = next(ahead, content.writes)
        content.used, content.filled = True, False
        self.write(content)


def packed(writes: Sequence[bytes], by_command: bool) -> list[bytes]:
    return [DUMP if by_command else TAR, *writes, END]
