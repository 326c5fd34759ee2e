"""Waits for locks of restic that are in use, and removes those that a killed process has left.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import json
import os
import socket
import time
from contextlib import suppress
from typing import Any, Mapping, Sequence

from holdfast.agent.backup import restic_failures as failures
from holdfast.agent.backup.restic_call import Ended
from holdfast.agent.backup.restic_runner import OPEN_SECONDS, STALL_SECONDS, Options, Runner
from holdfast.agent.backup.restic_urls import path_of
from holdfast.agent.backup.rules.contents import seconds
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast_executor.linux.processes import read_process

LOCK_PAUSE = 3.0
"""The pause between tries while a lock is in the way."""

STALE_SECONDS = 1800.0
"""The age of a lock that nobody renews. restic does that every five minutes."""


class Locks:
    """The locks of one folder."""

    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._broken: set[str] = set()

    def wait(self, failed: Ended, begun: float, alone: bool) -> None:
        """Return when a command that has failed is worth another try; else raise Failed.

        `restic unlock` alone sends SIGHUP to whichever process has the number of a killed one by
        now, which may be the database.
        """
        if failed.code is None and not failed.errors and self._is_locked_by_another(alone):
            raise failures.failure(FailureCode.LOCKED, self._runner.words(failed))
        ids = self._runner.must_answer(failed)
        broken = set(self._broken)  # an upload may be under way at the first look
        locks = {id_: self._lock(id_) for id_ in ids}
        in_the_way = [each for each in locks.values() if alone or each is None or each["exclusive"]]
        if not in_the_way and not failures.was_locked(failed):
            raise self._runner.failure(failed, FailureCode.OTHER)
        broken &= self._broken
        left = [
            id_ in broken if lock is None else is_left_behind(lock, self._runner.options)
            for id_, lock in locks.items()
        ]
        if left and all(left) and self._runner.must_answer(failed) == ids:
            self._unlock(ids)
            if set(ids).isdisjoint(self._runner.must_answer(failed)):
                return
        patience = min(self._runner.options.stall, self._runner.options.limit or STALL_SECONDS)
        if time.monotonic() + LOCK_PAUSE > begun + patience:
            hosts = sorted({str(each["hostname"]) for each in in_the_way if each is not None})
            raise failures.failure(
                FailureCode.LOCKED, f"on {', '.join(hosts) or 'an unknown host'}"
            )
        time.sleep(LOCK_PAUSE)

    def remove_own(self, pids: Sequence[int]) -> bool:
        """Remove the locks of these ended processes, and of the caller's earlier runs. Only here
        can they be told from those of a restic at work. Return whether that has succeeded."""
        ids = self._ids()
        locks = {id_: self._lock(id_) for id_ in ids or ()}
        own = [
            id_
            for id_, lock in locks.items()
            if lock is not None
            and lock["hostname"] == socket.gethostname()
            and (lock["pid"] in pids or is_left_behind(lock, self._runner.options))
        ]
        if own and (path_of(self._runner.urls[0]) or own == ids == self._ids()):
            self._unlock(own)
        left = self._ids() if own else ids
        return left is not None and None not in locks.values() and set(own).isdisjoint(left)

    def _ids(self) -> list[str] | None:
        """Return None if the storage does not tell them at once."""
        ended = self._runner.attempt("list", "locks", "--no-lock", stall=LOCK_PAUSE * 2)
        return sorted(ended.output.decode().split()) if ended.code == 0 else None

    def _is_locked_by_another(self, alone: bool) -> bool:
        """restic 0.18 tries to lock for half a minute, and says nothing meanwhile."""
        locks = filter(None, map(self._lock, self._ids() or ()))
        return any(
            (alone or each["exclusive"]) and not is_left_behind(each, self._runner.options)
            for each in locks
        )

    def _lock(self, id_: str) -> Mapping[str, Any] | None:
        """Return a lock; None if it cannot be read. That may be the storage, so it counts as
        broken only with evidence."""
        ended = self._runner.attempt("cat", "lock", id_, "--no-lock", stall=LOCK_PAUSE * 2)
        self._broken.discard(id_)
        with suppress(ValueError):
            return dict(json.loads(ended.output))
        path = path_of(self._runner.urls[0])
        if failures.shows_loss(ended) or (path and is_abandoned_file(f"{path}/locks/{id_}")):
            self._broken.add(id_)
        return None

    def _unlock(self, ids: Sequence[str]) -> None:
        """restic can only remove all locks, also one that is made meanwhile."""
        path = path_of(self._runner.urls[0])
        if path is None:
            self._runner.attempt("unlock", "--remove-all", stall=OPEN_SECONDS)
        for id_ in ids if path else ():
            with suppress(OSError):  # the caller looks whether they are gone
                os.unlink(f"{path}/locks/{id_}")


def is_left_behind(lock: Mapping[str, Any], caller: Options) -> bool:
    """Return whether nobody can be at work with it.

    In its own folder an instance makes one backup at a time. But it may have been replaced on
    another machine, and on this one a scheduler or a person may run restic.
    """
    is_here = lock["hostname"] == socket.gethostname()
    if is_here and _is_restic(lock["pid"]):
        return False
    if time.time() - seconds(lock["time"]) > STALE_SECONDS:
        return True
    if not is_here:
        return False
    if caller.own and not lock["exclusive"]:
        return True
    with suppress(FileNotFoundError), open(caller.note) as file:
        return str(lock["pid"]) in file.read().split()
    return False


def is_abandoned_file(path: str) -> bool:
    """Return whether nobody renews the file of a lock, which another user may have written."""
    with suppress(OSError):  # it is gone, or the disk does not tell
        return time.time() - os.stat(path).st_mtime > STALE_SECONDS
    return False


def _is_restic(pid: int) -> bool:
    """Return whether a restic with that number is seen to run."""
    process = read_process(pid)
    return process is not None and process.name.startswith("restic") and not process.zombie
