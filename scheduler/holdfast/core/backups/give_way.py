"""Ends running backups that could delete a backup which a restore needs.

After making a backup, the backup's task deletes old backups according to `keep` in svc.yml. While a
restore needs a backup, new tasks are launched without `keep` (`records/backups_in_use.py`).
This module ends the tasks that were launched earlier, and so still apply `keep`. The core calls it
in its steps, and when a restore is accepted.

A restore command may have to wait for checks before it is accepted. Its backups count as needed
during that wait too. When a task is ended, its `after` command of svc.yml still runs, and a stopped
server starts again.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import request_kill
from holdfast.core.backups.tries import cancel_try
from holdfast.core.records.backup_runs import ResultCode
from holdfast.core.records.backups_in_use import (
    instance_that_made,
    may_remove_backups_of,
    needed_backups,
    removes_old_backups,
)
from holdfast.core.records.ledger import Ledger
from holdfast.service.model import backup_task


def give_way_to_restores(ledger: Ledger, now: float) -> None:
    """Forget the waiting restore commands that have expired, and end the dangerous backups."""
    restores = ledger.observed.restores
    restores.waiting = {
        backup_id: restore for backup_id, restore in restores.waiting.items() if now < restore.until
    }
    # For each section of `backups` in svc.yml, a map from the *maker*, the instance that made a
    # needed backup, to the *reader*, the instance that is restored from it.
    readers_by_section: dict[str, dict[str, str]] = defaultdict(dict)
    for reader, source in needed_backups(ledger):
        readers_by_section[source.backup][instance_that_made(reader, source)] = reader
    for section, reader_by_maker in readers_by_section.items():
        plan = backup_task(section)
        # A *turn* is the ledger's request that the backup's task runs in an instance. A task
        # without a turn is being ended already.
        names_with_turn = [name for name, turns in ledger.turns.items() if plan in turns]
        for name in names_with_turn:
            _end_if_dangerous(RunBook(ledger, plan), name, reader_by_maker, now)


def _end_if_dangerous(
    book: RunBook, name: str, reader_by_maker: Mapping[str, str], now: float
) -> None:
    """End the backup of one instance if it could delete a needed backup.

    If the instance is itself about to be restored, its backup is cancelled. The backup of another
    instance is killed, counts as failed, and is tried again as usual.

    `book` gives access to the records of the backup's plan.
    """
    ledger = book.ledger
    is_to_be_restored = ledger.observed.restores.would_stop(name)
    if is_to_be_restored and removes_old_backups(book.backup) and book.results_of(name).running:
        cancel_try(book, name, ResultCode.CANCELLED, "it gave way to a restore", now)
        # The plan's runner reloads the results when the log of runs is another object. So store a
        # copy of the log.
        ledger.put_runs(replace(book.log))
        return
    pod = ledger.pods.get(name)
    if pod is None:
        return
    task = pod.task(book.task_name)
    if task is None or task.stop_cause is not None:
        return
    for maker, reader in reader_by_maker.items():
        if may_remove_backups_of(ledger, pod, book.backup.name, maker):
            reason = f"its `keep` could remove what the restore of {reader} needs"
            request_kill(ledger, name, book.task_name, reason, now)
            return
