"""Decides when a service's drill schedule starts a drill, and which drill it starts.

A *drill* causes a fault on purpose, to test that the service survives it. A schedule in svc.yml
lists drills, the interval between two drills, and the weekdays and hours in which a drill may
begin. The listed drills take turns. `DrillRunner` asks this module periodically.

A `View` is an immutable snapshot of a service. It includes the service's recent drill runs.
"""

from collections.abc import Mapping
from datetime import datetime
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from holdfast.core.drills.obstacle import ObstacleKind
from holdfast.core.drills.preview import preview_drill
from holdfast.core.operator_commands import RunDrill
from holdfast.core.records.drills import BY_SCHEDULE, open_failures
from holdfast.core.records.overrides import AFTER_REBUILD_MESSAGE, is_held_after_rebuild
from holdfast.core.view import View
from holdfast.service.model import DrillSchedule


def is_due(view: View, schedule: DrillSchedule, now: float) -> bool:
    """Return whether the interval has passed since the last drill, scheduled or manual, began."""
    if not view.drill_runs:
        return True
    return now >= view.drill_runs[-1].began + schedule.every


def why_outside_hours(schedule: DrillSchedule, now: float) -> str | None:
    """Return why no drill may begin at this time, or None if a drill may begin.

    The hours may span midnight, and then belong to the day on which they begin. Example: with
    Friday and the hours 22 to 4, a drill may begin on Saturday at 3:00.
    """
    try:
        local_time = datetime.fromtimestamp(now, ZoneInfo(schedule.timezone))
    except ZoneInfoNotFoundError:
        return f"this scheduler's machine does not know the time zone {schedule.timezone}"

    start_hour, end_hour = schedule.hours
    if start_hour < end_hour:
        is_within_hours = start_hour <= local_time.hour < end_hour
    else:
        is_within_hours = local_time.hour >= start_hour or local_time.hour < end_hour

    start_weekday = local_time.weekday()
    if local_time.hour < start_hour:
        start_weekday = (start_weekday - 1) % 7  # The hours began yesterday.

    if is_within_hours and start_weekday in schedule.weekdays:
        return None
    return "it waits for its hours"


def next_drill_or_reason(
    views: Mapping[str, View], service_name: str, now: float
) -> RunDrill | str:
    """Return the command that starts the next scheduled drill, or a text why no drill begins.

    `views` has all services by name. The caller has checked `is_due`.
    """
    view = views[service_name]
    assert view.service.drills is not None
    schedule = view.service.drills.schedule
    assert schedule is not None
    # After the service's records were lost and rebuilt, an operator must review them first.
    if is_held_after_rebuild(view.plan_overrides):
        return AFTER_REBUILD_MESSAGE
    if failed_runs := open_failures(view.drill_runs):
        return f"{failed_runs[0].name} has failed, and nobody has dismissed that"
    if reason := why_outside_hours(schedule, now):
        return reason

    reason = "it has no drills"
    for drill_name in _least_recently_run_first(view, schedule):
        command = RunDrill(drill_name, by=BY_SCHEDULE, service=service_name)
        # These are the reasons why the drill must not run, with the most decisive first.
        obstacles = preview_drill(views, service_name, command).obstacles
        for obstacle in obstacles:
            if obstacle.kind is ObstacleKind.NOT_NOW:
                return obstacle.text  # The obstacle is temporary, so this drill keeps its turn.
        # UNSAFE means that the service would not survive the fault. Such a drill is started so that
        # it is recorded as failed, but it causes no fault.
        if not obstacles or obstacles[0].kind is ObstacleKind.UNSAFE:
            return command
        # This drill is impossible, or needs an operator's confirmation. Try the next drill.
        reason = f"{drill_name}: {obstacles[0].text}"
    return reason


def _least_recently_run_first(view: View, schedule: DrillSchedule) -> list[str]:
    """Return the names of the scheduled drills. Drills without a recorded run come first."""
    last_run_position = {run.name: position for position, run in enumerate(view.drill_runs)}
    return sorted(schedule.drills, key=lambda name: last_run_position.get(name, -1))
