"""A task, with its checks and files."""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from holdfast.service.model.backups import BackupSpec
from holdfast.service.model.resources import (
    NO_LIMITS,
    LimitsSpec,
    PortSpec,
    ResourceSetSpec,
    VolumeSpec,
    implicit_set_id,
)


class Goal(StrEnum):
    """The goal of a task: RUNNING (keeps running), FINISH (ends, once per configuration) or ONCE
    (ends, never runs again).
    """

    RUNNING = "RUNNING"
    FINISH = "FINISH"
    ONCE = "ONCE"


@dataclass(frozen=True, slots=True)
class PortCheckSpec:
    """A connection or a GET request that the executor makes in place of a check's command.

    `scheme` is tcp, http or https. `port` is a number, or the name of a port of the task.
    `statuses` are the ranges of status codes that pass; empty for the rule of Mesos.
    """

    scheme: str
    port: int | str
    path: str = ""
    statuses: tuple[tuple[int, int], ...] = ()


@dataclass(frozen=True, slots=True)
class HealthCheckSpec:
    """A check that must keep succeeding, or the task is killed (a Mesos health check)."""

    cmd: str
    interval: float
    grace_period: float
    max_consecutive_failures: int
    delay: float
    timeout: float
    port_check: PortCheckSpec | None = None


@dataclass(frozen=True, slots=True)
class ReadinessCheckSpec:
    """A check that must succeed once before a plan continues (a Mesos check)."""

    cmd: str
    interval: float
    delay: float
    timeout: float
    port_check: PortCheckSpec | None = None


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


@dataclass(frozen=True, slots=True)
class SecretSpec:
    """A secret at path `secret` of the secret store, given to the tasks in a variable, a file, or
    both.
    """

    name: str
    secret: str
    env_key: str | None = None
    file: str | None = None


@dataclass(frozen=True)  # without slots, because of its cached property
class TaskSpec:
    """One task of a pod.

    If `resource_set` names its resources, cpus, memory and so on are empty here; use
    `PodSpec.resources` to read them. If an `essential` task fails, the whole pod restarts. One that
    `reruns` is named in the `after-change` of a plan; only such a task has `secrets` of its own.

    A task that `runs_image` has an empty `cmd`. Its `entrypoint`, `args` and `kill_signal` are
    None, and its `user` is empty, where the image decides.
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
    limits: LimitsSpec = NO_LIMITS
    resource_set: str | None = None
    discovery: DiscoverySpec | None = None
    transport_encryption: tuple[TransportEncryptionSpec, ...] = ()
    ipc_mode: IpcMode | None = None
    shm_size_mb: int | None = None
    kill_signal: KillSignal | None = KillSignal.SIGTERM
    backup: BackupSpec | None = None
    reruns: bool = False
    secrets: tuple[SecretSpec, ...] = ()
    runs_image: bool = False
    entrypoint: tuple[str, ...] | None = None
    args: tuple[str, ...] | None = None
    user: str = ""
    derived_env: Mapping[str, str] = field(default_factory=dict)

    @property
    def command_line(self) -> str:
        """Return what svc.yml says of the command as one text, to show, search or compare it."""
        return self.cmd or shlex.join((*(self.entrypoint or ()), *(self.args or ())))

    @cached_property
    def own_resources(self) -> ResourceSetSpec:
        """Return the resources of a task that names no `resource_set`."""
        return ResourceSetSpec(
            id=implicit_set_id(self.name),
            cpus=self.cpus,
            gpus=self.gpus,
            memory_mb=self.memory_mb,
            ports=self.ports,
            volumes=self.volumes,
            limits=self.limits,
        )

    @property
    def port_checks(self) -> dict[str, PortCheckSpec]:
        """Return the checks that have no command, by kind."""
        checks = {"health": self.health_check, "readiness": self.readiness_check}
        return {kind: its.port_check for kind, its in checks.items() if its and its.port_check}

    @property
    def has_own_ipc(self) -> bool:
        """Return True if the task asks for its own System V IPC or /dev/shm."""
        return self.ipc_mode is IpcMode.PRIVATE or self.shm_size_mb is not None
