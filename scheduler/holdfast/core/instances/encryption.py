"""What is asked, recorded and proven of an instance's encryption, and when it waits for a key."""

from collections.abc import Iterator
from dataclasses import replace
from enum import StrEnum

from holdfast.core.effects import KeepKey
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.encryption import Encryption, Keys
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.service.model import PodSpec
from holdfast_executor.contract.causes import CANNOT_ENCRYPT


class EncryptionState(StrEnum):
    """What is known of one volume."""

    PLAIN = "plain"
    UNPROVEN = "unproven"
    """Its record says that it is encrypted, but no executor has confirmed that."""
    ENCRYPTED = "encrypted"
    """An executor has read the policy with its key from the folder."""


def state_of(volume: Volume | ReplicatedVolume) -> EncryptionState:
    """Return what is known of a volume, in use or retired."""
    if volume.encryption is None:
        return EncryptionState.PLAIN
    has_vanished = isinstance(volume, Volume) and volume.vanished is not None
    proven = volume.encryption.proven is not None and not has_vanished
    return EncryptionState.ENCRYPTED if proven else EncryptionState.UNPROVEN


def not_as_asked(spec: PodSpec, held: Reservation | None) -> list[Volume]:
    """Return the volumes whose encryption only a move makes what `spec` asks for."""
    asked = {volume.path: volume.encryption for volume in spec.volumes}
    volumes = held.volumes if held is not None else ()
    return [v for v in volumes if v.path in asked and v.spec.encryption != asked[v.path]]


def is_left_plain(spec: PodSpec, held: Reservation) -> bool:
    """Return whether a volume has no encryption although `spec` asks for one."""
    return any(volume.encryption is None for volume in not_as_asked(spec, held))


def to_unlock(held: Reservation, spec: PodSpec | None) -> Iterator[tuple[Volume, Encryption]]:
    """Yield the volumes whose keys each launch on the reservation has.

    One that was added and taken back before it was set up keeps no launch from starting.
    """
    for volume in held.volumes:
        if (its := volume.encryption) is None:
            continue
        if not its.new or spec is None or volume.path in spec.volume_paths:
            yield volume, its


def missing_key(keys: Keys, held: Reservation | None, spec: PodSpec | None = None) -> str:
    """Return which key of the reservation is missing and why, after "it waits"; "" if none is."""
    for volume, its in to_unlock(held, spec) if held is not None else ():
        if why := keys.why_missing(volume.id, its):
            return f"for the key of volume {volume.path}: {why}"
    return ""


def missing_source(keys: Keys, spec: PodSpec, held: Reservation | None = None) -> str:
    """Return why a volume that is not `held` yet cannot get a key, after "it waits"."""
    there = {volume.path for volume in held.volumes} if held is not None else ()
    for volume in spec.volumes:
        new = volume.encryption if volume.path not in there else None
        if new is not None and (why := keys.why_no_new(new.secret)):
            return f"for a key for volume {volume.path}: {why}"
    return ""


def key_wait(keys: Keys, pod: Pod | None, spec: PodSpec) -> str | None:
    """Return why the instance cannot be launched for want of a key; None if it can."""
    held = pod.reservation if pod is not None else None
    why = missing_key(keys, held, spec) or missing_source(keys, spec, held)
    return f"it waits {why}" if why else None


def unproven_secret(ledger: Ledger, spec: PodSpec) -> str:
    """Return why it is in doubt that a secret for new volumes is unchanged, after "it waits".

    After a rebuild only executors can tell which keys the existing volumes have.
    """
    for secret in {each.secret for each in spec.encryptions.values() if each and each.secret}:
        if any(key.secret == secret and key.identifier for key in ledger.keys.known.values()):
            continue
        for pod in ledger.pods.values():
            found = filter(None, (volume.encryption for volume in volumes_of(ledger, pod)))
            used = (its for its in found if its.secret == secret and not its.new)
            if any(pod.has_live_tasks or its.fault for its in used):
                return (
                    f"for proof that secret {secret} still opens the volumes of {pod.name}. If its"
                    " value is lost, name another secret in svc.yml"
                )
    return ""


def locked_out(keys: Keys, pod: Pod) -> str | None:
    """Return why the instance may be down only because of a key, so that no policy replaces it."""
    volumes = pod.reservation.volumes if pod.reservation is not None else ()
    if lost := shredded_volumes(keys, pod):
        return f"the key of its volume {lost[0].path} was shredded, so that data is lost"
    if any(each.encryption and each.encryption.fault for each in volumes):
        return "its executor could not unlock its volumes, and they may have all its data"
    why = missing_key(keys, pod.reservation)
    return f"it waits {why}, and its data is kept" if why else None


def shredded_volumes(keys: Keys, pod: Pod) -> list[Volume]:
    """Return its volumes that nobody can read any more."""
    volumes = pod.reservation.volumes if pod.reservation is not None else ()
    return [each for each in volumes if (kept := keys.known.get(each.id)) and kept.shredded]


def as_launched(before: Pod, held: Reservation, spec: PodSpec) -> Reservation:
    """Return the reservation of a launch, with the new volumes that each one has needed so far.

    No task starts before such a volume is set up, however the earlier launches have ended.
    """

    def noted(volume: Volume) -> Volume:
        if (its := volume.encryption) is None:
            return volume
        always = volume.path in spec.volume_paths and (its.from_start or not before.may_hold_data)
        return replace(volume, encryption=replace(its, from_start=its.new and always))

    volumes, used = tuple(map(noted, held.volumes)), before.may_hold_data
    is_same = used == held.used and volumes == held.volumes
    return held if is_same else replace(held, volumes=volumes, used=used)


def refused_volumes(pod: Pod) -> list[Volume]:
    """Return the volumes that were found empty on a disk that cannot encrypt, and without which no
    task has started on this agent."""
    return [
        each
        for each in (pod.reservation.volumes if pod.reservation is not None else ())
        if (its := each.encryption) and its.new and its.from_start and its.fault == CANNOT_ENCRYPT
    ]


def cannot_encrypt(pod: Pod) -> bool:
    """Return whether a disk of its agent cannot encrypt, so that nothing of it has run there."""
    return bool(refused_volumes(pod))


def keys_to_make(service: str, before: Reservation | None, after: Reservation) -> list[KeepKey]:
    """Return the orders for the volumes that are new. No key is ever made at another moment."""
    known = {volume.id for volume in before.volumes} if before else set()
    return [
        KeepKey(volume.id, service, volume.encryption.secret)
        for volume in after.volumes
        if volume.encryption and volume.id not in known
    ]
