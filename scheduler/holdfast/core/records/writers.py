"""Finds tasks that may still write to an external volume that a pod instance is about to use.

Mesos does not account for external volumes, and the executor's lock does not reach another host.
So a task counts as a writer until its container is known to be gone, its agent is marked as gone,
or an operator confirms that it has stopped. A volume whose driver fences needs none of that.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from holdfast.core.records.pods import Mount, Pod, Retired, Task
from holdfast.core.records.stored_service import Records
from holdfast.mesos.messages import TaskState
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import ExternalVolumeSpec, ServiceSpec


@dataclass(frozen=True, slots=True)
class Writer:
    """The `tasks`, by id, of the instance `pod` that may write to `volumes` from `hostname`.

    `retired` is the id of their record if the instance has left that agent; `since` is when the
    last of them entered its state. `unreachable` if the operator is asked. `mount` is what is known
    of their container once all of them have ended.
    """

    pod: str
    hostname: str
    volumes: tuple[str, ...]
    tasks: tuple[str, ...]
    unreachable: bool
    since: float
    retired: str | None = None
    mount: Mount | None = None

    def is_current(self, name: str) -> bool:
        """Return whether it is the instance `name` itself, on the agent that it still has."""
        return self.pod == name and self.retired is None

    def words(self, name: str) -> str:
        """Return what it is to the instance `name`."""
        who = self.pod
        if self.pod == name:
            who = "it" if self.retired is None else "its former instance"
        volumes = f"external volume{'s' if len(self.volumes) > 1 else ''} {', '.join(self.volumes)}"
        if self.mount is not None:
            ended = f"{who} has ended on {self.hostname}, but"
            if not self.unreachable:
                return f"{ended} the agent must first unmount the {volumes}"
            why = "Mesos has not reported that its container is gone"
            if self.mount is Mount.FAILED:
                why = "the agent could not destroy its container"
            return (
                f"{ended} {why}, so the {volumes} may still be mounted there: mounting it on"
                " another host could destroy the data"
            )
        if not self.unreachable:
            return f"{who} on {self.hostname} still uses the {volumes}, and must stop first"
        return (
            f"{who} may still run on {self.hostname} and write to the {volumes}, which is not"
            " known to be fenced: a second writer could destroy the data"
        )


def has_external_volumes(records: Records) -> bool:
    """Return whether any definition on record has an external volume."""
    return any(pod.external_volumes for each in records.configs.values() for pod in each.pods)


def _has_full_names(records: Records) -> bool:
    pods = (pod for each in records.configs.values() for pod in each.pods)
    return any(volume.is_named_in_full for pod in pods for volume in pod.external_volumes)


def possible_writers(
    records: Records, name: str, config_id: str | None = None, away: Container[str] = ()
) -> list[Writer]:
    """Return who must have stopped before the instance `name` starts in a new container.

    That is the instance itself if it is unreachable, its former instances, and other instances
    from which an update takes a volume over. `config_id` is what it starts with; by default its
    own configuration or the target. `away` are the ids of agents that are out of reach.
    """
    if not has_external_volumes(records):
        return []
    index = type_and_index(name)[1]
    own = records.pods.get(name)
    definitions = [records.configs[config_id] if config_id else records.service]
    if config_id is None and own is not None and own.tasks:
        definitions.append(records.configs[own.launched_with])
    # Of the names that Holdfast forms, only those of shared volumes are equal at several indexes.
    types = sorted({pod.type for each in records.configs.values() for pod in each.pods})
    holders: list[tuple[Pod, Retired | None]] = [
        (pod, None) for type_ in types if (pod := records.pods.get(f"{type_}-{index}")) is not None
    ]
    holders += [(old.former, old) for old in records.retired.values() if old.former.index == index]
    if _has_full_names(records):  # an update can give a name to any instance
        everyone = [(pod, None) for pod in records.pods.values()]
        former = [(old.former, old) for old in records.retired.values()]
        specs = (spec for each in records.configs.values() for spec in each.pods)
        users = {spec.type for spec in specs if spec.external_volumes}
        holders += [
            (pod, old)
            for pod, old in (*everyone, *former)
            if pod.index != index and pod.type in users
        ]
    launches = [task for pod, _ in holders if pod.name == name for task in pod.tasks]
    found = []
    for pod, left in holders:
        if pod.reservation is None:
            continue
        at_risk = {task.id: unfenced_volumes(records, pod, task) for task in pod.tasks}
        if pod.name != name:
            at_risk = {
                task.id: at_risk[task.id]
                & _taken_over(records, name, definitions, launches, pod, task)
                for task in pod.tasks
            }
        elif left is not None and any(
            t.launched >= left.at for t in launches if t.id not in at_risk
        ):
            continue  # a successor was launched, so this was decided before
        tasks = [task for task in pod.tasks if at_risk[task.id]]
        mount = _worst_mount(tasks) if all(task.dead for task in pod.tasks) else None
        unreachable = (
            pod.reservation.agent_id in away
            or any(task.uncertain for task in tasks)
            or mount in (Mount.OVERDUE, Mount.FAILED)
        )
        if tasks and (unreachable or pod.name != name or (left and mount)):
            volumes = tuple(sorted(set[str]().union(*at_risk.values())))
            ids = tuple(task.id for task in tasks)
            retired = left.id if left is not None else None
            host, since = pod.reservation.hostname, max(task.since for task in tasks)
            found.append(Writer(pod.name, host, volumes, ids, unreachable, since, retired, mount))
    return found


def unreachable_writers(records: Records, name: str, away: Container[str] = ()) -> list[Writer]:
    """Return the possible writers of which only an operator can say that they have stopped."""
    return [each for each in possible_writers(records, name, away=away) if each.unreachable]


def may_write(records: Records, pod: Pod) -> bool:
    """Return whether a task of this record may still write to a volume that is not fenced."""
    return any(unfenced_volumes(records, pod, task) for task in pod.tasks)


def awaits_unmount(records: Records, pod: Pod) -> bool:
    """Return whether an offer of the reservation is still needed to show that it is unmounted."""
    tasks = (task for task in pod.tasks if task.unmounting or not task.dead)
    return any(unfenced_volumes(records, pod, task) for task in tasks)


def unfenced_volumes(records: Records, pod: Pod, task: Task) -> set[str]:
    """Return the external volumes that the task may still write to, whoever else mounts them.

    A volume is fenced if svc.yml said so while the task was in reach, and does not deny it now.
    """
    if task.confirmed_stopped or (task.dead and not _may_be_mounted(pod, task)):
        return set()
    launched = _volumes(records.configs[task.config_id], pod.type, pod.index)
    if not launched:
        return set()
    in_full = any(each.fenced for each in launched.values()) and _has_full_names(records)
    denied = {
        name
        for spec in records.service.pods
        for index in {pod.index, *range(spec.count if in_full else 0)}
        for name, volume in writable_volumes(records.service.name, spec, index).items()
        if not volume.fenced
    }
    return {
        name
        for name, volume in launched.items()
        if name in denied or not (volume.fenced or name in task.fenced)
    }


def seen_running(records: Records, pod: Pod, task_id: str) -> Pod:
    """Return the record once Mesos has said that the task runs.

    A confirmation that it has stopped is void. `fenced` in the target applies to it from now on.
    It stands for its container, in which other tasks may have ended.
    """
    task = next(task for task in pod.tasks if task.id == task_id)
    launched = _volumes(records.configs[task.config_id], pod.type, pod.index)
    if not launched:
        return pod
    fenced = tuple(
        name
        for name, volume in _volumes(records.service, pod.type, pod.index).items()
        if volume.fenced
        and name in launched
        and not launched[name].fenced
        and launched[name].driver_options == volume.driver_options
    )
    pod = pod.with_task(replace(task, fenced=fenced, confirmed_stopped=False))
    if task.state is not TaskState.RUNNING:
        return pod
    tasks = (t if t.mount is Mount.FAILED else replace(t, mount=None) for t in pod.tasks)
    return replace(pod, tasks=tuple(tasks))


def hosts_of(writers: Iterable[Writer]) -> str:
    """Return the hostnames of the writers as a list for a message."""
    return ", ".join(sorted({each.hostname for each in writers}))


def what_to_do(records: Records, name: str, writers: Sequence[Writer]) -> str:
    """Return why the instance waits for these writers, and what an operator can type."""
    why = "; ".join(each.words(name) for each in writers)
    hosts = hosts_of(each for each in writers if each.unreachable)
    if not hosts:
        return why
    pod = records.pods.get(name)
    held = pod.reservation if pod is not None else None
    restart, replace_ = (
        f"`holdfast pod {verb} {name} --confirm {name}:stopped`" for verb in ("restart", "replace")
    )
    command = replace_
    if held is not None and not any(each.is_current(name) for each in writers):
        command = restart
    elif held is not None and held.volumes:
        command = (
            f"{replace_}, which starts it elsewhere with EMPTY persistent volumes; or, to keep them"
            f" if the agent is back with another id, {restart}"
        )
    if all(each.mount for each in writers if each.unreachable):
        return (
            f"{why}. Make sure that the volume is not mounted on {hosts} (unmount it, or turn the"
            f" machine off) and type {command}"
        )
    return (
        f"{why}. Bring the agent back, or make sure that the task has stopped (turn {hosts} off,"
        f" or cut it off from the storage) and type {command}"
    )


def waiting_instances(records: Records) -> Iterator[tuple[str, list[Writer]]]:
    """Yield the wanted instances that do not run and have unreachable writers, with those."""
    if not has_external_volumes(records):
        return
    holders = (*records.pods.values(), *(left.former for left in records.retired.values()))
    indexes = {pod.index for pod in holders if any(t.uncertain or t.mount for t in pod.tasks)}
    if indexes and _has_full_names(records):
        indexes = set(range(max(spec.count for spec in records.service.pods)))
    for spec in records.service.pods:
        for name in (f"{spec.type}-{index}" for index in sorted(indexes) if index < spec.count):
            pod = records.pods.get(name)
            runs = pod is not None and pod.has_live_tasks
            if not runs and (writers := unreachable_writers(records, name)):
                yield name, writers


def _may_be_mounted(pod: Pod, task: Task) -> bool:
    """Return whether the container of a task that has ended may still be there."""
    gone = any(each.state is TaskState.GONE_BY_OPERATOR for each in pod.tasks)
    return not gone and (task.unmounting or task.mount is Mount.FAILED)


def _worst_mount(tasks: Sequence[Task]) -> Mount | None:
    mounts = {task.mount for task in tasks}
    return next((m for m in (Mount.FAILED, Mount.OVERDUE, Mount.HELD) if m in mounts), None)


def _taken_over(
    records: Records,
    name: str,
    definitions: Sequence[ServiceSpec],
    launches: Sequence[Task],
    other: Pod,
    task: Task,
) -> set[str]:
    """Return the volumes of the instance `name` that the task of another one must have left.

    Not those that one definition gives to both, nor those that `name` was launched with since.
    """
    type_, index = type_and_index(name)
    wanted = {volume for each in definitions for volume in _volumes(each, type_, index)}
    for each in (*definitions, records.configs[task.config_id]):
        counts = {pod.type: pod.count for pod in each.pods}
        if index < counts.get(type_, 0) and other.index < counts.get(other.type, 0):
            of_other = _volumes(each, other.type, other.index)
            wanted -= _volumes(each, type_, index).keys() & of_other.keys()
    for launch in launches:
        if launch.launched > task.launched:
            wanted -= _volumes(records.configs[launch.config_id], type_, index).keys()
    return wanted


def _volumes(service: ServiceSpec, pod_type: str, index: int) -> dict[str, ExternalVolumeSpec]:
    pod = next((each for each in service.pods if each.type == pod_type), None)
    return writable_volumes(service.name, pod, index) if pod is not None else {}
