"""What the API tells of a volume, be it local or replicated."""

from enum import StrEnum
from typing import Annotated, NotRequired, TypedDict

from holdfast.api.answers import (
    Example,
)
from holdfast.api.routes.storage_bodies import ReplicatedBody
from holdfast.core.evidence.volumes import VolumeShortage
from holdfast.core.records.encryption import Encryption
from holdfast.core.view import View

HALF = "half restored"

FRESH_SECONDS = 150.0
"""Volumes are measured once a minute. An older use is shown with its age."""


class InodesBody(TypedDict):
    """The inodes of a file system. They are `short` if that is a condition."""

    total: Annotated[int, Example(3276800)]
    free: Annotated[int, Example(3100000)]
    short: Annotated[bool, Example(False)]


class MeasuredBody(TypedDict):
    """When the files of a volume were counted (`at`), and when its executor should report again
    (`due`), in seconds since the epoch. `fault` is `read-only`, `denied`, `io-error`, `vanished`,
    `no-space` or null."""

    at: Annotated[float | None, Example(1700000000.0)]
    due: Annotated[float, Example(1700000060.0)]
    fault: Annotated[str | None, Example("read-only")]


class DiskBody(TypedDict):
    """The file system that a volume is on, in MB. `free` is left for all volumes on it. Each
    file needs one of its `inodes`; they are null if there is no limit, or it is not known."""

    size: Annotated[float, Example(51200.0)]
    free: Annotated[float, Example(20480.0)]
    inodes: InodesBody | None


class EncryptionBody(TypedDict):
    """`state` is `encrypted` once an executor has read the kernel's policy from the folder, which
    was at `proven` (seconds since the epoch); `unproven` before that, and `shredded` once its key
    is destroyed. `identifier` is the kernel's name of the key. That is derived from `secret`, or
    else one of the scheduler. `key_missing` says why the scheduler cannot hand it out."""

    state: Annotated[str, Example("encrypted")]
    secret: Annotated[str | None, Example("disk-key")]
    identifier: Annotated[str | None, Example("8699c2c53707405da5aba5ae4d8583c0")]
    proven: Annotated[float | None, Example(1700000000.0)]
    key_missing: NotRequired[str]


class StampBody(TypedDict):
    """The stamp that proves which volume a directory is, and how new.

    `state` is `stamped`, `wrong` if the directory has other or older data, or `none`. `reason`
    explains the last two, and why a stamp is no longer written.
    """

    state: Annotated[str, Example("stamped")]
    reason: Annotated[str | None, Example(None)]


class VolumeBody(TypedDict):
    """`size` and `used` are in MB. `used` and `disk` are as last measured by the executor, null if
    that is not known. Only some agents prevent that more than `size` is used. `since` (seconds
    since the epoch) and `age` (seconds) belong to its state. `owner` is present if another service
    owns it, according to its labels. `together` has the instances that left their data with this
    one, and return only together. `half_restored` is present if it has only a part of a backup.
    `used_as_of` is present if `used` is outdated: when it was measured. `half_copy` is present if a
    move has not finished copying to it. `gives_up` says which writes are lost if its instance
    returns to a volume that it has moved from. A `replicated` volume is on no agent: `agent` is
    that of its instance while it is in use, and else empty. Its `owner` is the id of a framework.
    `stays` are the volumes of its instance that a restore of this one does not return.
    `encryption` is absent for a plain volume. `last_copy` is a warning, which is present if no
    instance uses the volume and it may be the last copy of any data. `mounts` are its paths in the
    image of the pod, if it has any. `stamp` is present for a local volume with a record.
    `duplicate_of` is present for a duplicate that can be restored: `in-use` or `retired`.
    """

    id: Annotated[str, Example("e19fd42d8f5b49b0")]
    state: Annotated[str, Example("retired")]
    pod: Annotated[str | None, Example("hello-0")]
    agent: Annotated[str, Example("10.0.0.7")]
    path: Annotated[str | None, Example("data")]
    size: Annotated[float, Example(512.0)]
    used: Annotated[float | None, Example(470.0)]
    disk: DiskBody | None
    measured: NotRequired[MeasuredBody]
    used_as_of: NotRequired[float]
    reason: Annotated[str | None, Example("replaced by the operator")]
    since: Annotated[float | None, Example(1700000000.0)]
    age: Annotated[float | None, Example(3600.0)]
    owner: NotRequired[str]
    mounts: NotRequired[list[str]]
    together: NotRequired[list[str]]
    stays: NotRequired[list[str]]
    half_restored: NotRequired[bool]
    half_copy: NotRequired[bool]
    last_copy: NotRequired[str]
    gives_up: NotRequired[str]
    duplicate_of: NotRequired[str]
    replicated: NotRequired[ReplicatedBody]
    encryption: NotRequired[EncryptionBody]
    stamp: NotRequired[StampBody]


class VolumeState(StrEnum):
    """The state of a volume; the last is set only by an operator's command.

    QUARANTINED: created by this service, but not in the records. FOREIGN: created by others.
    MOVE_TARGET: an instance is being copied to it. Only a replicated volume is CREATING, or MISSING
    in its storage. DUPLICATE: another host than the recorded one offers it.
    """

    CREATING = "creating"
    IN_USE = "in-use"
    MOVE_TARGET = "move-target"
    RETIRED = "retired"
    QUARANTINED = "quarantined"
    DUPLICATE = "duplicate"
    FOREIGN = "foreign"
    MISSING = "missing"
    TO_BE_DESTROYED = "to-be-destroyed"


def add_use(view: View, name: str, body: VolumeBody) -> None:
    """Add the last measurement of a volume of that instance."""
    id_ = body["id"]
    use, known = view.volume_use.get(id_), view.evidence.volumes.get(id_)
    if use is not None:
        body["used"] = use.used
        body["disk"] = {"size": use.disk, "free": use.free, "inodes": inodes_body(view, id_)}
    if known is not None:
        fault = known.fault.kind if known.fault else None
        body["measured"] = {"at": known.counted_at, "due": known.next_report, "fault": fault}
    if (as_of := used_as_of(view, name, id_)) is not None:
        body["used_as_of"] = as_of


def encryption_body(view: View, id_: str, its: Encryption, state: str) -> EncryptionBody:
    """Return how the volume is encrypted; `state` is what its record proves."""
    kept = view.shortage.keys.known.get(id_)
    shredded = kept is not None and kept.is_gone
    body: EncryptionBody = {
        "state": "shredded" if shredded else state,
        "secret": its.secret or None,
        "identifier": its.identifier or None,
        "proven": its.proven,
    }
    if not shredded and (why := view.why_key_missing(id_, its)):
        body["key_missing"] = why
    return body


def used_as_of(view: View, name: str, id_: str) -> float | None:
    """Return when the use of a volume of that instance was measured, if it is outdated: a
    measurement is missing, or its agent is away."""
    known = view.evidence.volumes.get(id_)
    if known is None or known.counted_at is None or id_ not in view.volume_use:
        return None
    tasks = view.pods[name].tasks if name in view.pods else ()  # it may have been removed
    is_away = name in view.mesos_link.silent_instances or any(task.uncertain for task in tasks)
    return known.counted_at if is_away or view.taken_at - known.counted_at > FRESH_SECONDS else None


def inodes_body(view: View, id_: str) -> InodesBody | None:
    """Return the inodes of the file system of a volume."""
    known = view.evidence.volumes.get(id_)
    if known is None or not known.inodes:
        return None
    return {
        "total": known.inodes,
        "free": known.inodes_free,
        "short": VolumeShortage.INODES in known.shortages,
    }
