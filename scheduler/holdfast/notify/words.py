"""Puts an incident, or an operator's command, into words."""

import re
from collections.abc import Iterable, Iterator

from holdfast.core.effects import Journalled
from holdfast.core.framework.view import FrameworkView
from holdfast.core.instances.data_loss import duration
from holdfast.notify.alerts import reason
from holdfast.notify.incidents import Change, Incident
from holdfast.notify.message import Kind, Status
from holdfast.notify.subjects import SCHEDULER, Subject, SubjectKind

SHOWN = 20
"""So many instances have a line each; of a lost rack nobody reads more."""

NAMED = 3


def title(change: Change) -> str:
    """Return the incident in a line, the same words when it is over but for the first."""
    incident, status = change
    if incident.subjects == {SCHEDULER}:
        what = "the scheduler is not subscribed to Mesos"
    else:
        what = f"{_who(incident)} {_how(incident, status)}"
    return f"Resolved: {what}" if status is Status.RESOLVED else what


def text(change: Change, view: FrameworkView, now: float) -> str:
    """Return what is to be known of it, a line for each instance."""
    incident, status = change
    if status is Status.RESOLVED:
        lasted = f"It lasted {duration(now - incident.since)}."
        return "\n".join([lasted, *_left_behind(incident, view)])
    subjects = _sorted(incident.left)
    lines = [f"{_name(each)}: {reason(view, each)}" for each in subjects[:SHOWN]]
    if len(subjects) > SHOWN:
        lines.append(f"and {len(subjects) - SHOWN} more")
    of_endpoints = all(each.kind is SubjectKind.ENDPOINT for each in subjects)
    if incident.kind is Kind.ACTION_REQUIRED and not of_endpoints:
        lines.append("`holdfast recover` shows what can be done.")
    return "\n".join(lines)


def instances(incident: Incident) -> tuple[str, ...]:
    """Return the pod instances that it is about."""
    names = {
        each.name if each.kind is SubjectKind.INSTANCE else each.owner for each in incident.subjects
    }
    return tuple(sorted(name for name in names if re.search(r"-\d+$", name)))


def command_title(command: Journalled) -> str:
    """Return who ordered what."""
    return f"{command.by or 'somebody'}: {command.what}"


def _sorted(subjects: Iterable[Subject]) -> list[Subject]:
    return sorted(subjects, key=lambda each: (each.service, each.label))


def _name(subject: Subject) -> str:
    return f"{subject.label} of {subject.service}" if subject.service else subject.label


def _who(incident: Incident) -> str:
    subjects = _sorted(incident.subjects)
    services = {each.service for each in subjects}
    if len(subjects) > NAMED:
        where = subjects[0].service if len(services) == 1 else f"{len(services)} services"
        return f"{len(subjects)} instances of {where}"
    if len(services) == 1:
        return f"{', '.join(each.label for each in subjects)} of {subjects[0].service}"
    return ", ".join(map(_name, subjects))


def _how(incident: Incident, status: Status) -> str:
    one = len(incident.subjects) == 1
    if incident.kind is Kind.ACTION_REQUIRED and status is Status.FIRING:
        return "needs an operator" if one else "need an operator"
    if all(each.kind is SubjectKind.ENDPOINT for each in incident.subjects):
        return "has a disputed leader" if one else "have disputed leaders"
    if all(each.kind is SubjectKind.VOLUME for each in incident.subjects):
        return "is nearly full" if one else "are nearly full"
    if all(each.kind in (SubjectKind.BACKUP, SubjectKind.VOLUME) for each in incident.subjects):
        return "fails" if one else "fail"
    return "is down" if one else "are down"


def _left_behind(incident: Incident, view: FrameworkView) -> Iterator[str]:
    """Say of each instance that was replaced meanwhile where its former data is."""
    for each in view.services.values():
        for old in each.retired.values():
            subject = Subject(each.service.name, old.pod)
            if (
                subject in incident.subjects
                and old.at >= incident.since
                and old.reservation.volumes
            ):
                yield (
                    f"{_name(subject)} was replaced and began with an EMPTY volume. Its former data"
                    f" is kept on {old.reservation.hostname}: `holdfast volumes restore"
                    f" {old.reservation.volumes[0].id}` returns to it."
                )
