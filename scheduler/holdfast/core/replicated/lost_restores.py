"""Keeps an instance from starting on a guessed volume after its records were lost in a restore.

After a loss of the records, `--rebuild` makes new ones. The replicated volumes (images in Ceph) are
then *found* by their claims, which are objects next to the images. Normally an instance continues
with its volume of the highest *epoch*, which is the number of the last launch on a volume.

That rule is wrong if a restore or a replacement was under way. The newest volume may then be empty,
and the volume before it has the data that the operator wanted to leave. The rule is also wrong if
an operator had forgotten the newest volume (`volumes forget`). In these cases the found volumes are
*held*: their instance does not start until an operator chooses one with `volumes restore`.

A volume's record has `left` while its instance does not use it. `left.reason` marks a held volume.
"""

from collections.abc import Container, Iterator
from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.core.records.restore_groups import can_return_alone
from holdfast.core.replicated.move_copies import is_half_copy, retired_local_volume_ids

_HELD_SUBJECT = "lost"
"""The stored subject that distinguishes `UNDECIDED` from other causes with the same code."""

UNDECIDED = Cause(
    CauseCode.VOLUME_RESTORED,
    "the records were lost while its instance got other data",
    _HELD_SUBJECT,
)
"""The reason in the record of a held volume."""


def is_rebuilt(pod: Pod) -> bool:
    """Return whether `--rebuild` has made this record, so that only the claims name its volumes.

    Such a record is recognized by being bare. Any other record has a volume, a task, a hook that
    must run before its first start, or a predecessor that it replaces.
    """
    return not (pod.replicated_volume_ids or pod.tasks or pod.pending_hook or pod.predecessor)


def is_held(volume: ReplicatedVolume) -> bool:
    """Return whether the volume waits for an operator's choice."""
    if volume.left is None:
        return False
    reason = volume.left.reason
    return reason.code is CauseCode.VOLUME_RESTORED and reason.subject == _HELD_SUBJECT


def was_restore_target(replicas: Replicas, volume: ReplicatedVolume) -> bool:
    """Return whether the volume's last launch was meant to restore a backup into it.

    Such a volume may be empty, and nothing in its claim shows whether the restore has ended.
    """
    image = replicas.image_of(volume)
    return image is not None and image.claim is not None and image.claim.is_for_restore


def hold_doubtful_volumes(ledger: Ledger) -> Iterator[str]:
    """Hold the found volumes of rebuilt instances that are in doubt. Yield a warning for each.

    The hold is stored, because the evidence for it can disappear: it may be the unfinished restore
    of another instance.
    """
    unplaced_pods = [pod for pod in ledger.pods.values() if is_rebuilt(pod) and not pod.reservation]
    wanted_pods = [pod for pod in unplaced_pods if ledger.position_if_wanted(pod.name) is not None]
    if not wanted_pods:
        return
    types_in_restore = {pod.type for pod in ledger.pods.values() if _is_being_restored(ledger, pod)}
    for pod in wanted_pods:
        found_volumes = [volume for volume in own_volumes(ledger, pod.name) if volume.is_found]
        if found_volumes and _is_in_doubt(ledger, pod, types_in_restore):
            _hold(ledger, found_volumes)
            yield f"{pod.name} does not start: {why_undecided(ledger, pod.name)}"


def _hold(ledger: Ledger, volumes: list[ReplicatedVolume]) -> None:
    """Mark one instance's found volumes as held. Volumes of the same launch return together."""
    for volume in volumes:
        assert volume.left is not None
        same_launch_ids = [
            other.id for other in volumes if other.used and other.epoch == volume.epoch
        ]
        # `volumes restore` with one of the volumes in `together` brings back all of them.
        retirement = replace(volume.left, reason=UNDECIDED, together=tuple(sorted(same_launch_ids)))
        ledger.replicated.put(replace(volume, left=retirement))


def _is_in_doubt(ledger: Ledger, pod: Pod, types_in_restore: Container[str]) -> bool:
    """Return whether only an operator can know which volume has the instance's right data.

    `types_in_restore` has the pod types of which some instance is being restored.

    That is so in four cases:

    1. A volume of the instance is held already.
    2. Its newest volume was never used, so a restore or a replacement had just begun.
    3. An operator had forgotten its newest volume.
    4. A backup was being restored into the instance, or into an instance with the same data.
    """
    if _held_volumes(ledger, pod.name) or _has_unformatted_successor(ledger, pod):
        return True
    if _forgotten_newest_volume(ledger, pod.name) is not None:
        return True
    if can_return_alone(ledger.service.pod(pod.type)):
        return _is_being_restored(ledger, pod)
    # The instances are copies of each other, so the restore of one concerns all of them.
    return pod.type in types_in_restore


def why_undecided(ledger: Ledger, instance: str) -> str | None:
    """Return why the instance waits for an operator, and the choices; None if it does not wait."""
    held_volumes = _held_volumes(ledger, instance)
    forgotten = _forgotten_newest_volume(ledger, instance)
    if forgotten is not None:
        sentences = [
            f"its records were lost, and its last volume was forgotten. `holdfast volumes restore"
            f" {forgotten.id}` takes that back"
        ]
    elif held_volumes:
        sentences = [
            "its records were lost during a restore or a replacement, so its data is not known"
        ]
    else:
        return None

    # Propose the volumes that have data (`used`). Those from before the restore come first.
    candidates = [volume for volume in held_volumes if volume.used and not volume.destroy]
    restore_target_ids = []
    previous_ids = []
    for volume in _newest_first(candidates):
        if was_restore_target(ledger.replicas, volume):
            restore_target_ids.append(volume.id)
        else:
            previous_ids.append(volume.id)

    # Of each kind of replicated volume, only the newest is proposed.
    for volume_id in (*previous_ids[:1], *retired_local_volume_ids(ledger, instance)):
        sentences.append(f"`holdfast volumes restore {volume_id}` continues with data from before")
    if restore_target_ids:
        sentences.append(
            f"If the restore had ended, `holdfast volumes restore {restore_target_ids[0]}`"
            " continues with it"
        )
    return ". ".join(sentences)


def own_volumes(ledger: Ledger, instance: str) -> list[ReplicatedVolume]:
    """Return the volumes, in use or not, that may have the instance's data.

    This excludes foreign volumes (forgotten, or of another installation) and half copies of moves.
    """
    volumes = ledger.replicated.of_pod(instance)
    return [volume for volume in volumes if not volume.foreign and not is_half_copy(volume)]


def _held_volumes(ledger: Ledger, instance: str) -> list[ReplicatedVolume]:
    return [volume for volume in own_volumes(ledger, instance) if is_held(volume)]


def _newest_first(volumes: list[ReplicatedVolume]) -> list[ReplicatedVolume]:
    return sorted(volumes, key=lambda volume: (-volume.epoch, volume.id))


def _newest_volume(ledger: Ledger, instance: str) -> ReplicatedVolume | None:
    return max(own_volumes(ledger, instance), key=lambda volume: volume.epoch, default=None)


def _forgotten_newest_volume(ledger: Ledger, instance: str) -> ReplicatedVolume | None:
    """Return a forgotten volume of the instance, if the instance has used no other volume since."""
    used_epochs = [volume.epoch for volume in own_volumes(ledger, instance) if volume.used]
    last_used_epoch = max(used_epochs, default=0)
    for volume in _newest_first(ledger.replicated.of_pod(instance)):
        if not volume.foreign:
            continue
        image = ledger.replicas.image_of(volume)
        if image is None or image.claim is None or not image.claim.is_forgotten:
            continue
        if not is_half_copy(volume) and volume.epoch >= last_used_epoch:
            return volume
    return None


def _has_unformatted_successor(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the instance's newest volume was never formatted, and is not its first."""
    newest = _newest_volume(ledger, pod.name)
    # A new volume gets the instance's next epoch, so only a first volume has the epoch 1.
    return newest is not None and not newest.used and newest.epoch > 1


def _is_being_restored(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the record or the newest claim shows an unfinished restore of a backup."""
    if is_rebuilt(pod):
        newest = _newest_volume(ledger, pod.name)
        if newest is not None:
            return was_restore_target(ledger.replicas, newest)
    return pod.restore_source is not None  # the backup that the instance is being filled from
