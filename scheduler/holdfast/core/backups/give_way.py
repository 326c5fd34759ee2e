"""Ends the backups that could remove what a restore needs; see `backups_in_use`."""

from collections import defaultdict
from dataclasses import replace

from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import end_task
from holdfast.core.backups.tries import cancel
from holdfast.core.records.backups_in_use import maker_of, may_remove, needed_backups, removes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.runs import ResultCode
from holdfast.service.model import backup_task


def give_way_to_restores(ledger: Ledger, now: float) -> None:
    """The try of an instance that is to be restored is cancelled. That of another one fails, and is
    repeated as usual. Either way `after` runs, and a server that was stopped starts again."""
    restores = ledger.observed.restores
    restores.waiting = {id_: each for id_, each in restores.waiting.items() if now < each.until}
    makers: dict[str, dict[str, str]] = defaultdict(dict)
    for reader, source in needed_backups(ledger):
        makers[source.backup][maker_of(reader, source)] = reader
    for section, readers in makers.items():
        plan = backup_task(section)
        # A task without a turn is being ended already.
        for name in [name for name, turns in ledger.turns.items() if plan in turns]:
            book, pod = RunBook(ledger, plan), ledger.pods.get(name)
            if restores.is_to_stop(name) and removes(book.backup) and book.known(name).running:
                cancel(book, name, ResultCode.CANCELLED, "it gave way to a restore", now)
                ledger.put_runs(replace(book.log))  # the runner reads the results again
            elif pod is not None and (task := pod.task(plan)) and task.stopping is None:
                for maker, reader in readers.items():
                    if may_remove(ledger, pod, section, maker):
                        why = f"its `keep` could remove what the restore of {reader} needs"
                        end_task(ledger, name, plan, why, now)
                        break
