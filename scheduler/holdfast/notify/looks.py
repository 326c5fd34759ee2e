"""Looks at all services, follows the incidents of each route, and words what is to be told."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from holdfast.core.conditions.vitals import Vitals
from holdfast.core.framework.view import FrameworkView
from holdfast.notify import drills, words
from holdfast.notify.alerts import Alerts, Level, by_subject, is_unknown, levels
from holdfast.notify.incidents import Change, Incident, Watch, follow, follow_drill
from holdfast.notify.message import Kind, Notification, Status
from holdfast.notify.routes import PROBLEMS, Route, Routes
from holdfast.notify.subjects import SCHEDULER, Subject


@dataclass(frozen=True, slots=True)
class Findings:
    """The result of one look, to be stored together. `incidents` has the changed ones by id,
    None for one that is over. The `notifications` have no numbers yet."""

    incidents: dict[str, Incident | None] = field(default_factory=dict)
    notifications: list[Notification] = field(default_factory=list)


class Looks:
    """Keeps the open incidents from one look to the next. For one thread at a time."""

    def __init__(
        self, routes: Routes, incidents: Iterable[Incident], new_id: Callable[[], str]
    ) -> None:
        self._routes = routes
        self._new_id = new_id
        self._findings = Findings()
        self._watches: dict[str, Watch] = {}
        self._of_drills: dict[str, tuple[Incident, ...]] = {}
        known = list(incidents)
        for route in routes.routes:
            own = [each for each in known if each.route == route.name]
            self._watches[route.name] = Watch(tuple(each for each in own if not each.drill))
            self._of_drills[route.name] = tuple(each for each in own if each.drill)

    def look(self, view: FrameworkView, vitals: Vitals, now: float) -> Findings:
        """Return what has changed since the last look. It reads every instance."""
        self._findings = Findings()
        drill, found = drills.under_way(view), by_subject(view, vitals)
        caused, real = drills.split(found, *drill) if drill else ({}, found)
        for route in self._routes.routes:
            self._look_at_drill(route, drill[1].id if drill else "", caused, real, view, now)
            self._look(route, real, SCHEDULER in found, view, now)
        return self._findings

    def _look(
        self, route: Route, found: Alerts, is_blind: bool, view: FrameworkView, now: float
    ) -> None:
        before = self._watches[route.name]
        unknown = (each for each in before.reported if is_unknown(view, each))
        told = {**dict.fromkeys(unknown, Level.UNSETTLED), **levels(found)}
        if is_blind:  # without a master, nobody knows what became of the others
            others = (*before.failing, *before.reported)
            told = {**dict.fromkeys(others, Level.UNSETTLED), **told}
        told = _for_route(route, told)
        watch, changes = follow(before, told, route.name, self._routes.after, now, self._new_id)
        self._watches[route.name] = watch
        self._store(before.incidents, watch.incidents)
        for change in changes:
            title, text = words.title(change, found), words.text(change, found, view, now)
            if len(services := {each.service for each in change.incident.subjects} - {""}) == 1:
                text = words.addressed(text, services.pop(), view)
            self._note_change(before.incidents, change, title, text, now)

    def _look_at_drill(
        self, route: Route, id_: str, caused: Alerts, real: Alerts, view: FrameworkView, now: float
    ) -> None:
        before, told = self._of_drills[route.name], _for_route(route, levels(caused))
        incidents, changes = follow_drill(before, told, route.name, id_, now, self._new_id)
        self._of_drills[route.name] = incidents
        self._store(before, incidents)
        for change in changes:
            found = caused if change.status is Status.FIRING else real
            self._note_change(before, change, *drills.marked(change, found, view, now), now)

    def _store(self, before: Sequence[Incident], after: Sequence[Incident]) -> None:
        for incident in set(before) - set(after):
            self._findings.incidents[incident.id] = None
        for incident in set(after) - set(before):
            self._findings.incidents[incident.id] = incident

    def _note_change(
        self, before: Sequence[Incident], change: Change, title: str, text: str, now: float
    ) -> None:
        incident, status = change
        is_known = any(each.id == incident.id for each in before)
        self._findings.notifications.append(
            Notification(
                id=self._new_id() if is_known else incident.id,
                number=0,
                route=incident.route,
                key=incident.id,
                kind=incident.kind,
                status=status,
                at=now,
                title=title,
                text=text,
                services=tuple(sorted({each.service for each in incident.subjects} - {""})),
                instances=words.instances(incident),
                drill=incident.drill,
            )
        )


_KINDS = {Level.FAILURE: Kind.FAILURE, Level.ACTION_REQUIRED: Kind.ACTION_REQUIRED}


def _for_route(route: Route, told: dict[Subject, Level]) -> dict[Subject, Level]:
    if not route.services and route.events >= PROBLEMS:
        return told
    return {
        subject: level if _KINDS.get(level) in route.events else min(level, Level.UNSETTLED)
        for subject, level in told.items()
        if route.concerns(subject.service)
    }
