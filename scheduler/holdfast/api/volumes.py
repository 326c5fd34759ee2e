"""Lists the volumes of the service, and other resources reserved for it."""

from collections import defaultdict
from collections.abc import Iterator
from enum import StrEnum

from holdfast.api.shapes import OwnerBody, QuarantinedBody, VolumeBody
from holdfast.core.records.pods import Reservation
from holdfast.core.view import View


class VolumeState(StrEnum):
    """The state of a volume; the last is set only by an operator's command.

    QUARANTINED: created by this service, but not in the records. FOREIGN: created by others.
    """

    IN_USE = "in-use"
    RETIRED = "retired"
    QUARANTINED = "quarantined"
    FOREIGN = "foreign"
    TO_BE_DESTROYED = "to-be-destroyed"


def volumes_body(view: View, now: float) -> list[VolumeBody]:
    """Return volumes in use first, then kept ones. `now` is in seconds since the epoch."""
    return list(_volumes(view, now))


def _volumes(view: View, now: float) -> Iterator[VolumeBody]:
    for pod in view.pods.values():
        yield from _held(view, pod.reservation, VolumeState.IN_USE, pod.name, None, None, now)
    groups = defaultdict(list)
    for left in view.retired.values():
        groups[left.group].append(left.pod)
    for left in view.retired.values():
        together = groups[left.group] if left.group is not None else []
        for held in _held(
            view, left.reservation, VolumeState.RETIRED, left.pod, left.reason.text, left.at, now
        ):
            if len(together) > 1:
                held["together"] = together
            yield held
    for item in view.quarantined.values():
        if item.kind == "volume":
            state = VolumeState.FOREIGN if item.owner else VolumeState.QUARANTINED
            body: VolumeBody = {
                "id": item.id,
                "state": state.value,
                "pod": item.labels.get("pod"),
                "agent": item.hostname,
                "path": None,
                "size": item.size,
                "used": None,
                "disk": None,
                "reason": f"it belongs to {item.owner}"
                if item.owner
                else "it is not in the records",
                "since": item.since,
                "age": now - item.since,
            }
            if item.owner:
                body["owner"] = item.owner
            yield _ordered(view, body, now)


def _held(
    view: View,
    held: Reservation | None,
    state: VolumeState,
    pod: str,
    reason: str | None,
    since: float | None,
    now: float,
) -> Iterator[VolumeBody]:
    if held is None:
        return
    for volume in held.volumes:
        use = view.used.get(volume.id)
        body: VolumeBody = {
            "id": volume.id,
            "state": state.value,
            "pod": pod,
            "agent": held.hostname,
            "path": volume.path,
            "size": volume.size_mb,
            "used": use.used if use else None,
            "disk": {"size": use.disk, "free": use.free} if use else None,
            "reason": reason,
            "since": since,
            "age": None if since is None else now - since,
        }
        yield _ordered(view, body, now)


def _ordered(view: View, body: VolumeBody, now: float) -> VolumeBody:
    """Return the volume, with a mark if an operator ordered its destruction."""
    intent = view.intents.get(body["id"])
    if intent is None:
        return body
    return {
        **body,
        "state": VolumeState.TO_BE_DESTROYED.value,
        "since": intent.at,
        "age": now - intent.at,
    }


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
