"""Puts an incident, or an operator's command, into words."""

import re
from collections.abc import Iterator

from holdfast.core.backups.faults import OF
from holdfast.core.effects import Journalled
from holdfast.core.framework.view import FrameworkView
from holdfast.core.operator.data_loss import duration
from holdfast.notify.alerts import ENDPOINT, SCHEDULER, VOLUME, Subject, reason
from holdfast.notify.incidents import Change, Incident
from holdfast.notify.message import Kind, Status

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
    subjects = sorted(incident.left)
    lines = [f"{_name(each)}: {reason(view, each)}" for each in subjects[:SHOWN]]
    if len(subjects) > SHOWN:
        lines.append(f"and {len(subjects) - SHOWN} more")
    of_endpoints = all(each.name.startswith(ENDPOINT) for each in subjects)
    if incident.kind is Kind.ACTION_REQUIRED and not of_endpoints:
        lines.append("`holdfast recover` shows what can be done.")
    return "\n".join(lines)


def instances(incident: Incident) -> tuple[str, ...]:
    """Return the pod instances that it is about."""
    names = {
        each.name.rpartition(OF)[2]
        for each in incident.subjects
        if not each.name.startswith(ENDPOINT)
    }
    return tuple(sorted(name for name in names if re.search(r"-\d+$", name)))


def command_title(command: Journalled) -> str:
    """Return who ordered what."""
    return f"{command.by or 'somebody'}: {command.what}"


def _name(subject: Subject) -> str:
    return f"{subject.name} of {subject.service}" if subject.service else subject.name


def _who(incident: Incident) -> str:
    subjects = sorted(incident.subjects)
    services = {each.service for each in subjects}
    if len(subjects) > NAMED:
        where = subjects[0].service if len(services) == 1 else f"{len(services)} services"
        return f"{len(subjects)} instances of {where}"
    if len(services) == 1:
        return f"{', '.join(each.name for each in subjects)} of {subjects[0].service}"
    return ", ".join(map(_name, subjects))


def _how(incident: Incident, status: Status) -> str:
    one = len(incident.subjects) == 1
    if incident.kind is Kind.ACTION_REQUIRED and status is Status.FIRING:
        return "needs an operator" if one else "need an operator"
    if all(each.name.startswith(ENDPOINT) for each in incident.subjects):
        return "has a disputed leader" if one else "have disputed leaders"
    if all(each.name.startswith(VOLUME) for each in incident.subjects):
        return "is nearly full" if one else "are nearly full"
    if all(OF in each.name for each in incident.subjects):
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
