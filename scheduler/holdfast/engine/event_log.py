"""Keeps recent commands, decisions and refused requests in memory, for the API's list of events.

The engine appends the operators' commands and the scheduler's decisions, and the API appends the
requests that it refuses. Clients page through the log by event id, or follow it as a stream.
"""

import heapq
import itertools
import threading
from collections import deque
from collections.abc import Callable, Collection
from dataclasses import dataclass
from enum import StrEnum

from holdfast.printable import printable


class EventLogKind(StrEnum):
    """The kind of an entry in the event log."""

    COMMAND = "command"
    """An operator's command, with its reply."""
    DECISION = "decision"
    """A decision of the scheduler, with its reason."""
    REFUSED = "refused"
    """A request that the API has refused."""


KEPT = {EventLogKind.COMMAND: 500, EventLogKind.DECISION: 1000, EventLogKind.REFUSED: 200}
"""How many events of each kind are kept, so that refused requests cannot push out commands."""


@dataclass(frozen=True, slots=True)
class Event:
    """An entry in the event log."""

    id: int
    """Increases with every event, and also across restarts, because it derives from the time."""
    at: float
    """The time, in seconds since the epoch."""
    kind: EventLogKind
    text: str
    """The reply, or the decision with its reason."""
    by: str | None = None
    """The client that has sent the command or request. None for a decision."""
    what: str | None = None
    """The command or request. None for a decision."""
    status: int | None = None
    """The HTTP status of the reply. None for a decision."""


class EventLog:
    """The latest events of each kind. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last_id = 0
        self._events = {kind: deque[Event](maxlen=size) for kind, size in KEPT.items()}
        """The events of each kind, the oldest first."""
        self._listeners: list[Callable[[], None]] = []

    def append(
        self,
        kind: EventLogKind,
        at: float,
        text: str,
        *,
        by: str | None = None,
        what: str | None = None,
        status: int | None = None,
    ) -> None:
        """Add an event, with its texts made safe to print, and then call the listeners."""
        with self._lock:
            self._last_id = max(self._last_id + 1, int(at * 1000))
            event = Event(
                id=self._last_id,
                at=at,
                kind=kind,
                text=printable(text),
                by=by and printable(by),
                what=what and printable(what),
                status=status,
            )
            self._events[kind].append(event)
            listeners = tuple(self._listeners)
        for listener in listeners:
            listener()

    def before(self, id_: int | None, limit: int, kinds: Collection[EventLogKind]) -> list[Event]:
        """Return at most `limit` events older than `id_`, the newest first. None means any age."""
        with self._lock:
            newest_first = heapq.merge(
                *(reversed(self._events[kind]) for kind in kinds),
                key=lambda event: event.id,
                reverse=True,
            )
            older = (event for event in newest_first if id_ is None or event.id < id_)
            return list(itertools.islice(older, limit))

    def after(self, id_: int, kinds: Collection[EventLogKind]) -> list[Event]:
        """Return all kept events newer than `id_`, the oldest first."""
        with self._lock:
            newer = [event for kind in kinds for event in self._events[kind] if event.id > id_]
        return sorted(newer, key=lambda event: event.id)

    @property
    def last(self) -> int:
        """Return the id of the newest event, or 0 if there is none."""
        return self._last_id

    def listen(self, listener: Callable[[], None]) -> Callable[[], None]:
        """Call `listener` after each event, in the appending thread.

        Return a function that removes the listener.
        """
        with self._lock:
            self._listeners.append(listener)

        def remove_listener() -> None:
            with self._lock:
                self._listeners.remove(listener)

        return remove_listener
