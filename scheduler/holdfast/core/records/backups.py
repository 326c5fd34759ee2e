"""The stored record of when a backup was last made and tested, and findings about backups.

Each section under `backups` in svc.yml has a plan that makes the backups, such as `backup-daily`.
A second plan, such as `verify-daily`, makes test restores: it restores a backup only to prove that
the backup works. The stored keys call a test restore a "trial". `core/backups/` keeps the record up
to date, and derives findings from it. The findings are shown to operators, and are not stored.

All times are in seconds since the epoch.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, NamedTuple

from holdfast.core.records.causes import Cause, cause_from_json, cause_to_json

BACKUPS_FOLDER = "backups/"
"""The folder of the `BackupRecord`s in ZooKeeper. Each record is named after its plan."""


class BackupSubject(NamedTuple):
    """A plan of backups, together with the instance or pod type whose backups are meant."""

    plan: str
    """The plan that makes or tests the backups; "" if the subject is only a repository."""
    owner: str
    """The name of a pod instance or a pod type. Without a plan it is the name of the repository."""


class BackupFindingKind(Enum):
    """The kinds of findings about backups. The values are not stored."""

    FAILED = auto()
    """The last try of a backup has failed, or a test restore could not be carried out."""
    LONG_STOP = auto()
    """An instance has been stopped for its backup for a long time."""
    LATE = auto()
    """A backup is overdue."""
    NO_REPOSITORY = auto()
    """The scheduler lacks the repository that svc.yml names, or the service may not use it."""
    TRIAL_FAILED = auto()
    """A test restore could not restore the backup."""
    AT_RISK = auto()
    """The repository of a backup has a problem."""
    TRIAL_LATE = auto()
    """Two test restores in a row were missed."""
    SUSPENDED = auto()
    """An operator has suspended the schedule."""
    CAVEAT = auto()
    """A backup or a restore has succeeded with a warning."""
    NOT_RESTORED = auto()
    """An instance was replaced with empty volumes, so its new backups lack its previous data."""
    NOT_PRUNED = auto()
    """No old backups are removed until a restore has ended."""
    OTHER_REPOSITORY = auto()
    """A repository that no section of svc.yml writes to has a problem."""
    SETTINGS = auto()
    """The env-file of a repository needs an operator's attention."""
    FILLING = auto()
    """The disk of a repository is nearly full."""


class BackupFinding(NamedTuple):
    """A problem or a remark about backups that operators are shown."""

    kind: BackupFindingKind
    subject: BackupSubject
    """The backups, or the repository, that the finding is about."""
    since: float
    """When the situation began."""
    text: str
    """The message for operators."""
    command: str = ""
    """The command that operators should type; "" for the usual command of this kind of finding."""


@dataclass(frozen=True, slots=True)
class RestoreTestResult:
    """The result of the last test restore that an instance has carried out."""

    at: float
    """When the test restore began."""
    fault: Cause | None = None
    """Why the test restore failed; None if it passed."""


class BackupSearchResult(NamedTuple):
    """The result of looking for an instance's last good backup in the repositories."""

    recorded_at: float
    """When that backup began, according to the records at the time of the search."""
    newest_found_at: float
    """When the newest backup in the repositories began; 0 if the instance has no backup there."""
    only_in_previous_repository: bool = False
    """Whether the backup is only in a repository that `to` in svc.yml no longer names."""


@dataclass(frozen=True, slots=True)
class BackupRecord:
    """The stored state of one section under `backups`. All mappings are by instance name."""

    plan: str
    """The name of the plan that makes the backups."""
    since: float
    """When the scheduler first had to make these backups."""
    made: Mapping[str, float] = field(default_factory=dict)
    """When the last good backup of each instance began."""
    trials: Mapping[str, RestoreTestResult] = field(default_factory=dict)
    """The last test restore that each instance has carried out."""
    left: Mapping[str, float] = field(default_factory=dict)
    """When the newest remaining backup began, or 0 if none remains. An instance is listed only if
    its last good backup was deleted or lost."""
    renewed: Mapping[str, float] = field(default_factory=dict)
    """When each instance last got other volumes, for example in a replacement. No earlier backup
    has the data of its present volumes. This is recorded only if the operator's policy file limits
    the age of backups (`max-backup-age`)."""

    @property
    def last_existing_by_instance(self) -> dict[str, float]:
        """When the newest good backup that still exists began, for each instance that has one."""
        times = {}
        for instance in self.made:
            began = self.last_existing_of(instance)
            if began:
                times[instance] = began
        return times

    def last_existing_of(self, instance: str) -> float:
        """Return when the instance's newest good backup that still exists began; 0 without one."""
        last_made = self.made.get(instance, 0.0)
        newest_remaining = self.left.get(instance, last_made)
        return min(last_made, newest_remaining)


def _trial_to_json(trial: RestoreTestResult) -> dict[str, Any]:
    return {"at": trial.at, "fault": cause_to_json(trial.fault) if trial.fault else None}


def _trial_from_json(data: Mapping[str, Any]) -> RestoreTestResult:
    return RestoreTestResult(
        data["at"], None if data["fault"] is None else cause_from_json(data["fault"])
    )


def backup_to_json(record: BackupRecord) -> dict[str, Any]:
    """Return the JSON to store. `backup_from_json` reads it."""
    data: dict[str, Any] = {
        "plan": record.plan,
        "since": record.since,
        "made": dict(record.made),
        "trials": {instance: _trial_to_json(trial) for instance, trial in record.trials.items()},
    }
    if record.left:
        data["left"] = dict(record.left)
    if record.renewed:
        data["renewed"] = dict(record.renewed)
    return data


def backup_from_json(data: Mapping[str, Any]) -> BackupRecord:
    """Read a stored record. Raises KeyError, TypeError or ValueError if the record is damaged."""
    trials = {name: _trial_from_json(trial) for name, trial in data.get("trials", {}).items()}
    made = dict(data["made"])
    newest_remaining = dict(data.get("left", {}))
    renewed = dict(data.get("renewed", {}))
    return BackupRecord(data["plan"], data["since"], made, trials, newest_remaining, renewed)
