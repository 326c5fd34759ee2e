"""Starts backups and test restores when they are due, and summarizes their results.

This is the core's entry to the making of backups. Each section of `backups` in svc.yml has two
plans: `backup-NAME` and `verify-NAME` (test restores). A *run* is one execution of a plan. Each
plan has a `BackupRunner`, which takes its runs through the pod instances, and a `RunBook`, which
gives access to its records. If scheduled times were missed, one run starts at once in their place.

The summary has two parts. The stored `BackupRecord` of each section has the times of the last good
backups and of the last test restores. The *findings* are the problems that operators are shown. The
summary is renewed at once after an *urgent change*, such as the start or the end of a run, and
otherwise at intervals.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.data_departures import record_data_departures
from holdfast.core.backups.existing import store_search_results
from holdfast.core.backups.limits import BAD_BACKUP_CODES
from holdfast.core.backups.restore_results import update_restore_results
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.run_commands import BY_SCHEDULE
from holdfast.core.backups.run_findings import failure_findings, warning_findings
from holdfast.core.backups.runner import BackupRunner
from holdfast.core.backups.startup import prepare_run_books
from holdfast.core.backups.unreliable import backups_without_repository, find_unreliable_backups
from holdfast.core.effects import Effect, Reply
from holdfast.core.operator_commands import Command, StartPlan
from holdfast.core.pacing import SLICE, take_first
from holdfast.core.records.backup_runs import BackupResult, BackupRunLog, ResultCode
from holdfast.core.records.backups import (
    BackupFinding,
    BackupFindingKind,
    BackupRecord,
    BackupSearchResult,
    BackupSubject,
    RestoreTestResult,
)
from holdfast.core.records.backups_in_use import suspended_removal_findings
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.service.schedule import next_time

RETRY_START_SECONDS = 60.0
"""How soon the schedule repeats a start that was refused."""

SUMMARY_SECONDS = 10.0
"""How often the summary is renewed without an urgent change. Backups become late by time alone."""

STORE_SECONDS = 60.0
"""How often a changed summary is stored without an urgent change."""

MANY_INSTANCES = 50
"""If a pod type has more instances, the new result of one instance is no urgent change."""

MAX_CHANGES_PER_STEP = 4 * SLICE
"""How many changed instances are processed at a time while the core catches up on changes."""


class BackupSchedule:
    """Drives all backup plans and test restore plans of one service.

    In each of its steps the core calls `update_tries` before it carries out commands, then `step`,
    and `update_tries` again after it has stopped tasks.
    """

    def __init__(
        self,
        ledger: Ledger,
        checks: BackupChecks,
        carry_out: Callable[[Command, float], list[Effect]],
        repositories: Mapping[str, Collection[str] | None] | None,
    ) -> None:
        self._ledger = ledger
        """The service's records."""
        self._checks = checks
        """The checks of the repository that run before a server is stopped for its backup."""
        self._carry_out = carry_out
        """Carries out a command. The schedule starts a run with the same command as an operator."""
        self._repositories = repositories
        """The services that may use each repository (None: all). None turns that check off."""
        self._changes = ledger.changes.follow() if ledger.service.backups else {}
        """The names of the instances that have changed. The ledger adds to this ordered set."""
        self._runners: list[BackupRunner] | None = None
        """One runner for each plan. None until the first call of `update_tries`."""
        self._retry_start_at: dict[str, float] = {}
        """For each plan whose start was refused: when the schedule tries again."""
        self._pending_log_lines: list[Effect] = []
        """Log lines about finished restores, which the next `step` yields."""
        self._summarized_logs: list[BackupRunLog] = []
        """The logs of runs at the time of the last summary."""
        self._summarized_results = ledger.results
        """The instances' results at the time of the last summary."""
        self._summarized_at = float("-inf")
        """When the last summary was made. Minus infinity makes the next one due at once."""
        self._stored_at = float("-inf")
        """When a summary was last stored."""
        self.findings: tuple[BackupFinding, ...] = ()
        """The failed tries, the unreliable backups and the warnings, as of the last summary."""

    def update_tries(self, now: float, all_changes: bool = True) -> None:
        """Update the running tries from the instances' records.

        Without `all_changes`, process only a limited number of the changed instances.
        """
        if self._runners is None:
            self._runners = [
                BackupRunner(book, self._checks) for book in prepare_run_books(self._ledger, now)
            ]
        if not self._runners:
            return
        changed_names = take_first(
            self._changes, len(self._changes) if all_changes else MAX_CHANGES_PER_STEP
        )
        if changed_names:
            # Note which instances have left their data, so that their earlier backups no longer
            # count.
            record_data_departures(self._ledger, now)
            self._pending_log_lines += update_restore_results(self._ledger, changed_names)
        for runner in self._runners:
            runner.update_tries(changed_names, now)

    def step(self, connected: bool, now: float) -> Iterator[Effect]:
        """Advance the runs, start the due ones, and renew the summary. Yield the effects.

        Runs advance and start only while the scheduler is `connected` to the master.
        """
        if not self._runners:
            return
        self.update_tries(now)
        if self._pending_log_lines:
            yield from self._pending_log_lines
            self._pending_log_lines = []
            self._summarized_at = float("-inf")
        # Before the first deployment is complete, there is nothing to back up.
        is_deployed = self._ledger.deployed_config_id is not None
        if connected:
            # The plan with the oldest run comes first, so that no plan keeps another from running.
            for runner in sorted(self._runners, key=_start_of_latest_run):
                runner.step(now)
                if is_deployed and self._should_start(runner, now):
                    yield from self._start_run(runner.book, now)
                    runner.step(now)
        if is_deployed:
            self.summarize(now)

    def on_backups_searched(self, searches: Mapping[BackupSubject, BackupSearchResult]) -> None:
        """Store which of the recorded backups a check of the repositories has really found."""
        store_search_results(self._ledger, searches)
        self._summarized_at = float("-inf")

    def impossible_backups(self) -> dict[BackupSubject, str]:
        """Return a message for each backup whose repository the service cannot use."""
        if self._repositories is None:
            return {}
        return backups_without_repository(self._ledger.service, self._repositories)

    def _should_start(self, runner: BackupRunner, now: float) -> bool:
        if not self._is_due(runner.book, now):
            return False
        # No run starts if the site's policy forbids the backup of every instance.
        return runner.allows_next_run(now) and not runner.book.why_all_forbidden()

    def _is_due(self, book: RunBook, now: float) -> bool:
        log = book.log
        record = self._ledger.backups.get(book.task_name)
        if not book.is_scheduled or log.suspended or record is None:
            return False
        if now < self._retry_start_at.get(book.plan, 0.0):
            return False
        # The next run is due at the schedule's first time after `due_from`, usually the last start.
        counted_from = log.due_from
        if not log.runs and log.due_from:
            # The first run counts from `record.since`, when there first was something to back up. A
            # `due_from` of 0 stays, because it means that the run is due at once.
            counted_from = max(log.due_from, record.since)
        # A test restore needs an existing backup, and is due at the interval `verify_every`.
        if book.is_test_restore:
            return (
                bool(record.last_existing_by_instance)
                and counted_from + book.backup.verify_every <= now
            )
        return next_time(book.backup.schedule, counted_from) <= now

    def _start_run(self, book: RunBook, now: float) -> Iterator[Effect]:
        """Give the command to start the plan, and yield its effects except for the reply."""
        previous_run = book.log.latest
        effects = self._carry_out(StartPlan(book.plan, by=BY_SCHEDULE), now)
        was_refused = book.log.latest is previous_run
        if was_refused:
            self._retry_start_at[book.plan] = now + RETRY_START_SECONDS
        yield from (effect for effect in effects if not isinstance(effect, Reply))

    def summarize(self, now: float) -> None:
        """Renew the backups' records and the findings, after an urgent change or an interval."""
        ledger = self._ledger
        books = [runner.book for runner in self._runners or ()]
        if not books:
            return
        has_many_instances = any(book.pod_spec.count > MANY_INSTANCES for book in books)
        logs = [book.log for book in books]
        has_new_results = ledger.results is not self._summarized_results
        is_urgent = logs != self._summarized_logs or (has_new_results and not has_many_instances)
        if not is_urgent and now - self._summarized_at < SUMMARY_SECONDS:
            return
        self._summarized_logs = logs
        self._summarized_results = ledger.results
        self._summarized_at = now

        # Departures are recorded only under the policy's rule `max-backup-age`, which may be new.
        record_data_departures(ledger, now)
        records = dict(ledger.backups)
        for book in books:
            record = records.get(book.task_name) or BackupRecord(book.task_name, now)
            add_results = _with_last_tests if book.is_test_restore else _with_last_backups
            records[book.task_name] = add_results(record, book)
        if is_urgent or now - self._stored_at >= STORE_SECONDS:
            self._stored_at = now
            for record in records.values():
                if record != ledger.backups.get(record.plan):
                    ledger.put_backup(record)
        self._set_findings(self._collect_findings(books, records, now), now)

    def _collect_findings(
        self, books: Sequence[RunBook], records: Mapping[str, BackupRecord], now: float
    ) -> list[BackupFinding]:
        findings: list[BackupFinding] = []
        for book in books:
            findings += failure_findings(book, now)
        findings += find_unreliable_backups(self._ledger.service, records, now)
        for subject, message in self.impossible_backups().items():
            findings.append(BackupFinding(BackupFindingKind.NO_REPOSITORY, subject, now, message))
        for book in books:
            findings += warning_findings(book, now)
        findings += suspended_removal_findings(self._ledger, now)
        return findings

    def _set_findings(self, findings: Sequence[BackupFinding], now: float) -> None:
        """Keep one finding for each text. A finding that continues keeps its earlier start."""
        previous_since = {
            (finding.kind, finding.subject): finding.since for finding in self.findings
        }
        finding_by_text = {finding.text: finding for finding in findings}
        renewed = []
        for finding in finding_by_text.values():
            since = min(finding.since, previous_since.get((finding.kind, finding.subject), now))
            renewed.append(finding._replace(since=since))
        self.findings = tuple(renewed)


def _start_of_latest_run(runner: BackupRunner) -> float:
    latest_run = runner.book.log.latest
    return latest_run.began if latest_run is not None else 0.0


def _with_last_backups(record: BackupRecord, book: RunBook) -> BackupRecord:
    """Return the record with the time at which each instance's last good backup began."""
    made_at = dict(record.made)
    newest_remaining = dict(record.left)  # only of instances whose last backup is lost
    for results in book.all_results():
        name = results.instance
        # `good` is the instance's last successful try.
        if results.good is not None and results.good.began > made_at.get(name, 0.0):
            made_at[name] = results.good.began
            newest_remaining.pop(name, None)
    return replace(record, made=made_at, left=newest_remaining)


def _with_last_tests(record: BackupRecord, book: RunBook) -> BackupRecord:
    """Return the record with each instance's last test restore that showed a good or bad backup.

    A test that failed for another reason, such as an unreachable repository, changes nothing.
    """
    # `trials` has the last test restore of each instance. Its `fault` is None if it passed.
    tests = dict(record.trials)
    for results in book.all_results():
        name = results.instance
        last_try = results.last
        if last_try is None or (name in tests and last_try.began < tests[name].at):
            continue
        earlier_fault = _latest_test_fault(book, tests, name)
        if last_try.code is ResultCode.VERIFIED:
            if _clears_fault(book, name, last_try, earlier_fault):
                tests[name] = RestoreTestResult(last_try.began)
        elif last_try.failure_code in BAD_BACKUP_CODES:
            # The fault's `subject` is the id of the backup whose test failed first, or "" if that
            # test took the newest backup. `_clears_fault` compares later tests with it.
            backup_id = earlier_fault.subject if earlier_fault else last_try.backup_id
            fault = Cause(CauseCode.TRIAL_FAILED, last_try.message, backup_id)
            tests[name] = RestoreTestResult(last_try.began, fault)
    return replace(record, trials=tests)


def _latest_test_fault(
    book: RunBook, tests: Mapping[str, RestoreTestResult], name: str
) -> Cause | None:
    """Return why the latest recorded test of the instance's data failed, or None if it did not."""
    if book.backup.member:  # one instance backs up for all, so all tests are of the same data
        latest_test = max(tests.values(), key=lambda test: test.at, default=None)
    else:
        latest_test = tests.get(name)
    return latest_test.fault if latest_test is not None else None


def _clears_fault(book: RunBook, name: str, passed_test: BackupResult, fault: Cause | None) -> bool:
    """Return whether a test restore that has passed makes up for the earlier failed test.

    It does if it tested the backup that had failed, or the newest backup. The test of an older
    backup does not. A test without a `backup_id` takes the newest backup.
    """
    if fault is None or passed_test.backup_id in ("", fault.subject):
        return True
    last_backups = []
    for maker in book.instance_names() if book.backup.member else [name]:
        results = book.ledger.results.get((book.task_name, maker))
        if results is not None and results.good is not None:
            last_backups.append(results.good)
    newest = max(last_backups, key=lambda result: result.run, default=None)
    return newest is None or newest.backup_id in ("", passed_test.backup_id)
