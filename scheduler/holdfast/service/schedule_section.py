"""Reads the `schedule` of a backup or a plan."""

from holdfast.inputs.section import Section
from holdfast.service.schedule import BadSchedule, checked_cron, surprise_in


def read_schedule(section: Section, without: str) -> str:
    """Return the five fields of cron; "" if there is none. `without` says what that means."""
    schedule = section.text("schedule", "").strip()
    try:
        schedule = schedule and checked_cron(schedule)
    except BadSchedule as error:
        section.error("schedule", str(error))
        return ""
    if not schedule and "schedule" in section.node.entries:
        section.warn("schedule", f"is empty, so {without}. Give it a time, or remove it")
    elif doubt := surprise_in(schedule):
        section.warn("schedule", doubt)
    return schedule
