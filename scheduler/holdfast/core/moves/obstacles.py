"""Tells why an instance cannot be copied or stopped for a move at this moment."""

from collections.abc import Mapping

from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_signs import Records
from holdfast.core.instances.activity_table import OF_PEERS, REFUSE, WAIT, Activity
from holdfast.core.instances.encryption import missing_key, missing_source, unproven_secret
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.service.model import VolumeKind
from holdfast_executor.contract import features
from holdfast_executor.contract.volume_use import AGENT_NEEDS_MB, VolumeUse


def unreachable_words(pod: Pod) -> str:
    """Say that the agent of the instance is unreachable."""
    assert pod.reservation is not None
    host = pod.reservation.hostname
    if pod.data_outlives_agent:
        return f"agent {host} is unreachable, and `holdfast pod failover {pod.name}` is for that"
    return f"agent {host}, which has its data, is unreachable"


def source_lost(pod: Pod) -> str:
    """Return why the data of the instance cannot be read where it is; "" if it can."""
    held = pod.reservation
    assert held is not None
    if any(task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks):
        return unreachable_words(pod)
    if wrong := pod.wrong_volumes:
        return f"its volume {wrong[0].path} has the wrong data: see `holdfast conditions`"
    gone = [volume.path for volume in held.volumes if volume.vanished is not None]
    return f"the folder of its volume {gone[0]} has vanished" if gone else ""


def why_not_copied(records: Records, pod: Pod) -> str:
    """Return what must be over before the instance is copied; "" if nothing."""
    held = pod.reservation
    assert held is not None
    if why := obstacle(records, Activity.MOVE, pod.name, REFUSE):
        return why
    if not pod.tasks or not held.confirmed or pod.hook is not None:
        return f"it has not started on {held.hostname} yet"
    if held.certain.volumes != {volume.id for volume in held.volumes}:
        return "one of its volumes is being created"
    sends = pod.has_live_tasks and not pod.data_outlives_agent
    if sends and (lacking := release_of(pod.executor).lacks([features.TRANSFER])):
        return lacks_in_words(pod, lacking)
    return ""


def lacks_key(ledger: Ledger, pod: Pod, move: Move | None = None) -> str:
    """Return which key the copy waits for: that of a volume, or one for the target; "" if none."""
    keys, target = ledger.keys, move.target if move is not None and move.copies else None
    made, asked = target.volumes if target else (), ledger.service.pod(pod.type)
    launched = ledger.spec_of(pod) if pod.tasks and pod.local_volumes else None
    why = missing_key(keys, volumes_of(ledger, pod), launched) or missing_key(keys, made)
    why = why or missing_source(keys, asked.volumes, made) or unproven_secret(ledger, asked)
    return f"it waits {why}" if why else ""


def source_full(used: Mapping[str, VolumeUse], pod: Pod) -> str:
    """Return why the agent of the instance must not start or stop a task now; "" if it may.

    A Mesos agent exits when it cannot write a checkpoint, and ROOT volumes share its disk. Nothing
    measures the disk while the instance is down, so what is known then may be long over.
    """
    held = pod.reservation
    assert held is not None
    uses = (used.get(volume.id) for volume in held.volumes if volume.kind is VolumeKind.ROOT)
    if not pod.has_live_tasks or all(use is None or use.free >= AGENT_NEEDS_MB for use in uses):
        return ""
    return (
        f"the disk of agent {held.hostname} has less than {AGENT_NEEDS_MB} MB free, and the agent"
        " may exit if it starts or stops a task. Free some MB there first"
    )


def busy(ledger: Ledger, pod: Pod) -> str:
    """Return why the instance must not be stopped at this moment; "" if it may."""
    full = source_full(ledger.observed.used, pod)
    return full or obstacle(ledger, Activity.MOVE, pod.name, WAIT, but=OF_PEERS)
