"""Computes the state of the readiness check and the health check of a running task.

The scheduler learns about checks from two sources:

- An executor sends a *report* once a minute, with the state of each check. The executor has already
  waited until a failure counts.
- A task status update has the last result of a check. Executors of earlier releases send nothing
  else. A single result may be a glitch, so this module does the waiting for that source.

The functions are pure: they take the previous state and the new input, and return the new state.
`core/tasks/reports.py` calls them. They also track how fresh the results are, and the *warnings*
that a check can print for operators without failing.

All points in time are seconds since the epoch.
"""

from collections.abc import Mapping
from enum import Enum, auto
from math import inf
from typing import NamedTuple

from holdfast.core.evidence.volumes import STALE_RESULT_SECONDS
from holdfast.service.model import HealthCheckSpec
from holdfast_executor.contract.report import EVERY_SECONDS, NOTE, CheckState, without_notes

COUNTS_AFTER_SECONDS = 20.0
"""A failure that is known only from status updates counts once it has lasted this long."""

ENDS_AFTER_SECONDS = 10.0
"""Such a failure is over once the check has passed for this long."""

LONGEST_WARNINGS = 2000
"""How many characters of one check's warnings are kept.

This is only a safeguard: an executor sends fewer characters, and says what it has cut.
"""


class HealthCheckState(Enum):
    """The state of a task's health check, according to the task's status updates."""

    NOT_PASSED = auto()
    """The check has not passed yet."""
    PASSES = auto()
    """The last result was a success."""
    FAILS_AGAIN = auto()
    """The check has passed earlier, but the last result was a failure."""


def health_after_status(
    previous: HealthCheckState | None, healthy: bool | None
) -> HealthCheckState:
    """Return the state of the health check after a status update.

    `healthy` is that field of the update; None means that the update has no result. Executors of
    all releases put the last result that counts into each update, and Mesos repeats the result in a
    reconciliation. A failure within the grace period does not count as a result.
    """
    if healthy:
        return HealthCheckState.PASSES
    if previous is None or previous is HealthCheckState.NOT_PASSED:
        return HealthCheckState.NOT_PASSED
    return previous if healthy is None else HealthCheckState.FAILS_AGAIN


def first_pass_due(check: HealthCheckSpec, started_at: float) -> float:
    """Return the time by which a task's health check should have passed for the first time."""
    return started_at + check.delay + check.grace_period + check.interval + check.timeout


class FailingCheck(NamedTuple):
    """The failure of one check."""

    since: float
    """When the check began to fail."""
    output: str
    """The output of the last failed run; "" if it is not known."""
    counts_from: float = 0.0
    """When the failure has lasted long enough to count."""
    ends: float = inf
    """When the failure stops counting, because the check passes again; `inf` while it fails."""

    def counts(self, now: float) -> bool:
        """Return whether the check counts as failing at this time."""
        return self.counts_from <= now < self.ends


class CheckReport(NamedTuple):
    """A summary of the last report about a task's checks: how fresh their results are."""

    last_result_at: float
    """Normally the time of the report. If the agent refuses to run a check, or a check's result is
    late, this is when that check had its last result."""
    reported_at: float
    """When the report arrived."""
    expires: float
    """When the results become too old to rely on."""
    refusal: str = ""
    """Why the agent does not run one of the checks; "" if it runs all of them."""
    notes: tuple[str, ...] = ()
    """Lines of the checks that inform the operator, and are no warnings."""


def summarize_report(states: Mapping[str, CheckState], now: float) -> CheckReport:
    """Return how fresh the results in a report are. `states` is by kind of check, and not empty.

    In each state, the last result came `ago` seconds before the report, and the next one is `due`
    in that many seconds. The first case that applies decides:

    1. The agent refuses to run a check. The results expire immediately.
    2. A result is late, so its `due` is negative. The later it is, the sooner the results expire.
    3. All results are on time. They expire STALE_RESULT_SECONDS after the report.
    """
    for state in states.values():
        if state.refusal:
            refusal = state.refusal[:LONGEST_WARNINGS]
            return CheckReport(now - state.ago, now, now, refusal)

    next_due = min(states.values(), key=lambda state: state.due)
    if next_due.due < 0:
        # The results expire as if the last good report had come one report interval (EVERY_SECONDS)
        # before the late result was due.
        expires = now + next_due.due + STALE_RESULT_SECONDS - EVERY_SECONDS
        return CheckReport(now - next_due.ago, now, expires)

    # A line of `warnings` that begins with the prefix NOTE is only a note.
    notes = []
    for state in states.values():
        for line in state.warnings[:LONGEST_WARNINGS].splitlines():
            if line.startswith(NOTE):
                notes.append(line.removeprefix(NOTE))
    return CheckReport(now, now, now + STALE_RESULT_SECONDS, notes=tuple(notes))


def failing_after_report(
    previous: Mapping[str, FailingCheck], states: Mapping[str, CheckState], now: float
) -> dict[str, FailingCheck]:
    """Return the failing checks of a task after a report. All mappings are by kind of check.

    A reported failure counts immediately, because the executor has waited long enough. The earlier
    of two start times wins: the executor may know an earlier start than a new scheduler has learnt
    from a status update.
    """
    failing = {}
    for kind, state in states.items():
        if state.failing_for is None:  # the seconds for which the check has failed, if it fails
            continue
        since = now - state.failing_for
        if kind in previous and previous[kind].counts(now):
            since = min(previous[kind].since, since)
        failing[kind] = FailingCheck(since, state.output)
    return failing


class CheckWarnings(NamedTuple):
    """The warnings that the checks of one task have printed."""

    since: float
    """Since when the checks have printed warnings without a break, whatever their text."""
    lines: tuple[str, ...]
    """The warnings of the last run, without duplicates."""


def warnings_after_report(
    previous: CheckWarnings | None, states: Mapping[str, CheckState], now: float
) -> CheckWarnings | None:
    """Return the warnings of a task after a report; None if no check warns."""
    warning_states = [state for state in states.values() if without_notes(state.warnings)]
    if not warning_states:
        return None
    # `warning_for` is the number of seconds for which each run of the check has printed warnings.
    since = now - max(0.0, *(state.warning_for for state in warning_states))
    if previous is not None:
        since = min(previous.since, since)
    lines: list[str] = []
    for state in warning_states:
        lines += without_notes(state.warnings[:LONGEST_WARNINGS])
    return CheckWarnings(since, tuple(dict.fromkeys(lines)))


def failing_after_status(
    previous: FailingCheck | None, passed: bool, output: str, now: float, counts_at_once: bool
) -> FailingCheck | None:
    """Return the failure of one check after a status update; None if the check does not fail.

    An executor sends an update only when the result changes. So the returned value has the times at
    which the failure begins or ceases to count if no further update comes.

    `counts_at_once` is for an update that repeats an old result, as in a reconciliation.
    """
    if previous is not None and previous.ends <= now:
        previous = None  # that failure is over
    if passed:
        if previous is None or not previous.counts(now):
            return None  # a failure that did not count yet was a glitch
        # A failure that counts ends only after the check has passed for a while.
        return previous._replace(ends=min(previous.ends, now + ENDS_AFTER_SECONDS))
    if previous is None:
        counts_from = now if counts_at_once else now + COUNTS_AFTER_SECONDS
        return FailingCheck(now, output, counts_from)
    # The check still fails, or fails again before its failure was over.
    return previous._replace(output=output or previous.output, ends=inf)
