"""Keeps the records decoded in a standby, so that a takeover decodes only those that differ.

Nothing here is trusted. After the epoch is raised, the new leader reads every node, as a scheduler
without this cache does. It uses a kept record only if the node has exactly the bytes that the
record was decoded from. So it does not matter who changed a node, or what the standby has missed.
"""

import time
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from holdfast.state.seal import digest_of
from holdfast.state.store import CorruptRecord, Record, decode, share_parts

Prepare = Callable[[str, Record], Record]
"""Takes a path and its record. Returns an equal record, which may carry what was made from it."""

LEAST_PAUSE_SECONDS = 1.0
PAUSE_FACTOR = 10
"""The pause after a refresh is so many times as long as the refresh, to spare ZooKeeper."""


class Kept(NamedTuple):
    """A record, and the content and the digest of the node that it was decoded from."""

    raw: bytes
    record: Record
    digest: int


def kept_record(kept: Mapping[str, Kept], path: str, raw: bytes) -> Record | None:
    """Return the kept record if it is what a node with the content `raw` decodes to."""
    found = kept.get(path)
    return found.record if found is not None and found.raw == raw else None


class WarmRecords:
    """Used by one thread."""

    def __init__(self, prepare: Prepare, clock: Callable[[], float] = time.monotonic) -> None:
        self._prepare = prepare
        self._clock = clock
        self._kept: dict[str, Kept] = {}
        self._next = clock()
        self._last_write: int | None = None

    def refresh(
        self,
        last_write: Callable[[], int | None],
        nodes: Callable[[], Iterable[tuple[str, bytes]]],
    ) -> None:
        """Read the `nodes` again if the pause is over, and the leader's `last_write` is another.

        If a read raises, what was decoded until then is kept.
        """
        began = self._clock()
        if began < self._next:
            return
        try:
            if (written := last_write()) != self._last_write:
                self._take_in(nodes())
                self._last_write = written
        finally:
            now = self._clock()
            self._next = now + max(LEAST_PAUSE_SECONDS, (now - began) * PAUSE_FACTOR)

    def take(self) -> Mapping[str, Kept]:
        """Return what is kept, and forget it."""
        kept, self._kept, self._last_write = self._kept, {}, None
        return kept

    def _take_in(self, nodes: Iterable[tuple[str, bytes]]) -> None:
        gone = set(self._kept)
        previous = None
        for path, raw in nodes:
            record = kept_record(self._kept, path, raw)
            if record is None:
                try:
                    record = decode(path, raw)
                except CorruptRecord:  # a folder, or damage that the leader reports when it loads
                    continue
                record = self._prepare(path, share_parts(record, previous))
                self._kept[path] = Kept(raw, record, digest_of(path, raw))
            gone.discard(path)
            previous = record
        for path in gone:
            del self._kept[path]
