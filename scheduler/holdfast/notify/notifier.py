"""Decides who is to be told of what, and remembers who has been.

The engine asks it in each step and stores the answer in the same transaction as all else; only
then anything is sent. So a scheduler that takes over goes on where the last one was, and a message
may come twice, with the same id, but is not lost. Another thread looks at the services, so that no
step has to read every instance.
"""

import queue
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

import structlog

from holdfast.core import effects as ef
from holdfast.core.conditions.vitals import BackgroundFailure, Vitals
from holdfast.core.events import DrillNotificationAccepted, Tick
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.load import Record
from holdfast.notify import drills, words
from holdfast.notify.incidents import INCIDENT, Incident
from holdfast.notify.looks import Findings, Looks
from holdfast.notify.message import NOTIFICATION, Kind, Notification, Status
from holdfast.notify.routes import Routes
from holdfast.pace import Pace, PacedWorker
from holdfast.state.store import Writes

INCIDENTS = "incidents/"
NOTIFICATIONS = "notifications/"

LOOK_SECONDS = 5.0
PACE = Pace(share=0.02, longest=30.0)
"""How often the services are looked at: less often if that takes long."""

DRILL_LOOK_SECONDS = 0.25

MOST_WAITING = 500
"""So many notifications wait for one route that cannot be reached; then old ones are dropped."""

log = structlog.get_logger("holdfast.notify")

T = TypeVar("T")


class Notifier:
    """Follows the services for all routes. Only `sent` and `dropped` are for other threads."""

    def __init__(
        self,
        routes: Routes,
        stored: Mapping[str, Record],
        new_id: Callable[[], str],
        send: Callable[[Sequence[Notification]], None],
        vitals: Callable[[], Vitals] = Vitals,
        post: Callable[[DrillNotificationAccepted | Tick], None] = lambda _: None,
        worker: PacedWorker | None = None,
    ) -> None:
        """Go on from these records. `send` is handed all notifications that wait, in order,
        whenever there are others, and returns at once. `post` queues an event for the engine.
        The `worker` looks at the services; without one, `step` does."""
        self._routes = routes
        self._new_id = new_id
        self._send = send
        self._vitals = vitals
        self._post = post
        self._worker = worker
        self._found: queue.SimpleQueue[Findings | Exception] = queue.SimpleQueue()
        self.broken: BackgroundFailure | None = None
        """Why nobody is told any more."""
        self._sent: queue.SimpleQueue[str] = queue.SimpleQueue()
        self._told: list[str] = []
        """Notifications of a drill that have arrived. They are kept until the core has heard so."""
        self._looked = 0.0
        self._drill_seen: tuple[str, float | None] | None = None
        self._over = False
        self._writes: dict[str, Record | None] = {}
        waiting = sorted(self._read(stored, NOTIFICATIONS, NOTIFICATION.from_json), key=_number)
        self._waiting = {each.id: each for each in waiting}
        self._number = waiting[-1].number if waiting else 0
        incidents = self._read(stored, INCIDENTS, INCIDENT.from_json)
        self._forget_others(incidents)
        self._looks = Looks(routes, incidents, new_id)
        self._changed = True

    def _read(
        self, stored: Mapping[str, Record], folder: str, read: Callable[[Record], T]
    ) -> list[T]:
        """Return the records in a folder. A damaged one keeps no scheduler from starting."""
        found = []
        for path, data in stored.items():
            if path.startswith(folder):
                try:
                    found.append(read(data))
                except (KeyError, TypeError, ValueError) as error:
                    log.error("a damaged record is dropped", path=path, reason=repr(error))
                    self._writes[path] = None
        return found

    def _forget_others(self, incidents: Iterable[Incident]) -> None:
        """Drop what is for routes that there are no more."""
        names = {route.name for route in self._routes.routes}
        former = [each for each in self._waiting.values() if each.route not in names]
        for message in former:
            self._drop(message.id)
        for incident in incidents:
            if incident.route not in names:
                self._writes[INCIDENTS + incident.id] = None
        for name in sorted({each.route for each in former}):
            log.warning("notifications are dropped: the route is not in the file", route=name)

    # -- from other threads -------------------------------------------------------------------

    def sent(self, id_: str) -> None:
        """The receiver has accepted the notification."""
        message = self._waiting.get(id_)
        if message is not None and _tells_of_drill(message):
            self._post(DrillNotificationAccepted(message.drill, message.route))
        self._sent.put(id_)

    def dropped(self, id_: str) -> None:
        """The notification will never arrive."""
        self._sent.put(id_)

    # -- by the engine ------------------------------------------------------------------------

    def step(self, effects: Iterable[ef.Effect], view: FrameworkView, now: float) -> Writes:
        """Return what is to be stored. `effects` are those of this step, `view` is how all was
        before it. Never raises: a fault here must not keep services from being looked after."""
        self._over |= any(isinstance(effect, ef.Wipe) for effect in effects)
        if self._over:
            return ()
        try:
            return self._step(effects, view, now)
        except Exception:
            self._over = True
            self.broken = BackgroundFailure(
                now, "an internal error, which the log has. Restart the scheduler"
            )
            log.exception("notifications have failed, and are off until the scheduler restarts")
            return ()

    def _step(self, effects: Iterable[ef.Effect], view: FrameworkView, now: float) -> Writes:
        self._drop_sent()
        for effect in effects:
            if isinstance(effect, ef.Journalled):
                self._note_command(effect, view)
        drill = drills.under_way(view)
        # However short the failure is that a drill has noticed, it is seen here, too.
        seen = (drill[1].id, drill[1].noticed_at) if drill else None
        pause = DRILL_LOOK_SECONDS if drill else LOOK_SECONDS
        is_due = now - self._looked >= pause and (self._worker is None or self._worker.is_rested)
        if is_due or seen != self._drill_seen:
            self._looked, self._drill_seen = now, seen
            look = partial(self._look, view, self._vitals(), now)
            if self._worker is None:
                look()
            else:
                self._worker.submit(look)
        while not self._found.empty():
            self._take(self._found.get())
        writes, self._writes = self._writes, {}
        return tuple(writes.items())

    def _look(self, view: FrameworkView, vitals: Vitals, now: float) -> None:
        """Queue the findings for the engine's next step, and wake it if it has to store any."""
        try:
            found = self._looks.look(view, vitals, now)
        except Exception as error:  # noqa: BLE001 (the engine's step raises it)
            self._found.put(error)
            return
        if found.incidents or found.notifications:
            self._found.put(found)
            if self._worker is not None:
                self._post(Tick())

    def _take(self, found: Findings | Exception) -> None:
        if isinstance(found, Exception):
            raise found
        for id_, incident in found.incidents.items():
            self._writes[INCIDENTS + id_] = INCIDENT.to_json(incident) if incident else None
        for message in found.notifications:
            self._add(replace(message, number=self._number + 1))

    def _drop_sent(self) -> None:
        heard, self._told = self._told, []
        for id_ in heard:
            self._drop(id_)
        while not self._sent.empty():
            message = self._waiting.get(id_ := self._sent.get())
            if message is not None and _tells_of_drill(message):
                self._told.append(id_)
            else:
                self._drop(id_)

    def stored(self) -> None:
        """What `step` returned is stored: it may be sent."""
        if self._changed and not self._over:
            self._changed = False
            self._send(tuple(self._waiting.values()))

    # -- what is told -------------------------------------------------------------------------

    def _note_command(self, command: ef.Journalled, view: FrameworkView) -> None:
        for route in self._routes.routes:
            if Kind.COMMAND in route.events and route.concerns(command.service):
                id_ = self._new_id()
                self._add(
                    Notification(
                        id=id_,
                        number=self._number + 1,
                        route=route.name,
                        key=id_,
                        kind=Kind.COMMAND,
                        status=None,
                        at=command.at,
                        title=words.command_title(command),
                        text=words.addressed(command.text, command.service, view),
                        services=(command.service,) if command.service else (),
                        instances=(),
                    )
                )

    def _add(self, message: Notification) -> None:
        self._number = message.number
        self._waiting[message.id] = message
        self._writes[NOTIFICATIONS + message.id] = NOTIFICATION.to_json(message)
        self._changed = True
        of_route = [each for each in self._waiting.values() if each.route == message.route]
        if len(of_route) > MOST_WAITING and (surplus := _surplus(of_route)):
            for each in surplus:
                self._drop(each.id)
            log.warning(
                "too many notifications wait: the oldest are dropped",
                route=message.route,
                dropped=", ".join(each.title for each in surplus),
            )

    def _drop(self, id_: str) -> None:
        if self._waiting.pop(id_, None) is not None:
            self._writes[NOTIFICATIONS + id_] = None
            self._changed = True


def _tells_of_drill(message: Notification) -> bool:
    return bool(message.drill) and message.status is Status.FIRING


def _surplus(waiting: Sequence[Notification]) -> list[Notification]:
    """Return what is dropped first: the oldest that is over.

    That is a command, or all about an incident that began and ended while nobody could be told. So
    nothing stays open for good at whoever is told. The oldest may have arrived, and stays.
    """
    never_told = {each.key for each in waiting if each.id == each.key} - {waiting[0].key}
    over = (e.key for e in waiting if e.status is not Status.FIRING and e.key in never_told)
    oldest = next(over, None)
    return [each for each in waiting if each.key == oldest]


def _number(message: Notification) -> int:
    return message.number
