"""The seal: a leader's word to its standbys that Mesos has nothing that its records lack.

It is a part of the node `epoch`, which each transaction rewrites. So it is gone with the first
transaction of a scheduler that does not give it. `core/records/handover.py` judges it.
"""

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from holdfast.state.store import RESERVED_PATHS, Nodes

_PIECE_BYTES = 2047
"""For more, hashlib lets other threads run, and a commit would wait for them after each record."""


@dataclass(frozen=True, slots=True)
class Seal:
    """`records` is a digest of all records. The node `epoch` was `created` by that transaction of
    ZooKeeper, and has that `version` with this seal: a copy of the node differs in one of them.
    """

    created: int
    version: int
    records: str


@dataclass(frozen=True, slots=True)
class Handover:
    """The evidence of a new leader.

    `seal` was in the node `epoch`, which the transaction `written` had changed last. `found` is the
    seal that fits this node and the records that were loaded. In the transaction `asked`, this
    scheduler asked for a seal; None if it did not, or has lost that connection since.
    `seen` is the latest transaction that it ever saw change the node.
    """

    seal: Seal | None
    found: Seal
    written: int
    asked: int | None
    seen: int = 0


def read_seal(stored: Any) -> Seal | None:
    """Return the seal of the node `epoch`; None for anything else, as of another release."""
    try:
        return Seal(**stored)
    except TypeError:
        return None


class Sealer:
    """Keeps the digest of the records as this scheduler has read and written them."""

    def __init__(self, created: int = 0) -> None:
        self._created = created
        self._digests: dict[str, int] = {}
        self._digest = 0
        self._wanted = self._given = 0
        """The request of a standby that the next seal answers, and the last; 0 for no seal."""

    def loaded(self, path: str, digest: int) -> None:
        """Take in a stored record, once."""
        self._digests[path] = digest
        self._digest ^= digest

    def seal(self, version: int) -> Seal:
        """Return the seal for the records as they are, and that version of the node `epoch`."""
        return Seal(self._created, version, f"{self._digest:x}")

    def want(self, current: bool, request: int) -> bool:
        """Seal the next transactions if the records are `current`, and a standby has a `request`
        other than 0. Return True if that needs a transaction, even one without records.
        """
        self._wanted = request if current else 0
        return self._wanted != self._given

    @contextmanager
    def transaction(self, batch: Nodes, version: int) -> Iterator[Seal | None]:
        """Yield the seal for a transaction that gives the node `epoch` that version. The batch
        counts as written unless the block raises.
        """
        changed = {
            path: 0 if raw is None else digest_of(path, raw)
            for path, raw in batch.items()
            if path.partition("/")[0] not in RESERVED_PATHS
        }
        after = self._digest
        for path, digest in changed.items():
            after ^= self._digests.get(path, 0) ^ digest
        yield Seal(self._created, version, f"{after:x}") if self._wanted else None
        self._digest, self._given = after, self._wanted
        for path, digest in changed.items():
            if digest:
                self._digests[path] = digest
            else:
                self._digests.pop(path, None)


def digest_of(path: str, raw: bytes) -> int:
    """Return the digest of one record."""
    digest = hashlib.sha256(path.encode() + b"\0")
    for start in range(0, len(raw), _PIECE_BYTES):
        digest.update(raw[start : start + _PIECE_BYTES])
    return int.from_bytes(digest.digest()[:16])
