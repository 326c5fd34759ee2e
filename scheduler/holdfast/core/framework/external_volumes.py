"""Keeps a service from taking an external volume that another service has not left yet.

Each core waits only for the writers in its own records, so the definition is refused instead. Two
definitions that both name a volume share it on purpose, which gets a warning. A volume with an
exact name must say that it is `shared`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.core.records.pods import Pod, Retired, Task
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.writers import (
    has_external_volumes,
    unfenced_volumes,
    unreachable_writers,
)
from holdfast.core.uninstall import after_unmount, forget_command, left_mounted
from holdfast.mesos.messages import TaskState
from holdfast.service.external_volumes import shared_with_others, taken_by_others, writable_volumes
from holdfast.service.instance_names import service_key
from holdfast.service.model import Goal, ServiceSpec


@dataclass(frozen=True, slots=True)
class _WithTarget:
    """The tasks of one service with the definition of another, which may deny `fenced`."""

    service: ServiceSpec
    configs: Mapping[str, ServiceSpec]
    pods: Mapping[str, Pod]
    retired: Mapping[str, Retired]


def sharing_warning(spec: ServiceSpec, services: Mapping[str, StoredService]) -> str | None:
    """Return a warning if the definition of another service names a volume of this one."""
    if not any(pod.external_volumes for pod in spec.pods):
        return None
    return shared_with_others(spec, _others(spec, services))


def _others(spec: ServiceSpec, services: Mapping[str, StoredService]) -> Iterator[ServiceSpec]:
    staying = (its.service for its in services.values() if its.uninstalling is None)
    return (other for other in staying if other.name != spec.name)


def still_written(spec: ServiceSpec, services: Mapping[str, StoredService]) -> str | None:
    """Return why the definition must wait for tasks of other services; None if it need not.

    Volumes that the service has already do not block its updates, unless they are for one writer.
    """
    wanted = _named(spec)
    found = list(taken_by_others(spec, _others(spec, services))) if wanted else []
    if spec.name in services:
        wanted -= _named(services[spec.name].service)
    found += [
        text
        for name, its in services.items()
        if wanted and name != spec.name and has_external_volumes(its)
        for text in _writers(its, spec, wanted)
    ]
    if not found:
        return None
    more = f" ({len(found) - 1} more instances block it, too)" if len(found) > 1 else ""
    return (
        f"{spec.name} would be a second writer, which could destroy the data{more}: {found[0]}."
        " Then repeat this command. Nothing was changed"
    )


def _named(spec: ServiceSpec) -> set[str]:
    """Return the external volumes that the instances of a definition can write to."""
    return {
        name
        for pod in spec.pods
        for index in range(pod.count if pod.external_volumes else 0)
        for name in writable_volumes(spec.name, pod, index)
    }


def _writers(its: StoredService, spec: ServiceSpec, wanted: set[str]) -> Iterator[str]:
    """Describe each instance that may write to a wanted volume that it is meant to leave."""
    with_target = _WithTarget(spec, its.configs, its.pods, its.retired)
    shared = _named(its.service) if its.uninstalling is None else set()

    def written(pod: Pod, task: Task) -> set[str]:
        return wanted & (
            unfenced_volumes(its, pod, task) | unfenced_volumes(with_target, pod, task)
        )

    holders: list[tuple[Pod, Retired | None]] = [(pod, None) for pod in its.pods.values()]
    holders += [(left.former, left) for left in its.retired.values()]
    for pod, left in holders:
        if pod.reservation is None:
            continue
        host = pod.reservation.hostname
        who = f"{'the former ' if left else ''}{pod.name} of {its.service.name}"
        allowed = shared if left is None else set()
        at = f"at the URL that ends with /v1/service/{service_key(its.service.name)}"
        volumes = {name for task in pod.tasks for name in written(pod, task)} - allowed
        if volumes and (mounted := left_mounted(its, pod)):
            advice = after_unmount(host, f"{_confirmation(its, pod, host, left)}, {at}")
            yield f"in {its.service.name}, {mounted}. {advice}"
        elif volumes:
            yield (
                f"{who} may still write to the external volume {min(volumes)} from {host}, and the"
                f" volume is not known to be fenced. Wait until it has stopped. If {host} is"
                " unreachable, bring it back, or make sure that the task has stopped (turn the"
                f" machine off, or cut it off from the storage) and, {at}, type"
                f" {_confirmation(its, pod, host, left)}"
            )
        elif left is None:
            again = {name for task in _relaunched(its, pod) for name in written(pod, task)}
            if volumes := again - allowed:
                yield (
                    f"{who} may start again on {host} with the external volume {min(volumes)},"
                    " because the update has not reached it. Wait until it has: `holdfast update"
                    f" status` {at} shows the progress"
                )


def _relaunched(its: StoredService, pod: Pod) -> Iterator[Task]:
    """Yield the tasks that recovery would launch with their former configuration, as running."""
    counts = {each.type: each.count for each in its.service.pods}
    if its.uninstalling is not None or pod.index >= counts.get(pod.type, 0):
        return
    for task in pod.tasks:
        specs = its.configs[task.config_id].pod(pod.type).tasks
        if any(each.name == task.name and each.goal is Goal.RUNNING for each in specs):
            yield replace(task, state=TaskState.RUNNING, confirmed_stopped=False)


def _confirmation(its: StoredService, pod: Pod, host: str, left: Retired | None) -> str:
    """Return the command with which an operator says that the tasks of this record have stopped."""
    if its.uninstalling is not None:
        return forget_command(host)
    if left is not None:
        if any(each.retired == left.id for each in unreachable_writers(its, pod.name)):
            return f"`holdfast pod restart {pod.name} --confirm {pod.name}:stopped`"
        return f"`holdfast volumes forget {left.reservation.resource_id}`"
    command = f"`holdfast pod replace {pod.name} --confirm {pod.name}:stopped`"
    if pod.reservation is not None and pod.reservation.volumes:
        return f"{command}, which starts it elsewhere with EMPTY persistent volumes"
    return command
