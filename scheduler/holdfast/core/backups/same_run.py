"""Finds the backups that were made together with a given one."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup, Found
from holdfast.service.instance_names import type_and_index, type_of

CLOCK_ERROR = 14 * 3600.0
"""The clock of an agent may be wrong by so much: the largest offset of a time zone."""


def began(backup: Backup) -> str:
    """Return when it began, in ISO 8601."""
    return datetime.fromtimestamp(backup.at, UTC).isoformat(timespec="seconds")


def installation_of(backup: Backup) -> str:
    """Return the id of the framework that made the backup; "" if it does not tell."""
    if backup.manifest is not None:
        return backup.manifest.installation
    plain = (tag for tag in backup.stored.tags if tag != backup.name and "=" not in tag)
    return next(plain, "")


def saved_count(first: Backup, found: Found) -> int:
    """Return how many instances there were when the backup was made.

    Without a manifest those count that have a backup of its run, or one before and one after it.
    """
    if first.manifest is not None:
        return first.manifest.count
    indexes = [type_and_index(first.instance)[1]]
    for instance in {each.instance for each in found.backups}:
        before, after = _around(instance, first, found)
        next_run = [each for each in after if each.run >= first.run] if before else []
        if next_run or any(each.run == first.run for each in (*before[-1:], *after[:1])):
            indexes.append(type_and_index(instance)[1])
    return max(indexes) + 1


def backups_of_run(first: Backup, instances: Iterable[str], found: Found) -> dict[str, Backup]:
    """Return the backups with which the instances go back to the time of the `first`. Raises
    CannotRestore if one has none."""
    return {name: _of_run(name, first, found) for name in instances}


def _around(
    instance: str, first: Backup, found: Found
) -> tuple[Sequence[Backup], Sequence[Backup]]:
    """Return the backups of an instance by the same section and installation as the `first`: those
    that began until then, and the later ones. Both have the oldest first."""
    if type_of(instance) != type_of(first.instance):
        return (), ()
    own = [
        each
        for each in found.backups
        if (each.instance, each.name, each.repository) == (instance, first.name, first.repository)
        if installation_of(each) == installation_of(first)
    ]
    own.sort(key=lambda each: each.at)
    return [e for e in own if e.at <= first.at], [e for e in own if e.at > first.at]


def _of_run(instance: str, first: Backup, found: Found) -> Backup:
    """Return the backup of an instance that was made in the same run as the `first`, or else its
    last good one before that. A later one may have the damage that the restore is to undo.

    Only the two that are next in time count: the numbers of runs begin again with new records.
    """
    if instance == first.instance:
        return first
    before, after = _around(instance, first, found)
    if same := [each for each in (*before[-1:], *after[:1]) if each.run == first.run]:
        return min(same, key=lambda each: abs(each.at - first.at))
    for unread in found.unread:
        if unread.repository == first.repository and unread.instance in ("", instance):
            raise CannotRestore(
                f"the backups of {instance} cannot be listed, and it needs the one of the same run"
                f" as {first.id}: {unread.why}"
            )
    earlier = next((each for each in reversed(before) if each.stored.good), None)
    if earlier is not None and earlier.run > first.run > 0 and first.at - earlier.at < CLOCK_ERROR:
        raise CannotRestore(
            f"backup {earlier.id} of {instance} seems to be older than {first.id}, but is of a"
            " later run: the clock of an agent may have been wrong. Choose the run by the id of"
            f" a backup of {instance} in `holdfast backup list`"
        )
    if earlier is not None and not _counts_differ(earlier, first):
        return earlier
    if first.manifest is not None and first.manifest.for_all:
        raise CannotRestore(
            f"backup {first.id} was made for all instances, and {instance} has none of its own."
            f" Give the pod {type_of(instance)} `min-serving-copies`, so that the first instance"
            " fills the others, or set its `count` to 1"
        )
    choose = "Choose another backup from `holdfast backup list`"
    if after:
        choose = f"Choose a later backup: its first is {after[0].id} of {began(after[0])}"
    raise CannotRestore(
        f"{instance} has no backup of the same run as {first.id}, and no earlier one that fits. It"
        f" would begin with EMPTY volumes. {choose}"
    )


def _counts_differ(one: Backup, other: Backup) -> bool:
    return bool(one.manifest and other.manifest and one.manifest.count != other.manifest.count)
