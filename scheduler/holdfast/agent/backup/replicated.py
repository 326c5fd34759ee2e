"""Gets a snapshot of a replicated volume from the agent's driver, and notices a failover."""

from __future__ import annotations

import array
import os
import socket
from contextlib import ExitStack, contextmanager
from typing import Iterator

from holdfast.agent.backup import ending
from holdfast.agent.backup.commands import remove
from holdfast.agent.backup.container import done, libc
from holdfast.agent.backup.download import FOLDER
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast_executor.contract.encryption import SUBFOLDER, disk_path
from holdfast_executor.contract.replicated import BACKUP_SOCKET, OK, TAKE, UNLOCK_SOCKET
from holdfast_executor.linux.descriptors import folder_fd

CALL_SECONDS = 60.0
"""The driver looks for the socket every two seconds."""

LONGEST_ANSWER = 4096


def must_hold(volume: str) -> None:
    """Raise Failed unless the storage still takes a write to the volume from this agent.

    Then no other agent had it while the data was read. A new ctime needs no room.
    """
    try:
        with folder_fd(volume) as folder, ending.waiting_for("the storage does not answer"):
            os.fchown(folder, -1, -1)
            os.fsync(folder)
    except OSError as error:
        raise Failed(
            f"volume {volume} takes no write ({error.strerror}): another agent has taken it over,"
            " or it has failed"
        ) from error


class Snapshot:
    """The connection to the driver. All is removed when that is closed, however this ends."""

    def __init__(self, volume: str, driver: socket.socket, later: ExitStack) -> None:
        self._volume, self._driver, self._later = volume, driver, later

    def take(self) -> None:
        """Return when the snapshot is taken. It has all that was written before this call."""
        with folder_fd(self._volume) as folder:
            done(libc.syncfs(folder), f"writing {self._volume} to its storage")
        self._driver.send(TAKE)
        self.answer()

    def mounted(self) -> tuple[str, int]:
        """Return a folder that has the snapshot under the path of the volume, for a process that
        inherits the open file."""
        (opened,) = self.answer()
        if _top_of(self._volume) != self._volume:
            opened = self._unlocked(opened)
        place = os.path.join(FOLDER, "snapshot")
        link = os.path.normpath(os.path.join(place, self._volume))
        remove(place)
        self._later.callback(remove, place)
        os.makedirs(os.path.dirname(link))
        os.symlink(f"/proc/self/fd/{opened}", link)
        return place, opened

    def _unlocked(self, top: int) -> int:
        """Return the open folder with the files of an encrypted snapshot, which can be read now."""
        try:
            folder = self._later.enter_context(folder_fd(SUBFOLDER, above=top))
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as executor:
                executor.connect(UNLOCK_SOCKET)
                files = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [folder]))]
                executor.sendmsg([os.fsencode(self._volume)], files)
                with ending.waiting_for("the executor has not unlocked the snapshot in time"):
                    text = executor.recv(LONGEST_ANSWER)
        except OSError as error:
            text = str(error).encode()
        if text != OK:
            why = text.decode(errors="replace") or "the executor does not answer"
            raise Failed(f"the snapshot of volume {self._volume} cannot be unlocked: {why}")
        return folder

    def answer(self) -> list[int]:
        """Wait for the driver, and return the files that it sends. Raises Failed."""
        files = array.array("i")
        room = socket.CMSG_SPACE(files.itemsize)
        with ending.waiting_for("the storage has given no snapshot in time"):
            text, more, _, _ = self._driver.recvmsg(LONGEST_ANSWER, room, socket.MSG_CMSG_CLOEXEC)
        for _, _, data in more:
            files.frombytes(data)
        for file in files:
            self._later.callback(os.close, file)
        if text != OK:
            why = text.decode(errors="replace") or "the agent's driver has ended"
            raise Failed(f"no snapshot of volume {self._volume}: {why}")
        return list(files)


@contextmanager
def offered_snapshot(volume: str) -> Iterator[Snapshot]:
    """Yield once the driver is ready to take a snapshot. Raises Failed."""
    with ExitStack() as later:
        snapshot = Snapshot(volume, later.enter_context(_called(volume)), later)
        snapshot.answer()
        yield snapshot


def _called(volume: str) -> socket.socket:
    """Return the connection from the driver. The volume is the one place that both can reach."""
    top = _top_of(volume)
    with folder_fd(top) as folder, socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as own:
        path = f"/proc/self/fd/{folder}/{BACKUP_SOCKET}"  # a socket's path must be short
        remove(path)
        try:
            os.fchmod(own.fileno(), 0o600)  # its file gets this mode; a task can replace the name
            own.bind(path)
            own.listen(1)
            own.settimeout(CALL_SECONDS)
            return own.accept()[0]
        except socket.timeout:
            raise Failed(
                f"the agent's driver did not offer a snapshot of volume {volume} in"
                f" {CALL_SECONDS:g} s. Type `holdfast storage install` there, and restart the"
                " instance"
            ) from None
        except OSError as error:
            why = f"cannot create {top}/{BACKUP_SOCKET} to ask for a snapshot: {error.strerror}"
            raise Failed(why) from error
        finally:
            remove(path)


def _top_of(volume: str) -> str:
    """Return where its file system is mounted. An encrypted volume is a link to a folder there."""
    return disk_path(volume) if os.path.isdir(disk_path(volume)) else volume
