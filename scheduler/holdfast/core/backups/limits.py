"""The times of runs: deadlines, when a turn passes, and when a failure is tried again."""

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.records.runs import InstanceResults, Run
from holdfast.service.model import BackupSpec
from holdfast.service.schedule import next_time

MINUTE, HOUR = 60.0, 3600.0

UNREACHABLE_SECONDS = 5 * MINUTE
"""A try whose agent is unreachable for so long is given up."""

OF_THE_BACKUP = frozenset({Trouble.DAMAGED, Trouble.COMMAND_FAILED})
"""The troubles of a test restore that speak against the backup. All others say nothing of it."""

_MAY_PASS = frozenset(
    {Trouble.OTHER, Trouble.UNREACHABLE, Trouble.LOCKED, Trouble.STOPPED, Trouble.UNDECIDED}
)
_SCHEDULED_PAUSES = (10.0, MINUTE, 10 * MINUTE, HOUR)
_ORDERED_PAUSES = (5.0, 10.0)


def timeout(backup: BackupSpec, stops: bool) -> float:
    """Return the seconds that one try has; `stops` says whether the server is down meanwhile."""
    return backup.timeout or (3 if stops else 24) * HOUR


def wait_for_instance(run: Run) -> float:
    """Return how long the run waits for an instance that is down."""
    return 6 * HOUR if run.scheduled else 2 * MINUTE


def wait_for_start(run: Run) -> float:
    """Return how long an instance that has its turn may wait for its stop or for an offer."""
    return 6 * HOUR if run.scheduled else 30 * MINUTE


def turn_passes(backup: BackupSpec, verifies: bool, known: InstanceResults, at: float) -> float:
    """Return when the next instance no longer waits for one that got its turn `at` that time."""
    usual = known.usual_seconds
    unknown = HOUR if backup.member else 10 * MINUTE  # with `member`, a second one does it twice
    passes = at + (unknown if usual is None else max(MINUTE, 2 * usual))
    if verifies or not backup.schedule:
        return passes
    return min(passes, max(next_time(backup.schedule, at), at + 15.0))


def long_stop(known: InstanceResults) -> float:
    """Return after how many seconds the operator is told that a server is still stopped."""
    return max(MINUTE, 2 * (known.usual_seconds or 0.0))


def rest_after_stop(down: float, in_vain: int) -> float:
    """Return how long the schedule leaves a server running that was `down` for so many seconds,
    and got no backup `in_vain` times in a row."""
    if not in_vain:
        return min(down, 12 * HOUR)
    return min(max(4 * down, 5 * MINUTE * 2.0 ** min(in_vain - 1, 10)), 12 * HOUR)


def pause_before_retry(run: Run, trouble: Trouble, tries: int, verifies: bool) -> float | None:
    """Return the seconds until the next try; None if there is none in this run.

    Somebody waits for a run that was ordered, and a test restore costs much.
    """
    if trouble not in _MAY_PASS and (verifies or trouble not in OF_THE_BACKUP):
        return None
    pauses: tuple[float, ...] = _SCHEDULED_PAUSES if run.scheduled else _ORDERED_PAUSES
    pauses = pauses[1:2] if verifies else pauses
    return pauses[tries - 1] if 0 < tries <= len(pauses) else None
