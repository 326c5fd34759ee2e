"""Messages of the master, reduced to the fields that Holdfast uses.

Each message is parsed once from the JSON of the v1 scheduler API
(https://mesos.apache.org/documentation/latest/scheduler-http-api/), so that other code never reads
raw messages.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from holdfast.mesos.status_signs import NO_SIGNS, Signs

Json = dict[str, Any]

RESOURCE_ID = "resource_id"
NEW_KEY = "holdfast_resource_id"
"""The two keys of the label with the id of a reservation. Releases before 0.17.0 wrote the first,
but dcos-commons before 0.57.3 destroys foreign volumes with that key. `Resource.labels` has the id
under RESOURCE_ID in either case."""


class TaskState(StrEnum):
    """The states of mesos.v1.TaskState."""

    STAGING = "TASK_STAGING"
    STARTING = "TASK_STARTING"
    RUNNING = "TASK_RUNNING"
    KILLING = "TASK_KILLING"
    FINISHED = "TASK_FINISHED"
    FAILED = "TASK_FAILED"
    KILLED = "TASK_KILLED"
    ERROR = "TASK_ERROR"
    LOST = "TASK_LOST"
    DROPPED = "TASK_DROPPED"
    UNREACHABLE = "TASK_UNREACHABLE"
    GONE = "TASK_GONE"
    GONE_BY_OPERATOR = "TASK_GONE_BY_OPERATOR"
    UNKNOWN = "TASK_UNKNOWN"


@dataclass(frozen=True, slots=True)
class DiskSource:
    """A disk other than the agent's root disk (mesos.v1.Resource.DiskInfo.Source).

    `kind` is PATH, MOUNT, BLOCK or RAW, `root` its mount point on the agent, `id` its name at a
    resource provider, `profile` the operator's name for its qualities. `raw` is the message.
    """

    kind: str
    root: str | None
    id: str | None
    profile: str | None
    raw: Json


@dataclass(frozen=True, slots=True)
class Resource:
    """One resource of an offer.

    `amount` is the scalar value, `ranges` the inclusive port ranges. `role` is the role it is
    reserved for (None: unreserved), `labels` are those of the innermost dynamic reservation.
    `persistence_id` is the id of a persistent volume. `is_root_disk` is False for PATH, MOUNT,
    BLOCK and RAW disks, and for shared or provider resources. `source` identifies a disk other than
    the root disk, `provider_id` a resource provider. `is_static`: reserved by the agent's settings.
    `is_shared`: several tasks can use it at the same time. `raw` is the message, for operations
    that must repeat it exactly.
    """

    name: str
    amount: float
    ranges: tuple[tuple[int, int], ...]
    role: str | None
    principal: str | None
    labels: Mapping[str, str]
    persistence_id: str | None
    container_path: str | None
    is_root_disk: bool
    raw: Json
    source: DiskSource | None = None
    provider_id: str | None = None
    is_static: bool = False
    is_shared: bool = False

    @property
    def new_key(self) -> bool:
        return NEW_KEY in self.labels


@dataclass(frozen=True, slots=True)
class Held:
    """A resource of an agent with a dynamic reservation for a role."""

    agent_id: str
    hostname: str
    resource: Resource


@dataclass(frozen=True, slots=True)
class Quota:
    """The limits of a role and its current use, by the name of the resource."""

    limits: Mapping[str, float]
    consumed: Mapping[str, float]


@dataclass(frozen=True, slots=True)
class FrameworkSeen:
    """A framework as the master knows it.

    `completed`: torn down, or its failover timeout expired. `busy`: its tasks or executors use
    resources. `away`: it has tasks on unreachable agents, which is asked only if it looks idle.
    """

    id: str
    name: str
    connected: bool
    completed: bool
    busy: bool
    away: bool = False


@dataclass(frozen=True, slots=True)
class Presence:
    """What the master knows of all frameworks.

    `silent`: hostnames of agents that have not yet registered with this master. `hidden`: what the
    caller's principal is not allowed to see. `took_over`: seconds since the master took over from
    another one, None if it led from the beginning.
    """

    frameworks: tuple[FrameworkSeen, ...]
    held: tuple[Held, ...]
    silent: tuple[str, ...]
    hidden: tuple[str, ...]
    took_over: float | None = None


@dataclass(frozen=True, slots=True)
class Unavailability:
    """Planned maintenance of an agent's machine, in seconds since the epoch; `end` is None if
    unknown.
    """

    start: float
    end: float | None = None


@dataclass(frozen=True, slots=True)
class InverseOffer:
    """The master asks whether an agent can be taken down at that time."""

    id: str
    agent_id: str
    unavailability: Unavailability


@dataclass(frozen=True, slots=True)
class Offer:
    """One agent's resources, offered to one role. `agent_url` is the base URL of the agent's API.

    `unavailability` is set if maintenance of the machine is planned.
    """

    id: str
    agent_id: str
    hostname: str
    ip: str
    role: str
    region: str | None
    zone: str | None
    attributes: Mapping[str, tuple[str, ...]]
    resources: tuple[Resource, ...]
    agent_url: str = ""
    unavailability: Unavailability | None = None


@dataclass(frozen=True, slots=True)
class AgentFeatures:
    """The features of an agent, from its options and version (GET_FLAGS, GET_VERSION).

    `isolation`: the names in its flag. `image_providers`: where it gets images from. `has_cni`:
    whether CNI networks are configured. `version`: of Mesos, such as (1, 11, 0).
    `image_store` and `registry`: its --docker_store_dir and --docker_registry.
    """

    launcher: str
    isolation: frozenset[str]
    image_providers: frozenset[str]
    has_cni: bool
    version: tuple[int, ...]
    image_store: str = ""
    registry: str = ""


@dataclass(frozen=True, slots=True)
class TaskStatus:
    """A status update. `uuid` is set if the update must be acknowledged.

    `has_check` tells whether the task has a check (its readiness check), `check_exit_code` its
    result; None until it has run. `timestamp` is in seconds. `raw` has the fields that are shown to
    users. `destroy_failed` if the agent could not kill the container's processes or clean up after
    them, although the state is terminal. `message` is for people; programs look at `signs`.
    """

    task_id: str
    state: TaskState
    agent_id: str | None = None
    executor_id: str | None = None
    uuid: str | None = None
    message: str = ""
    reason: str = ""
    source: str = ""
    has_check: bool = False
    check_exit_code: int | None = None
    healthy: bool | None = None
    timestamp: float = 0.0
    container_ip: str | None = None
    raw: Json = field(default_factory=dict)
    destroy_failed: bool = False
    signs: Signs = NO_SIGNS


@dataclass(frozen=True, slots=True)
class OperationStatus:
    """The status of an offer operation that has an id."""

    operation_id: str
    state: str
    uuid: str | None = None
    agent_id: str | None = None
    resource_provider_id: str | None = None
    message: str = ""


@dataclass(frozen=True, slots=True)
class MasterInfo:
    """The leading master; `url` is the base URL of its API."""

    id: str
    url: str
    version: str = ""
    region: str | None = None
    zone: str | None = None
