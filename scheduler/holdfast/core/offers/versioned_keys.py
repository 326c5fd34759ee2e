"""Finds the keys of svc.yml that need a recent version of Mesos, such as `shm-size`.

An older Mesos runs a task without some of these *versioned keys*, and reports no error. So Holdfast
rejects a new key that the master is too old for, and starts no new pod instance on an agent that is
too old.

There is one exception. Earlier releases of Holdfast did not check the versions, so an instance may
already run with a key that Mesos ignores. That instance keeps restarting as it did before.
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

_NO_LINE = 0
"""The line number of a problem that is not tied to a line of svc.yml."""


@dataclass(frozen=True, slots=True)
class VersionedKey:
    """A key of svc.yml that a pod sets, with the feature of Mesos that it needs."""

    pod_type: str
    """The pod that sets the key."""
    name: str
    """The path below the pod, such as `host-volumes.logs.mode`."""
    feature: Feature
    """The feature, with its first version, and whether the master or the agent must have that."""

    @property
    def path(self) -> str:
        """The complete path in svc.yml."""
        return f"pods.{self.pod_type}.{self.name}"

    def describe_requirement(self, old_versions: Mapping[str, Version]) -> str:
        """Return a text such as "needs Mesos 1.9.0 or later, but the agent has 1.7.3".

        `old_versions` has the versions that are too old, under the keys `master` and `agent`.
        """
        actual = " and ".join(
            f"the {component} has {version_text(version)}"
            for component, version in old_versions.items()
        )
        return f"needs {self.feature.requirement}, but {actual}"


def versioned_keys(*pods: PodSpec) -> tuple[VersionedKey, ...]:
    """Return the keys of the pods that need more than the oldest supported Mesos, each once."""
    keys: dict[VersionedKey, None] = {}  # an ordered set
    for pod in pods:
        for name, feature in _keys_and_features(pod):
            keys[VersionedKey(pod.type, name, feature)] = None
    return tuple(keys)


def _keys_and_features(pod: PodSpec) -> Iterator[tuple[str, Feature]]:
    """Yield the path of each versioned key that the pod sets, with the feature that it needs."""
    if pod.image is not None:
        yield "image", versions.IMAGES
    if pod.ipc_mode is not None:
        yield "ipc-mode", versions.IPC
    if pod.shm_size_mb is not None:
        yield "shm-size", versions.IPC
    for task in pod.tasks:
        if pod.resources(task).limits != LimitsSpec():
            # The limits are in the section of the task, or in that of its resource set.
            section = resources_path(pod, task).removeprefix(f"pods.{pod.type}.")
            yield f"{section}.resource-limits", versions.RESOURCE_LIMITS
    for name, feature in _task_container_keys(pod):
        # With an image, the executor asks its agent directly to launch each task's container. The
        # master never sees these settings, so only the agent's version counts.
        yield name, feature if pod.image is None else feature.sent_by_executor()


def _task_container_keys(pod: PodSpec) -> Iterator[tuple[str, Feature]]:
    """Yield the same for the keys that configure the container in which a task runs."""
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
    definition: ServiceSpec, master: Version, accepted_definitions: Iterable[ServiceSpec] = ()
) -> tuple[Problem, ...]:
    """Return an error for each key of the definition that the master's version is too old for.

    A key that one of the `accepted_definitions` already has is no error. Mesos is upgraded master
    first, so an old master also rules out a key that only the agents need.
    """
    accepted_keys: set[VersionedKey] = set()
    for accepted in accepted_definitions:
        accepted_keys.update(versioned_keys(*accepted.pods))
    old_versions: dict[str, Version] = {Component.MASTER: master}
    return tuple(
        Problem(
            _NO_LINE,
            key.path,
            f"{key.describe_requirement(old_versions)}. Remove the key, or upgrade Mesos",
        )
        for key in versioned_keys(*definition.pods)
        if key.feature.is_newer_than(master) and key not in accepted_keys
    )


def keys_without_effect(definition: ServiceSpec, master: Version) -> tuple[Problem, ...]:
    """Return a warning for each key that a service already has, and the master is too old for."""
    old_versions: dict[str, Version] = {Component.MASTER: master}
    consequence = "It has no effect, and an instance that you add will not start"
    return tuple(
        Problem(
            _NO_LINE,
            key.path,
            f"{key.describe_requirement(old_versions)}. {consequence}",
            kind=Kind.WARNING,
        )
        for key in versioned_keys(*definition.pods)
        if key.feature.is_newer_than(master)
    )


def may_run_without(
    key: VersionedKey,
    records: Sequence[Pod],
    definitions: Mapping[str, ServiceSpec],
    pool: AgentPool,
    master: Version,
    agent: Version,
) -> bool:
    """Return whether an instance may start on the offering agent, although Mesos ignores the key.

    This is the exception for an instance that ran before Holdfast checked versions. All three
    conditions below must hold.

    `records` are the instance's current record, and its earlier records that are kept with old
    volumes. `definitions` has the stored versions of svc.yml by id. `pool` has the agent's offers.
    """
    # 1. Each of the master and the agent that is too old must ignore the key, and not fail the task
    # because of it.
    old_components = set(key.feature.too_old(master, agent))
    if not old_components <= set(key.feature.ignored_by):
        return False
    # 2. A newer agent must be no alternative. Either this agent has one of the instance's volumes,
    # or the master is too old as well, so that no agent would do better.
    has_volume_here = any(_is_on_agent(record, pool) for record in records)
    if not has_volume_here and not key.feature.is_newer_than(master):
        return False
    # 3. The instance must have run with the key before.
    return any(key in _keys_it_ran_with(record, definitions) for record in records)


def _is_on_agent(pod: Pod, pool: AgentPool) -> bool:
    reservation = pod.reservation
    if reservation is None:
        return False
    return reservation.agent_id == pool.agent_id or reservation.hostname == pool.hostname


def _keys_it_ran_with(pod: Pod, definitions: Mapping[str, ServiceSpec]) -> tuple[VersionedKey, ...]:
    """Return the keys in the versions of svc.yml that the instance was deployed or run with."""
    definition_ids = {pod.deployed_config_id}
    for task in pod.tasks:
        # The definition of the task's last launch, and the last one under which the task worked.
        definition_ids.update((task.config_id, task.goal_reached_under))
    specs: list[PodSpec] = []
    for definition_id in definition_ids:
        if definition_id is not None and definition_id in definitions:
            specs += [spec for spec in definitions[definition_id].pods if spec.type == pod.type]
    return versioned_keys(*specs)
