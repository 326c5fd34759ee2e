"""Checks the time of a point-in-time restore.

Some services archive a log of their writes. Their `restore` command in svc.yml can replay that log
on top of a backup, up to a time that the operator gives. A log can only be replayed forward. So the
time must be between the end of the backup and the present. `choice.py` calls these functions.
"""

from datetime import UTC, datetime

from holdfast.agent.backup.rules.work import LATEST
from holdfast.core.backups.same_run import installation_of, is_for_all_instances
from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.service.model import RESTORE_TIME, BackupSpec

_MAX_QUOTED_LENGTH = 40
"""How many characters of an invalid time the error message repeats."""

_ROUND_UP_SECONDS = 0.000999
"""Adding this before the microseconds are cut off rounds a time up to the next millisecond."""


def parse_time(text: str) -> datetime:
    """Parse an ISO 8601 time into UTC, or raise CannotRestore. A time without a zone is UTC."""
    try:
        time = datetime.fromisoformat(text)
        if not time.tzinfo:
            time = time.replace(tzinfo=UTC)
        return time.astimezone(UTC)
    except ValueError, OverflowError:
        quoted = text[:_MAX_QUOTED_LENGTH]
        raise CannotRestore(
            f"expected a time such as 2026-11-24T07:30:00Z, or `{LATEST}`, found {quoted!r}"
        ) from None


def earliest_restore_time(backup: Backup) -> str:
    """Return the backup's end in ISO 8601, rounded up so that a restore accepts that time."""
    rounded_up = datetime.fromtimestamp(_end_of(backup) + _ROUND_UP_SECONDS, UTC)
    return rounded_up.isoformat(timespec="milliseconds")


def require_reachable_time(
    spec: BackupSpec,
    command: str,
    backup: Backup,
    wanted_time: datetime | None,
    listing: BackupListing,
    now: float,
) -> None:
    """Raise CannotRestore unless the backup can be restored to `wanted_time`.

    None stands for the latest possible time. `spec` is the section of `backups` in svc.yml.
    `command` is the shell command that will read the backup, or "" if the backup is only unpacked.
    """
    # `knows_times` says that the `restore` command uses the variable with the wanted time.
    if not command or not spec.knows_times:
        if command:
            reason = f"`restore` of backups.{spec.name} does not use ${RESTORE_TIME}"
        else:
            reason = f"backup {backup.id} is only unpacked"
        raise CannotRestore(
            f"{reason}, so it only returns to the time of a backup. Without a time, {backup.id}"
            f" restores the data of {earliest_restore_time(backup)}"
        )
    if wanted_time is None:
        return
    timestamp = wanted_time.timestamp()
    if timestamp > now:
        raise CannotRestore(f"{wanted_time.isoformat()} is in the future")
    if timestamp >= _end_of(backup):
        return
    earlier = _alternative_before(spec, backup, listing, timestamp)
    advice = f"Use backup {earlier.id}" if earlier is not None else "There is no earlier backup"
    raise CannotRestore(
        f"backup {backup.id} of {backup.instance} was made after {wanted_time.isoformat()}, and"
        f" only leads to times from {earliest_restore_time(backup)} on. {advice}"
    )


def _alternative_before(
    spec: BackupSpec, backup: Backup, listing: BackupListing, timestamp: float
) -> Backup | None:
    """Return the latest good backup of the same data that had ended by `timestamp`, or None."""
    any_instance_will_do = is_for_all_instances(spec, backup)
    for other in listing.backups:  # the latest first
        has_same_data = (
            other.name == backup.name
            if any_instance_will_do
            else other.has_same_instance_and_section(backup)
        )
        # A backup of another installation (framework id) of the service has other data.
        if not has_same_data or installation_of(other) != installation_of(backup):
            continue
        if other.stored.good and _end_of(other) <= timestamp:
            return other
    return None


def _end_of(backup: Backup) -> float:
    """Return when the backup ended. Of an old backup without a manifest, return when it began."""
    return backup.manifest.ended if backup.manifest else backup.at
