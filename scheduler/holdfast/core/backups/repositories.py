"""Describes the problems of backup repositories, each with its way out.

A repository has one directory (`BackupFolder`) for each instance and each section of `backups` in
svc.yml. Code outside the core reads these directories into a *listing*. A *gap* of a listing is a
part that could not be read, or that lacks expected backups.

The functions here compare a listing with the scheduler's records, for the API and for the periodic
check of the repositories. `RepositoryProblems` keeps the result of that check in the core.

The file also has `change_password`, the core's part of `holdfast backup change-password`.

The records are by *plan*, such as `backup-daily`: one for each section. A *run* is one numbered
execution of a plan. A *finding* is a message that operators see in the service's status.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import FORMER_PASSWORD
from holdfast.core.effects import Log
from holdfast.core.errors import Conflict
from holdfast.core.events import RepositoriesChecked
from holdfast.core.evidence.volumes import DISK_USED
from holdfast.core.operator_commands import ChangePassword
from holdfast.core.records.backup_runs import AllResults, BackupResult
from holdfast.core.records.backups import (
    BackupFinding,
    BackupFindingKind,
    BackupRecord,
    BackupSubject,
)
from holdfast.core.records.catalog import BackupFolder, BackupListing, ListingGap
from holdfast.service.hosted import backup_folder
from holdfast.service.model import ServiceSpec

_BYTES_PER_MB = 2**20


def describe_read_failure(error: Failed, repository: str, index: str = "") -> str:
    """Return the message of a failure to read a repository, with advice if there is any.

    `index` is the directory of the repository's index, if only the index could not be read.
    """
    text = str(error).rstrip(". ")
    # `trouble` is the error's failure code. The `env-file` has the repository's credentials.
    if error.trouble is FailureCode.WRONG_PASSWORD:
        return (
            f"{text}. To change the password, or if its folders have two, write the other one as"
            f" {FORMER_PASSWORD} into `env-file`, and type `holdfast backup change-password"
            f" {repository}`"
        )
    if index:
        return f"{text}. If that lasts, move {index} away: it has no backups, and is made again"
    return text


def recorded_folders(
    service: ServiceSpec, records: Mapping[str, BackupRecord]
) -> set[BackupFolder]:
    """Return the directories into which a backup was made, according to the records (by plan)."""
    folders = set()
    for plan, (_, backup) in service.backups.items():
        if plan not in records:
            continue
        # The keys of `made` are the instances that have made a good backup.
        for instance in records[plan].made:
            path = backup_folder(service.name, instance, backup.name)
            folders.add(BackupFolder(backup.repository, path))
    return folders


def with_vanished_folders(listing: BackupListing, expected: set[BackupFolder]) -> BackupListing:
    """Return the listing with a gap for each `expected` directory that no repository has."""
    existing_paths = {folder.folder for folder in listing.folders}
    # Pairs of repository and instance. The instance "" stands for the entire repository.
    reported = {(gap.repository, gap.instance) for gap in listing.gaps}
    reason = (
        "it has no backups, although the scheduler's records know of some. Check its `url`, that"
        " the right disk is mounted, and that no rule of the storage deletes old files. If you"
        " mean to begin anew there, type `holdfast backup now`"
    )
    gaps = list(listing.gaps)
    for folder in sorted(expected):
        if folder.folder in existing_paths:
            continue
        if reported.isdisjoint({(folder.repository, ""), (folder.repository, folder.instance)}):
            gaps.append(
                ListingGap(folder.repository, FailureCode.NO_SUCH_BACKUP, reason, folder.instance)
            )
    return replace(listing, gaps=tuple(gaps))


def emptied_folders(listing: BackupListing, expected: set[BackupFolder]) -> list[BackupFolder]:
    """Return the `expected` directories that exist, but no longer have a complete backup."""
    filled_paths = {backup.place.folder for backup in listing.backups}
    existing = expected & listing.folders
    return sorted(folder for folder in existing if folder.folder not in filled_paths)


def missing_last_backups(
    listing: BackupListing, service: ServiceSpec, results: AllResults
) -> Iterator[ListingGap]:
    """Yield a gap for each instance whose last recorded backup is not in its repository.

    The backup is either lost, or only in a repository that svc.yml used before. `results` must
    have been read before the listing was made, or a new backup would seem lost.
    """
    listed_paths = {folder.folder for folder in listing.folders}
    last_runs = _last_listed_runs(listing)
    for plan, (_, spec) in service.backups.items():
        last_backups = _last_good_results(results, plan)
        if spec.member:
            # With `member` in svc.yml, one instance backs up for all. It then deletes old backups
            # (`keep`), also those of other instances. So only the latest backup must exist.
            last_backups = sorted(last_backups, key=lambda item: item[1].run)[-1:]
        for name, result in last_backups:
            path = backup_folder(service.name, name, spec.name)
            # The id is cleared when an operator deletes the backup. A directory that is missing
            # altogether is reported by `with_vanished_folders`.
            if not result.backup_id or path not in listed_paths:
                continue
            run_by_repository = last_runs.get(path, {})
            # The repositories that have this backup, or a later one.
            holders = [holder for holder, run in run_by_repository.items() if run >= result.run]
            if spec.repository in holders:
                continue
            if holders:
                reason = (
                    f"its last backup is only in {holders[0]}, and a restore of it needs"
                    f" `to: {holders[0]}`. Type `holdfast backup now`"
                )
            else:
                reason = (
                    f"its last backup {result.backup_id} is GONE. Check that the storage has not"
                    " lost or rolled back files, and type `holdfast backup now`"
                )
            yield ListingGap(spec.repository, FailureCode.NO_SUCH_BACKUP, reason, name)


def _last_listed_runs(listing: BackupListing) -> dict[str, dict[str, int]]:
    """Return the number of the last run that has a backup, by directory and then by repository."""
    last_runs: dict[str, dict[str, int]] = {}
    for backup in listing.backups:
        runs = last_runs.setdefault(backup.place.folder, {})
        runs[backup.repository] = max(backup.run, runs.get(backup.repository, 0))
    return last_runs


def _last_good_results(results: AllResults, plan: str) -> list[tuple[str, BackupResult]]:
    """Return each instance that has succeeded in the plan, with its last success."""
    return [
        (name, instance_results.good)
        for (results_plan, name), instance_results in results.items()
        if results_plan == plan and instance_results.good
    ]


class RepositoryProblems:
    """The problems that the last periodic check has found in a service's repositories."""

    def __init__(self) -> None:
        self._last_check = RepositoriesChecked("", {})
        self._problem_since: dict[str, float] = {}
        """Since when each repository with a problem has had one, by name."""
        self._warning_since: dict[str, float] = {}
        """Since when there has been a warning about a repository's `env-file`, by name."""
        self._nearly_full_since: dict[str, float] = {}
        """Since when a repository's disk has been nearly full, by name."""
        self.checked_at = 0.0
        """When the last check ended; 0 before the first."""

    def on_repositories_checked(self, check: RepositoriesChecked, now: float) -> list[Log]:
        """Keep the result of a check, and return log lines for the changes since the last check."""
        previous = self._last_check
        self._last_check = check
        self.checked_at = now
        self._problem_since = {name: self._problem_since.get(name, now) for name in check.problems}
        self._warning_since = {
            name: self._warning_since.get(name, now)
            for name in (*check.env_file_warnings, *check.changing_passwords)
        }
        nearly_full_since = {}
        for name, (used, free) in check.disks.items():
            was_nearly_full = name in self._nearly_full_since  # then a lower threshold applies
            if used and DISK_USED.reached(used / (used + free), was_nearly_full):
                nearly_full_since[name] = self._nearly_full_since.get(name, now)
        self._nearly_full_since = nearly_full_since
        return _log_changes(previous, check)

    def findings(self, service: ServiceSpec) -> Iterator[BackupFinding]:
        """Yield the messages about repositories that operators see in the service's status."""
        yield from self._problem_findings(service)
        yield from self._disk_findings()
        yield from self._env_file_findings()

    def _problem_findings(self, service: ServiceSpec) -> Iterator[BackupFinding]:
        """Yield each problem once for each backup that uses the repository, or else once alone."""
        for name, problem in self._last_check.problems.items():
            since = self._problem_since[name]
            text = f"repository {name}: {problem}"
            affected = [
                (plan, pod.type)
                for plan, (pod, backup) in service.backups.items()
                if backup.repository == name
            ]
            for plan, pod_type in affected:
                at_risk = f"{plan} of {pod_type} is at risk: {text}"
                yield BackupFinding(
                    BackupFindingKind.AT_RISK, BackupSubject(plan, pod_type), since, at_risk
                )
            if not affected:
                yield BackupFinding(
                    BackupFindingKind.OTHER_REPOSITORY, BackupSubject("", name), since, text
                )

    def _disk_findings(self) -> Iterator[BackupFinding]:
        for name, since in self._nearly_full_since.items():
            used_mb, free_mb = (size // _BYTES_PER_MB for size in self._last_check.disks[name])
            text = f"the disk of repository {name} has {free_mb} of {used_mb + free_mb} MB left"
            yield BackupFinding(BackupFindingKind.FILLING, BackupSubject("", name), since, text)

    def _env_file_findings(self) -> Iterator[BackupFinding]:
        for name, warning in self._last_check.env_file_warnings.items():
            text = f"the env-file of repository {name}: {warning}"
            yield BackupFinding(
                BackupFindingKind.SETTINGS, BackupSubject("", name), self._warning_since[name], text
            )
        for name in self._last_check.changing_passwords:
            text = (
                f"the env-file of repository {name} has {FORMER_PASSWORD}. Move that line to a safe"
                f" place when `holdfast backup change-password {name}` has succeeded"
            )
            yield BackupFinding(
                BackupFindingKind.SETTINGS, BackupSubject("", name), self._warning_since[name], text
            )


def _log_changes(previous: RepositoriesChecked, current: RepositoriesChecked) -> list[Log]:
    """Return log lines for new warnings, for new problems, and for problems that have ended."""
    lines = []
    for name in sorted(current.env_file_warnings.keys() - previous.env_file_warnings.keys()):
        warning = current.env_file_warnings[name]
        lines.append(Log(f"the env-file of repository {name}: {warning}", warning=True))
    for name, problem in current.problems.items():
        if name not in previous.problems:
            lines.append(Log(f"repository {name}: {problem}", warning=True))
    for name in sorted(previous.problems.keys() - current.problems.keys()):
        lines.append(Log(f"repository {name} works again"))
    return lines


def change_password(command: ChangePassword) -> str:
    """Return the text that the journal of commands stores for a change of a repository's password.

    The change happens outside the core, after that text is stored. At its end the command is sent
    again, with a `result` or a `failure`. A `failure` raises Conflict.
    """
    if command.failure:
        raise Conflict(command.failure)
    return command.result or f"The password of {command.target} is being changed"
