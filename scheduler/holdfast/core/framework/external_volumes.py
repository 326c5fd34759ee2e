"""Keeps a service from taking an external volume to which another service may still write.

An *external volume* belongs to a Docker or CSI driver, and any agent can mount it. Two writers can
destroy its data. Before a service starts a task, it waits for earlier writers, but it knows only
the writers in its own records. So the framework refuses a definition (a svc.yml) that names a
volume which another service is still leaving, by an update or an uninstall.

If the current definitions of two services both name a volume, they share it on purpose, and the
operator gets a warning. A volume that svc.yml gives an exact name must also be marked as `shared`.

A volume is *fenced* if svc.yml says that its storage cuts off an earlier writer. A *retired*
reservation is one that its instance has left, as after a replacement. Its tasks may still run.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.core.records.external_writers import (
    has_external_volumes,
    unfenced_volumes,
    unreachable_writers,
)
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.task_records import Task
from holdfast.core.uninstall import forget_host_command, unmount_advice, why_still_mounted
from holdfast.mesos.messages import TaskState
from holdfast.service.external_volumes import shared_with_others, taken_by_others, writable_volumes
from holdfast.service.instance_names import service_key
from holdfast.service.model import Goal, ServiceSpec


@dataclass(frozen=True, slots=True)
class _RecordsWithNewDefinition:
    """The records of an existing service, combined with the new definition of another service.

    `unfenced_volumes` accepts this in place of a service's records. It then also reports a volume
    that the existing service calls fenced, but the new definition does not.
    """

    service: ServiceSpec
    """The new definition."""
    configs: Mapping[str, ServiceSpec]
    """The stored definitions of the existing service, by config id."""
    pods: Mapping[str, Pod]
    """The instances of the existing service, by name."""
    retired: Mapping[str, Retired]
    """The retired reservations of the existing service, by id."""


def sharing_warning(spec: ServiceSpec, services: Mapping[str, StoredService]) -> str | None:
    """Return a warning if another service's definition names a volume of `spec`, or else None."""
    if not any(pod.external_volumes for pod in spec.pods):
        return None
    return shared_with_others(spec, _other_definitions(spec, services))


def why_second_writer(spec: ServiceSpec, services: Mapping[str, StoredService]) -> str | None:
    """Return why `spec` is refused as a second writer of a volume, or None if it is no such writer.

    `services` are the existing services by name. There are two kinds of conflict:

    1. Another service's definition names the same volume, and the volume allows only one writer.
    2. A task of another service may still write to a volume that its definition no longer names.
       In an update, only the volumes that `spec` adds are checked for this.
    """
    wanted_volumes = _writable_volumes_of(spec)
    conflicts: list[str] = []
    if wanted_volumes:
        conflicts += taken_by_others(spec, _other_definitions(spec, services))
    if spec.name in services:
        wanted_volumes -= _writable_volumes_of(services[spec.name].service)
    if wanted_volumes:
        for name, other in services.items():
            if name != spec.name and has_external_volumes(other):
                conflicts += _describe_writers(other, spec, wanted_volumes)
    if not conflicts:
        return None
    more = f" ({len(conflicts) - 1} more instances block it, too)" if len(conflicts) > 1 else ""
    return (
        f"{spec.name} would be a second writer, which could destroy the data{more}: {conflicts[0]}."
        " Then repeat this command. Nothing was changed"
    )


def _other_definitions(
    spec: ServiceSpec, services: Mapping[str, StoredService]
) -> Iterator[ServiceSpec]:
    """Yield the definition of each other service that is not being uninstalled."""
    for other in services.values():
        if other.uninstalling is None and other.service.name != spec.name:
            yield other.service


def _writable_volumes_of(spec: ServiceSpec) -> set[str]:
    """Return the names of the external volumes that the instances of a definition can write to."""
    names: set[str] = set()
    for pod in spec.pods:
        if pod.external_volumes:
            for index in range(pod.count):
                names.update(writable_volumes(spec.name, pod, index))
    return names


def _describe_writers(
    other: StoredService, new_spec: ServiceSpec, wanted_volumes: set[str]
) -> Iterator[str]:
    """Yield a message for each instance of `other` that may write to one of `wanted_volumes`.

    Such an instance either may be writing now, or has stopped but may be restarted with its old
    definition, which still names the volume.
    """
    combined = _RecordsWithNewDefinition(new_spec, other.configs, other.pods, other.retired)
    # The volumes that the other service's definition still names are shared on purpose.
    shared_volumes = _writable_volumes_of(other.service) if other.uninstalling is None else set()
    at_url = f"at the URL that ends with /v1/service/{service_key(other.service.name)}"

    def wanted_volumes_written_by(pod: Pod, tasks: Iterable[Task]) -> set[str]:
        volumes: set[str] = set()
        for task in tasks:
            volumes |= unfenced_volumes(other, pod, task) | unfenced_volumes(combined, pod, task)
        return volumes & wanted_volumes

    # Check the current instances, and the last record of each instance on a retired reservation.
    instances: list[tuple[Pod, Retired | None]] = [(pod, None) for pod in other.pods.values()]
    instances += [(retired.former_record, retired) for retired in other.retired.values()]
    for pod, retired in instances:
        if pod.reservation is None:
            continue
        host = pod.reservation.hostname
        writer = f"{'the former ' if retired else ''}{pod.name} of {other.service.name}"
        volumes = wanted_volumes_written_by(pod, pod.tasks)
        if retired is None:
            volumes -= shared_volumes

        if volumes:
            command = _command_to_confirm_stop(other, pod, host, retired)
            why_mounted = why_still_mounted(other, pod)
            if why_mounted:  # the tasks have ended, but the unmount has failed or is overdue
                advice = unmount_advice(host, f"{command}, {at_url}")
                yield f"in {other.service.name}, {why_mounted}. {advice}"
            else:
                yield (
                    f"{writer} may still write to the external volume {min(volumes)} from {host},"
                    " and the volume is not known to be fenced. Wait until it has stopped. If"
                    f" {host} is unreachable, bring it back, or make sure that the task has stopped"
                    f" (turn the machine off, or cut it off from the storage) and, {at_url}, type"
                    f" {command}"
                )
        elif retired is None:
            # Nothing writes now. But recovery may restart the tasks of a current instance.
            relaunched_tasks = _tasks_after_recovery(other, pod)
            volumes = wanted_volumes_written_by(pod, relaunched_tasks) - shared_volumes
            if volumes:
                yield (
                    f"{writer} may start again on {host} with the external volume {min(volumes)},"
                    " because the update has not reached it. Wait until it has: `holdfast update"
                    f" status` {at_url} shows the progress"
                )


def _tasks_after_recovery(records: StoredService, pod: Pod) -> Iterator[Task]:
    """Yield the instance's tasks as they would be if recovery restarted them: running again.

    Recovery uses the definition with which a task was launched, and that may still name the volume.
    """
    count_by_type = {pod_spec.type: pod_spec.count for pod_spec in records.service.pods}
    if records.uninstalling is not None or pod.index >= count_by_type.get(pod.type, 0):
        return  # the instance is being removed, so nothing restarts it
    for task in pod.tasks:
        task_specs = records.configs[task.config_id].pod(pod.type).tasks
        if any(spec.name == task.name and spec.goal is Goal.RUNNING for spec in task_specs):
            yield replace(task, state=TaskState.RUNNING, confirmed_stopped=False)


def _command_to_confirm_stop(
    records: StoredService, pod: Pod, host: str, retired: Retired | None
) -> str:
    """Return the command with which an operator confirms that the tasks of `pod` have stopped.

    `retired` is the retired reservation that `pod` belongs to, or None for a current instance.
    """
    if records.uninstalling is not None:
        return forget_host_command(host)
    if retired is not None:
        # If the instance's successor waits for these tasks, its restart takes the confirmation.
        if any(writer.retired == retired.id for writer in unreachable_writers(records, pod.name)):
            return f"`holdfast pod restart {pod.name} --confirm {pod.name}:stopped`"
        return f"`holdfast volumes forget {retired.reservation.resource_id}`"
    command = f"`holdfast pod replace {pod.name} --confirm {pod.name}:stopped`"
    if pod.reservation is not None and pod.reservation.volumes:
        return f"{command}, which starts it elsewhere with EMPTY persistent volumes"
    return command
