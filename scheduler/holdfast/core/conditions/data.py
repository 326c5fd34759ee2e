"""Decides what a condition means for the data of the instances that it affects.

A code has the words for sound local volumes. All other cases are here.
"""

from collections.abc import Iterable, Sequence

from holdfast.core.conditions.codes import Code, Severity
from holdfast.core.conditions.condition import About, Condition, Subject
from holdfast.core.instances.encryption import shredded_volumes
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.progress.replicated import is_without_volume, missing_images, unknown_volumes
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.volume_use import VANISHED

_FAILS_OVER = (
    "Its data is in its storage, not on that agent. A failover keeps all that it has synced."
)
_AGENT_LOST = {
    Code.DISASTER: "The volumes are in their storage. A failover keeps all that was synced.",
    Code.DECISION_NEEDED: _FAILS_OVER,
    Code.AGENT_UNREACHABLE: _FAILS_OVER,
}
_NONE = "It has no volumes."
_WITHOUT_VOLUMES = {
    Code.DECISION_NEEDED: _NONE,
    Code.AGENT_UNREACHABLE: _NONE,
    Code.INSTANCE_CRASHING: _NONE,
    Code.INSTANCE_DOWN: _NONE,
    Code.INSTANCE_RESTARTING: _NONE,
    Code.INSTANCE_STOPPED: _NONE,
    Code.INSTANCE_UNSTABLE: _NONE,
    Code.HEALTH_CHECK_FAILING: _NONE,
    Code.READINESS_LOST: f"{_NONE} It may not serve.",
    Code.CHECKS_UNREPORTED: f"{_NONE} It may hang without a warning.",
    Code.SERVICE_WARNS: "The warning comes from the service's own check, and stops nothing.",
}


def affecting(
    view: View,
    code: Code,
    subject: Subject,
    since: float,
    text: str,
    command: str,
    severity: Severity | None = None,
    instances: Iterable[str] = (),
    data: str = "",
) -> Condition:
    """Return a condition of these `instances`, or of the instance that its subject names.

    `data` is what the rule knows better than its code. A loss of data takes precedence over both.
    """
    name = subject.name if subject.about is About.INSTANCE else subject.owner
    names = (name,) if name.rpartition("-")[2].isdigit() else tuple(instances)
    pods = [view.pods[name] for name in names if name in view.pods]
    data = _loss(view, code, subject, pods) or data or _by_kind(view, code, names, pods)
    severity = code.severity if severity is None else severity
    return Condition(code, severity, subject, since, text, command, data, names)


def _loss(view: View, code: Code, subject: Subject, pods: Sequence[Pod]) -> str:
    """Return why nobody can promise that the data is kept; "" if nothing speaks against that."""
    lost = [  # records from an older copy can give an instance such a volume back
        f"volume {volume.path} of {pod.name}"
        for pod in pods
        for volume in shredded_volumes(view.shortage.keys, volumes_of(view, pod))
    ]
    if lost:
        return (
            f"The data on {', '.join(lost)} is lost: its key was shredded. Restore newer state or"
            " a backup, or replace the instance."
        )
    if code is Code.VOLUME_MISMATCH:
        return ""
    if subject.about in (About.INSTANCE, About.POD) and any(pod.wrong_volumes for pod in pods):
        return "A volume has other or older data. The right data is elsewhere, or lost."
    if subject.about in (About.INSTANCE, About.POD) and any(_lacks_volume(view, p) for p in pods):
        return "The data of a vanished volume is unreachable or lost. A replacement starts EMPTY."
    if subject.about is About.INSTANCE or code in (Code.TOO_MANY_DOWN, Code.DISASTER):
        if missing := [id_ for pod in pods for id_ in missing_images(view, pod)]:
            return f"The storage does not have volume {', '.join(missing)}."
        if view.replicas.refused(v.id for pod in pods for v in volumes_of(view, pod) if v.created):
            return (
                "The storage refuses the scheduler, so it is not known whether the data is there."
            )
    return ""


def _lacks_volume(view: View, pod: Pod) -> bool:
    for volume in pod.local_volumes:
        known = view.evidence.volumes.get(volume.id)
        fault = known.fault and known.fault.kind if known else volume.fault and volume.fault[0]
        if volume.vanished is not None or fault == VANISHED:
            return True
    in_storage = missing_images(view, pod) or unknown_volumes(view, pod)
    return bool(in_storage) or is_without_volume(view, pod)


def _by_kind(view: View, code: Code, names: Sequence[str], pods: Sequence[Pod]) -> str:
    """Return what the code means for replicated, local or external volumes, or without any."""
    if code in _AGENT_LOST and (replicated := sum(pod.data_outlives_agent for pod in pods)):
        some = f"{code.data} Those with replicated volumes keep their data in a failover."
        return _AGENT_LOST[code] if replicated == len(names) else some
    types = set(map(type_of, names))
    specs = [spec for spec in view.service.pods if spec.type in types]
    if not specs or any(spec.volume_paths for spec in specs):
        return code.data
    if code is Code.RESTORE_FAILING:
        return "What `restore` has written may not be complete. Holdfast cannot undo it."
    if code in _AGENT_LOST and all(spec.external_volumes for spec in specs):
        return "The data is on external volumes. An instance that is replaced mounts the same ones."
    has_data = any(spec.keeps_data for spec in specs)
    return code.data if has_data else _WITHOUT_VOLUMES.get(code, code.data)
