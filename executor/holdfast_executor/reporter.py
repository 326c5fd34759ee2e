"""Tells the scheduler of volumes and checks: once a minute, and when there is news."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import Any

from holdfast_executor.contract.replicated import mounted_epochs, replicated_ids
from holdfast_executor.contract.report import EVERY_SECONDS, CheckState, Report, encode
from holdfast_executor.contract.volume_use import AGENT_NEEDS_MB, VolumeState
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.stamps.step import Stamps
from holdfast_executor.volumes.meter import VolumeMeter, measured_volumes, reserved_sizes
from holdfast_executor.volumes.paths import in_subfolders

PATIENCE_SECONDS = 5.0
"""A report waits so long for measurements. Those that take longer are sent when they are over."""

SOON_SECONDS = 5.0
"""Warnings that keep changing cause one report in so many seconds."""

LOOK_SECONDS = 1.0
"""So often the executor looks whether the agent's disk has become full, or has room again."""

HASTE_SECONDS = 0.5
"""The report of that waits so long: for the probes, but not for a long count."""


class Reporter:
    """Measures and reports for as long as the executor runs."""

    def __init__(
        self,
        reactor: Reactor,
        groups: dict[int, str],
        checks: Callable[[], Mapping[str, Mapping[str, CheckState]]],
        stamps: Stamps,
        send: Callable[[str], None],
    ) -> None:
        """`groups` are the process groups that the executor knows, with their owners."""
        self._reactor = reactor
        self._groups = groups
        self._checks = checks
        self._stamps = stamps
        self._is_stamping = False
        self._send = send
        self._meters: dict[str, VolumeMeter] = {}
        self._later: dict[str, VolumeMeter] = {}
        self._replicated: dict[str, tuple[str, int]] = {}
        self._hangs_for: Callable[[str], float] | None = None
        self._waiting: Timer | None = None
        self._is_soon_due = False
        self._next_soon = 0.0

    def start(
        self,
        sandbox: str,
        executor: Mapping[str, Any],
        hangs_for: Callable[[str], float] | None = None,
    ) -> None:
        """Measure the volumes of an ExecutorInfo from now on. `hangs_for` tells for the path of a
        replicated one how long a write to it hangs."""
        epochs, self._hangs_for = mounted_epochs(executor), hangs_for
        for path, id_ in replicated_ids(executor).items():
            self._replicated[id_] = path, epochs[id_]
        unmade = [os.path.join(sandbox, path) for path in in_subfolders(executor)]
        sizes = reserved_sizes(executor)
        for id_, path, whole in measured_volumes(sandbox, executor):
            meters = self._later if path in unmade else self._meters
            meters[id_] = VolumeMeter(
                self._reactor, self._groups, path, whole, self._on_idle, sizes.get(id_, 0.0)
            )
        # At once: a server that finds its disk full soon ends, and its executor too.
        self._round()
        if self._meters or self._later:
            self._look(sandbox, _is_full(sandbox))

    def send(self) -> None:
        """Send what is known, if there is anything to tell."""
        uses = ((id_, meter.use()) for id_, meter in self._meters.items())
        report = Report(
            use={id_: use for id_, use in uses if use is not None},
            volumes={id_: self._state(id_) for id_ in self._meters},
            checks=self._checks(),
        )
        if report.volumes or report.checks:
            self._send(encode(report))

    def send_soon(self) -> None:
        """Send a report at once, or SOON_SECONDS after the last one that was asked for here."""
        if not self._is_soon_due:
            self._is_soon_due = True
            wait = max(0.0, self._next_soon - self._reactor.now())
            self._reactor.call_later(wait, self._on_soon)

    def measure_now(self) -> None:
        """Probe the volumes, and report."""
        self._measure(HASTE_SECONDS, anew=True)

    def meter_at(self, path: str) -> VolumeMeter | None:
        """Return the meter of the volume with that absolute path."""
        meters = {os.path.normpath(meter.path): meter for meter in self._meters.values()}
        return meters.get(os.path.normpath(path))

    def on_unlocked(self) -> None:
        """The encrypted volumes have their folders and keys now: measure them, and report."""
        self._meters.update(self._later)
        self._later.clear()
        self.measure_now()

    def _state(self, id_: str) -> VolumeState:
        stamp = next((each.encode() for each in self._stamps.durable() if each.volume == id_), "")
        error = self._stamps.errors().get(id_, "")
        state = self._meters[id_].state()._replace(stamp=stamp, stamp_error=error)
        if id_ not in self._replicated or self._hangs_for is None:
            return state
        path, epoch = self._replicated[id_]
        return state._replace(epoch=epoch, hangs_for=self._hangs_for(path))

    def _on_soon(self) -> None:
        self._is_soon_due, self._next_soon = False, self._reactor.now() + SOON_SECONDS
        self.send()

    def _round(self) -> None:
        self._reactor.call_later(EVERY_SECONDS, self._round)
        was_stamping, self._is_stamping = self._is_stamping, True
        self._measure(PATIENCE_SECONDS, anew=False)
        if not was_stamping:  # else the disk hangs, and the last write has not ended
            self._stamps.before_report(self._on_stamped)

    def _on_stamped(self) -> None:
        self._is_stamping = False
        self._on_idle()

    def _look(self, sandbox: str, was_full: bool) -> None:
        is_full = _is_full(sandbox)
        self._reactor.call_later(LOOK_SECONDS, lambda: self._look(sandbox, is_full))
        if is_full != was_full:
            self.measure_now()

    def _measure(self, patience: float, anew: bool) -> None:
        if self._waiting is not None:
            self._waiting.cancel()
        self._waiting = self._reactor.call_later(patience, self._end_round)
        for meter in self._meters.values():
            meter.measure(anew)
        self._on_idle()

    def _on_idle(self) -> None:
        is_busy = self._is_stamping or any(meter.busy for meter in self._meters.values())
        if self._waiting is None or not is_busy:
            self._end_round()

    def _end_round(self) -> None:
        if self._waiting is not None:
            self._waiting.cancel()
        self._waiting = None
        self.send()


def _is_full(sandbox: str) -> bool:
    try:
        disk = os.statvfs(sandbox)
    except OSError:  # the probes of the volumes report the faults of disks
        return False
    return disk.f_blocks > 0 and disk.f_bavail * disk.f_frsize < AGENT_NEEDS_MB << 20
