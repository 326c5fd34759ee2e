"""Decides whether an operator may delete a backup, and finds the backups that are being deleted.

The core only approves `holdfast backup delete`. The API deletes the files, after the approval is
stored in the *journal*, the stored list of operators' commands. So the next leading scheduler also
knows of a deletion, which may still be under way. It refuses to restore or test such a backup.
"""

from collections.abc import Iterable
from dataclasses import replace
from math import ceil

from holdfast.core.errors import CommandOutcome, Conflict, NotFound
from holdfast.core.operator_commands import DeleteBackup
from holdfast.core.records.backups_in_use import needed_backups
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.core.records.journal import STORED_STATUS, JournalEntry
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource
from holdfast.service.model import backup_task

DELETING_SECONDS = 900.0
"""A listing of the repository may still show a backup this long after its deletion began."""


def approve_backup_deletion(ledger: Ledger, command: DeleteBackup) -> str:
    """Approve the deletion and return the text for the journal, or raise CommandRefused.

    If the API then fails to delete the backup, it sends the command again with a `failure`. That
    command is refused, which puts the failure into the journal.
    """
    if command.failure:
        raise Conflict(command.failure)
    # The API has listed the repositories for this command. `target` is the id of the backup.
    listing = command.found
    backup = listing.find_by_id(command.target)
    if backup is None:
        raise NotFound(unlisted_backup_message(listing, command.target))
    if instance := instance_needing_backup(ledger, backup.id):
        raise Conflict(backup_in_use_message(backup.id, instance))
    if not backup.stored.complete and _is_backup_task_running(ledger, backup):
        raise Conflict(
            f"{backup.instance} is making a backup, which may be {backup.id}. Nothing was deleted."
            " Repeat the command when it has ended"
        )
    # To delete the only copy of some data, the operator must name its instance (`--confirm`).
    is_confirmed = command.last == backup.instance
    if not is_confirmed and _is_only_copy(backup, listing):
        raise Conflict(_confirmation_request(backup, listing))
    # The instance's stored results name its last good backup (`good`), and the run that made it.
    results = ledger.results.get((backup_task(backup.name), backup.instance))
    if results and results.good and results.good.run == backup.run:
        # Forget the id of the last good backup, or the backup would be reported as lost.
        ledger.put_results(replace(results, good=replace(results.good, backup_id="")))
    return f"Backup {backup.id} of {backup.instance} is being deleted from {backup.repository}"


def why_being_deleted(ledger: Ledger, backup_ids: Iterable[str], now: float) -> str | None:
    """Return a refusal if one of the backups is being deleted; otherwise None.

    The journal has a backup's id, but not its repository. So a copy with the same id in another
    repository is refused, too.
    """
    for backup_id in backup_ids:
        for entry in reversed(_deletions(ledger, backup_id)):
            if abs(now - entry.at) < DELETING_SECONDS:  # the schedulers' clocks may differ
                minutes = ceil((entry.at + DELETING_SECONDS - now) / 60)
                return (
                    f"backup {backup_id} is being deleted. Choose another one from `holdfast backup"
                    f" list`. If that still has it in {minutes} min, the deletion broke off, and"
                    " you can use it"
                )
    return None


def _deletions(ledger: Ledger, backup_id: str) -> list[JournalEntry]:
    """Return the journal's approved deletions of the backup that have not failed, oldest first.

    For example, the journal may have "approved, failed, approved" for one backup. The failure
    cancels the approval before it, so only the last entry is returned.
    """
    # The journal has each command as a line of text. Build the texts to compare with.
    deletion_prefix = " ".join(DeleteBackup(backup_id).journal_subject()).split()
    failure_text = " ".join(DeleteBackup(backup_id, failure="any").journal_description())
    approved: list[JournalEntry] = []
    for entry in ledger.journal.entries:
        if entry.what == failure_text:
            # A failure cancels only the latest approval. An earlier deletion may still be running:
            # its lock on the repository may be the very reason for this failure.
            del approved[-1:]
            continue
        is_deletion = entry.what.split()[: len(deletion_prefix)] == deletion_prefix
        if is_deletion and entry.status == STORED_STATUS[CommandOutcome.DONE]:
            approved.append(entry)
    return approved


def unlisted_backup_message(listing: BackupListing, backup_id: str) -> str:
    """Return the error message for an id that the listing of the repositories lacks."""
    if not listing.gaps:
        return f"There is no backup {backup_id}. `holdfast backup list` shows all."
    gaps = " ".join(f"Repository {name}: {why}." for name, why in listing.gap_messages.items())
    return f"Backup {backup_id} was not found, but not all backups could be listed. {gaps}"


def instance_needing_backup(ledger: Ledger, backup_id: str) -> str:
    """Return an instance whose restore, or check before a restore, needs the backup; else ""."""
    uses: list[tuple[str, BackupSource | None]] = [
        *ledger.index.restore_sources.items(),
        *needed_backups(ledger),
    ]
    for name, turns in ledger.turns.items():  # the planned launches, which include the checks
        uses.extend((name, turn.source) for turn in turns.values())
    for name, source in uses:
        # `snapshot` is the id of the backup that is read.
        if source and source.snapshot == backup_id:
            return name
    return ""


def backup_in_use_message(backup_id: str, instance: str) -> str:
    """Return the refusal to delete a backup from which the instance is being restored."""
    return (
        f"{instance} is being restored from backup {backup_id}. Nothing was deleted. Repeat the"
        " command when the restore has ended"
    )


def _is_backup_task_running(ledger: Ledger, backup: Backup) -> bool:
    """Return whether the task that makes such backups may be running in the backup's instance."""
    pod = ledger.pods.get(backup.instance)
    task = pod.task(backup_task(backup.name)) if pod is not None else None
    return task is not None and not task.dead


def _is_only_copy(backup: Backup, listing: BackupListing) -> bool:
    """Return whether no other good backup, earlier or later, has the data of the same volumes."""
    # `ids_of_last_copies` returns the backups whose data no LATER backup has. Here an earlier
    # backup counts as a copy too. So ask with a listing in which this backup is the oldest (run -1,
    # time -inf). It is also marked as supported there: even if this release cannot read it, another
    # release may.
    long_ago = float("-inf")
    manifest = backup.manifest._replace(run=-1, ended=long_ago) if backup.manifest else None
    stored = backup.stored._replace(at=long_ago, manifest=manifest, unsupported="")
    as_oldest = replace(backup, stored=stored)
    backups = tuple(as_oldest if listed == backup else listed for listed in listing.backups)
    return backup.id in BackupListing(backups).ids_of_last_copies()


def _confirmation_request(backup: Backup, listing: BackupListing) -> str:
    """Return the refusal to delete the only copy of some data, with the way to confirm it."""
    instance = backup.instance
    text = f"{backup.id} is the last good backup of {instance}"
    has_other_good_backup = any(
        other.has_same_instance_and_section(backup) and other.stored.good and other != backup
        for other in listing.backups
    )
    if has_other_good_backup:
        text += " that is known to have its data of that time"
    # A gap is a part of a repository that could not be listed.
    if listing.gaps:
        text += f", as far as {', '.join(listing.gap_messages)} can be read"
    return (
        f"{text}. Nothing was deleted. To delete it all the same, type `holdfast backup delete"
        f" {backup.id} --confirm {instance}` (over HTTP: ?last={instance})."
    )
