"""Judges what runs report, and what the schedule starts.

RUN: a result "made" names a backup that exists, and that began after the run was asked for. The
schedule starts no run after `plan stop`, and does not try again what has killed the server.
"""

from collections.abc import Callable, Mapping

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records import backup_runs
from holdfast.state.store import Writes
from tests.simulation.parts.backups.job import Job
from tests.simulation.parts.backups.repository_judge import Made
from tests.simulation.parts.backups.services import BACK_UP, VERIFY

PLANS = {Mode.BACK_UP: BACK_UP, Mode.VERIFY: VERIFY}


class RunJudge:
    """`stopped` is true from the answer to `plan stop` until an operator starts a run."""

    def __init__(
        self,
        made: Mapping[str, Made],
        now: Callable[[], float],
        violate: Callable[[str, str], None],
        note: Callable[[str], None],
    ) -> None:
        self.stopped = False
        self._made = made
        self._now = now
        self._violate = violate
        self._note = note
        self._ordered: dict[str, int] = {}
        """By plan the number of the last run that an operator has started."""
        self._runs: dict[int, float] = {}
        """When each run was decided."""
        self.told_made: set[tuple[str, int]] = set()
        self._killers: dict[tuple[str, Mode], tuple[float, int]] = {}

    def started(self, typed: float) -> None:
        """An operator is told that the run has started which he asked for at that time."""
        if max(self._runs.values(), default=-1.0) < typed:
            self._violate("RUN", "`backup now` is answered with a run that began before it")

    def stored(self, writes: Writes, decided: float) -> None:
        for path, data in writes:
            if data is not None and path.startswith(backup_runs.BACKUP_RUNS_FOLDER):
                self._runs_stored(backup_runs.RUN_LOG_CODEC.from_json(data), decided)
        for path, data in writes:
            if data is not None and path.startswith(backup_runs.results_path(BACK_UP, "")):
                known = backup_runs.INSTANCE_RESULTS_CODEC.from_json(data)
                for result in known.results:
                    self._result_stored(known.instance, result)

    def _runs_stored(self, log: backup_runs.BackupRunLog, decided: float) -> None:
        for run in log.runs:
            if not run.scheduled:
                self._ordered[log.plan] = run.number
            if log.plan == BACK_UP and run.number not in self._runs:
                self._runs[run.number] = decided
                self._note("a scheduled run" if run.scheduled else "an ordered run")
                if run.scheduled and self.stopped:
                    self._violate("RUN", f"the schedule starts run {run.number} after `plan stop`")

    def _result_stored(self, name: str, result: backup_runs.BackupResult) -> None:
        self._note(f"a result {result.code}")
        if result.code is not backup_runs.ResultCode.MADE or (name, result.run) in self.told_made:
            return
        self.told_made.add((name, result.run))
        ids = [
            each.id
            for each in self._made.values()
            if each.manifest is not None and each.job.work.instance == name
            if each.job.began >= self._runs[result.run]
        ]
        if result.backup_id not in ids and (result.backup_id or not ids):
            text = f"run {result.run} says that {name} made {result.backup_id or 'a backup'}"
            self._violate("RUN", f"{text}; since it began, there are {ids}")

    def job_ends_container(self, job: Job) -> None:
        if job.container.serves() and job.work.mode in PLANS:
            self._note("a server killed by its backup")
            self._killers[job.content.volume, job.work.mode] = (self._now(), job.work.run)

    def job_starts(self, job: Job, calm_since: float) -> None:
        """A fault after the kill may have kept its cause from the scheduler."""
        at, number = self._killers.pop((job.content.volume, job.work.mode), (None, 0))
        if at is None or calm_since > at - 10.0:
            return
        if self._ordered.get(PLANS[job.work.mode], 0) <= number:
            what = f"{job.work.mode.value} of {job.work.instance}"
            self._violate("RUN", f"{what} has killed its server, and is tried again")
