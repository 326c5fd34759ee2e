"""Predicts what an update does to each pod instance."""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace

from holdfast.service.changes import executor_changed, pod_changed, running_part, volume_identity
from holdfast.service.differences import field_name, task_differences
from holdfast.service.image_volumes import erased_by_stop, relies_on_image
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ServiceSpec, VolumeKind, VolumeSpec
from holdfast.service.one_off import task_changed
from holdfast.service.volume_kinds import as_replicated, changes_kind, storages_of

NOTHING = "nothing"
RESTART = "restart"
RESIZE = "resize"
START = "start"
DECOMMISSION = "decommission"
REFUSED = "refused"

OTHER_DISK = "stays on its disk; `holdfast pod move` takes an instance to the new one with its data"
OTHER_STORAGE = "keeps its volumes; `holdfast pod move POD --storage {}` converts an instance"


@dataclass(frozen=True, slots=True)
class InstancePreview:
    """The effect of an update on one pod instance, and the reason."""

    name: str
    action: str
    reason: str


def preview_update(
    there: Mapping[str, PodSpec], new: ServiceSpec, idle: Container[str] = ()
) -> Iterator[InstancePreview]:
    """Yield the instances of `new` in their order, then those that are removed.

    `there` has the pod that each existing instance was launched with. In the `idle` ones no
    server runs, so a stop erases nothing.
    """
    wanted = set()
    for pod in new.pods:
        # Instances with the same configuration share one object.
        changes: dict[tuple[int, bool], tuple[str, str]] = {}
        for index in range(pod.count):
            name = f"{pod.type}-{index}"
            wanted.add(name)
            old = there.get(name)
            if old is None:
                yield InstancePreview(name, START, "new instance on a suitable agent")
                continue
            key = id(old), name in idle
            if key not in changes:
                changes[key] = _change(old, pod, name in idle)
            yield InstancePreview(name, *changes[key])
    for name in sorted(there.keys() - wanted, key=type_and_index):
        reason = "removed; its volumes are kept and can be restored"
        yield InstancePreview(name, DECOMMISSION, reason)


def refused_update(old: ServiceSpec, paths: Sequence[str]) -> Iterator[InstancePreview]:
    """Yield each instance of the service as unchanged, because `paths` must not change."""
    for pod in old.pods:
        at = f"pods.{pod.type}"
        its = [path for path in paths if path == at or path.startswith(f"{at}.")]
        reason = f"must not change: {', '.join(its)}" if its else "the update is refused"
        for index in range(pod.count):
            yield InstancePreview(f"{pod.type}-{index}", REFUSED if its else NOTHING, reason)


def _change(old: PodSpec, new: PodSpec, is_idle: bool) -> tuple[str, str]:
    if not any(
        pod_changed(old, new) if task.backup or task.reruns else task_changed(old, new, task.name)
        for task in new.tasks
    ):
        recrypts = new.replicated_volumes and old.encryptions != new.encryptions
        if recrypts or (new.volume_paths and storages_of(old) != storages_of(new)):
            return NOTHING, OTHER_STORAGE.format(storages_of(new)[0])
        return NOTHING, OTHER_DISK if _needs_other_disk(old, new) else _growth(old, new)
    changed, data = ", ".join(_changes(old, new)), "with its data"
    if not is_idle and (paths := erased_by_stop(old, new)):
        data = f"WITHOUT its files in {paths}"
        if relies_on_image(old):
            data += ", so it waits for `holdfast pod restart --force`"
    if changes_kind(old, new):
        old, new = as_replicated(old), as_replicated(new)
    if _size(old) != _size(new):
        return RESIZE, f"stopped, resized on its agent, started {data}: {changed}"
    if executor_changed(old, new):
        return RESTART, f"whole pod restarts on its agent {data}: {changed}"
    return RESTART, f"its tasks restart on its agent {data}: {changed}"


def _needs_other_disk(old: PodSpec, new: PodSpec) -> bool:
    """Return True if `new` asks for another kind of disk or encryption, or a larger whole disk."""
    before = {volume.path: volume for volume in old.volumes}
    pairs = ((before.get(volume.path, volume), volume) for volume in new.volumes)
    return any(
        (had.kind, had.profiles, had.encryption)
        != (volume.kind, volume.profiles, volume.encryption)
        or (volume.kind is VolumeKind.MOUNT and volume.size_mb > had.size_mb)
        for had, volume in pairs
    )


def _growth(old: PodSpec, new: PodSpec) -> str:
    """Return which replicated volumes get a larger `size`; "" if none."""
    before = {volume.path: volume.size_mb for volume in old.replicated_volumes}
    return ", ".join(
        f"volume {volume.path} gets at least {volume.size_mb} MB without a restart"
        for volume in new.replicated_volumes
        if volume.size_mb > before.get(volume.path, volume.size_mb)
    )


def _size(pod: PodSpec) -> object:
    """Return the size of an instance's reservation, without names and addresses of ports."""

    def disks(volumes: Sequence[VolumeSpec]) -> object:
        return [(volume_identity(volume), volume.size_mb) for volume in volumes]

    sets = {
        each.id: (
            (each.cpus, each.gpus, each.memory_mb, disks(each.volumes)),
            tuple((port.name, port.port, port.ranges) for port in each.ports),
        )
        for each in pod.reserved_sets
    }
    return disks(pod.shared_volumes), sets


def _changes(old: PodSpec, new: PodSpec) -> Iterator[str]:
    """Yield the changed keys of svc.yml that matter to running instances."""
    for field in fields(old):
        part = {field.name: getattr(new, field.name)}
        if field.name == "tasks":
            yield from task_differences(running_part(old), running_part(new))
        elif part[field.name] != getattr(old, field.name) and pod_changed(
            old, replace(old, **part)
        ):
            yield field_name(field.name)
