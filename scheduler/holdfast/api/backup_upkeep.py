"""Routes that show, verify and delete single backups."""

from dataclasses import asdict
from typing import Annotated

from fastapi import APIRouter, HTTPException, Query, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api import shapes
from holdfast.api.answers import (
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    ok,
    said,
)
from holdfast.api.backup_routes import pick, pick_supported
from holdfast.api.parameters import BackupId
from holdfast.api.source import Answer, ServiceSource, Unanswered, ask
from holdfast.backup.choice import FindBackups
from holdfast.backup.restic import Backup, Found, Unavailable, measure, remove
from holdfast.core import events as ev
from holdfast.service.model import ServiceSpec

Last = Annotated[
    str | None,
    Query(description="The pod instance. Required to delete the last good backup of its data."),
]


def add_backup_upkeep(
    router: APIRouter,
    source: ServiceSource,
    find: FindBackups,
    answer_seconds: float,
) -> None:
    """Add the routes. `find` reads the repositories, which can take some seconds."""
    one: Responses = {200: ok(shapes.SizedBackupBody), 404: NOT_FOUND, 503: UNANSWERED}

    @router.get("/backups/{id}", tags=["backups"], responses=one)
    async def show_backup(id: BackupId) -> Response:
        """Show one backup, with its size in bytes."""
        service = source.view.service
        found = await run_in_threadpool(find, service, "")
        backup = pick(found, id)
        try:
            size = await run_in_threadpool(measure, found, service.name, backup)
        except Unavailable as error:
            raise HTTPException(503, f"{backup.repository} cannot be read: {error}") from None
        return as_json({**asdict(backup), "size": size.data, "stored": size.stored})

    ordered: Responses = {
        200: said("Stored; it will happen", "db-0 restores backup 00853ee9 on trial"),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/backups/{id}/verify", tags=["backups"], responses=ordered)
    async def verify_backup(id: BackupId) -> Response:
        """Restore a backup on trial, beside the data of its pod instance.

        The plan `verify-NAME` shows the progress, and `/v1/backups` the result.
        """
        backup = pick_supported(await run_in_threadpool(find, source.view.service, ""), id)
        command = ev.VerifyBackup(backup.instance, backup.name, backup.id)
        answer = await ask(source, command, answer_seconds)
        return as_json(answer.body, answer.status)

    deleted: Responses = {
        200: said("Deleted", "Backup 00853ee9 of db-0 was deleted."),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    async def journal(command: ev.DeleteBackup, unanswered: str) -> Answer:
        try:
            return await ask(source, command, answer_seconds)
        except Unanswered:  # its own words say that the command is carried out later
            raise Unanswered(unanswered) from None

    @router.delete("/backups/{id}", tags=["backups"], responses=deleted)
    async def delete_backup(id: BackupId, last: Last = None) -> Response:
        """Delete a backup from its repository. This cannot be undone."""
        service = source.view.service
        found = await run_in_threadpool(find, service, "")
        backup = pick(found, id)
        if last != backup.instance and is_last_good(service, backup, found):
            raise HTTPException(
                409,
                f"{id} is the last good backup of {backup.instance}. Nothing was deleted. To delete"
                f" it all the same, type `holdfast backup delete {id} --yes-last"
                f" {backup.instance}` (over HTTP: ?last={backup.instance}).",
            )
        stored = await journal(
            ev.DeleteBackup(id, backup.instance),
            f"Backup {id} was not deleted, because the scheduler could not store the command in"
            " time. The journal may show it later. Repeat the command when ZooKeeper is available.",
        )
        if stored.status != 200:
            return as_json(stored.body, stored.status)
        try:
            await run_in_threadpool(remove, found, service.name, backup)
        except Unavailable as error:
            why = (
                f"Backup {id} was not deleted: {error}. If a backup is being made now, repeat the"
                " command when it is complete."
            )
            await journal(ev.DeleteBackup(id, failure=why), why)
            raise HTTPException(409, why) from None
        return as_json({"message": f"Backup {id} of {backup.instance} was deleted."})


def is_last_good(service: ServiceSpec, backup: Backup, found: Found) -> bool:
    """Return whether there is no other readable backup of the data that did not fail on trial."""
    shared = any(each.member and each.name == backup.name for _, each in service.backups.values())
    return backup.verified is not False and not any(
        each.verified is not False and not each.unsupported
        for each in found.backups
        if each.id != backup.id
        and each.name == backup.name
        and (shared or each.instance == backup.instance)
    )
