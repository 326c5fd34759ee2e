"""Checks whether an instance can be copied or stopped for a move to another agent.

The *source* of a move is the instance's present reservation, with its volumes. Each `why_...`
function returns a reason for the operator, or None if it finds no obstacle. The move command
refuses with that reason. A move that has begun waits or fails with it, and `holdfast rebalance`
proposes no move for that instance.

`pod` is the record of the instance, and must have a reservation. `ledger` holds all records of the
service in memory.
"""

from collections.abc import Mapping

from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_signs import ActivityRecords
from holdfast.core.instances.activity_table import CHECKED_BY_GATE, REFUSE, WAIT, Activity
from holdfast.core.instances.encryption import (
    why_key_missing,
    why_no_key_for_new_volume,
    why_secret_unproven,
)
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.executor_release import describe_missing_features, release_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.service.model import VolumeKind
from holdfast_executor.contract import features
from holdfast_executor.contract.volume_use import AGENT_NEEDS_MB, VolumeUse


def describe_unreachable_source(pod: Pod) -> str:
    """Return the message that the instance cannot move because its agent is unreachable."""
    assert pod.reservation is not None
    host = pod.reservation.hostname
    # Replicated volumes are in Ceph, so the instance can start elsewhere without its agent.
    if pod.data_outlives_agent:
        return f"agent {host} is unreachable, and `holdfast pod failover {pod.name}` is for that"
    return f"agent {host}, which has its data, is unreachable"


def why_source_unreadable(pod: Pod) -> str | None:
    """Return why the instance's data cannot be read on its present agent."""
    source = pod.reservation
    assert source is not None
    # An `uncertain` task is on an agent that the master cannot reach.
    if any(task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks):
        return describe_unreachable_source(pod)
    # An executor has found other or older data in the directories of these volumes.
    if wrong_volumes := pod.wrong_volumes:
        return f"its volume {wrong_volumes[0].path} has the wrong data: see `holdfast conditions`"
    for volume in source.volumes:
        if volume.vanished is not None:
            return f"the folder of its volume {volume.path} has vanished"
    return None


def why_not_copyable(records: ActivityRecords, pod: Pod) -> str | None:
    """Return why the instance cannot be copied yet. `records` is the ledger or a snapshot of it."""
    source = pod.reservation
    assert source is not None
    # Another operation on the instance, such as a restore, may rule out a move.
    if other_operation := why_blocked(records, Activity.MOVE, pod.name, REFUSE):
        return other_operation
    # A hook is a command of svc.yml that must run before the first start on new volumes. A
    # reservation is `confirmed` once it is known to exist on the agent.
    has_pending_hook = pod.pending_hook is not None
    if not pod.tasks or not source.confirmed or has_pending_hook:
        return f"it has not started on {source.hostname} yet"
    # A volume that was added later is in the record before Mesos has shown that it exists.
    if source.surely_existing.volumes != {volume.id for volume in source.volumes}:
        return "one of its volumes is being created"
    # The task that sends the data would join the running executor, which may be too old for that.
    if pod.has_live_tasks and not pod.data_outlives_agent:
        missing_features = release_of(pod.executor).lacks([features.TRANSFER])
        if missing_features:
            return describe_missing_features(pod, missing_features)
    return None


def why_key_unavailable(ledger: Ledger, pod: Pod, move: Move | None = None) -> str | None:
    """Return which encryption key the copy must wait for.

    The copy needs the keys of the source's volumes and of the volumes that `move` has made on its
    target. It also needs the means to make keys for target volumes that do not exist yet.
    """
    keys = ledger.keys
    target = move.target if move is not None and move.wants_target else None
    target_volumes = target.volumes if target else ()
    defined_spec = ledger.service.pod(pod.type)
    launched_spec = ledger.spec_of(pod) if pod.tasks and pod.local_volumes else None
    # Each of these returns the rest of a sentence that begins with "it waits". The last one applies
    # after a loss of the records, until an executor confirms the value of a key's secret.
    for_key = (
        why_key_missing(keys, volumes_of(ledger, pod), launched_spec)
        or why_key_missing(keys, target_volumes)
        or why_no_key_for_new_volume(keys, defined_spec.volumes, target_volumes)
        or why_secret_unproven(ledger, defined_spec)
    )
    return f"it waits {for_key}" if for_key else None


def why_source_disk_full(volume_use: Mapping[str, VolumeUse], pod: Pod) -> str | None:
    """Return a message if the disk of the instance's agent is too full to start or stop a task.

    A Mesos agent exits when it cannot write a checkpoint, and ROOT volumes share its disk.
    `volume_use` has the last measurements by volume id. Nothing measures the disk while the
    instance is down, so the measurements of such an instance may be outdated, and are ignored.
    """
    source = pod.reservation
    assert source is not None
    if not pod.has_live_tasks:
        return None
    root_uses = (volume_use.get(v.id) for v in source.volumes if v.kind is VolumeKind.ROOT)
    if all(use is None or use.free >= AGENT_NEEDS_MB for use in root_uses):
        return None
    return (
        f"the disk of agent {source.hostname} has less than {AGENT_NEEDS_MB} MB free, and the agent"
        " may exit if it starts or stops a task. Free some MB there first"
    )


def why_stop_must_wait(ledger: Ledger, pod: Pod) -> str | None:
    """Return why the move must not stop the instance yet: a full disk, or another operation.

    Switchovers and drills (`CHECKED_BY_GATE`) do not count here. The disruption gate, which the
    move asks next and which limits intentional stops, considers them.
    """
    if why := why_source_disk_full(ledger.observed.volume_use, pod):
        return why
    return why_blocked(ledger, Activity.MOVE, pod.name, WAIT, ignored=CHECKED_BY_GATE) or None
