"""Prepares the records of runs for a new core: those of earlier releases, those of another clock,
and those of what svc.yml no longer has."""

from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import end_task, forgive, task_of
from holdfast.core.backups.tries import cancel
from holdfast.core.plans.derive import step_name
from holdfast.core.records.backups import BackupRecord
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.runs import InstanceResults, Result, ResultCode, Run, RunLog
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.turns import RunId
from holdfast.core.tasks.tracker import TOLERANCE_SECONDS
from holdfast.service.instance_names import type_of
from holdfast.service.model import TRIAL, trial_plan


def run_plans(ledger: Ledger) -> dict[str, str]:
    """Return the plans that have runs, each with its pod type."""
    return {
        plan: pod.type
        for task, (pod, backup) in ledger.service.backups.items()
        for plan in (task, trial_plan(backup.name))
    }


def prepare(ledger: Ledger, now: float) -> list[RunBook]:
    """Return the books of all plans, once their records are as the runners expect them."""
    plans = run_plans(ledger)
    for plan in [plan for plan in ledger.backups if plan not in plans]:
        ledger.drop_backup(plan)
    for plan in [plan for plan in ledger.runs if plan not in plans]:
        ledger.drop_runs(plan)
    for (plan, name), known in sorted(ledger.results.items(), key=lambda each: each[0]):
        if plans.get(plan) != type_of(name) or ledger.rank(name) is None:
            task = task_of(ledger, name, f"backup-{plan.partition('-')[2]}")
            if known.running is not None and task is not None:
                end_task(ledger, name, task.name, "svc.yml no longer asks for it", now)
            ledger.drop_results(plan, name)
    books = [RunBook(ledger, plan) for plan in plans]
    for book in books:
        if book.plan not in ledger.runs:
            record = ledger.backups.get(book.task)
            since = record.since if record is not None else now
            ledger.put_runs(RunLog(book.plan, book.orders.started or since))
        latest = book.log.latest
        if book.orders.run > (latest.number if latest is not None else 0):
            _adopt(book, now)
        _correct_times(book, now)
        if not book.stops and not book.verifies:
            _end_stops(book, now)
    return books


def _end_stops(book: RunBook, now: float) -> None:
    """End the backups of stopped servers: svc.yml has another method, so these start again."""
    for known in book.recorded():
        name, running = known.instance, known.running
        if running is None or not is_stopped_for_backup(book.ledger.pods.get(name)):
            continue
        task = task_of(book.ledger, name, book.task)
        if task is None or not task.dead or RunId.of(task).number != running.run:
            cancel(book, name, ResultCode.CANCELLED, "svc.yml no longer has `snapshot: stop`", now)


def _adopt(book: RunBook, now: float) -> None:
    """Make the record of the run that release 0.2.0 or 0.3.0 has started last."""
    orders, latest = book.orders, book.log.latest
    for name in book.names():
        if (running := book.known(name).running) is not None:
            book.put(book.known(name), replace(running, code=ResultCode.CANCELLED, ended=now))
    if latest is not None and latest.rest is None and not latest.ended:
        book.close(latest, ResultCode.CANCELLED, now)
    # Nobody is known to wait for it, so it has the patience of a scheduled one.
    run = Run(orders.run, "", True, orders.started, book.pod.count)
    run = replace(run, backup_id=orders.parameters.get(TRIAL, ""))
    book.put_run(run)
    book.ledger.put_runs(replace(book.log, due_from=orders.started or book.log.due_from))
    enough = False
    for name in book.names():
        if (result := _former_result(book, run, name, now)) is not None:
            book.put(book.known(name), result)
            enough = enough or (result.code.is_good and bool(book.backup.member))
        task = task_of(book.ledger, name, book.task)
        if task is not None and RunId.of(task).plan == book.plan:  # the result has its failure
            forgive(book.ledger, name, book.task)
    if enough:
        book.close(run, ResultCode.LEFT, now)


def _former_result(book: RunBook, run: Run, name: str, now: float) -> Result | None:
    ledger, orders = book.ledger, book.orders
    record = ledger.backups.get(book.task) or BackupRecord(book.task, now)
    step = book.pod.type, step_name(name, (book.task,))
    task = task_of(ledger, name, book.task)
    launched = task is not None and RunId.of(task) == RunId(book.plan, run.number)
    made, trial = record.made.get(name, -1.0), record.trials.get(name)
    if not book.verifies and made >= run.began > 0:
        return Result(run.number, ResultCode.MADE, 1, made, made, ended=made)
    if step not in orders.done | orders.forced:
        if not launched and not (book.stops and is_stopped_for_backup(ledger.pods.get(name))):
            return None
        deadline = now + book.timeout  # it had none, so its time begins now
        return Result(run.number, ResultCode.RUNNING, 1, now, now, deadline, 0.0, run.backup_id)
    if book.verifies and trial is not None and trial.at >= run.began:
        result = Result(run.number, ResultCode.VERIFIED, 1, trial.at, trial.at, ended=trial.at)
        if trial.fault is None:
            return result
        trouble = int(Trouble.OTHER)
        return replace(result, code=ResultCode.FAILED, trouble=trouble, words=trial.fault.text)
    if book.backup.member:
        return Result(run.number, ResultCode.LEFT, 1, anyone=step in orders.forced)
    if launched and task is not None and task.failed is not None and task.failures:
        trouble, words = int(Trouble.OTHER), task.failed.text
        return Result(run.number, ResultCode.FAILED, 1, trouble=trouble, words=words)
    return Result(run.number, ResultCode.FORCED)


def _correct_times(book: RunBook, now: float) -> None:
    """Bring back the times that a clock has stored which was ahead of this one.

    Nobody knows how long ago that was. So the next run is due at once, and a server that is stopped
    for a backup starts.
    """
    ledger, log, latest = book.ledger, book.log, now + TOLERANCE_SECONDS

    def past(time: float) -> float:
        return now if time > latest else time

    def mended(result: Result) -> Result:
        deadline = result.deadline
        if max(result.at, result.began, result.ended) > latest:
            goes_on = result.code is ResultCode.RUNNING and not book.stops
            deadline = min(deadline, now + book.timeout if goes_on else now)
        began = past(result.began)
        if result.code is ResultCode.RUNNING and began:  # `timeout` may be shorter than it was
            deadline = min(deadline, began + book.timeout)
        return replace(
            result, at=past(result.at), began=began, deadline=deadline, ended=past(result.ended)
        )

    runs = tuple(replace(run, began=past(run.began), ended=past(run.ended)) for run in log.runs)
    new_log = replace(log, due_from=0.0 if log.due_from > latest else log.due_from, runs=runs)
    if new_log != log:
        ledger.put_runs(new_log)
    for known in book.recorded():
        results = filter(None, (*known.results, known.last, known.good))
        if all(
            r.code is not ResultCode.RUNNING and max(r.at, r.began, r.ended) <= latest
            for r in results
        ):
            continue
        ahead = known.last is not None and known.last.ended > latest
        new: InstanceResults = replace(
            known,
            results=tuple(map(mended, known.results)),
            last=known.last and mended(known.last),
            good=known.good and mended(known.good),
            rests_until=0.0 if ahead else known.rests_until,
        )
        if new != known:
            ledger.put_results(new)
    if (record := ledger.backups.get(book.plan)) is not None:
        new_record = replace(
            record,
            since=past(record.since),
            made={name: past(at) for name, at in record.made.items()},
            renewed={name: past(at) for name, at in record.renewed.items()},
            trials={name: replace(t, at=past(t.at)) for name, t in record.trials.items()},
        )
        if new_record != record:
            ledger.put_backup(new_record)
