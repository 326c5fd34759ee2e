"""The interface of stores: named JSON records, written in atomic transactions.

A path has one or two parts, as `framework` or `pods/hello-0`.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Protocol

import orjson

Record = dict[str, Any]
Writes = Sequence[tuple[str, Mapping[str, Any] | None]]
Nodes = Mapping[str, bytes | None]
"""The content of nodes by path, also of reserved ones; None deletes a node."""

LAST_RECORD = "uninstalling"
"""The record that is deleted last, because it says that the others are being deleted."""

RESERVED_PATHS = frozenset({"backup", "election", "epoch", "schema"})

_PATH = re.compile(r"[^/\x00-\x1f\x7f]+(/[^/\x00-\x1f\x7f]+)?")


class StoreError(Exception):
    """The store cannot do what was asked."""


class StoreUnavailable(StoreError):
    """The store is unreachable. Nothing was written or will be; the commit can be repeated."""


class LeadershipLost(StoreError):
    """This process can never write again and should exit. Tasks keep running."""


class Fenced(LeadershipLost):
    """Another scheduler leads the service; the whole commit was refused."""


class Uninstalled(LeadershipLost):
    """The leading scheduler uninstalled the service; nothing is left to take over."""


class SessionLost(LeadershipLost):
    """ZooKeeper ended the session. A commit at that moment may or may not have been applied."""


class RecordTooLarge(StoreError):
    """A record does not fit into a transaction; nothing was written."""


class SchemaMismatch(StoreError):
    """This version does not know the format of the records, or a feature that they require."""

    def __init__(self, cause: str, remedy: str) -> None:
        super().__init__(f"{cause}. Nothing was changed; tasks keep running. {remedy}.")
        self.cause = cause


class CorruptRecord(StoreError):
    """A record is not a JSON object. `path` names it, `raw` is its content.

    `kept` says where a copy is.
    """

    def __init__(self, path: str, raw: bytes, problem: str, kept: str = "") -> None:
        super().__init__(
            (
                f"The record {path} is damaged: {problem}; found {raw[:80]!r} ({len(raw)} bytes). "
                "The scheduler does not start, because it could lose track of tasks and volumes. "
                f"Nothing was changed; tasks keep running. {kept}"
            ).rstrip()
        )
        self.path = path
        self.raw = raw
        self.problem = problem


class Store(Protocol):
    """The interface that the engine needs. Used by one thread."""

    def load(self) -> dict[str, Record]:
        """Return all records by path. Raises CorruptRecord, StoreUnavailable, LeadershipLost."""
        ...

    def commit(self, writes: Writes) -> None:
        """Write records in order; None deletes a record, if it exists.

        Either all are written or none, if they fit into one transaction (about 900 kB). Larger
        commits are split between records, in order. They are durable when this returns. Raises
        StoreUnavailable (nothing was written), Fenced, SessionLost or RecordTooLarge.
        """
        ...

    def wipe(self) -> None:
        """Delete all records and all other data of the service; `LAST_RECORD` goes last.

        Can be repeated. Raises the same errors as `commit`.
        """
        ...


def encode(record: Mapping[str, Any]) -> bytes:
    """Return the stored bytes of a record: compact JSON, keys in their order."""
    return orjson.dumps(record, default=_plain)


def decode(path: str, raw: bytes) -> Record:
    """Return the record stored as `raw`. Raises CorruptRecord."""
    try:
        record = orjson.loads(raw)
    except orjson.JSONDecodeError as error:
        raise CorruptRecord(path, raw, f"it is not JSON ({error})") from error
    if not isinstance(record, dict):
        raise CorruptRecord(path, raw, "it is not a JSON object")
    return record


def share_parts(record: Record, previous: Record | None) -> Record:
    """Return the record, which shares its equal parts with the `previous` one from now on. So
    neither may be changed in place.

    Thousands of pod instances have the same long command and labels of their executor.
    """
    if previous is not None:
        _share(record, previous)
    return record


def _share(record: Record, previous: Record) -> None:
    for key, value in record.items():
        if isinstance(value, dict) and isinstance(other := previous.get(key), dict):
            if value == other and encode(value) == encode(other):  # for Python, 1 equals True
                record[key] = other
            else:
                _share(value, other)


def latest(writes: Writes) -> dict[str, bytes | None]:
    """Return path -> bytes (None: delete), with the last of several writes to a path.

    Raises ValueError for an invalid path.
    """
    encoded: dict[str, bytes | None] = {}
    for path, record in writes:
        check_path(path)
        encoded.pop(path, None)
        encoded[path] = None if record is None else encode(record)
    return encoded


def check_path(path: str) -> None:
    """Raise ValueError if the path cannot name a record."""
    parts = path.split("/")
    if not _PATH.fullmatch(path) or parts[0] in RESERVED_PATHS or {".", ".."} & set(parts):
        raise ValueError(
            f"{path!r} cannot name a record: expected `name` or `folder/name`, the first part none "
            f"of {', '.join(sorted(RESERVED_PATHS))}"
        )


def _plain(value: Any) -> Any:
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} cannot be stored in a record")
