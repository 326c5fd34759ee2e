"""Measures a volume: probes its file system, and counts its files, also deleted ones in use.

`du` runs at the lowest priority, and rests long after a long count; the probe is cheap, and never
rests. A volume that is a disk of its own needs no counting, nor does one that is empty when its
executor starts.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from holdfast_executor.contract.encryption import volume_path
from holdfast_executor.contract.replicated import mount_points, replicated_ids
from holdfast_executor.contract.report import EVERY_SECONDS
from holdfast_executor.contract.volume_use import (
    IO_ERROR,
    NO_SPACE,
    VANISHED,
    VolumeState,
    VolumeUse,
)
from holdfast_executor.output import Pump
from holdfast_executor.process import SpawnError
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes.child_call import OWNER, call_in_child
from holdfast_executor.volumes.deleted_files import held_mb
from holdfast_executor.volumes.mounted import why_not_mounted
from holdfast_executor.volumes.probe import Probe, probe

REST = 20
"""The pause after a count is at least that many times as long: it must not keep a disk busy."""

SLOWER = 10
SLOW_COUNT_SECONDS = 600.0
FIRST_COUNT_SECONDS = 6 * 3600.0
"""A count is late after SLOWER times as long as the last one, but not before SLOW_COUNT_SECONDS:
the cache may be cold. Nobody knows how long the first one takes."""

HOLDS_SECONDS = {IO_ERROR: 270.0, NO_SPACE: 90.0}
"""These faults come and go, so one probe that succeeds does not end them."""

ROOM_MADE_MB, ROOM_MADE_INODES = 64.0, 1000
"""With so much more than when a write was refused, somebody has made room."""

COPIES = ".holdfast-snapshot"
"""The folder of a backup with `snapshot: clone`. Its files share their blocks with the data."""


class VolumeMeter:
    """Measures one volume. It calls `on_idle` whenever a measurement is over."""

    def __init__(
        self,
        reactor: Reactor,
        groups: dict[int, str],
        path: str,
        whole: bool,
        on_idle: Callable[[], None],
        size: float = 0.0,
    ) -> None:
        """`groups` are the process groups that the executor knows, with their owners. `whole`
        says that the volume is a disk of its own. `size` are the MB that Mesos has reserved."""
        self._reactor = reactor
        self._groups = groups
        self.path = path
        self.whole = whole
        self.size = size
        self._on_idle = on_idle
        self._probing = self._counting = self._has_files = self._again = False
        self._probe = Probe()
        self._probed = self._count_at = reactor.now()
        self._fault = Probe()
        self._fault_began = self._fault_seen = 0.0
        self._used: float | None = None
        self._deleted = self._ballast = 0.0
        self._encrypted_with = ""
        self._counted: float | None = None
        self._count_due = reactor.now() + FIRST_COUNT_SECONDS

    @property
    def busy(self) -> bool:
        return self._probing or self._counting

    def measure(self, anew: bool = False) -> None:
        """Begin a measurement, unless the last probe still hangs. With `anew` one follows that."""
        if self._probing:
            self._again |= anew
            return
        self._again = False

        def ended(found: Any) -> None:
            self._probing = False
            if found is not None:  # else the report shows the age
                self._take(Probe(*found))
            if self._again:
                self.measure()

        self._probing = True
        self._call(lambda: probe(self.path, self._probe.folder, self._probe.writer), ended)

    def use(self) -> VolumeUse | None:
        """Return the use, if it is known."""
        if self._used is None or not self._probe.disk or self._fault.fault == VANISHED:
            return None
        used = self._used if self.whole else self._used + self._ballast
        return VolumeUse(round(used, 3), self._probe.disk, self._probe.free)

    def set_ballast(self, megabytes: float) -> None:
        """A drill takes so much of the volume from now on, in a file that no count finds."""
        if megabytes < self._ballast and self._fault.fault == NO_SPACE:
            self._fault_seen -= HOLDS_SECONDS[NO_SPACE]  # the next write that succeeds ends it
        self._ballast = megabytes

    def state(self) -> VolumeState:
        now = self._reactor.now()
        return VolumeState(
            probed_ago=round(now - self._probed, 1),
            disk=self._probe.disk,
            free=self._probe.free,
            inodes=self._probe.inodes,
            inodes_free=self._probe.inodes_free,
            fault=self._fault.fault,
            fault_for=round(now - self._fault_began, 1) if self._fault.fault else 0.0,
            error=self._fault.error,
            counted_ago=None if self._counted is None else round(now - self._counted, 1),
            count_due=round(self._count_due - now, 1),
            has_files=int(self._has_files),
            deleted=round(self._deleted, 3),
            encrypted_with=self._encrypted_with,
        )

    def _take(self, found: Probe) -> None:
        now = self._probed = self._reactor.now()
        self._has_files, self._encrypted_with = found.has_files, found.encrypted_with
        if found.fault:
            if found.fault != self._fault.fault:
                self._fault_began = now
            self._fault, self._fault_seen = found, now
        elif self._is_fault_over(found, now):
            self._fault = found
        if not found.folder:
            return
        is_new = not (self._probe.folder or found.has_files or found.fault)
        self._probe = found
        if self.whole:
            self._note_count(found.disk - found.free, 0.0)
        elif is_new:  # and no task has had the time to delete files
            self._note_count(0.0, 0.0)
        elif not self._counting and now >= self._count_at:
            self._count()

    def _is_fault_over(self, good: Probe, now: float) -> bool:
        last = self._fault
        room_made = (
            good.free - last.free >= ROOM_MADE_MB
            or good.inodes_free - last.inodes_free >= ROOM_MADE_INODES
        )
        if last.fault == NO_SPACE and room_made:
            return True
        return now - self._fault_seen >= HOLDS_SECONDS.get(last.fault, 0.0)

    def _count(self) -> None:
        """Count the deleted files first: one that is deleted meanwhile must not count twice."""
        began, executor = self._reactor.now(), os.getpid()

        def deleted_mb() -> float:
            os.nice(19)
            return held_mb(self.path, executor, COPIES)

        def ended(deleted: float | None) -> None:
            self._counting = False
            if deleted is None:
                self._count_failed()
            else:
                self._count_files(began, deleted)

        self._counting = True
        self._call(deleted_mb, ended)

    def _count_files(self, began: float, deleted: float) -> None:
        output: list[bytes] = []
        pump = Pump(self._reactor, output.append)
        command = ("nice", "-n", "19", "du", "-Dskx", f"--exclude={COPIES}", "--", self.path)
        environment = {"PATH": os.environ.get("PATH", os.defpath)}
        nowhere = os.open(os.devnull, os.O_WRONLY)
        try:
            pid = pump.spawn(command, environment, "/", stderr=nowhere)
        except SpawnError:
            self._count_failed()
            return
        finally:
            os.close(nowhere)
        self._counting = True

        def ended(_status: int) -> None:
            # Files that are deleted meanwhile make it fail, and it has counted the others.
            self._counting = False
            kilobytes = b"".join(output).partition(b"\t")[0]
            if kilobytes.isdigit():
                self._deleted = deleted
                self._note_count(int(kilobytes) / 1024 + deleted, self._reactor.now() - began)
            else:
                self._count_failed()

        self._await(pid, pump, ended)

    def _note_count(self, used: float, took: float) -> None:
        self._used, self._counted = used, self._reactor.now()
        self._count_at = self._counted + REST * took
        self._count_due = self._count_at + EVERY_SECONDS + max(SLOWER * took, SLOW_COUNT_SECONDS)

    def _count_failed(self) -> None:
        self._count_due = min(self._count_due, self._reactor.now())

    def _call(self, function: Callable[[], Any], then: Callable[[Any], None]) -> None:
        """Call a function in a process of its own. `then` gets its result, None if it fails."""

        def ended(result: Any) -> None:
            then(result)
            if not self.busy:
                self._on_idle()

        if not call_in_child(self._reactor, self._groups, function, ended):
            then(None)

    def _await(self, pid: int, pump: Pump, then: Callable[[int], None]) -> None:
        self._groups[pid] = OWNER

        def ended(status: int) -> None:
            self._groups.pop(pid, None)
            pump.finish()
            then(status)
            if not self.busy:
                self._on_idle()

        self._reactor.on_exit(pid, ended)


def reserved_sizes(executor: Mapping[str, Any]) -> dict[str, float]:
    """Return the MB of the persistent volumes of an ExecutorInfo, by their ids."""
    return {
        resource["disk"]["persistence"]["id"]: float(resource.get("scalar", {}).get("value", 0.0))
        for resource in executor.get("resources", ())
        if "persistence" in resource.get("disk", {})
    }


def measured_volumes(sandbox: str, executor: Mapping[str, Any]) -> Iterator[tuple[str, str, bool]]:
    """Yield the id and path of each persistent or replicated volume of an ExecutorInfo, and whether
    it is a disk of its own."""
    points = mount_points(executor)
    for path, id_ in replicated_ids(executor).items():
        if not why_not_mounted(sandbox, points[path]):
            yield id_, os.path.join(sandbox, path), True
    for resource in executor.get("resources", ()):
        disk = resource.get("disk", {})
        if "persistence" in disk:
            path = os.path.join(sandbox, volume_path(disk["volume"]["container_path"]))
            yield disk["persistence"]["id"], path, disk.get("source", {}).get("type") == "MOUNT"
