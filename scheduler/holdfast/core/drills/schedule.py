"""Tells when a drill is due by the schedule, and which one."""

from collections.abc import Mapping
from datetime import datetime
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from holdfast.core.drills.prospect import Kind, prospect
from holdfast.core.orders import RunDrill
from holdfast.core.records.drills import BY_SCHEDULE, open_failures
from holdfast.core.records.overrides import AFTER_REBUILD, awaits_operator
from holdfast.core.view import View
from holdfast.service.model import DrillSchedule


def is_due(view: View, schedule: DrillSchedule, now: float) -> bool:
    """Return whether the last drill is long enough ago. One that an operator ran counts, too."""
    return not view.drills or now >= view.drills[-1].began + schedule.every


def why_closed(schedule: DrillSchedule, now: float) -> str:
    """Return why no drill begins at this hour; "" if one may."""
    try:
        local = datetime.fromtimestamp(now, ZoneInfo(schedule.timezone))
    except ZoneInfoNotFoundError:
        return f"this scheduler's machine does not know the time zone {schedule.timezone}"
    first, end = schedule.hours
    in_hours = first <= local.hour < end if first < end else not end <= local.hour < first
    began_on = local.weekday() if local.hour >= first else (local.weekday() - 1) % 7
    is_open = in_hours and began_on in schedule.weekdays
    return "" if is_open else "it waits for its hours"


def next_order(views: Mapping[str, View], service: str, now: float) -> RunDrill | str:
    """Return the order for the drill whose turn it is, or why none begins. One must be due."""
    view = views[service]
    assert view.service.drills is not None
    schedule = view.service.drills.schedule
    assert schedule is not None
    if awaits_operator(view.orders):
        return AFTER_REBUILD
    if failed := open_failures(view.drills):
        return f"{failed[0].name} has failed, and nobody has dismissed that"
    if why := why_closed(schedule, now):
        return why
    last = {run.name: number for number, run in enumerate(view.drills)}
    why = "it has no drills"
    for name in sorted(schedule.drills, key=lambda name: last.get(name, -1)):
        order = RunDrill(name, by=BY_SCHEDULE, service=service)
        obstacles = prospect(views, service, order).obstacles
        if waits := next((each for each in obstacles if each.kind is Kind.NOT_NOW), None):
            return waits.text
        if not obstacles or obstacles[0].kind is Kind.UNSAFE:
            return order
        why = f"{name}: {obstacles[0].text}"
    return why
