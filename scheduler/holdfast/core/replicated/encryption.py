"""Decides how a replicated volume is encrypted, and requests or drops its key.

A replicated volume is an image in Ceph. Its record decides whether it is encrypted. Its claim (an
object next to the image) repeats that fact, in case the records are lost. A key is either derived
from a secret that svc.yml names, or made by the scheduler. The core never has a key: it only queues
`KeepKey` and `DropKey` effects in the ledger, the service's records in memory.

A clone of a snapshot needs the key of its original. The clone gets a copy of that key under its own
id, so that either volume can be destroyed alone. The *origin* of a key is the id of the volume for
which the key was first made.

In an `Encryption`, `secret` is the path of the secret, or "" for a key that the scheduler has made.
`new` lets an executor set up the encryption, which is allowed only on an empty volume. `identifier`
is the kernel's name of the key, once an executor has reported it.
"""

from dataclasses import replace

from holdfast.agent.ceph.rules.claim import Claim, KeyName
from holdfast.agent.ceph.rules.requests import Source
from holdfast.core.effects import DropKey, KeepKey
from holdfast.core.records.encryption import Encryption, Keys
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.service.instance_names import type_of
from holdfast.service.model import EncryptionSpec, ReplicatedVolumeSpec


def wanted_encryption(
    ledger: Ledger, instance: str, volume_spec: ReplicatedVolumeSpec
) -> EncryptionSpec | None:
    """Return the encryption that a new volume of the instance must have; None for a plain volume.

    `volume_spec` may come from an older definition of the service. If the present svc.yml asks for
    encryption, that request has priority.
    """
    in_present_definition = ledger.service.encryption_of(type_of(instance), volume_spec.path)
    return in_present_definition or volume_spec.encryption


def with_requested_key(
    ledger: Ledger, volume: ReplicatedVolume, wanted: EncryptionSpec | None
) -> ReplicatedVolume:
    """Return the first record of a volume with its encryption, and request its key.

    A new key is never made at any other moment.

    1. A clone of a known volume (`source.volume_id`) is encrypted like that volume.
    2. Any other volume is plain, unless encryption is `wanted`.
    3. A clone of another service's volume gets its key later.
    4. An empty volume gets a new key.
    """
    source = volume.source
    if source is not None and source.volume_id:
        return _with_key_of_original(ledger, volume, source)
    if wanted is None:
        return replace(volume, encryption=None)
    if source is not None:
        # The volume is a clone from another service. Its original is known only after its
        # creation, and `with_inherited_key` requests the key then.
        return replace(volume, encryption=Encryption(wanted.secret, new=False))
    ledger.key_effects.append(KeepKey(volume.id, ledger.service.name, wanted.secret))
    return replace(volume, encryption=Encryption(wanted.secret, new=True))


def _with_key_of_original(
    ledger: Ledger, clone: ReplicatedVolume, source: Source
) -> ReplicatedVolume:
    """Return the record of a clone whose original is known, and request a copy of the key.

    A key that is derived from a secret is requested only if its identifier is known. Without the
    identifier, the scheduler cannot check that the secret has the right value.
    """
    encryption = _encryption_of_snapshot(ledger, source)
    # Request a key that the scheduler has made, or a derived key whose identifier is known.
    if encryption is not None and (encryption.identifier or not encryption.secret):
        identifier = encryption.identifier if encryption.secret else ""
        ledger.key_effects.append(
            KeepKey(clone.id, ledger.service.name, encryption.secret, identifier, encryption.origin)
        )
    return replace(clone, encryption=encryption)


def _encryption_of_snapshot(ledger: Ledger, source: Source) -> Encryption | None:
    """Return the encryption of a clone of the snapshot `source`; None if the snapshot is plain.

    A clone is encrypted like its original, whatever svc.yml says.
    """
    original_id = source.volume_id
    replicas = ledger.replicas
    if original_id in replicas.volumes:
        original = replicas.volumes[original_id].encryption
    else:  # The original has no record, so only its claim describes it.
        _, image = replicas.unrecorded_images()[original_id]
        original = (
            encryption_in_claim(original_id, image.claim) if image.claim is not None else None
        )
    if original is None:
        return None
    identifier = original.identifier
    key = ledger.keys.known.get(original_id)
    if not identifier and key is not None:
        identifier = key.identifier
    origin = original.origin or original_id
    return Encryption(original.secret, original.new, identifier, origin=origin)


def key_name_for_claim(volume: ReplicatedVolume) -> KeyName | None:
    """Return the name by which the volume's claim identifies the key; None for a plain volume."""
    encryption = volume.encryption
    if encryption is None:
        return None
    return KeyName(encryption.origin or volume.id, encryption.secret)


def encryption_in_claim(volume_id: str, claim: Claim) -> Encryption | None:
    """Return the encryption that a claim describes; None for a plain volume.

    A volume with a file system may have been used, so it does not count as new.
    """
    key_name = claim.encryption
    if key_name is None:
        return None
    origin = "" if key_name.origin == volume_id else key_name.origin
    return Encryption(key_name.secret, new=not claim.formatted, origin=origin)


def keys_for_clone(keys: Keys, volume: ReplicatedVolume) -> tuple[str, ...]:
    """Return the origins of all available keys that this scheduler has made.

    A clone is created only if the key of its original is among them. The result is empty unless
    the volume is a clone that needs such a key.
    """
    if volume.source is None or volume.encryption is None or volume.encryption.secret:
        return ()
    origins = set()
    for volume_id, key in keys.known.items():
        if not key.secret and not key.missing:
            origins.add(key.origin or volume_id)
    return tuple(sorted(origins))


def with_inherited_key(ledger: Ledger, volume: ReplicatedVolume, claim: Claim) -> ReplicatedVolume:
    """Return a clone's record with the key's origin from its claim, and request a copy of the key.

    The record of any other volume is returned unchanged. A key that is derived from a secret is not
    requested here, because the secret's value may still be wrong. That key is recorded only when an
    executor has proven it.
    """
    encryption = volume.encryption
    claimed = encryption_in_claim(volume.id, claim)
    if encryption is None or claimed is None or volume.foreign:
        return volume
    # Go on only for a clone, whose claim names an origin, and only once its image exists.
    if not claim.complete or not claimed.origin:
        return volume
    if volume.source is not None and not encryption.origin:
        encryption = replace(encryption, origin=claimed.origin)
    needs_copy = bool(encryption.origin) and not encryption.secret and not volume.destroy
    if needs_copy and volume.id not in ledger.keys.known:
        ledger.key_effects.append(KeepKey(volume.id, ledger.service.name, origin=encryption.origin))
    return replace(volume, encryption=encryption)


def drop_key(ledger: Ledger, volume_id: str) -> None:
    """Request the destruction of a volume's key. Call this when Ceph has removed the volume.

    If other volumes have the same key, a record of the destroyed copy stays. An operator may shred
    that key later (destroy all its copies), and the scheduler must know that this copy is gone.
    """
    key = ledger.keys.known.get(volume_id)
    if key is None or key.service != ledger.service.name:
        return
    is_shared = not key.secret and bool(ledger.keys.volumes_sharing_key(volume_id))
    ledger.key_effects.append(DropKey(volume_id, shred=is_shared))
