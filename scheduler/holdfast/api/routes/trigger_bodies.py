"""Builds the JSON of plans that start by themselves."""

from collections.abc import Iterator
from typing import Annotated, TypedDict

from holdfast.api.answers import Example
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.triggers import RunState
from holdfast.core.triggers.due import describe_trigger, due_triggers, next_scheduled_time
from holdfast.core.view import View


class PlanRunBody(TypedDict):
    """`trigger` is `schedule`, `growth`, `change` or `operator`. `state` is `open`, `complete`,
    `stopped`, or `forced` if steps were only marked as complete. A run that is not `whole` had
    parameters or only some steps, or lost an instance, and counts for no trigger."""

    number: Annotated[int, Example(12)]
    trigger: Annotated[str, Example("schedule")]
    state: Annotated[str, Example("complete")]
    whole: Annotated[bool, Example(True)]
    began: Annotated[float, Example(1800000000.0)]
    ended: Annotated[float | None, Example(1800003600.0)]


class TriggersBody(TypedDict):
    """Times are in seconds since the epoch, or null. `last_complete` is when the last run began of
    which every step has done its work. `next_scheduled_time` is null without a schedule, or if the
    plan is `suspended`. `due` are the triggers for which a run has yet to begin or to end, and
    `waits` is what holds it up. `text` says all this to people."""

    plan: Annotated[str, Example("repair")]
    schedule: Annotated[str, Example("0 3 * * 0")]
    after_growth: Annotated[list[str], Example([])]
    after_change: Annotated[list[str], Example([])]
    suspended: Annotated[bool, Example(False)]
    last_complete: Annotated[float | None, Example(1800000000.0)]
    next_run: Annotated[float | None, Example(1800604800.0)]
    due: Annotated[list[str], Example([])]
    waits: Annotated[str, Example("")]
    latest_run: PlanRunBody | None
    text: Annotated[str, Example("last complete run began 2 d ago; next in 5 d")]


def trigger_bodies(view: View) -> dict[str, TriggersBody]:
    """Return the plans with triggers, by name; none during an uninstall."""
    bodies: dict[str, TriggersBody] = {}
    for name, plan in view.service.triggered.items():
        triggers, record = plan.triggers, view.trigger_records.get(name)
        if triggers is None or record is None:
            continue
        run = record.run
        bodies[name] = {
            "plan": name,
            "schedule": triggers.schedule,
            "after_growth": list(triggers.after_growth),
            "after_change": list(triggers.after_change),
            "suspended": record.suspended is not None,
            "last_complete": record.proven or None,
            "next_run": next_scheduled_time(triggers, record),
            "due": [each.value for each in due_triggers(triggers, record, view.taken_at)],
            "waits": view.triggered_plan_waits.get(name, ""),
            "latest_run": None
            if run is None
            else {
                "number": run.number,
                "trigger": run.trigger.value,
                "state": run.state.value,
                "whole": run.whole,
                "began": run.began,
                "ended": run.ended or None,
            },
            "text": "; ".join(_words(view, name)),
        }
    return bodies


def _words(view: View, name: str) -> Iterator[str]:
    triggers, record, now = (
        view.service.plan(name).triggers,
        view.trigger_records[name],
        view.taken_at,
    )
    assert triggers is not None
    reasons, run = due_triggers(triggers, record, now), record.run
    if run is not None and run.state is RunState.OPEN:
        yield f"run {run.number} began {duration(now - run.began)} ago"
    elif run is not None and run.state is not RunState.COMPLETE:
        how = "was stopped" if run.state is RunState.STOPPED else "has skipped steps"
        yield f"run {run.number} {how}"
    if record.proven:
        yield f"last complete run began {duration(now - record.proven)} ago"
    else:
        yield "no complete run yet"
    if reasons and record.open_run is None:
        yield f"due, because {describe_trigger(reasons[0], record)}"
    elif (time := next_scheduled_time(triggers, record)) is not None and time > now:
        yield f"next in {duration(time - now)}"
    if record.suspended is not None:
        yield "SUSPENDED"
    if waits := view.triggered_plan_waits.get(name):
        yield f"waits: {waits.removeprefix('it waits ')}"


def trigger_notes(body: TriggersBody) -> Iterator[str]:
    """Yield the sentences under a plan."""
    when = [f"at `{body['schedule']}` (UTC)"] if body["schedule"] else []
    when += [f"after {', '.join(body['after_growth'])} grows"] if body["after_growth"] else []
    if body["after_change"]:
        when.append(f"after a change of task {', '.join(body['after_change'])} or its secrets")
    yield f"{body['plan']} starts by itself {', and '.join(when)}."
    yield f"{body['text'][0].upper()}{body['text'][1:]}."
    if body["suspended"]:
        yield f"To let it start by itself again, type `holdfast plan resume {body['plan']}`."
