"""The route that verifies a backup, and the check before all last backups are verified."""

from fastapi import HTTPException, Response

from holdfast.api.answers import commanded, new_router
from holdfast.api.context import Context, Current
from holdfast.api.routes.backup_list import BackupId, find
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.deletion import unlisted_backup_message
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.service.model import backup_task, trial_plan

router = new_router("backups")


@router.post(
    "/backups/{id}/verify",
    responses=commanded("Stored; it will happen", "db-0 restores backup 00853ee9 on trial", 404),
)
async def verify_backup(context: Current, id: BackupId) -> Response:
    """Restore a backup on trial, beside the data of its pod instance.

    The plan `verify-NAME` shows the progress, and `/v1/backups` the result.
    """
    backup = pick_supported(await find(context), id)
    command = cmd.VerifyBackup(backup.instance, backup.name, backup.id, backup.stored.data_classes)
    return await context.execute(command)


async def need_backup_to_verify(context: Context, plan: str) -> None:
    """Raise HTTPException if the plan makes test restores, and there is certainly no backup.

    The repository is asked only if the records know none: it may have older ones.
    """
    view = context.view
    for _, backup in view.service.backups.values():
        record = view.backup_records.get(backup_task(backup.name))
        if plan == trial_plan(backup.name) and not (record and record.last_existing_by_instance):
            found = await find(context)
            if not found.gaps and all(each.name != backup.name for each in found.backups):
                raise HTTPException(
                    409,
                    f"There is no backup {backup.name} yet that could be verified. Nothing was"
                    f" changed. To make one, type `holdfast backup now {backup.name}`.",
                )


def pick(found: BackupListing, id: str) -> Backup:
    """Return the backup with that id. Raises HTTPException without one."""
    for backup in found.backups:
        if backup.id == id:
            return backup
    raise HTTPException(404, unlisted_backup_message(found, id))


def pick_supported(found: BackupListing, id: str) -> Backup:
    """Return the backup with that id. Raises HTTPException unless this release can read it."""
    backup = pick(found, id)
    if backup.unsupported:
        raise HTTPException(409, f"Nothing was changed: {backup.unsupported}.")
    return backup
