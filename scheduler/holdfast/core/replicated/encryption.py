"""Gives replicated volumes their keys.

The record of a volume decides whether it is encrypted, and its claim repeats that for lost records.
A clone gets a copy of its original's key under its own id, so either can be destroyed alone.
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


def asked_for(ledger: Ledger, name: str, wanted: ReplicatedVolumeSpec) -> EncryptionSpec | None:
    """What svc.yml wants encrypted is so also for an instance with a former definition."""
    return ledger.service.encryption_of(type_of(name), wanted.path) or wanted.encryption


def with_key(
    ledger: Ledger, volume: ReplicatedVolume, asked: EncryptionSpec | None
) -> ReplicatedVolume:
    """Return the first record of a volume, and order its key. No key is made at another moment.

    The original of a clone from another service is known only once that is created.
    """
    source, id_, service = volume.source, volume.id, ledger.service.name
    if source is not None and source.volume_id:
        its = _of_snapshot(ledger, source)
        if its is not None and (its.identifier or not its.secret):
            known = its.identifier if its.secret else ""
            ledger.key_orders.append(KeepKey(id_, service, its.secret, known, its.origin))
    else:
        its = Encryption(asked.secret, new=source is None) if asked is not None else None
        if its is not None and its.new:
            ledger.key_orders.append(KeepKey(id_, service, its.secret))
    return replace(volume, encryption=its)


def _of_snapshot(ledger: Ledger, source: Source) -> Encryption | None:
    """The copy of a snapshot is encrypted as that is, whatever svc.yml says."""
    known, id_ = ledger.replicas, source.volume_id
    if id_ in known.volumes:
        its = known.volumes[id_].encryption
    else:
        claim = known.foreign()[id_][1].claim
        its = in_claim(id_, claim) if claim is not None else None
    if its is None:
        return None
    kept = ledger.keys.known.get(id_)
    identifier = its.identifier or (kept.identifier if kept is not None else "")
    return Encryption(its.secret, its.new, identifier, origin=its.origin or id_)


def key_name(volume: ReplicatedVolume) -> KeyName | None:
    """Return what its claim is to say."""
    its = volume.encryption
    return KeyName(its.origin or volume.id, its.secret) if its is not None else None


def in_claim(id_: str, claim: Claim) -> Encryption | None:
    """Return what a claim tells. A volume with a file system may have been used."""
    if (name := claim.encryption) is None:
        return None
    origin = "" if name.origin == id_ else name.origin
    return Encryption(name.secret, new=not claim.formatted, origin=origin)


def keys_for_clone(keys: Keys, volume: ReplicatedVolume) -> tuple[str, ...]:
    """Return the origins of the scheduler's own keys, if the volume is to get one of them."""
    if volume.source is None or volume.encryption is None or volume.encryption.secret:
        return ()
    own = ((id_, key) for id_, key in keys.known.items() if not key.secret and not key.missing)
    return tuple(sorted({key.origin or id_ for id_, key in own}))


def with_inherited_key(ledger: Ledger, volume: ReplicatedVolume, claim: Claim) -> ReplicatedVolume:
    """Return the record of a clone with the origin of its key, and have that key copied.

    One that is derived from a secret is noted only with its proof: the value may be wrong so far.
    """
    its, told = volume.encryption, in_claim(volume.id, claim)
    if its is None or told is None or not (claim.complete and told.origin) or volume.foreign:
        return volume
    if volume.source is not None and not its.origin:
        its = replace(its, origin=told.origin)
    if its.origin and not its.secret and not volume.destroy and volume.id not in ledger.keys.known:
        ledger.key_orders.append(KeepKey(volume.id, ledger.service.name, origin=its.origin))
    return replace(volume, encryption=its)


def drop_key(ledger: Ledger, id_: str) -> None:
    """Call this when the storage has removed the volume.

    A key that others have, too, leaves a record: their shredding must know that this copy is gone.
    """
    kept = ledger.keys.known.get(id_)
    if kept is not None and kept.service == ledger.service.name:
        is_shared = not kept.secret and bool(ledger.keys.sharing(id_))
        ledger.key_orders.append(DropKey(id_, shred=is_shared))
