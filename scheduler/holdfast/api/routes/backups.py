"""Routes that list, show, restore, verify and delete backups."""

import time
from dataclasses import asdict, replace
from typing import Annotated

from fastapi import HTTPException, Query, Response
from starlette.concurrency import run_in_threadpool
from typing_extensions import TypedDict

from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Answer, Context, Current, Unanswered
from holdfast.api.server.parameters import Force, in_path
from holdfast.backup.choice import (
    CannotRestore,
    backups_of_all,
    check_disk,
    check_time,
    of_other_runs,
    parse_time,
)
from holdfast.backup.restic import Backup, Found, Unavailable, measure, remove
from holdfast.core import events as ev
from holdfast.mesos.inventory import NoInventory
from holdfast.service.model import BackupSpec, PodSpec, ServiceSpec

router = new_router("backups")


class BackupBody(TypedDict):
    """`name` is the name in `backups` of svc.yml. `at` is its start, in seconds since the epoch.
    `verified` tells whether it could be restored on trial, null if nobody has tried. `run` is the
    same for the backups of all instances that one run of the plan has made. A reader must know its
    `format` (null if its mark is damaged) and the features that it `requires`. `unsupported` says
    why this scheduler cannot restore it, and is empty if it can.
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


class SizedBackupBody(BackupBody):
    """`size` are the bytes of the data, `stored` those that the backup has in the repository;
    blocks that other backups have, too, count for each.
    """

    size: Annotated[int, Example(52428800)]
    stored: Annotated[int, Example(10485760)]


class BackupsBody(TypedDict):
    """`unreadable` has the repositories that cannot be read, each with the reason."""

    backups: list[BackupBody]
    unreadable: Annotated[dict[str, str], Example({"second": "wrong password or no key found"})]


BackupId = Annotated[str, in_path("A backup from `/v1/backups`.", "00853ee9")]
Last = Annotated[
    str | None,
    Query(description="The pod instance. Required to delete the last good backup of its data."),
]
All = Annotated[
    str | None,
    Query(
        description="The pod type, to restore all its instances at once. Required if they hold"
        " copies of each other's data (`min-serving-copies`), and only then allowed."
    ),
]
PointInTime = Annotated[
    str | None,
    Query(
        alias="time",
        description="Return to this time after the backup, in ISO 8601; UTC unless it says"
        " otherwise. Default: the time of the backup.",
        examples=["2026-11-24T07:30:00Z"],
    ),
]


@router.get("/backups", responses={200: ok(BackupsBody)})
async def list_backups(context: Current) -> Response:
    """List the complete backups in all repositories, newest first.

    `unreadable` names the repositories that cannot be read, with the reason.
    """
    found = await _find(context)
    return as_json({"backups": found.backups, "unreadable": found.unreadable})


@router.post(
    "/backups/{id}/restore",
    responses=commanded(
        "Stored; it will happen", "db-0 is being restored from backup 00853ee9.", 400, 404
    ),
)
async def restore(
    context: Current,
    id: BackupId,
    point_in_time: PointInTime = None,
    all: All = None,
    force: Force = False,
) -> Response:
    """Restore the data of a pod instance from a backup.

    The instance starts with new volumes. Its current ones are kept, and `POST
    /v1/volumes/{id}/restore` returns to them. Refused if more than `max-unavailable` instances
    would be down, if the `disruption-check` of the pod does not allow it, or if the agents
    lack the disk for the new volumes; `force` ignores these. With `all` every instance of the
    type stops. Each is restored from its own backup of the same run, or else its last one
    before; if one backs up for all (`member`), the first is restored, and the others get their
    data from it.
    """
    found = await _find(context)
    backup = pick_supported(found, id)
    pod, spec = _must_fit(context.view.service, backup)
    command = ev.RestorePod(backup.instance, backup.name, backup.id, force=force)
    if all != (pod.type if pod.min_serving_copies is not None else None):
        raise HTTPException(409, _all_or_one(pod, backup))
    notes = []
    try:
        if all is not None:
            command = replace(command, target=f"{all}-0", all=all, instance=backup.instance)
            if not pod.first_fills_others(backup.name):
                own = backups_of_all(pod, backup, found)
                command = replace(command, own={name: own[name].id for name in own})
                notes = of_other_runs(backup, own.values())
        if point_in_time:
            wanted = parse_time(point_in_time)
            check_time(spec, backup, wanted, found.backups, time.time())
            command = replace(command, time=wanted.isoformat())
        if not force:
            check_disk(
                pod, pod.count if all else 1, await run_in_threadpool(context.ask_master, ())
            )
    except CannotRestore as error:
        raise HTTPException(409, f"{error}. Nothing was changed.") from None
    except NoInventory as problem:
        notes.append(f"It is not known whether the agents have room: {problem}")
    answer = await context.ask(command)
    if notes and answer.status == 200:
        return as_json({"message": ". ".join((answer.body["message"].rstrip("."), *notes)) + "."})
    return as_json(answer.body, answer.status)


@router.get("/backups/{id}", responses=documented(ok(SizedBackupBody), 404, 503))
async def show_backup(context: Current, id: BackupId) -> Response:
    """Show one backup, with its size in bytes."""
    service = context.view.service
    found = await _find(context)
    backup = pick(found, id)
    try:
        size = await run_in_threadpool(measure, found, service.name, backup)
    except Unavailable as error:
        raise HTTPException(503, f"{backup.repository} cannot be read: {error}") from None
    return as_json({**asdict(backup), "size": size.data, "stored": size.stored})


@router.post(
    "/backups/{id}/verify",
    responses=commanded("Stored; it will happen", "db-0 restores backup 00853ee9 on trial", 404),
)
async def verify_backup(context: Current, id: BackupId) -> Response:
    """Restore a backup on trial, beside the data of its pod instance.

    The plan `verify-NAME` shows the progress, and `/v1/backups` the result.
    """
    backup = pick_supported(await _find(context), id)
    command = ev.VerifyBackup(backup.instance, backup.name, backup.id)
    return await context.execute(command)


async def _journal(context: Context, command: ev.DeleteBackup, unanswered: str) -> Answer:
    try:
        return await context.ask(command)
    except Unanswered:  # its own words say that the command is carried out later
        raise Unanswered(unanswered) from None


@router.delete(
    "/backups/{id}", responses=commanded("Deleted", "Backup 00853ee9 of db-0 was deleted.", 404)
)
async def delete_backup(context: Current, id: BackupId, last: Last = None) -> Response:
    """Delete a backup from its repository. This cannot be undone."""
    service = context.view.service
    found = await _find(context)
    backup = pick(found, id)
    if last != backup.instance and is_last_good(service, backup, found):
        raise HTTPException(
            409,
            f"{id} is the last good backup of {backup.instance}. Nothing was deleted. To delete"
            f" it all the same, type `holdfast backup delete {id} --yes-last"
            f" {backup.instance}` (over HTTP: ?last={backup.instance}).",
        )
    stored = await _journal(
        context,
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
        await _journal(context, ev.DeleteBackup(id, failure=why), why)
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


async def _find(context: Context) -> Found:
    """Read the repositories, which can take some seconds."""
    return await run_in_threadpool(context.find_backups, context.view.service, "")


def _all_or_one(pod: PodSpec, backup: Backup) -> str:
    """Return why the instances must be restored together, or one by one."""
    if pod.min_serving_copies is None:
        return (
            f"Each instance of {pod.type} has data of its own, so each is restored alone. Nothing"
            " was changed. Repeat the command without `all`."
        )
    return (
        f"Instances of {pod.type} hold copies of each other's data (min-serving-copies), so they"
        f" can only go back together. Nothing was changed. To restore all {pod.count}, type"
        f" `holdfast restore {backup.id} --yes-all {pod.type}` (over HTTP: ?all={pod.type}). To"
        f" fill {backup.instance} from the others, type `holdfast pod replace {backup.instance}`."
    )


def pick(found: Found, id: str) -> Backup:
    """Return the backup with that id. Raises HTTPException without one."""
    for backup in found.backups:
        if backup.id == id:
            return backup
    told = [f" {name} cannot be read: {why}." for name, why in found.unreadable.items()]
    text = f"There is no backup {id}. `holdfast backup list` shows all.{''.join(told)}"
    raise HTTPException(404, text)


def pick_supported(found: Found, id: str) -> Backup:
    """Return the backup with that id. Raises HTTPException unless this release can read it."""
    backup = pick(found, id)
    if backup.unsupported:
        raise HTTPException(409, f"Nothing was changed: {backup.unsupported}.")
    return backup


def _must_fit(service: ServiceSpec, backup: Backup) -> tuple[PodSpec, BackupSpec]:
    """Return the pod that the backup is of, and how it is restored.

    Raises HTTPException if svc.yml does not define that.
    """
    wanted = {f"{pod.type}-{index}": pod for pod, index in service.instances()}
    pod = wanted.get(backup.instance)
    if pod is None:
        raise HTTPException(
            409,
            f"Backup {backup.id} belongs to {backup.instance}, and svc.yml has no such instance."
            " Nothing was changed.",
        )
    known = (task.backup for task in pod.tasks if task.backup is not None)
    made_by = (backup.name, backup.repository)
    spec = next((each for each in known if (each.name, each.repository) == made_by), None)
    if spec is None:
        raise HTTPException(
            409,
            f"Backup {backup.id} was made by `backups.{backup.name}` in the repository"
            f" {backup.repository}. svc.yml no longer has this section, so it is not known how to"
            " restore the data. Nothing was changed. Add the section, then repeat the command.",
        )
    return pod, spec
