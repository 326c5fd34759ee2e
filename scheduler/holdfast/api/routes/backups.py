"""Routes that restore and verify backups."""

import time
from dataclasses import replace
from typing import Annotated

from fastapi import HTTPException, Query, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api.answers import as_json, commanded, new_router
from holdfast.api.context import Current
from holdfast.api.routes.backup_list import BackupId, find
from holdfast.api.server.parameters import Force
from holdfast.backup.choice import (
    CannotRestore,
    backups_of_all,
    check_disk,
    check_time,
    of_other_runs,
    parse_time,
)
from holdfast.core import events as ev
from holdfast.core.backups.deletion import not_listed
from holdfast.core.records.catalog import Backup, Found
from holdfast.mesos.inventory import NoInventory
from holdfast.service.model import BackupSpec, PodSpec, ServiceSpec

router = new_router("backups")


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
    found = await find(context)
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


@router.post(
    "/backups/{id}/verify",
    responses=commanded("Stored; it will happen", "db-0 restores backup 00853ee9 on trial", 404),
)
async def verify_backup(context: Current, id: BackupId) -> Response:
    """Restore a backup on trial, beside the data of its pod instance.

    The plan `verify-NAME` shows the progress, and `/v1/backups` the result.
    """
    backup = pick_supported(await find(context), id)
    command = ev.VerifyBackup(backup.instance, backup.name, backup.id)
    return await context.execute(command)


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
    raise HTTPException(404, not_listed(found, id))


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
