"""Notices that a backup asks for a snapshot of a mounted volume, and starts `backup_copy`."""

from __future__ import annotations

import os
import stat
import subprocess
import time

from holdfast.agent.ceph.backup_copy import has_leftovers
from holdfast.agent.ceph.host import Folder
from holdfast.agent.ceph.places import log, own_file
from holdfast.agent.ceph.processes import output_file, start
from holdfast.agent.ceph.rules.faults import StorageError
from holdfast_executor.contract.replicated import BACKUP_SOCKET

AGAIN_SECONDS = 30.0
"""Ceph needs so long to notice that the client of a copy is dead."""


class BackupCalls:
    """Also has it remove what earlier backups have left, as on an agent that was lost: after the
    mount, and after each failure."""

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._running: list[subprocess.Popen[bytes]] = []
        self._answered: tuple[int, int] | None = None
        self._clean_at: float | None = 0.0

    def look(self) -> None:
        now = time.monotonic()
        ended = [each for each in self._running if each.poll() is not None]
        self._running = [each for each in self._running if each not in ended]
        if any(each.returncode for each in ended):
            self._clean_at = now + AGAIN_SECONDS
        call = self._call()
        try:
            if call is not None and call != self._answered:
                self._start("answer")
                self._answered = call
            elif self._clean_at is not None and now >= self._clean_at and not self._running:
                if has_leftovers(self._folder):
                    self._start("clean")
                self._clean_at = None
        except (StorageError, OSError) as error:
            doing = "answer a backup" if call is not None else "look for leftovers of backups"
            log(f"{self._folder.name}: cannot {doing}: {error}")
            self._clean_at = now + AGAIN_SECONDS

    def _call(self) -> tuple[int, int] | None:
        """Return what tells the socket from an earlier one; None without a socket."""
        try:
            found = os.lstat(self._folder.mount_point / BACKUP_SOCKET)
        except OSError:  # nobody asks, or the volume is fenced
            return None
        return (found.st_ino, found.st_ctime_ns) if stat.S_ISSOCK(found.st_mode) else None

    def _start(self, job: str) -> None:
        command = (own_file(), "holdfast-backup", job, self._folder.name)
        with output_file() as output:
            self._running.append(start(command, output, apart=True))
