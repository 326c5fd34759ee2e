"""Creates the conditions that affect pod instances, and explains their impact on the data.

A condition is a fault, or work under way, that operators are shown. Each condition has a sentence
on the data, such as "Its volumes are kept." The default sentence of a condition's code is written
for instances with intact local volumes (persistent volumes on one agent). That sentence would be
false if the data is already lost, or if the instance has no volumes, external volumes, or
replicated volumes (images in a Ceph storage that any agent can attach).

So the modules of this package create such conditions with `make_instance_condition`. It reads the
view, a snapshot of the service, and takes the first sentence that applies:

1. The data is known to be lost or in doubt.
2. The sentence that the caller has passed.
3. The sentence for the code and for the kind of volumes that the instances have.
"""

from collections.abc import Iterable, Iterator, Sequence

from holdfast.core.conditions.codes import ConditionCode, Severity
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.instances.encryption import shredded_volumes
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.progress.replicated import is_without_volume, missing_images, unknown_volumes
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.volume_use import VANISHED

# A failover starts an instance on another agent with its replicated volumes.
_FAILOVER_KEEPS_DATA = (
    "Its data is in its storage, not on that agent. A failover keeps all that it has synced."
)
_AGENT_LOST = {
    ConditionCode.DISASTER: (
        "The volumes are in their storage. A failover keeps all that was synced."
    ),
    ConditionCode.DECISION_NEEDED: _FAILOVER_KEEPS_DATA,
    ConditionCode.AGENT_UNREACHABLE: _FAILOVER_KEEPS_DATA,
}
"""The codes for a lost agent, each with its sentence for instances with replicated volumes."""

_NO_VOLUMES = "It has no volumes."
_WITHOUT_VOLUMES = {
    ConditionCode.DECISION_NEEDED: _NO_VOLUMES,
    ConditionCode.AGENT_UNREACHABLE: _NO_VOLUMES,
    ConditionCode.INSTANCE_CRASHING: _NO_VOLUMES,
    ConditionCode.INSTANCE_DOWN: _NO_VOLUMES,
    ConditionCode.INSTANCE_RESTARTING: _NO_VOLUMES,
    ConditionCode.INSTANCE_STOPPED: _NO_VOLUMES,
    ConditionCode.INSTANCE_UNSTABLE: _NO_VOLUMES,
    ConditionCode.HEALTH_CHECK_FAILING: _NO_VOLUMES,
    ConditionCode.READINESS_LOST: f"{_NO_VOLUMES} It may not serve.",
    ConditionCode.CHECKS_UNREPORTED: f"{_NO_VOLUMES} It may hang without a warning.",
    ConditionCode.SERVICE_WARNS: (
        "The warning comes from the service's own check, and stops nothing."
    ),
}
"""By code, the sentence for instances that have no volumes of any kind."""


def make_instance_condition(
    view: View,
    code: ConditionCode,
    subject: Subject,
    since: float,
    text: str,
    command: str,
    severity: Severity | None = None,
    instances: Iterable[str] = (),
    data: str = "",
) -> Condition:
    """Return a condition that affects pod instances, with the right sentence on their data.

    If the subject is an instance or belongs to an instance, the condition affects that instance.
    Otherwise it affects the `instances`. `severity` defaults to the severity of the code. `data` is
    the caller's own sentence on the data.
    """
    names = _affected_names(subject, instances)
    pods = [view.pods[name] for name in names if name in view.pods]
    data_impact = (
        _why_data_may_be_lost(view, code, subject, pods)
        or data
        or _impact_by_kind_of_volume(view, code, names, pods)
    )
    if severity is None:
        severity = code.severity
    return Condition(code, severity, subject, since, text, command, data_impact, names)


def _affected_names(subject: Subject, other_instances: Iterable[str]) -> tuple[str, ...]:
    name = subject.name if subject.about is SubjectType.INSTANCE else subject.owner
    # The owner of a subject is an instance such as "db-0", a pod type such as "db", or "".
    is_instance_name = name.rpartition("-")[2].isdigit()
    return (name,) if is_instance_name else tuple(other_instances)


def _why_data_may_be_lost(
    view: View, code: ConditionCode, subject: Subject, pods: Sequence[Pod]
) -> str | None:
    """Return a sentence if the data of an instance is lost or in doubt, and otherwise None.

    The first reason that applies is returned:

    1. The encryption key of a volume was destroyed ("shredded").
    2. The directory of a volume was exchanged, or has older data than before.
    3. A volume cannot be found.
    4. Ceph lacks the image of a volume, or denies access to it.

    Reasons 2 to 4 concern an entire instance. So they are not added to a condition about a single
    volume or backup, for example.
    """
    if unreadable_volumes := list(_volumes_with_shredded_key(view, pods)):
        return (
            f"The data on {', '.join(unreadable_volumes)} is lost: its key was shredded. Restore"
            " newer state or a backup, or replace the instance."
        )
    if code is ConditionCode.VOLUME_MISMATCH:
        return None  # This condition has its own, more exact sentence on the wrong data.
    if subject.about in (SubjectType.INSTANCE, SubjectType.POD):
        if any(pod.wrong_volumes for pod in pods):
            return "A volume has other or older data. The right data is elsewhere, or lost."
        if any(_has_vanished_volume(view, pod) for pod in pods):
            return (
                "The data of a vanished volume is unreachable or lost. A replacement starts EMPTY."
            )
    if subject.about is SubjectType.INSTANCE or code in (
        ConditionCode.TOO_MANY_DOWN,
        ConditionCode.DISASTER,
    ):
        return _why_storage_may_lack_data(view, pods)
    return None


def _volumes_with_shredded_key(view: View, pods: Sequence[Pod]) -> Iterator[str]:
    """Yield a description of each volume whose encryption key was destroyed.

    An instance can have such a volume if the scheduler's state was restored from an older copy.
    """
    for pod in pods:
        for volume in shredded_volumes(view.shortage.keys, volumes_of(view, pod)):
            yield f"volume {volume.path} of {pod.name}"


def _has_vanished_volume(view: View, pod: Pod) -> bool:
    """Return whether a local or a replicated volume of the instance cannot be found."""
    if any(_has_vanished(view, volume) for volume in pod.local_volumes):
        return True
    # Ceph lacks the image of a recorded volume, or a volume has neither a record nor an image.
    if missing_images(view, pod) or unknown_volumes(view, pod):
        return True
    # If the scheduler's lost records were rebuilt from Mesos, the record names no volume. Then the
    # volume is searched in the storages, and may not be found.
    return is_without_volume(view, pod)


def _has_vanished(view: View, volume: Volume) -> bool:
    """Return whether the volume's directory is gone. A measurement overrides the stored fault."""
    if volume.vanished is not None:  # the stored time since which the directory is gone
        return True
    measurement = view.evidence.volumes.get(volume.id)
    if measurement is not None:
        return measurement.fault is not None and measurement.fault.kind == VANISHED
    if volume.fault is None:
        return False
    stored_fault_kind, _since = volume.fault
    return stored_fault_kind == VANISHED


def _why_storage_may_lack_data(view: View, pods: Sequence[Pod]) -> str | None:
    """Return a sentence if the storage lacks a replicated volume, or denies access; else None."""
    missing_ids: list[str] = []
    created_ids: list[str] = []
    for pod in pods:
        missing_ids += missing_images(view, pod)
        created_ids += [volume.id for volume in volumes_of(view, pod) if volume.created]
    if missing_ids:
        return f"The storage does not have volume {', '.join(missing_ids)}."
    if view.replicas.with_refusing_storage(created_ids):
        return "The storage refuses the scheduler, so it is not known whether the data is there."
    return None


def _impact_by_kind_of_volume(
    view: View, code: ConditionCode, names: Sequence[str], pods: Sequence[Pod]
) -> str:
    """Return the sentence of the code, adapted to the kind of volumes that the instances have."""
    is_agent_lost = code in _AGENT_LOST
    if is_agent_lost:
        # The data of an instance outlives its agent if its volumes are replicated.
        replicated_count = sum(pod.data_outlives_agent for pod in pods)
        if 0 < replicated_count < len(names):
            return f"{code.data} Those with replicated volumes keep their data in a failover."
        if replicated_count > 0:
            return _AGENT_LOST[code]

    pod_types = {type_of(name) for name in names}
    specs = [spec for spec in view.service.pods if spec.type in pod_types]
    if not specs or any(spec.volume_paths for spec in specs):
        return code.data

    # The instances have neither local nor replicated volumes.
    if code is ConditionCode.RESTORE_FAILING:
        return "What `restore` has written may not be complete. Holdfast cannot undo it."
    if is_agent_lost and all(spec.external_volumes for spec in specs):
        return "The data is on external volumes. An instance that is replaced mounts the same ones."
    if any(spec.keeps_data for spec in specs):  # on external volumes, or in a path of the agent
        return code.data
    return _WITHOUT_VOLUMES.get(code, code.data)
