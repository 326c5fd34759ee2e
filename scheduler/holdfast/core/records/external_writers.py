"""Finds the tasks that may still write to an external volume which an instance is about to mount.

An external volume comes from a Docker or CSI driver. Two writers on different hosts could destroy
its data. Mesos does not account for such volumes, and the executor's lock only works on one host.
So a task counts as a writer until its container is known to be gone, its agent is marked as gone,
or an operator confirms that the task has stopped. The new instance does not start before that.

The exception is a *fenced* volume: svc.yml declares that its driver cuts the old writer off.

A writer can be the instance itself on an unreachable agent. It can be a *retired* record, which an
instance leaves on its old agent when it is replaced. And it can be another instance, if an update
of svc.yml gives that instance's volume to this one. A *definition* is one version of svc.yml, and
the *target*, `records.service`, is the definition that the service should run.

Holdfast normally appends the instance's index to a volume's name. A volume that is *named in full*
gets no index, so an update can give it to any instance. Of the tasks here, a `dead` one has ended,
and an `uncertain` one may still run on an unreachable agent. `Task.mount_state` says whether the
container of a task that has ended may still have the volumes mounted.

`possible_writers` is the main function. `blocked_start_message` explains its result to operators.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.stored_service import InstanceRecords
from holdfast.core.records.task_records import MountState, Task
from holdfast.mesos.messages import TaskState
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import ExternalVolumeSpec, PodSpec, ServiceSpec


@dataclass(frozen=True, slots=True)
class PossibleWriter:
    """An instance on one host whose tasks may still write to external volumes."""

    pod: str
    """The name of the instance."""
    hostname: str
    volumes: tuple[str, ...]
    """The volumes that are at risk, as `DRIVER/NAME`."""
    tasks: tuple[str, ...]
    """The ids of the tasks that may write."""
    unreachable: bool
    """Whether an operator must confirm the end of the writer, because Mesos cannot report it: the
    agent is unreachable, or the container was not destroyed in time."""
    since: float
    """When the last of the tasks entered its state, in seconds since the epoch."""
    retired: str | None = None
    """The id of the retired record that has the tasks; None if they are the instance's own."""
    mount: MountState | None = None
    """The state of the container once all tasks of the instance have ended; None before that."""

    def is_current(self, name: str) -> bool:
        """Return whether the writer is the instance `name` itself, on its present agent."""
        return self.pod == name and self.retired is None

    def describe(self, waiting_instance: str) -> str:
        """Return a message that explains why `waiting_instance` must wait for this writer."""
        who = self.pod
        if self.pod == waiting_instance:
            who = "it" if self.retired is None else "its former instance"
        volumes = f"external volume{'s' if len(self.volumes) > 1 else ''} {', '.join(self.volumes)}"
        if self.mount is not None:
            return self._describe_ended(who, volumes)
        if not self.unreachable:
            return f"{who} on {self.hostname} still uses the {volumes}, and must stop first"
        return (
            f"{who} may still run on {self.hostname} and write to the {volumes}, which is not"
            " known to be fenced: a second writer could destroy the data"
        )

    def _describe_ended(self, who: str, volumes: str) -> str:
        """Return the message for tasks that have ended, while their container may still exist."""
        ended = f"{who} has ended on {self.hostname}, but"
        if not self.unreachable:
            return f"{ended} the agent must first unmount the {volumes}"
        if self.mount is MountState.FAILED:
            why = "the agent could not destroy its container"
        else:
            why = "Mesos has not reported that its container is gone"
        return (
            f"{ended} {why}, so the {volumes} may still be mounted there: mounting it on"
            " another host could destroy the data"
        )


class _Candidate(NamedTuple):
    """The record of an instance that could be a writer."""

    pod: Pod
    retired: Retired | None
    """The retired record that contains `pod`; None if `pod` is an instance's present record."""


# -- the writers that block an instance -----------------------------------------------------------


def possible_writers(
    records: InstanceRecords, name: str, config_id: str | None = None, away: Container[str] = ()
) -> list[PossibleWriter]:
    """Return the writers that must have stopped before the instance starts in a new container.

    `config_id` is the definition that the instance starts with. Without it, both the target and
    the instance's last definition count. `away` has the ids of the agents that are unreachable.

    Three kinds of records can be writers:

    1. Another instance counts if it may write to a volume that this instance takes over.
    2. The instance's own retired record counts if it is unreachable, or if its tasks have ended and
       their container may still exist. It no longer counts once the instance was launched again.
    3. The instance's present record counts only if it is unreachable.
    """
    if not has_external_volumes(records):
        return []
    definitions = _start_definitions(records, name, config_id)
    candidates = _candidates(records, name)
    own_launches = [task for pod, _ in candidates if pod.name == name for task in pod.tasks]
    writers = []
    for pod, retired in candidates:
        if pod.reservation is None:
            continue
        is_other_instance = pod.name != name
        volumes_by_task = {task.id: unfenced_volumes(records, pod, task) for task in pod.tasks}
        if is_other_instance:
            # Case 1: only the volumes that pass from the other instance to this one are at risk.
            for task in pod.tasks:
                taken_over = _volumes_taken_over(
                    records, name, definitions, own_launches, pod, task
                )
                volumes_by_task[task.id] = volumes_by_task[task.id] & taken_over
        elif retired is not None and _has_successor(retired, own_launches):
            continue  # case 2: this writer was already ruled out before the later launch
        writer = _as_writer(pod, retired, volumes_by_task, away)
        if writer is None:
            continue
        # Cases 2 and 3: the instance's own tasks on a reachable agent do not count, because they
        # are stopped in the normal way before a new launch. But on an agent that the instance has
        # left, their container may keep the volume mounted after they have ended.
        awaits_old_container = retired is not None and writer.mount is not None
        if writer.unreachable or is_other_instance or awaits_old_container:
            writers.append(writer)
    return writers


def unreachable_writers(
    records: InstanceRecords, name: str, away: Container[str] = ()
) -> list[PossibleWriter]:
    """Return the instance's possible writers whose end only an operator can confirm."""
    return [writer for writer in possible_writers(records, name, away=away) if writer.unreachable]


def instances_blocked_by_writers(
    records: InstanceRecords,
) -> Iterator[tuple[str, list[PossibleWriter]]]:
    """Yield (name, writers) for each instance of the target that is down, and whose start waits
    for an operator to confirm that these writers have stopped."""
    if not has_external_volumes(records):
        return
    # To save time, only those indexes are examined at which some record has a task that is
    # unreachable, or whose container may still exist.
    all_pods = (
        *records.pods.values(),
        *(retired.former_record for retired in records.retired.values()),
    )
    indexes = {
        pod.index
        for pod in all_pods
        if any(task.uncertain or task.mount_state for task in pod.tasks)
    }
    if indexes and _has_full_names(records):
        # A volume that is named in full can block an instance with any index.
        indexes = set(range(max(spec.count for spec in records.service.pods)))
    for spec in records.service.pods:
        names = [f"{spec.type}-{index}" for index in sorted(indexes) if index < spec.count]
        for name in names:
            pod = records.pods.get(name)
            if pod is not None and pod.has_live_tasks:
                continue
            if writers := unreachable_writers(records, name):
                yield name, writers


def _start_definitions(
    records: InstanceRecords, name: str, config_id: str | None
) -> list[ServiceSpec]:
    """Return the definitions that the instance may start with."""
    definitions = [records.configs[config_id] if config_id else records.service]
    pod = records.pods.get(name)
    if config_id is None and pod is not None and pod.tasks:
        definitions.append(records.configs[pod.launched_with])
    return definitions


def _candidates(records: InstanceRecords, name: str) -> list[_Candidate]:
    """Return the present and retired records that could have a volume of the instance `name`.

    A volume's name normally ends with the instance's index. Instances with different indexes then
    have the same volume only if it is meant to be shared. So only records with the same index
    count, unless a volume is named in full.
    """
    _, index = type_and_index(name)
    candidates = []
    for pod_type in sorted({spec.type for spec in _all_pod_specs(records)}):
        pod = records.pods.get(f"{pod_type}-{index}")
        if pod is not None:
            candidates.append(_Candidate(pod, None))
    for retired in records.retired.values():
        if retired.former_record.index == index:
            candidates.append(_Candidate(retired.former_record, retired))
    if not _has_full_names(records):
        return candidates

    # An update can give a full name to any instance, so the other indexes count too.
    types_with_volumes = {spec.type for spec in _all_pod_specs(records) if spec.external_volumes}
    for pod in records.pods.values():
        if pod.index != index and pod.type in types_with_volumes:
            candidates.append(_Candidate(pod, None))
    for retired in records.retired.values():
        if (
            retired.former_record.index != index
            and retired.former_record.type in types_with_volumes
        ):
            candidates.append(_Candidate(retired.former_record, retired))
    return candidates


def _has_successor(retired: Retired, own_launches: Sequence[Task]) -> bool:
    """Return whether the instance was launched again after it had left this retired record."""
    retired_task_ids = {task.id for task in retired.tasks}
    return any(
        task.launched_at >= retired.at for task in own_launches if task.id not in retired_task_ids
    )


def _volumes_taken_over(
    records: InstanceRecords,
    name: str,
    definitions: Sequence[ServiceSpec],
    own_launches: Sequence[Task],
    other_pod: Pod,
    other_task: Task,
) -> set[str]:
    """Return the volumes that `other_task` must have released before the instance `name` starts.

    These are all volumes of `name`, with two exceptions. The caller checks which of them the other
    task really mounts.

    `definitions` are those that `name` may start with, and `own_launches` are its tasks on record.
    """
    pod_type, index = type_and_index(name)
    volumes: set[str] = set()
    for definition in definitions:
        volumes.update(_volumes_of(definition, pod_type, index))
    # Exception 1: a volume that one definition gives to both instances is shared on purpose.
    for definition in (*definitions, records.configs[other_task.config_id]):
        counts = {spec.type: spec.count for spec in definition.pods}
        if index < counts.get(pod_type, 0) and other_pod.index < counts.get(other_pod.type, 0):
            own_volumes = _volumes_of(definition, pod_type, index)
            other_volumes = _volumes_of(definition, other_pod.type, other_pod.index)
            volumes -= own_volumes.keys() & other_volumes.keys()
    # Exception 2: if `name` was launched with a volume later than the other task, then it has
    # already taken that volume over.
    for launch in own_launches:
        if launch.launched_at > other_task.launched_at:
            volumes -= _volumes_of(records.configs[launch.config_id], pod_type, index).keys()
    return volumes


def _as_writer(
    pod: Pod,
    retired: Retired | None,
    volumes_by_task: dict[str, set[str]],
    unreachable_agents: Container[str],
) -> PossibleWriter | None:
    """Describe a record as a writer; None if none of its tasks puts a volume at risk.

    `volumes_by_task` has the volumes at risk by task id.
    """
    assert pod.reservation is not None
    tasks = [task for task in pod.tasks if volumes_by_task[task.id]]
    if not tasks:
        return None
    mount = _worst_mount(tasks) if all(task.dead for task in pod.tasks) else None
    needs_operator = (
        pod.reservation.agent_id in unreachable_agents
        or any(task.uncertain for task in tasks)
        or mount in (MountState.OVERDUE, MountState.FAILED)
    )
    volumes = {volume for task in tasks for volume in volumes_by_task[task.id]}
    return PossibleWriter(
        pod=pod.name,
        hostname=pod.reservation.hostname,
        volumes=tuple(sorted(volumes)),
        tasks=tuple(task.id for task in tasks),
        unreachable=needs_operator,
        since=max(task.since for task in tasks),
        retired=retired.id if retired is not None else None,
        mount=mount,
    )


def _worst_mount(tasks: Sequence[Task]) -> MountState | None:
    """Return the most serious container state among the tasks; None if no container remains."""
    states = {task.mount_state for task in tasks}
    for state in (MountState.FAILED, MountState.OVERDUE, MountState.HELD):
        if state in states:
            return state
    return None


# -- the volumes that one task may write to -------------------------------------------------------


def unfenced_volumes(records: InstanceRecords, pod: Pod, task: Task) -> set[str]:
    """Return the external volumes that the task may still write to, whoever else mounts them.

    A volume is left out as fenced if both of the following hold:

    - svc.yml declared it as fenced at the task's launch, or later while the task was reachable.
      `Task.fenced` lists the volumes of the second kind.
    - The target does not have the volume without that declaration.
    """
    # An operator has confirmed the task's end, or the task and its container are known to be gone.
    if task.confirmed_stopped or (task.dead and not _may_be_mounted(pod, task)):
        return set()
    mounted = _volumes_of(records.configs[task.config_id], pod.type, pod.index)
    if not mounted:
        return set()
    # A volume that is named in full may have another index in the target.
    has_fenced_volume = any(volume.fenced for volume in mounted.values())
    scan_all_indexes = has_fenced_volume and _has_full_names(records)
    unfenced_in_target = _unfenced_in_target(records.service, pod.index, scan_all_indexes)
    unfenced = set()
    for name, volume in mounted.items():
        was_fenced = volume.fenced or name in task.fenced
        if not was_fenced or name in unfenced_in_target:
            unfenced.add(name)
    return unfenced


def _unfenced_in_target(target: ServiceSpec, index: int, scan_all_indexes: bool) -> set[str]:
    """Return the volumes that the target does not declare as fenced, for one index or for all."""
    names = set()
    for spec in target.pods:
        indexes = {index, *range(spec.count)} if scan_all_indexes else {index}
        for instance_index in indexes:
            volumes = writable_volumes(target.name, spec, instance_index)
            names.update([name for name, volume in volumes.items() if not volume.fenced])
    return names


def _may_be_mounted(pod: Pod, task: Task) -> bool:
    """Return whether the container of a task that has ended may still exist."""
    agent_is_marked_gone = any(other.state is TaskState.GONE_BY_OPERATOR for other in pod.tasks)
    return not agent_is_marked_gone and (task.unmounting or task.mount_state is MountState.FAILED)


def may_write(records: InstanceRecords, pod: Pod) -> bool:
    """Return whether a task of the record may still write to a volume that is not fenced."""
    return any(unfenced_volumes(records, pod, task) for task in pod.tasks)


def awaits_unmount(records: InstanceRecords, pod: Pod) -> bool:
    """Return whether an offer of the reservation is still needed to prove its volumes unmounted.

    Mesos offers an executor's resources only after the executor's container is gone.
    """
    tasks = (task for task in pod.tasks if task.unmounting or not task.dead)
    return any(unfenced_volumes(records, pod, task) for task in tasks)


def after_live_status(records: InstanceRecords, pod: Pod, task_id: str) -> Pod:
    """Return the instance's record after Mesos has reported that one of its tasks is live.

    An operator's confirmation that the task has stopped becomes void. The task is reachable, so a
    volume that the target newly declares as fenced counts as fenced for this task from now on.
    """
    task = next(task for task in pod.tasks if task.id == task_id)
    mounted = _volumes_of(records.configs[task.config_id], pod.type, pod.index)
    if not mounted:
        return pod
    newly_fenced = []
    for name, in_target in _volumes_of(records.service, pod.type, pod.index).items():
        at_launch = mounted.get(name)
        if at_launch is None or at_launch.fenced or not in_target.fenced:
            continue
        # The declaration covers the running task only if the task mounts the volume the same way.
        if at_launch.driver_options == in_target.driver_options:
            newly_fenced.append(name)
    pod = pod.with_task(replace(task, fenced=tuple(newly_fenced), confirmed_stopped=False))
    if task.state is not TaskState.RUNNING:
        return pod
    # All tasks of the instance share one container. The running task already counts as a writer for
    # that container, so the tasks that have ended need not be tracked until an unmount. The state
    # FAILED stays, because it means a container that the agent could not destroy.
    tasks = tuple(
        other if other.mount_state is MountState.FAILED else replace(other, mount_state=None)
        for other in pod.tasks
    )
    return replace(pod, tasks=tasks)


# -- messages -------------------------------------------------------------------------------------


def writer_hosts(writers: Iterable[PossibleWriter]) -> str:
    """Return the hostnames of the writers, as a list for a message."""
    return ", ".join(sorted({writer.hostname for writer in writers}))


def blocked_start_message(
    records: InstanceRecords, name: str, writers: Sequence[PossibleWriter]
) -> str:
    """Return a message that says why the instance waits, and what an operator can do about it."""
    why = "; ".join(writer.describe(name) for writer in writers)
    unreachable = [writer for writer in writers if writer.unreachable]
    hosts = writer_hosts(unreachable)
    if not hosts:  # the wait ends by itself
        return why
    command = _confirming_command(records, name, writers)
    if all(writer.mount for writer in unreachable):  # all tasks have ended
        return (
            f"{why}. Make sure that the volume is not mounted on {hosts} (unmount it, or turn the"
            f" machine off) and type {command}"
        )
    return (
        f"{why}. Bring the agent back, or make sure that the task has stopped (turn {hosts} off,"
        f" or cut it off from the storage) and type {command}"
    )


def _confirming_command(
    records: InstanceRecords, name: str, writers: Sequence[PossibleWriter]
) -> str:
    """Return the command with which an operator confirms that the writers have stopped."""

    def command(verb: str) -> str:
        return f"`holdfast pod {verb} {name} --confirm {name}:stopped`"

    pod = records.pods.get(name)
    reservation = pod.reservation if pod is not None else None
    if reservation is None:  # the instance has no agent on which it could restart
        return command("replace")
    if not any(writer.is_current(name) for writer in writers):  # it can start where it is
        return command("restart")
    if not reservation.volumes:  # a replacement loses no persistent volume
        return command("replace")
    return (
        f"{command('replace')}, which starts it elsewhere with EMPTY persistent volumes; or, to"
        f" keep them if the agent is back with another id, {command('restart')}"
    )


# -- external volumes in the definitions ----------------------------------------------------------


def has_external_volumes(records: InstanceRecords) -> bool:
    """Return whether any stored definition has an external volume."""
    # This runs before each launch, so it does not use the generator `_all_pod_specs`.
    return any(spec.external_volumes for config in records.configs.values() for spec in config.pods)


def _has_full_names(records: InstanceRecords) -> bool:
    """Return whether a stored definition has a volume whose name gets no instance index."""
    return any(
        volume.is_named_in_full
        for spec in _all_pod_specs(records)
        for volume in spec.external_volumes
    )


def _all_pod_specs(records: InstanceRecords) -> Iterator[PodSpec]:
    """Yield the pod types of all stored definitions."""
    for definition in records.configs.values():
        yield from definition.pods


def _volumes_of(service: ServiceSpec, pod_type: str, index: int) -> dict[str, ExternalVolumeSpec]:
    """Return by `DRIVER/NAME` the external volumes that a definition lets an instance write to."""
    spec = next((spec for spec in service.pods if spec.type == pod_type), None)
    return writable_volumes(service.name, spec, index) if spec is not None else {}
