"""Starts, stops, pauses and resumes the runs of a backup plan or a test restore plan.

A *run* is one execution of the plan, in which the pod instances get their *turns* one after the
other. The functions here carry out commands such as `holdfast backup now` and `holdfast plan stop`.
They only change records, through the plan's `RunBook`. The plan's `BackupRunner` then acts on them.

The plan's *overrides*, the stored effects of operators' commands, also keep the number and the
parameters of the latest run, and whether it is paused. Release 0.3.0 reads them after a downgrade.

A run is *closed* when it gives no more turns. Its field `rest` is None until then. Afterwards it is
the result code of the instances that got no turn. `book.log` has the recent runs.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tries import cancel_try
from holdfast.core.records.backup_runs import BackupResult, BackupRun, ResultCode, Suspension
from holdfast.core.records.backup_turns import RunId
from holdfast.core.records.overrides import PlanOverrides

BY_SCHEDULE = "schedule"
"""The name that stands in place of an operator's name when the schedule starts a run."""


def start_run(
    book: RunBook,
    by: str,
    now: float,
    parameters: Mapping[str, str],
    only: str = "",
    backup_id: str = "",
) -> BackupRun:
    """Start a new run and return it. A run that is under way gives no more turns.

    The command never joins such a run, because its backups must begin after this moment. `by` names
    the operator. `parameters` are environment variables for the task. `only` limits the run to one
    instance, and `backup_id` chooses the backup of a test restore.
    """
    ledger = book.ledger
    previous_run = book.log.latest
    _close_latest_run(book, ResultCode.CANCELLED if only else ResultCode.SUPERSEDED, now)
    number = _highest_used_number(book, previous_run) + 1
    is_scheduled = by == BY_SCHEDULE
    run = BackupRun(
        number, by, is_scheduled, now, book.pod_spec.count, only=only, backup_id=backup_id
    )
    book.put_run(run)
    if not only:
        # The next scheduled run counts from now. If `plan stop` had suspended the schedule, this
        # start resumes it. After `plan pause` the schedule stays suspended.
        suspended = book.log.suspended if book.log.suspended is Suspension.PAUSE else None
        ledger.put_runs(replace(book.log, due_from=now, suspended=suspended))
    ledger.put_plan_overrides(
        PlanOverrides(book.plan, run=number, parameters=parameters, started=now)
    )
    return run


def _highest_used_number(book: RunBook, latest_run: BackupRun | None) -> int:
    """Return the highest number that a run of the plan is known to have had, or 0."""
    numbers = [book.overrides.run, latest_run.number if latest_run else 0]
    # After a loss of the records, only the tasks show which numbers were used. Instances with equal
    # records are grouped into kinds, so one instance of each kind is enough.
    for pod in book.ledger.kinds.one_of_each_kind():
        task = pod.task(book.task_name)
        if task is None:
            continue
        run_id = RunId.of(task)
        if run_id.plan == book.plan:
            numbers.append(run_id.number)
    return max(numbers)


def _close_latest_run(book: RunBook, code: ResultCode, now: float) -> None:
    """Let the latest run give no more turns. The waiting instances get `code` as their result."""
    run = book.log.latest
    if run is not None and run.rest is None and not run.ended:  # `rest` is set in a closed run
        book.close_run(run, code, now)


def stop_runs(book: RunBook, now: float) -> list[str]:
    """Cancel all runs, and suspend the schedule. Return the instances whose try was cancelled."""
    running = [results.instance for results in book.all_results() if results.running is not None]
    for name in running:
        cancel_try(book, name, ResultCode.CANCELLED, "its plan was stopped by the operator", now)
    _close_latest_run(book, ResultCode.CANCELLED, now)
    _suspend(book, book.log.suspended or Suspension.STOP)
    return running


def pause_runs(book: RunBook) -> bool:
    """Give no more turns for now, and suspend the schedule. Return whether anything has changed."""
    before = book.log, book.overrides
    _suspend(book, Suspension.PAUSE)
    return before != (book.log, book.overrides)


def _suspend(book: RunBook, suspension: Suspension) -> None:
    """Suspend the plan's schedule, if it has one, and mark the plan as paused."""
    book.ledger.put_runs(replace(book.log, suspended=suspension if book.is_scheduled else None))
    book.ledger.put_plan_overrides(replace(book.overrides, interrupted=True))


def resume_runs(book: RunBook, by: str, now: float) -> bool:
    """Let the latest run and the schedule go on. Return whether anything has changed.

    A plan without a schedule gets a new run if it was stopped, or never started.
    """
    before = book.log, book.overrides
    latest_run = book.log.latest
    book.ledger.put_runs(replace(book.log, suspended=None))
    if latest_run is not None and latest_run.rest is not ResultCode.CANCELLED:
        book.ledger.put_plan_overrides(
            replace(book.overrides, interrupted=False, phases=frozenset())
        )
    elif not book.is_scheduled:
        start_run(book, by, now, book.overrides.parameters)
    return before != (book.log, book.overrides)


def skip_instances(book: RunBook, names: Iterable[str], now: float) -> bool:
    """Count the instances as done in the latest run. Return whether any of them was not done."""
    run = book.log.latest
    if run is None:
        return False
    has_changed = False
    for name in names:
        code = run.result(book.results_of(name)).code
        # LEFT: another instance makes the backup for all. FORCED: it was skipped before.
        is_done = code.is_good or code in (ResultCode.LEFT, ResultCode.FORCED)
        if is_done or not run.covers(name):
            continue
        has_changed = True
        if code is ResultCode.RUNNING:
            cancel_try(book, name, ResultCode.FORCED, "its step was marked as complete", now)
        else:
            book.put_result(
                book.results_of(name), BackupResult(run.number, ResultCode.FORCED, ended=now)
            )
    if has_changed:
        # The plan's runner reloads the results when the log is another object. So store a copy.
        book.ledger.put_runs(replace(book.log))
    return has_changed
