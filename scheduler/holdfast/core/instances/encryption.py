"""What is asked, recorded and proven of an instance's encryption, and when it waits for a key."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from enum import StrEnum
from typing import TypeVar

from holdfast.core.effects import KeepKey
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.encryption import Encryption, Keys
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation, Volume
from holdfast.service.model import EncryptionSpec, PodSpec, ReplicatedVolumeSpec, VolumeSpec
from holdfast_executor.contract.causes import CANNOT_ENCRYPT
from holdfast_executor.contract.replicated import mount_points, replicated_ids

V = TypeVar("V", bound=AnyVolume)


class EncryptionState(StrEnum):
    """What is known of one volume."""

    PLAIN = "plain"
    UNPROVEN = "unproven"
    """Its record says that it is encrypted, but no executor has confirmed that."""
    ENCRYPTED = "encrypted"
    """An executor has read the policy with its key from the folder."""


def state_of(volume: AnyVolume) -> EncryptionState:
    """Return what is known of a volume, in use or retired."""
    if volume.encryption is None:
        return EncryptionState.PLAIN
    proven = volume.encryption.proven is not None and volume.vanished is None
    return EncryptionState.ENCRYPTED if proven else EncryptionState.UNPROVEN


def spec_of_key(its: Encryption | None) -> EncryptionSpec | None:
    """Return what svc.yml would have to ask for to get such a volume."""
    return EncryptionSpec(its.secret) if its is not None else None


def not_as_asked(spec: PodSpec, volumes: Iterable[V]) -> list[V]:
    """Return the volumes whose encryption only a copy makes what `spec` asks for."""
    asked = spec.encryptions
    return [v for v in volumes if v.path in asked and spec_of_key(v.encryption) != asked[v.path]]


def is_left_plain(spec: PodSpec, held: Reservation) -> bool:
    """Return whether a volume is plain, although `spec` asks for an encrypted local one."""
    return bool(spec.volumes) and any(
        v.encryption is None for v in not_as_asked(spec, held.volumes)
    )


def to_unlock(volumes: Iterable[V], spec: PodSpec | None) -> Iterator[tuple[V, Encryption]]:
    """Yield the volumes whose keys a launch of `spec` needs.

    A volume on the agent's disk is mounted even if `spec` lacks it. But one that was added and
    taken back before it was set up keeps no launch from starting.
    """
    for volume in volumes:
        if (its := volume.encryption) is None or not volume.created:
            continue
        if spec is not None and not volume.is_mounted_under(spec):
            continue
        is_asked = spec is None or volume.path in spec.volume_paths
        if is_asked or not its.new:
            yield volume, its


def missing_key(keys: Keys, volumes: Iterable[AnyVolume], spec: PodSpec | None = None) -> str:
    """Return which of their keys is missing and why, after "it waits"; "" if none is."""
    for volume, its in to_unlock(volumes, spec):
        if why := keys.why_missing(volume.id, its):
            return f"for the key of volume {volume.path}: {why}"
    return ""


def missing_source(
    keys: Keys, asked: Iterable[VolumeSpec | ReplicatedVolumeSpec], has: Collection[AnyVolume] = ()
) -> str:
    """Return why a volume beside those that it `has` cannot get a key, after "it waits"."""
    for volume in asked:
        if volume.encryption is None or any(each.path == volume.path for each in has):
            continue
        if why := keys.why_no_new(volume.encryption.secret):
            return f"for a key for volume {volume.path}: {why}"
    return ""


def key_wait(ledger: Ledger, pod: Pod | None, spec: PodSpec) -> str | None:
    """Return why the instance cannot be launched for want of a key; None if it can."""
    keys, has = ledger.keys, volumes_of(ledger, pod)
    if pod is not None and pod.has_live_tasks and (path := _unknown_key(pod, has)):
        return f"it waits for its storage, which tells which key volume {path} has"
    why = missing_key(keys, has, spec) or missing_source(keys, spec.all_volumes, has)
    return f"it waits {why}" if why else None


def _unknown_key(pod: Pod, has: Iterable[AnyVolume]) -> str:
    """Return the path of an encrypted mount without a record, as just after `--rebuild`."""
    unknown = set(pod.volume_ids).difference(volume.id for volume in has)
    if not unknown:
        return ""
    ids, points = replicated_ids(pod.executor or {}), mount_points(pod.executor or {})
    return next((path for path in ids if ids[path] in unknown and points[path] != path), "")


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
    volumes = pod.local_volumes
    if lost := shredded_volumes(keys, volumes):
        return f"the key of its volume {lost[0].path} was shredded, so that data is lost"
    if any(each.encryption and each.encryption.fault for each in volumes):
        return "its executor could not unlock its volumes, and they may have all its data"
    why = missing_key(keys, volumes)
    return f"it waits {why}, and its data is kept" if why else None


def shredded_volumes(keys: Keys, volumes: Iterable[V]) -> list[V]:
    """Return the volumes that nobody can read any more."""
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
        for each in pod.local_volumes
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
