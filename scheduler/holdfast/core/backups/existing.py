"""Compares the records of the last good backups with the backups that the repositories have.

An operator may delete a backup, and a storage may lose one. The records then name a backup that no
longer exists, and the service would seem better protected than it is. In that case the newest
remaining backup counts instead.

The periodic check of the repositories calls `search_recorded_backups` outside the core. The core
gets the results in an event, and stores them with `store_search_results`.

The records are by *plan*, such as `backup-daily`: one for each section of `backups` in svc.yml. A
*run* is one numbered execution of a plan. A *listing* has the backups that the repositories show,
and its *gaps* are the parts that could not be read, or that lack expected backups.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups.same_run import installation_of
from holdfast.core.records.backup_runs import AllResults
from holdfast.core.records.backups import BackupRecord, BackupSearchResult, BackupSubject
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.core.records.ledger import Ledger
from holdfast.service.model import ServiceSpec


def search_recorded_backups(
    listing: BackupListing,
    service: ServiceSpec,
    records: Mapping[str, BackupRecord],
    results: AllResults,
    framework_ids: Collection[str | None],
) -> Iterator[tuple[BackupSubject, BackupSearchResult]]:
    """Yield, for each plan and instance, what the listing proves about the last recorded backup.

    Yield nothing where the listing proves nothing. `records` (by plan) and `results` must have been
    read before the listing was made, or a new backup would seem lost. `framework_ids` are the
    service's present and former ids. The backups of another installation have other data, so they
    do not count.

    A result has two times: when the recorded backup began, and when the newest existing one began.

    1. A repository has the recorded backup or a later one. Both times are then equal.
    2. No repository has it, and the instance's directory could be read. The backup is lost, and the
       second time is that of an older backup, or 0 if none remains.
    3. The directory could not be read. Nothing is yielded.
    """
    # Pairs of repository and instance. The instance "" stands for the entire repository.
    unreadable = {
        (gap.repository, gap.instance)
        for gap in listing.gaps
        if gap.failure_kind is not FailureCode.NO_SUCH_BACKUP
    }
    for plan, (_, spec) in service.backups.items():
        intact = _intact_backups_by_instance(listing, spec.name, framework_ids)
        if plan not in records:
            continue
        if spec.member and _has_backup_of_running_try(plan, intact, results):
            # With `member` in svc.yml, one instance backs up for all. It then deletes old backups
            # (`keep`), also those of the others. Until its task ends, the records still name such a
            # deleted backup, which would seem lost.
            continue
        # `made` has, by instance, when its last good backup began.
        for name, recorded_at in records[plan].made.items():
            instance_results = results.get((plan, name))
            last_good = instance_results.good if instance_results else None
            recorded_run = last_good.run if last_good else None
            backups = intact.get(name, ())
            # The number of the run counts besides the time, since the clocks may differ.
            repositories = {
                backup.repository
                for backup in backups
                if backup.run == recorded_run or backup.at >= recorded_at
            }
            if repositories:
                # Only a repository that svc.yml used earlier may have the backup.
                is_only_elsewhere = spec.repository not in repositories
                yield (
                    BackupSubject(plan, name),
                    BackupSearchResult(recorded_at, recorded_at, is_only_elsewhere),
                )
            elif unreadable.isdisjoint({(spec.repository, ""), (spec.repository, name)}):
                newest_at = max((backup.at for backup in backups), default=0.0)
                yield BackupSubject(plan, name), BackupSearchResult(recorded_at, newest_at)


def _intact_backups_by_instance(
    listing: BackupListing, section: str, framework_ids: Collection[str | None]
) -> dict[str, list[Backup]]:
    """Return the undamaged backups that a section of `backups` has made in this installation."""
    by_instance: dict[str, list[Backup]] = {}
    for backup in listing.backups:
        installation = installation_of(backup)
        is_own = not installation or installation in framework_ids
        if backup.name == section and is_own and not backup.stored.damaged:
            by_instance.setdefault(backup.instance, []).append(backup)
    return by_instance


def _has_backup_of_running_try(
    plan: str, backups_by_instance: Mapping[str, list[Backup]], results: AllResults
) -> bool:
    """Return whether a task has stored one of these backups, and has not ended yet."""
    for name, backups in backups_by_instance.items():
        instance_results = results.get((plan, name))
        running_try = instance_results.running if instance_results else None
        if running_try is not None and any(backup.run == running_try.run for backup in backups):
            return True
    return False


def store_search_results(
    ledger: Ledger, searches: Mapping[BackupSubject, BackupSearchResult]
) -> None:
    """Store the results of `search_recorded_backups` in the service's records."""
    ledger.observed.backups_in_previous_repository = {
        subject: search.recorded_at
        for subject, search in searches.items()
        if search.only_in_previous_repository
    }
    for plan, record in list(ledger.backups.items()):
        # For each instance whose last backup is gone: when its newest remaining backup began.
        newest_remaining = dict(record.left)
        for name, recorded_at in record.made.items():
            search = searches.get(BackupSubject(plan, name))
            if search is None or search.recorded_at != recorded_at:
                continue  # no result, or the instance has made another backup since the search
            newest_remaining.pop(name, None)
            if search.newest_found_at != recorded_at:
                newest_remaining[name] = search.newest_found_at
        if newest_remaining != record.left:
            ledger.put_backup(replace(record, left=newest_remaining))
