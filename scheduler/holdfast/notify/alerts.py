"""Sorts the conditions of all services under the subjects that incidents are about."""

import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum

from holdfast.core.conditions.checks import awaits_report, single_warnings
from holdfast.core.conditions.codes import CRITICAL, INFO, Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import in_order, of_service
from holdfast.core.conditions.vitals import UNKNOWN, Vitals
from holdfast.core.framework.view import FrameworkView
from holdfast.core.progress.replicated import fresh_pool, storages
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.hanging import hangs_since
from holdfast.core.view import View
from holdfast.notify.subjects import SCHEDULER, Subject, SubjectKind

Alerts = Mapping[Subject, Sequence[Condition]]
"""The conditions of each subject, the worst first."""


class Level(IntEnum):
    """How a subject is told. Only a failure is, and only what has no level is well again."""

    PLANNED = 0
    """It is down on purpose."""
    UNSETTLED = 1
    """It has only just started again, or nobody knows."""
    FAILURE = 2
    ACTION_REQUIRED = 3


_TOGETHER = {
    SubjectKind.INSTANCE: (
        Code.DISASTER,
        Code.TOO_MANY_DOWN,
        Code.DECISION_NEEDED,
        Code.AGENT_UNREACHABLE,
        Code.UPDATE_FAILING,
        Code.RESTORE_FAILING,
        Code.VOLUME_MISMATCH,
        Code.INSTANCE_CRASHING,
        Code.INSTANCE_STALLED,
        Code.INSTANCE_DOWN,
        Code.INSTANCE_RESTARTING,
        Code.INSTANCE_STOPPED,
        Code.INSTANCE_UNSTABLE,
        Code.MOVE_NOT_STARTED,
    ),
    SubjectKind.BACKUP: (
        Code.BACKUP_FAILED,
        Code.BACKUP_LATE,
        Code.BACKUP_IMPOSSIBLE,
        Code.BACKUP_STOP_LONG,
        Code.TEST_RESTORE_BLOCKED,
        Code.TEST_RESTORE_FAILED,
        Code.REPOSITORY_FAILS,
    ),
    SubjectKind.VOLUME: (
        Code.VOLUME_FULL_SOON,
        Code.VOLUME_FILLING,
        Code.DISK_FILLING,
        Code.VOLUME_FULL,
        Code.GROWTH_PROPOSED,
    ),
    SubjectKind.ENDPOINT: (Code.LEADER_DISPUTED,),
    SubjectKind.DEFINITION: (Code.DEFINITION_REFUSED, Code.COMMAND_NOT_ALLOWED),
    SubjectKind.SCHEDULER: (Code.MESOS_DISCONNECTED,),
}
"""Conditions that turn into each other are one subject, so that their incident stays open."""

_ALIKE = {
    Code.STORAGE_REFUSES: Code.STORAGE_UNREACHABLE,
    Code.STORAGE_INACTIVE: Code.STORAGE_UNREACHABLE,
    Code.STORAGE_UNCHECKED: Code.STORAGE_UNREACHABLE,
    Code.STORAGE_FULL: Code.STORAGE_FILLING,
}
"""These turn into each other, too. Their subject has the name of one of them."""

_OF_A_STORAGE = (
    *(Code.STORAGE_UNSAFE, Code.STORAGE_DEGRADED, Code.STORAGE_FILLING, Code.NEAR_COPY_MISSING),
    *(Code.VOLUME_MISSING, Code.CLAIM_DAMAGED, Code.CLAIM_MISMATCH, Code.VOLUME_FOREIGN),
    *(Code.VOLUME_CHANGE_FAILS, Code.VOLUME_UNSAFE),
)
"""Only an answer of the storage shows that these are over."""

_MEASURED = (Code.INODES_LOW, Code.VOLUME_NOT_GROWN, Code.VOLUME_HANGS)
_LOOKED_AT = (Code.REPOSITORY_FAILS, Code.REPOSITORY_SETTINGS, Code.REPOSITORY_FILLING)

_KINDS = {code: kind for kind, codes in _TOGETHER.items() for code in codes}


def by_subject(view: FrameworkView, vitals: Vitals = UNKNOWN) -> Alerts:
    """Return all that is not well. Without a master, little else is known."""
    services = [each for each in view.services.values() if each.uninstalling is None]
    found = {each.service.name: of_service(each, vitals) for each in view.services.values()}
    if not view.connected:  # instances are asked directly who leads
        found = {
            name: [each for each in its if each.code is Code.LEADER_DISPUTED]
            for name, its in found.items()
        }
    found[""] = list(of_scheduler(services, view.connected or not services, vitals))
    sorted_: dict[Subject, list[Condition]] = {}
    for service, its in found.items():
        unready = {each.instance: each for each in its if each.code is Code.READINESS_LOST}
        for each in in_order(its):
            named = each
            if each.code is Code.TOO_MANY_DOWN:  # its first instance may run, and is not "down"
                first = each.instances[0]
                runs = view.services[service].upkeep.down.get(first, True)
                named = unready.get(first, each) if runs else each
            sorted_.setdefault(_subject(service, named), []).append(each)
            if each.code is Code.SERVICE_WARNS:
                sorted_.update(_single_warnings(view.services[service], each))
    return sorted_


def _single_warnings(view: View, found: Condition) -> Iterator[tuple[Subject, list[Condition]]]:
    """Yield each warning as a subject of its own, so that one that comes later is told, too.

    One in which only numbers change stays the same.
    """
    whole = _subject(view.service.name, found)
    for text in single_warnings(view, whole.owner):
        digest = zlib.crc32(re.sub(r"\d[\d.,]*", "", text).encode(errors="replace"))
        name = f"{found.code}:{digest:08x} {whole.label}"
        yield whole._replace(name=name), in_order([replace(found, text=text)])


def levels(found: Alerts) -> dict[Subject, Level]:
    """Return how each subject is told."""
    return {subject: max(map(_level, its)) for subject, its in found.items()}


def is_unknown(view: FrameworkView, subject: Subject) -> bool:
    """Return whether the evidence is missing that could show the subject to be well, as after the
    start of a scheduler."""
    of_it = view.services.get(subject.service)
    if of_it is None or of_it.uninstalling is not None:
        return False
    code = subject.code
    if subject.kind is SubjectKind.VOLUME or code in _MEASURED:
        pod = of_it.pods.get(subject.owner)
        if code == Code.VOLUME_HANGS and pod and _hangs(of_it, pod):
            return True  # the condition of its pool stands for it
        volumes = pod.reservation.volumes if pod and pod.reservation else ()
        ids = (*(each.id for each in volumes), *(pod.replicated if pod else ()))
        return any(each not in of_it.evidence.volumes for each in ids)
    if code in _OF_A_STORAGE:
        away = of_it.replicas.why_away
        return any(away(name) or not fresh_pool(of_it, name) for name in storages(of_it))
    if code == Code.SERVICE_WARNS:
        return awaits_report(of_it, subject.owner)
    if subject.kind is SubjectKind.BACKUP or code in _LOOKED_AT:
        return of_it.repositories_checked == 0
    return False


def _hangs(view: View, pod: Pod) -> bool:
    return any(hangs_since(view.evidence, pod, id_) for id_ in pod.replicated)


def _level(condition: Condition) -> Level:
    if condition.severity is INFO:
        return Level.PLANNED if condition.code is Code.INSTANCE_STOPPED else Level.UNSETTLED
    return Level.ACTION_REQUIRED if condition.severity is CRITICAL else Level.FAILURE


def _subject(service: str, condition: Condition) -> Subject:
    kind, (about, name, owner) = _KINDS.get(condition.code), condition.subject
    if kind is SubjectKind.SCHEDULER:
        return SCHEDULER
    if kind is SubjectKind.INSTANCE and condition.instances:
        return Subject(service, condition.instances[0])
    if kind is None or kind is SubjectKind.INSTANCE or about is About.REPOSITORY:
        label = "" if about is About.SERVICE else str(condition.subject)
        named = f"{_ALIKE.get(condition.code, condition.code)} {label}"
        return Subject(service, named, SubjectKind.CONDITION, condition.instance or "")
    return Subject(service, name, kind, owner)
