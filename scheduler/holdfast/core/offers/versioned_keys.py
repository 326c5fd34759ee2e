"""Finds the keys of a pod that need a later Mesos, and decides where an instance may use them.

An older Mesos runs a task without some of these keys, and reports no error. No new instance starts
there. An instance that an earlier release of Holdfast started there keeps starting as it did.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.pods import Pod
from holdfast.inputs.problems import Kind, Problem
from holdfast.mesos import versions
from holdfast.mesos.versions import Component, Feature, Version, version_text
from holdfast.service.changes import resources_path
from holdfast.service.model import AccessMode, IpcMode, LimitsSpec, PodSpec, ServiceSpec


@dataclass(frozen=True, slots=True)
class VersionedKey:
    """A key of svc.yml that a pod sets, with the feature of Mesos that it needs."""

    pod_type: str
    name: str
    """The path below the pod, such as `host-volumes.logs.mode`."""
    feature: Feature

    @property
    def path(self) -> str:
        """The whole path in svc.yml."""
        return f"pods.{self.pod_type}.{self.name}"

    def needs(self, found: Mapping[str, Version]) -> str:
        """Return the words for the version that the key needs, and for those that were found."""
        have = " and ".join(f"the {who} has {version_text(found[who])}" for who in found)
        return f"needs {self.feature.requirement}, but {have}"


def versioned_keys(*pods: PodSpec) -> tuple[VersionedKey, ...]:
    """Return the keys of the pods that need more than the oldest supported Mesos, each once."""
    found = (VersionedKey(pod.type, *each) for pod in pods for each in _features(pod))
    return tuple(dict.fromkeys(found))


def _features(pod: PodSpec) -> Iterator[tuple[str, Feature]]:
    if pod.image is not None:
        yield "image", versions.IMAGES
    if pod.ipc_mode is not None:
        yield "ipc-mode", versions.IPC
    if pod.shm_size_mb is not None:
        yield "shm-size", versions.IPC
    for task in pod.tasks:
        if pod.resources(task).limits != LimitsSpec():
            owner = resources_path(pod, task).removeprefix(f"pods.{pod.type}.")
            yield f"{owner}.resource-limits", versions.RESOURCE_LIMITS
    for name, feature in _features_of_task_containers(pod):
        # With an image, the executor itself launches the container of each task.
        yield name, feature if pod.image is None else feature.sent_by_executor()


def _features_of_task_containers(pod: PodSpec) -> Iterator[tuple[str, Feature]]:
    for host_volume in pod.host_volumes:
        if host_volume.mode is AccessMode.RO:
            yield f"host-volumes.{host_volume.name}.mode", versions.READ_ONLY_HOST_VOLUMES
    for volume in pod.external_volumes:
        if volume.csi is not None:
            yield f"external-volumes.{volume.name}.type", versions.CSI_VOLUMES
        elif volume.mode is AccessMode.RO:
            yield f"external-volumes.{volume.name}.volume-mode", versions.READ_ONLY_DOCKER_VOLUMES
    if pod.seccomp.unconfined:
        yield "seccomp-unconfined", versions.SECCOMP
    if pod.seccomp.profile is not None:
        yield "seccomp-profile-name", versions.SECCOMP
    for task in pod.tasks:
        if task.ipc_mode is IpcMode.PRIVATE:
            yield f"tasks.{task.name}.ipc-mode", versions.IPC
        if task.shm_size_mb is not None:
            yield f"tasks.{task.name}.shm-size", versions.IPC


def keys_too_new(
    definition: ServiceSpec, master: Version, known: Iterable[ServiceSpec] = ()
) -> tuple[Problem, ...]:
    """Return a problem for each key that is newer than the master, unless a `known` one has it.

    Mesos is upgraded master first. So the master's version also rules out a key that only agents
    need.
    """
    accepted = {key for each in known for key in versioned_keys(*each.pods)}
    found: dict[str, Version] = {Component.MASTER: master}
    return tuple(
        Problem(0, key.path, f"{key.needs(found)}. Remove the key, or upgrade Mesos")
        for key in versioned_keys(*definition.pods)
        if key.feature.is_newer_than(master) and key not in accepted
    )


def keys_without_effect(definition: ServiceSpec, master: Version) -> tuple[Problem, ...]:
    """Return a warning for each key that a service already has, and the master is too old for."""
    found: dict[str, Version] = {Component.MASTER: master}
    outcome = "It has no effect, and an instance that you add will not start"
    return tuple(
        Problem(0, key.path, f"{key.needs(found)}. {outcome}", kind=Kind.WARNING)
        for key in versioned_keys(*definition.pods)
        if key.feature.is_newer_than(master)
    )


def may_run_without(
    key: VersionedKey,
    records: Sequence[Pod],
    configs: Mapping[str, ServiceSpec],
    pool: AgentPool,
    master: Version,
    agent: Version,
) -> bool:
    """Return whether the instance may start on this agent, although Mesos is too old for the key.

    `records` are the instance's present record and those of its retired volumes. The instance must
    have run with the key before, and Mesos must ignore the key instead of failing the task. Then it
    may start on an agent that has one of its volumes, also after a restore. It may go to another
    agent only if the master is too old as well: otherwise a better agent may exist.
    """
    if not set(key.feature.too_old(master, agent)) <= set(key.feature.ignored_by):
        return False
    reservations = (record.reservation for record in records if record.reservation is not None)
    is_own_agent = any(
        held.agent_id == pool.agent_id or held.hostname == pool.hostname for held in reservations
    )
    if not is_own_agent and not key.feature.is_newer_than(master):
        return False
    return any(key in _keys_it_ran_with(record, configs) for record in records)


def _keys_it_ran_with(pod: Pod, configs: Mapping[str, ServiceSpec]) -> tuple[VersionedKey, ...]:
    """Return the keys of its last launch, and of the definitions to which recovery may return."""
    ids = {pod.deployed, *(id_ for task in pod.tasks for id_ in (task.config_id, task.reached))}
    definitions = (configs[id_] for id_ in ids if id_ is not None and id_ in configs)
    return versioned_keys(*(s for each in definitions for s in each.pods if s.type == pod.type))
