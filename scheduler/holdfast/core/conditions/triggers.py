"""Conditions of plans that start by themselves."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.triggers import Trigger, TriggerRecord
from holdfast.core.triggers.due import late_times, why
from holdfast.core.triggers.obstacles import has_steps
from holdfast.core.view import View
from holdfast.service.model import PlanSpec
from holdfast.service.plan_parameters import tasks_of


def of_triggers(view: View) -> Iterator[Condition]:
    """Yield the plans that are late or suspended, or whose tasks cannot do their work."""
    for name, plan in view.service.triggered.items():
        if name in view.triggers and has_steps(view.service, plan):
            yield from _of_plan(view, plan, view.triggers[name])


def _of_plan(view: View, plan: PlanSpec, record: TriggerRecord) -> Iterator[Condition]:
    assert plan.triggers is not None
    subject, show = Subject(About.PLAN, plan.name), f"holdfast plan show {plan.name}"
    times = late_times(plan.triggers, record)
    if times and times[trigger := min(times, key=times.__getitem__)] < view.at:
        text = f"{subject} is late: {_missed(trigger, record, view.at)}{_cause(view, record)}"
        yield condition(Code.PLAN_LATE, subject, times[trigger], text, show)
    if record.suspended is not None:
        text = f"{subject} does not start automatically, since `holdfast plan {record.suspended}`"
        text += "" if record.run else " or a rebuild of the state"
        resume = f"holdfast plan resume {plan.name}"
        yield condition(Code.PLAN_SUSPENDED, subject, record.suspended_at, text, resume)
    if (run := record.open) is not None and run.timed_out:
        text = (
            f"{subject} has stopped {run.timed_out}, which did not end within its `timeout`, and"
            " tries it again"
        )
        yield condition(Code.PLAN_TIMED_OUT, subject, run.timed_out_at, text, show)
    short = (view.shortage.of_own(pod, [task.name]) for pod, task in tasks_of(view.service, plan))
    if lacks := next(filter(None, short), ""):
        text = f"{subject} cannot run: {lacks}"
        found = condition(Code.SECRET_MISSING, subject, view.short_since, text, show)
        yield replace(found, data=Code.PLAN_LATE.data)


def _missed(trigger: Trigger, record: TriggerRecord, now: float) -> str:
    if trigger is not Trigger.SCHEDULE:
        since = record.changed_at if trigger is Trigger.CHANGE else record.grown_at
        return f"it is due for {duration(now - since)}, because {why(trigger, record)}"
    if record.proven:
        return f"its last complete run began {duration(now - record.proven)} ago"
    return f"no run is complete after {duration(now - record.scheduled_at)}"


def _cause(view: View, record: TriggerRecord) -> str:
    if waits := view.plan_waits.get(record.plan):
        return f". It waits: {waits.removeprefix('it waits ')}"
    if record.open is not None:
        return f". Run {record.open.number} began {duration(view.at - record.open.began)} ago"
    return ""
