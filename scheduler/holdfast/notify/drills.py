"""Keeps the failures that a drill causes apart from real ones, and marks what is told of them."""

from collections.abc import Iterator

from holdfast.core.conditions.condition import Condition
from holdfast.core.drills.open_conditions import is_caused_by_drill
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.drills import DrillRun
from holdfast.notify import words
from holdfast.notify.alerts import Alerts, Level, levels
from holdfast.notify.incidents import Change
from holdfast.notify.message import Status
from holdfast.notify.subjects import Subject
from holdfast.service.model import Fault

MARK = "[DRILL]"


def under_way(view: FrameworkView) -> tuple[str, DrillRun] | None:
    """Return the drill whose fault has been ordered, with the name of its service."""
    for each in view.services.values():
        run = each.running_drill
        if run and run.ordered_at is not None and run.spec.fault is not Fault.WATCH:
            return each.service.name, run
    return None


def split(found: Alerts, service: str, run: DrillRun) -> tuple[Alerts, Alerts]:
    """Return the conditions that belong to the drill, and all others."""
    parts: dict[bool, dict[Subject, list[Condition]]] = {True: {}, False: {}}
    for subject, conditions in found.items():
        for each in conditions:
            is_its = subject.service in (service, "") and is_caused_by_drill(each, run)
            parts[is_its].setdefault(subject, []).append(each)
    return parts[True], parts[False]


def marked(change: Change, found: Alerts, view: FrameworkView, now: float) -> tuple[str, str]:
    """Return the title and the text for an incident of a drill."""
    lines = [*_opening(change, found, view), words.text(change, found, view, now)]
    return f"{MARK} {words.title(change, found)}", "\n".join(lines)


def _opening(change: Change, found: Alerts, view: FrameworkView) -> Iterator[str]:
    incident, status = change
    runs = ((each.service.name, run) for each in view.services.values() for run in each.drill_runs)
    named = (f"{run.name} of {service} " for service, run in runs if run.id == incident.drill)
    drill = f"the drill {next(named, '')}(run {incident.drill})"
    if status is Status.FIRING:
        yield f"This is {drill}. Nobody has to act: its fault ends by itself."
        return
    now = levels(found)
    left = [each for each in incident.subjects if now.get(each, Level.PLANNED) >= Level.FAILURE]
    if left:
        yield (
            f"This was {drill}. It has ended, but not all is well: {words.names(left)}. If that"
            " lasts, it is reported as a real failure. Type `holdfast status`."
        )
    else:
        yield f"This was {drill}. It has ended, and nobody has to act."
