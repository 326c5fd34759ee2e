"""Starts the runs of backups and test restores when they are due, and sums up their results."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace

from holdfast.core.backups.adoption import prepare
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.existing import note_seen
from holdfast.core.backups.faults import backup_faults, without_repository
from holdfast.core.backups.limits import OF_THE_BACKUP
from holdfast.core.backups.notes import failures, remarks
from holdfast.core.backups.renewed import note_renewed
from holdfast.core.backups.restore_results import note_results
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.run_orders import BY_SCHEDULE
from holdfast.core.backups.runner import Runner
from holdfast.core.effects import Effect, Reply
from holdfast.core.orders import Command, StartPlan
from holdfast.core.pacing import SLICE, take
from holdfast.core.records.backups import BackupOf, BackupRecord, Finding, FindingKind, Seen, Trial
from holdfast.core.records.backups_in_use import suspended
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.runs import Result, ResultCode, RunLog
from holdfast.service.schedule import next_time

LOOK_SECONDS = 60.0
"""How soon a start that was refused is repeated."""

FAULT_SECONDS = 10.0
"""The interval of the search for backups that nobody should rely on."""

MANY = 50
"""Of a pod type with more instances, the sum of the results is stored only once a minute."""


class BackupSchedule:
    """Follows the clock. A time that nobody was there for is made up for at once, and once.

    In each step the core calls `observe` before commands, then `step`, and `observe` again once
    it has stopped tasks.
    """

    def __init__(
        self,
        ledger: Ledger,
        checks: BackupChecks,
        carry_out: Callable[[Command, float], list[Effect]],
        repositories: Mapping[str, Collection[str] | None] | None,
    ) -> None:
        """`repositories` is as in CoreSettings."""
        self._ledger = ledger
        self._checks = checks
        self._carry_out = carry_out
        self._repositories = repositories
        self._changes = ledger.changes.follow() if ledger.service.backups else {}
        self._runners: list[Runner] | None = None
        self._refused: dict[str, float] = {}
        self._logs: list[RunLog] = []
        self._to_log: list[Effect] = []
        self._results = ledger.results
        self._looked = self._summed = float("-inf")
        self.findings: tuple[Finding, ...] = ()
        """The last tries that failed, the backups that nobody should rely on, and remarks."""

    def observe(self, now: float, whole: bool = True) -> None:
        """Take in what has become of the tries that are under way. Without `whole`, of many
        changes only a slice."""
        if self._runners is None:
            self._runners = [Runner(book, self._checks) for book in prepare(self._ledger, now)]
        if self._runners:
            changed = take(self._changes, len(self._changes) if whole else 4 * SLICE)
            if changed:
                note_renewed(self._ledger, now)
                self._to_log += note_results(self._ledger, changed)
            for runner in self._runners:
                runner.observe(changed, now)

    def step(self, connected: bool, now: float) -> Iterator[Effect]:
        """Give turns, and yield what comes of the starts that are due."""
        if not self._runners:
            return
        self.observe(now)
        if self._to_log:
            yield from self._to_log
            self._to_log, self._looked = [], float("-inf")
        deployed = self._ledger.deployed is not None  # before, there is nothing to back up
        # Who has waited longest gets an instance first, so that no plan keeps another from it.
        for runner in sorted(self._runners, key=_waits_since) if connected else ():
            runner.step(now)
            is_due = deployed and self._is_due(runner.book, now)
            if is_due and runner.lets_next_start(now) and not runner.book.why_all_forbidden():
                yield from self._start(runner.book, now)
                runner.step(now)
        if deployed:
            self.sum_up(now)

    def take(self, seen: Mapping[BackupOf, Seen]) -> None:
        """Go by the backups that exist, from this step on."""
        note_seen(self._ledger, seen)
        self._looked = float("-inf")

    def impossible(self) -> dict[BackupOf, str]:
        """Return the backups without a repository, with the reason."""
        if self._repositories is None:
            return {}
        return without_repository(self._ledger.service, self._repositories)

    def _is_due(self, book: RunBook, now: float) -> bool:
        log, record = book.log, self._ledger.backups.get(book.task)
        if not book.is_scheduled or log.suspended or record is None:
            return False
        if now < self._refused.get(book.plan, 0.0):
            return False
        since = log.due_from if log.runs or not log.due_from else max(log.due_from, record.since)
        if book.verifies:
            return bool(record.existing) and since + book.backup.verify_every <= now
        return next_time(book.backup.schedule, since) <= now

    def _start(self, book: RunBook, now: float) -> Iterator[Effect]:
        before = book.log.latest
        effects = self._carry_out(StartPlan(book.plan, by=BY_SCHEDULE), now)
        if book.log.latest is before:
            self._refused[book.plan] = now + LOOK_SECONDS
        yield from (each for each in effects if not isinstance(each, Reply))

    def sum_up(self, now: float) -> None:
        """Bring the records of the last good backups up to date, and what is said of them."""
        ledger, books = self._ledger, [runner.book for runner in self._runners or ()]
        if not books:
            return
        many = any(book.pod.count > MANY for book in books)
        logs = [book.log for book in books]
        urgent = logs != self._logs or (not many and ledger.results is not self._results)
        if not urgent and now - self._looked < FAULT_SECONDS:
            return
        self._logs, self._results, self._looked = logs, ledger.results, now
        note_renewed(ledger, now)  # the policy may have got the rule
        summed = dict(ledger.backups)
        for book in books:
            record = summed.get(book.task) or BackupRecord(book.task, now)
            summed[book.task] = _with_results(record, book)
        if urgent or now - self._summed >= LOOK_SECONDS:
            self._summed = now
            for record in summed.values():
                if record != ledger.backups.get(record.plan):
                    ledger.put_backup(record)
        found = [each for book in books for each in failures(book, now)]
        found += backup_faults(ledger.service, summed, now)
        found += (
            Finding(FindingKind.NO_REPOSITORY, of, now, why)
            for of, why in self.impossible().items()
        )
        found += (each for book in books for each in remarks(book, now))
        found += suspended(ledger, now)
        before = {(each.kind, each.of): each.since for each in self.findings}
        self.findings = tuple(
            each._replace(since=min(each.since, before.get((each.kind, each.of), now)))
            for each in {each.text: each for each in found}.values()
        )


def _waits_since(runner: Runner) -> float:
    latest = runner.book.log.latest
    return latest.began if latest is not None else 0.0


def _with_results(record: BackupRecord, book: RunBook) -> BackupRecord:
    """Return the record with the last good backups, or the last test restores that decide."""
    made, trials, left = dict(record.made), dict(record.trials), dict(record.left)
    for known in book.recorded():
        name, last = known.instance, known.last
        if not book.verifies:
            if known.good is not None and known.good.began > made.get(name, 0.0):
                made[name] = known.good.began
                left.pop(name, None)
        elif last is not None and (name not in trials or last.began >= trials[name].at):
            alike = list(trials) if book.backup.member else [name]
            before = max((trials[n] for n in alike if n in trials), key=_at, default=Trial(0.0))
            if last.trouble in OF_THE_BACKUP and last.code is not ResultCode.VERIFIED:
                which = before.fault.subject if before.fault else last.backup_id
                trials[name] = Trial(last.began, Cause(CauseCode.TRIAL_FAILED, last.words, which))
            elif last.code is ResultCode.VERIFIED and _clears(book, name, last, before.fault):
                trials[name] = Trial(last.began)
    return replace(record, made=made, trials=trials, left=left)


def _at(trial: Trial) -> float:
    return trial.at


def _clears(book: RunBook, name: str, passed: Result, fault: Cause | None) -> bool:
    """Return whether a test speaks for what has failed before: that of an older backup does not.
    The subject of the fault is the backup that an operator had chosen."""
    if fault is None or passed.backup_id in ("", fault.subject):
        return True
    makers = book.names() if book.backup.member else [name]
    known = filter(None, (book.ledger.results.get((book.task, each)) for each in makers))
    last = max(filter(None, (each.good for each in known)), key=lambda r: r.run, default=None)
    return last is None or last.backup_id in ("", passed.backup_id)
