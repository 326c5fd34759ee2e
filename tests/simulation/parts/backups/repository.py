"""A repository as restic keeps it, with its faults. `test_pinned_restic.py` compares the two.

A block is known by its bytes. restic stores none again that its index names, whether or not the
storage still has it.
"""

import hashlib
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum
from typing import Protocol

from holdfast.agent.backup.restic_runner import STALL_SECONDS
from holdfast.agent.backup.rules.contents import Snapshot
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.stream import Block
from tests.simulation.clock import Clock
from tests.unit.core.repository.fakes import leaving_unread

PASSWORD = "right"
LOCK_SECONDS = 20.0
"""How long a call waits for the lock of another."""


class Fault(Enum):
    """What is wrong with the storage for a time."""

    SLOW = "is slow"
    FULL = "is full"
    REFUSES = "refuses connections"
    HANGS = "never answers calls"
    """Also not when it is back: only a timeout ends such a call."""
    FREEZES = "keeps its callers in the kernel"
    KEEPS = "does not delete some snapshots, and restic 0.17 does not say so"
    CUTS = "ends reads early, without an error"


class Caller(Protocol):
    """The program that runs restic."""

    password: str

    @property
    def alive(self) -> bool: ...
    def now(self) -> float: ...
    def wait(self, seconds: float | None) -> None: ...
    def freeze(self, lasts: Callable[[], bool]) -> None: ...


@dataclass(frozen=True, slots=True, eq=False)
class Saved:
    """A snapshot. `time` is by the clock of the caller."""

    id: str
    folder: str
    time: str
    tags: tuple[str, ...]
    file: str
    blocks: tuple[bytes, ...]


@dataclass(slots=True)
class Folder:
    """`blocks` are those that the storage has, also `corrupt` ones. `lost` has the time since
    which a block is gone."""

    name: str
    password: str
    snapshots: dict[str, Saved] = field(default_factory=dict)
    index: set[bytes] = field(default_factory=set)
    blocks: set[bytes] = field(default_factory=set)
    corrupt: set[bytes] = field(default_factory=set)
    lost: dict[bytes, float] = field(default_factory=dict)
    locks: list[tuple[Caller, bool]] = field(default_factory=list)

    def with_ids(self, beginnings: Sequence[str]) -> list[Saved]:
        return [each for id_, each in self.snapshots.items() if id_.startswith(tuple(beginnings))]

    def needed(self) -> set[bytes]:
        return {block for saved in self.snapshots.values() for block in saved.blocks}

    def can_read(self, saved: Saved) -> bool:
        return all(
            block in self.index and block in self.blocks and block not in self.corrupt
            for block in saved.blocks
        )

    def listing(self) -> list[Snapshot]:
        """Return what `restic snapshots --json` prints."""
        return [
            {"id": each.id, "short_id": each.id[:8], "time": each.time, "tags": list(each.tags)}
            for each in self.snapshots.values()
        ]

    def lose(self, block: bytes, now: float) -> None:
        self.blocks.discard(block)
        self.corrupt.discard(block)
        self.lost.setdefault(block, now)


class Watch:
    """Is told what happens in the storage."""

    def created(self, folder: Folder, by: Caller) -> None: ...
    def saved(self, folder: Folder, saved: Saved, by: Caller) -> None: ...
    def forgot(self, folder: Folder, gone: Sequence[Saved], by: Caller) -> None: ...
    def read_blocks(self, by: Caller) -> None: ...
    def pruned(self, folder: Folder, by: Caller) -> None: ...
    def tool_keeps(self, ids: set[str], by: Caller) -> None: ...
    def failed(self, by: Caller) -> None: ...


class Storage:
    """All folders, and until when each fault lasts."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.folders: dict[str, Folder] = {}
        self.faults: dict[Fault, float] = {}
        self.watch = Watch()

    def has(self, fault: Fault) -> bool:
        return self.clock.now < self.faults.get(fault, -math.inf)


class Restic:
    """The port `Repository` for one folder."""

    def __init__(self, storage: Storage, folder: str, caller: Caller) -> None:
        self.folder = folder
        self._storage = storage
        self._caller = caller

    def snapshots(self) -> Sequence[Snapshot] | None:
        self._reach()
        return self._opened().listing() if self.folder in self._storage.folders else None

    def create(self) -> None:
        self._reach(writes=True)
        if self.folder in self._storage.folders:
            raise self._failed("config file already exists", FailureCode.OTHER)
        folder = self._storage.folders[self.folder] = Folder(self.folder, self._caller.password)
        self._storage.watch.created(folder, self._caller)

    def is_whole(self) -> bool:
        self._reach()
        folder = self._opened()
        return folder.needed() <= folder.index <= folder.blocks

    def size(self) -> int:
        self._reach()
        return sum(map(len, self._opened().blocks))

    def read_part(self, part: int, parts: int) -> bool:
        whole, folder = self.is_whole(), self._opened()
        corrupt = [each for each in folder.corrupt if _part_of(each, parts) == part % parts]
        for block in corrupt:
            folder.lose(block, self._storage.clock.now)
        if corrupt:
            self.repair()
        self._storage.watch.read_blocks(self._caller)
        return whole and not corrupt

    def repair(self) -> None:
        with self._locked(exclusive=True, writes=True) as folder:
            folder.index = set(folder.blocks)

    def has_blocks(self, snapshot: str) -> bool:
        self._reach()
        folder = self._opened()
        return folder.index.issuperset(self._snapshot(folder, snapshot).blocks)

    def save(self, file: str, tags: Sequence[str], blocks: Iterable[bytes]) -> str:
        time = datetime.fromtimestamp(self._caller.now(), UTC).isoformat(timespec="microseconds")
        with self._locked(exclusive=False, writes=True) as folder:
            taken = []
            for block in blocks:
                taken.append(block)
                if block not in folder.index:
                    self._reach(writes=True)
                    folder.index.add(block)
                    folder.blocks.add(block)
                    folder.lost.pop(block, None)
            self._reach(writes=True)
            id_ = hashlib.sha256(self._storage.clock.new_id().encode()).hexdigest()
            saved = Saved(id_, self.folder, time, tuple(tags), file, tuple(taken))
            folder.snapshots[id_] = saved
            self._storage.watch.saved(folder, saved, self._caller)
            self._caller.wait(0.1)  # it may be killed before it learns of its success
            return id_[:8]

    def length(self, snapshot: str) -> int:
        self._reach()
        return sum(map(len, self._snapshot(self._opened(), snapshot).blocks))

    def read(self, snapshot: str, file: str) -> Iterator[bytes]:
        self._reach()
        folder = self._opened()
        saved = self._snapshot(folder, snapshot)
        if saved.file != file:
            raise self._failed(f"path {file} not found in snapshot", FailureCode.OTHER)
        for number, block in enumerate(saved.blocks):
            self._reach()
            if self._storage.has(Fault.CUTS) and number >= len(saved.blocks) // 2:
                self._storage.watch.failed(self._caller)
                return
            if block not in folder.index or block not in folder.blocks or block in folder.corrupt:
                raise self._failed("a block cannot be loaded", FailureCode.DAMAGED)
            yield block

    def stream(self, snapshot: str, file: str, unread: int) -> Iterator[Block]:
        return leaving_unread(self.read(snapshot, file), unread)

    def forget(self, snapshots: Sequence[str]) -> None:
        with self._locked(exclusive=True) as folder:
            gone = folder.with_ids(snapshots)
            if self._storage.has(Fault.KEEPS):
                self._storage.watch.failed(self._caller)
                gone = [each for each in gone if int(each.id[0], 16) % 2]
            for each in gone:
                del folder.snapshots[each.id]
            self._storage.watch.forgot(folder, gone, self._caller)

    def prune(self) -> None:
        with self._locked(exclusive=True) as folder:
            needed = folder.needed()
            if not needed <= folder.index & folder.blocks:
                raise self._failed("the index is not complete", FailureCode.DAMAGED)
            for blocks in (folder.index, folder.blocks, folder.corrupt):
                blocks &= needed
            self._storage.watch.pruned(folder, self._caller)

    def _reach(self, writes: bool = False) -> None:
        """Take the time of one request, and meet the faults that there are by then."""
        storage, caller = self._storage, self._caller
        caller.wait(storage.clock.between(*(2.0, 8.0) if storage.has(Fault.SLOW) else (0.05, 0.4)))
        if storage.has(Fault.FREEZES):
            storage.watch.failed(caller)
            caller.freeze(lambda: storage.has(Fault.FREEZES))
        if storage.has(Fault.HANGS):
            storage.watch.failed(caller)
            caller.wait(STALL_SECONDS)
            raise self._failed(f"no answer within {STALL_SECONDS:g} s", FailureCode.UNREACHABLE)
        if storage.has(Fault.REFUSES):
            raise self._failed("connection refused", FailureCode.UNREACHABLE)
        if writes and storage.has(Fault.FULL):
            raise self._failed("no space left on device", FailureCode.FULL)

    def _opened(self) -> Folder:
        folder = self._storage.folders.get(self.folder)
        if folder is None:
            raise self._failed("unable to open config file", FailureCode.UNREACHABLE)
        if folder.password != self._caller.password:
            raise self._failed("wrong password or no key found", FailureCode.WRONG_PASSWORD)
        return folder

    def _snapshot(self, folder: Folder, id_: str) -> Saved:
        for saved in folder.with_ids([id_]):
            return saved
        raise self._failed(f"no snapshot {id_[:8]}", FailureCode.NO_SUCH_BACKUP)

    @contextmanager
    def _locked(self, exclusive: bool, writes: bool = False) -> Iterator[Folder]:
        self._reach(writes)
        folder, deadline = self._opened(), self._storage.clock.now + LOCK_SECONDS
        while any(other.alive and (exclusive or alone) for other, alone in folder.locks):
            if self._storage.clock.now >= deadline:
                raise self._failed("repository is already locked", FailureCode.LOCKED)
            self._caller.wait(2.0)
        lock = (self._caller, exclusive)
        folder.locks.append(lock)
        try:
            self._reach(writes)
            yield folder
        finally:
            folder.locks.remove(lock)

    def _failed(self, text: str, trouble: FailureCode) -> Failed:
        self._storage.watch.failed(self._caller)
        return Failed(f"restic: {text}", trouble)


def _part_of(block: bytes, parts: int) -> int:
    return hashlib.sha256(block).digest()[0] % parts


class AtOnce:
    """A caller for which no time passes, and that gives up on a call that hangs."""

    alive = True

    def __init__(self, now: float, password: str = PASSWORD) -> None:
        self.password = password
        self._now = now

    def now(self) -> float:
        self._now += 0.001
        return self._now

    def wait(self, seconds: float | None) -> None:
        """No time passes."""

    def freeze(self, lasts: Callable[[], bool]) -> None:
        raise Failed("it did not answer in time", FailureCode.UNREACHABLE)
