"""Reports the drills that are under way, have failed, or do not run as scheduled.

A drill is a failure that Holdfast causes on purpose, such as the kill of a leader. Meanwhile a
probe writes to the service. The drill fails if one of its checks fails: for example, if the fault
cannot be undone, or if acknowledged writes are lost. One execution of a drill is a "run".

`of_drills` yields conditions: the faults, and the work under way, that operators are shown.
`summary.py` calls it with the view, a snapshot of the service. `view.drill_runs` has the recent
runs, with the oldest first.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import (
    SERVICE,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.drills import BY_SCHEDULE, DrillCheck, DrillRun, open_failures
from holdfast.core.view import View

WEEK_SECONDS = 7 * 86400.0
"""A scheduled drill may be this late. A schedule allows drills only at certain hours, and those
hours occur at least once a week."""


def of_drills(view: View) -> Iterator[Condition]:
    """Yield the conditions of the running drill, of failed drills, and of an overdue schedule."""
    if view.running_drill is not None:
        yield _running_condition(view.running_drill)
    not_undone = [run for run in view.drill_runs if run.awaits_undo_by_hand]
    for run in not_undone:
        yield _not_undone_condition(run)
    # These are the failed runs that no operator has dismissed, and no later run has made up for.
    for run in open_failures(view.drill_runs):
        has_lost_writes = bool(run.lost)
        # A run that was reported above only gets a second condition if it has lost writes.
        if has_lost_writes or run not in not_undone:
            yield _failed_condition(run)
    yield from _of_overdue_schedule(view)


def _running_condition(run: DrillRun) -> Condition:
    description = run.words
    text = f"the drill {run.name} is under way: {description}"
    return make_condition(
        ConditionCode.DRILL_RUNNING, _subject(run), run.began, text, "holdfast drill report"
    )


def _not_undone_condition(run: DrillRun) -> Condition:
    """Return the condition of a run whose fault may still be in effect."""
    failure = next(failure for failure in run.failures if failure.check is DrillCheck.UNDONE)
    text = f"the drill {run.name}: {failure.text}. Then type `holdfast drill dismiss {run.name}`"
    return make_condition(
        ConditionCode.DRILL_NOT_UNDONE, _subject(run), failure.at, text, _report_command(run)
    )


def _failed_condition(run: DrillRun) -> Condition:
    """Return the condition of a failed run, with its most important failure."""
    # `run.lost` has the ranges of acknowledged writes that the probe did not find again.
    code = ConditionCode.DRILL_LOST_WRITES if run.lost else ConditionCode.DRILL_FAILED
    # The data is checked last. If writes are lost or unreadable, that failure matters most.
    failure = run.failures[-1] if run.lacks_writes else run.failures[0]
    text = (
        f"the drill {run.name} has failed: {failure.text}. To end this warning,"
        f" type `holdfast drill dismiss {run.name}`"
    )
    return make_condition(
        code, _subject(run), run.ended_at or run.began, text, _report_command(run)
    )


def _of_overdue_schedule(view: View) -> Iterator[Condition]:
    """Yield a condition if no drill has begun for a week longer than the schedule's interval."""
    schedule = view.service.drills.schedule if view.service.drills else None
    if schedule is None or view.running_drill is not None:
        return
    if any(run.by == BY_SCHEDULE for run in view.drill_runs):
        interval_began = view.drill_runs[-1].began
    else:
        # The schedule has never run a drill, so it may be new. Its interval begins no earlier than
        # this scheduler's work with the present definition.
        interval_began = max([view.core_started_at, *(run.began for run in view.drill_runs)])
    late_from = interval_began + schedule.every + WEEK_SECONDS
    if view.taken_at <= late_from:
        return
    text = (
        f"no drill has run for {duration(view.taken_at - interval_began)}: {view.drill_wait_reason}"
    )
    text = text.rstrip(": ")  # The reason for the wait may be empty.
    yield make_condition(ConditionCode.DRILL_LATE, SERVICE, late_from, text, "holdfast drill list")


def _subject(run: DrillRun) -> Subject:
    return Subject(SubjectType.DRILL, run.name)


def _report_command(run: DrillRun) -> str:
    return f"holdfast drill report {run.id}"
