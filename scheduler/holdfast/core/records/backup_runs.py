"""The stored records of backup runs, and of each instance's results in them.

A backup in svc.yml has one plan that makes backups, and one that tests them by a restore. A run is
one execution of such a plan. It gives the instances a turn, one after the other, and an instance
may need several tries. Each plan has one `BackupRunLog`, and one `InstanceResults` for each
instance. `core/backups/` writes both.

With the option `member` in svc.yml, all instances have the same data, and one of them backs up for
all. `member` is a shell command that says whether an instance is suitable for that.

`runs_to_keep` says which runs' backups must survive when a backup task removes old backups.

Times are in seconds since the epoch, and are 0 while their event has not happened. The names of the
fields are stored keys. An earlier release of Holdfast may safely ignore these records.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated

from pydantic import Field

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.service.instance_names import type_and_index

BACKUP_RUNS_FOLDER = "backup-runs/"
"""The folder of the `BackupRunLog` records in ZooKeeper. Each is named after its plan."""

BACKUP_RESULTS_FOLDER = "backup-results/"
"""The folder of the `InstanceResults` records. See `results_path`."""

KEPT_BACKUP_RUNS = 10
"""The number of latest runs that are kept. Older runs are kept while they have not ended."""


class ResultCode(StrEnum):
    """The progress or the outcome of one instance in a run. The API shows the stored values."""

    WAITING = "waiting"
    """The instance waits for its turn."""
    RUNNING = "running"
    """A try is under way."""
    RETRYING = "retrying"
    """A try has failed, and another will follow."""
    MADE = "made"
    """The instance has made a backup."""
    VERIFIED = "verified"
    """The instance has passed a test restore."""
    LEFT = "left_to_another"
    """The work was left to another instance that has the same data."""
    FAILED = "failed"
    TIMED_OUT = "timed_out"
    DOWN = "skipped_down"
    """The instance was skipped because it was down."""
    BUSY = "skipped_busy"
    """The instance was skipped because it was busy with other work."""
    FORCED = "skipped_by_operator"
    """An operator has declared the instance's step complete."""
    SUPERSEDED = "superseded"
    """The next run began before the instance had its turn."""
    CANCELLED = "cancelled"

    @property
    def is_open(self) -> bool:
        """Whether the outcome is not decided yet."""
        return self in (ResultCode.WAITING, ResultCode.RUNNING, ResultCode.RETRYING)

    @property
    def is_good(self) -> bool:
        """Whether the instance has succeeded."""
        return self in (ResultCode.MADE, ResultCode.VERIFIED)


@dataclass(frozen=True, slots=True)
class BackupResult:
    """The progress or the outcome of one instance in one run."""

    run: int
    """The number of the run."""
    code: ResultCode
    tries: int = 0
    """The number of the instance's latest try, from 1; 0 before its first turn."""
    at: float = 0.0
    """When the instance got the turn for that try."""
    began: float = 0.0
    """When the try began, which is when the task was launched or the server was stopped."""
    deadline: float = 0.0
    """When the try must have ended. With the code RETRYING, when the next try may begin."""
    ended: float = 0.0
    """When the try ended."""
    backup_id: Annotated[str, OMIT_EMPTY] = ""
    """The id of the backup that the instance has made, or that it must test."""
    failure_code: Annotated[int, Field(alias="trouble"), OMIT_EMPTY] = 0
    """The kind of failure, as a value of the backup program's enum `FailureCode`; 0 without one."""
    message: Annotated[str, Field(alias="words"), OMIT_EMPTY] = ""
    """The message for operators. After a success it describes the `caveats`."""
    anyone: Annotated[bool, OMIT_EMPTY] = False
    """Whether the instance backs up without asking `member` if it is suitable."""
    caveats: Annotated[int, OMIT_EMPTY] = 0
    """The warnings about a success, as bits of the backup program's enum `Caveat`."""


@dataclass(frozen=True, slots=True)
class InstanceResults:
    """The stored results of one instance in the latest runs of one plan."""

    plan: str
    instance: str
    results: tuple[BackupResult, ...] = ()
    """The results in the latest runs, the oldest first."""
    last: BackupResult | None = None
    """The last try that has ended, however old it is."""
    good: BackupResult | None = None
    """The last try that has succeeded, however old it is."""
    killed_at_mb: Annotated[float, OMIT_EMPTY] = 0.0
    """The memory in MB that the instance had when a try ran out of memory; 0 after a success."""
    in_vain: Annotated[int, OMIT_EMPTY] = 0
    """How many times in a row the server was stopped for a backup that then failed."""
    rests_until: Annotated[float, OMIT_EMPTY] = 0.0
    """After such failures, the time before which the schedule does not stop the server again."""

    def of_run(self, number: int) -> BackupResult | None:
        """Return the instance's result in that run; None if this record has none."""
        for result in (*self.results, self.last, self.good):
            if result is not None and result.run == number:
                return result
        return None

    @property
    def running(self) -> BackupResult | None:
        """The result whose try is under way; None if no try is."""
        return next((result for result in self.results if result.code is ResultCode.RUNNING), None)

    @property
    def usual_seconds(self) -> float | None:
        """How long the last successful try took; None without one."""
        return max(0.0, self.good.ended - self.good.began) if self.good else None


@dataclass(frozen=True, slots=True)
class BackupRun:
    """One execution of a plan that makes or tests backups."""

    number: int
    by: str
    """Who started the run."""
    scheduled: bool
    """Whether the schedule has started the run."""
    began: float
    count: int
    """The run covers the instances whose index is below this number, unless `only` is set."""
    ended: float = 0.0
    rest: ResultCode | None = None
    """The outcome for the rest of the instances, which have no result of their own. It is CANCELLED
    after a cancellation, for example. It is None for as long as the run gives turns."""
    only: Annotated[str, OMIT_EMPTY] = ""
    """The name of the single instance that the run covers; "" for a run of all instances."""
    backup_id: Annotated[str, OMIT_EMPTY] = ""
    """The backup that this single instance must test, if one was chosen."""

    def covers(self, instance: str) -> bool:
        """Return whether the instance takes part in the run."""
        if self.only:
            return instance == self.only
        _, index = type_and_index(instance)
        return index < self.count

    def result(self, instance_results: InstanceResults | None) -> BackupResult:
        """Return an instance's result in this run, given the instance's record, if it has one."""
        if instance_results is not None:
            recorded = instance_results.of_run(self.number)
            if recorded is not None:
                return recorded
        return BackupResult(self.number, self.rest or ResultCode.WAITING)


class Suspension(StrEnum):
    """The operator's command that has suspended a schedule: `plan pause` or `plan stop`."""

    PAUSE = "pause"
    STOP = "stop"


@dataclass(frozen=True, slots=True)
class BackupRunLog:
    """The stored list of a plan's latest runs, with the state of its schedule."""

    plan: str
    due_from: float
    """The next scheduled run is due at the schedule's first time after this time."""
    runs: tuple[BackupRun, ...] = ()
    """The latest runs, the oldest first."""
    suspended: Suspension | None = None
    """How an operator has suspended the schedule; None if the schedule is active."""

    @property
    def latest(self) -> BackupRun | None:
        return self.runs[-1] if self.runs else None

    def run(self, number: int) -> BackupRun | None:
        """Return the run with that number; None if the log does not have it."""
        return next((run for run in self.runs if run.number == number), None)


def runs_to_keep(
    log: BackupRunLog, own_results: InstanceResults, other_results: Sequence[InstanceResults]
) -> list[int]:
    """Return the numbers of the last complete run and of later runs that can still become complete.

    A run is complete if all its instances have made a backup in it. An instance's backup task must
    keep the backups of the returned runs, so that all instances can be restored from the same run.
    `own_results` belongs to that instance, and `other_results` to the other instances.

    Example: run 7 is under way, one instance has failed in run 6, and run 5 is complete. The result
    is [7, 5], with the latest run first.
    """
    run_numbers: list[int] = []
    for run in reversed(log.runs):
        participants = [results for results in other_results if run.covers(results.instance)]
        codes = {run.result(results).code for results in (*participants, own_results)}
        codes_without_backup = codes - {ResultCode.MADE}
        if not codes_without_backup:
            return [*run_numbers, run.number]
        if all(code.is_open for code in codes_without_backup):
            run_numbers.append(run.number)
    # The log has no complete run. Take each instance's last successful run, and keep the oldest of
    # these runs in place of a complete one.
    last_good_runs = [results.good.run for results in (own_results, *other_results) if results.good]
    if last_good_runs:
        run_numbers.append(min(last_good_runs))
    return run_numbers


AllResults = Mapping[tuple[str, str], InstanceResults]
"""The results of a service, by plan name and instance name."""

RUN_LOG_CODEC = Codec(BackupRunLog)
"""Converts a `BackupRunLog` to JSON and back."""

INSTANCE_RESULTS_CODEC = Codec(InstanceResults)
"""Converts `InstanceResults` to JSON and back."""


def results_path(plan: str, instance: str) -> str:
    """Return the path in ZooKeeper of an instance's results in a plan."""
    return f"{BACKUP_RESULTS_FOLDER}{plan}@{instance}"
