"""The records of the runs of a backup, or of its test restores: one of the runs, and one with the
results of each pod instance. Times are in seconds since the epoch.

Release 0.3.0 ignores them, so they require no feature.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.service.instance_names import type_and_index

RUNS, RESULTS = "backup-runs/", "backup-results/"

HISTORY = 10
"""So many runs are kept, besides older ones that have not ended."""


class ResultCode(StrEnum):
    """How far an instance is in a run. The values are stored, and the API has them."""

    WAITING = "waiting"
    RUNNING = "running"
    RETRYING = "retrying"
    MADE = "made"
    VERIFIED = "verified"
    LEFT = "left_to_another"
    FAILED = "failed"
    TIMED_OUT = "timed_out"
    DOWN = "skipped_down"
    BUSY = "skipped_busy"
    FORCED = "skipped_by_operator"
    SUPERSEDED = "superseded"
    """The next run began before its turn."""
    CANCELLED = "cancelled"

    @property
    def is_open(self) -> bool:
        return self in (ResultCode.WAITING, ResultCode.RUNNING, ResultCode.RETRYING)

    @property
    def is_good(self) -> bool:
        return self in (ResultCode.MADE, ResultCode.VERIFIED)


@dataclass(frozen=True, slots=True)
class Result:
    """What an instance has done in the `run` with that number.

    It got its last turn `at` that time, for its try number `tries`. The try `began` with the launch
    of the task or the stop of the server, and must end by the `deadline`; while it is RETRYING,
    that is when the next one may begin. `trouble` is a Trouble, 0 without one. `backup_id` is what
    it has made, or was told to verify. With `anyone`, `member` is not asked. A success may
    have `caveats`, the bits of Caveat; then the `words` are about those.
    """

    run: int
    code: ResultCode
    tries: int = 0
    at: float = 0.0
    began: float = 0.0
    deadline: float = 0.0
    ended: float = 0.0
    backup_id: Annotated[str, OMIT_EMPTY] = ""
    trouble: Annotated[int, OMIT_EMPTY] = 0
    words: Annotated[str, OMIT_EMPTY] = ""
    anyone: Annotated[bool, OMIT_EMPTY] = False
    caveats: Annotated[int, OMIT_EMPTY] = 0


@dataclass(frozen=True, slots=True)
class InstanceResults:
    """The results of an `instance` in the last runs of a `plan`, the oldest first.

    `last` is its last try that has ended, `good` the last one that succeeded. `killed_at_mb` is the
    memory that the instance had when a try ran out of it. Its server was stopped `in_vain` so many
    times in a row, and the schedule does not stop it again before `rests_until`.
    """

    plan: str
    instance: str
    results: tuple[Result, ...] = ()
    last: Result | None = None
    good: Result | None = None
    killed_at_mb: Annotated[float, OMIT_EMPTY] = 0.0
    in_vain: Annotated[int, OMIT_EMPTY] = 0
    rests_until: Annotated[float, OMIT_EMPTY] = 0.0

    def of_run(self, number: int) -> Result | None:
        known = (*self.results, self.last, self.good)
        return next((each for each in known if each is not None and each.run == number), None)

    @property
    def running(self) -> Result | None:
        return next((each for each in self.results if each.code is ResultCode.RUNNING), None)

    @property
    def usual_seconds(self) -> float | None:
        """How long its last good try took."""
        return max(0.0, self.good.ended - self.good.began) if self.good else None


@dataclass(frozen=True, slots=True)
class Run:
    """A run of the first `count` instances, or `only` of one, which may verify a `backup_id`.

    Once it gives no more turns, `rest` is the result of the instances that have none of their own.
    """

    number: int
    by: str
    scheduled: bool
    began: float
    count: int
    ended: float = 0.0
    rest: ResultCode | None = None
    only: Annotated[str, OMIT_EMPTY] = ""
    backup_id: Annotated[str, OMIT_EMPTY] = ""

    def covers(self, instance: str) -> bool:
        return instance == self.only if self.only else type_and_index(instance)[1] < self.count

    def result(self, known: InstanceResults | None) -> Result:
        """Return the result of the instance that has these results."""
        own = known.of_run(self.number) if known is not None else None
        return own or Result(self.number, self.rest or ResultCode.WAITING)


class Suspension(StrEnum):
    """The command that has suspended a schedule."""

    PAUSE = "pause"
    STOP = "stop"


@dataclass(frozen=True, slots=True)
class RunLog:
    """The last runs of a `plan`, the oldest first. The schedule's next time is its first after
    `due_from`, unless it is `suspended`."""

    plan: str
    due_from: float
    runs: tuple[Run, ...] = ()
    suspended: Suspension | None = None

    @property
    def latest(self) -> Run | None:
        return self.runs[-1] if self.runs else None

    def run(self, number: int) -> Run | None:
        return next((each for each in self.runs if each.number == number), None)


def whole_runs(log: RunLog, own: InstanceResults, others: Sequence[InstanceResults]) -> list[int]:
    """Return the number of the last run in which all instances got a backup, and those of later
    ones in which they still can. A try that is stopped counts as none, whatever it has stored.

    Beyond the HISTORY, the former is the last good run of the instance that has been failing
    longest.
    """
    found = []
    for run in reversed(log.runs):
        codes = {run.result(each).code for each in others if run.covers(each.instance)}
        codes = {*codes, run.result(own).code} - {ResultCode.MADE}
        if all(code.is_open for code in codes):
            found.append(run.number)
            if not codes:
                return found
    return found + sorted(each.good.run for each in (own, *others) if each.good)[:1]


AllResults = Mapping[tuple[str, str], InstanceResults]
"""By plan and instance."""

RUN_LOG = Codec(RunLog)
INSTANCE_RESULTS = Codec(InstanceResults)


def results_path(plan: str, instance: str) -> str:
    return f"{RESULTS}{plan}@{instance}"
