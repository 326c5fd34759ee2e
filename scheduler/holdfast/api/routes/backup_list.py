"""Routes that list, show and delete backups."""

from functools import partial
from typing import Annotated, Any, NotRequired, TypedDict, cast

from fastapi import HTTPException, Query, Response
from starlette.concurrency import run_in_threadpool

from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Answer, Context, Current, Unanswered
from holdfast.api.server.parameters import in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.changed_secrets import secrets_changed_since
from holdfast.core.backups.deletion import unlisted_backup_message
from holdfast.core.backups.repositories import (
    describe_read_failure,
    emptied_folders,
    missing_last_backups,
    recorded_folders,
    with_vanished_folders,
)
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.service.model import ServiceSpec

router = new_router("backups")


class SavedVolumeBody(TypedDict):
    id: Annotated[str, Example("e19fd42d8f5b49b0bb3328b8f9db19f0")]
    path: Annotated[str, Example("data")]
    size_mb: Annotated[float, Example(1000.0)]


class ManifestBody(TypedDict):
    """What a backup says of itself. `method` is `command` or `files`, `count` the number of
    instances at that time, `length` the bytes of the data, also if `digest` is that of the receipt
    of a backup tool. `for_all`: it has the data of all
    instances. `notes` are what the service has noted. `had_files`: the volumes were not empty.
    `links_out` names the first links whose targets are not in the backup. `failed_lines` names
    the lines of its commands that failed without ending them: it may lack data. `killed` names the
    tasks that did not end in time when they were stopped for it. `hostname` is the host name that
    the instance had in its image.
    """

    service: Annotated[str, Example("hello")]
    installation: Annotated[str, Example("5f0e9d0c-0a4f-6a1c-0000")]
    count: Annotated[int, Example(3)]
    method: Annotated[str, Example("command")]
    for_all: Annotated[bool, Example(False)]
    volumes: list[SavedVolumeBody]
    length: Annotated[int, Example(52428800)]
    digest: Annotated[str, Example("sha256:9f86d081884c7d65")]
    ended: Annotated[float, Example(1700000060.0)]
    notes: Annotated[dict[str, str], Example({"VERSION": "7.0.15"})]
    had_files: Annotated[bool, Example(True)]
    links_out: Annotated[list[str], Example(["data/pg -> /mnt/large/pg"])]
    failed_lines: Annotated[list[str], Example(["line 2 of `command`"])]
    killed: Annotated[list[str], Example(["server"])]
    hostname: NotRequired[Annotated[str, Example("hello-0")]]


class BackupBody(TypedDict):
    """`name` is the name in `backups` of svc.yml. `at` is its start, in seconds since the epoch.
    `verified` tells whether it could be restored on trial, null if nobody has tried. `run` is the
    same for the backups of all instances that one run of the plan has made. A reader must know its
    `format` (null if its mark is damaged) and the features that it `requires`. `unsupported` says
    why this scheduler cannot restore it, and is empty if it can.

    A `damaged` one has lost blocks. `last_of_its_data`: no later good backup has the data of its
    volumes, so `keep` does not remove it. `manifest` is null if it is not `complete`, or was made
    before release 0.4.0.
    """

    id: Annotated[str, Example("00853ee9")]
    name: Annotated[str, Example("nightly")]
    instance: Annotated[str, Example("hello-0")]
    at: Annotated[float, Example(1700000000.0)]
    repository: Annotated[str, Example("archive")]
    verified: Annotated[bool | None, Example(True)]
    run: Annotated[int, Example(12)]
    format: Annotated[int | None, Example(3)]
    requires: Annotated[list[str], Example([])]
    unsupported: Annotated[str, Example("")]
    complete: Annotated[bool, Example(True)]
    damaged: Annotated[bool, Example(False)]
    last_of_its_data: Annotated[bool, Example(True)]
    manifest: ManifestBody | None


class SizedBackupBody(BackupBody):
    """`size` are the bytes of the data, `stored` those that the backup has in the repository;
    blocks that other backups have, too, count for each. `measured` is false if lost blocks
    prevent that; then what is not known is 0.
    """

    size: Annotated[int, Example(52428800)]
    stored: Annotated[int, Example(10485760)]
    measured: Annotated[bool, Example(True)]


class UnreadBody(TypedDict):
    """`instance` is empty if backups of any instance may be missing. `trouble` is for programs:
    `unreachable`, `wrong-password`, `not-shared`, `damaged`, `timed-out`, `no-such-backup` (the
    records know of backups that it lacks), or another word.
    """

    repository: Annotated[str, Example("second")]
    instance: Annotated[str, Example("hello-0")]
    trouble: Annotated[str, Example("wrong-password")]


class BackupsBody(TypedDict):
    """`backups` are the complete ones. `incomplete` ones are being made, or broke off.

    The lists are whole only if `unreadable` is empty. It has the repositories that cannot be read,
    each with cause and way out; `unread` has the same for programs. `notes` are for people.
    """

    backups: list[BackupBody]
    incomplete: list[BackupBody]
    unreadable: Annotated[dict[str, str], Example({"second": "hello-0: wrong password"})]
    unread: list[UnreadBody]
    notes: Annotated[list[str], Example([])]


class OwnBackupsBody(BackupsBody):
    """`backups` are the complete ones, and whole only if `unreadable` is empty. `incomplete` ones
    are being made, or broke off. `unread` is for programs, `notes` are for people.

    `changed_secrets` has, by the id of a backup, the secrets of its pod that this scheduler has
    seen change since. Its data may have their former values.
    """

    changed_secrets: Annotated[dict[str, list[str]], Example({"00853ee9": ["password"]})]


BackupId = Annotated[str, in_path("A backup from `/v1/backups`.", "00853ee9")]
Last = Annotated[
    str | None,
    Query(description="The pod instance. Required to delete the last good backup of its data."),
]


def backups_body(found: BackupListing, notes: list[str]) -> BackupsBody:
    last = found.ids_of_last_copies()
    return {
        "backups": [_body(each, last) for each in found.backups],
        "incomplete": [_body(each, last) for each in found.incomplete],
        "unreadable": found.gap_messages,
        "unread": [
            {
                "repository": each.repository,
                "instance": each.instance,
                "trouble": each.failure_kind.name.lower().replace("_", "-"),
            }
            for each in found.gaps
        ],
        "notes": notes,
    }


def _body(backup: Backup, last: frozenset[str]) -> BackupBody:
    stored, manifest = backup.stored, None
    if backup.manifest is not None:
        told: dict[str, Any] = {**backup.manifest.to_json(), "length": backup.manifest.size}
        keys = (key for key in ManifestBody.__annotations__ if key in told)
        manifest = cast(ManifestBody, {key: told[key] for key in keys})
    return {
        "id": backup.id,
        "name": backup.name,
        "instance": backup.instance,
        "at": backup.at,
        "repository": backup.repository,
        "verified": backup.verified,
        "run": backup.run,
        "format": stored.format,
        "requires": list(stored.requires),
        "unsupported": backup.unsupported,
        "complete": stored.complete,
        "damaged": stored.damaged,
        "last_of_its_data": backup.id in last,
        "manifest": manifest,
    }


async def find(context: Context) -> BackupListing:
    """Read the repositories of the service, which can take some seconds."""
    view = context.view
    found = await run_in_threadpool(context.find_backups, view.service, "")
    found = found.preferring(partial(_is_in_use, view.service))
    return with_vanished_folders(found, recorded_folders(view.service, view.backup_records))


def _is_in_use(service: ServiceSpec, backup: Backup) -> bool:
    """Return whether its section of svc.yml writes to its repository."""
    sections = ((each.name, each.repository) for _, each in service.backups.values())
    return (backup.name, backup.repository) in sections


@router.get("/backups", responses={200: ok(OwnBackupsBody)})
async def list_backups(context: Current) -> Response:
    """List the backups in all repositories, newest first, whatever svc.yml has today."""
    view = context.view
    found = await find(context)
    context.backup_store.note_shown(context.view, found)
    notes = [
        f"repository {place.repository} has no backup {place.section} of {place.instance} any more,"
        " although one was made. Unless you deleted it, check that no rule of the storage deletes"
        " old files"
        for place in emptied_folders(found, recorded_folders(view.service, view.backup_records))
    ]
    notes += (
        f"repository {each.repository}: {each.instance}: {each.why}"
        for each in missing_last_backups(found, view.service, view.results)
    )
    changed = {
        each.id: paths
        for each in found.backups
        if (paths := secrets_changed_since(view.service, each, view.shortage))
    }
    return as_json({**backups_body(found, notes), "changed_secrets": changed})


@router.get("/backups/{id}", responses=documented(ok(SizedBackupBody), 404, 503))
async def show_backup(context: Current, id: BackupId) -> Response:
    """Show one backup, with its size in bytes."""
    found = await find(context)
    backup = _pick(found, id)
    try:
        size = await run_in_threadpool(context.backup_store.measure, backup)
    except Failed as error:
        why = describe_read_failure(error, backup.repository)
        raise HTTPException(503, f"{backup.repository} cannot be read: {why}") from None
    body = _body(backup, found.ids_of_last_copies())
    sizes = {"size": size.data or 0, "stored": size.stored or 0}
    return as_json({**body, **sizes, "measured": size.stored is not None})


@router.delete(
    "/backups/{id}", responses=commanded("Deleted", "Backup 00853ee9 of db-0 was deleted.", 404)
)
async def delete_backup(context: Current, id: BackupId, last: Last = None) -> Response:
    """Delete a backup from its repository, also an incomplete or damaged one. This cannot be
    undone. Refused while an instance is restored from it."""
    store = context.backup_store
    async with store.deleting[context.view.service.name]:
        service = context.view.service
        found = (await find(context)).preferring(lambda each: not _is_in_use(service, each))
        backup = _pick(found, id)
        stored = await _journal(
            context,
            cmd.DeleteBackup(id, backup.instance, last=last or "", found=found),
            f"Backup {id} was not deleted, because the scheduler could not store the command in"
            " time. The journal may show it later. Repeat the command when ZooKeeper is available.",
        )
        if stored.status != 200:
            return as_json(stored.body, stored.status)
        try:
            left = await run_in_threadpool(store.remove, backup)
        except Failed as error:
            why = f"Backup {id} was not deleted: {describe_read_failure(error, backup.repository)}."
            await _journal(context, cmd.DeleteBackup(id, failure=why), why)
            raise HTTPException(409, why) from None
    room = f" Its room becomes free with the next deletion in its folder: {left}." if left else ""
    if backup.stored.is_receipt:
        room = " Its data stays in the tool folder until the service's backup tool expires it."
    copies = [each.repository for each in found.backups if each.id == id and each is not backup]
    where = f" from {backup.repository}. Its copy in {', '.join(copies)} stays" if copies else ""
    return as_json({"message": f"Backup {id} of {backup.instance} was deleted{where}.{room}"})


async def _journal(context: Context, command: cmd.DeleteBackup, unanswered: str) -> Answer:
    try:
        return await context.ask(command)
    except Unanswered:  # its own words say that the command is carried out later
        raise Unanswered(unanswered) from None


def _pick(found: BackupListing, id: str) -> Backup:
    backup = found.find_by_id(id)
    if backup is None:
        raise HTTPException(404, unlisted_backup_message(found, id))
    return backup
