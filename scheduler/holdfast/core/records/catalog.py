"""The listing of a service's backups, as read from its restic repositories. It is never stored.

The scheduler reads the repositories outside the core, and `build_listing` makes the listing from
their snapshots. The API shows the listing, and commands such as a restore choose a backup from it.
A repository has one folder for each instance and each section under `backups` in svc.yml.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules import retention
from holdfast.agent.backup.rules.contents import Snapshot, Stored, backups_in
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.manifest import Manifest
from holdfast.service.instance_names import type_and_index, type_of

MOST_NAMES_IN_MESSAGE = 10
"""The largest number of items in a message's list of instances, including "and 3 more"."""


@dataclass(frozen=True, slots=True, order=True)
class BackupFolder:
    """A folder in a repository. It has the backups of one instance for one section of svc.yml."""

    repository: str
    """The name of the repository."""
    folder: str
    """The path SERVICE/INSTANCE/SECTION, as `hosted.backup_folder` forms it."""

    @property
    def instance(self) -> str:
        return self.folder.split("/")[1]

    @property
    def section(self) -> str:
        """The section under `backups` in svc.yml that writes to the folder, or once did."""
        return self.folder.split("/")[2]


@dataclass(frozen=True, slots=True)
class Backup:
    """One backup in a repository."""

    repository: str
    """The name of the repository."""
    stored: Stored
    """The facts that the repository has about the backup."""

    @property
    def id(self) -> str:
        """The short id, which operators see and type."""
        return self.stored.short_id

    @property
    def place(self) -> BackupFolder:
        """The folder that has the backup."""
        return BackupFolder(self.repository, self.stored.folder)

    @property
    def instance(self) -> str:
        """The instance that has made the backup."""
        return self.place.instance

    @property
    def name(self) -> str:
        """The section under `backups` in svc.yml that has made the backup."""
        return self.place.section

    @property
    def manifest(self) -> Manifest | None:
        """The description that the backup task stores last, which makes the backup complete.

        It is None if the backup is incomplete, or was made by a release that wrote no manifests.
        """
        return self.stored.manifest

    @property
    def at(self) -> float:
        """When the backup began, in seconds since the epoch."""
        return self.stored.at

    @property
    def run(self) -> int:
        """The number of the run of the backup plan that has made the backup; 0 if it has none."""
        return self.stored.run

    @property
    def verified(self) -> bool | None:
        """Whether the last test restore passed; None without a test. A damaged backup has False."""
        return self.stored.verified

    @property
    def unsupported(self) -> str:
        """Why this release of Holdfast must neither read nor remove the backup; "" if it may."""
        return self.stored.unsupported

    def has_same_instance_and_section(self, other: Backup) -> bool:
        """Return whether the same instance has made both backups, for the same section."""
        return (self.name, self.instance) == (other.name, other.instance)


@dataclass(frozen=True, slots=True)
class ListingGap:
    """A part of a repository that may have backups which the listing lacks."""

    repository: str
    """The name of the repository."""
    failure_kind: FailureCode
    """The kind of failure, as a code of the backup program."""
    why: str
    """The cause and the remedy, as a message for operators."""
    instance: str = ""
    """The instance whose backups may be missing; "" if those of any instance may be missing."""


@dataclass(frozen=True, slots=True)
class BackupListing:
    """A listing of backups. It proves that a backup does not exist only if it has no `gaps`."""

    backups: tuple[Backup, ...] = ()
    """The complete backups, the latest first."""
    gaps: tuple[ListingGap, ...] = ()
    """The parts of repositories that may have more backups."""
    incomplete: tuple[Backup, ...] = ()
    """The backups that still lack their manifest, the latest first."""
    folders: frozenset[BackupFolder] = frozenset()
    """The folders that exist and were read."""

    @property
    def gap_messages(self) -> dict[str, str]:
        """One message about all `gaps` of each repository, by the name of the repository."""
        # By repository, and then by the gap's message: the instances that are affected.
        grouped: dict[str, dict[str, list[str]]] = {}
        for gap in self.gaps:
            instances_by_reason = grouped.setdefault(gap.repository, {})
            instances_by_reason.setdefault(gap.why, []).append(gap.instance)
        messages = {}
        for repository, instances_by_reason in grouped.items():
            messages[repository] = ". ".join(
                _describe_gap(instances, why) for why, instances in instances_by_reason.items()
            )
        return messages

    def find_by_id(self, short_id: str) -> Backup | None:
        """Return the backup with that short id, complete or not; None if the listing lacks it."""
        for backup in (*self.backups, *self.incomplete):
            if backup.id == short_id:
                return backup
        return None

    def preferring(self, is_preferred: Callable[[Backup], bool]) -> BackupListing:
        """Return the listing with each preferred backup before other backups of the same id.

        An id can occur twice, because a repository may be a copy of another repository.
        """
        position_by_id = {backup.id: position for position, backup in enumerate(self.backups)}
        backups = sorted(
            self.backups, key=lambda backup: (position_by_id[backup.id], not is_preferred(backup))
        )
        return replace(self, backups=tuple(backups))

    def ids_of_last_copies(self) -> frozenset[str]:
        """Return the short ids of the good backups whose data is in no later good backup.

        `retention.last_of_their_data` finds these backups within a group. A group has the backups
        of one instance, for one section and in one repository. If all instances of a pod type have
        the same data and one backs up for all (`for_all`), the group has the backups of them all.
        """
        groups: dict[tuple[str, str, str], list[Stored]] = {}
        for backup in self.backups:
            is_for_all = backup.manifest is not None and backup.manifest.for_all
            owner = type_of(backup.instance) if is_for_all else backup.instance
            groups.setdefault((backup.repository, backup.name, owner), []).append(backup.stored)
        short_ids = set()
        for group in groups.values():
            for stored in retention.last_of_their_data(group):
                short_ids.add(stored.short_id)
        return frozenset(short_ids)


def build_listing(
    folders: Iterable[tuple[BackupFolder, Sequence[Snapshot]]], gaps: Iterable[ListingGap] = ()
) -> BackupListing:
    """Return the listing of the folders that were read. Each folder comes with its snapshots."""
    snapshots_by_folder = dict(folders)
    backups = []
    for folder, snapshots in snapshots_by_folder.items():
        for stored in backups_in(folder.folder, snapshots):
            if not stored.is_foreign:  # a foreign snapshot was made by hand, not by Holdfast
                backups.append(Backup(folder.repository, stored))
    backups.sort(key=lambda backup: (-backup.at, backup.id))
    return BackupListing(
        backups=tuple(backup for backup in backups if backup.stored.complete),
        gaps=tuple(gaps),
        incomplete=tuple(backup for backup in backups if not backup.stored.complete),
        folders=frozenset(snapshots_by_folder),
    )


def _describe_gap(instances: Sequence[str], why: str) -> str:
    """Return a message like "db-0, db-1: WHY", or only `why` if no instance is named."""
    names = sorted({instance for instance in instances if instance}, key=type_and_index)
    if not names:
        return why
    if len(names) > MOST_NAMES_IN_MESSAGE:
        shown = MOST_NAMES_IN_MESSAGE - 1
        names = [*names[:shown], f"and {len(names) - shown} more"]
    return f"{', '.join(names)}: {why}"
