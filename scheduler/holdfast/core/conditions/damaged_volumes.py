"""Reports the replicated volumes whose file system is damaged, and finds a snapshot to return to.

A replicated volume is an image in a Ceph storage. If its file system is damaged, the agent cannot
mount it, so the pod instance cannot start on any agent. An operator must repair the file system, or
return to a snapshot from before the damage.

`of_damaged_volumes` yields conditions, which are the faults that operators are shown.
`replicated_volumes.py` and `instances.py` call it with the view, a snapshot of the service's state.
`remedies/` uses `last_good_snapshot` for its advice.
"""

from collections.abc import Iterator

from holdfast.agent.ceph.rules.state import Snapshot
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.crash_loop import crash_loop
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.storage import LIST_VOLUMES_COMMAND, replicated_volume_subject
from holdfast.core.progress.replicated import find_damage, replicated_volumes_of
from holdfast.core.records.failures import LastFailure
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.changes import SCHEDULED_PREFIX
from holdfast.core.replicated.supply import why_image_missing
from holdfast.core.view import View


def of_damaged_volumes(view: View, pod: Pod | None) -> Iterator[Condition]:
    """Yield a condition for each volume of the instance that exists, but cannot be mounted."""
    for volume in replicated_volumes_of(view, pod):
        if why_image_missing(view.replicas, volume):
            continue  # `replicated_volumes.py` reports a missing image.
        # The evidence is a series of failed launches, with the error of the mount.
        if evidence := find_damage(view, volume):
            launch_failure, agent_message = evidence
            yield _damage_condition(view, volume, launch_failure, agent_message)


def _damage_condition(
    view: View, volume: ReplicatedVolume, launch_failure: LastFailure, agent_message: str
) -> Condition:
    subject = replicated_volume_subject(volume)
    # An encrypted volume has ext4, and any other volume has XFS.
    tool = "e2fsck" if volume.encryption else "xfs_repair"
    text = f"{subject} is damaged, and may need `{tool}`. Its agent says: {agent_message}"
    command = LIST_VOLUMES_COMMAND
    if _kept_snapshots(view, volume):
        command = f"holdfast volumes snapshots {volume.pod}"
        if last_good_snapshot(view, volume) is None:
            text += ". It has snapshots, but none is known to be from before the damage"
    return make_instance_condition(
        view, ConditionCode.VOLUME_DAMAGED, subject, launch_failure.first, text, command
    )


def last_good_snapshot(view: View, volume: ReplicatedVolume) -> Snapshot | None:
    """Return the newest snapshot from before the volume was damaged or its server began to crash.

    Return None if no such snapshot is known, or if there is neither damage nor a crash loop.
    """
    good_until = _known_good_until(view, volume)
    if good_until is None:
        return None
    good = [snapshot for snapshot in _kept_snapshots(view, volume) if snapshot.at <= good_until]
    return max(good, key=lambda snapshot: snapshot.at, default=None)


def _known_good_until(view: View, volume: ReplicatedVolume) -> float | None:
    """Return the latest time before the fault at which the volume is known to have worked.

    Without known damage, that is when the server's crash loop began. With damage, it is the later
    of the last scheduled snapshot before the failed launch, and the last healthy measurement.
    """
    evidence = find_damage(view, volume)
    if evidence is None:
        loop = crash_loop(view, view.pods.get(volume.pod))
        return loop.since if loop is not None else None

    launch_failure, _agent_message = evidence
    # The schedule only takes a snapshot of a volume that works.
    # `launch_failure.first` and `launch_failure.at` are the times of the first and the last
    # failure.
    good_times = [
        snapshot.at
        for snapshot in _kept_snapshots(view, volume)
        if snapshot.name.startswith(SCHEDULED_PREFIX) and snapshot.at < launch_failure.at
    ]
    # The volume also worked until its executor first reported a fault, or else last reported.
    measurement = view.evidence.volumes.get(volume.id)
    if measurement is not None:
        worked_until = measurement.fault.since if measurement.fault else measurement.reported_at
        good_times.append(min(worked_until, launch_failure.first))
    return max(good_times, default=None)


def _kept_snapshots(view: View, volume: ReplicatedVolume) -> list[Snapshot]:
    """Return the snapshots that `holdfast volumes restore` accepts.

    It refuses those that are about to be removed, and all of an image that counts as missing, for
    example because its claim is damaged.
    """
    image = view.replicas.image_of(volume)
    if image is None or why_image_missing(view.replicas, volume):
        return []
    return [snapshot for snapshot in image.snapshots if snapshot.name not in volume.drop]
