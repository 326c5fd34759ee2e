"""Stores the faults of volumes, so that they hold while no executor runs to report them.

A volume has vanished until an executor finds files or its stamp there again. Meanwhile each launch
names the volume, and the executor starts no task on an empty folder.
"""

from dataclasses import replace

from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Volume
from holdfast_executor.contract.volume_use import DENIED, NO_SPACE, READ_ONLY, VANISHED, VolumeState


def note_state(ledger: Ledger, name: str, volume: Volume, state: VolumeState, now: float) -> Volume:
    """Act on an executor's report of a volume of that instance. Return the volume as it is then."""
    if state.fault == VANISHED and volume.vanished is None:
        return store_volume(ledger, name, replace(volume, vanished=now - state.fault_for))
    if state.fault != VANISHED and (state.has_files or state.stamp) and volume.vanished is not None:
        return store_volume(ledger, name, replace(volume, vanished=None))
    kind = None if state.fault in (NO_SPACE, VANISHED) else state.fault or None
    kind = READ_ONLY if kind == DENIED else kind  # the records have one word for both
    if (kind or state.disk) and kind != (volume.fault[0] if volume.fault else None):
        fault = None if kind is None else (kind, now - state.fault_for)
        return store_volume(ledger, name, replace(volume, fault=fault))
    return volume


def note_missing(ledger: Ledger, name: str, path: str, now: float) -> None:
    """Act on a launch that failed because the agent found no folder for the volume at `path`."""
    for volume in ledger.pods[name].local_volumes:
        if volume.path == path and volume.vanished is None:
            store_volume(ledger, name, replace(volume, vanished=now))


def store_volume(ledger: Ledger, name: str, volume: Volume) -> Volume:
    """Store the changed record of a volume of that instance, and return it."""
    put_volume(ledger, name, volume)
    if volume.vanished is not None and volume.id in ledger.observed.used:
        ledger.observed.used = ledger.observed.used.delete(volume.id)
    return volume
