"""Finds the backups of other instances that were made together with a given backup.

To restore all instances of a pod type, the operator names the backup of one instance. The other
instances get their backups of the same *run*, which is one execution of the backup for all of them.

Each backup has the number of its run. But the numbers begin again if the scheduler's records are
lost. An old backup may therefore have the same number by chance. So of another instance's backups,
only two are considered: the last before the `named` backup, and the first after it. A backup's
*manifest* is its stored description. Old backups have none.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import BackupSpec

MAX_CLOCK_ERROR_SECONDS = 14 * 3600.0
"""By how much the clock of an agent may be wrong. This is the largest offset of a time zone."""


def format_start_time(backup: Backup) -> str:
    """Return when the backup began, in ISO 8601."""
    return datetime.fromtimestamp(backup.at, UTC).isoformat(timespec="seconds")


def installation_of(backup: Backup) -> str:
    """Return the id of the framework that made the backup, or "" if the backup does not have it."""
    if backup.manifest is not None:
        return backup.manifest.installation
    # An old backup has the id in a tag. Its other tags are its section's name, or KEY=VALUE.
    id_tags = (tag for tag in backup.stored.tags if tag != backup.name and "=" not in tag)
    return next(id_tags, "")


def is_for_all_instances(spec: BackupSpec, backup: Backup) -> bool:
    """Return whether one instance made the backup for all, as `member` in svc.yml asks."""
    return backup.manifest.for_all if backup.manifest else bool(spec.member)


def instance_count_at(named: Backup, listing: BackupListing) -> int:
    """Return how many instances the pod type had when the `named` backup was made.

    Without a manifest the number is derived from the listing of all backups. An instance existed if
    it has a backup of the same run, or both an earlier and a later backup.
    """
    if named.manifest is not None:
        return named.manifest.count
    indexes = [type_and_index(named.instance)[1]]
    for instance in {backup.instance for backup in listing.backups}:
        earlier, later = _split_by_time(instance, named, listing)
        spans_run = bool(earlier) and any(backup.run >= named.run for backup in later)
        if spans_run or _neighbours_of_same_run(named, earlier, later):
            indexes.append(type_and_index(instance)[1])
    return max(indexes) + 1


def backups_of_run(
    named: Backup, instances: Iterable[str], listing: BackupListing
) -> dict[str, Backup]:
    """Return the backup with which each instance goes back to the time of the `named` backup.

    Raise CannotRestore if an instance has none.
    """
    return {instance: _backup_for(instance, named, listing) for instance in instances}


def _split_by_time(
    instance: str, named: Backup, listing: BackupListing
) -> tuple[Sequence[Backup], Sequence[Backup]]:
    """Return the instance's backups that began until the `named` backup, and its later backups.

    Both have the oldest first. Only backups of the same section of svc.yml, the same repository and
    the same framework count.
    """
    if type_of(instance) != type_of(named.instance):
        return (), ()
    backups = []
    for backup in listing.backups:
        if backup.instance != instance or backup.name != named.name:
            continue
        in_same_repository = backup.repository == named.repository
        if in_same_repository and installation_of(backup) == installation_of(named):
            backups.append(backup)
    backups.sort(key=lambda backup: backup.at)
    earlier = [backup for backup in backups if backup.at <= named.at]
    later = [backup for backup in backups if backup.at > named.at]
    return earlier, later


def _neighbours_of_same_run(
    named: Backup, earlier: Sequence[Backup], later: Sequence[Backup]
) -> list[Backup]:
    """Return the last earlier and the first later backup, if they have the named backup's run."""
    return [backup for backup in (*earlier[-1:], *later[:1]) if backup.run == named.run]


def _backup_for(instance: str, named: Backup, listing: BackupListing) -> Backup:
    """Return the instance's backup of the named backup's run, or else its last good earlier backup.

    A later backup is never chosen, because it may have the damage that the restore is to undo.

    1. Take the backup of the same run, if the listing has one.
    2. Refuse if a part of the repository could not be listed (a *gap*), because it may have one.
    3. Take the last good earlier backup, unless its time is doubtful or `count` was different then.
    """
    if instance == named.instance:
        return named
    earlier, later = _split_by_time(instance, named, listing)
    if of_same_run := _neighbours_of_same_run(named, earlier, later):
        return min(of_same_run, key=lambda backup: abs(backup.at - named.at))
    for gap in listing.gaps:
        # A gap without an instance may hide the backups of any instance.
        if gap.repository == named.repository and gap.instance in ("", instance):
            raise CannotRestore(
                f"the backups of {instance} cannot be listed, and it needs the one of the same run"
                f" as {named.id}: {gap.why}"
            )
    fallback = next((backup for backup in reversed(earlier) if backup.stored.good), None)
    if fallback is not None:
        # An earlier time with a higher run number has two explanations: the numbers began again, or
        # an agent's clock was wrong. If the times are close, the backup may really be later.
        is_of_later_run = fallback.run > named.run > 0
        if is_of_later_run and named.at - fallback.at < MAX_CLOCK_ERROR_SECONDS:
            raise CannotRestore(
                f"backup {fallback.id} of {instance} seems to be older than {named.id}, but is of a"
                " later run: the clock of an agent may have been wrong. Choose the run by the id of"
                f" a backup of {instance} in `holdfast backup list`"
            )
        if not _instance_counts_differ(fallback, named):
            return fallback
    raise CannotRestore(_no_backup_message(instance, named, later))


def _no_backup_message(instance: str, named: Backup, later: Sequence[Backup]) -> str:
    """Return the refusal for an instance without a fitting backup. `later` are its later ones."""
    if named.manifest is not None and named.manifest.for_all:
        return (
            f"backup {named.id} was made for all instances, and {instance} has none of its own."
            f" Give the pod {type_of(instance)} `min-serving-copies`, so that the first instance"
            " fills the others, or set its `count` to 1"
        )
    advice = "Choose another backup from `holdfast backup list`"
    if later:
        advice = (
            f"Choose a later backup: its first is {later[0].id} of {format_start_time(later[0])}"
        )
    return (
        f"{instance} has no backup of the same run as {named.id}, and no earlier one that fits. It"
        f" would begin with EMPTY volumes. {advice}"
    )


def _instance_counts_differ(first: Backup, second: Backup) -> bool:
    """Return whether the manifests show that the pod type had another `count` for each backup."""
    if first.manifest is None or second.manifest is None:
        return False
    return first.manifest.count != second.manifest.count
