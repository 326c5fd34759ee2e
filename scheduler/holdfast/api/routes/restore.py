"""The routes for the restore of a backup. They fetch the facts; the core decides."""

import asyncio
import time
from typing import Annotated

from fastapi import Query, Request, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api.answers import as_json, commanded, new_router
from holdfast.api.context import Context, Current, Unanswered, answered
from holdfast.api.routes.backup_list import BackupId, find
from holdfast.api.server.parameters import Force
from holdfast.core import operator_commands as cmd
from holdfast.core.records.catalog import BackupListing
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.room import Room

router = new_router("backups")

DECIDE_SECONDS = 22.0
"""So long after the request it is refused. The command line of every release waits 30 s."""

LEAST_SECONDS = 4.0
"""The time that the core has after a slow listing."""

STORE_SECONDS = 4.0
"""The time for its answer after that."""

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
        description="Return to this time after the end of the backup, in ISO 8601; UTC unless it"
        " says otherwise. `latest` is all that the service has archived. Default: the time of the"
        " backup.",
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
    request: Request,
    id: BackupId,
    point_in_time: PointInTime = None,
    all: All = None,
    force: Force = False,
) -> Response:
    """Restore the data of a pod instance from a backup.

    The instance starts with new volumes. Its current ones are kept, and `POST
    /v1/volumes/{id}/restore` returns to them. With `all` every instance of the type stops, and
    gets its own backup of the same run, or its data from the first if one backed up for all.

    Before anything stops, the backup is checked on the agent, there must be room for the new
    volumes, and `max-unavailable` and the `disruption-check` must allow it; `force` skips these.
    If that takes more than about 20 s, the answer is 409 with the key `waits_for`. Then nothing is
    restored until you repeat the request, which continues with the same check.
    """
    began = time.monotonic()
    found, room = await asyncio.gather(_listing(context, id), _room(context, force))
    if await request.is_disconnected():
        raise Unanswered("Nothing was changed, because the client has stopped waiting.")
    left = max(LEAST_SECONDS, DECIDE_SECONDS - (time.monotonic() - began))
    command = cmd.RestorePod(
        id, found, room, force, all or "", point_in_time or "", until=context.view.taken_at + left
    )
    try:
        answer = await answered(context.send(command), f"restore {id}", left + STORE_SECONDS)
    except Unanswered:  # its own words say that the command is carried out later
        raise Unanswered(
            f"The scheduler has not answered `restore {id}`: it is stopping, or ZooKeeper is"
            " unavailable. It may have accepted the command, and then restores the backup when it"
            " can store that. Check `holdfast plan show recovery` before you repeat the command."
        ) from None
    return as_json(answer.body, answer.status)


@router.post(
    "/backups/{id}/times",
    responses=commanded("The times", "Backup 00853ee9 has the data of 2026-11-24T02:17:09Z", 404),
)
async def restore_times(context: Current, id: BackupId) -> Response:
    """Ask the service to which times a backup can be restored.

    This runs the check on the agent, and stops nothing. Repeat a request that gets `waits_for`.
    """
    command = cmd.AskRestoreTimes(id, await find(context), context.view.taken_at + LEAST_SECONDS)
    answer = await answered(context.send(command), f"backup times {id}", DECIDE_SECONDS)
    return as_json(answer.body, answer.status)


async def _listing(context: Context, id: str) -> BackupListing:
    shown = context.backup_store.take_shown(context.view, id)
    return shown if shown is not None else await find(context)


async def _room(context: Context, force: bool) -> Room:
    if force:
        return Room(unknown="it is not asked for a restore that is forced")
    try:
        return (await run_in_threadpool(context.ask_master, ())).room
    except NoInventory as problem:
        return Room(unknown=str(problem))
