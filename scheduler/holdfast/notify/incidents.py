"""Groups what is wrong into incidents, and decides when one is told, and that it is over.

A function of what was known before, of what is wrong now, and of the time. Each route has incidents
of its own, since each is told of other things.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, NamedTuple

from pydantic import PlainSerializer

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.notify.alerts import Level
from holdfast.notify.lengths import size
from holdfast.notify.message import Kind, Status
from holdfast.notify.subjects import Subject

SOON_SECONDS = 60.0
"""After so long it is told that an operator must act, and that all is well again."""

JOINS = 0.5
"""What fails for this part of the time joins an incident: machines of a rack are not lost in the
same second, and still are one message."""

MOST_BYTES = 400_000
"""For the subjects of one incident, some thousands. Its record has them twice, and must fit into
one node of ZooKeeper."""

_SUBJECT_BYTES = 50
"""The keys and quotes of a stored subject."""

_Subjects = Annotated[
    frozenset[Subject], PlainSerializer(lambda subjects: [s._asdict() for s in sorted(subjects)])
]
"""Stored as a sorted list of objects."""


@dataclass(frozen=True, slots=True)
class Incident:
    """What failed together and was told. It is over once nothing is `left` that is not well.

    `drill` is the id of the run of a drill that has caused it.
    """

    id: str
    route: str
    kind: Kind
    since: float
    subjects: _Subjects
    left: _Subjects
    drill: Annotated[str, OMIT_EMPTY] = ""


INCIDENT = Codec(Incident)


class Change(NamedTuple):
    """An incident that is to be told of: it began, got worse, or is over."""

    incident: Incident
    status: Status


@dataclass(frozen=True, slots=True)
class Watch:
    """What is known for a route. Only the incidents are stored: the times begin anew.

    `failing` is since when something fails, `well` since when one of those, or of an incident,
    does not.
    """

    incidents: tuple[Incident, ...] = ()
    failing: Mapping[Subject, float] = field(default_factory=dict)
    well: Mapping[Subject, float] = field(default_factory=dict)

    @property
    def reported(self) -> frozenset[Subject]:
        """What is part of an incident."""
        return frozenset(each for incident in self.incidents for each in incident.left)


def follow(
    watch: Watch,
    levels: Mapping[Subject, Level],
    route: str,
    after: float,
    now: float,
    new_id: Callable[[], str],
) -> tuple[Watch, list[Change]]:
    """Return what is known now, and what is to be told.

    What fails is told after so many seconds, or sooner if an operator must act.
    """
    soon = min(after, SOON_SECONDS)
    reported = watch.reported
    failing = {
        subject: watch.failing.get(subject, now)
        for subject, level in levels.items()
        if level > Level.PLANNED
    }
    known = reported | watch.failing.keys()
    well = {subject: watch.well.get(subject, now) for subject in known - levels.keys()}
    over = {subject for subject, since in well.items() if now - since >= soon}
    # A short break does not begin the time again, or what comes and goes would never be told.
    failing |= {s: since for s, since in watch.failing.items() if s in well and s not in over}
    incidents, changes = [], []
    for before in watch.incidents:
        incident, status = _went_on(before, over, levels)
        if status is not None:
            changes.append(Change(incident, status))
        if incident.left:
            incidents.append(incident)
    for fresh in _storable(_began(failing, levels, reported, after, soon, now)):
        worst = max(levels[subject] for subject in fresh)
        since = min(failing[subject] for subject in fresh)
        incident = Incident(new_id(), route, _kind(worst), since, fresh, left=fresh)
        incidents.append(incident)
        changes.append(Change(incident, Status.FIRING))
    return Watch(tuple(incidents), failing, well), changes


def follow_drill(
    before: tuple[Incident, ...],
    levels: Mapping[Subject, Level],
    route: str,
    drill: str,
    now: float,
    new_id: Callable[[], str],
) -> tuple[tuple[Incident, ...], list[Change]]:
    """Return the incidents of drills as they are now, and what is to be told.

    `levels` are of the `drill` under way, if any. Its failures are told at once, and their
    incidents end with it.
    """
    changes = [Change(each, Status.RESOLVED) for each in before if each.drill != drill]
    watch = Watch(tuple(each for each in before if each.drill == drill))
    held = {**dict.fromkeys(watch.reported, Level.UNSETTLED), **levels}
    watch, more = follow(watch, held, route, 0.0, now, new_id)
    changes += [Change(replace(each, drill=drill), status) for each, status in more]
    return tuple(replace(each, drill=drill) for each in watch.incidents), changes


def _went_on(
    incident: Incident, over: set[Subject], levels: Mapping[Subject, Level]
) -> tuple[Incident, Status | None]:
    """Return the incident as it is now, and how it is to be told, if it is."""
    now = replace(incident, left=incident.left - over)
    if not now.left:
        return now, Status.RESOLVED
    worse = any(levels.get(subject) == Level.ACTION_REQUIRED for subject in now.left)
    if worse and now.kind is Kind.FAILURE:
        return replace(now, kind=Kind.ACTION_REQUIRED), Status.FIRING
    return now, None


def _began(
    failing: Mapping[Subject, float],
    levels: Mapping[Subject, Level],
    reported: frozenset[Subject],
    after: float,
    soon: float,
    now: float,
) -> frozenset[Subject]:
    """Return what a new incident is about; nothing when there is none."""
    lasts = {
        subject: now - since
        for subject, since in failing.items()
        if levels.get(subject, Level.PLANNED) >= Level.FAILURE and subject not in reported
    }
    urgent = any(
        seconds >= soon and levels[subject] == Level.ACTION_REQUIRED
        for subject, seconds in lasts.items()
    )
    patience = soon if urgent else after
    if not any(seconds >= patience for seconds in lasts.values()):
        return frozenset()
    return frozenset(s for s, seconds in lasts.items() if seconds >= patience * JOINS)


def _storable(subjects: frozenset[Subject]) -> Iterator[frozenset[Subject]]:
    """Yield the subjects in as few parts as the size of a record allows."""
    part: list[Subject] = []
    filled = 0
    for subject in sorted(subjects):
        needed = _SUBJECT_BYTES + size("".join(subject))
        if part and filled + needed > MOST_BYTES:
            yield frozenset(part)
            part, filled = [], 0
        part.append(subject)
        filled += needed
    if part:
        yield frozenset(part)


def _kind(level: Level) -> Kind:
    return Kind.ACTION_REQUIRED if level is Level.ACTION_REQUIRED else Kind.FAILURE
