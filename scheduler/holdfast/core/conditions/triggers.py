"""Reports the automatic plans that are late, are suspended, or cannot do their work.

A plan in svc.yml is a list of tasks to run, such as a repair job. With `triggers`, the plan starts
automatically: on a schedule, after a change of what its tasks get, or after a pod's `count` has
grown. One execution of a plan is a "run".

No person watches such a plan, so a missed run would go unnoticed. `of_triggers` therefore yields
conditions, which are the faults that operators are shown. `summary.py` calls it with the view, a
snapshot of the service.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.triggers import Trigger, TriggerRecord
from holdfast.core.triggers.due import describe_trigger, late_times
from holdfast.core.triggers.obstacles import has_steps
from holdfast.core.view import View
from holdfast.service.model import PlanSpec
from holdfast.service.plan_parameters import tasks_of


def of_triggers(view: View) -> Iterator[Condition]:
    """Yield the conditions of all automatic plans that have anything to launch."""
    for name, plan in view.service.triggered.items():
        record = view.trigger_records.get(name)
        if record is None or not has_steps(view.service, plan):
            continue
        yield from _of_late_plan(view, plan, record)
        yield from _of_suspended_plan(plan, record)
        yield from _of_timed_out_task(plan, record)
        yield from _of_missing_secret(view, plan)


def _of_late_plan(view: View, plan: PlanSpec, record: TriggerRecord) -> Iterator[Condition]:
    """Yield a condition if the earliest deadline of the plan's triggers has passed."""
    assert plan.triggers is not None
    # For each trigger that waits for a run, the time from which the plan counts as late.
    deadlines = late_times(plan.triggers, record)
    if not deadlines:
        return
    trigger = min(deadlines, key=lambda trigger: deadlines[trigger])
    if deadlines[trigger] >= view.taken_at:
        return
    subject = _subject(plan)
    missed_run = _describe_missed_run(trigger, record, view.taken_at)
    text = f"{subject} is late: {missed_run}{_delay_suffix(view, record)}"
    yield make_condition(
        ConditionCode.PLAN_LATE, subject, deadlines[trigger], text, _show_command(plan)
    )


def _describe_missed_run(trigger: Trigger, record: TriggerRecord, now: float) -> str:
    """Return which run is missing: one after a change or a grown `count`, or a scheduled run."""
    if trigger is not Trigger.SCHEDULE:
        due_since = record.changed_at if trigger is Trigger.CHANGE else record.grown_at
        return (
            f"it is due for {duration(now - due_since)}, because"
            f" {describe_trigger(trigger, record)}"
        )
    last_complete_run_began = record.proven
    if last_complete_run_began:
        return f"its last complete run began {duration(now - last_complete_run_began)} ago"
    # `scheduled_at` is when the plan got its schedule.
    return f"no run is complete after {duration(now - record.scheduled_at)}"


def _delay_suffix(view: View, record: TriggerRecord) -> str:
    """Return a further sentence that says what delays the plan, or "" if that is not known."""
    if wait_reason := view.triggered_plan_waits.get(record.plan):
        return f". It waits: {wait_reason.removeprefix('it waits ')}"
    open_run = record.open_run
    if open_run is not None:
        return f". Run {open_run.number} began {duration(view.taken_at - open_run.began)} ago"
    return ""


def _of_suspended_plan(plan: PlanSpec, record: TriggerRecord) -> Iterator[Condition]:
    """Yield a condition if `plan pause` or `plan stop` has switched the automatic start off."""
    # `suspended` is the name of the command that the operator has typed, or None.
    if record.suspended is None:
        return
    subject = _subject(plan)
    text = f"{subject} does not start automatically, since `holdfast plan {record.suspended}`"
    if not record.run:
        # A rebuild of lost scheduler state also leaves a plan suspended, and without any run.
        text += " or a rebuild of the state"
    command = f"holdfast plan resume {plan.name}"
    yield make_condition(ConditionCode.PLAN_SUSPENDED, subject, record.suspended_at, text, command)


def _of_timed_out_task(plan: PlanSpec, record: TriggerRecord) -> Iterator[Condition]:
    """Yield a condition if the run under way has stopped a task that exceeded its `timeout`."""
    run = record.open_run
    # `timed_out` names the task that was stopped, if any.
    if run is None or not run.timed_out:
        return
    subject = _subject(plan)
    text = (
        f"{subject} has stopped {run.timed_out}, which did not end within its `timeout`, and"
        " tries it again"
    )
    yield make_condition(
        ConditionCode.PLAN_TIMED_OUT, subject, run.timed_out_at, text, _show_command(plan)
    )


def _of_missing_secret(view: View, plan: PlanSpec) -> Iterator[Condition]:
    """Yield a condition for the first task of the plan whose own secrets cannot be delivered."""
    for pod_spec, task_spec in tasks_of(view.service, plan):
        if why_missing := view.shortage.why_task_secrets_missing(pod_spec, [task_spec.name]):
            subject = _subject(plan)
            text = f"{subject} cannot run: {why_missing}"
            # The usual sentence of this code says that instances cannot start again. But only the
            # plan's task needs this secret, so take the sentence of a late plan.
            data = ConditionCode.PLAN_LATE.data
            command = _show_command(plan)
            yield make_condition(
                ConditionCode.SECRET_MISSING,
                subject,
                view.shortage_changed_at,
                text,
                command,
                data=data,
            )
            return


def _subject(plan: PlanSpec) -> Subject:
    return Subject(SubjectType.PLAN, plan.name)


def _show_command(plan: PlanSpec) -> str:
    return f"holdfast plan show {plan.name}"
