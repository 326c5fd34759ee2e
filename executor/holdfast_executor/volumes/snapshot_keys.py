"""Unlocks the snapshots of encrypted replicated volumes for backups, as `UNLOCK_SOCKET` describes.

A snapshot is a file system of its own, so the kernel needs the key once more.
"""

from __future__ import annotations

import array
import contextlib
import os
import socket
from collections.abc import Callable
from functools import partial

from holdfast_executor.contract.encryption import identifier_of
from holdfast_executor.contract.replicated import OK, UNLOCK_SOCKET
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.reactor import READ, Reactor
from holdfast_executor.volumes import fscrypt
from holdfast_executor.volumes.child_call import call_in_child

ASK_SECONDS = 30.0
LONGEST_PATH = 4096


class SnapshotKeys:
    """`groups` are the process groups that the executor knows, with their owners."""

    def __init__(
        self, reactor: Reactor, groups: dict[int, str], log: Callable[[str], None]
    ) -> None:
        self._reactor, self._groups, self._log = reactor, groups, log
        self._keys: dict[bytes, bytes] = {}
        self._socket: socket.socket | None = None

    def offer(self, sandbox: str, path: str, key: bytes) -> None:
        """Unlock snapshots of that volume from now on. Tasks start also if that is not possible."""
        self._keys[os.fsencode(path)] = key
        if self._socket is not None:
            return
        try:
            self._socket = _listening(sandbox)
        except OSError as error:
            self._log(f"backups cannot read snapshots: {UNLOCK_SOCKET}: {error.strerror}")
            return
        accept = partial(self._accept, self._socket)
        self._reactor.watch(self._socket.fileno(), READ, accept)

    def _accept(self, own: socket.socket) -> None:
        """The answer needs a process of its own, because it can hang with the storage."""
        try:
            backup = own.accept()[0]
        except OSError as error:
            self._log(f"cannot answer a backup: {error.strerror}")
            return
        with backup:
            kept = backup.fileno()
            work = partial(_answer, kept, self._keys)
            if not call_in_child(self._reactor, self._groups, work, lambda _result: None, kept):
                self._log("cannot answer a backup: no process can be started")


def _listening(sandbox: str) -> socket.socket:
    with contextlib.ExitStack() as on_error:
        own = on_error.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
        with folder_fd(sandbox) as folder:
            os.fchmod(own.fileno(), 0o600)  # the file gets this mode
            own.bind(f"/proc/self/fd/{folder}/{UNLOCK_SOCKET}")  # a socket's path must be short
        own.listen(4)
        own.setblocking(False)
        on_error.pop_all()
        return own


def _answer(connection: int, keys: dict[bytes, bytes]) -> None:
    files = array.array("i")
    with socket.socket(fileno=connection) as backup, contextlib.suppress(OSError):  # it has ended
        backup.settimeout(ASK_SECONDS)
        path, more, _, _ = backup.recvmsg(LONGEST_PATH, socket.CMSG_SPACE(files.itemsize))
        for _, _, data in more:
            files.frombytes(data)
        backup.send(
            _unlocked(files[0], keys[path]) if files and path in keys else b"no such volume"
        )


def _unlocked(folder: int, key: bytes) -> bytes:
    try:
        if fscrypt.policy_of(folder) != identifier_of(key):
            return b"it is not encrypted with the key of the volume"
        fscrypt.add_key(folder, key)
    except OSError as error:
        return f"the kernel does not take its key: {error.strerror}".encode()
    return OK
