"""Measures how full the volumes are, and tells the scheduler once a minute.

`du` counts what is in a volume, at the lowest priority. A volume that is a disk of its own needs no
counting.
"""

from __future__ import annotations

import os
from typing import Any, Callable, Mapping

from holdfast_executor.contract.volume_use import VolumeUse, encode
from holdfast_executor.output import Pump
from holdfast_executor.process import SpawnError
from holdfast_executor.reactor import Reactor

EVERY_SECONDS = 60.0
REST = 20
"""The pause after a measurement is at least that many times as long: it must not keep a disk
busy.
"""

COPIES = ".holdfast-snapshot"
"""The folder of a backup with `snapshot: clone`. Its files share their blocks with the data."""

_MARK = "holdfast-volume-use"
"""The owner of the process: it belongs to no task."""


class VolumeMeter:
    """Measures the volumes of an executor for as long as it runs."""

    def __init__(
        self, reactor: Reactor, groups: dict[int, str], send: Callable[[str], None]
    ) -> None:
        """`groups` are the process groups that the executor knows, with their owners."""
        self._reactor = reactor
        self._groups = groups
        self._send = send
        self._paths: dict[str, str] = {}
        self._whole: set[str] = set()
        self._began = 0.0

    def start(self, sandbox: str, executor: Mapping[str, Any]) -> None:
        """Measure the persistent volumes of an ExecutorInfo from now on."""
        for resource in executor.get("resources", ()):
            disk = resource.get("disk", {})
            if "persistence" in disk:
                id_ = disk["persistence"]["id"]
                self._paths[id_] = os.path.join(sandbox, disk["volume"]["container_path"])
                if disk.get("source", {}).get("type") == "MOUNT":
                    self._whole.add(id_)
        # At once: a server that finds its disk full soon ends, and its executor too.
        if self._paths:
            self._measure()

    def _measure(self) -> None:
        self._began = self._reactor.now()
        counted = [path for id_, path in self._paths.items() if id_ not in self._whole]
        if not counted:
            self._tell(b"")
            return
        output: list[bytes] = []
        pump = Pump(self._reactor, output.append)
        command = ("nice", "-n", "19", "du", "-Dskx", f"--exclude={COPIES}", "--", *counted)
        environment = {"PATH": os.environ.get("PATH", os.defpath)}
        nowhere = os.open(os.devnull, os.O_WRONLY)
        try:
            pid = pump.spawn(command, environment, "/", stderr=nowhere)
        except SpawnError:  # the limits of the tasks apply here, too: the next try is later
            self._rest()
            return
        finally:
            os.close(nowhere)
        self._groups[pid] = _MARK

        def ended(_status: int) -> None:
            # Files that are deleted meanwhile make it fail, and it has counted the others.
            self._groups.pop(pid, None)
            pump.finish()
            self._tell(b"".join(output))

        self._reactor.on_exit(pid, ended)

    def _tell(self, output: bytes) -> None:
        counted = {}
        for line in output.decode("utf-8", "replace").splitlines():
            kilobytes, _, path = line.partition("\t")
            counted[path] = int(kilobytes) / 1024
        measured = {}
        for id_, path in self._paths.items():
            try:
                found = os.statvfs(path)
            except OSError:  # its disk was taken away
                continue
            megabyte = (1 << 20) / found.f_frsize
            # As df: what only root may use is no part of it.
            taken = (found.f_blocks - found.f_bfree) / megabyte
            free = found.f_bavail / megabyte
            used = taken if id_ in self._whole else counted.get(path)
            if used is not None:
                numbers = (round(number, 3) for number in (used, taken + free, free))
                measured[id_] = VolumeUse(*numbers)
        if measured:
            self._send(encode(measured))
        self._rest()

    def _rest(self) -> None:
        took = self._reactor.now() - self._began
        self._reactor.call_later(max(EVERY_SECONDS, REST * took), self._measure)
