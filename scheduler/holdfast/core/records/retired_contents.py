"""Judges from the records which data a retired volume holds.

A volume is retired when its instance leaves it, for example in a replacement or a move. It is
normally kept until an operator destroys it by name. Only a *disposable* volume, which is known to
hold no valid data, is destroyed automatically.

The stored reason for the retirement has a `code` and a text field `subject`. The subject may say
where copies of the volume's data are:

- With the code MOVED, it names the volumes to which the move has copied the data.
- `PEERS_HAVE_COPY` says that the other instances of the pod type have the data.

`progress/last_copy.py` relies on the subject to find volumes that hold the last copy. So this
module clears the subject when the copies become doubtful. It also describes retired volumes to
operators.
"""

from dataclasses import replace
from typing import Protocol

from holdfast.core.records.causes import KEEP_HALF_COPY, PEERS_HAVE_COPY, Cause, CauseCode
from holdfast.core.records.half_restored import UNKNOWN_BACKUP, is_half_restored
from holdfast.core.records.index import LedgerIndex
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.records.replicated import ReplicatedRecords
from holdfast.core.records.reservations import Volume
from holdfast.service.instance_names import type_of
from holdfast.service.model import VolumeKind


class RetiredRecords(Protocol):
    """The part of the ledger, the service's records in memory, that this module needs.

    It is a protocol because the ledger imports this module.
    """

    retired: dict[str, Retired]
    """The retired reservations with their local volumes, by id."""
    replicated: ReplicatedRecords
    """The records of the volumes in Ceph."""
    index: LedgerIndex
    """Lookup tables over the records."""

    def put_retired(self, retired: Retired) -> None: ...
    def put_intent(self, intent: DestroyIntent) -> None: ...


def is_disposable(retired: Retired, volume: Volume) -> bool:
    """Return whether the volume is known to be empty, or to have only a move's unfinished copy."""
    reason = retired.reason
    if reason.code is CauseCode.NEVER_STARTED:
        # The last launch did not happen, but with `used` an earlier one may have written data. And
        # a MOUNT disk comes with the files that are on it, even if no task has run there.
        return not retired.reservation.used and volume.kind is not VolumeKind.MOUNT
    # HALF_COPY is the target of an unfinished move. KEEP_HALF_COPY says that it may have other
    # data.
    return reason.code is CauseCode.HALF_COPY and reason.subject != KEEP_HALF_COPY


def has_only_partial_restore(pod: Pod) -> bool:
    """Return whether the instance's volumes hold nothing but an unfinished restore of a backup.

    A restore marks the volume while it runs. UNKNOWN_BACKUP means that such a mark was found, but
    names no backup. The result is then False, because a server may have written to the volume
    since.
    """
    return is_half_restored(pod) and pod.restore_source != UNKNOWN_BACKUP


def destroy_disposable_volumes(ledger: RetiredRecords, retired: Retired, now: float) -> None:
    """Store the intent to destroy each disposable volume of the retired reservation.

    No other local volume is destroyed without an operator's command.
    """
    for volume in retired.reservation.volumes:
        if is_disposable(retired, volume):
            ledger.put_intent(DestroyIntent(volume.id, now))


def forget_move_copies(ledger: RetiredRecords, instance: str) -> None:
    """Forget to which volumes the instance's moves have copied its data.

    Call this if the records may be outdated. The instance may have returned to a move's source in
    the meantime, and then the source has data that the copy lacks.
    """
    for retired_id in ledger.index.retired_of(instance):
        retired = ledger.retired[retired_id]
        if retired.reason.code is CauseCode.MOVED and retired.reason.subject:
            ledger.put_retired(replace(retired, reason=_without_subject(retired.reason)))


def forget_peer_copies(ledger: RetiredRecords, pod_type: str) -> None:
    """Stop counting the instances of a pod type as copies of the type's retired volumes.

    Call this if the instances may have lost data. It affects only volumes that are retired now.
    """
    for retired in list(ledger.retired.values()):
        if retired.reason.subject == PEERS_HAVE_COPY and retired.former_record.type == pod_type:
            ledger.put_retired(replace(retired, reason=_without_subject(retired.reason)))
    for volume in list(ledger.replicated.volumes.values()):
        retirement = volume.left  # None while its instance uses the volume
        if retirement is None:
            continue
        if retirement.reason.subject == PEERS_HAVE_COPY and type_of(volume.pod) == pod_type:
            retirement = replace(retirement, reason=_without_subject(retirement.reason))
            ledger.replicated.put(replace(volume, left=retirement))


def _without_subject(reason: Cause) -> Cause:
    return replace(reason, subject="")


def describe_retired_volume(reason: Cause) -> str:
    """Describe to operators a volume that was retired for that reason.

    The reason's own text normally fits. But after a restore or a common return to earlier volumes,
    that text describes the volume that the instance got next.
    """
    if reason.code is CauseCode.FROM_BACKUP:
        return f"the data from before the restore of backup {reason.subject}".rstrip()
    if reason.code is CauseCode.ALL_RETURNED:
        return "the data from before all instances returned to their former volumes"
    return reason.text
