"""Tells from its record what a retired volume holds. `progress/last_copy.py` builds on this."""

from dataclasses import replace
from typing import Protocol

from holdfast.core.records.causes import KEPT, SHARED, Cause, CauseCode
from holdfast.core.records.half_restored import MARKED, is_half_restored
from holdfast.core.records.index import Index
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, Volume
from holdfast.core.records.replicated import ReplicatedRecords
from holdfast.service.instance_names import type_of
from holdfast.service.model import VolumeKind


class RetiredRecords(Protocol):
    """What these rules need of the ledger, which applies one of them itself."""

    retired: dict[str, Retired]
    replicated: ReplicatedRecords
    index: Index

    def put_retired(self, retired: Retired) -> None: ...
    def put_intent(self, intent: DestroyIntent) -> None: ...


def is_disposable(left: Retired, volume: Volume) -> bool:
    """Return whether the volume is known to be empty, or to have only an unfinished copy.

    A whole disk comes with what is on it, even if nothing has run there.
    """
    if left.reason.code is CauseCode.NEVER_STARTED:
        return not left.reservation.used and volume.kind is not VolumeKind.MOUNT
    return left.reason.code is CauseCode.HALF_COPY and left.reason.subject != KEPT


def has_only_a_part(pod: Pod) -> bool:
    """Return whether the volumes have nothing but a part of a backup.

    A mark that names no backup may be on a volume that a server has written to since.
    """
    return is_half_restored(pod) and pod.source != MARKED


def discard(ledger: RetiredRecords, left: Retired, now: float) -> None:
    """Have the disposable volumes destroyed. No other local volume goes without an order."""
    for volume in left.reservation.volumes:
        if is_disposable(left, volume):
            ledger.put_intent(DestroyIntent(volume.id, now))


def doubt_copies(ledger: RetiredRecords, name: str) -> None:
    """Forget where moves have copied the instance's data: outdated records may lack its return."""
    for left in [ledger.retired[id_] for id_ in ledger.index.left_by(name)]:
        if left.reason.code is CauseCode.MOVED and left.reason.subject:
            ledger.put_retired(replace(left, reason=replace(left.reason, subject="")))


def doubt_peers(ledger: RetiredRecords, pod_type: str) -> None:
    """The instances of the type no longer count as copies of any volume that is retired now."""
    for old in list(ledger.retired.values()):
        if old.reason.subject == SHARED and old.former.type == pod_type:
            ledger.put_retired(replace(old, reason=replace(old.reason, subject="")))
    for image in list(ledger.replicated.volumes.values()):
        left = image.left
        if left and left.reason.subject == SHARED and type_of(image.pod) == pod_type:
            left = replace(left, reason=replace(left.reason, subject=""))
            ledger.replicated.put(replace(image, left=left))


def label_of(reason: Cause) -> str:
    """Describe a retired volume. The text of these reasons is about the volume that followed it."""
    if reason.code is CauseCode.FROM_BACKUP:
        return f"the data from before the restore of backup {reason.subject}".rstrip()
    if reason.code is CauseCode.ALL_RETURNED:
        return "the data from before all instances returned to their former volumes"
    return reason.text
