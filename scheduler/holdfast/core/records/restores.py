"""Which backups restores need, and what restores have brought back. None of it is stored."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.records.pods import BackupSource


@dataclass(frozen=True, slots=True)
class WaitingRestore:
    """A command that has no final answer yet. It would stop the instances with these `names`, and
    counts `until` that time, unless it is repeated."""

    names: tuple[str, ...]
    sources: Mapping[str, BackupSource]
    until: float


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """How the `task` of a restore has ended `at` that time, in the reservation with that id.

    `caveats` and `text` are what holds now. The task has reported `reported_caveats` and `details`.
    """

    task: str
    resource_id: str
    at: float
    caveats: int
    text: str
    reported_caveats: int
    details: str


@dataclass(slots=True)
class Restores:
    """Those of one service."""

    waiting: dict[str, WaitingRestore] = field(default_factory=dict)
    """By the id that the operator has typed."""
    of_others: Mapping[str, BackupSource] = field(default_factory=dict)
    """The backups of this service that others begin with, by "INSTANCE of SERVICE"."""
    sparing: dict[tuple[str, str], str] = field(default_factory=dict)
    """By instance and task, the id of the last launch without `keep` and `prune`."""
    results: Map[str, RestoreResult] = field(default_factory=Map)
    """By instance."""

    def is_to_stop(self, name: str) -> bool:
        """Return whether a restore that waits would stop the instance."""
        return any(name in each.names for each in self.waiting.values())
