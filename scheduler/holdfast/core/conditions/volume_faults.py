"""Reports a volume whose file system is read-only, refuses writes, gives errors or has vanished.

The executor probes each volume of its pod instance, and reports any fault. The advice depends on
the kind of volume. A local volume is on a disk of the agent, which an operator must repair. A
replicated volume is an image in a Ceph storage, which a restart of the instance attaches again.

The functions return conditions, which are the faults that operators are shown. `volumes.py` calls
them with the view, a snapshot of the service.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.storage import LIST_VOLUMES_COMMAND
from holdfast.core.evidence.volumes import FileSystemFault, VolumeMeasurement
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast_executor.contract.volume_use import DENIED, READ_ONLY, VANISHED

_CODE_AND_SYMPTOM = {
    READ_ONLY: (ConditionCode.VOLUME_READ_ONLY, "its file system is read-only"),
    DENIED: (ConditionCode.VOLUME_READ_ONLY, "its directory refuses writes"),
    VANISHED: (ConditionCode.VOLUME_VANISHED, "it is no longer there"),
}
"""By the kind of fault, the code of the condition and the description for operators."""

_DEFAULT_CODE_AND_SYMPTOM = (ConditionCode.VOLUME_IO_ERROR, "its file system gives errors")
"""The same for all other kinds, including kinds that only a later executor knows."""


def stored_fault(
    volume: AnyVolume, measurement: VolumeMeasurement | None
) -> FileSystemFault | None:
    """Return the fault that is stored in the record of a local volume, or None.

    Measurements are only kept in memory, so a fault is also stored, for the next scheduler. Once
    this scheduler has its own `measurement`, that replaces the stored fault. The exception is a
    volume that has vanished, which counts for as long as its record says so.
    """
    vanished_since = volume.vanished
    if vanished_since is not None:
        error = "its directory is missing or empty"
        if measurement and measurement.fault and measurement.fault.kind == VANISHED:
            error = measurement.fault.error
        return FileSystemFault(VANISHED, vanished_since, error)
    if measurement is None and volume.fault is not None:
        kind, since = volume.fault
        return FileSystemFault(kind, since, "when it was last measured")
    return None


def local_fault_condition(
    view: View, pod: Pod, volume: AnyVolume, fault: FileSystemFault
) -> Condition:
    """Return the condition for a fault of a volume on the agent's disk."""
    code, symptom = _CODE_AND_SYMPTOM.get(fault.kind, _DEFAULT_CODE_AND_SYMPTOM)
    if fault.kind != READ_ONLY:
        symptom += f" ({fault.error})"
    host = pod.reservation.hostname if pod.reservation else ""
    if fault.kind == DENIED:
        advice = f"Set back its owner, mode or attributes on {host}"
    else:
        advice = f"Look at the disks and the kernel log of {host}"
        if volume.vanished is not None:
            advice += ". Mount the disk or return the directory"
    subject = Subject(SubjectType.VOLUME, volume.path, pod.name)
    text = f"{subject}: {symptom}. {advice}"
    return make_instance_condition(view, code, subject, fault.since, text, LIST_VOLUMES_COMMAND)


def of_replicated_fault(
    view: View, pod: Pod, volume: AnyVolume, fault: FileSystemFault, reported_at: float
) -> Iterator[Condition]:
    """Yield the condition for a fault of a replicated volume, if that mount is still in use.

    Such a fault ends with its mount. So it is ignored if the instance has no live task, or was
    launched again after the report.
    """
    launched_at = min((task.launched_at for task in pod.tasks if task.live), default=None)
    if pod.reservation is None or launched_at is None or reported_at < launched_at:
        return
    if fault.kind == VANISHED:
        # Only the mount is gone. The image is still in the storage.
        code = ConditionCode.VOLUME_IO_ERROR
        symptom = "it is no longer mounted"
    else:
        code, symptom = _CODE_AND_SYMPTOM.get(fault.kind, _DEFAULT_CODE_AND_SYMPTOM)
    if fault.error:
        symptom += f" ({fault.error})"
    if fault.kind == DENIED:
        advice = "Set back its owner, mode or attributes"
        command = LIST_VOLUMES_COMMAND
    else:
        advice = (
            f"Look at storage {volume.storage} and at the kernel log of {pod.reservation.hostname}."
            " A restart attaches it again"
        )
        command = f"holdfast pod restart {pod.name}"
    subject = Subject(SubjectType.VOLUME, volume.path, pod.name)
    text = f"{subject}: {symptom}. {advice}"
    data = "Writes fail. What was synced before is in the storage."
    yield make_instance_condition(view, code, subject, fault.since, text, command, data=data)
