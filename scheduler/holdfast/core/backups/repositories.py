"""Tells what is wrong with a repository of backups, and the way out."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Failed, Trouble
from holdfast.agent.backup.rules.work import FORMER_PASSWORD
from holdfast.core.effects import Log
from holdfast.core.errors import Conflict
from holdfast.core.events import RepositoriesChecked
from holdfast.core.evidence.volumes import DISK_USED
from holdfast.core.orders import ChangePassword
from holdfast.core.records.backups import BackupOf, BackupRecord, Finding, FindingKind
from holdfast.core.records.catalog import Found, Place, Unread
from holdfast.core.records.runs import AllResults
from holdfast.service.hosted import backup_folder
from holdfast.service.model import ServiceSpec


def why_unread(error: Failed, repository: str, index: str = "") -> str:
    """Return the words of a failure, with the ways out that only the scheduler has. `index` is the
    folder of the index if that alone is concerned."""
    text = str(error).rstrip(". ")
    if error.trouble is Trouble.WRONG_PASSWORD:
        return (
            f"{text}. To change the password, or if its folders have two, write the other one as"
            f" {FORMER_PASSWORD} into `env-file`, and type `holdfast backup change-password"
            f" {repository}`"
        )
    if index:
        return f"{text}. If that lasts, move {index} away: it has no backups, and is made again"
    return text


def recorded(service: ServiceSpec, records: Mapping[str, BackupRecord]) -> set[Place]:
    """Return the folders of which the records know that a backup was made."""
    return {
        Place(backup.repository, backup_folder(service.name, instance, backup.name))
        for plan, (_, backup) in service.backups.items()
        if plan in records
        for instance in records[plan].made
    }


def with_vanished(found: Found, expected: set[Place]) -> Found:
    """Return the listing, which also says which `expected` folders no repository has."""
    there = {place.folder for place in found.folders}
    unread = {(each.repository, each.instance) for each in found.unread}
    why = (
        "it has no backups, although the scheduler's records know of some. Check its `url`, that"
        " the right disk is mounted, and that no rule of the storage deletes old files. If you"
        " mean to begin anew there, type `holdfast backup now`"
    )
    vanished = (
        Unread(place.repository, Trouble.NO_SUCH_BACKUP, why, place.instance)
        for place in sorted(expected)
        if place.folder not in there
        and not unread & {(place.repository, ""), (place.repository, place.instance)}
    )
    return replace(found, unread=(*found.unread, *vanished))


def emptied(found: Found, expected: set[Place]) -> list[Place]:
    """Return the `expected` folders that are there, but have no complete backup any more."""
    filled = {each.place.folder for each in found.backups}
    return sorted(place for place in expected & found.folders if place.folder not in filled)


def gone(found: Found, service: ServiceSpec, results: AllResults) -> Iterator[Unread]:
    """Yield the last backups that the records have as made, and that their folder lacks though it
    was read, or that only a former `to` has. The `results` must be older than the listing."""
    there = {place.folder for place in found.folders}
    last_run: dict[str, dict[str, int]] = {}
    for each in found.backups:
        runs = last_run.setdefault(each.place.folder, {})
        runs[each.repository] = max(each.run, runs.get(each.repository, 0))
    for plan, (_, backup) in service.backups.items():
        made = [
            (each.good, name) for (of, name), each in results.items() if of == plan and each.good
        ]
        if backup.member:  # `keep` removes those of former members
            made = sorted(made, key=lambda each: each[0].run)[-1:]
        for good, name in made:
            folder = backup_folder(service.name, name, backup.name)
            having = [each for each, run in last_run.get(folder, {}).items() if run >= good.run]
            if not good.backup_id or folder not in there or backup.repository in having:
                continue
            why = (
                f"its last backup {good.backup_id} is GONE. Check that the storage has not lost"
                " or rolled back files, and type `holdfast backup now`"
            )
            if having:
                why = (
                    f"its last backup is only in {having[0]}, and a restore of it needs"
                    f" `to: {having[0]}`. Type `holdfast backup now`"
                )
            yield Unread(backup.repository, Trouble.NO_SUCH_BACKUP, why, name)


class RepositoryTroubles:
    """What the scheduler found when it last looked at the repositories of a service."""

    def __init__(self) -> None:
        self._last = RepositoriesChecked("", {})
        self._since: dict[tuple[bool, str], float] = {}
        self._filling: dict[str, float] = {}
        self.checked = 0.0
        """When the last look ended; 0 before the first."""

    def take(self, event: RepositoriesChecked, now: float) -> list[Log]:
        """Return what is new."""
        before, self._last, self.checked = self._last, event, now
        keys = [(True, name) for name in event.troubles]
        keys += ((False, name) for name in (*event.doubts, *event.changing))
        self._since = {key: self._since.get(key, now) for key in keys}
        self._filling = {
            name: self._filling.get(name, now)
            for name, (used, free) in event.disks.items()
            if used and DISK_USED.reached(used / (used + free), name in self._filling)
        }
        told = [
            Log(f"the env-file of repository {name}: {event.doubts[name]}", warning=True)
            for name in sorted(event.doubts.keys() - before.doubts.keys())
        ]
        for name, why in event.troubles.items():
            if name not in before.troubles:
                told.append(Log(f"repository {name}: {why}", warning=True))
        mended = sorted(before.troubles.keys() - event.troubles.keys())
        return told + [Log(f"repository {name} works again") for name in mended]

    def findings(self, service: ServiceSpec) -> Iterator[Finding]:
        """Yield the backups whose repository has a trouble, and what else is to be said."""
        for name, why in self._last.troubles.items():
            since, text = self._since[True, name], f"repository {name}: {why}"
            users = [
                (p, pod.type) for p, (pod, b) in service.backups.items() if b.repository == name
            ]
            for plan, owner in users:
                at_risk = f"{plan} of {owner} is at risk: {text}"
                yield Finding(FindingKind.AT_RISK, BackupOf(plan, owner), since, at_risk)
            if not users:
                yield Finding(FindingKind.OTHER_REPOSITORY, BackupOf("", name), since, text)
        for name, since in self._filling.items():
            used, free = (each >> 20 for each in self._last.disks[name])
            text = f"the disk of repository {name} has {free} of {used + free} MB left"
            yield Finding(FindingKind.FILLING, BackupOf("", name), since, text)
        told = [
            (n, f"the env-file of repository {n}: {why}") for n, why in self._last.doubts.items()
        ]
        for name in self._last.changing:
            text = (
                f"the env-file of repository {name} has {FORMER_PASSWORD}. Move that line to a safe"
                f" place when `holdfast backup change-password {name}` has succeeded"
            )
            told.append((name, text))
        for name, text in told:
            yield Finding(FindingKind.SETTINGS, BackupOf("", name), self._since[False, name], text)


def change_password(command: ChangePassword) -> str:
    """Return the text for the journal; the change begins after that is stored. At its end the
    command is given again, with the `result` or the `failure`. Raises Conflict."""
    if command.failure:
        raise Conflict(command.failure)
    return command.result or f"The password of {command.target} is being changed"
