"""Defines the time limits and retry pauses of backups and test restores. All are in seconds.

A *run* is one execution of a backup, or of a test restore, for a pod type. The instances get their
*turns* one after the other, and each makes one or more *tries*. A scheduled run is patient. A run
that an operator has started gives up sooner, because the operator waits for it.

A backup with `snapshot: stop` in svc.yml stops the instance's server. After such a stop the server
gets a *rest*: a time in which the schedule does not stop it again.
"""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.records.backup_runs import BackupRun, InstanceResults
from holdfast.service.model import BackupSpec
from holdfast.service.schedule import next_time

MINUTE = 60.0
HOUR = 3600.0

UNREACHABLE_SECONDS = 5 * MINUTE
"""A try is given up when its agent has been unreachable this long."""

BAD_BACKUP_CODES = frozenset({FailureCode.DAMAGED, FailureCode.COMMAND_FAILED})
"""The failure codes of a test restore that show a bad backup. Other codes say nothing about it."""

_TRANSIENT_FAILURES = frozenset(
    {
        FailureCode.OTHER,
        FailureCode.UNREACHABLE,
        FailureCode.LOCKED,
        FailureCode.STOPPED,
        FailureCode.UNDECIDED,
    }
)
"""The failure codes after which another try may succeed without any change."""

_SCHEDULED_PAUSES = (10.0, MINUTE, 10 * MINUTE, HOUR)
"""The pause before each retry in a scheduled run."""

_MANUAL_PAUSES = (5.0, 10.0)
"""The pause before each retry in a run that an operator has started."""

_MIN_TURN_SECONDS = 15.0
"""A schedule shortens the wait for an instance to no less than this."""

_MAX_REST_SECONDS = 12 * HOUR
"""The longest time for which the schedule leaves a server running after a stop."""

_MAX_REST_DOUBLINGS = 10
"""The limit of the exponent in the backoff after stops that gave no backup."""


def timeout(backup: BackupSpec, stops: bool) -> float:
    """Return the time limit of one try. `stops` says whether the server is down meanwhile."""
    default = 3 * HOUR if stops else 24 * HOUR
    return backup.timeout or default


def max_wait_for_instance(run: BackupRun) -> float:
    """Return how long the run waits for an instance that is down or busy."""
    return 6 * HOUR if run.scheduled else 2 * MINUTE


def max_wait_for_start(run: BackupRun) -> float:
    """Return how long an instance that has its turn may wait for its stop or for an offer."""
    return 6 * HOUR if run.scheduled else 30 * MINUTE


def turn_passes_at(
    backup: BackupSpec, is_test: bool, results: InstanceResults, turn_given_at: float
) -> float:
    """Return the time at which the next instance gets its turn, even if this one has not finished.

    So one instance that hangs does not keep the others from their backups. `results` are the
    earlier results of the instance that has its turn. `is_test` is True for a test restore.
    """
    # How long the instance's last successful try took; None without one.
    usual_seconds = results.usual_seconds
    if usual_seconds is not None:
        wait = max(MINUTE, 2 * usual_seconds)
    elif backup.member:
        wait = HOUR  # one instance backs up for all, so a second one would do the same work again
    else:
        wait = 10 * MINUTE
    passes_at = turn_given_at + wait
    if is_test or not backup.schedule:
        return passes_at
    # The turn also passes when the next run is due.
    next_run_at = next_time(backup.schedule, turn_given_at)
    return min(passes_at, max(next_run_at, turn_given_at + _MIN_TURN_SECONDS))


def long_stop_seconds(results: InstanceResults) -> float:
    """Return how long a server may be stopped for its backup before operators are warned."""
    return max(MINUTE, 2 * (results.usual_seconds or 0.0))


def rest_after_stop(down_seconds: float, failed_stops: int) -> float:
    """Return how long the schedule leaves a server running after it was stopped for a backup.

    `failed_stops` is the number of stops in a row that gave no backup. After a success the rest is
    as long as the stop. After failures it is 5, 10, 20 ... minutes, and at least four times the
    stop.
    """
    if not failed_stops:
        return min(down_seconds, _MAX_REST_SECONDS)
    backoff = 5 * MINUTE * 2.0 ** min(failed_stops - 1, _MAX_REST_DOUBLINGS)
    return min(max(4 * down_seconds, backoff), _MAX_REST_SECONDS)


def pause_before_retry(
    run: BackupRun, failure_code: FailureCode, tries: int, is_test: bool
) -> float | None:
    """Return the pause after `tries` failed tries, or None if this run makes no further try."""
    # After damage or a failed command, a new backup may succeed. A test would fail again.
    may_succeed_anew = not is_test and failure_code in BAD_BACKUP_CODES
    if failure_code not in _TRANSIENT_FAILURES and not may_succeed_anew:
        return None
    pauses: tuple[float, ...] = _SCHEDULED_PAUSES if run.scheduled else _MANUAL_PAUSES
    if is_test:
        pauses = pauses[1:2]  # a test restore is costly, so it gets only one retry
    return pauses[tries - 1] if 0 < tries <= len(pauses) else None
