"""Brings the stored records of backup runs up to date when a core starts.

A new core starts after a scheduler's takeover and after a change of svc.yml. `BackupSchedule` then
calls `prepare_run_books` once. A *run* is one execution of a backup plan (`backup-NAME`) or of a
test restore (`verify-NAME`), in which each pod instance makes one or more *tries*. The records in
the ledger (the service's records in memory) may need four corrections:

1. They are about a plan or an instance that svc.yml no longer has.
2. Release 0.2.0 or 0.3.0 has started the latest run, and stored it only in the plan's *overrides*:
   the record of operators' commands, with a run's number, start and completed steps.
3. They have times in the future, because the clock of the previous scheduler was ahead.
4. A server is stopped for its backup, but svc.yml no longer has `snapshot: stop`.

Each plan has a log of its runs, and one result for each instance and run. A run's `rest` is None
until the run is closed, which means that it starts no more tries. The `BackupRecord` of a section
has the times of the last good backups (`made`), and the last test restores (`trials`).
"""

from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import clear_backoff, request_kill, task_of
from holdfast.core.backups.tries import cancel_try
from holdfast.core.plans.derive import step_name
from holdfast.core.records.backup_runs import (
    BackupResult,
    BackupRun,
    BackupRunLog,
    InstanceResults,
    ResultCode,
)
from holdfast.core.records.backup_turns import RunId
from holdfast.core.records.backups import BackupRecord, RestoreTestResult
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.tasks.tracker import CLOCK_TOLERANCE_SECONDS
from holdfast.service.instance_names import type_of
from holdfast.service.model import TRIAL, trial_plan


def pod_types_by_backup_plan(ledger: Ledger) -> dict[str, str]:
    """Return the pod type of each backup plan and each test restore plan, by the plan's name."""
    pod_types = {}
    for backup_plan, (pod_spec, backup) in ledger.service.backups.items():
        pod_types[backup_plan] = pod_spec.type
        pod_types[trial_plan(backup.name)] = pod_spec.type
    return pod_types


def prepare_run_books(ledger: Ledger, now: float) -> list[RunBook]:
    """Correct the records, and return a `RunBook`, the access to its records, for each plan."""
    pod_types = pod_types_by_backup_plan(ledger)
    _drop_obsolete_records(ledger, pod_types, now)
    books = [RunBook(ledger, plan) for plan in pod_types]
    for book in books:
        # A plan without a log gets an empty one. Its schedule counts from the last known start.
        if book.plan not in ledger.runs:
            record = ledger.backups.get(book.task_name)
            since = record.since if record is not None else now
            ledger.put_runs(BackupRunLog(book.plan, due_from=book.overrides.started or since))
        latest_run = book.log.latest
        latest_number = latest_run.number if latest_run is not None else 0
        if book.overrides.run > latest_number:
            _import_run_of_old_release(book, now)
        _correct_times_of_runs(book, now)
        _correct_times_of_results(book, now)
        _correct_times_of_backup_record(book, now)
        if not book.stops_server and not book.is_test_restore:
            _cancel_tries_of_stopped_servers(book, now)
    return books


def _drop_obsolete_records(ledger: Ledger, pod_types: dict[str, str], now: float) -> None:
    """Drop the records of plans and instances that svc.yml no longer has, and kill their tries."""
    for plan in [plan for plan in ledger.backups if plan not in pod_types]:
        ledger.drop_backup(plan)
    for plan in [plan for plan in ledger.runs if plan not in pod_types]:
        ledger.drop_runs(plan)
    for (plan, name), results in sorted(ledger.results.items(), key=lambda item: item[0]):
        # Keep the results if svc.yml still has both the plan and the instance.
        if pod_types.get(plan) == type_of(name) and ledger.position_if_wanted(name) is not None:
            continue
        section = plan.partition("-")[2]
        task = task_of(ledger, name, f"backup-{section}")
        if results.running is not None and task is not None:
            request_kill(ledger, name, task.name, "svc.yml no longer asks for it", now)
        ledger.drop_results(plan, name)


def _cancel_tries_of_stopped_servers(book: RunBook, now: float) -> None:
    """Cancel the tries that have stopped a server, so that the server starts again.

    A try whose task has already ended is left alone. Its result is recorded as usual.
    """
    for results in book.all_results():
        name = results.instance
        running_try = results.running
        if running_try is None or not is_stopped_for_backup(book.ledger.pods.get(name)):
            continue
        task = task_of(book.ledger, name, book.task_name)
        has_ended = task is not None and task.dead and RunId.of(task).number == running_try.run
        if not has_ended:
            cancel_try(
                book, name, ResultCode.CANCELLED, "svc.yml no longer has `snapshot: stop`", now
            )


def _import_run_of_old_release(book: RunBook, now: float) -> None:
    """Create the records of the last run that release 0.2.0 or 0.3.0 has started."""
    overrides = book.overrides
    _cancel_recorded_run(book, now)
    run = BackupRun(
        number=overrides.run,
        by="",
        scheduled=True,  # no operator is known to wait, so the longer time limits apply
        began=overrides.started,
        count=book.pod_spec.count,
        backup_id=overrides.parameters.get(TRIAL, ""),
    )
    book.put_run(run)
    book.ledger.put_runs(replace(book.log, due_from=overrides.started or book.log.due_from))

    has_success = False
    for name in book.instance_names():
        result = _result_under_old_release(book, run, name, now)
        if result is not None:
            book.put_result(book.results_of(name), result)
            has_success = has_success or result.code.is_good
        task = task_of(book.ledger, name, book.task_name)
        if task is not None and RunId.of(task).plan == book.plan:
            clear_backoff(book.ledger, name, book.task_name)  # the result keeps the task's failure
    if has_success and book.backup.member:  # with `member`, one instance backs up for all
        book.close_run(run, ResultCode.LEFT, now)


def _cancel_recorded_run(book: RunBook, now: float) -> None:
    """Mark the open run and its tries as cancelled, since the old release started a later run."""
    latest_run = book.log.latest
    for name in book.instance_names():
        results = book.results_of(name)
        if (running_try := results.running) is not None:
            book.put_result(results, replace(running_try, code=ResultCode.CANCELLED, ended=now))
    if latest_run is not None and latest_run.rest is None and not latest_run.ended:
        book.close_run(latest_run, ResultCode.CANCELLED, now)


def _result_under_old_release(
    book: RunBook, run: BackupRun, name: str, now: float
) -> BackupResult | None:
    """Derive an instance's result in the imported run. Return None if its try has not begun.

    The old release stored no results, so they follow from other records. The first case decides:

    1. The instance has a backup from after the start of the run: MADE.
    2. Its plan step is not complete: RUNNING if the task was launched or the server stopped.
    3. It has a test restore from after the start of the run: the outcome of that test.
    4. One instance backs up for all (`member`): LEFT, which means left to another instance.
    5. Its task has failed: FAILED.
    6. Otherwise an operator must have declared the step complete: FORCED.
    """
    ledger = book.ledger
    overrides = book.overrides
    record = ledger.backups.get(book.task_name) or BackupRecord(book.task_name, now)
    plan_step = book.pod_spec.type, step_name(name, (book.task_name,))
    task = task_of(ledger, name, book.task_name)
    was_launched = task is not None and RunId.of(task) == RunId(book.plan, run.number)

    # -1 stands for no backup. `run.began` is 0 if the start of the run is not known.
    made_at = record.made.get(name, -1.0)
    if not book.is_test_restore and made_at >= run.began > 0:
        return BackupResult(
            run.number, ResultCode.MADE, 1, at=made_at, began=made_at, ended=made_at
        )

    if plan_step not in overrides.done | overrides.forced:
        is_stopped = book.stops_server and is_stopped_for_backup(ledger.pods.get(name))
        if not was_launched and not is_stopped:
            return None
        return BackupResult(
            run.number,
            ResultCode.RUNNING,
            tries=1,
            at=now,
            began=now,
            deadline=now + book.timeout,  # the old release had no deadline
            backup_id=run.backup_id,
        )

    # The instance's step of the plan is complete. Find out how it has ended.
    test = record.trials.get(name)
    if book.is_test_restore and test is not None and test.at >= run.began:
        return _result_of_test_restore(run, test)
    if book.backup.member:
        return BackupResult(
            run.number, ResultCode.LEFT, tries=1, anyone=plan_step in overrides.forced
        )
    if was_launched and task is not None and task.last_failure is not None and task.failure_count:
        failed = BackupResult(run.number, ResultCode.FAILED, tries=1)
        return replace(failed, failure_code=int(FailureCode.OTHER), message=task.last_failure.text)
    return BackupResult(run.number, ResultCode.FORCED)


def _result_of_test_restore(run: BackupRun, test: RestoreTestResult) -> BackupResult:
    """Convert the old release's record of a test restore into a result."""
    result = BackupResult(
        run.number, ResultCode.VERIFIED, 1, at=test.at, began=test.at, ended=test.at
    )
    if test.fault is None:
        return result
    return replace(
        result, code=ResultCode.FAILED, failure_code=int(FailureCode.OTHER), message=test.fault.text
    )


def _is_in_future(time: float, now: float) -> bool:
    return time > now + CLOCK_TOLERANCE_SECONDS


def _not_in_future(time: float, now: float) -> float:
    """Return the stored time, or `now` if a clock that was ahead has stored it."""
    return now if _is_in_future(time, now) else time


def _has_future_time(result: BackupResult, now: float) -> bool:
    return _is_in_future(max(result.at, result.began, result.ended), now)


def _correct_times_of_runs(book: RunBook, now: float) -> None:
    """Correct future times in the log of runs.

    If the last start is in the future, its true time is unknown. So the next run is due at once.
    """
    log = book.log
    runs = tuple(
        replace(run, began=_not_in_future(run.began, now), ended=_not_in_future(run.ended, now))
        for run in log.runs
    )
    due_from = 0.0 if _is_in_future(log.due_from, now) else log.due_from
    corrected = replace(log, due_from=due_from, runs=runs)
    if corrected != log:
        book.ledger.put_runs(corrected)


def _correct_times_of_results(book: RunBook, now: float) -> None:
    """Correct future times in the instances' results, and the deadlines of running tries."""
    for results in book.all_results():
        if not _may_need_correction(results, now):
            continue
        ended_in_future = results.last is not None and _is_in_future(results.last.ended, now)
        corrected = replace(
            results,
            results=tuple(_corrected_result(book, result, now) for result in results.results),
            last=results.last and _corrected_result(book, results.last, now),
            good=results.good and _corrected_result(book, results.good, now),
            # The time until which the server is not stopped again was computed from that end.
            rests_until=0.0 if ended_in_future else results.rests_until,
        )
        if corrected != results:
            book.ledger.put_results(corrected)


def _may_need_correction(results: InstanceResults, now: float) -> bool:
    """Return whether one of the instance's results is running or has a time in the future."""
    for result in (*results.results, results.last, results.good):
        if result is None:
            continue
        if result.code is ResultCode.RUNNING or _has_future_time(result, now):
            return True
    return False


def _corrected_result(book: RunBook, result: BackupResult, now: float) -> BackupResult:
    """Return the result without future times, and with a deadline that fits `timeout`."""
    is_running = result.code is ResultCode.RUNNING
    deadline = result.deadline
    if _has_future_time(result, now):
        # It is unknown how long a stopped server has been down, so its try ends at once.
        may_continue = is_running and not book.stops_server
        deadline = min(deadline, now + book.timeout if may_continue else now)
    began = _not_in_future(result.began, now)
    if is_running and began:  # `timeout` in svc.yml may have become shorter
        deadline = min(deadline, began + book.timeout)
    return replace(
        result,
        at=_not_in_future(result.at, now),
        began=began,
        deadline=deadline,
        ended=_not_in_future(result.ended, now),
    )


def _correct_times_of_backup_record(book: RunBook, now: float) -> None:
    """Correct future times in the record of the last good backups and the last test restores."""
    record = book.ledger.backups.get(book.plan)
    if record is None:
        return
    corrected = replace(
        record,
        since=_not_in_future(record.since, now),
        made={name: _not_in_future(time, now) for name, time in record.made.items()},
        renewed={name: _not_in_future(time, now) for name, time in record.renewed.items()},
        trials={
            name: replace(test, at=_not_in_future(test.at, now))
            for name, test in record.trials.items()
        },
    )
    if corrected != record:
        book.ledger.put_backup(corrected)
