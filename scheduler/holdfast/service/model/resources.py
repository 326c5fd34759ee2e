"""Ports, volumes and the other resources that a task reserves."""

from collections.abc import Mapping
from dataclasses import Field, asdict, dataclass, field, fields
from enum import StrEnum
from typing import Any, Final, Literal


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

    `env_key` is the variable that has the port's number; None for no variable. In a bridge network
    the agent's port is forwarded to `container_port`; 0 means to the same number.
    """

    name: str
    port: int
    env_key: str | None = None
    advertise: bool = False
    vip: VipSpec | None = None
    ranges: tuple[PortRange, ...] = ()
    container_port: int = 0
    protocols: tuple[str, ...] = ("tcp",)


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


@dataclass(frozen=True, slots=True)
class EncryptionSpec:
    """Each volume gets a key that is derived from that `secret`, or else one of the scheduler."""

    secret: str = ""


ON_CHANGE: Final = "on_change"
FREE: Final = {ON_CHANGE: "free"}
"""Marks a field of a volume that can change while its instances keep running."""
RESTARTS: Final = {ON_CHANGE: "restarts"}
"""Marks one whose change restarts the instances, with a new executor and the same data."""
BY_MOVE: Final = {ON_CHANGE: "by move"}
"""Marks one that running instances keep as it is, until they are moved or replaced."""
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
    kind: VolumeKind = field(default=VolumeKind.ROOT, metadata=BY_MOVE)
    profiles: tuple[str, ...] = field(default=(), metadata=BY_MOVE)
    grow: GrowthRule | None = field(default=None, metadata=FREE)
    encryption: EncryptionSpec | None = field(default=None, metadata=BY_MOVE)

    def marked(self, mark: Mapping[str, str]) -> list[Field[Any]]:
        """Return the fields with that mark that do not have their default."""
        marked = (each for each in fields(self) if mark.items() <= each.metadata.items())
        return [each for each in marked if getattr(self, each.name) != each.default]

    @property
    def has_own_file_system(self) -> bool:
        """Return True if the volume shares its file system with nothing else."""
        return self.kind is VolumeKind.MOUNT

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


NO_LIMITS: Final = LimitsSpec()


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
    limits: LimitsSpec = NO_LIMITS


def implicit_set_id(task: str) -> str:
    """Return the id of the resource set made of a task's own resources, as in dcos-commons."""
    return f"{task}-resource-set"
