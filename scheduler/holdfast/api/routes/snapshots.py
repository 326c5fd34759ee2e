"""Routes that take and list the snapshots of replicated volumes."""

from collections.abc import Iterator
from enum import StrEnum
from typing import Annotated, NotRequired, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.api.answers import Example, Unknown, as_json, documented, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.pod_bodies import instance_names
from holdfast.api.routes.volume_list import volumes_body
from holdfast.api.server.parameters import in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.records.kept_volume_kind import has_local_volumes
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.changes import snapshot_timestamp
from holdfast.core.replicated.returning import ids_of_staying_volumes
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index, type_of

router = new_router("volumes")


class SnapshotState(StrEnum):
    """TAKEN: the storage has shown it."""

    ORDERED = "ordered"
    TAKEN = "taken"
    TO_BE_DESTROYED = "to-be-destroyed"


class SnapshotBody(TypedDict):
    """`state` is `ordered` until the storage has shown the snapshot, then `taken`, or
    `to-be-destroyed`. It was taken `at` that time, in seconds since the epoch, when its volume had
    that `size` in MB. `reason` says why an order is not carried out, if that is known.
    `stays` are the volumes of its instance that a restore of it does not return.
    """

    id: Annotated[str, Example("e19fd42d8f5b49b0@before-upgrade")]
    volume: Annotated[str, Example("e19fd42d8f5b49b0")]
    name: Annotated[str, Example("before-upgrade")]
    state: Annotated[str, Example("taken")]
    pod: Annotated[str, Example("hello-0")]
    path: Annotated[str, Example("data")]
    at: Annotated[float | None, Example(1700000000.0)]
    size: Annotated[float | None, Example(512.0)]
    reason: Annotated[str | None, Example("")]
    stays: NotRequired[list[str]]


class SnapshotsBody(TypedDict):
    """The oldest snapshot of a volume comes first. `doubts` names each storage that does not
    answer: its snapshots are listed as they were last seen, or not at all."""

    snapshots: list[SnapshotBody]
    doubts: Annotated[list[str], Example([])]


class OrderedSnapshotsBody(TypedDict):
    """`snapshots` are their ids. Each exists only once `/v1/volumes/snapshots` calls it `taken`.
    `skipped` are the instances that get none, because they still have local volumes."""

    message: Annotated[str, Example("taking e19fd42d8f5b49b0@before-upgrade")]
    snapshots: Annotated[list[str], Example(["e19fd42d8f5b49b0@before-upgrade"])]
    skipped: NotRequired[list[str]]


_TARGET = "A replicated volume, a pod instance, or a pod type for all its instances."
Target = Annotated[str, in_path(_TARGET, "hello-0")]
Of = Annotated[str | None, Query(description=f"{_TARGET} Default: all.")]
Name = Annotated[
    str | None,
    Query(description="Up to 63 letters, digits and `_.-`. Default: `manual-` and the time."),
]


@router.get("/volumes/snapshots", responses=documented(ok(SnapshotsBody), 404, 409))
async def list_snapshots(context: Current, of: Of = None) -> Response:
    """List the snapshots of replicated volumes, also those of retired ones."""
    view = context.view
    volumes = _named(view, of)
    away = (
        view.replicas.why_unavailable(name) for name in sorted({each.storage for each in volumes})
    )
    body: SnapshotsBody = {
        "snapshots": [each for volume in volumes for each in _snapshots(view, volume)],
        "doubts": [why for why in away if why],
    }
    return as_json(body)


@router.post(
    "/volumes/{id:path}/snapshot",
    responses=documented(ok(OrderedSnapshotsBody, "Stored; it will be done"), 400, 404, 409, 503),
)
async def take_snapshot(context: Current, id: Target, name: Name = None) -> Response:
    """Take a snapshot of replicated volumes while they are in use. It is as after a power cut."""
    view = context.view
    volumes = [each for each in _named(view, id) if each.left is None or each.id == id]
    if not volumes:
        raise HTTPException(409, f"{id} uses no replicated volume now. Nothing was changed.")
    name = f"manual-{snapshot_timestamp(view.taken_at)}" if name is None else name
    if not name:
        raise HTTPException(400, "The name of the snapshot is empty. Nothing was changed.")
    answer = await context.ask(cmd.SnapshotVolume(id, name=name))
    if answer.status != 200:
        return as_json({"message": answer.body["message"]}, answer.status)
    ids = [f"{each.id}@{name}" for each in volumes]
    body: OrderedSnapshotsBody = {"message": str(answer.body["message"]), "snapshots": ids}
    local = (pod.name for pod in view.pods.values() if pod.type == id and has_local_volumes(pod))
    if skipped := sorted(local, key=type_and_index):
        body["skipped"] = skipped
        body["message"] += f". NONE is taken of the local volumes of {', '.join(skipped)}"
    return as_json(body)


def latest_snapshots(view: View) -> Iterator[tuple[float, ReplicatedVolume]]:
    """Yield the volumes in use that have snapshots, each after the time of its latest one."""
    for volume in view.replicas.volumes.values():
        if volume.left is None and (image := view.replicas.image_of(volume)) and image.snapshots:
            yield max(each.at for each in image.snapshots), volume


def _named(view: View, target: str | None) -> list[ReplicatedVolume]:
    """Return the volumes of an id, an instance or a pod type. Raises HTTPException."""
    volumes = view.replicas.volumes.values()
    found = [each for each in volumes if target in (None, each.id, each.pod, type_of(each.pod))]
    if found or target is None:
        return sorted(found, key=lambda each: (*type_and_index(each.pod), each.path, each.epoch))
    known = {*instance_names(view), *(spec.type for spec in view.service.pods)}
    known.update(each["id"] for each in volumes_body(view, view.taken_at))
    if target not in known:
        raise Unknown("volume, pod instance or pod type", target, known)
    raise HTTPException(
        409,
        f"Only the service's replicated volumes have snapshots, and {target} names none. Nothing"
        " was changed. `holdfast backup now` saves local volumes.",
    )


def _snapshots(view: View, volume: ReplicatedVolume) -> Iterator[SnapshotBody]:
    image, trouble = view.replicas.image_of(volume), view.replicas.failures.get(volume.id)
    why = view.replicas.why_unavailable(volume.storage) or (trouble.text if trouble else None)
    there = sorted(image.snapshots if image else (), key=lambda each: (each.at, each.name))
    has_several = volume.pod in view.pods and len(view.pods[volume.pod].replicated_volume_ids) > 1

    def body(name: str, state: SnapshotState) -> SnapshotBody:
        return {
            "id": f"{volume.id}@{name}",
            "volume": volume.id,
            "name": name,
            "state": state.value,
            "pod": volume.pod,
            "path": volume.path,
            "at": None,
            "size": None,
            "reason": None if state is SnapshotState.TAKEN else why,
        }

    for each in there:
        goes = volume.destroy or each.name in volume.drop
        state = SnapshotState.TO_BE_DESTROYED if goes else SnapshotState.TAKEN
        found: SnapshotBody = {**body(each.name, state), "at": each.at, "size": float(each.size_mb)}
        if has_several:
            found["stays"] = ids_of_staying_volumes(view.replicas, volume, each.name)
        yield found
    taken = {each.name for each in there}
    yield from (body(name, SnapshotState.ORDERED) for name in volume.take if name not in taken)
