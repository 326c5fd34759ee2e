"""The service definition as plain data.

`holdfast.service.load` builds it from svc.yml; nothing here reads files or environment. Sizes are
in MB, times in seconds, cpus in fractions of a CPU, as in dcos-commons.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import Field, asdict, dataclass, field, fields, replace
from enum import StrEnum
from functools import cached_property
from typing import Any, Final, Literal, NamedTuple

from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.extra_model import EndpointSpec, RuleSpec
from holdfast.service.failure_model import USUAL_DISASTER, DisasterSpec, ReplacementPolicy


class Goal(StrEnum):
    """The goal of a task: RUNNING (keeps running), FINISH (ends, once per configuration) or ONCE
    (ends, never runs again).
    """

    RUNNING = "RUNNING"
    FINISH = "FINISH"
    ONCE = "ONCE"


class Strategy(StrEnum):
    """The order in which the steps of a phase, or the phases of a plan, start."""

    SERIAL = "serial"
    PARALLEL = "parallel"
    SERIAL_CANARY = "serial-canary"
    PARALLEL_CANARY = "parallel-canary"


class Operator(StrEnum):
    """An operator of Marathon's placement constraints."""

    UNIQUE = "UNIQUE"
    CLUSTER = "CLUSTER"
    IS = "IS"
    IS_NOT = "IS_NOT"
    LIKE = "LIKE"
    UNLIKE = "UNLIKE"
    GROUP_BY = "GROUP_BY"
    MAX_PER = "MAX_PER"


@dataclass(frozen=True, slots=True)
class Constraint:
    """One placement constraint. `field` is `hostname`, `@zone`, `@region` or an agent attribute.

    `parameter` is "" for UNIQUE; a whole number for MAX_PER and GROUP_BY ("" for GROUP_BY if the
    number of values is unknown); a value for IS, IS_NOT and CLUSTER; for LIKE and UNLIKE a regular
    expression that must match the whole value.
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
class VipSpec:
    """A virtual address on DC/OS: `<prefix>.<service>.l4lb.thisdcos.directory:<port>`."""

    prefix: str
    port: int


@dataclass(frozen=True, slots=True)
class PortRange:
    """The ports from `begin` to `end`, both included."""

    begin: int
    end: int


@dataclass(frozen=True, slots=True)
class PortSpec:
    """A port of a task; 0 means any free port of the agent, within `ranges` if there are any.

    `env_key` is the variable that has the port's number; None for no variable.
    """

    name: str
    port: int
    env_key: str | None = None
    advertise: bool = False
    vip: VipSpec | None = None
    ranges: tuple[PortRange, ...] = ()


class VolumeKind(StrEnum):
    """The disk of a volume: ROOT (part of the agent's root disk), MOUNT (a whole disk) or PATH
    (part of another disk).
    """

    ROOT = "ROOT"
    MOUNT = "MOUNT"
    PATH = "PATH"


@dataclass(frozen=True, slots=True)
class GrowthRule:
    """Lets a volume grow when it is nearly full.

    When more than `above` percent are used it gets `by` percent larger, but never larger than
    `up_to_mb`, and not again within `wait` seconds. With `approve` an operator must agree first.
    """

    up_to_mb: int
    above: int = 80
    by: int = 50
    wait: int = 3600
    approve: bool = False


ON_CHANGE: Final = "on_change"
FREE: Final = {ON_CHANGE: "free"}
"""Marks a field of a volume that can change while its instances keep running."""
RESTARTS: Final = {ON_CHANGE: "restarts"}
"""Marks one whose change restarts the instances, with a new executor and the same data."""
REFUSED: Final = {ON_CHANGE: "refused"}
"""Marks one whose change would need another volume, and so lose the data."""
FOR_EXECUTOR: Final = {"for_executor": "yes"}
"""Marks a setting that a step of the executor acts on, as in `RESTARTS | FOR_EXECUTOR`."""


@dataclass(frozen=True, slots=True)
class VolumeSpec:
    """A persistent volume, mounted at `path` in the sandbox.

    A MOUNT volume has at least `size_mb`, on a disk with one of the `profiles` if there are any.
    Without `grow` a volume grows only if an operator or a larger `size_mb` says so.
    """

    path: str = field(metadata=REFUSED)
    size_mb: int = field(metadata=RESTARTS)
    kind: VolumeKind = field(default=VolumeKind.ROOT, metadata=REFUSED)
    profiles: tuple[str, ...] = field(default=(), metadata=REFUSED)
    grow: GrowthRule | None = field(default=None, metadata=FREE)

    def marked(self, mark: Mapping[str, str]) -> list[Field[Any]]:
        """Return the fields with that mark that do not have their default."""
        marked = (each for each in fields(self) if mark.items() <= each.metadata.items())
        return [each for each in marked if getattr(self, each.name) != each.default]

    @property
    def settings(self) -> dict[str, Any]:
        """Return the settings for the executor, as JSON; defaults are left out."""
        return {each.name: asdict(self)[each.name] for each in self.marked(FOR_EXECUTOR)}

    def __str__(self) -> str:
        kind = "" if self.kind is VolumeKind.ROOT else f" {self.kind}"
        profiles = f" ({', '.join(self.profiles)})" if self.profiles else ""
        return f"{self.path} {self.size_mb} MB{kind}{profiles}"


UNLIMITED: Final = "unlimited"


@dataclass(frozen=True, slots=True)
class LimitsSpec:
    """The most that a task may use beyond its reservation; None: no more than is reserved."""

    cpus: float | Literal["unlimited"] | None = None
    memory_mb: int | Literal["unlimited"] | None = None


@dataclass(frozen=True, slots=True)
class ResourceSetSpec:
    """Resources that are reserved together and used by one task at a time.

    Either an entry of `resource-sets`, or the resources of a single task.
    """

    id: str
    cpus: float = 0.0
    gpus: float = 0.0
    memory_mb: int = 0
    ports: tuple[PortSpec, ...] = ()
    volumes: tuple[VolumeSpec, ...] = ()
    limits: LimitsSpec = LimitsSpec()


@dataclass(frozen=True, slots=True)
class HealthCheckSpec:
    """A command that must keep succeeding, or the task is killed (a Mesos health check)."""

    cmd: str
    interval: float
    grace_period: float
    max_consecutive_failures: int
    delay: float
    timeout: float


@dataclass(frozen=True, slots=True)
class ReadinessCheckSpec:
    """A command that must succeed once before a plan continues (a Mesos check)."""

    cmd: str
    interval: float
    delay: float
    timeout: float


@dataclass(frozen=True, slots=True)
class ConfigSpec:
    """A config file in the sandbox: the text of its template, its path, and whether to fill in
    variables.
    """

    name: str
    template: str
    dest: str
    content: str
    render: bool = True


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
    """`create` runs in a new instance, `replace` in one that replaces a lost instance."""

    create: HookSpec | None = None
    replace: HookSpec | None = None


class Visibility(StrEnum):
    """Who can discover a task: its framework, the cluster, or everyone (mesos.proto)."""

    FRAMEWORK = "FRAMEWORK"
    CLUSTER = "CLUSTER"
    EXTERNAL = "EXTERNAL"


@dataclass(frozen=True, slots=True)
class DiscoverySpec:
    """The name under which a task is discovered: `<prefix>-<index>`."""

    prefix: str
    visibility: Visibility = Visibility.CLUSTER


class EncryptionType(StrEnum):
    """The format of a task's key and certificate: PEM files or Java key stores."""

    TLS = "TLS"
    KEYSTORE = "KEYSTORE"


@dataclass(frozen=True, slots=True)
class TransportEncryptionSpec:
    """A key and certificate for the task, in files named after `name`."""

    name: str
    type: EncryptionType

    @property
    def files(self) -> tuple[str, ...]:
        """Return the names of its files in the sandbox."""
        keystore = self.type is EncryptionType.KEYSTORE
        endings = ("keystore", "truststore") if keystore else ("crt", "key", "ca")
        return tuple(f"{self.name}.{ending}" for ending in endings)


class IpcMode(StrEnum):
    """Whether a container has its own System V IPC and /dev/shm, or shares its parent's."""

    PRIVATE = "PRIVATE"
    SHARE_PARENT = "SHARE_PARENT"


class KillSignal(StrEnum):
    """The signal that asks a task to end; SIGKILL follows after its grace period."""

    SIGTERM = "SIGTERM"
    SIGINT = "SIGINT"
    SIGQUIT = "SIGQUIT"
    SIGHUP = "SIGHUP"
    SIGUSR1 = "SIGUSR1"
    SIGUSR2 = "SIGUSR2"
    SIGWINCH = "SIGWINCH"


class SnapshotMode(StrEnum):
    """The source of a consistent state: a command, copies of the volumes made while the instance
    pauses for a moment, or the volumes while it is stopped.
    """

    COMMAND = "command"
    CLONE = "clone"
    STOP = "stop"


@dataclass(frozen=True, slots=True)
class BackupSpec:
    """What a task does that backs up its pod instance besides running its command.

    What that writes is kept in `repository`; `restore` reads it into new volumes. `keep` has how
    many backups are kept of each unit of time; without any, all are. Without a `schedule`, in the
    format of cron, it is made by order only.

    With `member`, one instance backs up for all: the first in which that command succeeds. Where
    instances have copies of each other's data, one alone is restored then, and fills the others;
    without it, each is restored from its own backup.

    `before` and `after` are run around the backup. A backup is late after `late_after` seconds
    without a good one; 0 leaves that to the schedule. The last one is restored on trial every
    `verify_every` seconds, or by order only, and `verify` checks what was restored. `new_identity`
    runs after `restore` if another service begins with the data, so that the two never meet;
    without it none can.

    `timeout` is the seconds that one instance has for a backup or a test restore, `check_every`
    those in which all data of its repository is read once; 0 means the default. `restore_check`
    says whether a restore can succeed, before anything stops. `prune` runs after `keep` was
    applied.
    """

    name: str
    repository: str
    restore: str
    keep: Mapping[str, int] = field(default_factory=dict)
    schedule: str = ""
    member: str = ""
    before: str = ""
    after: str = ""
    late_after: int = 0
    verify: str = ""
    verify_every: int = 0
    snapshot: SnapshotMode = SnapshotMode.COMMAND
    new_identity: str = ""
    timeout: int = 0
    check_every: int = 0
    restore_check: str = ""
    prune: str = ""

    @property
    def knows_times(self) -> bool:
        """Return True if its data can return to a point in time after the backup."""
        return re.search(rf"\b{RESTORE_TIME}\b", self.restore) is not None

    @property
    def stops(self) -> bool:
        """Return True if nothing else of the instance runs during the backup."""
        return self.snapshot is SnapshotMode.STOP


TRIAL = "HOLDFAST_TRIAL"
"""The parameter that names the backup to be restored on trial; without it, it is the last one."""

ANY_MEMBER = "HOLDFAST_ANY_MEMBER"
"""The parameter of a run in which the first instance makes the backup, whatever `member` says."""

RESTORE_TIME = "RESTORE_TIME"
"""The variable that tells `restore` of a backup the point in time to return to, in ISO 8601. It is
empty for the time of the backup."""

RESTORE_FROM = "RESTORE_FROM"
"""The variable that tells `restore` which service made the backup."""


def backup_task(backup: str) -> str:
    """Return the name of the task that carries out a backup of svc.yml, and of its plan."""
    return f"backup-{backup}"


def trial_plan(backup: str) -> str:
    """Return the name of the plan that restores a backup on trial."""
    return f"verify-{backup}"


@dataclass(frozen=True, slots=True)
class TaskSpec:
    """One task of a pod.

    If `resource_set` names its resources, cpus, memory and so on are empty here; use
    `PodSpec.resources` to read them. If an `essential` task fails, the whole pod restarts.
    """

    name: str
    goal: Goal
    cmd: str
    cpus: float
    memory_mb: int
    env: Mapping[str, str] = field(default_factory=dict)
    ports: tuple[PortSpec, ...] = ()
    volumes: tuple[VolumeSpec, ...] = ()
    configs: tuple[ConfigSpec, ...] = ()
    health_check: HealthCheckSpec | None = None
    readiness_check: ReadinessCheckSpec | None = None
    kill_grace_period: int = 0
    essential: bool = True
    labels: Mapping[str, str] = field(default_factory=dict)
    gpus: float = 0.0
    limits: LimitsSpec = LimitsSpec()
    resource_set: str | None = None
    discovery: DiscoverySpec | None = None
    transport_encryption: tuple[TransportEncryptionSpec, ...] = ()
    ipc_mode: IpcMode | None = None
    shm_size_mb: int | None = None
    kill_signal: KillSignal = KillSignal.SIGTERM
    backup: BackupSpec | None = None

    @property
    def has_own_ipc(self) -> bool:
        """Return True if the task asks for its own System V IPC or /dev/shm."""
        return self.ipc_mode is IpcMode.PRIVATE or self.shm_size_mb is not None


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


@dataclass(frozen=True, slots=True)
class SecretSpec:
    """A secret at path `secret` of the secret store, given to the tasks in a variable, a file, or
    both.
    """

    name: str
    secret: str
    env_key: str | None = None
    file: str | None = None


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
class ExternalVolumeSpec:
    """A volume of a Docker volume driver. It is kept if the agent is lost.

    `fenced` if the driver cuts off the former host before it mounts the volume on another one.
    """

    name: str
    driver_name: str
    container_path: str
    volume_name: str | None = None
    mode: AccessMode | None = None
    driver_options: Mapping[str, str] = field(default_factory=dict)
    fenced: bool = False


@dataclass(frozen=True, slots=True)
class SeccompSpec:
    """The system calls that a container may make: all (`unconfined`), or those in a named
    profile.
    """

    unconfined: bool = False
    profile: str | None = None


ANY_ROLE: Final = "*"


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
    stopped. `read_by` is set if the pod is as an earlier release read it.
    """

    type: str
    count: int
    tasks: tuple[TaskSpec, ...]
    placement: tuple[Constraint, ...] = ()
    uris: tuple[str, ...] = ()
    rlimits: tuple[RLimitSpec, ...] = ()
    hooks: HooksSpec = HooksSpec()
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
    seccomp: SeccompSpec = SeccompSpec()
    ipc_mode: IpcMode | None = None
    shm_size_mb: int | None = None
    after_replace: tuple[AfterReplaceSpec, ...] = ()
    replacement: ReplacementPolicy | None = None
    disruption_check: DisruptionCheck | None = None
    min_ready_secs: int = MIN_READY_SECS
    shutdown_delay: int = 0
    read_by: ReadBy | None = None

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
        """Return all volumes of the pod and its tasks, each path once."""
        found = {volume.path: volume for volume in self.shared_volumes}
        for resources in self.reserved_sets:
            found |= {volume.path: volume for volume in resources.volumes}
        return tuple(found.values())

    @property
    def keeps_data(self) -> bool:
        """Return True if data of the tasks can remain after they stop."""
        return bool(self.volumes or self.external_volumes or self.host_volumes)

    @cached_property
    def reserved_sets(self) -> tuple[ResourceSetSpec, ...]:
        """Return the resource sets to reserve, in the order of the tasks, each once.

        The volumes of the pod itself and the resources of the executor are not included.
        """
        sets = (self.resources(task) for task in self.tasks)
        return tuple({resources.id: resources for resources in sets}.values())

    def with_volumes(self, change: Callable[[VolumeSpec], VolumeSpec]) -> "PodSpec":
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

    def at_least(self, sizes: Mapping[str, int]) -> "PodSpec":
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
            return ResourceSetSpec(
                id=implicit_set_id(task.name),
                cpus=task.cpus,
                gpus=task.gpus,
                memory_mb=task.memory_mb,
                ports=task.ports,
                volumes=task.volumes,
                limits=task.limits,
            )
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


def implicit_set_id(task: str) -> str:
    """Return the id of the resource set made of a task's own resources, as in dcos-commons."""
    return f"{task}-resource-set"


class InstanceSteps(NamedTuple):
    """The steps of one pod `instance` in their order; None stands for all instances not listed.

    A step has the names of the tasks that start together. Without steps the instance is not
    touched.
    """

    instance: int | None
    steps: tuple[tuple[str, ...], ...]


@dataclass(frozen=True, slots=True)
class PhaseSpec:
    """A phase of a plan: instances of one pod type, in their order.

    Without `steps` each instance is one step that starts all its tasks except backups. `reverse`
    begins with the highest index. If it `passes` failing instances, the others do not wait.
    """

    name: str
    pod: str
    strategy: Strategy = Strategy.SERIAL
    steps: tuple[InstanceSteps, ...] = ()
    reverse: bool = False
    passes: bool = False

    def indexes(self, pod: PodSpec) -> Sequence[int]:
        """Return the indexes of the instances, in the order of the phase."""
        return range(pod.count)[::-1] if self.reverse else range(pod.count)

    def steps_of(self, pod: PodSpec, index: int) -> tuple[tuple[str, ...], ...]:
        """Return the tasks that each step starts in the instance `index`; can be empty."""
        if not self.steps:
            return (tuple(task.name for task in pod.tasks if task.backup is None),)
        listed = {entry.instance: entry.steps for entry in self.steps}
        return listed.get(index, listed.get(None, ()))


@dataclass(frozen=True, slots=True)
class PlanSpec:
    """A plan of svc.yml; `strategy` is the order of its phases.

    `parameters` are allowed in addition to those that its tasks mention.
    """

    name: str
    phases: tuple[PhaseSpec, ...]
    strategy: Strategy = Strategy.SERIAL
    parameters: tuple[str, ...] = ()


@dataclass(frozen=True)
class ServiceSpec:
    """A whole service: svc.yml after rendering and validation.

    `plans` are all plans except `deploy`, in the order of the file. The phases of `replace` and
    `decommission` apply to single instances: what to run in a replacement, and what to run in an
    instance before it is removed.

    `region` and `group_role` come from the scheduler's environment: the region for pods that name
    none (None: the master's region), and the role that the service shares with others, if it does
    not have its own.
    """

    name: str
    user: str
    principal: str
    zookeeper: str
    pods: tuple[PodSpec, ...]
    deploy: PlanSpec
    web_url: str | None = None
    plans: tuple[PlanSpec, ...] = ()
    endpoints: tuple[EndpointSpec, ...] = ()
    validation: tuple[RuleSpec, ...] = ()
    disaster: DisasterSpec = USUAL_DISASTER
    region: str | None = None
    group_role: str | None = None

    def plan(self, name: str) -> PlanSpec:
        """Return the plan, also `deploy`. Raises KeyError if there is none."""
        for plan in (self.deploy, *self.plans):
            if plan.name == name:
                return plan
        raise KeyError(name)

    @property
    def updating_plan(self) -> PlanSpec:
        """Return the plan that carries out updates after the first deployment: `update`, if it
        exists.
        """
        return next((plan for plan in self.plans if plan.name == "update"), self.deploy)

    @cached_property
    def backups(self) -> "Mapping[str, tuple[PodSpec, BackupSpec]]":
        """Return the backups and their pods, by the names of their plans."""
        return {
            task.name: (pod, task.backup)
            for pod in self.pods
            for task in pod.tasks
            if task.backup is not None
        }

    def steps_in(self, plan: str, type_: str, index: int) -> tuple[tuple[str, ...], ...]:
        """What a plan launches in a pod instance, step by step; nothing without such a plan."""
        plans = (self.deploy, *self.plans)
        phases = next((each.phases for each in plans if each.name == plan), ())
        pod = next((each for each in self.pods if each.type == type_), None)
        if pod is None:
            return ()
        return tuple(
            step for phase in phases if phase.pod == type_ for step in phase.steps_of(pod, index)
        )

    def pod(self, type_: str) -> PodSpec:
        """Return the pod of that type. Raises KeyError if there is none."""
        for pod in self.pods:
            if pod.type == type_:
                return pod
        raise KeyError(type_)

    def instances(self) -> Iterator[tuple[PodSpec, int]]:
        """Return the names of all pod instances, in the order of the file."""
        for pod in self.pods:
            for index in range(pod.count):
                yield pod, index

    @cached_property
    def role(self) -> str:
        """Return the Mesos role: the group's, or else the service's own.

        With its own role no other framework gets offers with the service's data.
        """
        if self.group_role is not None:
            return self.group_role
        return f"{self.name.strip('/').replace('/', '__')}-role"
