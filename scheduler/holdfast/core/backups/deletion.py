"""Decides whether an operator may delete a backup, and tells which ones are being deleted.

The journal says which. It is stored before the API deletes, so the next leader knows it, too: the
deletion of a former one may still be under way.
"""

from collections.abc import Iterable
from dataclasses import replace
from math import ceil

from holdfast.core.errors import Conflict, NotFound, Outcome
from holdfast.core.orders import DeleteBackup
from holdfast.core.records.backups_in_use import needed_backups
from holdfast.core.records.catalog import Backup, Found
from holdfast.core.records.journal import STORED_STATUS, Entry
from holdfast.core.records.ledger import Ledger
from holdfast.service.model import backup_task

DELETING_SECONDS = 900.0
"""So long after its deletion began, a listing may still have a backup."""


def delete_backup(ledger: Ledger, command: DeleteBackup) -> str:
    """Return the text for the journal; the API deletes the backup after that is stored. If that
    fails, it gives the command again with the `failure`. Raises CommandRefused."""
    if command.failure:
        raise Conflict(command.failure)
    found = command.found
    backup = found.with_id(command.target)
    if backup is None:
        raise NotFound(not_listed(found, command.target))
    if reader := restored_into(ledger, backup.id):
        raise Conflict(being_restored(backup.id, reader))
    if not backup.stored.complete and _is_backing_up(ledger, backup):
        raise Conflict(
            f"{backup.instance} is making a backup, which may be {backup.id}. Nothing was deleted."
            " Repeat the command when it has ended"
        )
    if command.last != backup.instance and _is_only_copy(backup, found):
        raise Conflict(_needs_confirmation(backup, found))
    known = ledger.results.get((backup_task(backup.name), backup.instance))
    if known and known.good and known.good.run == backup.run:  # so that nobody misses it
        ledger.put_results(replace(known, good=replace(known.good, backup_id="")))
    return f"Backup {backup.id} of {backup.instance} is being deleted from {backup.repository}"


def being_deleted(ledger: Ledger, ids: Iterable[str], now: float) -> str:
    """Return why one of these backups cannot be used; "" if all can. The journal has the id of a
    command, but not its repository: so a copy with that id counts, too."""
    for id_ in ids:
        for entry in reversed(_deletions(ledger, id_)):
            if abs(now - entry.at) < DELETING_SECONDS:  # clocks may differ
                minutes = ceil((entry.at + DELETING_SECONDS - now) / 60)
                return (
                    f"backup {id_} is being deleted. Choose another one from `holdfast backup"
                    f" list`. If that still has it in {minutes} min, the deletion broke off, and"
                    " you can use it"
                )
    return ""


def _deletions(ledger: Ledger, id_: str) -> list[Entry]:
    """Return the accepted commands to delete the backup that have not failed, the oldest first."""
    subject = " ".join(DeleteBackup(id_).subject()).split()
    failure = " ".join(DeleteBackup(id_, failure="any").words())
    accepted: list[Entry] = []
    for entry in ledger.journal.entries:
        if entry.what == failure:
            del accepted[-1:]  # an earlier one may be what holds the lock
        elif entry.what.split()[: len(subject)] == subject:
            accepted += [entry] if entry.status == STORED_STATUS[Outcome.DONE] else []
    return accepted


def not_listed(found: Found, id_: str) -> str:
    """Return the answer to an id that the listing lacks."""
    if not found.unread:
        return f"There is no backup {id_}. `holdfast backup list` shows all."
    unread = " ".join(f"Repository {name}: {why}." for name, why in found.unreadable.items())
    return f"Backup {id_} was not found, but not all backups could be listed. {unread}"


def restored_into(ledger: Ledger, id_: str) -> str:
    """Return an instance whose restore needs the backup; "" if none does."""
    checked = ((name, turn.source) for name, its in ledger.turns.items() for turn in its.values())
    sources = (*ledger.index.restoring.items(), *needed_backups(ledger), *checked)
    return next((name for name, source in sources if source and source.snapshot == id_), "")


def being_restored(id_: str, instance: str) -> str:
    return (
        f"{instance} is being restored from backup {id_}. Nothing was deleted. Repeat the command"
        " when the restore has ended"
    )


def _is_backing_up(ledger: Ledger, backup: Backup) -> bool:
    pod = ledger.pods.get(backup.instance)
    task = pod.task(backup_task(backup.name)) if pod is not None else None
    return task is not None and not task.dead


def _is_only_copy(backup: Backup, found: Found) -> bool:
    """Return whether no other good backup has its data. An earlier one of the same volumes counts,
    too. What this release cannot read may be good for another one."""
    manifest = backup.manifest._replace(run=-1) if backup.manifest else None
    stored = backup.stored._replace(at=float("-inf"), manifest=manifest, unsupported="")
    as_oldest = replace(backup, stored=stored)
    backups = tuple(as_oldest if each == backup else each for each in found.backups)
    return backup.id in Found(backups).last_of_their_data()


def _needs_confirmation(backup: Backup, found: Found) -> str:
    id_, instance = backup.id, backup.instance
    text = f"{id_} is the last good backup of {instance}"
    if any(each.is_like(backup) and each.stored.good and each != backup for each in found.backups):
        text += " that is known to have its data of that time"
    if found.unread:
        text += f", as far as {', '.join(found.unreadable)} can be read"
    return (
        f"{text}. Nothing was deleted. To delete it all the same, type `holdfast backup delete"
        f" {id_} --confirm {instance}` (over HTTP: ?last={instance})."
    )
