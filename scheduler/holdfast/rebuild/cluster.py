"""What the leading master tells of the tasks, executors and reservations in the cluster.

https://mesos.apache.org/documentation/latest/operator-http-api/#get_state
"""

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.records.moves import MOVE_LABEL
from holdfast.core.records.task_records import DEAD_STATES, UNCERTAIN_STATES
from holdfast.mesos.messages import Json, Resource, TaskState, TaskStatus
from holdfast.mesos.parse import (
    parse_attributes,
    parse_domain,
    parse_labels,
    parse_resource,
    parse_task_status,
)

_STARTED = (TaskState.RUNNING, TaskState.KILLING, TaskState.FINISHED)


@dataclass(frozen=True, slots=True)
class SeenFramework:
    """A framework that the master has not ended; `connected` while it has a scheduler."""

    id: str
    name: str
    connected: bool


@dataclass(frozen=True, slots=True)
class SeenAgent:
    """An agent, and what is reserved on it dynamically, for whichever role.

    `in_use` are the ids of the volumes that something holds, also something that the principal is
    not allowed to see.
    """

    id: str
    hostname: str
    ip: str
    region: str | None
    zone: str | None
    attributes: Mapping[str, tuple[str, ...]]
    reserved: tuple[Resource, ...]
    in_use: frozenset[str]


@dataclass(frozen=True, slots=True)
class SeenTask:
    """A task with its last status. `ports` are the numbers in its DiscoveryInfo, by name.

    `first` and `last` are the times of its statuses, in seconds since the epoch; 0 without any.
    `reservations` are the ids of the reservations that its cpus, memory and ports are part of.
    """

    id: str
    name: str
    framework_id: str
    agent_id: str
    executor_id: str
    reservations: frozenset[str]
    state: TaskState
    labels: Mapping[str, str]
    ports: Mapping[str, int]
    status: TaskStatus | None
    first: float
    last: float
    has_started: bool
    """Whether a status update shows that its command ran, which a stamp must have allowed."""

    @property
    def lives(self) -> bool:
        """Whether it is not known to have ended."""
        return self.state not in DEAD_STATES

    @property
    def is_active(self) -> bool:
        """Whether it runs, or is about to, on an agent in reach."""
        return self.lives and self.state not in UNCERTAIN_STATES

    @property
    def may_be_refused(self) -> bool:
        """Whether it has ended without a status update that shows a start or a refusal.

        It may have failed before its stamps were checked, for example when a fetch failed.
        And the agent holds further updates back while no scheduler acknowledges the first one.
        """
        return not self.lives and not self.has_started

    @property
    def launched(self) -> float:
        """When it was launched: after all others if it has yet to report; 0 if it is not known."""
        return self.first or (math.inf if self.state is TaskState.STAGING else 0.0)


@dataclass(frozen=True, slots=True)
class SeenExecutor:
    """A running executor of whichever framework. `info` is its ExecutorInfo.

    For ours, `service` and `name` are those of its service and its pod instance. `volumes` are the
    ids of the volumes that it holds, `reservations` as in `SeenTask`.
    """

    id: str
    name: str
    service: str
    framework_id: str
    agent_id: str
    reservations: frozenset[str]
    volumes: frozenset[str]
    info: Json


@dataclass(frozen=True, slots=True)
class Cluster:
    """All of it at one moment.

    `tasks` run, or are about to; `ended` are those that the master still remembers, `unreachable`
    those on agents that it does not reach. `silent` are agents, by hostname, that have yet to come
    back to this master. Tasks of instances that a stamp has kept from starting are left out.
    """

    frameworks: tuple[SeenFramework, ...]
    agents: tuple[SeenAgent, ...]
    tasks: tuple[SeenTask, ...]
    ended: tuple[SeenTask, ...]
    unreachable: tuple[SeenTask, ...]
    executors: tuple[SeenExecutor, ...]
    silent: tuple[str, ...]

    def hostname(self, agent_id: str) -> str:
        """Return the hostname of an agent; its id if the master does not list it."""
        return next((agent.hostname for agent in self.agents if agent.id == agent_id), agent_id)


def parse_cluster(state: Json) -> Cluster:
    """Of the answer to GET_STATE. Raises KeyError, TypeError or ValueError."""
    agents = state.get("get_agents", {})
    tasks = state.get("get_tasks", {})
    return Cluster(
        frameworks=tuple(_frameworks(state.get("get_frameworks", {}))),
        agents=tuple(_agent(one) for one in agents.get("agents", ())),
        tasks=_tasks(tasks.get("tasks", ())),
        ended=_tasks(tasks.get("completed_tasks", ())),
        unreachable=_tasks(tasks.get("unreachable_tasks", ())),
        executors=tuple(
            _executor(one) for one in state.get("get_executors", {}).get("executors", ())
        ),
        silent=tuple(sorted(one["hostname"] for one in agents.get("recovered_agents", ()))),
    )


def _frameworks(message: Json) -> Iterator[SeenFramework]:
    for one in message.get("frameworks", ()):
        info = one["framework_info"]
        yield SeenFramework(info["id"]["value"], info["name"], one["connected"])


def _agent(message: Json) -> SeenAgent:
    info = message["agent_info"]
    region, zone = parse_domain(info.get("domain"))
    resources = map(parse_resource, message.get("total_resources", ()))
    address: str = message["pid"].partition("@")[2]
    return SeenAgent(
        id=info["id"]["value"],
        hostname=info["hostname"],
        ip=address.rpartition(":")[0].strip("[]"),
        region=region,
        zone=zone,
        attributes=parse_attributes(info.get("attributes", ())),
        reserved=tuple(each for each in resources if each.role and not each.is_static),
        in_use=_volumes(message.get("allocated_resources", ())),
    )


def _tasks(messages: Iterable[Json]) -> tuple[SeenTask, ...]:
    return tuple(task for task in map(_task, messages) if not _was_refused(task))


def _was_refused(task: SeenTask) -> bool:
    """Return whether a stamp has kept this task of an instance from starting.

    Such a launch has not touched the volumes. It only shows what wrong or outdated records wanted,
    so it is no evidence of where the data is, or of which work is unfinished.
    """
    has_mismatch = task.status is not None and bool(task.status.signs.mismatches)
    return has_mismatch and MOVE_LABEL not in task.labels


def _task(message: Json) -> SeenTask:
    statuses = message.get("statuses", ())
    times = [one["timestamp"] for one in statuses if "timestamp" in one]
    ports = message.get("discovery", {}).get("ports", {}).get("ports", ())
    return SeenTask(
        id=message["task_id"]["value"],
        name=message["name"],
        framework_id=message["framework_id"]["value"],
        agent_id=message["agent_id"]["value"],
        executor_id=message.get("executor_id", {}).get("value", ""),
        reservations=_reservations(message.get("resources", ())),
        state=TaskState(message["state"]),
        labels=parse_labels(message.get("labels")),
        ports={one["name"]: one["number"] for one in ports if "name" in one},
        status=parse_task_status(statuses[-1]) if statuses else None,
        first=min(times, default=0.0),
        last=max(times, default=0.0),
        has_started=any(one["state"] in _STARTED for one in statuses),
    )


def _executor(message: Json) -> SeenExecutor:
    info = message["executor_info"]
    return SeenExecutor(
        id=info["executor_id"]["value"],
        name=info.get("name", ""),
        service=info.get("source", ""),
        framework_id=info["framework_id"]["value"],
        agent_id=message["agent_id"]["value"],
        reservations=_reservations(info.get("resources", ())),
        volumes=_volumes(info.get("resources", ())),
        info=info,
    )


def _reservations(messages: Iterable[Json]) -> frozenset[str]:
    resources = (each for each in map(parse_resource, messages) if each.name != "disk")
    return frozenset(each.labels[RESOURCE_ID] for each in resources if RESOURCE_ID in each.labels)


def _volumes(messages: Iterable[Json]) -> frozenset[str]:
    resources = map(parse_resource, messages)
    return frozenset(each.persistence_id for each in resources if each.persistence_id)
