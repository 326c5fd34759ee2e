"""Names the values of secrets with marks that say nothing about them, so that they can be stored.

A mark stands for one writing of a file, or for a variable in one process. Equal marks prove equal
values. Other marks prove nothing, unless this process has read the same value under both.
"""

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from holdfast.secrets.store import SecretStore, Unavailable

MOST_MARKS = 10
"""Of one value. The core stores the latest one as soon as it hears of it."""


@dataclass(slots=True)
class _Value:
    stamp: object
    digest: bytes
    marks: tuple[str, ...]


def _digest(content: bytes) -> bytes:
    return hashlib.sha256(content.removesuffix(b"\n")).digest()


class Marks:
    """The marks of the present values. Digests of values never leave this object."""

    def __init__(self, store: SecretStore) -> None:
        self._store = store
        self._values: dict[str, _Value] = {}

    def look(self, paths: Collection[str], now: float) -> Mapping[str, tuple[str, ...]]:
        """Return the marks of each secret that could be read so far, the latest last."""
        self._values = {path: known for path, known in self._values.items() if path in paths}
        for path in paths:
            try:
                self._look_at(path, now)
            except Unavailable:
                continue  # no task is launched with it, and the shortage says why
        return {path: known.marks for path, known in self._values.items()}

    def _look_at(self, path: str, now: float) -> None:
        known, stamp = self._values.get(path), self._store.stamp(path)
        if known is not None and known.stamp == stamp:
            return
        digest = _digest(self._store.read(path))
        if self._store.stamp(path) != stamp:
            return  # it is being written
        # The next process may have another value in the same variable.
        source = (stamp, now) if isinstance(stamp, str) else stamp
        mark = hashlib.sha256(repr(source).encode()).hexdigest()[:16]
        same = known.marks if known is not None and known.digest == digest else ()
        self._values[path] = _Value(stamp, digest, (*same, mark)[-MOST_MARKS:])

    def handed_out(self, path: str, content: bytes) -> None:
        """Note what a task gets. Another value is a change, even if it is gone at the next look."""
        known = self._values.get(path)
        if known is not None and known.digest != _digest(content):
            known.digest = b""
