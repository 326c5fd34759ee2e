"""Sorts the conditions of all services under the subjects that incidents are about."""

import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum

from holdfast.core.conditions.checks import awaits_report, separate_warning_texts
from holdfast.core.conditions.codes import CRITICAL, INFO, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import of_service, sorted_for_display
from holdfast.core.conditions.vitals import NO_VITALS, Vitals
from holdfast.core.framework.view import FrameworkView
from holdfast.core.progress.replicated import fresh_pool, storage_states
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.hanging_writes import write_hangs_since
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
        ConditionCode.DISASTER,
        ConditionCode.TOO_MANY_DOWN,
        ConditionCode.DECISION_NEEDED,
        ConditionCode.AGENT_UNREACHABLE,
        ConditionCode.UPDATE_FAILING,
        ConditionCode.RESTORE_FAILING,
        ConditionCode.VOLUME_MISMATCH,
        ConditionCode.INSTANCE_CRASHING,
        ConditionCode.INSTANCE_STALLED,
        ConditionCode.INSTANCE_DOWN,
        ConditionCode.INSTANCE_RESTARTING,
        ConditionCode.INSTANCE_STOPPED,
        ConditionCode.INSTANCE_UNSTABLE,
        ConditionCode.MOVE_NOT_STARTED,
    ),
    SubjectKind.BACKUP: (
        ConditionCode.BACKUP_FAILED,
        ConditionCode.BACKUP_LATE,
        ConditionCode.BACKUP_IMPOSSIBLE,
        ConditionCode.BACKUP_STOP_LONG,
        ConditionCode.TEST_RESTORE_BLOCKED,
        ConditionCode.TEST_RESTORE_FAILED,
        ConditionCode.REPOSITORY_FAILS,
    ),
    SubjectKind.VOLUME: (
        ConditionCode.VOLUME_FULL_SOON,
        ConditionCode.VOLUME_FILLING,
        ConditionCode.DISK_FILLING,
        ConditionCode.VOLUME_FULL,
        ConditionCode.GROWTH_PROPOSED,
    ),
    SubjectKind.ENDPOINT: (ConditionCode.LEADER_DISPUTED,),
    SubjectKind.DEFINITION: (ConditionCode.DEFINITION_REFUSED, ConditionCode.COMMAND_NOT_ALLOWED),
    SubjectKind.SCHEDULER: (ConditionCode.MESOS_DISCONNECTED,),
}
"""Conditions that turn into each other are one subject, so that their incident stays open."""

_ALIKE = {
    ConditionCode.STORAGE_REFUSES: ConditionCode.STORAGE_UNREACHABLE,
    ConditionCode.STORAGE_INACTIVE: ConditionCode.STORAGE_UNREACHABLE,
    ConditionCode.STORAGE_UNCHECKED: ConditionCode.STORAGE_UNREACHABLE,
    ConditionCode.STORAGE_FULL: ConditionCode.STORAGE_FILLING,
}
"""These turn into each other, too. Their subject has the name of one of them."""

_OF_A_STORAGE = (
    *(
        ConditionCode.STORAGE_UNSAFE,
        ConditionCode.STORAGE_DEGRADED,
        ConditionCode.STORAGE_FILLING,
        ConditionCode.NEAR_COPY_MISSING,
    ),
    *(
        ConditionCode.VOLUME_MISSING,
        ConditionCode.CLAIM_DAMAGED,
        ConditionCode.CLAIM_MISMATCH,
        ConditionCode.VOLUME_FOREIGN,
    ),
    *(ConditionCode.VOLUME_CHANGE_FAILS, ConditionCode.VOLUME_UNSAFE),
)
"""Only an answer of the storage shows that these are over."""

_MEASURED = (ConditionCode.INODES_LOW, ConditionCode.VOLUME_NOT_GROWN, ConditionCode.VOLUME_HANGS)
_LOOKED_AT = (
    ConditionCode.REPOSITORY_FAILS,
    ConditionCode.REPOSITORY_SETTINGS,
    ConditionCode.REPOSITORY_FILLING,
)

_KINDS = {code: kind for kind, codes in _TOGETHER.items() for code in codes}


def by_subject(view: FrameworkView, vitals: Vitals = NO_VITALS) -> Alerts:
    """Return all that is not well. Without a master, little else is known."""
    services = [each for each in view.services.values() if each.uninstalling is None]
    found = {each.service.name: of_service(each, vitals) for each in view.services.values()}
    if not view.connected:  # instances are asked directly who leads
        found = {
            name: [each for each in its if each.code is ConditionCode.LEADER_DISPUTED]
            for name, its in found.items()
        }
    found[""] = list(of_scheduler(services, view.connected or not services, vitals))
    sorted_: dict[Subject, list[Condition]] = {}
    for service, its in found.items():
        unready = {each.instance: each for each in its if each.code is ConditionCode.READINESS_LOST}
        for each in sorted_for_display(its):
            named = each
            if (
                each.code is ConditionCode.TOO_MANY_DOWN
            ):  # its first instance may run, and is not "down"
                first = each.instances[0]
                runs = view.services[service].maintenance.down.get(first, True)
                named = unready.get(first, each) if runs else each
            sorted_.setdefault(_subject(service, named), []).append(each)
            if each.code is ConditionCode.SERVICE_WARNS:
                sorted_.update(_single_warnings(view.services[service], each))
    return sorted_


def _single_warnings(view: View, found: Condition) -> Iterator[tuple[Subject, list[Condition]]]:
    """Yield each warning as a subject of its own, so that one that comes later is told, too.

    One in which only numbers change stays the same.
    """
    whole = _subject(view.service.name, found)
    for text in separate_warning_texts(view, whole.owner):
        digest = zlib.crc32(re.sub(r"\d[\d.,]*", "", text).encode(errors="replace"))
        name = f"{found.code}:{digest:08x} {whole.label}"
        yield whole._replace(name=name), sorted_for_display([replace(found, text=text)])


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
        if code == ConditionCode.VOLUME_HANGS and pod and _hangs(of_it, pod):
            return True  # the condition of its pool stands for it
        volumes = pod.reservation.volumes if pod and pod.reservation else ()
        ids = (*(each.id for each in volumes), *(pod.replicated_volume_ids if pod else ()))
        return any(each not in of_it.evidence.volumes for each in ids)
    if code in _OF_A_STORAGE:
        away = of_it.replicas.why_unavailable
        return any(away(name) or not fresh_pool(of_it, name) for name in storage_states(of_it))
    if code == ConditionCode.SERVICE_WARNS:
        return awaits_report(of_it, subject.owner)
    if subject.kind is SubjectKind.BACKUP or code in _LOOKED_AT:
        return of_it.repositories_checked_at == 0
    return False


def _hangs(view: View, pod: Pod) -> bool:
    return any(write_hangs_since(view.evidence, pod, id_) for id_ in pod.replicated_volume_ids)


def _level(condition: Condition) -> Level:
    if condition.severity is INFO:
        return (
            Level.PLANNED if condition.code is ConditionCode.INSTANCE_STOPPED else Level.UNSETTLED
        )
    return Level.ACTION_REQUIRED if condition.severity is CRITICAL else Level.FAILURE


def _subject(service: str, condition: Condition) -> Subject:
    kind, (about, name, owner) = _KINDS.get(condition.code), condition.subject
    if kind is SubjectKind.SCHEDULER:
        return SCHEDULER
    if kind is SubjectKind.INSTANCE and condition.instances:
        return Subject(service, condition.instances[0])
    if kind is None or kind is SubjectKind.INSTANCE or about is SubjectType.REPOSITORY:
        label = "" if about is SubjectType.SERVICE else str(condition.subject)
        named = f"{_ALIKE.get(condition.code, condition.code)} {label}"
        return Subject(service, named, SubjectKind.CONDITION, condition.instance or "")
    return Subject(service, name, kind, owner)
