"""The listing of a service's backups, as its repositories have them. It is never stored."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules import retention
from holdfast.agent.backup.rules.contents import Snapshot, Stored, backups_in
from holdfast.agent.backup.rules.manifest import Manifest
from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.service.instance_names import type_and_index, type_of

NAMED = 10
"""So many instances are named for one cause."""


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """A `folder` of a `repository`, as `hosted.backup_folder` names it: SERVICE/INSTANCE/NAME."""

    repository: str
    folder: str

    @property
    def instance(self) -> str:
        return self.folder.split("/")[1]

    @property
    def name(self) -> str:
        """The section of `backups` in svc.yml that writes there, or did."""
        return self.folder.split("/")[2]


@dataclass(frozen=True, slots=True)
class Backup:
    """A backup in a repository. Its properties are described at `Stored`."""

    repository: str
    stored: Stored

    @property
    def id(self) -> str:
        """The short id, which operators see and type."""
        return self.stored.short_id

    @property
    def place(self) -> Place:
        return Place(self.repository, self.stored.folder)

    @property
    def instance(self) -> str:
        return self.place.instance

    @property
    def name(self) -> str:
        return self.place.name

    @property
    def manifest(self) -> Manifest | None:
        """None if it is incomplete, or older than manifests."""
        return self.stored.manifest

    @property
    def at(self) -> float:
        return self.stored.at

    @property
    def run(self) -> int:
        return self.stored.run

    @property
    def verified(self) -> bool | None:
        return self.stored.verified

    @property
    def unsupported(self) -> str:
        return self.stored.unsupported

    def is_like(self, other: "Backup") -> bool:
        """Return whether both are of the same instance, made in the same way."""
        return (self.name, self.instance) == (other.name, other.instance)


@dataclass(frozen=True, slots=True)
class Unread:
    """A part of a repository that may have backups which are not listed. `why` has the cause and
    the way out. `instance` is "" if they may be of any instance."""

    repository: str
    trouble: Trouble
    why: str
    instance: str = ""


@dataclass(frozen=True, slots=True)
class Found:
    """The complete `backups` and the `incomplete` ones, the latest first. It proves that a backup
    does not exist only if nothing is `unread`. `folders` are those that exist and were read."""

    backups: tuple[Backup, ...] = ()
    unread: tuple[Unread, ...] = ()
    incomplete: tuple[Backup, ...] = ()
    folders: frozenset[Place] = frozenset()

    @property
    def unreadable(self) -> dict[str, str]:
        """All that is `unread` in words, by repository."""
        causes: dict[str, dict[str, list[str]]] = {}
        for each in self.unread:
            causes.setdefault(each.repository, {}).setdefault(each.why, []).append(each.instance)
        return {
            repository: ". ".join(_of_instances(names, why) for why, names in found.items())
            for repository, found in causes.items()
        }

    def with_id(self, id_: str) -> Backup | None:
        """Return the backup with that short id, complete or not."""
        return next((each for each in (*self.backups, *self.incomplete) if each.id == id_), None)

    def preferring(self, is_first: Callable[[Backup], bool]) -> "Found":
        """Return it with these copies before others of the same id: a repository may be a copy of
        another one."""
        place = {each.id: number for number, each in enumerate(self.backups)}
        ordered = sorted(self.backups, key=lambda each: (place[each.id], not is_first(each)))
        return replace(self, backups=tuple(ordered))

    def last_of_their_data(self) -> frozenset[str]:
        """Return the ids of the good backups whose data no later good one has.

        As for `keep`, only those of one section of `backups` in one repository stand in for each
        other, and those of several instances only if one instance backs up for all.
        """
        groups: dict[tuple[str, str, str], list[Stored]] = {}
        for each in self.backups:
            shared = each.manifest is not None and each.manifest.for_all
            whose = type_of(each.instance) if shared else each.instance
            groups.setdefault((each.repository, each.name, whose), []).append(each.stored)
        return frozenset(
            last.short_id
            for group in groups.values()
            for last in retention.last_of_their_data(group)
        )


def listing(
    folders: Iterable[tuple[Place, Sequence[Snapshot]]], unread: Iterable[Unread] = ()
) -> Found:
    """Return the listing of folders, each with its snapshots."""
    read = dict(folders)
    found = [
        Backup(place.repository, stored)
        for place, snapshots in read.items()
        for stored in backups_in(place.folder, snapshots)
        if not stored.is_foreign
    ]
    found.sort(key=lambda each: (-each.at, each.id))
    return Found(
        backups=tuple(each for each in found if each.stored.complete),
        unread=tuple(unread),
        incomplete=tuple(each for each in found if not each.stored.complete),
        folders=frozenset(read),
    )


def _of_instances(instances: Sequence[str], why: str) -> str:
    names = sorted(set(filter(None, instances)), key=type_and_index)
    if len(names) > NAMED:
        names[NAMED - 1 :] = [f"and {len(names) - NAMED + 1} more"]
    return f"{', '.join(names)}: {why}" if names else why
