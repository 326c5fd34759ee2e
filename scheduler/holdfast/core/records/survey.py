"""A survey: the state of an old scheduler and of its instances' agents at one moment.

In an adoption, Holdfast takes a service's instances over from dcos-commons or Marathon, on the same
agents and volumes. The package `holdfast.adoption` asks the old scheduler, the agents and the
master, and sends the survey to the core as an event. The core decides by it whether an instance
can be handed over. A survey is never stored in ZooKeeper, but the recordings in `tests/records/`
contain the names of these classes and of their fields.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.core.records.adoption import OldScheduler
from holdfast.mesos.messages import Resource


@dataclass(frozen=True, slots=True)
class OldInstance:
    """An instance as the old scheduler knows it."""

    name: str
    """The old scheduler's name for the instance."""
    agent_id: str
    volumes: frozenset[str]
    """The persistence ids of its volumes."""
    resource_ids: frozenset[str] = frozenset()
    """The resource ids in the labels of its reservations. It is empty if all reservations have the
    same labels as the volumes, as with Marathon."""
    ports: tuple[tuple[str, int], ...] = ()
    """Its ports, as pairs of name and number."""
    servers: int = 1
    """The number of its long-running tasks."""
    healthy: bool = True
    """False if a health check that the old scheduler runs itself fails."""
    user: str = ""
    """The Unix user of its tasks; "" if that is not known."""
    image: str = ""
    """Its container image; "" if it has none."""
    mounts: Mapping[str, str] = field(default_factory=dict)
    """The paths of its sandbox that are mounted into the image, by their path in the image."""
    outside: frozenset[str] = frozenset()
    """The host paths and external volumes that it also writes to."""
    doomed: str = ""
    """Why the old scheduler would destroy its volumes; "" if it would not."""
    stopped: bool = False
    """Whether Marathon has stopped it. Marathon keeps the volumes of a stopped instance, and may
    start that instance in place of another one."""


@dataclass(frozen=True, slots=True)
class OldService:
    """The service of dcos-commons, or the app of Marathon."""

    scheduler: OldScheduler
    framework_id: str = ""
    """The Mesos framework id of the old scheduler."""
    instances: Mapping[str, OldInstance] = field(default_factory=dict)
    """The instances by their old names. It is empty if the service was deleted."""
    count: int = 0
    """The number of instances that should run."""
    runs: bool = True
    """Whether the old scheduler is running now."""
    fenced: bool = False
    """Whether the old scheduler is kept from starting."""
    obstacles: tuple[str, ...] = ()
    """The reasons why an adoption must not begin, each with its remedy."""


@dataclass(frozen=True, slots=True)
class OldTask:
    """A task on a surveyed agent that has not ended."""

    id: str
    labels: tuple[Mapping[str, str], ...]
    """The labels of each reservation that the task uses. They link the task to its instance."""
    ready: bool
    """Whether the task counts as ready."""
    ip: str | None = None
    """The IP address of the task's container, if it has its own."""


@dataclass(frozen=True, slots=True)
class OldAgent:
    """An agent that has an instance of the old service."""

    hostname: str
    ip: str
    version: tuple[int, ...]
    """The agent's Mesos version."""
    resources: tuple[Resource, ...]
    """The agent's resources, as the agent itself reports them."""
    at_master: tuple[Resource, ...]
    """The agent's resources, as the master reports them."""
    tasks: tuple[OldTask, ...] = ()
    """The tasks that the agent itself reports."""
    region: str | None = None
    zone: str | None = None
    attributes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The values of the agent's attributes, by attribute name."""


@dataclass(frozen=True, slots=True)
class Survey:
    """The responses of the old scheduler, the agents and the master."""

    old: OldService | str
    """The old service, or a message that says why it could not be read."""
    agents: Mapping[str, OldAgent | str] = field(default_factory=dict)
    """By agent id, the agent, or a message that says why it has not responded."""
    master_version: tuple[int, ...] = ()
    """The master's Mesos version."""
    logs_in: bool = False
    """Whether Holdfast authenticates with Mesos, so that it can act only as its own principal."""
