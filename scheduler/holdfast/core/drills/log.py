"""Keeps the recent drill runs of one service, and produces their writes to ZooKeeper.

A *drill* causes a fault on purpose. Each execution of a drill is a *run*, and has one record in
ZooKeeper. `DrillRunner` puts the running drill's record here after every step, and then collects
the resulting *effects*: the writes and log lines that the scheduler's engine carries out.

A decision of the drill is written immediately, because the next scheduler must know it after a
failover. The progress of the drill's *writers* (test clients) changes several times a second, and
is written at most once in `STORE_INTERVAL_SECONDS`. That is safe, because the executors keep this
progress and report it again.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Effect, Log, Write
from holdfast.core.records.drills import (
    DRILL_RUN_CODEC,
    DRILLS_FOLDER,
    KEPT_RUNS,
    DrillRun,
    open_failures,
)
from holdfast.core.records.load import Stored

STORE_INTERVAL_SECONDS = 1.0
"""The shortest interval between writes of a run in which only the writers' progress has changed."""


class DrillLog:
    """The last `KEPT_RUNS` drill runs of one service."""

    def __init__(self, stored: Stored) -> None:
        """Load the runs from the service's stored records, which are given by path.

        A damaged record is skipped with a warning: a drill must not keep a scheduler from starting.
        """
        self._pending_warnings: list[Effect] = []
        """The log lines about damaged records, until `take_effects` hands them out."""
        runs = []
        for path in stored:
            if not path.startswith(DRILLS_FOLDER):
                continue
            try:
                runs.append(DRILL_RUN_CODEC.from_json(stored[path]))
            except (KeyError, TypeError, ValueError) as error:
                warning = Log(f"the record {path} is damaged: {error}", warning=True)
                self._pending_warnings.append(warning)

        self.runs = tuple(sorted(runs, key=lambda run: (run.is_running, run.number)))
        """The runs, with the oldest first. A running drill is the last."""
        self.wait_reason = ""
        """Why a scheduled drill is due but does not begin, or "". `DrillRunner` sets it."""
        self._stored_runs = {run.id: run for run in runs}
        """Each run as it was last written to ZooKeeper, by id."""
        self._last_write_at = 0.0
        """When a run was last written."""
        self._is_dirty = False
        """Whether `runs` may differ from `_stored_runs`."""

    @property
    def has_pending_warnings(self) -> bool:
        return bool(self._pending_warnings)

    def put(self, run: DrillRun) -> None:
        """Replace the run with the same id, or add a new run and drop old runs above the limit."""
        self._is_dirty = True
        if any(kept.id == run.id for kept in self.runs):
            self.runs = tuple(run if kept.id == run.id else kept for kept in self.runs)
            return
        runs = [*self.runs, run]
        while len(runs) > KEPT_RUNS:
            runs.remove(_least_important_run(runs))
        self.runs = tuple(runs)

    def take_effects(self, now: float) -> Iterator[Effect]:
        """Yield the pending warnings, and the writes that bring ZooKeeper up to date."""
        warnings = self._pending_warnings
        self._pending_warnings = []
        yield from warnings
        if not self._is_dirty:
            return
        self._is_dirty = False

        dropped_ids = self._stored_runs.keys() - {run.id for run in self.runs}
        for run_id in sorted(dropped_ids):
            del self._stored_runs[run_id]
            yield Write(DRILLS_FOLDER + run_id, None)  # None deletes the record.

        for run in self.runs:
            stored_run = self._stored_runs.get(run.id)
            if stored_run is run or stored_run == run:
                continue
            if stored_run is not None and self._can_delay_write(stored_run, run, now):
                self._is_dirty = True
                continue
            self._stored_runs[run.id] = run
            self._last_write_at = now
            yield Write(DRILLS_FOLDER + run.id, DRILL_RUN_CODEC.to_json(run))

    def _can_delay_write(self, stored_run: DrillRun, run: DrillRun, now: float) -> bool:
        """Return whether the last write is recent, and only the writers' progress has changed."""
        if now - self._last_write_at >= STORE_INTERVAL_SECONDS:
            return False
        return _without_writer_progress(stored_run) == _without_writer_progress(run)


def _least_important_run(runs: list[DrillRun]) -> DrillRun:
    """Return the run to drop first. The newest run is never chosen.

    Ordinary runs go first. Next go the runs that are the latest of their drill to have passed or
    failed. Last go the failures that still need an operator's attention. Within each of these
    groups the oldest run goes first.
    """
    latest_verdict_ids = {run.name: run.id for run in runs if run.result and not run.stopped}
    open_failure_ids = {run.id for run in open_failures(runs)}

    def importance(run: DrillRun) -> tuple[bool, bool]:
        return run.id in open_failure_ids, run.id in latest_verdict_ids.values()

    return min(runs[:-1], key=importance)


def _without_writer_progress(run: DrillRun) -> DrillRun:
    """Return the run without the fields that follow from the executors' reports.

    These are the writers' progress, and the time up to which it is known (`observed`).
    """
    return replace(run, writers=(), observed=None)
