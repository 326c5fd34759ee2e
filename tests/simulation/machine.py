"""What there is on a simulated machine: volumes, executors, tasks, and updates still to be told."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.core.records.moves import MOVE_LABEL
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.stamp import Stamp
from tests.simulation.resources import Bag, Json

TERMINAL = frozenset(
    {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_DROPPED", "TASK_GONE"}
)


CRASHES_AFTER = "CRASHES_AFTER"
"""The variable that has a task crash each time, so many seconds after it was ready."""
VERSION = "VERSION"
"""The variable that updates change."""

Worn = dict[tuple[str, str], str]
"""By pod instance and name of the task, the version with which it crashes from some time on."""
WORN_SECONDS = "2"


@dataclass(slots=True, eq=False)
class Folder:
    """What is on the disk in the place of a volume. No two `writes` have the same number."""

    stamp: Stamp | None = None
    writes: list[int] = field(default_factory=list)


@dataclass(slots=True)
class Stamping:
    """What an executor knows of the stamp of a folder: see `StampedVolume` of the real one."""

    folder: Folder
    stamp: Stamp | None = None
    durable: Stamp | None = None
    error: str = ""


@dataclass(slots=True)
class Volume:
    """A persistent volume and who wrote to it: executor ids in order."""

    id: str
    pod: str
    writers: list[str] = field(default_factory=list)
    folder: Folder = field(default_factory=Folder)


@dataclass(slots=True)
class Task:
    """A task as its agent knows it. `ready` is None without a readiness check, and `healthy`
    until a health check has a result that counts."""

    id: str
    pod: str
    executor_id: str
    info: Json
    state: str = "TASK_STAGING"
    alive: bool = False
    ready: bool | None = None
    updates: list[Json] = field(default_factory=list)
    healthy: bool | None = None
    labels: list[Json] = field(default_factory=list)
    """What its executor adds to each status."""
    stamped_launch: TaskLaunch | None = None
    """Its launch, from the check of its volumes until its end."""
    skips_hook: bool = False
    """Whether a stamp shows that the hook of its launch has run before."""

    @property
    def command(self) -> str:
        return TaskLaunch.decode(self.info["data"]).command

    @property
    def environment(self) -> Mapping[str, str]:
        return TaskLaunch.decode(self.info["data"]).environment

    @property
    def config_id(self) -> str:
        return label_of(self.info, "target_configuration")

    @property
    def terminal(self) -> bool:
        return self.state in TERMINAL


@dataclass(slots=True)
class Executor:
    """An executor and its tasks; it `waits` while another has its volumes locked."""

    id: str
    pod: str
    resources: Bag
    volumes: tuple[str, ...]
    info: Json
    tasks: dict[str, Task] = field(default_factory=dict)
    registered: bool = False
    waits: bool = False
    began: float = 0.0
    exiting: bool = False
    stamping: dict[str, Stamping] = field(default_factory=dict)

    @property
    def mounts(self) -> bool:
        """Whether its container has external volumes."""
        volumes = self.info.get("container", {}).get("volumes", ())
        return any("docker_volume" in each.get("source", {}) for each in volumes)


@dataclass(slots=True)
class Updates:
    """What goes wrong with an agent's status updates: times until when, and numbers of them."""

    late_until: float = 0.0
    mixed_until: float = 0.0
    lose: int = 0
    double: int = 0


def label_of(info: Json, key: str) -> str:
    """One of a TaskInfo's labels."""
    return next(str(pair["value"]) for pair in info["labels"]["labels"] if pair["key"] == key)


def is_transfer(info: Json) -> bool:
    """Return whether the TaskInfo is that of a receiver or a sender."""
    return any(pair["key"] == MOVE_LABEL for pair in info["labels"]["labels"])


def pod_of(info: Json) -> str:
    """Return the instance of a task. The tasks that copy db-0 belong to `move.db-0`."""
    return f"move.{label_of(info, MOVE_LABEL)}" if is_transfer(info) else label_of(info, "pod")
