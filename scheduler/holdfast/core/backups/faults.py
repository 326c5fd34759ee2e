"""Finds backups that nobody should rely on: they are overdue, or could not be restored on trial."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from holdfast.core.instances.data_loss import duration
from holdfast.core.records.backups import BackupOf, BackupRecord, Finding, FindingKind, Trial
from holdfast.service.instance_names import names_of
from holdfast.service.model import BackupSpec, ServiceSpec, trial_plan
from holdfast.service.schedule import late_time, next_time

GRACE_SECONDS = 3600.0
"""Test restores wait for their turn, so none is late sooner."""


def backup_faults(
    service: ServiceSpec, records: Mapping[str, BackupRecord], now: float
) -> Iterator[Finding]:
    """Yield the backups that nobody should rely on, with the reason."""
    for plan, record in records.items():
        if plan not in service.backups:
            continue
        backup = service.backups[plan][1]
        made = list(_last(service, record))
        oldest = min((last or record.since for _, last in made), default=now)
        first_due = _due(backup, oldest)
        if first_due is None or now <= first_due:  # then none is late
            made = [(whose, last) for whose, last in made if not last and record.made]
        for whose, last in made:
            if not last and (record.made if backup.member else whose in record.made):
                command = f"holdfast backup now {backup.name}"
                text = (
                    f"{plan} of {whose} has NO backup left: all were deleted, lost or damaged. Type"
                    f" `{command}`"
                )
                yield Finding(FindingKind.LATE, BackupOf(plan, whose), now, text, command)
            elif (due := _due(backup, last or record.since)) is not None and due < now:
                text = _words(plan, whose, last, record.since, now)
                text = f"{text}. `holdfast plan show {plan}` tells why"
                yield Finding(FindingKind.LATE, BackupOf(plan, whose), due, text)
        for name, trial in _trials(service, record):
            if trial.fault is not None:
                text = (
                    f"{name} could not restore the last backup {backup.name} on trial,"
                    f" {duration(now - trial.at)} ago: {str(trial.fault).rstrip('.')}."
                    f" {_if_damaged(backup)}"
                )
                yield Finding(
                    FindingKind.TRIAL_FAILED,
                    BackupOf(trial_plan(backup.name), name),
                    trial.at,
                    text,
                )
        yield from _untested(service, record, now)


def _if_damaged(backup: BackupSpec) -> str:
    """Return the cause of a failed test restore that its output seldom names, and the way out."""
    cause = "The data of the instance that made the backup may be damaged"
    if not backup.member:
        return f"{cause}. Keep its volume, and check it with the tools of its server"
    return (
        f"{cause}. If so, `holdfast backup now {backup.name}` asks the other members first."
        " Replace that instance only after the backup of another one has passed its test"
    )


def _untested(service: ServiceSpec, record: BackupRecord, now: float) -> Iterator[Finding]:
    """Yield the backups of which two test restores in a row were missed."""
    _, backup = service.backups[record.plan]
    plan = trial_plan(backup.name)
    scheduled = next_time(backup.schedule, record.since) if backup.schedule else None
    for whose, made in _last(service, record) if backup.verify_every else ():
        trials = record.trials.values() if backup.member else [record.trials.get(whose)]
        last = max((trial.at for trial in trials if trial is not None), default=0.0)
        first_due = made if scheduled is None else scheduled
        due = (last or max(record.since, first_due)) + max(2 * backup.verify_every, GRACE_SECONDS)
        if made and due < now:
            when = f"the last one began {duration(now - last)} ago" if last else "there is none"
            text = f"the test restore {plan} of {whose} is late: {when}"
            yield Finding(FindingKind.TRIAL_LATE, BackupOf(plan, whose), due, text)


def without_repository(
    service: ServiceSpec, repositories: Mapping[str, Collection[str] | None]
) -> dict[BackupOf, str]:
    """Return the backups of which none can be made, with the reason."""
    return {
        BackupOf(plan, pod.type): f"{plan} of {pod.type} cannot be made: {why}"
        for plan, (pod, backup) in service.backups.items()
        if (why := repository_fault(backup.repository, service.name, repositories))
    }


def repository_fault(
    name: str, service: str, repositories: Mapping[str, Collection[str] | None]
) -> str:
    """Return why the service cannot use the repository of that name; "" if it can."""
    if name not in repositories:
        known = ", ".join(repositories) or "none"
        return (
            f"the scheduler has no repository {name!r}; in the file of its --backup-repositories"
            f" there are: {known}"
        )
    allowed = repositories[name]
    if allowed is None or service.strip("/") in allowed:
        return ""
    return (
        f"the repository {name!r} is not for {service}. Add {service.strip('/')} to its `services`"
        " in the file of --backup-repositories, and restart the scheduler"
    )


def _last(service: ServiceSpec, record: BackupRecord) -> Iterator[tuple[str, float]]:
    """Yield when the data was last backed up: of each instance, or of all that have the same."""
    pod, backup = service.backups[record.plan]
    if backup.member:
        yield pod.type, last_made(backup, record, "")
        return
    for name in names_of(pod.type, pod.count):
        yield name, record.last_of(name) if name in record.made else 0.0


def _trials(service: ServiceSpec, record: BackupRecord) -> Iterable[tuple[str, Trial]]:
    """Return the trials that count: if one instance backs up for all, only the last one."""
    _, backup = service.backups[record.plan]
    trials = sorted(record.trials.items(), key=lambda each: each[1].at)
    return trials[-1:] if backup.member else trials


def last_made(backup: BackupSpec, record: BackupRecord, instance: str) -> float:
    """Return when the last good backup of the instance's data began, whoever made it; 0 if none
    exists."""
    if backup.member:
        return max(record.existing.values(), default=0.0)
    return record.last_of(instance)


def _due(backup: BackupSpec, last: float) -> float | None:
    """Return when the next one is late: by default, when two in a row were missed."""
    return late_time(backup.schedule, backup.late_after, last)


def _words(plan: str, whose: str, last: float, since: float, now: float) -> str:
    if last:
        return f"{plan} of {whose} is late: the last good one began {duration(now - last)} ago"
    return f"{plan} of {whose} is late: there is none after {duration(now - since)}"
