"""Keeps recent commands, decisions and refused requests in memory, for the API."""

import heapq
import itertools
import threading
from collections import deque
from collections.abc import Callable, Collection
from dataclasses import dataclass
from enum import StrEnum

from holdfast.printable import printable


class Kind(StrEnum):
    """The kind of an event."""

    COMMAND = "command"
    DECISION = "decision"
    REFUSED = "refused"


KEPT = {Kind.COMMAND: 500, Kind.DECISION: 1000, Kind.REFUSED: 200}
"""Maximum events of each kind, so that many refused requests cannot push out the commands."""


@dataclass(frozen=True, slots=True)
class Event:
    """`id` increases with every event, also across restarts of the scheduler. `at` is its time.

    `by`: who caused it. `what`: the command or request. `status`: its HTTP status. `text`: the
    answer, or the decision with its reason.
    """

    id: int
    at: float
    kind: Kind
    text: str
    by: str | None = None
    what: str | None = None
    status: int | None = None


class EventLog:
    """The latest events of each kind. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last = 0
        self._events = {kind: deque[Event](maxlen=size) for kind, size in KEPT.items()}
        self._listeners: list[Callable[[], None]] = []

    def append(
        self,
        kind: Kind,
        at: float,
        text: str,
        *,
        by: str | None = None,
        what: str | None = None,
        status: int | None = None,
    ) -> None:
        """Add an event; `at` is in seconds since the epoch."""
        with self._lock:
            self._last = max(self._last + 1, int(at * 1000))
            told = (printable(text), by and printable(by), what and printable(what))
            self._events[kind].append(Event(self._last, at, kind, *told, status))
            listeners = tuple(self._listeners)
        for listener in listeners:
            listener()

    def before(self, id_: int | None, limit: int, kinds: Collection[Kind]) -> list[Event]:
        """Return events older than `id_` (None: the latest), newest first."""
        with self._lock:
            newest_first = heapq.merge(
                *(reversed(self._events[kind]) for kind in kinds),
                key=lambda event: event.id,
                reverse=True,
            )
            older = (event for event in newest_first if id_ is None or event.id < id_)
            return list(itertools.islice(older, limit))

    def after(self, id_: int, kinds: Collection[Kind]) -> list[Event]:
        """Return all kept events newer than `id_`, oldest first."""
        with self._lock:
            newer = [event for kind in kinds for event in self._events[kind] if event.id > id_]
        return sorted(newer, key=lambda event: event.id)

    @property
    def last(self) -> int:
        """Return the id of the newest event."""
        return self._last

    def listen(self, listener: Callable[[], None]) -> Callable[[], None]:
        """Call `listener` after each event, from any thread; return a function that ends this."""
        with self._lock:
            self._listeners.append(listener)

        def end() -> None:
            with self._lock:
                self._listeners.remove(listener)

        return end
