"""Tells from its record what a retired volume holds. `progress/last_copy.py` builds on this."""

from dataclasses import replace

from holdfast.core.records.causes import KEPT, Cause, CauseCode
from holdfast.core.records.half_restored import MARKED, is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, Volume
from holdfast.service.model import VolumeKind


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


def discard(ledger: Ledger, left: Retired, now: float) -> None:
    """Have the disposable volumes destroyed. No other local volume goes without an order."""
    for volume in left.reservation.volumes:
        if is_disposable(left, volume):
            ledger.put_intent(DestroyIntent(volume.id, now))


def doubt_copies(ledger: Ledger, name: str) -> None:
    """Forget where moves have copied the instance's data: outdated records may lack its return."""
    for left in [ledger.retired[id_] for id_ in ledger.index.left_by(name)]:
        if left.reason.code is CauseCode.MOVED and left.reason.subject:
            ledger.put_retired(replace(left, reason=replace(left.reason, subject="")))


def label_of(reason: Cause) -> str:
    """Describe a retired volume. The text of these reasons is about the volume that followed it."""
    if reason.code is CauseCode.FROM_BACKUP:
        return f"the data from before the restore of backup {reason.subject}".rstrip()
    if reason.code is CauseCode.ALL_RETURNED:
        return "the data from before all instances returned to their former volumes"
    return reason.text
