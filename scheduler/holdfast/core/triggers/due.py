"""Computes when a plan with triggers is due to run, and from when it counts as late.

`Triggers` has the settings in svc.yml: `schedule`, `after-growth`, `after-change` and `late-after`.
`TriggerRecord` is the stored state of the plan. Its times are in seconds since the epoch, and 0
means "not set". A plan that is late raises a warning for operators.
"""

from holdfast.core.records.triggers import Trigger, TriggerRecord
from holdfast.service.model import Triggers
from holdfast.service.schedule import late_time, next_time

DEFAULT_START_WITHIN_SECONDS = 3600.0
"""After a growth or a change, a run must begin within this time, unless `late-after` applies."""


def next_scheduled_time(triggers: Triggers, record: TriggerRecord) -> float | None:
    """Return the next time of the schedule, which may be in the past.

    Return None if the plan has no schedule, or if an operator has suspended its triggers.
    """
    # `scheduled_at` is since when the plan has had a schedule. Scheduled times up to `due_from`
    # need no further run.
    if not triggers.schedule or not record.scheduled_at or record.suspended is not None:
        return None
    return next_time(triggers.schedule, record.due_from)


def due_triggers(triggers: Triggers, record: TriggerRecord, now: float) -> list[Trigger]:
    """Return the triggers that ask for a run now.

    One run makes up for all times of the schedule that were missed.
    """
    fired = []
    # `changed_at` and `grown_at` are set from a change or a growth until a run has covered it.
    if record.changed_at:
        fired.append(Trigger.CHANGE)
    if record.grown_at:
        fired.append(Trigger.GROWTH)
    scheduled = next_scheduled_time(triggers, record)
    if scheduled is not None and scheduled <= now:
        fired.append(Trigger.SCHEDULE)
    return fired


def describe_trigger(trigger: Trigger, record: TriggerRecord) -> str:
    """Return the reason for a run by this trigger, for a message."""
    if trigger is Trigger.CHANGE:
        return record.change
    if trigger is Trigger.GROWTH:
        return "`count` has grown"
    return "its time has come"


def late_times(triggers: Triggers, record: TriggerRecord) -> dict[Trigger, float]:
    """Return for each pending trigger the time from which the plan counts as late."""
    times = {}
    if triggers.schedule and record.scheduled_at:
        # Count from the start of the last complete run (`proven`), or else from when the plan got
        # its schedule.
        counted_from = max(record.proven, record.scheduled_at)
        late_at = late_time(triggers.schedule, triggers.late_after, counted_from)
        times[Trigger.SCHEDULE] = late_at or 0.0

    fired_at = {Trigger.CHANGE: record.changed_at, Trigger.GROWTH: record.grown_at}
    for trigger, since in fired_at.items():
        if not since:
            continue
        # In a plan with a schedule, `late-after` is only about the schedule.
        if triggers.late_after and not triggers.schedule:
            times[trigger] = since + triggers.late_after
        elif record.open_run is None:  # No run is under way.
            times[trigger] = since + DEFAULT_START_WITHIN_SECONDS
    return times
