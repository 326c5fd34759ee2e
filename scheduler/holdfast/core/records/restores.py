"""The unstored state of a service's restores from backups: needed backups, and restore results.

A backup task may remove old backups after it has made a new one (the options `keep` and `prune` of
svc.yml). It must not remove a backup that a restore needs. `backups_in_use.py` decides that with
this state. Only the present scheduler process has the state, in `Observed.restores`.

Times are in seconds since the epoch.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.records.pods import BackupSource


@dataclass(frozen=True, slots=True)
class WaitingRestore:
    """An operator's restore command that has no final reply yet. Its backups are protected."""

    names: tuple[str, ...]
    """The instances that the restore would stop."""
    sources: Mapping[str, BackupSource]
    """The backup that each instance would get, by instance name."""
    until: float
    """When this entry expires, unless the command is repeated."""


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The outcome of an instance's finished restore task.

    A caveat is a warning about a restore that has succeeded, for example that the backup was made
    under another hostname. A caveat can end later, so the original report is kept too.
    """

    task: str
    """The name of the restore task."""
    resource_id: str
    """The reservation in which the task ran. The result is void for any other reservation."""
    at: float
    """When the task finished."""
    caveats: int
    """The caveats that apply now, as bits of the backup program's enum `Caveat`."""
    text: str
    """The message for operators that applies now."""
    reported_caveats: int
    """The caveats that the task has reported, as bits of `Caveat`."""
    details: str
    """The text that the task has reported."""


@dataclass(slots=True)
class Restores:
    """The unstored state of the restores of one service."""

    waiting: dict[str, WaitingRestore] = field(default_factory=dict)
    """The restore commands that wait, by the backup id that the operator has typed."""
    needed_by_other_services: Mapping[str, BackupSource] = field(default_factory=dict)
    """The backups of this service from which other services are being restored. Each key names the
    receiver, as "INSTANCE of SERVICE"."""
    launches_without_removal: dict[tuple[str, str], str] = field(default_factory=dict)
    """By instance name and task name, the task id of the last launch without `keep` and `prune`."""
    results: Map[str, RestoreResult] = field(default_factory=Map)
    """The outcome of each instance's last restore, by instance name."""

    def would_stop(self, name: str) -> bool:
        """Return whether a waiting restore command would stop the instance."""
        return any(name in restore.names for restore in self.waiting.values())
