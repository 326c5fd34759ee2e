"""Ends running backups that could delete a backup which a restore needs.

After making a backup, the backup's task deletes old backups according to `keep` in svc.yml. While a
restore needs a backup, new tasks are launched without `keep` (`records/backups_in_use.py`).
This module ends the tasks that were launched earlier. The core calls it in its steps, and when a
restore is accepted.

When a task is ended, its `after` command still runs, and a stopped server starts again.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import end_task
from holdfast.core.backups.tries import cancel
from holdfast.core.records.backups_in_use import maker_of, may_remove, needed_backups, removes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.runs import ResultCode
from holdfast.service.model import backup_task


def give_way_to_restores(ledger: Ledger, now: float) -> None:
    """Forget the waiting restore commands that have expired, and end the dangerous backups."""
    restores = ledger.observed.restores
    restores.waiting = {
        backup_id: restore for backup_id, restore in restores.waiting.items() if now < restore.until
    }
    # For each section of `backups`: the instance that made a needed backup -> the one that gets it.
    readers_by_section: dict[str, dict[str, str]] = defaultdict(dict)
    for reader, source in needed_backups(ledger):
        readers_by_section[source.backup][maker_of(reader, source)] = reader
    for section, reader_by_maker in readers_by_section.items():
        plan = backup_task(section)
        # A turn is the request that the task runs. A task without a turn is being ended already.
        names_with_turn = [name for name, turns in ledger.turns.items() if plan in turns]
        for name in names_with_turn:
            _end_if_dangerous(RunBook(ledger, plan), name, reader_by_maker, now)


def _end_if_dangerous(
    book: RunBook, name: str, reader_by_maker: Mapping[str, str], now: float
) -> None:
    """End the backup of one instance if it could delete a needed backup.

    If the instance is itself about to be restored, its backup is cancelled. The backup of another
    instance is killed, counts as failed, and is tried again as usual.
    """
    ledger = book.ledger
    is_to_be_restored = ledger.observed.restores.is_to_stop(name)
    if is_to_be_restored and removes(book.backup) and book.known(name).running:
        cancel(book, name, ResultCode.CANCELLED, "it gave way to a restore", now)
        # A new log object makes the plan's runner read the results again.
        ledger.put_runs(replace(book.log))
        return
    pod = ledger.pods.get(name)
    if pod is None:
        return
    task = pod.task(book.task)
    if task is None or task.stopping is not None:
        return
    for maker, reader in reader_by_maker.items():
        if may_remove(ledger, pod, book.backup.name, maker):
            reason = f"its `keep` could remove what the restore of {reader} needs"
            end_task(ledger, name, book.task, reason, now)
            return
