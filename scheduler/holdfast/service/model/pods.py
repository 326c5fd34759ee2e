"""A pod, with its placement, hooks and container."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Final

from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.model.backups import ToolFolder
from holdfast.service.model.downloads import DownloadSpec
from holdfast.service.model.images import ImagePin
from holdfast.service.model.replicated import FailoverPolicy, ReplicatedVolumeSpec
from holdfast.service.model.resources import (
    EncryptionSpec,
    ResourceSetSpec,
    VolumeKind,
    VolumeSpec,
)
from holdfast.service.model.tasks import Goal, IpcMode, SecretSpec, TaskSpec
from holdfast_executor.contract.mounts import clean


class Operator(StrEnum):
    """An operator of Marathon's placement constraints, or our SPREAD, which forbids no agent."""

    UNIQUE = "UNIQUE"
    CLUSTER = "CLUSTER"
    IS = "IS"
    IS_NOT = "IS_NOT"
    LIKE = "LIKE"
    UNLIKE = "UNLIKE"
    GROUP_BY = "GROUP_BY"
    MAX_PER = "MAX_PER"
    SPREAD = "SPREAD"


@dataclass(frozen=True, slots=True)
class Constraint:
    """One placement constraint. `field` is `hostname`, `@zone`, `@region` or an agent attribute.

    `parameter` is "" for UNIQUE and SPREAD; a whole number for MAX_PER and GROUP_BY ("" for
    GROUP_BY if the number of values is unknown); a value for IS, IS_NOT and CLUSTER; for LIKE and
    UNLIKE a regular expression that must match the whole value.
    """

    field: str
    operator: Operator
    parameter: str = ""

    def __str__(self) -> str:
        return ":".join(part for part in (self.field, self.operator, self.parameter) if part)

    @property
    def limit(self) -> int:
        """Return how many pod instances may share one value of the field (UNIQUE and MAX_PER)."""
        return 1 if self.operator is Operator.UNIQUE else int(self.parameter)


@dataclass(frozen=True, slots=True)
class RLimitSpec:
    """A POSIX resource limit; None for both values means unlimited."""

    name: str
    soft: int | None
    hard: int | None


@dataclass(frozen=True, slots=True)
class HookSpec:
    """A command that runs in a new pod instance, on its new volumes, before the tasks start.

    It must be idempotent: it runs again if the instance fails before its tasks run. `timeout` is in
    seconds.
    """

    cmd: str
    timeout: float


@dataclass(frozen=True, slots=True)
class HooksSpec:
    """`create` runs in a new instance, `replace` in one that replaces a lost instance, and `move`
    in one that has come to another address with its data."""

    create: HookSpec | None = None
    replace: HookSpec | None = None
    move: HookSpec | None = None

    @property
    def by_name(self) -> dict[str, HookSpec | None]:
        return {"create": self.create, "replace": self.replace, "move": self.move}


@dataclass(frozen=True, slots=True)
class NetworkSpec:
    """A CNI network that the pod joins. `host_ports[i]` of the agent leads to `container_ports[i]`.

    If the network maps ports, ports of tasks that are not listed have the same number on the agent.
    """

    name: str
    host_ports: tuple[int, ...] = ()
    container_ports: tuple[int, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)

    @property
    def maps_ports(self) -> bool:
        """Return True if ports of the agent lead into the network; else its containers have their
        own IP addresses.
        """
        return self.name == "mesos-bridge"


class AccessMode(StrEnum):
    """Whether tasks can write to a volume."""

    RW = "RW"
    RO = "RO"


@dataclass(frozen=True, slots=True)
class HostVolumeSpec:
    """A path of the agent that tasks see. It is neither reserved nor kept for the pod."""

    name: str
    host_path: str
    container_path: str
    mode: AccessMode = AccessMode.RW


@dataclass(frozen=True, slots=True)
class MountSpec:
    """Tasks see `source`, a path in the sandbox such as a volume, at `target` in their image."""

    source: str
    target: str
    mode: AccessMode = AccessMode.RW


class CsiAccess(StrEnum):
    """The access modes of CSI: how many hosts may mount a volume, and write to it."""

    SINGLE_NODE_WRITER = "SINGLE_NODE_WRITER"
    SINGLE_NODE_READER_ONLY = "SINGLE_NODE_READER_ONLY"
    MULTI_NODE_READER_ONLY = "MULTI_NODE_READER_ONLY"
    MULTI_NODE_SINGLE_WRITER = "MULTI_NODE_SINGLE_WRITER"
    MULTI_NODE_MULTI_WRITER = "MULTI_NODE_MULTI_WRITER"


@dataclass(frozen=True, slots=True)
class CsiSpec:
    """How a CSI plugin is asked to mount a volume."""

    access: CsiAccess
    fs_type: str = ""
    mount_flags: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ExternalVolumeSpec:
    """A volume of a Docker volume driver or a CSI plugin. It is kept if the agent is lost.

    `fenced` if the driver cuts off the former host before it mounts the volume on another one.
    With `csi` the driver is the plugin, `volume_name` its id, and `driver_options` its context.
    Nothing is added to an `exact` name, and such a volume has one writer unless it is `shared`.
    """

    name: str
    driver_name: str
    container_path: str
    volume_name: str | None = None
    mode: AccessMode | None = None
    driver_options: Mapping[str, str] = field(default_factory=dict)
    fenced: bool = False
    csi: CsiSpec | None = None
    exact: bool = False
    shared: bool = False

    @property
    def is_named_in_full(self) -> bool:
        """Return True if no index is appended, so that any instance can be given this volume."""
        return self.exact or self.csi is not None


@dataclass(frozen=True, slots=True)
class SeccompSpec:
    """The system calls that a container may make: all (`unconfined`), or those in a named
    profile.
    """

    unconfined: bool = False
    profile: str | None = None


ANY_ROLE: Final = "*"

INDEX: Final = "{index}"
"""Stands for the instance's index in a host name, and in the names of external volumes."""


@dataclass(frozen=True, slots=True)
class AfterReplaceSpec:
    """After an instance is replaced, restart all other instances of type `restart`.

    With `index_below`, only if the index of the replaced instance is lower than that.
    """

    restart: str
    index_below: int | None = None

    def concerns(self, index: int) -> bool:
        """Return True if replacing this instance triggers the restart."""
        return self.index_below is None or index < self.index_below


MIN_READY_SECS: Final = 15


class ReadBy(StrEnum):
    """A release that read svc.yml differently; see `holdfast.service.earlier_reading`."""

    FIRST_RELEASE = "0.1.0"
    FIRST_RELEASE_MULTI = "0.1.0 --multi"


_NO_HOOKS, _NO_SECCOMP = HooksSpec(), SeccompSpec()


@dataclass(frozen=True)  # without slots, because of its cached properties
class PodSpec:
    """A pod type and the number of its instances.

    `shared_volumes` are volumes of the pod, which all its tasks see. `pre_reserved_role` is the
    role for which the agents' operator reserved the resources. The scheduler stops at most
    `max_unavailable` instances at a time on purpose; a restarted one counts as stopped until it was
    ready for `min_ready_secs`. With `min_serving_copies` the instances replicate their data, and
    one may start with an empty volume while that many others serve. Without `replacement` failed
    instances wait for an operator. `disruption_check` is asked before the scheduler stops an
    instance on purpose. Clients are not led to it any more `shutdown_delay` seconds before it is
    stopped. `read_by` is set if the pod is as an earlier release read it. A pod has either
    `volumes` or `replicated_volumes`; `failover` is only for the latter. `downloads` say
    which of the `uris` are proven and cached. `pin` has the digest that `image` was resolved to.
    `runtimes` are the archives of programs that its tasks get, as NAME-VERSION. With
    `lost_majority` a new instance joins only through a majority; it says what to do without one.
    `mounts` include those that volumes ask for. An update may take the data away from the paths in
    `remount`. `scratch` has the `VOLUME`s of the image whose files may be lost.
    `hostnames` are those of the instances in their order; the last is also for all further ones.
    """

    type: str
    count: int
    tasks: tuple[TaskSpec, ...]
    placement: tuple[Constraint, ...] = ()
    uris: tuple[str, ...] = ()
    rlimits: tuple[RLimitSpec, ...] = ()
    hooks: HooksSpec = _NO_HOOKS
    allow_decommission: bool = False
    max_unavailable: int = 1
    min_serving_copies: int | None = None
    image: str | None = None
    networks: tuple[NetworkSpec, ...] = ()
    shared_volumes: tuple[VolumeSpec, ...] = ()
    resource_sets: tuple[ResourceSetSpec, ...] = ()
    pre_reserved_role: str = ANY_ROLE
    secrets: tuple[SecretSpec, ...] = ()
    host_volumes: tuple[HostVolumeSpec, ...] = ()
    external_volumes: tuple[ExternalVolumeSpec, ...] = ()
    share_pid_namespace: bool = False
    seccomp: SeccompSpec = _NO_SECCOMP
    ipc_mode: IpcMode | None = None
    shm_size_mb: int | None = None
    after_replace: tuple[AfterReplaceSpec, ...] = ()
    replacement: ReplacementPolicy | None = None
    disruption_check: DisruptionCheck | None = None
    min_ready_secs: int = MIN_READY_SECS
    shutdown_delay: int = 0
    read_by: ReadBy | None = None
    replicated_volumes: tuple[ReplicatedVolumeSpec, ...] = ()
    failover: FailoverPolicy | None = None
    downloads: tuple[DownloadSpec, ...] = ()
    pin: ImagePin | None = None
    runtimes: tuple[str, ...] = ()
    lost_majority: str = ""
    mounts: tuple[MountSpec, ...] = ()
    remount: tuple[str, ...] = ()
    scratch: tuple[str, ...] = ()
    tool_folders: tuple[ToolFolder, ...] = ()
    hostnames: tuple[str, ...] = ()

    def hostname(self, index: int) -> str:
        """Return the host name in the containers of an instance; "" if svc.yml gives it none."""
        if not self.hostnames:
            return ""
        return self.hostnames[min(index, len(self.hostnames) - 1)].replace(INDEX, str(index))

    @property
    def image_reference(self) -> str | None:
        """Return what agents pull: the image by its digest, if it is pinned."""
        return self.pin.reference(self.image) if self.pin and self.image else self.image

    @property
    def uses_host_ports(self) -> bool:
        """Return True if the pod uses ports of the agent, which must be reserved."""
        return not self.networks or any(network.maps_ports for network in self.networks)

    @cached_property
    def ipc(self) -> tuple[IpcMode | None, int | None]:
        """Return the IPC mode and the size of /dev/shm (MB) of the pod's container.

        Without an image the tasks share this container. Then a single task determines both;
        several tasks get the sum of all sizes.
        """
        asking = [task for task in self.tasks if task.has_own_ipc]
        if self.image is not None or not asking:
            return self.ipc_mode, self.shm_size_mb
        if len(self.tasks) == 1:
            return asking[0].ipc_mode, asking[0].shm_size_mb
        sizes = [self.shm_size_mb, *(task.shm_size_mb for task in asking)]
        known = [size for size in sizes if size is not None]
        return IpcMode.PRIVATE, sum(known) if known else None

    @cached_property
    def volumes(self) -> tuple[VolumeSpec, ...]:
        """Return all local volumes of the pod and its tasks, each path once."""
        found = {volume.path: volume for volume in self.shared_volumes}
        for resources in self.reserved_sets:
            found |= {volume.path: volume for volume in resources.volumes}
        return tuple(found.values())

    @cached_property
    def all_volumes(self) -> tuple[VolumeSpec | ReplicatedVolumeSpec, ...]:
        """Return the pod's own volumes, local or replicated."""
        return (*self.volumes, *self.replicated_volumes)

    @cached_property
    def volume_paths(self) -> tuple[str, ...]:
        """Return the paths of `all_volumes`."""
        return tuple(volume.path for volume in self.all_volumes)

    @cached_property
    def mounts_into_image(self) -> bool:
        """Return True if volumes or files have absolute paths in an image.

        External volumes do not count in a pod that releases before 0.17.0 could run.
        """
        paths = [config.dest for task in self.tasks for config in task.configs]
        paths += [secret.file or "" for secret in self.secrets]
        paths += [volume.container_path for volume in self.host_volumes]
        if any(task.runs_image or task.user for task in self.tasks):
            paths += [volume.container_path for volume in self.external_volumes]
        return bool(self.image and (self.mounts or any(path.startswith("/") for path in paths)))

    @cached_property
    def all_mounts(self) -> tuple[MountSpec, ...]:
        """Return `mounts`, and the host and external volumes at absolute paths of the image."""
        hosts = [(v, f"the agent's {clean(v.host_path)}") for v in self.host_volumes]
        external = [(v, f"the external volume {v.name}") for v in self.external_volumes]
        return self.mounts + tuple(
            MountSpec(source, clean(volume.container_path), volume.mode or AccessMode.RW)
            for volume, source in hosts + external
            if self.image and volume.container_path.startswith("/")
        )

    @cached_property
    def data_mounts(self) -> Mapping[str, str]:
        """Return the absolute paths of the image at which data persists, each with its source."""
        own = {
            m.target: m.source for m in self.mounts if m.source.split("/")[0] in self.volume_paths
        }
        others = (each for each in self.all_mounts if each not in self.mounts)
        return own | {each.target: each.source for each in others if each.mode is AccessMode.RW}

    def volume_named(self, path: str) -> str:
        """Return the path in the sandbox of a volume that a user may name by its mount."""
        return self.data_mounts.get(path.rstrip("/"), path)

    @property
    def data_outlives_agent(self) -> bool:
        """Return True if it asks for volumes that any agent can attach."""
        return bool(self.replicated_volumes)

    @cached_property
    def volumes_with_settings(self) -> tuple[VolumeSpec, ...]:
        """Return the volumes that have a setting for the executor."""
        return tuple(volume for volume in self.volumes if volume.settings)

    @cached_property
    def rerun_tasks(self) -> tuple[TaskSpec, ...]:
        """Return the tasks that run again after a change."""
        return tuple(task for task in self.tasks if task.reruns)

    @cached_property
    def usual_tasks(self) -> tuple[str, ...]:
        """Return the names of the tasks that a phase without `steps` launches."""
        return tuple(task.name for task in self.tasks if task.backup is None)

    @cached_property
    def vital_tasks(self) -> frozenset[str]:
        """Return the tasks without which an instance does not serve: the essential ones that run
        for ever, or all such tasks where none is essential."""
        forever = [task for task in self.tasks if task.goal is Goal.RUNNING]
        essential = [task for task in forever if task.essential]
        return frozenset(task.name for task in essential or forever)

    @cached_property
    def placement_fields(self) -> frozenset[str]:
        """Return the fields of the `requirements`."""
        return frozenset(each.field for each in self.requirements)

    @cached_property
    def set_ids(self) -> Mapping[str, str]:
        """Return the id of the resource set of each task, by its name."""
        return {task.name: self.resources(task).id for task in self.tasks}

    @cached_property
    def requirements(self) -> tuple[Constraint, ...]:
        """Return the placement rules that can forbid an agent: all but SPREAD."""
        return tuple(each for each in self.placement if each.operator is not Operator.SPREAD)

    def secrets_of(self, task: TaskSpec) -> tuple[SecretSpec, ...]:
        """Return the secrets that a task gets: those of the pod, and its own."""
        return (*self.secrets, *task.secrets)

    @property
    def all_secrets(self) -> tuple[SecretSpec, ...]:
        """Return the secrets of the pod, and those of single tasks."""
        return (*self.secrets, *(each for task in self.tasks for each in task.secrets))

    @property
    def keeps_data(self) -> bool:
        """Return True if data of the tasks can remain after they stop."""
        return bool(self.volume_paths or self.external_volumes or self.host_volumes)

    @property
    def may_lose_data_with_agent(self) -> bool:
        """Return True if the pod keeps data, and no replicated volume protects that data."""
        return self.keeps_data and not self.data_outlives_agent

    @cached_property
    def reserved_sets(self) -> tuple[ResourceSetSpec, ...]:
        """Return the resource sets to reserve, in the order of the tasks, each once.

        The volumes of the pod itself and the resources of the executor are not included.
        """
        sets = (self.resources(task) for task in self.tasks)
        return tuple({resources.id: resources for resources in sets}.values())

    @cached_property
    def encryptions(self) -> Mapping[str, EncryptionSpec | None]:
        """How new volumes of either kind are encrypted, by their paths."""
        return {volume.path: volume.encryption for volume in self.all_volumes}

    def with_volumes(self, change: Callable[[VolumeSpec], VolumeSpec]) -> PodSpec:
        """Return the pod with each volume as `change` returns it."""

        def changed(volumes: tuple[VolumeSpec, ...]) -> tuple[VolumeSpec, ...]:
            return tuple(map(change, volumes))

        return replace(
            self,
            shared_volumes=changed(self.shared_volumes),
            tasks=tuple(replace(task, volumes=changed(task.volumes)) for task in self.tasks),
            resource_sets=tuple(
                replace(each, volumes=changed(each.volumes)) for each in self.resource_sets
            ),
        )

    def at_least(self, sizes: Mapping[str, int]) -> PodSpec:
        """Return the pod with no volume smaller than in `sizes` (MB by path); whole disks stay."""

        def larger(volume: VolumeSpec) -> VolumeSpec:
            size = max(volume.size_mb, sizes.get(volume.path, 0))
            return volume if volume.kind is VolumeKind.MOUNT else replace(volume, size_mb=size)

        if all(sizes.get(volume.path, 0) <= volume.size_mb for volume in self.volumes):
            return self
        return self.with_volumes(larger)

    def resources(self, task: TaskSpec) -> ResourceSetSpec:
        """Return the resources of `task`. Raises KeyError if the pod lacks its resource set."""
        if task.resource_set is None:
            return task.own_resources
        for resources in self.resource_sets:
            if resources.id == task.resource_set:
                return resources
        raise KeyError(task.resource_set)

    def ends(self, name: str) -> bool:
        """Return True if the pod has a task of that name that ends by itself."""
        return any(task.name == name and task.goal is not Goal.RUNNING for task in self.tasks)

    def first_fills_others(self, backup: str) -> bool:
        """Return True if the first instance alone is restored from a backup of that name, and the
        others get their data from it."""
        has_all = (
            task.backup is not None and task.backup.name == backup and task.backup.member != ""
            for task in self.tasks
        )
        return self.min_serving_copies is not None and any(has_all)

    def stops_for(self, name: str) -> bool:
        """Return True if that task is a backup for which all others are stopped."""
        return any(
            task.name == name and task.backup is not None and task.backup.stops
            for task in self.tasks
        )

    def task(self, name: str) -> TaskSpec:
        """Return the task. Raises KeyError if there is none."""
        for task in self.tasks:
            if task.name == name:
                return task
        raise KeyError(name)
