"""Stores the faults of local volumes in the records of their pod instances.

An executor reports the state of its volumes once a minute. A fault often makes the task crash, and
then no executor is left to report the fault. So the record of a volume keeps two facts:

- `fault`: None, or the kind of a fault and since when it has lasted. The file system is read-only,
  or has I/O errors.
- `vanished`: None, or since when the volume's directory is gone or is not the original one. For
  example, a disk is not mounted, and an empty directory has taken its place. A database must not
  start there without its data. So each launch informs the executor of the vanished volume, and the
  executor starts no task while the directory is empty. The fault ends when an executor finds files
  there again, or finds the volume's *stamp* (an attribute with the volume's id).

`reports.py` passes the reports to this module, and `consequences.py` the failed launches.
"""

from dataclasses import replace

from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.reservations import Volume
from holdfast_executor.contract.volume_use import DENIED, NO_SPACE, READ_ONLY, VANISHED, VolumeState


def record_reported_fault(
    ledger: Ledger, instance: str, volume: Volume, state: VolumeState, now: float
) -> Volume:
    """Store the beginning or the end of a fault that a report shows. Return the volume's record."""
    fault_since = now - state.fault_for  # `fault_for` is the age of the fault in seconds
    # First `vanished`, and only if that has not changed, `fault`.
    if state.fault == VANISHED:
        if volume.vanished is None:
            return store_volume(ledger, instance, replace(volume, vanished=fault_since))
    elif volume.vanished is not None and (state.has_files or state.stamp):
        return store_volume(ledger, instance, replace(volume, vanished=None))

    reported_kind = _kind_to_store(state.fault)
    stored_kind = volume.fault[0] if volume.fault else None
    if reported_kind == stored_kind:
        return volume
    if reported_kind is not None:
        return store_volume(ledger, instance, replace(volume, fault=(reported_kind, fault_since)))
    # A report without a fault proves nothing until the file system has answered the executor.
    has_file_system_answered = bool(state.disk)
    if has_file_system_answered:
        return store_volume(ledger, instance, replace(volume, fault=None))
    return volume


def _kind_to_store(reported_fault: str) -> str | None:
    """Return the kind for `Volume.fault`; None for no fault, a full disk or a vanished volume."""
    if not reported_fault or reported_fault in (NO_SPACE, VANISHED):
        return None
    # A write without permission (DENIED) is stored like a write to a read-only file system.
    return READ_ONLY if reported_fault == DENIED else reported_fault


def record_missing_volume(ledger: Ledger, instance: str, path: str, now: float) -> None:
    """Mark the volume at `path` as vanished, because the agent found no directory to mount."""
    for volume in ledger.pods[instance].local_volumes:
        if volume.path == path and volume.vanished is None:
            store_volume(ledger, instance, replace(volume, vanished=now))


def store_volume(ledger: Ledger, instance: str, volume: Volume) -> Volume:
    """Store the changed volume, and return it. The measured use of a vanished volume is dropped."""
    put_volume(ledger, instance, volume)
    if volume.vanished is not None and volume.id in ledger.observed.volume_use:
        ledger.observed.volume_use = ledger.observed.volume_use.delete(volume.id)
    return volume
