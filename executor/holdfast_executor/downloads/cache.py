"""One user's cache of downloads on an agent. It outlasts restarts of the agent and the machine.

    SHA256       a file, named by its content. Its time is that of its last use
    KEY.json     the file that an address gave last, or with a checksum; and its validators
    KEY.lock     held while one instance downloads for all. Its time changes with the progress
    part         the file that is being stored, under `store.lock`

Nothing here is trusted: whoever takes a file computes its checksums. So reading needs no lock.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import stat
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from holdfast_executor.contract.downloads import ENV_CACHE_DIR, ENV_CACHE_MB
from holdfast_executor.downloads import RENEW_SECONDS
from holdfast_executor.downloads.proof import MB
from holdfast_executor.linux.descriptors import closing_fd

USUAL_DIR = "/var/tmp"
USUAL_MB = 10_240
IN_USE_SECONDS = 4 * RENEW_SECONDS
"""A file that was used so recently is never evicted: its instance runs, or is restarting."""
LEFT_FREE = 1024 * MB
"""What the cache leaves free on its disk, or a tenth of a small disk."""
STUCK_SECONDS = 120.0
"""The holder of a lock is no longer waited for if it makes no progress for so long."""
LOOK_AGAIN = 0.1

_FILE = re.compile(r"[0-9a-f]{64}\Z")
_PART = "part"
_LONGEST_RECORD = 1 << 18


class CacheError(OSError):
    """The cache cannot be used, or has no room; the text has the remedy."""


class Record(NamedTuple):
    """The file that a key stands for, and the headers that ask its server for a newer one."""

    sha256: str
    validators: Mapping[str, str]


def open_cache(environment: Mapping[str, str]) -> Cache | None:
    """Return the cache of this user, and create it; None if its size is 0. Raises OSError.

    Any user can take a name in a shared folder. So a folder counts only if it is this user's alone,
    and the name gets a random ending if the plain one is taken.
    """
    size = environment.get(ENV_CACHE_MB) or str(USUAL_MB)
    if not size.isdecimal():
        raise CacheError(f"{ENV_CACHE_MB}: expected a whole number of MB, found {size!r}")
    if not int(size):
        return None
    parent = environment.get(ENV_CACHE_DIR) or USUAL_DIR
    if not os.path.isabs(parent):
        raise CacheError(f"{ENV_CACHE_DIR}: expected an absolute path, found {parent!r}")
    plain = f"holdfast-cache-{os.geteuid()}"
    try:
        for name in _names(parent, plain):
            path = os.path.join(parent, name)
            if (folder := _open_private(path)) is not None:
                return Cache(path, folder, int(size) * MB)
        why = "its file system keeps no private folders"
    except OSError as error:
        why = error.strerror or str(error)
    raise CacheError(f"cannot use {parent}: {why}. Set {ENV_CACHE_DIR} for the agent's executors")


def _names(parent: str, plain: str) -> Iterator[str]:
    """Yield the folders that may be the cache: those that exist, then new ones."""
    yield plain
    yield from sorted(name for name in os.listdir(parent) if name.startswith(f"{plain}."))
    for name in (plain, f"{plain}.{os.urandom(8).hex()}"):
        with contextlib.suppress(FileExistsError):
            os.mkdir(os.path.join(parent, name), 0o700)
        yield name


def _open_private(path: str) -> int | None:
    """Open a folder that is no link, belongs to this user, and in which no other can write."""
    try:
        folder = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except OSError:
        return None
    found = os.fstat(folder)
    if found.st_uid == os.geteuid() and not found.st_mode & 0o022:
        return folder
    os.close(folder)
    return None


class Cache:
    """Works through the open `folder`, so it does not matter what happens to its `path`."""

    def __init__(self, path: str, folder: int, limit: int) -> None:
        self.path = path
        self._folder = folder
        self._limit = limit
        self._held: list[int] = []

    def has(self, sha256: str) -> bool:
        return os.access(sha256, os.F_OK, dir_fd=self._folder)

    def read(self, sha256: str) -> Iterator[bytes]:
        """Yield the content of a file, which counts as used from now on. Raises OSError."""
        with open(sha256, "rb", opener=self._open) as file:
            with contextlib.suppress(OSError):  # a disk that became read-only still has the file
                os.utime(file.fileno())
            yield from iter(lambda: file.read(MB) or b"", b"")

    def remove(self, name: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(name, dir_fd=self._folder)

    def record(self, key: str) -> Record | None:
        """Return the record of a key; None if it is missing or damaged."""
        try:
            with open(f"{key}.json", "rb", opener=self._open) as file:
                found = Record(**json.loads(file.read(_LONGEST_RECORD) or b""))
            texts = all(isinstance(text, str) for text in found.validators.values())
            return found if texts and _FILE.match(found.sha256) else None
        except (OSError, ValueError, TypeError, AttributeError, RecursionError):
            return None

    def store(self, sha256: str, source: str, records: Mapping[str, Record]) -> None:
        """Keep a copy of the file at `source`, and the records. Raises OSError."""
        news = {key: each for key, each in records.items() if self.record(key) != each}
        if self.has(sha256) and not news:
            return
        with self.lock("store", lambda: None) as locked:
            if not locked:
                raise CacheError(f"another process hangs while it writes to {self.path}")
            self.remove(_PART)
            if not self.has(sha256):
                self._make_room(os.path.getsize(source))
                with open(source, "rb") as file:
                    self._write(sha256, iter(lambda: file.read(MB), b""))
            for key, each in news.items():
                self._write(f"{key}.json", [json.dumps(each._asdict()).encode()])
            os.fsync(self._folder)
            self._tidy()

    def evict_for(self, folder: str) -> bool:
        """Evict one file if that makes room in another folder; return whether it did."""
        if os.stat(folder).st_dev != os.fstat(self._folder).st_dev:
            return False
        for name, _ in self._unused()[:1]:
            self.remove(name)
            return True
        return False

    @contextlib.contextmanager
    def lock(self, key: str, on_wait: Callable[[], None]) -> Iterator[bool]:
        """Hold the lock of a key; yield False without it if its holder is stuck. Raises OSError."""
        with closing_fd(self._open(f"{key}.lock", os.O_RDWR | os.O_CREAT)) as file:
            if not _wait_for(file, on_wait):
                yield False
                return
            self._held.append(file)
            try:
                self.show_progress()
                yield True
            finally:
                self._held.remove(file)

    def show_progress(self) -> None:
        """Tell those who wait for a lock of this process that it is at work."""
        for file in self._held:
            with contextlib.suppress(OSError):  # then they download for themselves
                os.utime(file)

    def _open(self, name: str, flags: int) -> int:
        return os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o600, dir_fd=self._folder)

    def _write(self, name: str, chunks: Iterable[bytes]) -> None:
        """Write a file that has its name only when all of it is on the disk."""
        try:
            with open(_PART, "xb", opener=self._open) as file:
                for chunk in chunks:
                    file.write(chunk)
                    self.show_progress()
                file.flush()
                os.fsync(file.fileno())
            os.replace(_PART, name, src_dir_fd=self._folder, dst_dir_fd=self._folder)
        finally:
            self.remove(_PART)

    def _make_room(self, size: int) -> None:
        """Evict the files that were unused longest, but none if that would not be enough."""
        disk = os.statvfs(self._folder)
        left_free = min(LEFT_FREE, disk.f_blocks * disk.f_frsize // 10)
        over_disk = size + left_free - disk.f_bavail * disk.f_frsize if disk.f_blocks else 0
        over_limit = size + sum(found.st_size for _, found in self._files()) - self._limit
        lacking, unused = max(over_disk, over_limit), self._unused()
        if lacking > sum(found.st_size for _, found in unused):
            raise CacheError(
                f"{self.path} has no room for it beside the files in use. Raise {ENV_CACHE_MB}"
                f" ({self._limit // MB}) for the agent's executors"
                if over_limit >= over_disk
                else f"the disk of {self.path} is almost full. Make room there"
            )
        for name, found in unused:
            if lacking > 0:
                self.remove(name)
                lacking -= found.st_size

    def _entries(self) -> Iterator[tuple[str, os.stat_result]]:
        for name in os.listdir(self._folder):
            with contextlib.suppress(FileNotFoundError):  # another instance has evicted it
                found = os.lstat(name, dir_fd=self._folder)
                if stat.S_ISREG(found.st_mode):
                    yield name, found

    def _files(self) -> list[tuple[str, os.stat_result]]:
        return [entry for entry in self._entries() if _FILE.match(entry[0])]

    def _unused(self) -> list[tuple[str, os.stat_result]]:
        """Return the files that may be evicted, in that order."""
        unused = (entry for entry in self._files() if _is_old(entry[1]))
        return sorted(unused, key=lambda entry: entry[1].st_mtime)

    def _tidy(self) -> None:
        """Remove the records of evicted files, and old locks."""
        for name, found in list(self._entries()):
            key, _, kind = name.rpartition(".")
            if kind == "json":
                record = self.record(key)
                if record is None or not self.has(record.sha256):
                    self.remove(name)
            elif kind == "lock" and _is_old(found):
                self.remove(name)


def _is_old(found: os.stat_result) -> bool:
    return time.time() - found.st_mtime > IN_USE_SECONDS


def _wait_for(file: int, on_wait: Callable[[], None]) -> bool:
    """Lock the file; return False if its holder has stopped changing its time."""
    changed, deadline = None, 0.0
    while True:
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        if changed is None:
            on_wait()
        touched = os.fstat(file).st_mtime_ns
        if touched != changed:
            changed, deadline = touched, time.monotonic() + STUCK_SECONDS
        elif time.monotonic() > deadline:
            return False
        time.sleep(LOOK_AGAIN)
