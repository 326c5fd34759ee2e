"""Elects the leading scheduler: the first in the queue `<root>/election`.

Each scheduler has an ephemeral sequential node with its address and its start, so the leader knows
the standbys. The first one may take the epoch; the epoch, not this queue, prevents writes of a
former leader. A scheduler deletes the node of another one if it can prove that its process has
ended. A standby asks for the leader's seal by writing its own node again, on each connection.
"""

import contextlib
import time
import uuid
from collections.abc import Callable, Mapping
from threading import Event
from typing import Any

import orjson
import structlog
from kazoo.exceptions import ConnectionLoss, NoAuthError, NoNodeError, NotEmptyError
from kazoo.protocol.states import ZnodeStat

from holdfast import __version__
from holdfast.state.process_lock import ProcessLock, has_ended
from holdfast.state.session import Session
from holdfast.zookeeper.client import DISCONNECTED

MOST_BYTES = 900_000
"""Below ZooKeeper's default limit of 1 MB for a request (jute.maxbuffer)."""

_RECHECK_SECONDS = 5.0
_STOP_POLL_SECONDS = 0.2
_LOCK_POLL_SECONDS = 0.05

log = structlog.get_logger("holdfast")


class Election:
    """One candidate. The node's name starts with our own id, to find it if the answer to its
    creation was lost.
    """

    def __init__(self, session: Session, address: str, lock: ProcessLock | None = None) -> None:
        self._session = session
        self._client = session.client
        self._folder = session.at("election")
        self._lock = lock
        self._known: dict[str, Any] = {"address": address, "version": __version__}
        if lock is not None:
            self._known["lock"] = lock.claim
        self._undeletable: set[str] = set()
        self._told = self._leads = orjson.dumps({**self._known, "start": None})
        self._name = uuid.uuid4().hex
        self._changed = Event()
        self.since = 0.0
        """The creation time of our node, by ZooKeeper's clock, in seconds since the epoch."""
        self.waiting: tuple[str, ...] = ()
        """The addresses of the other schedulers, as `follow` has seen them last."""
        self.request = 0
        """The transaction in which one of them has last asked for a seal; 0 if none waits."""
        self._asked: dict[int, int] = {}
        """That of our own last request, by the interruptions of the session before it."""

    @property
    def asked(self) -> int | None:
        """The transaction in which we asked for a seal; None if not on the present connection."""
        return self._asked.get(self._session.interruptions)

    def announce(self, start: Mapping[str, Any]) -> None:
        """Set what our node tells the leader about this scheduler's start."""
        told = orjson.dumps({**self._known, "start": start})
        # One that is too large cannot be stored as a record either; the leader reports that.
        self._told = told if len(told) <= MOST_BYTES else self._leads

    def campaign(
        self, stop: Event, standby: Callable[[str], None], meanwhile: Callable[[], None]
    ) -> str | None:
        """Wait to be first and return the path of our node; None if `stop` is set before.

        While another scheduler leads, `standby` is called with its address, and `meanwhile` several
        times a second.
        """
        told = None
        while not stop.is_set():
            try:
                mine, ahead = self._position()
                if not ahead:
                    # Only a standby's start is read. One of 0.1.0 would log it, with its secrets.
                    with contextlib.suppress(NoNodeError):  # then the epoch cannot be taken
                        self._client.set(f"{self._folder}/{mine}", self._leads)
                    return f"{self._folder}/{mine}"
                neighbours = self._neighbours(ahead)
                if self._remove_ended(neighbours):
                    continue
                self._ask_for_seal(mine)
                leader = self._read_address(ahead[0])
                if leader is not None and leader != told:
                    standby(leader)
                    told = leader
                self._wait_for_change(ahead[-1], neighbours, stop, meanwhile)
            except DISCONNECTED:
                stop.wait(_STOP_POLL_SECONDS)
        return None

    def follow(self, stop: Event, tell: Callable[[float, Any], None]) -> None:
        """Report every other scheduler in the queue once: since when it waits, and its node:
        `address`, `start`, from 0.3.0 on `version`, and from 0.16.0 on perhaps `lock`.

        Returns when `stop` is set or the queue is deleted.
        """
        seen: dict[str, str] = {}
        while not stop.is_set():
            self._changed.clear()
            try:
                self._client.get_children(self._folder, watch=self._note_change)
                others = [name for name in self._queue() if not name.startswith(self._name)]
                for name in others:
                    if name not in seen and (found := self._read(name)) is not None:
                        seen[name] = str(found[1]["address"])
                        tell(*found)
                seen = {name: seen[name] for name in others if name in seen}
                # One that restarts has two nodes until its former session ends.
                self.waiting = tuple(sorted(set(seen.values())))
                self.request = max(map(self._last_change, others), default=0)
            except NoNodeError:
                return
            except DISCONNECTED:
                stop.wait(_STOP_POLL_SECONDS)
                continue
            self._wait(stop)

    def withdraw(self) -> None:
        """Leave the queue, and delete it if it is empty. Raises kazoo's exceptions."""
        with contextlib.suppress(NoNodeError, NotEmptyError):
            for name in self._queue():
                if name.startswith(self._name):
                    self._client.delete(f"{self._folder}/{name}")
            self._client.delete(self._folder)

    def others(self) -> list[str]:
        """Return the addresses of all other candidates. Raises kazoo's exceptions."""
        names = (name for name in self._queue() if not name.startswith(self._name))
        return [address for name in names if (address := self._read_address(name)) is not None]

    def _ask_for_seal(self, name: str) -> None:
        interruptions = self._session.interruptions
        if interruptions not in self._asked:
            with contextlib.suppress(NoNodeError):  # then it joins the queue again
                stat = self._client.set(f"{self._folder}/{name}", self._told)
                self._asked = {interruptions: stat.mzxid}

    def _last_change(self, name: str) -> int:
        stat = self._client.exists(f"{self._folder}/{name}", watch=self._note_change)
        return 0 if stat is None else int(stat.mzxid)

    def _position(self) -> tuple[str, list[str]]:
        """Return our node's name and those before it. Join the queue first if necessary."""
        while True:
            try:
                queue = self._queue()
            except NoNodeError:
                queue = []
            for place, name in enumerate(queue):
                if name.startswith(self._name):
                    if self._is_ours(name):
                        return name, queue[:place]
                    break
            self._join()

    def _is_ours(self, name: str) -> bool:
        """Return False for a node of our earlier session, which ZooKeeper is about to remove."""
        stat = self._client.exists(f"{self._folder}/{name}")
        if stat is None:
            return False
        session = self._client.client_id
        if session is None:
            raise ConnectionLoss("the connection ended after ZooKeeper answered")
        if stat.ephemeralOwner == session[0]:
            self.since = _seconds(stat)
            return True
        self._name = uuid.uuid4().hex
        return False

    def _queue(self) -> list[str]:
        names: list[str] = self._client.get_children(self._folder)
        return sorted(names, key=lambda name: int(name.rpartition("-")[2]))

    def _join(self) -> None:
        self._client.make_path(self._folder)
        self._client.create(
            f"{self._folder}/{self._name}-", self._told, ephemeral=True, sequence=True
        )

    def _read_address(self, name: str) -> str | None:
        found = self._read(name)
        return None if found is None else str(found[1]["address"])

    def _read(self, name: str) -> tuple[float, Mapping[str, Any]] | None:
        """Return the creation time of a node, and its content."""
        try:
            raw, stat = self._client.get(f"{self._folder}/{name}")
        except NoNodeError:
            return None
        if not raw.startswith(b"{"):  # release 0.1.0 writes only its address
            return _seconds(stat), {"address": raw.decode(errors="replace"), "start": None}
        return _seconds(stat), orjson.loads(raw)

    def _neighbours(self, names: list[str]) -> dict[str, Mapping[str, Any]]:
        """Return the nodes whose lock file is on this machine, by name."""
        if self._lock is None:
            return {}
        nodes = {name: self._read(name) for name in names if name not in self._undeletable}
        return {
            name: found[1]
            for name, found in nodes.items()
            if found is not None and self._lock.look(found[1].get("lock")) is not None
        }

    def _ended(self, neighbours: Mapping[str, Mapping[str, Any]]) -> list[str]:
        return [
            name
            for name, node in neighbours.items()
            if self._lock is not None and has_ended(node["lock"], self._lock.look(node["lock"]))
        ]

    def _remove_ended(self, neighbours: Mapping[str, Mapping[str, Any]]) -> bool:
        """Delete the nodes of processes that have ended; return True if there was any."""
        ended = self._ended(neighbours)
        for name in ended:
            address = neighbours[name]["address"]
            try:
                self._client.delete(f"{self._folder}/{name}")
            except NoNodeError:  # its session has ended, or another scheduler was faster
                continue
            except NoAuthError:
                self._undeletable.add(name)
                log.warning(
                    f"The scheduler {address} on this machine has ended, but ZooKeeper does not"
                    f" allow deleting its node in {self._folder}. This one waits for its session"
                )
            else:
                log.info(
                    f"The scheduler {address} on this machine has ended. The next one takes over"
                    " without waiting for its ZooKeeper session"
                )
        return bool(ended)

    def _wait_for_change(
        self,
        predecessor: str,
        neighbours: Mapping[str, Mapping[str, Any]],
        stop: Event,
        meanwhile: Callable[[], None],
    ) -> None:
        """Wait until the candidate before us leaves or a neighbour ends; check regularly, too."""
        self._changed.clear()
        if self._client.exists(f"{self._folder}/{predecessor}", watch=self._note_change) is None:
            return
        deadline = time.monotonic() + _RECHECK_SECONDS
        poll = _LOCK_POLL_SECONDS if neighbours else _STOP_POLL_SECONDS
        while not stop.is_set() and time.monotonic() < deadline:
            meanwhile()
            if self._changed.wait(poll) or self._ended(neighbours):
                return

    def _note_change(self, _event: object) -> None:
        """The only watch function: kazoo keeps every watch until it fires, which can take
        months.
        """
        self._changed.set()

    def _wait(self, stop: Event) -> None:
        """Wait for a change, or until the next regular check."""
        deadline = time.monotonic() + _RECHECK_SECONDS
        while not stop.is_set() and time.monotonic() < deadline:
            if self._changed.wait(_STOP_POLL_SECONDS):
                return


def _seconds(stat: ZnodeStat) -> float:
    """Return the creation time of a node, in seconds since the epoch."""
    return float(stat.ctime) / 1000
