"""Decides whether a backup can be restored as asked, and which ones a new service begins with."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from holdfast.backup.restic import Backup, Found
from holdfast.core.records.pods import BackupSource
from holdfast.mesos.inventory import Inventory
from holdfast.service.instance_names import service_key, type_of
from holdfast.service.model import (
    RESTORE_TIME,
    BackupSpec,
    Operator,
    PodSpec,
    ServiceSpec,
    VolumeKind,
)

NAMED = 10
"""So many backups are named to somebody who does not know an id: a lost service lists none."""

FindBackups = Callable[[ServiceSpec, str], Found]
"""Finds the backups that the instances of a service can be restored from: its own, or those of the
service that is named."""


class CannotRestore(Exception):
    """A backup cannot be restored as asked; the text says why, and what to do."""


def parse_time(given: str) -> datetime:
    """Return the time, in UTC. Raises CannotRestore."""
    try:
        found = datetime.fromisoformat(given)
    except ValueError:
        text = f"expected a time such as 2026-11-24T07:30:00Z, found {given[:40]!r}"
        raise CannotRestore(text) from None
    return (found if found.tzinfo else found.replace(tzinfo=UTC)).astimezone(UTC)


def check_supported(backup: Backup) -> None:
    """Raise CannotRestore if this release cannot read the backup."""
    if backup.unsupported:
        raise CannotRestore(backup.unsupported)


def check_time(
    spec: BackupSpec, backup: Backup, wanted: datetime, backups: Sequence[Backup], now: float
) -> None:
    """Raise CannotRestore if the backup does not lead to that time. `backups` are all, the latest
    first.
    """
    if not spec.knows_times:
        made = _began(backup)
        raise CannotRestore(
            f"`restore` of backups.{spec.name} does not use ${RESTORE_TIME}, so it only returns to"
            f" the time of a backup. Without a time, {backup.id} restores the data of {made}"
        )
    at = wanted.timestamp()
    if at > now:
        raise CannotRestore(f"{wanted.isoformat()} is in the future")
    if at < backup.at:
        same = (each for each in backups if each.is_like(backup) and not each.unsupported)
        earlier = next((each for each in same if each.at <= at), None)
        use = f"Use backup {earlier.id}" if earlier else "There is no earlier backup"
        raise CannotRestore(
            f"backup {backup.id} was made after {wanted.isoformat()}, and only leads to later"
            f" times. {use}"
        )


def check_disk(pod: PodSpec, count: int, cluster: Inventory) -> None:
    """Raise CannotRestore if new volumes for so many instances surely do not fit on the agents.

    Only root disks count. An agent that has not registered yet may have room.
    """
    size = sum(volume.size_mb for volume in pod.volumes if volume.kind is VolumeKind.ROOT)
    if not size or cluster.silent:
        return
    limiting = (Operator.UNIQUE, Operator.MAX_PER)
    most = min((each.limit for each in pod.placement if each.operator in limiting), default=count)
    fit = sum(min(most, int(left // size)) for left in cluster.disk_left.values())
    if fit < count:
        raise CannotRestore(
            f"The present volumes are kept, so each restored instance of {pod.type} needs {size} MB"
            f" of disk again. The agents have room for {fit} of {count}. Add agents, or destroy"
            " retired volumes: `holdfast volumes list` shows them. With --force the instances stop"
            " now, and wait until there is room"
        )


def first_sources(
    service: ServiceSpec, given: str, time: str, find: FindBackups, now: float
) -> dict[str, BackupSource]:
    """Return what the instances of a new service begin with, by name.

    `given` is the id of one of its own backups, if the service was lost with its cluster, or
    SERVICE/ID of another service, of which it becomes a copy. Raises CannotRestore.
    """
    made_by, _, id_ = given.rpartition("/")
    if made_by and service_key(made_by) == service_key(service.name):
        raise CannotRestore(
            f"a copy of {made_by} needs another name, so that it never meets {made_by} or its"
            f" backups. If {made_by} itself is lost, give {id_} alone"
        )
    found = find(service, made_by)
    first = next((each for each in found.backups if each.id == id_), None)
    if first is None:
        unread = "".join(f". Repository {name}: {why}" for name, why in found.unreadable.items())
        latest = ", ".join(f"{e.id} ({e.instance}, {_began(e)})" for e in found.backups[:NAMED])
        known = f"The latest are {latest}" if latest else "None was found"
        raise CannotRestore(
            f"svc.yml can restore no backup {id_} of {made_by or service.name}. {known}{unread}"
        )
    check_supported(first)
    pod = service.pod(type_of(first.instance))
    spec = _spec_of(pod, first)
    if made_by and not spec.new_identity:
        raise CannotRestore(
            f"backups.{spec.name} of svc.yml has no `new-identity`, so the copy could reach"
            f" {made_by}. Write a command that changes what the data has of its cluster, such as"
            " names and addresses of members. It runs after `restore`. If there is nothing of that,"
            " write `new-identity: 'true'`"
        )
    moment = ""
    if time:
        wanted = parse_time(time)
        check_time(spec, first, wanted, found.backups, now)
        moment = wanted.isoformat()
    return {
        name: BackupSource(
            *(backup.name, backup.id, moment),
            instance=backup.instance if backup.instance != name else "",
            service=made_by,
        )
        for name, backup in backups_of_all(pod, first, found).items()
    }


def backups_of_all(pod: PodSpec, first: Backup, found: Found) -> dict[str, Backup]:
    """Return the backups with which all instances go back to the time of the `first`, by instance.

    It is one if the other instances get their data from that. Raises CannotRestore if one is
    missing, or cannot be read.
    """
    if pod.first_fills_others(first.name):
        return {f"{pod.type}-0": first}
    names = (f"{pod.type}-{index}" for index in range(pod.count))
    chosen = {name: _of_same_run(name, first, found) for name in names}
    for backup in chosen.values():
        check_supported(backup)
    return chosen


def of_other_runs(first: Backup, chosen: Iterable[Backup]) -> list[str]:
    """Return a sentence for each instance that gets an older backup than those of the `first`'s
    run."""
    return [
        f"{each.instance} has no backup of that run, and gets the OLDER {each.id} of {_began(each)}"
        for each in chosen
        if each.run != first.run
    ]


def _began(backup: Backup) -> str:
    return datetime.fromtimestamp(backup.at, UTC).isoformat(timespec="seconds")


def _spec_of(pod: PodSpec, backup: Backup) -> BackupSpec:
    specs = (task.backup for task in pod.tasks if task.backup is not None)
    return next(spec for spec in specs if spec.name == backup.name)


def _of_same_run(instance: str, first: Backup, found: Found) -> Backup:
    """Return the backup of an instance that was made in the same run as the `first`, or else its
    last one before that. A later one may have the damage that the restore is to undo.

    Only the two that are next in time count: the numbers of runs begin again with new records.
    """
    if instance == first.instance:
        return first
    like = replace(first, instance=instance)
    own = sorted((each for each in found.backups if each.is_like(like)), key=lambda each: each.at)
    if not own:
        raise CannotRestore(
            f"{instance} has no backup like {first.id}, and would begin with EMPTY volumes. Set"
            f" `count` of {type_of(instance)} to the number of instances that were backed up"
        )
    before = [each for each in own if each.at <= first.at][-1:]
    after = [each for each in own if each.at > first.at][:1]
    chosen = [each for each in (*before, *after) if each.run == first.run] or before
    if not chosen:
        raise CannotRestore(
            f"{instance} has no backup of the same run as {first.id}, and no earlier one. Choose a"
            f" later backup: its first is {after[0].id} of {_began(after[0])}. If {instance} was"
            " added since, begin a new service with the former `count` from the backup"
        )
    return min(chosen, key=lambda each: abs(each.at - first.at))
