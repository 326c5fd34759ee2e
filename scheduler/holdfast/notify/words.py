"""Puts an incident, or an operator's command, into words."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.effects import Journalled
from holdfast.core.framework.view import FrameworkView
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Retired
from holdfast.core.records.retired_contents import describe_retired_volume
from holdfast.core.replicated.move_copies import is_half_copy
from holdfast.core.view import View
from holdfast.notify.alerts import Alerts
from holdfast.notify.incidents import Change, Incident
from holdfast.notify.message import LONGEST, SHOWN, Kind, Status
from holdfast.notify.subjects import SCHEDULER, Subject, SubjectKind
from holdfast.printable import printable
from holdfast.printed_commands import with_service
from holdfast.service.model import ServiceSpec, backup_task, trial_plan

NAMED = 3
MOST_LEFT = 100
"""So many volumes that instances have left are named at the end of an incident."""

ANOTHER = "warns of another problem"

_OTHER_DATA = {
    CauseCode.FROM_BACKUP: "was restored from a backup",
    CauseCode.VOLUME_RESTORED: "has returned to an earlier volume",
    CauseCode.ALL_RETURNED: "has returned to an earlier volume",
}
_TITLES = {code.value: code.headline for code in ConditionCode}


def title(change: Change, found: Alerts | None = None) -> str:
    """Return the incident in a line. `found` shows whether its instances serve meanwhile."""
    incident, status = change
    others = _sorted({each.whole for each in incident.subjects if each.code})
    rest = replace(incident, subjects=frozenset(s for s in incident.subjects if not s.code))
    codes = {each.code for subject in rest.subjects for each in (found or {}).get(subject, ())}
    if rest.subjects == {SCHEDULER}:
        what = "the scheduler is not subscribed to Mesos"
    elif codes == {ConditionCode.INSTANCE_UNSTABLE}:
        what = f"{_who(rest)} {'fails' if len(rest.subjects) == 1 else 'fail'} again and again"
    elif rest.subjects:
        what = f"{_who(rest)} {_how(rest, status)}"
    else:
        first, *others = others
        is_later = first not in incident.subjects
        what = f"{_name(first)} {ANOTHER if is_later else _TITLES.get(first.code, first.code)}"
    if others:
        what += f", and {len(others)} more condition{'s' if others[1:] else ''}"
    return f"Resolved: {what}" if status is Status.RESOLVED else what


def text(change: Change, found: Alerts, view: FrameworkView, now: float) -> str:
    """Return a line for each condition, and then what each kind of them means."""
    incident, status = change
    if status is Status.RESOLVED:
        lasted = f"It lasted {duration(now - incident.since)}."
        left = list(_left_behind(incident, view))
        if len(left) > MOST_LEFT:
            left[MOST_LEFT:] = [
                f"and {len(left) - MOST_LEFT} more: `holdfast volumes list` shows all."
            ]
        return "\n".join([lasted, *left, *_removed(incident, view)])
    parted = {each.whole for each in incident.left if each != each.whole and each in found}
    subjects = _sorted(incident.left - parted)
    told = [(subject, each) for subject in subjects[:SHOWN] for each in found.get(subject, ())]
    lines = [addressed(_line(subject, each), subject.service, view) for subject, each in told]
    if len(subjects) > SHOWN:
        lines.append(f"and {len(subjects) - SHOWN} more")
    advised = ((subject, each) for subject, each in told if each.instance and each.remedies)
    remedies = {(subject.service, each.instance): each.remedies for subject, each in advised}
    for (service, name), ways in islice(remedies.items(), NAMED):
        ranked = " ".join(f"({number}) {way}." for number, way in enumerate(ways, 1))
        lines.append(addressed(f"Ways out for {name}, best first: {ranked}", service, view))
    first = {each.code: (subject, each) for subject, each in reversed(told) if each.severity > INFO}
    for code, (subject, each) in reversed(first.items()):
        then = f" Type `{each.command}`." if each.command else ""
        lines.append(addressed(f"{code}: {each.data}{then}", subject.service, view))
    return "\n".join(lines)


def addressed(line: str, service: str, view: FrameworkView) -> str:
    """Return the line with commands that name their service, if the scheduler has several."""
    return with_service(line, service.strip("/")) if service in view.hosted else line


def _line(subject: Subject, condition: Condition) -> str:
    is_its_own = subject.label == str(condition.subject)
    name = _name(subject) if is_its_own else subject.service or subject.label
    words = condition.text.removeprefix(f"{condition.subject}: ")
    return f"{name}: {printable(words, LONGEST)}"


def instances(incident: Incident) -> tuple[str, ...]:
    """Return the pod instances that it is about."""
    names = {
        each.name if each.kind is SubjectKind.INSTANCE else each.owner for each in incident.subjects
    }
    return tuple(sorted(name for name in names if re.search(r"-\d+$", name)))


def command_title(command: Journalled) -> str:
    """Return who ordered what."""
    return f"{command.by or 'somebody'}: {command.what}"


def names(subjects: Iterable[Subject]) -> str:
    """Return the names of the first of them."""
    return ", ".join(map(_name, _sorted(subjects)[:SHOWN]))


def _sorted(subjects: Iterable[Subject]) -> list[Subject]:
    return sorted(subjects, key=lambda each: (each.service, each.label, each.name))


def _name(subject: Subject) -> str:
    return " of ".join(filter(None, (subject.label, subject.service)))


def _who(incident: Incident) -> str:
    subjects = _sorted(incident.subjects)
    services = {each.service for each in subjects}
    if len(subjects) > NAMED:
        where = subjects[0].service if len(services) == 1 else f"{len(services)} services"
        kinds = {each.kind for each in subjects}
        what = f"{kinds.pop()}s" if len(kinds) == 1 else "parts"
        return f"{len(subjects)} {what} of {where}"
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
    """Say of each instance that has left its volumes meanwhile where its former data is."""
    for each in view.services.values():
        for old in each.retired.values():
            subject = Subject(each.service.name, old.pod)
            if (
                subject in incident.subjects
                and old.at >= incident.since
                and old.reservation.volumes
                and old.reason.code is not CauseCode.HALF_COPY
            ):
                yield f"{_name(subject)} {_left(old)}"
        yield from _left_replicated(incident, each)


def _left_replicated(incident: Incident, view: View) -> Iterator[str]:
    """Say who has failed over with its data, and who has left a replicated volume."""
    for old in view.retired.values():
        subject, host = Subject(view.service.name, old.pod), old.reservation.hostname
        is_meant = subject in incident.subjects and old.at >= incident.since
        if is_meant and old.reason.code is CauseCode.FAILED_OVER:
            yield f"{_name(subject)} has failed over from {host}, with its data."
    for id_, volume in sorted(view.replicas.volumes.items()):
        subject, left = Subject(view.service.name, volume.pod), volume.left
        is_meant = subject in incident.subjects and not is_half_copy(volume)
        if left and is_meant and left.at >= incident.since:
            yield (
                f"{_name(subject)} has left its volume {id_}:"
                f" {describe_retired_volume(left.reason)}. `holdfast"
                " volumes list` shows it."
            )


def _removed(incident: Incident, view: FrameworkView) -> Iterator[str]:
    """Say what is over only because it is no longer there."""
    for subject in _sorted({each.whole for each in incident.subjects if each.service})[:SHOWN]:
        of_it = view.services.get(subject.service)
        if of_it is None or of_it.uninstalling is not None:
            yield f"{_name(subject)} was not repaired: the service is uninstalled."
        elif _is_undefined(subject, of_it.service):
            yield (
                f"{_name(subject)} was not repaired: it was renamed, or removed from svc.yml."
                " `holdfast status` shows what is there now."
            )


def _is_undefined(subject: Subject, service: ServiceSpec) -> bool:
    """Return whether it is a backup, a test restore or an endpoint that svc.yml does not have."""
    first, _, rest = subject.label.partition(" ")
    if first == "endpoint" and rest:
        return all(each.name != rest for each in service.endpoints)
    kinds = (backup_task, trial_plan)
    plans = {kind(backup.name) for _, backup in service.backups.values() for kind in kinds}
    is_plan = rest.startswith("of ") and any(first.startswith(kind("")) for kind in kinds)
    return is_plan and first not in plans


def _left(old: Retired) -> str:
    kept = f"Its former data is kept on {old.reservation.hostname}"
    if old.reason.code is CauseCode.DECOMMISSIONED:
        return f"was removed from svc.yml. {kept}: `holdfast volumes list` shows it."
    if old.reason.code is CauseCode.MOVED:
        return (
            f"has left {old.reservation.hostname} by a move, or by the return from one. Its volume"
            " there is retired: `holdfast volumes list` shows it."
        )
    how = _OTHER_DATA.get(old.reason.code, "was replaced and began with an EMPTY volume")
    return (
        f"{how}. {kept}: `holdfast volumes restore {old.reservation.volumes[0].id}` returns to it."
    )
