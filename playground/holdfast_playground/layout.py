"""The paths and names of everything in a cluster's directory."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from holdfast_playground.spec import ClusterSpec

ZOOKEEPER: Final = "zookeeper"
REGISTRY: Final = "registry"
NOTIFICATIONS: Final = "notifications"


def master_name(number: int | str) -> str:
    """Return the process name of a master."""
    return f"master-{number}"


def agent_name(number: int | str) -> str:
    """Return the process name of an agent."""
    return f"agent-{number}"


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of the cluster in `directory`."""

    directory: Path

    @property
    def logs(self) -> Path:
        """The folder with one log per process, which covers its restarts."""
        return self.directory / "logs"

    def remove_logs(self) -> None:
        """Delete the logs, and their directory if nothing else is in it."""
        servers = (ZOOKEEPER, master_name("*"), agent_name("*"), "scheduler", NOTIFICATIONS)
        for pattern in (f"{server}.log" for server in (*servers, REGISTRY)):
            for path in self.logs.glob(pattern):
                path.unlink()
        _remove_if_empty(self.logs)

    def remove_if_empty(self) -> None:
        """Delete the whole directory if nothing is in it."""
        self.fresh_state_file.unlink(missing_ok=True)
        _remove_if_empty(self.directory)

    def log(self, name: str) -> Path:
        """Return the log of a process."""
        return self.logs / f"{name}.log"

    @property
    def launcher(self) -> Path:
        """The programs that agents run: mesos-containerizer and mesos-fetcher."""
        return self.directory / "launcher"

    @property
    def drill_program(self) -> Path:
        """The program that a scheduler with `--playground` runs for the faults of drills."""
        return self.launcher / "drill-fault"

    @property
    def hosts(self) -> Path:
        """The agents' lines for /etc/hosts. It exists only if they have names of their own."""
        return self.launcher / "hosts"

    @property
    def routes(self) -> Path:
        """The file for `--notify` of schedulers."""
        return self.launcher / "notify.yml"

    @property
    def state_file(self) -> Path:
        """The record of settings, addresses and processes."""
        return self.directory / "state.json"

    @property
    def fresh_state_file(self) -> Path:
        """The next state file while it is written."""
        return self.directory / "state.new"

    @property
    def images(self) -> Path:
        """Docker images as NAME.tar (docker save), for containers of the linux launcher."""
        return self.directory / "images"

    @property
    def zookeeper(self) -> Path:
        """ZooKeeper's configuration and data."""
        return self.directory / ZOOKEEPER

    @property
    def disks(self) -> Path:
        """Images of agents' file systems, if each agent has its own."""
        return self.directory / "disks"

    def agent_disk(self, number: int) -> Path:
        """Return the image of an agent's file system."""
        return self.disks / f"{agent_name(number)}.ext4"

    def agent_ballast(self, number: int) -> Path:
        """Return the file that fills an agent's file system."""
        return self.agent(number) / "ballast"

    @property
    def certificates(self) -> Path:
        """The certificates of a cluster with TLS."""
        return self.directory / "certificates"

    @property
    def secrets(self) -> Path:
        """The secrets of the services that `holdfast run` starts."""
        return self.directory / "secrets"

    @property
    def backups(self) -> Path:
        """The backup repository of the services that `holdfast run` starts."""
        return self.directory / "backups"

    @property
    def access(self) -> Path:
        """The credentials of a cluster that requires them."""
        return self.directory / "access"

    @property
    def storage(self) -> Path:
        """The storage classes for replicated volumes, with their keys and the agents' driver."""
        return self.directory / "storage"

    @property
    def storage_classes(self) -> Path:
        """The file for `--storage` of schedulers."""
        return self.storage / "storage.yml"

    @property
    def drivers(self) -> Path:
        """The folder with the agents' dvdcli."""
        return self.storage / "bin"

    @property
    def ceph(self) -> Path:
        """The data of a throw-away Ceph."""
        return self.directory / "ceph"

    def master(self, number: int) -> Path:
        """Return a master's work_dir, with its registry."""
        return self.directory / master_name(number)

    def agent(self, number: int) -> Path:
        """Return the folder for everything on an agent's machine; `agent_remove` deletes it."""
        return self.directory / agent_name(number)

    def agent_work(self, number: int) -> Path:
        """Return an agent's work_dir. `local::launch` puts agent 0 into a subfolder of the given
        one.
        """
        return self.agent(number) / "agents" / "0" / "work"

    def agent_root(self, number: int) -> Path:
        """Return the folder that an agent's tasks see as `/`, in a cluster like DC/OS."""
        return self.agent(number) / "root"

    @property
    def stock_programs(self) -> Path:
        """The link to the programs of those roots."""
        return self.launcher / "stock"

    @property
    def shared(self) -> Path:
        """A folder that all those roots have under the same path, as with NFS."""
        return self.directory / "shared"

    def agent_cache(self, number: int) -> Path:
        """Return what an agent has in the place of /var/tmp, for the caches of downloads."""
        return self.agent(number) / "cache"

    def agent_runtime(self, number: int) -> Path:
        """Return an agent's runtime_dir, which a machine loses with its power, like /run."""
        return self.agent(number) / "agents" / "0" / "run"

    def agent_attachments(self, number: int) -> Path:
        """Return the folder with an agent's mounts of replicated volumes, and the driver's log."""
        return self.agent_runtime(number) / "storage"

    def agent_boot_id(self, number: int) -> Path:
        """Return the file with the id of the boot that an agent last ran in."""
        return self.agent_work(number) / "meta" / "boot_id"

    def run_data(self, spec: ClusterSpec) -> Iterator[Path]:
        """Return every directory that a cluster writes, except the logs."""
        yield from (self.launcher, self.images, self.zookeeper, self.certificates, self.access)
        yield from (self.secrets, self.backups, self.storage, self.ceph)
        yield from (self.shared,) if spec.like else ()
        yield from (self.master(number) for number in range(1, spec.masters + 1))
        yield from (self.agent(number) for number in range(1, spec.agents + 1))
        yield self.disks


def _remove_if_empty(directory: Path) -> None:
    if directory.exists() and not any(directory.iterdir()):
        directory.rmdir()
