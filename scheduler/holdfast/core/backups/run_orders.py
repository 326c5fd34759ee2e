"""Starts, stops, pauses and resumes runs. It only changes records, which `Runner` then follows.

The overrides of the plan keep the number and the parameters of the latest run, and whether it is
paused. Release 0.3.0 goes on with them.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tries import cancel
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.runs import Result, ResultCode, Run, Suspension
from holdfast.core.records.turns import RunId

BY_SCHEDULE = "schedule"
"""Who starts scheduled runs, as the journal of commands has it."""


def start_run(
    book: RunBook,
    by: str,
    now: float,
    parameters: Mapping[str, str],
    only: str = "",
    backup_id: str = "",
) -> Run:
    """Begin a new run, whatever is under way: what it does must begin after this moment."""
    ledger, latest = book.ledger, book.log.latest
    if latest is not None and latest.rest is None and not latest.ended:
        book.close(latest, ResultCode.CANCELLED if only else ResultCode.SUPERSEDED, now)
    # After lost records, only the tasks know which numbers were used.
    tasks = filter(None, (pod.task(book.task) for pod in ledger.kinds.samples()))
    used = [id_.number for id_ in map(RunId.of, tasks) if id_.plan == book.plan]
    number = max([book.orders.run, latest.number if latest else 0, *used]) + 1
    scheduled = by == BY_SCHEDULE
    run = Run(number, by, scheduled, now, book.pod.count, only=only, backup_id=backup_id)
    book.put_run(run)
    if not only:
        suspended = book.log.suspended if book.log.suspended is Suspension.PAUSE else None
        ledger.put_runs(replace(book.log, due_from=now, suspended=suspended))
    ledger.put_orders(PlanOverrides(book.plan, run=number, parameters=parameters, started=now))
    return run


def stop_runs(book: RunBook, now: float) -> list[str]:
    """End all that is under way, and suspend the schedule. Return who had a turn."""
    running = [known.instance for known in book.recorded() if known.running is not None]
    for name in running:
        cancel(book, name, ResultCode.CANCELLED, "its plan was stopped by the operator", now)
    latest = book.log.latest
    if latest is not None and latest.rest is None and not latest.ended:
        book.close(latest, ResultCode.CANCELLED, now)
    _suspend(book, book.log.suspended or Suspension.STOP)
    return running


def pause_runs(book: RunBook) -> bool:
    """Give no more turns, and suspend the schedule. Return whether that changes anything."""
    before = book.log, book.orders
    _suspend(book, Suspension.PAUSE)
    return before != (book.log, book.orders)


def _suspend(book: RunBook, how: Suspension) -> None:
    book.ledger.put_runs(replace(book.log, suspended=how if book.is_scheduled else None))
    book.ledger.put_orders(replace(book.orders, interrupted=True))


def resume_runs(book: RunBook, by: str, now: float) -> bool:
    """Let the run and the schedule go on. Return whether that changes anything.

    A plan without a schedule that was stopped, or never started, starts.
    """
    before, latest = (book.log, book.orders), book.log.latest
    book.ledger.put_runs(replace(book.log, suspended=None))
    if latest is not None and latest.rest is not ResultCode.CANCELLED:
        book.ledger.put_orders(replace(book.orders, interrupted=False, phases=frozenset()))
    elif not book.is_scheduled:
        start_run(book, by, now, book.orders.parameters)
    return before != (book.log, book.orders)


def skip(book: RunBook, names: Iterable[str], now: float) -> bool:
    """Count the instances as done in the latest run. Return whether one of them was not."""
    run, changed = book.log.latest, False
    for name in names if run is not None else ():
        assert run is not None
        result = run.result(book.known(name))
        done = result.code.is_good or result.code in (ResultCode.LEFT, ResultCode.FORCED)
        if done or not run.covers(name):
            continue
        changed = True
        if result.code is ResultCode.RUNNING:
            cancel(book, name, ResultCode.FORCED, "its step was marked as complete", now)
        else:
            book.put(book.known(name), Result(run.number, ResultCode.FORCED, ended=now))
    if changed:
        book.ledger.put_runs(replace(book.log))
    return changed
