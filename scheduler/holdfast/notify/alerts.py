"""Finds what is wrong in a picture of the services, and says why."""

from collections.abc import Iterator
from enum import IntEnum

from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.backups import BackupOf
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.recovery.decision import Choice, needs_operator
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.tasks.cause import instance_cause
from holdfast.core.view import View
from holdfast.core.volumes.use import filling
from holdfast.notify.subjects import SCHEDULER, Subject, SubjectKind
from holdfast.printable import printable
from holdfast.service.instance_names import type_of
from holdfast.service.redact import without_logins

LONGEST = 500


class Level(IntEnum):
    """The severity. Only a failure is told, and only what has no level is well again."""

    PLANNED = 0
    """It is down on purpose."""
    UNSETTLED = 1
    """It has only just started again, or nobody knows."""
    FAILURE = 2
    ACTION_REQUIRED = 3


def alerts(view: FrameworkView) -> dict[Subject, Level]:
    """Return all that is not well; without a master that is all anybody knows.

    What is being uninstalled fails no more.
    """
    services = [each for each in view.services.values() if each.uninstalling is None]
    if services and not view.connected:
        claims = {  # instances are asked directly, so this is known without a master
            Subject(each.service.name, endpoint, SubjectKind.ENDPOINT): Level.ACTION_REQUIRED
            for each in services
            for endpoint in each.leader_alarms()
        }
        return {SCHEDULER: Level.FAILURE, **claims}
    return {subject: level for each in services for subject, level in _levels(each)}


def _levels(view: View) -> Iterator[tuple[Subject, Level]]:
    service = view.service.name
    if view.refused or view.waiting_commands():
        yield Subject(service, "", SubjectKind.DEFINITION), Level.ACTION_REQUIRED
    for endpoint in view.leader_alarms():
        yield Subject(service, endpoint, SubjectKind.ENDPOINT), Level.ACTION_REQUIRED
    for name, serves in view.upkeep.down.items():
        yield Subject(service, name), Level.UNSETTLED if serves else _level(view, name)
    for name in view.starting:
        pod = view.pods.get(name)
        never_served = name not in view.upkeep.down
        if pod is None or (never_served and (not pod.tasks or _is_asked_about(view, name))):
            yield Subject(service, name), _level(view, name)
    for plan, owner in view.backup_failures:
        is_told = view.upkeep.down.get(owner) is False and not _is_backed_up(view, owner)
        level = Level.UNSETTLED if is_told else Level.FAILURE  # its instance is down itself
        yield Subject(service, plan, SubjectKind.BACKUP, owner), level
    for plan, owner in view.backup_faults:
        yield Subject(service, plan, SubjectKind.BACKUP, owner), Level.FAILURE
    for full in filling(view.pods, view.used):
        level = Level.FAILURE if full.surely else Level.UNSETTLED
        yield Subject(service, full.volume.path, SubjectKind.VOLUME, full.pod), level
    for growth in view.growth:
        yield Subject(service, growth.path, SubjectKind.VOLUME, growth.pod), Level.ACTION_REQUIRED


def _is_backed_up(view: View, name: str) -> bool:
    """Return whether the instance is stopped for a backup that is still under way."""
    results = (view.results.get((plan, name)) for plan in view.service.backups)
    return is_stopped_for_backup(view.pods.get(name)) and any(r and r.running for r in results)


def _is_asked_about(view: View, name: str) -> bool:
    decision = view.verdicts.get(name)
    return decision is not None and decision.choice is Choice.ASK


def _level(view: View, name: str) -> Level:
    pod, decision = view.pods.get(name), view.verdicts.get(name)
    held = pod.reservation if pod else None
    closed = held is not None and held.hostname in view.upkeep.cordons
    if name in view.paused or name in view.upkeep.going or closed or _is_backed_up(view, name):
        return Level.PLANNED
    if decision is not None and decision.cause in (FailureCause.DRAINED, FailureCause.SERVICED):
        return Level.PLANNED
    if name in view.failing:
        return Level.ACTION_REQUIRED
    if decision is not None and needs_operator(decision, view.service.pod(type_of(name))):
        return Level.ACTION_REQUIRED
    return Level.FAILURE


def reason(view: FrameworkView, subject: Subject) -> str:
    """Return why that is wrong, for people; empty when nobody knows."""
    if subject == SCHEDULER:
        return "it is not subscribed to a Mesos master: tasks keep running, nothing is repaired"
    of_it = view.services.get(subject.service)
    text = _reason(of_it, subject) if of_it else ""
    return printable(without_logins(text))[:LONGEST]


def _reason(view: View, subject: Subject) -> str:
    name = subject.name
    match subject.kind:
        case SubjectKind.DEFINITION if view.refused:
            return f"it was refused, and the former one stays: {'; '.join(view.refused)}"
        case SubjectKind.DEFINITION:
            return next(iter(view.waiting_commands()), "")
        case SubjectKind.ENDPOINT:
            return view.leader_alarms().get(name, "").removeprefix(f"{subject.label}: ")
        case SubjectKind.VOLUME:
            texts = {
                (each.pod, each.volume.path): f"{each.why}. `holdfast volumes list` shows all"
                for each in filling(view.pods, view.used)
            }
            texts |= {(each.pod, each.path): str(each) for each in view.growth}
            return texts.get((subject.owner, name), "")
        case SubjectKind.BACKUP:
            backup = BackupOf(name, subject.owner)
            return view.backup_failures.get(backup) or view.backup_faults.get(backup, "")
    if name in view.failing:
        return view.failing[name]
    decision, pod = view.verdicts.get(name), view.pods.get(name)
    if decision is not None and decision.cause is not FailureCause.DOWN:
        return decision.reason
    cause = instance_cause(pod) if pod else None
    if cause is not None and not cause.over:
        return f"{cause.task}: {cause.failed}"
    explanation = view.explanations.get(name)
    return explanation.reason if explanation else ""
