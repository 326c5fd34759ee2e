"""The settings of a cluster, and the state of its agents and masters."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal

from holdfast_playground.addresses import MOST_AGENTS, MOST_MASTERS
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.library import DIGESTS, LIBEVENT_BUILT_IN_SINCE, NEWEST, as_numbers

Launcher = Literal["auto", "posix", "linux"]
State = Literal["running", "stopped", "dead", "removed"]

# The port ranges of a DC/OS agent, with the fixed ports that services ask for.
# With spaces, so that the help can break the line.
PORTS: Final = "ports:[1025-2180, 2182-3887, 3889-5049, 5052-8079, 8082-8180, 8182-32000]"
DEFAULT_RESOURCES: Final = f"cpus:4; mem:8192; disk:20480; {PORTS}"
LEAST_DISK_MB: Final = 16
NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
ZONE: Final = re.compile(f"({NAME.pattern}/)?{NAME.pattern}")


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """The settings of a cluster. `resources` are those of each agent, in Mesos' notation (MB).

    Agents are assigned to `zones` in turn; one written as REGION/ZONE is in another region than
    `region`. The masters are in the first. An agent counts as unreachable after
    `ping_timeout_seconds` x `max_ping_timeouts` without an answer. `agent_settings` apply to the
    agents in turn, `master_settings` to all masters: environment variables that override the
    playground's own. `network_namespaces`: each agent has its own network, which can be cut (root
    only). `agent_disk_mb`: each agent has its own file system, which can be filled (root only).
    `tls`: Mesos accepts only TLS, with its own certificates. `credentials`: Mesos requires
    credentials, which `Cluster.variables` contains. `like="dcos"`: Mesos has the flags of DC/OS
    and no zones, and the tasks of each agent have a minimal root of their own (root only).
    `registry`: the URL for images that have no archive; without one, agents know only archives.
    `mesos_version`: the release of Mesos that is loaded as a library. `mesos_programs`: the
    directory of an installed Mesos instead. Without either, the environment chooses (builds.py).
    Raises PlaygroundError.
    """

    agents: int = 4
    zones: tuple[str, ...] = ("a", "b", "c")
    region: str = "local"
    resources: str = DEFAULT_RESOURCES
    launcher: Launcher = "auto"
    allocation_interval_ms: int = 100
    ping_timeout_seconds: int = 5
    max_ping_timeouts: int = 3
    masters: int = 1
    zookeeper_session_seconds: float = 4.0
    agent_settings: tuple[Mapping[str, str], ...] = ()
    master_settings: Mapping[str, str] = field(default_factory=dict)
    network_namespaces: bool = False
    agent_disk_mb: int | None = None
    tls: bool = False
    credentials: bool = False
    like: str | None = None
    registry: str | None = None
    mesos_version: str | None = None
    mesos_programs: str | None = None

    def __post_init__(self) -> None:
        _check("agents", self.agents, 1 <= self.agents <= MOST_AGENTS, f"1 to {MOST_AGENTS}")
        _check("masters", self.masters, 1 <= self.masters <= MOST_MASTERS, f"1 to {MOST_MASTERS}")
        _check(
            "zones",
            self.zones,
            bool(self.zones) and all(ZONE.fullmatch(zone) for zone in self.zones),
            "at least one name of letters, digits, '_', '.', '-'; or REGION/ZONE",
        )
        _check("region", self.region, bool(NAME.fullmatch(self.region)), "a name")
        _check(
            "launcher",
            self.launcher,
            self.launcher in ("auto", "posix", "linux"),
            "auto, posix or linux",
        )
        is_url = self.registry is None or self.registry.startswith(("http://", "https://"))
        _check("registry", self.registry, is_url, "a URL that begins with http:// or https://")
        _check("like", self.like, self.like in (None, "dcos"), "dcos")
        is_known = self.mesos_version is None or self.mesos_version in DIGESTS
        _check("mesos_version", self.mesos_version, is_known, f"one of {', '.join(DIGESTS)}")
        if self.tls and as_numbers(self.mesos_version or NEWEST) < LIBEVENT_BUILT_IN_SINCE:
            raise PlaygroundError(
                f"The library of Mesos {self.mesos_version} cannot use TLS with today's libevent."
                " Choose 1.8.1 or later, or leave out --tls."
            )
        if self.mesos_programs and self.mesos_version:
            raise PlaygroundError("Choose a version of Mesos or installed programs, not both.")
        if self.mesos_programs and self.like:
            raise PlaygroundError(
                "Installed programs of Mesos cannot run in the root of an agent like DC/OS. Leave"
                " out one of the two."
            )
        for name in ("allocation_interval_ms", "ping_timeout_seconds", "max_ping_timeouts"):
            _check(name, getattr(self, name), getattr(self, name) >= 1, "at least 1")
        _check(
            "zookeeper_session_seconds",
            self.zookeeper_session_seconds,
            1 <= self.zookeeper_session_seconds <= 120,
            "1 to 120",
        )
        _check(
            "agent_disk_mb",
            self.agent_disk_mb,
            self.agent_disk_mb is None or self.agent_disk_mb >= LEAST_DISK_MB,
            f"at least {LEAST_DISK_MB}",
        )

    def zone(self, agent: int) -> str:
        """Return the zone of an agent, counted from 1."""
        return self.domain(agent)[1]

    def domain(self, agent: int) -> tuple[str, str]:
        """Return the region and the zone of an agent, counted from 1."""
        region, _, zone = self.zones[(agent - 1) % len(self.zones)].rpartition("/")
        return region or self.region, zone

    def settings(self, agent: int) -> Mapping[str, str]:
        """Return the environment settings of an agent, counted from 1, that override the
        defaults.
        """
        return (
            self.agent_settings[(agent - 1) % len(self.agent_settings)]
            if self.agent_settings
            else {}
        )


def _check(name: str, found: object, ok: bool, expected: str) -> None:
    if not ok:
        raise PlaygroundError(
            f"Invalid cluster setting {name}: expected {expected}, found {found!r}."
        )


@dataclass(frozen=True, slots=True)
class Agent:
    """The current state of an agent. `pid` is None unless it runs or is stopped (SIGSTOP)."""

    name: str
    number: int
    ip: str
    port: int
    zone: str
    work_dir: Path
    pid: int | None
    state: State


@dataclass(frozen=True, slots=True)
class Master:
    """The current state of a master, leading or standby."""

    name: str
    number: int
    ip: str
    port: int
    pid: int | None
    state: State
