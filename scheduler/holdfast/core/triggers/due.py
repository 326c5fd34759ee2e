"""Tells when a plan is due, and when it is late."""

from holdfast.core.records.triggers import Trigger, TriggerRecord
from holdfast.service.model import Triggers
from holdfast.service.schedule import late_time, next_time

WAIT_SECONDS = 3600.0
"""Without `late-after`, a run after a growth or a change is late if it does not begin so soon."""


def next_run(triggers: Triggers, record: TriggerRecord) -> float | None:
    """Return the next time of the schedule, which may have passed; None if there is none."""
    if not triggers.schedule or not record.scheduled_at or record.suspended is not None:
        return None
    return next_time(triggers.schedule, record.due_from)


def due(triggers: Triggers, record: TriggerRecord, now: float) -> list[Trigger]:
    """Return the reasons to begin a run. Times that were missed are made up for once."""
    time = next_run(triggers, record)
    reasons = {
        Trigger.CHANGE: bool(record.changed_at),
        Trigger.GROWTH: bool(record.grown_at),
        Trigger.SCHEDULE: time is not None and time <= now,
    }
    return [trigger for trigger, applies in reasons.items() if applies]


def why(trigger: Trigger, record: TriggerRecord) -> str:
    """Return the reason for a run, in words."""
    if trigger is Trigger.CHANGE:
        return record.change
    return "`count` has grown" if trigger is Trigger.GROWTH else "its time has come"


def late_times(triggers: Triggers, record: TriggerRecord) -> dict[Trigger, float]:
    """Return from when on the plan is late, for each trigger that is waited for."""
    times = {}
    if triggers.schedule and record.scheduled_at:
        last = max(record.proven, record.scheduled_at)
        times[Trigger.SCHEDULE] = late_time(triggers.schedule, triggers.late_after, last) or 0.0
    for trigger, since in ((Trigger.CHANGE, record.changed_at), (Trigger.GROWTH, record.grown_at)):
        if since and triggers.late_after and not triggers.schedule:
            times[trigger] = since + triggers.late_after
        elif since and record.open is None:
            times[trigger] = since + WAIT_SECONDS
    return times
