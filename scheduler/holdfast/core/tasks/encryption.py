"""Stores what executors prove of the encryption of volumes, and what they refuse."""

from dataclasses import replace

from holdfast.core.effects import KeepKey
from holdfast.core.instances.volumes import AnyVolume, put_volume, volumes_of
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.mesos.status_signs import Sign, Signs
from holdfast_executor.contract.volume_use import VolumeState

REFUSALS = (Sign.CANNOT_ENCRYPT, Sign.NOT_ENCRYPTED, Sign.KEY_REFUSED)

OVERTAKEN_SECONDS = 30.0
"""A report from before the set-up of a volume may arrive so long after the proof."""


def note_encryption(ledger: Ledger, pod: Pod, signs: Signs, now: float) -> None:
    """Take in the labels of a status of one of the instance's tasks."""
    fault = next((sign for sign in REFUSALS if sign in signs), None)
    for volume in volumes_of(ledger, pod):
        its = volume.encryption
        if its is None or not volume.is_mounted_in(pod):
            continue
        if fault is not None and volume.path == signs.encryption_volume:
            proven = None if fault is Sign.NOT_ENCRYPTED else its.proven
            _store(ledger, pod.name, volume, replace(its, fault=fault.value, proven=proven))
        elif (identifier := _expected(ledger, volume.id, its)) in signs.encrypted:
            _store(ledger, pod.name, volume, replace(_proven(its, identifier, now), fault=""))


def note_policy(
    ledger: Ledger, name: str, volume: AnyVolume, state: VolumeState, now: float
) -> None:
    """Take in which key an executor reports on the folder."""
    its, found = volume.encryption, state.encrypted_with
    if its is None or volume.vanished is not None:
        return
    answered = state.disk and not state.fault
    if found and _expected(ledger, volume.id, its) in ("", found):
        if its.secret and volume.id not in ledger.keys.known:  # a clone, or rebuilt records
            order = KeepKey(volume.id, ledger.service.name, its.secret, found, its.origin)
            ledger.key_orders.append(order)
        _store(ledger, name, volume, _proven(its, found, now))
    elif answered and now - state.probed_ago > (its.proven or now) + OVERTAKEN_SECONDS:
        _store(ledger, name, volume, replace(its, proven=None))


def _expected(ledger: Ledger, volume_id: str, its: Encryption) -> str:
    kept = ledger.keys.known.get(volume_id)
    return its.identifier or (kept.identifier if kept is not None else "")


def _proven(its: Encryption, identifier: str, now: float) -> Encryption:
    return replace(its, new=False, identifier=identifier, proven=its.proven or now)


def _store(ledger: Ledger, name: str, volume: AnyVolume, its: Encryption) -> None:
    if its != volume.encryption:
        put_volume(ledger, name, replace(volume, encryption=its))
