"""Adds the keys of an executor to the kernel, and removes them when it ends.

The kernel does not do that by itself. If the executor is killed, a child that waits for this
removes each key, unless it is killed too soon with the rest of the container. Then the key stays
until the next executor of that volume ends, or the machine restarts.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import time
from collections.abc import Callable
from typing import NamedTuple, NoReturn

from holdfast_executor.process import kill
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes import fscrypt
from holdfast_executor.volumes.child_call import OWNER

REPEATS, PAUSE_SECONDS = 100, 0.02
"""The tasks of a killed executor still have files open, so the removal is repeated as they end."""


class _Added(NamedTuple):
    name: str
    folder: int


class Keyring:
    """`groups` are the process groups that the executor knows, with their owners."""

    def __init__(
        self, reactor: Reactor, groups: dict[int, str], log: Callable[[str], None]
    ) -> None:
        self._reactor = reactor
        self._groups = groups
        self._log = log
        self._added: dict[str, _Added] = {}
        self._inherited: dict[str, _Added] = {}
        self._removers: dict[str, int] = {}

    def add(self, name: str, folder: int, key: bytes) -> str:
        """Add the key of an open folder, and return its identifier. Raises OSError."""
        identifier = fscrypt.add_key(folder, key)
        if identifier not in self._added:
            self._added[identifier] = _Added(name, os.dup(folder))
        if identifier not in self._removers:
            self._start_remover(identifier)
        return identifier

    def inherit(self, name: str, folder: int, identifier: str) -> None:
        """At the end also remove a key that a former executor of the volumes may have left."""
        if identifier not in self._inherited:
            self._inherited[identifier] = _Added(name, os.dup(folder))

    def remove_all(self, tasks_are_left: bool) -> None:
        """Call this at the end, while the volumes are still locked: their next executor adds the
        same keys."""
        for identifier, (name, folder) in {**self._added, **self._inherited}.items():
            try:
                stays = fscrypt.remove_key(folder, identifier) & fscrypt.OTHER_USERS
            except OSError as error:
                is_absent = error.errno in (errno.ENOKEY, *fscrypt.NOT_SUPPORTED)
                if identifier in self._added or not is_absent:
                    self._log(f"the key {identifier} of {name} was not removed: {error.strerror}")
                continue
            if stays:
                self._log(f"the key {identifier} of {name} stays: another user has added it too")
            else:
                self._log(f"removed the key of {name} from the kernel")
        if not tasks_are_left:
            kill(list(self._removers.values()))

    def _start_remover(self, identifier: str) -> None:
        """Each key has one of its own, because a removal waits for the disk."""
        waiting, alive = os.pipe()
        try:
            pid = os.fork()
            if pid == 0:
                _remove_after(waiting, self._added[identifier].folder, identifier)
        except OSError:
            os.close(alive)
            raise
        finally:
            os.close(waiting)
        with contextlib.suppress(OSError):  # the child already did it
            os.setpgid(pid, pid)
        self._removers[identifier], self._groups[pid] = pid, OWNER

        def ended(_status: int) -> None:
            os.close(alive)
            self._groups.pop(pid, None)
            del self._removers[identifier]
            self._log(f"if this executor is killed, the key {identifier} stays in the kernel")

        self._reactor.on_exit(pid, ended)


def _remove_after(waiting: int, folder: int, identifier: str) -> NoReturn:
    """In the child: wait until the pipe ends with the executor, and remove the key.

    It keeps the locks of the volumes, which are the files that tasks inherit.
    """
    try:
        os.setpgid(0, 0)
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        for file in set(map(int, os.listdir("/proc/self/fd"))) - {waiting, folder}:
            with contextlib.suppress(OSError):  # that of the listing is closed already
                if file <= 2 or not os.get_inheritable(file):
                    os.close(file)
        os.read(waiting, 1)
        for _ in range(REPEATS):
            if not fscrypt.remove_key(folder, identifier) & fscrypt.FILES_BUSY:
                break
            time.sleep(PAUSE_SECONDS)
    finally:
        os._exit(0)
