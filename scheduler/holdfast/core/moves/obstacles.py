"""Tells why an instance cannot be copied or stopped for a move at this moment."""

from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract import features


def source_lost(pod: Pod) -> str:
    """Return why the data of the instance cannot be read where it is; "" if it can."""
    held = pod.reservation
    assert held is not None
    if any(task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks):
        return f"agent {held.hostname}, which has its data, is unreachable"
    gone = [volume.path for volume in held.volumes if volume.vanished is not None]
    return f"the folder of its volume {gone[0]} has vanished" if gone else ""


def obstacle(pod: Pod) -> str:
    """Return what must be over before the instance is copied; "" if nothing."""
    held = pod.reservation
    assert held is not None
    if pod.source is not None:
        return "it is being restored from a backup"
    if pod.replaced is not None:
        return "it is being replaced, and has not got its data yet"
    if not pod.tasks or not held.confirmed or pod.hook is not None:
        return f"it has not started on {held.hostname} yet"
    if held.certain.volumes != {volume.id for volume in held.volumes}:
        return "one of its volumes is being created"
    if pod.has_live_tasks and (lacking := release_of(pod.executor).lacks([features.TRANSFER])):
        return lacks_in_words(pod, lacking)
    return ""


def busy(ledger: Ledger, pod: Pod) -> str:
    """Return which work of the instance a stop would break off; "" if none."""
    if is_stopped_for_backup(pod):
        return "it is stopped for a backup"
    if pod.stopping is not None:
        return f"it is being stopped: {pod.stopping}"
    spec = ledger.spec_of(pod)
    for task in pod.tasks:
        if task.live and spec.ends(task.name) and not task.paused:
            return f"its task {task.name} must finish first"
    return ""
