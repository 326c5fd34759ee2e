"""What the tests of advice need to know about a service, and the cluster that it runs on."""

import re
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import AbstractContextManager, ExitStack, suppress
from pathlib import Path
from typing import Any, ClassVar

from holdfast_playground import storage
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.launchers import LINUX_ISOLATION
from holdfast_playground.spec import Agent
from tests.collecting import files
from tests.services import harness
from tests.services.harness import Write

ENFORCED_SIZES = {
    "MESOS_ISOLATION": f"{LINUX_ISOLATION},{storage.ISOLATOR},disk/du",
    "MESOS_ENFORCE_CONTAINER_DISK_QUOTA": "true",
    "MESOS_CONTAINER_DISK_WATCH_INTERVAL": "2secs",
}
"""Agents with these settings end an instance whose volume holds more than its size."""


def cluster_spec(members: int) -> ClusterSpec:
    """Return a cluster with one spare agent."""
    return ClusterSpec(
        agents=members + 1,
        launcher="linux",
        allocation_interval_ms=500,
        ping_timeout_seconds=2,
        agent_settings=(ENFORCED_SIZES,),
    )


class Subject(ABC):
    """A deployed service with its client. The constructor deploys it, and `stack` ends it."""

    programs: ClassVar[tuple[str, ...]] = ()
    """The machine needs these."""
    pod: ClassVar[str]
    """The pod type whose instances meet the faults."""
    members: ClassVar[int] = 3
    errors: ClassVar[tuple[type[Exception], ...]]
    """The client raises these when a write is not acknowledged."""
    data_files: ClassVar[str]
    """The pattern of the files in a volume that get damaged."""
    damage_error: ClassVar[str]
    """The pattern of what the server logs when it meets that damage."""
    bad_setting: ClassVar[str]
    setting_error: ClassVar[str]
    """The pattern of what the server logs when it refuses that setting."""

    url: str
    cluster: Cluster

    @abstractmethod
    def __init__(self, stack: ExitStack, folder: Path) -> None: ...

    @abstractmethod
    def get(self, path: str) -> Any:
        """Return the JSON at that path of the service's API."""

    @abstractmethod
    def writing(self) -> AbstractContextManager[Write]:
        """Connect a client that writes numbers."""

    @abstractmethod
    def copies(self) -> Mapping[str, set[int]]:
        """Return the numbers that each member has. Raise an error if a member does not serve."""

    @abstractmethod
    def victim(self) -> str:
        """Return the instance whose failure clients notice most."""

    def instances(self) -> dict[str, Any]:
        found = (each for pod in self.get("instances")["pods"] for each in pod["instances"])
        return {each["name"]: each for each in found if each["name"].startswith(f"{self.pod}-")}

    def hosts(self) -> dict[str, str]:
        return {name: each["agent"] for name, each in self.instances().items()}

    def agent_of(self, instance: str) -> Agent:
        address = self.hosts()[instance]
        return next(agent for agent in self.cluster.agents if agent.ip == address)

    def folder_of(self, instance: str) -> Path:
        """Return the directory of the instance's volume."""
        (volume,) = self.instances()[instance]["volumes"]
        (folder,) = files(f"volumes/roles/*/{volume['id']}", self.agent_of(instance).work_dir)
        return folder

    def logged(self, pattern: str) -> set[tuple[Path, int]]:
        """Return the file and the offset of each match in the logs of all sandboxes."""
        logs = "slaves/*/frameworks/*/executors/*/runs/*-*/*std[eo][ru][rt]"
        found = set()
        for log in files(logs, *(agent.work_dir for agent in self.cluster.agents)):
            with suppress(FileNotFoundError):  # a task may rotate or remove its log meanwhile
                text = log.read_text(errors="replace")
                found |= {(log, match.start()) for match in re.finditer(pattern, text)}
        return found


class ReadyMade(Subject):
    """A service of services/ with three members."""

    kind: ClassVar[str]
    secrets: ClassVar[Mapping[str, str]] = {}
    authority: ClassVar[str] = "server.ca"
    """The file in a sandbox with the certificate that clients trust; "" without TLS."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        spec = cluster_spec(self.members)
        deployment = harness.deployed(self.kind, folder, self.settings(), self.secrets, spec)
        self.service = stack.enter_context(deployment)
        self.url, self.cluster = self.service.url, self.service.cluster
        if self.authority:
            self.trusted = harness.authority(self.service, f"{self.pod}-0", self.authority)
        self.prepare()

    @abstractmethod
    def settings(self) -> dict[str, str]:
        """Return the settings of small members."""

    def prepare(self) -> None:
        """Create the table, stream or queue for the numbers, if the service needs one."""

    def get(self, path: str) -> Any:
        return self.service.get(path)
