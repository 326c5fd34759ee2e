"""Answers whether the volumes of a pod instance are encrypted, and whether their keys are there.

svc.yml can ask for encrypted volumes. The key of such a volume is derived from a secret that
svc.yml names, or else the scheduler makes the key. The executor sets up the encryption on a new
volume, unlocks the volume at each launch, and reports the result. An existing volume changes its
encryption only when its data is copied to a new volume.

Two rules protect the data. An instance is not stopped on purpose while a key for its next launch is
missing. And no policy replaces an instance (starts it with empty volumes) that may be down only for
lack of a key.

The record of an encrypted volume has an `Encryption`. It is `new` until an executor has set the
encryption up. Its `fault` is the code with which an executor has refused the last launch, or "".

A disk may turn out not to support encryption. The last part of the module finds out whether the
instance has never had data on that agent, and requests the keys for new volumes.

The *ledger* has the records of the service in memory; `ledger.keys` says which keys are available.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from enum import StrEnum

from holdfast.core.effects import KeepKey
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.encryption import Encryption, Keys
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.service.model import EncryptionSpec, PodSpec, ReplicatedVolumeSpec, VolumeSpec
from holdfast_executor.contract.causes import CANNOT_ENCRYPT
from holdfast_executor.contract.replicated import mount_points, replicated_ids


class EncryptionState(StrEnum):
    """How certain it is that a volume is encrypted."""

    PLAIN = "plain"
    """The volume is not encrypted."""
    UNPROVEN = "unproven"
    """The record says that the volume is encrypted, but no executor has confirmed that."""
    ENCRYPTED = "encrypted"
    """An executor has read the kernel's encryption policy, with its key, from the directory."""


# -- Comparing volumes with svc.yml ---------------------------------------------------------------


def encryption_state_of(volume: AnyVolume) -> EncryptionState:
    """Return the state of a volume, whether an instance uses that volume or has left it."""
    if volume.encryption is None:
        return EncryptionState.PLAIN
    # `proven` is the time of the executor's confirmation. `vanished` is set if the directory is
    # gone.
    is_proven = volume.encryption.proven is not None and volume.vanished is None
    return EncryptionState.ENCRYPTED if is_proven else EncryptionState.UNPROVEN


def encryption_spec_of(encryption: Encryption | None) -> EncryptionSpec | None:
    """Return the setting of svc.yml that gives a volume this encryption. None means plain."""
    return EncryptionSpec(encryption.secret) if encryption is not None else None


def volumes_with_other_encryption[VolumeT: AnyVolume](
    spec: PodSpec, volumes: Iterable[VolumeT]
) -> list[VolumeT]:
    """Return the volumes whose encryption differs from `spec`. Only a copy can change that."""
    wanted_by_path = spec.encryptions
    return [
        volume
        for volume in volumes
        if volume.path in wanted_by_path
        and encryption_spec_of(volume.encryption) != wanted_by_path[volume.path]
    ]


def has_unwanted_plain_volume(spec: PodSpec, reservation: Reservation) -> bool:
    """Return whether a volume is plain, although `spec` asks for an encrypted local volume."""
    if not spec.volumes:
        return False
    return any(
        volume.encryption is None
        for volume in volumes_with_other_encryption(spec, reservation.volumes)
    )


# -- Missing keys ---------------------------------------------------------------------------------


def volumes_to_unlock[VolumeT: AnyVolume](
    volumes: Iterable[VolumeT], spec: PodSpec | None
) -> Iterator[tuple[VolumeT, Encryption]]:
    """Yield the existing volumes whose keys a launch of `spec` needs, each with its encryption.

    Without a `spec`, yield all existing encrypted volumes.

    A volume on the agent's disk stays mounted even if `spec` no longer lists it, and so needs its
    key. The exception is a volume that was removed from svc.yml while it was still `new`: it has no
    encrypted data to unlock.
    """
    for volume in volumes:
        encryption = volume.encryption
        if encryption is None or not volume.created:
            continue
        if spec is not None and not volume.is_mounted_under(spec):
            continue
        is_listed = spec is None or volume.path in spec.volume_paths
        if is_listed or not encryption.new:
            yield volume, encryption


def why_key_missing(keys: Keys, volumes: Iterable[AnyVolume], spec: PodSpec | None = None) -> str:
    """Return which key of an existing volume is missing, and why; "" if no key is missing.

    The text continues the phrase "it waits".
    """
    for volume, encryption in volumes_to_unlock(volumes, spec):
        if why := keys.why_missing(volume.id, encryption):
            return f"for the key of volume {volume.path}: {why}"
    return ""


def why_no_key_for_new_volume(
    keys: Keys,
    wanted: Iterable[VolumeSpec | ReplicatedVolumeSpec],
    existing: Collection[AnyVolume] = (),
) -> str:
    """Return why a `wanted` volume that does not exist yet cannot get a key; "" if all can.

    The text continues the phrase "it waits".
    """
    for volume_spec in wanted:
        if volume_spec.encryption is None:
            continue
        if any(volume.path == volume_spec.path for volume in existing):
            continue
        if why := keys.why_no_new_key(volume_spec.encryption.secret):
            return f"for a key for volume {volume_spec.path}: {why}"
    return ""


def why_launch_waits_for_key(ledger: Ledger, pod: Pod | None, spec: PodSpec) -> str | None:
    """Return why a launch of `spec` must wait for a key; None if all keys are there.

    `pod` is None for an instance that starts with new volumes only.
    """
    keys = ledger.keys
    volumes = volumes_of(ledger, pod)
    if pod is not None and pod.has_live_tasks:
        path = _path_with_unknown_key(pod, volumes)
        if path:
            return f"it waits for its storage, which tells which key volume {path} has"
    why = why_key_missing(keys, volumes, spec) or why_no_key_for_new_volume(
        keys, spec.all_volumes, volumes
    )
    return f"it waits {why}" if why else None


def _path_with_unknown_key(pod: Pod, recorded_volumes: Iterable[AnyVolume]) -> str:
    """Return the path of an encrypted replicated volume that has no record; "" if there is none.

    Just after `--rebuild` has reconstructed lost records, a volume in a storage such as Ceph has no
    record until that storage has answered.
    """
    unrecorded_ids = set(pod.volume_ids).difference(volume.id for volume in recorded_volumes)
    if not unrecorded_ids:
        return ""
    id_by_path = replicated_ids(pod.executor or {})
    mount_point_by_path = mount_points(pod.executor or {})
    for path, volume_id in id_by_path.items():
        # Only an encrypted volume is mounted elsewhere than at its path.
        if volume_id in unrecorded_ids and mount_point_by_path[path] != path:
            return path
    return ""


def why_secret_unproven(ledger: Ledger, spec: PodSpec) -> str:
    """Return why a secret that new volumes of `spec` use may have changed; "" if none may have.

    The text continues the phrase "it waits".

    Each key has an *identifier*, a fingerprint by which the scheduler notices that the value of a
    secret has changed. After `--rebuild` has reconstructed lost records, the identifiers are
    unknown until an executor reports one. A new volume could then get its key from a wrong value.
    So it waits while an instance that runs, or has failed to unlock, has a volume with the same
    secret.
    """
    secrets = {wanted.secret for wanted in spec.encryptions.values() if wanted and wanted.secret}
    for secret in secrets:
        if any(key.secret == secret and key.identifier for key in ledger.keys.known.values()):
            continue  # the identifier of an existing key proves the value
        for pod in ledger.pods.values():
            if _runs_or_has_failed_with(ledger, pod, secret):
                return (
                    f"for proof that secret {secret} still opens the volumes of {pod.name}. If its"
                    " value is lost, name another secret in svc.yml"
                )
    return ""


def _runs_or_has_failed_with(ledger: Ledger, pod: Pod, secret: str) -> bool:
    """Return whether the instance runs on a volume with this secret, or could not unlock one."""
    for volume in volumes_of(ledger, pod):
        encryption = volume.encryption
        if encryption is None or encryption.secret != secret or encryption.new:
            continue
        if pod.has_live_tasks or encryption.fault:
            return True
    return False


def why_locked_out(keys: Keys, pod: Pod) -> str | None:
    """Return why the instance may be down only because of a key; None if keys are no problem.

    No policy replaces such an instance.
    """
    volumes = pod.local_volumes
    if shredded := shredded_volumes(keys, volumes):
        return f"the key of its volume {shredded[0].path} was shredded, so that data is lost"
    if any(volume.encryption and volume.encryption.fault for volume in volumes):
        return "its executor could not unlock its volumes, and they may have all its data"
    why = why_key_missing(keys, volumes)
    return f"it waits {why}, and its data is kept" if why else None


def shredded_volumes[VolumeT: AnyVolume](keys: Keys, volumes: Iterable[VolumeT]) -> list[VolumeT]:
    """Return the volumes whose keys were destroyed, so that their data can never be read again."""
    shredded = []
    for volume in volumes:
        key = keys.known.get(volume.id)
        if key and key.shredded:
            shredded.append(volume)
    return shredded


# -- New volumes ----------------------------------------------------------------------------------


def reservation_for_launch(previous: Pod, reservation: Reservation, spec: PodSpec) -> Reservation:
    """Return the reservation to store for a launch of `spec`. `previous` is the record before it.

    This sets two flags, which later show whether the instance may have data on its agent:

    - `used` on the reservation, if a task may have run on it.
    - `from_start` on each `new` encrypted volume that all launches on the reservation have needed.
      The executor starts no task before it has set up such a volume. So if the setup keeps failing,
      no task has ever run here. A volume that an update adds later does not get the flag.
    """

    def with_from_start(volume: Volume) -> Volume:
        encryption = volume.encryption
        if encryption is None:
            return volume
        is_needed_now = volume.path in spec.volume_paths
        was_always_needed = encryption.from_start or not previous.may_hold_data
        from_start = encryption.new and is_needed_now and was_always_needed
        return replace(volume, encryption=replace(encryption, from_start=from_start))

    volumes = tuple(map(with_from_start, reservation.volumes))
    used = previous.may_hold_data
    if used == reservation.used and volumes == reservation.volumes:
        return reservation
    return replace(reservation, volumes=volumes, used=used)


def unencryptable_volumes(pod: Pod) -> list[Volume]:
    """Return the volumes that the executor found empty, on a disk that does not support encryption.

    A volume counts only if each launch on this agent has needed it (`from_start`). No task of the
    instance has then ever started here.
    """
    refused = []
    for volume in pod.local_volumes:
        encryption = volume.encryption
        if encryption is None or encryption.fault != CANNOT_ENCRYPT:
            continue
        if encryption.new and encryption.from_start:
            refused.append(volume)
    return refused


def cannot_encrypt(pod: Pod) -> bool:
    """Return whether the instance has never run on its agent, because a disk cannot encrypt."""
    return bool(unencryptable_volumes(pod))


def keys_to_make(service: str, before: Reservation | None, after: Reservation) -> list[KeepKey]:
    """Return a request to make and store a key for each encrypted volume that is new in `after`.

    The key of a volume is never made at any other moment.
    """
    existing_ids = {volume.id for volume in before.volumes} if before else set()
    return [
        KeepKey(volume.id, service, volume.encryption.secret)
        for volume in after.volumes
        if volume.encryption and volume.id not in existing_ids
    ]
