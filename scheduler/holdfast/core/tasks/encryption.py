"""Stores what executors report about the encryption of volumes: proofs and refusals.

An executor encrypts a volume's directory in the kernel, with a key that it gets from the scheduler.
It then reads back the kernel's *identifier* of the key on that directory. That identifier is the
*proof* that the volume is encrypted. If the executor cannot encrypt or unlock a volume, it refuses
to start the task.

Both facts arrive in the labels of task status updates. The identifier also arrives in the *report*
that an executor sends once a minute. `reports.py` passes both to this module, which updates the
`Encryption` in the volume's record.
"""

from dataclasses import replace

from holdfast.core.effects import KeepKey
from holdfast.core.instances.volumes import AnyVolume, put_volume, volumes_of
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.mesos.status_signs import Sign, Signs
from holdfast_executor.contract.volume_use import VolumeState

ENCRYPTION_REFUSALS = (Sign.CANNOT_ENCRYPT, Sign.NOT_ENCRYPTED, Sign.KEY_REFUSED)
"""The codes with which an executor refuses a task because of an encrypted volume."""

OVERTAKEN_SECONDS = 30.0
"""A report that was made before a volume was encrypted may still arrive after the proof. So only a
report that was made at least this long after the proof can withdraw the proof."""


def record_encryption_from_status(ledger: Ledger, pod: Pod, signs: Signs, now: float) -> None:
    """Store the proofs and the refusal in `signs`, the parsed labels of a task's status update."""
    refusal = next((sign for sign in ENCRYPTION_REFUSALS if sign in signs), None)
    for volume in volumes_of(ledger, pod):
        encryption = volume.encryption
        if encryption is None or not volume.is_mounted_in(pod):
            continue
        # `signs.encryption_volume` is the path of the volume that the executor has refused.
        if refusal is not None and volume.path == signs.encryption_volume:
            # `encryption.proven` is the time of the proof, or None. Only a directory that was found
            # unencrypted disproves an earlier proof.
            proven_since = None if refusal is Sign.NOT_ENCRYPTED else encryption.proven
            refused = replace(encryption, fault=refusal.value, proven=proven_since)
            _store_if_changed(ledger, pod.name, volume, refused)
            continue
        identifier = _expected_identifier(ledger, volume.id, encryption)
        if identifier in signs.encrypted:  # the identifiers that the executor has read back
            with_proof = _with_proof(encryption, identifier, now)
            _store_if_changed(ledger, pod.name, volume, replace(with_proof, fault=""))


def record_encryption_from_report(
    ledger: Ledger, instance: str, volume: AnyVolume, state: VolumeState, now: float
) -> None:
    """Store the proof if the report has the volume's key. Otherwise withdraw an earlier proof."""
    encryption = volume.encryption
    if encryption is None or volume.vanished is not None:  # plain, or its directory is gone
        return
    identifier = state.encrypted_with
    if identifier and _expected_identifier(ledger, volume.id, encryption) in ("", identifier):
        if encryption.secret and volume.id not in ledger.keys.known:
            # The key is derived from a secret of svc.yml, but the scheduler's list of keys lacks
            # it. That happens for a clone of another volume, and after lost records were rebuilt
            # from Mesos. `KeepKey` adds the key to the list.
            ledger.key_effects.append(
                KeepKey(
                    volume.id, ledger.service.name, encryption.secret, identifier, encryption.origin
                )
            )
        _store_if_changed(ledger, instance, volume, _with_proof(encryption, identifier, now))
        return

    # The report has no key, or another key. That counts only if the executor could read the
    # directory, and has read it well after the proof. `state.disk` is empty until the file system
    # has answered the executor, and `state.probed_ago` is the age of the reading in seconds.
    could_read_directory = bool(state.disk) and not state.fault
    read_at = now - state.probed_ago
    if could_read_directory and read_at > (encryption.proven or now) + OVERTAKEN_SECONDS:
        _store_if_changed(ledger, instance, volume, replace(encryption, proven=None))


def _expected_identifier(ledger: Ledger, volume_id: str, encryption: Encryption) -> str:
    """Return the identifier of the volume's key; "" if the scheduler does not know it."""
    key = ledger.keys.known.get(volume_id)
    return encryption.identifier or (key.identifier if key is not None else "")


def _with_proof(encryption: Encryption, identifier: str, now: float) -> Encryption:
    """Return the record with the proof.

    This clears `new`, which allows an executor to set up the encryption on an empty directory.
    """
    return replace(encryption, new=False, identifier=identifier, proven=encryption.proven or now)


def _store_if_changed(
    ledger: Ledger, instance: str, volume: AnyVolume, encryption: Encryption
) -> None:
    if encryption != volume.encryption:
        put_volume(ledger, instance, replace(volume, encryption=encryption))
