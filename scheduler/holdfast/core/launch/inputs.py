"""The inputs from which the ExecutorInfo and the TaskInfos of a launch are built."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.core.launch.backup import NO_FACTS, BackupFacts
from holdfast.core.launch.paused import SLEEP
from holdfast.core.placement.difference import ReservedResources
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE, ExecutorShare
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import NO_REPLICAS, Replicas
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.messages import AgentFeatures
from holdfast.service.model import (
    PodSpec,
    ServiceSpec,
    TaskSpec,
)
from holdfast.service.task_env import USUAL_DOMAINS, Domains
from holdfast_executor.contract.stamp import StampCheck
from holdfast_executor.contract.start_command import ServedRuntimes

NANOSECONDS = 1_000_000_000
"""The nanoseconds in a second. Mesos' DurationInfo has that unit."""


@dataclass(frozen=True, slots=True)
class LaunchSettings:
    """The settings of the scheduler that go into every launch."""

    executor_uri: str
    """Where agents fetch Holdfast's executor."""
    api_host: str
    """The address at which tasks reach the scheduler's API."""
    api_port: int
    executor_sha256: str
    """The digest of the executor's archive, which the executor's start command verifies."""
    secret_space: str | None = None
    """The service's path in the secret store of DC/OS, if agents resolve references to secrets.
    None if the scheduler sends the values of secrets itself."""
    pause_command: str = SLEEP
    """The shell command that a task runs while an operator has paused it."""
    executor: ExecutorShare = DEFAULT_EXECUTOR_SHARE
    """The CPUs and memory that each executor gets beside those of its tasks."""
    domains: Domains = USUAL_DOMAINS
    """The DNS domains in the names of tasks and of virtual IPs."""
    backup_program: str = ""
    """The Python text that starts a backup or a restore on an agent."""
    runtimes: ServedRuntimes | None = None
    """The packaged programs, such as Python, that the scheduler serves to agents, if any."""


@dataclass(frozen=True, slots=True)
class Launch:
    """The tasks of one pod instance that are about to start, with all that their messages need."""

    service: ServiceSpec
    """The version of svc.yml with which the tasks start."""
    spec: PodSpec
    """The instance's pod type in that version."""
    identity: str
    """A digest of `spec`. It shows whether another svc.yml asks for the same pod."""
    pod: Pod
    """The instance's record after the launch. It has the new task ids and the ExecutorInfo."""
    tasks: tuple[TaskSpec, ...]
    """The tasks that start."""
    reserved_resources: ReservedResources
    """The instance's reserved resources, from which each task takes its share."""
    peers: str
    """The other instances of the pod type with their addresses, as the value of a variable."""
    parameters: Mapping[str, str]
    """The variables that the operator gave with `plan start`."""
    paused: frozenset[str] = frozenset()
    """The names of the tasks that an operator has paused. They start, but only sleep."""
    backup: BackupFacts = NO_FACTS
    """What a backup task must know of the other instances and of earlier backups."""
    keeps_old_backups: bool = False
    """Whether a backup task must delete no old backups, because a restore may need them."""
    other_peers: Mapping[str, str] = field(default_factory=dict)
    """The addresses of other pod types that svc.yml asks for, by the name of their variable."""
    replicas: Replicas = NO_REPLICAS
    """The records of the service's replicated volumes, which are images in Ceph."""
    agent: AgentFeatures | None = None
    """The settings of the agent, if the scheduler has asked for them."""
    stamps: StampCheck | None = None
    """The ids and counters that the executor must find in the volumes before a task starts."""

    @property
    def reservation(self) -> Reservation:
        """The record of the agent and the resources on which the tasks start."""
        assert self.pod.reservation is not None
        return self.pod.reservation
