"""The record of a backup of svc.yml: when it was last made, and restored on trial."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, NamedTuple

from holdfast.core.records.causes import Cause, cause_from_json, cause_to_json

BACKUPS = "backups/"


class BackupOf(NamedTuple):
    """The plan of a backup or of its trial, and the pod instance or pod type that it is for."""

    plan: str
    owner: str


class FindingKind(Enum):
    """The kinds of findings on backups. They are not stored."""

    FAILED = auto()
    LONG_STOP = auto()
    LATE = auto()
    NO_REPOSITORY = auto()
    TRIAL_FAILED = auto()
    AT_RISK = auto()
    TRIAL_LATE = auto()
    SUSPENDED = auto()
    CAVEAT = auto()
    NOT_RESTORED = auto()
    NOT_PRUNED = auto()
    OTHER_REPOSITORY = auto()
    SETTINGS = auto()
    FILLING = auto()


class Finding(NamedTuple):
    """What is to be said of a backup `since` then. One on a repository alone is `of` no plan, and
    has the repository as its owner. `command` replaces the usual one of its kind."""

    kind: FindingKind
    of: BackupOf
    since: float
    text: str
    command: str = ""


@dataclass(frozen=True, slots=True)
class Trial:
    """The last restore on trial of a backup; `fault` says why it failed, if it did."""

    at: float
    fault: Cause | None = None


class Seen(NamedTuple):
    """While the records said that an instance's last good backup began at `made`, the `newest` in
    the repositories began at that time; 0 without any. It is `elsewhere` if only a former `to` has
    it."""

    made: float
    newest: float
    elsewhere: bool = False


@dataclass(frozen=True, slots=True)
class BackupRecord:
    """A backup by the name of its plan. Times are in seconds since the epoch.

    `since` is when the scheduler first had it to make; `made` is when the last good backup of each
    pod instance began, `trials` are the last ones that instances have carried out. If that
    backup was deleted or lost, `left` has when the newest began that still exists; 0 without any.
    `renewed` is when an instance last left its data for other volumes: no earlier backup is of
    its present ones. It is kept only under the guardrail `max-backup-age`.
    """

    plan: str
    since: float
    made: Mapping[str, float] = field(default_factory=dict)
    trials: Mapping[str, Trial] = field(default_factory=dict)
    left: Mapping[str, float] = field(default_factory=dict)
    renewed: Mapping[str, float] = field(default_factory=dict)

    @property
    def existing(self) -> dict[str, float]:
        """When the last good backup that exists began, for the instances that have one."""
        return {name: at for name in self.made if (at := self.last_of(name))}

    def last_of(self, instance: str) -> float:
        """Return the same for one instance; 0 if it has none."""
        made = self.made.get(instance, 0.0)
        return min(made, self.left.get(instance, made))


def _trial_to_json(trial: Trial) -> dict[str, Any]:
    return {"at": trial.at, "fault": cause_to_json(trial.fault) if trial.fault else None}


def _trial_from_json(data: Mapping[str, Any]) -> Trial:
    return Trial(data["at"], None if data["fault"] is None else cause_from_json(data["fault"]))


def backup_to_json(record: BackupRecord) -> dict[str, Any]:
    """Return the record as JSON; `backup_from_json` is its inverse."""
    return {
        "plan": record.plan,
        "since": record.since,
        "made": dict(record.made),
        "trials": {name: _trial_to_json(trial) for name, trial in record.trials.items()},
        **({"left": dict(record.left)} if record.left else {}),
        **({"renewed": dict(record.renewed)} if record.renewed else {}),
    }


def backup_from_json(data: Mapping[str, Any]) -> BackupRecord:
    """Raises KeyError, TypeError or ValueError when `data` is not such a record."""
    trials = {name: _trial_from_json(trial) for name, trial in data.get("trials", {}).items()}
    made, left = dict(data["made"]), dict(data.get("left", {}))
    renewed = dict(data.get("renewed", {}))
    return BackupRecord(data["plan"], data["since"], made, trials, left, renewed)
