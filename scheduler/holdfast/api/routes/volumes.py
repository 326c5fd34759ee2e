"""Routes for the volumes of the service, and for other resources that are reserved for it."""

import asyncio
import time
from typing import Annotated, NotRequired, TypedDict

import structlog
from fastapi import HTTPException, Query, Response

from holdfast.api.answers import (
    Example,
    as_json,
    commanded,
    documented,
    look_up,
    need,
    new_router,
    ok,
    said,
)
from holdfast.api.context import Context, Current
from holdfast.api.routes.volume_bodies import (
    VolumeBody,
    VolumeState,
)
from holdfast.api.routes.volume_list import volumes_body
from holdfast.api.server.paging import (
    Instances,
    Page,
    Paged,
    counted,
)
from holdfast.api.server.parameters import Force, in_path, required_number
from holdfast.core import operator_commands as cmd
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.pods import Retired
from holdfast.core.records.retired_contents import describe_retired_volume
from holdfast.core.view import View
from holdfast.inputs.units import MEGABYTES
from holdfast.mesos.inventory import NoInventory

router = new_router("volumes")

log = structlog.get_logger("holdfast")


class OwnerBody(TypedDict, total=False):
    """The owner of a resource, from its labels."""

    owner: str


class QuarantinedBody(TypedDict):
    """`size` is in MB for disk and memory, a number for CPUs and ports. `owner` is present if
    another service owns it, according to its labels.
    """

    id: Annotated[str, Example("c0a1/cpus@5d8b-S3")]
    kind: Annotated[str, Example("cpus")]
    size: Annotated[float, Example(0.5)]
    agent: Annotated[str, Example("10.0.0.9")]
    labels: Annotated[dict[str, str], Example({})]
    owner: NotRequired[str]
    since: Annotated[float, Example(1700000000.0)]
    age: Annotated[float, Example(60.0)]


class RetiredBody(TypedDict):
    """A reservation that its pod instance has left; `since` is in seconds since the epoch."""

    reservation: Annotated[str, Example("3f0c5a0e7d1b4c6f")]
    pod: Annotated[str, Example("hello-1")]
    agent: Annotated[str, Example("10.0.0.9")]
    volumes: Annotated[list[str], Example(["7d1b4c6f3f0c5a0e"])]
    reason: Annotated[str, Example("replaced by the operator")]
    since: Annotated[float, Example(1700000000.0)]


MAX_MB = 10**9

SHRED_SECONDS = 22.0
"""So long a request waits for a key to leave the repository. The command line waits 30 s."""

_HISTORY = {"e19fd42d8f5b49b0": [[1700000000, 460.5], [1700000300, 470.0]]}

VolumeId = Annotated[str, in_path("A volume from `/v1/volumes`.", "e19fd42d8f5b49b0")]
VolumeOrSnapshot = Annotated[
    str,
    in_path(
        "A volume from `/v1/volumes`, or a snapshot from `/v1/volumes/snapshots`.",
        "e19fd42d8f5b49b0",
    ),
]
ResizedName = Annotated[
    str, in_path("A volume in use, a pod instance, or a pod type for all its instances.", "hello-0")
]
RetiredName = Annotated[
    str,
    in_path("A reservation, a volume on it, or the pod instance that used it.", "7d1b4c6f3f0c5a0e"),
]
ForeignOwner = Annotated[
    str | None,
    Query(
        description="The owner, as in `owner` of the item. Required to destroy what belongs to"
        " another service."
    ),
]
Megabytes = Annotated[
    str | None,
    Query(
        description="The new size in MB, or with a unit as in 10GB. Required.", examples=["2000"]
    ),
]
VolumePath = Annotated[
    str | None, Query(description="The `path` of the volume, if an instance has several.")
]


def _megabytes(size: str | None) -> int:
    return required_number("size (in MB)", MEGABYTES.bare(size or ""), MAX_MB)


def _volume(context: Context, id: str, or_snapshot: bool = False) -> VolumeBody:
    """Return the volume with that id, or the one with the snapshot `ID@NAME`. Raises Unknown."""
    known = {each["id"]: each for each in volumes_body(context.view, time.time())}
    own = id.partition("@")[0]
    return look_up(
        "volume", own if or_snapshot and "replicated" in known.get(own, ()) else id, known
    )


@router.get("/volumes", responses=documented(ok(list[VolumeBody]), 400))
async def list_volumes(context: Current, page: Paged) -> Response:
    """List all volumes, local and replicated: in use, being copied to, kept after their pod
    instance left them, or quarantined."""
    return await context.computed(lambda: _page_of_volumes(context.view, page))


def _page_of_volumes(view: View, page: Page) -> Response:
    def rank(each: VolumeBody) -> tuple[bool, float]:
        return each["state"] == VolumeState.IN_USE, -(each["used"] or 0) / (each["size"] or 1)

    found = [
        each
        for each in volumes_body(view, time.time())
        if page.admits([each["pod"]], each["id"], each["state"], each["agent"], each["path"])
    ]
    return counted(page.first_by(rank, found), len(found))


@router.get(
    "/volumes/history",
    responses={200: ok(Annotated[dict[str, list[list[float]]], Example(_HISTORY)])},
)
async def show_history(context: Current, instance: Instances = None) -> Response:
    """Show the use of each volume in the last 6 hours: pairs of seconds since the epoch and MB.

    They are 5 minutes apart, and begin with the start of this scheduler.
    """
    view = context.view
    if instance:
        pods = (view.pods[name] for name in instance if name in view.pods)
        ids = {volume.id for pod in pods for volume in volumes_of(view, pod)}
        known = view.evidence.volumes
        return as_json(
            {
                id_: tuple(known[id_].history.used_mb_over_time())
                for id_ in sorted(ids)
                if id_ in known
            }
        )
    return await context.computed(lambda: as_json(view.volume_use_history))


@router.get("/volumes/{id:path}", responses=documented(ok(VolumeBody), 404))
async def show_volume(context: Current, id: VolumeId) -> Response:
    """Show one volume, as in `/v1/volumes`."""
    return as_json(_volume(context, id))


@router.delete(
    "/volumes/{id:path}",
    responses=commanded(
        "Stored; the volume is destroyed when its agent offers it",
        "volume e19fd42d8f5b49b0 will be destroyed when its agent offers it",
        404,
    ),
)
async def destroy_volume(
    context: Current, id: VolumeOrSnapshot, owner: ForeignOwner = None
) -> Response:
    """Destroy a volume that no pod instance uses, with its data and snapshots; or one snapshot.

    A volume that belongs to another service also needs its name in `owner`.
    """
    if "replicated" not in _volume(context, id, or_snapshot=True):  # its claim tells who uses it
        await refuse_held(context, id)
    return await context.execute(cmd.DestroyVolume(id, owner or None))


@router.post(
    "/volumes/{id:path}/shred",
    responses=commanded(
        "The key is destroyed; the volume is when its agent offers it",
        "the key of volume e19fd42d8f5b49b0 is destroyed in ZooKeeper",
        404,
    ),
)
async def shred_volume(context: Current, id: VolumeId) -> Response:
    """Destroy the key of an encrypted volume that no pod instance uses, and then the volume.

    It needs no agent, and works for a volume that was forgotten, too. 409 for a plain volume, for
    a key that is derived from a secret, and while a copy of the key is not removed yet.
    """
    key = context.view.shortage.keys.known.get(id)
    if key is None:
        _volume(context, id)
    await refuse_held(context, id, needs_master=key is not None and not key.shredded)
    answer = await context.ask(cmd.DestroyVolume(id, shred=True))
    deadline = time.monotonic() + SHRED_SECONDS
    while "waits_for" in answer.body and time.monotonic() < deadline:
        await asyncio.sleep(0.2)
        if not context.view.shortage.keys.known[id].copying:
            answer = await context.ask(cmd.DestroyVolume(id, shred=True))
    return as_json({"message": answer.body["message"]}, answer.status)


@router.post(
    "/volumes/{id:path}/restore",
    responses=commanded(
        "Stored; the instance starts with it",
        "hello-0 starts on volume e19fd42d8f5b49b0 as soon as agent 10.0.0.7 offers it",
        400,
        404,
    ),
)
async def restore_volume(context: Current, id: VolumeOrSnapshot, force: Force = False) -> Response:
    """Give a kept volume back to its pod instance, in place of the current one.

    The current volume is kept, too. A running instance is stopped only when the agent has
    offered the volume. Refused if more than `max-unavailable` instances would be down, or if
    the disruption check of the pod does not allow it, unless `force` is true.

    For a snapshot, the instance gets a new volume with that data. For a duplicate, its host
    becomes the recorded one.
    """
    _volume(context, id, or_snapshot=True)
    return await context.execute(cmd.RestoreVolume(id, force=force))


_GROWN = commanded(
    "Stored; each instance restarts when its agent has the room",
    "volume data of hello-0 grows to 2000 MB with its data",
    400,
    404,
)


@router.post("/volumes/{id:path}/grow", responses=_GROWN)
async def grow_volume(
    context: Current, id: ResizedName, size: Megabytes = None, path: VolumePath = None
) -> Response:
    """Make volumes larger, where they are and with their data.

    The instances restart one after the other, as `max-unavailable` allows. Instances that are
    replaced or added later get at least this size, too. Replicated volumes grow without a restart.
    """
    return await context.execute(cmd.GrowVolume(id, _megabytes(size), path or ""))


@router.post(
    "/volumes/{id:path}/shrink",
    responses={
        **_GROWN,
        200: said(
            "Stored; each instance restarts",
            "volume data of hello-0 shrinks to 500 MB when the instance restarts",
        ),
    },
)
async def shrink_volume(
    context: Current, id: ResizedName, size: Megabytes = None, path: VolumePath = None
) -> Response:
    """Make volumes smaller, where they are and with their data.

    Refused if more than 80 % of the new size are in use, if that is not known, or if `svc.yml`
    asks for more.
    """
    return await context.execute(cmd.ShrinkVolume(id, _megabytes(size), path or ""))


@router.get("/quarantine", responses={200: ok(list[QuarantinedBody])})
async def list_quarantine(context: Current) -> Response:
    """List the resources reserved for the service that no record explains, volumes or
    others.
    """
    return as_json(quarantine_body(context.view, time.time()))


@router.get("/retired", responses={200: ok(list[RetiredBody])})
async def list_retired(context: Current) -> Response:
    """List the reservations that pod instances have left, with or without volumes."""
    return as_json([*map(_retired_body, context.view.retired.values())])


@router.post(
    "/retired/{name}/forget",
    responses=commanded(
        "Stored; nothing is destroyed", "what hello-1 left on 10.0.0.9 is forgotten", 404
    ),
)
async def forget_retired(context: Current, name: RetiredName) -> Response:
    """Forget what was left on a machine that never comes back. Destroys nothing.

    For a quarantined volume: its pod instance starts without it. 409 if a pod instance left
    several reservations, or one of its tasks still runs. A replicated volume that no instance uses
    stays in its storage, and is never used or destroyed by itself.
    """
    left = [_retired_body(one) for one in context.view.retired.values()]
    known = {n for one in left for n in (one["reservation"], one["pod"], *one["volumes"])}
    known |= {item.id for item in context.view.quarantined.values() if item.owner is None}
    known |= {
        each["id"] for each in volumes_body(context.view, time.time()) if "replicated" in each
    }
    need("retired reservation, volume or pod instance", name, known)
    answer = await context.ask(cmd.ForgetVolume(name))
    return as_json({"message": answer.body["message"]}, answer.status)


def _retired_body(left: Retired) -> RetiredBody:
    return {
        "reservation": left.reservation.resource_id,
        "pod": left.pod,
        "agent": left.reservation.hostname,
        "volumes": [volume.id for volume in left.reservation.volumes],
        "reason": describe_retired_volume(left.reason),
        "since": left.at,
    }


async def refuse_held(context: Context, volume_id: str, needs_master: bool = False) -> None:
    """Raise HTTPException if a task or an executor holds a volume that the records call unused.

    The executor of an instance that has left the volume does not count: it is being stopped. While
    the master does not answer, the core decides alone, by the executors in the records.
    These may be wrong: older than what runs, or made by `--rebuild` of release 0.2.0. So an order
    that takes effect without an offer of the volume `needs_master`.
    """
    pods = context.view.pods.values()
    if any(v.id == volume_id for pod in pods if pod.reservation for v in pod.reservation.volumes):
        return  # the core refuses, and names the instance
    targets = (move.target for move in context.view.moves.values() if move.target is not None)
    if any(volume.id == volume_id for target in targets for volume in target.volumes):
        return  # the core refuses, and names the move
    try:
        inventory = await asyncio.to_thread(context.ask_master, ())
    except NoInventory as problem:
        text = f"Mesos does not tell whether volume {volume_id} is in use: {problem}"
        if needs_master:
            raise HTTPException(503, f"{text}. Nothing was changed; repeat the command") from None
        log.warning(text)
        return
    leaving = {
        left.former_record.executor_id
        for left in context.view.retired.values()
        if any(volume.id == volume_id for volume in left.reservation.volumes)
    }
    for holder in inventory.running:
        if volume_id in holder.volumes and holder.id not in leaving:
            raise HTTPException(
                409,
                f"Mesos says that the {holder.kind} {holder.id} on {holder.hostname} uses volume"
                f" {volume_id}. Nothing was changed. `holdfast orphans` shows whose it is; repeat"
                " the command when it has ended",
            )


def owned(owner: str | None) -> OwnerBody:
    """Return the part of a body that names the owner, if another service owns the resource."""
    return {"owner": owner} if owner else {}


def quarantine_body(view: View, now: float) -> list[QuarantinedBody]:
    """Return all resources reserved for the service that no record explains."""
    return [
        {
            "id": item.id,
            "kind": item.kind,
            "size": item.size,
            "agent": item.hostname,
            "labels": dict(item.labels),
            "since": item.since,
            "age": max(0.0, now - item.since),
            **owned(item.owner),
        }
        for item in view.quarantined.values()
    ]
