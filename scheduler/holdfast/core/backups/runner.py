"""Runs one backup plan or test restore plan, instance by instance.

A *run* is one execution of the plan. The runner gives one pod instance at a time its *turn*, which
has the backup's task launched there. `tries.py` follows that *try* to its result. If a try takes
unusually long, the next instance gets its turn anyway. So tries can overlap, even across runs.

Only the latest run gives turns. Each of its unfinished instances is in one of four states:

    queued -> running -> done, or retrying -> queued
    queued -> blocked (down or busy) -> queued, or skipped after a time limit

With `member` in svc.yml, one instance backs up for all. An instance in which the `member` command
fails leaves the backup to another (result LEFT). The first success closes the run.

A run is *closed* when it gives no more turns. Its field `rest` is None until then, and afterwards
the result code of the instances that got no turn. The run *ends* when its last try has ended.
"""

from collections.abc import Iterable
from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups import limits, tries
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.run_book import RunBook, TurnObstacle
from holdfast.core.backups.suspects import suspects
from holdfast.core.backups.tasks import request_kill, task_of
from holdfast.core.pacing import SLICE, take_first
from holdfast.core.plans.derive import step_name
from holdfast.core.records.backup_runs import BackupResult, BackupRun, BackupRunLog, ResultCode
from holdfast.core.records.backup_turns import RunId
from holdfast.service.instance_names import type_of

RECHECK_SECONDS = 10.0
"""How often blocked instances are checked again, even if their records have not changed."""

MAX_CHECKS_PER_STEP = 4 * SLICE
"""One step checks at most this many queued instances, and this many blocked ones.

SLICE is the number of instances that the core usually processes in one step."""


class BackupRunner:
    """Gives the instances their turns in the runs of one plan, and ends the runs.

    Its state is rebuilt from the stored records after a takeover. Only the times at which instances
    became blocked are lost. The dicts without values are ordered sets of instance names.
    """

    def __init__(self, book: RunBook, checks: BackupChecks) -> None:
        self.book = book
        """The plan's settings, runs and results."""
        self._checks = checks
        """The checks of the repository that run before a server is stopped for its backup."""
        self._loaded_log: BackupRunLog | None = None
        """The log of runs from which the state below was built."""
        self._running: dict[str, None] = {}
        """The instances that have their turn, in any run."""
        self._queue: dict[str, None] = {}
        """The instances that wait for their turn in the latest run."""
        self._blocked_since: dict[str, float] = {}
        """The instances that could not take their turn, and since when."""
        self._to_recheck: dict[str, None] = {}
        """The blocked instances whose obstacle may have ended."""
        self._retry_at: dict[str, float] = {}
        """The instances whose try has failed, and when each is queued again."""
        self._all_rechecked_at = 0.0
        """When all blocked instances were last added to `_to_recheck`."""
        self._last_active_at = 0.0
        """The last time at which some try was at work, and did not just wait for its launch."""

    def update_tries(self, changed_names: Iterable[str], now: float) -> None:
        """Update the running tries. `changed_names` are the instances whose record has changed."""
        book = self.book
        self._reload_if_changed()
        for name in changed_names:
            if type_of(name) == book.pod_spec.type:
                self._on_instance_changed(name, now)
        if not self._running:
            return
        running_tries = {name: book.results_of(name).running for name in self._running}
        # A try has `began` once its task is launched, or its server is stopped.
        if any(result is not None and result.began for result in running_tries.values()):
            self._last_active_at = now
        for name, result in running_tries.items():
            # The site's policy may have changed, and forbid the running try.
            reason = book.why_forbidden(name) if result is not None else None
            if reason:
                tries.cancel_try(book, name, ResultCode.CANCELLED, reason, now)
            else:
                tries.advance_try(book, self._checks, name, self._last_active_at, now)
            if result is not None and book.results_of(name).running is None:
                del self._running[name]
                self._on_try_ended(name, result.run, now)

    def step(self, now: float) -> None:
        """Give the next turn, and end the runs in which no instance runs or waits."""
        self._reload_if_changed()
        book = self.book
        latest_run = book.log.latest
        if latest_run is None or all(run.ended for run in book.log.runs):
            return
        if latest_run.rest is None and not latest_run.ended and not book.is_paused:
            self._queue_due_retries(now)
            self._recheck_blocked(latest_run, now)
            self._give_turn(latest_run, now)
            one_backs_up_for_all = book.backup.member and not book.is_test_restore
            if one_backs_up_for_all and self._queue_fallback_member(latest_run):
                self._give_turn(latest_run, now)
        # End each run that has no running try and no waiting instance.
        unfinished_numbers = self._runs_with_running_tries()
        if self._queue or self._blocked_since or self._retry_at:
            unfinished_numbers.add(latest_run.number)
        for run in book.log.runs:
            if not run.ended and run.number not in unfinished_numbers:
                self._end_run(run, now)

    def allows_next_run(self, now: float) -> bool:
        """Return whether the schedule may start a new run.

        Unless the plan is paused, each instance that is able to must first have had its turn.
        """
        run = self.book.log.latest
        if run is None or self.book.is_paused:
            return True
        return not self._queue and not self._is_turn_taken(run, now)

    def _runs_with_running_tries(self) -> set[int]:
        """Return the numbers of the runs in which an instance has its turn."""
        running_tries = (self.book.results_of(name).running for name in self._running)
        return {result.run for result in running_tries if result is not None}

    def _reload_if_changed(self) -> None:
        """Rebuild the state from the records if the log of runs was replaced, as by a command."""
        book = self.book
        if self._loaded_log is book.log:
            return
        previous_run = self._loaded_log.latest if self._loaded_log else None
        self._loaded_log = book.log
        run = book.log.latest
        is_same_run = previous_run and run and previous_run.number == run.number
        previously_blocked = self._blocked_since if is_same_run else {}
        self._running = {}
        self._queue = {}
        self._blocked_since = {}
        self._retry_at = {}

        # 1. Find the running tries of all runs.
        all_results = book.all_results()
        for results in all_results:
            if results.running is not None:
                self._running[results.instance] = None
                tries.set_turn(book, results.instance, results.running)  # turns are not stored
        if run is None or run.ended:
            return
        # 2. Queue the unfinished instances of the latest run. A blocked instance stays blocked, so
        # that its time limit does not begin again.
        result_by_name = {results.instance: results.of_run(run.number) for results in all_results}
        # The result of an instance without a stored one: WAITING, unless the run is closed.
        default_result = run.result(None)
        for name in book.instance_names(run):
            self._queue_if_unfinished(name, result_by_name.get(name) or default_result)
            if name in previously_blocked and name in self._queue:
                del self._queue[name]
                self._blocked_since[name] = previously_blocked[name]

    def _queue_if_unfinished(self, name: str, result: BackupResult) -> None:
        """Queue the instance now or after its retry pause, if its result asks for a turn."""
        if result.code is ResultCode.WAITING:
            self._queue[name] = None
        elif result.code is ResultCode.RETRYING:
            self._retry_at[name] = result.deadline

    def _on_instance_changed(self, name: str, now: float) -> None:
        """Handle a server that ran out of memory, a stray task, and an obstacle that may end."""
        book = self.book
        # If the server ran out of memory during a try, that try counts as the cause, and fails.
        tries.blame_try_for_memory_kill(book, name)
        if name in self._retry_at and book.lacks_memory(name):
            # The previous call has made the failure final. Reload, so that the retry is dropped.
            self._loaded_log = None
            self._reload_if_changed()
        self._kill_task_without_turn(name, now)
        if name not in self._blocked_since:
            return
        if len(self._blocked_since) <= SLICE:
            self._all_rechecked_at = 0.0  # few are blocked, so recheck them all at once
        else:
            self._to_recheck[name] = None

    def _kill_task_without_turn(self, name: str, now: float) -> None:
        book = self.book
        task = task_of(book.ledger, name, book.task_name)
        if task is None or task.dead or task.stop_cause is not None:
            return
        if RunId.of(task).plan == book.plan and name not in self._running:
            request_kill(book.ledger, name, book.task_name, "no run on record has started it", now)

    def _on_try_ended(self, name: str, run_number: int, now: float) -> None:
        """Close the run if the try has settled it for all instances, or else plan a retry."""
        book = self.book
        run = book.log.run(run_number)
        if run is None:
            return
        result = run.result(book.results_of(name))
        # With `member`, one success is enough. So is one test restore that shows a bad backup,
        # because the other instances would test the same backup.
        shows_bad_backup = book.is_test_restore and result.failure_code in limits.BAD_BACKUP_CODES
        settles_run = book.backup.member and (result.code.is_good or shows_bad_backup)
        if settles_run and run.rest is None:
            book.close_run(run, ResultCode.LEFT, now)
        elif run is book.log.latest:
            self._queue_if_unfinished(name, result)

    def _queue_due_retries(self, now: float) -> None:
        due_names = [name for name, retry_at in self._retry_at.items() if retry_at <= now]
        for name in due_names:
            del self._retry_at[name]
            self._queue[name] = None

    def _recheck_blocked(self, run: BackupRun, now: float) -> None:
        """Queue the blocked instances whose obstacle has ended. Skip those blocked for too long."""
        if now - self._all_rechecked_at >= RECHECK_SECONDS:
            self._all_rechecked_at = now
            self._to_recheck.update(dict.fromkeys(self._blocked_since))
        for name in take_first(self._to_recheck, MAX_CHECKS_PER_STEP):
            blocked_since = self._blocked_since.get(name)
            if blocked_since is None:
                continue
            obstacle = self.book.turn_obstacle(name, run, now)
            if obstacle is None:
                del self._blocked_since[name]
                self._queue[name] = None
            elif obstacle.has_own_deadline:
                self._blocked_since[name] = now  # this wait does not count against the time limit
            elif now - blocked_since >= limits.max_wait_for_instance(run):
                del self._blocked_since[name]
                self._skip(name, run, obstacle, now)

    def _skip(self, name: str, run: BackupRun, obstacle: TurnObstacle, now: float) -> None:
        """Store the result of an instance for which the run stops waiting."""
        results = self.book.results_of(name)
        previous = run.result(results)
        if previous.failure_code:  # the instance waited for a retry, so its failure becomes final
            result = replace(previous, code=ResultCode.FAILED, deadline=0.0)
        else:
            result = BackupResult(run.number, obstacle.code, ended=now, message=obstacle.message)
        self.book.put_result(results, result)

    def _is_turn_taken(self, run: BackupRun, now: float) -> bool:
        """Return whether the queued instances must wait for an instance that has its turn."""
        book = self.book
        for name in self._running:
            results = book.results_of(name)
            result = results.running
            if result is None or result.run != run.number:
                continue
            task = task_of(book.ledger, name, book.task_name)
            if task and task.uncertain:
                continue  # its agent is unreachable
            if now < limits.turn_passes_at(book.backup, book.is_test_restore, results, result.at):
                return True
        return False

    def _give_turn(self, run: BackupRun, now: float) -> None:
        """Give the turn to the first queued instance that can take it.

        The instances before it leave the queue. An instance that the site's policy forbids is
        cancelled. An instance that would run out of memory again fails, unless an operator wants
        the try. An instance that is down or busy becomes blocked.
        """
        book = self.book
        if not self._queue or self._is_turn_taken(run, now):
            return
        for name in self._with_suspects_last(self._queue)[:MAX_CHECKS_PER_STEP]:
            del self._queue[name]
            if reason := book.why_forbidden(name):
                result = BackupResult(run.number, ResultCode.CANCELLED, ended=now, message=reason)
                book.put_result(book.results_of(name), result)
            elif book.lacks_memory(name) and not book.is_wanted_by_operator(name, run):
                result = BackupResult(
                    run.number,
                    ResultCode.FAILED,
                    ended=now,
                    failure_code=int(FailureCode.OUT_OF_MEMORY),
                    message="it is not tried again with the memory that it ran out of",
                )
                book.put_result(book.results_of(name), result)
            elif book.turn_obstacle(name, run, now) is not None:
                self._blocked_since[name] = now
            else:
                self._checks.forget(name, of_restores=False)  # each try gets a fresh check
                tries.begin_try(book, name, run, now)
                self._running[name] = None
                return

    def _queue_fallback_member(self, run: BackupRun) -> bool:
        """Queue an instance that has left the backup to another, if no other instance makes it.

        For example, `member` may accept only replicas, and all replicas are down. A backup by the
        leader is then better than none. The result gets the flag `anyone`, with which the next try
        skips the `member` command. Return whether an instance was queued.
        """
        book = self.book
        if self._queue or run.number in self._runs_with_running_tries():
            return False
        for name in self._with_suspects_last(book.instance_names(run)):
            result = run.result(book.results_of(name))
            if result.code is ResultCode.LEFT and not result.anyone:
                book.put_result(
                    book.results_of(name), replace(result, code=ResultCode.WAITING, anyone=True)
                )
                self._queue[name] = None
                return True
        return False

    def _with_suspects_last(self, names: Iterable[str]) -> list[str]:
        """Return the names in their order, but those whose data may be damaged at the end.

        Such a *suspect* is an instance whose last backup has failed its test restore.
        """
        suspected = suspects(self.book)
        if not suspected:
            return list(names)
        return sorted(names, key=lambda name: name in suspected)

    def _end_run(self, run: BackupRun, now: float) -> None:
        book = self.book
        book.put_run(replace(run, ended=now))
        if run.number == book.overrides.run and run.rest is not ResultCode.CANCELLED:
            # Release 0.3.0 knows a run only from the plan's overrides. Mark all plan steps as done
            # there, or that release would repeat the run after a downgrade.
            steps = (
                (book.pod_spec.type, step_name(name, (book.task_name,)))
                for name in book.instance_names()
            )
            book.ledger.put_plan_overrides(replace(book.overrides, done=frozenset(steps)))
