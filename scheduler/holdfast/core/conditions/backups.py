"""Conditions of backups, their test restores and their repositories."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import INFO, WARNING, Code, Severity
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.instances import is_stopped_for_running_backup
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.transfers import transfers
from holdfast.core.records.backups import Finding, FindingKind
from holdfast.core.records.runs import ResultCode, Run
from holdfast.core.view import View
from holdfast.service.model import backup_task, trial_plan

UNCHECKED_SECONDS = 3600.0
"""The scheduler looks at the repositories every ten minutes."""

STALLED_SECONDS = 600.0
"""A backup or restore that has moved no byte for so long needs attention."""

_RUNS, _LIST = "holdfast backup runs", "holdfast backup list"

_RULES = {
    FindingKind.FAILED: (Code.BACKUP_FAILED, _RUNS),
    FindingKind.LONG_STOP: (Code.BACKUP_STOP_LONG, "holdfast plan stop {plan}"),
    FindingKind.LATE: (Code.BACKUP_LATE, "holdfast plan show {plan}"),
    FindingKind.NO_REPOSITORY: (Code.BACKUP_IMPOSSIBLE, ""),
    FindingKind.TRIAL_FAILED: (Code.TEST_RESTORE_FAILED, "holdfast backup verify"),
    FindingKind.TRIAL_LATE: (Code.TEST_RESTORE_LATE, "holdfast plan show {plan}"),
    FindingKind.AT_RISK: (Code.REPOSITORY_FAILS, _LIST),
    FindingKind.SUSPENDED: (Code.BACKUP_SUSPENDED, "holdfast plan resume {plan}"),
    FindingKind.CAVEAT: (Code.BACKUP_DOUBTFUL, _RUNS),
    FindingKind.NOT_RESTORED: (Code.NOT_RESTORED, _LIST),
    FindingKind.OTHER_REPOSITORY: (Code.REPOSITORY_FAILS, _LIST),
    FindingKind.SETTINGS: (Code.REPOSITORY_SETTINGS, _LIST),
    FindingKind.FILLING: (Code.REPOSITORY_FILLING, _LIST),
}
"""The code and the command for each finding; the others are only notes."""


def of_backups(view: View) -> Iterator[Condition]:
    """Yield the backups that nobody should rely on, and what is not known of them."""
    for finding in view.findings:
        if (rule := _RULES.get(finding.kind)) is not None:
            code, command = rule
            yield affecting(
                view,
                _failed(view, finding.of.plan) if code is Code.BACKUP_FAILED else code,
                _subject(finding),
                finding.since,
                finding.text,
                finding.command or command.format(plan=finding.of.plan),
                _severity(view, finding),
            )
    yield from _untold(view)
    yield from _stalled(view)
    checked = view.repositories_checked
    if checked is not None:
        yield from _unchecked(view, checked)


def _failed(view: View, plan: str) -> Code:
    """Return the code for a failure that says nothing against an existing backup."""
    return Code.BACKUP_FAILED if plan in view.service.backups else Code.TEST_RESTORE_BLOCKED


def _stalled(view: View) -> Iterator[Condition]:
    for each in transfers(view) if view.progress else ():
        if each.instance and each.stalled and each.stalled >= STALLED_SECONDS:
            subject = Subject(About.BACKUP, each.plan, each.instance)
            command = f"holdfast logs {each.instance} {backup_task(each.name)}"
            since = max(each.since, view.at - each.stalled)
            yield affecting(view, Code.TRANSFER_STALLED, subject, since, each.text, command)


def _unchecked(view: View, checked: float) -> Iterator[Condition]:
    since = checked or view.begun
    is_old = view.at - since >= UNCHECKED_SECONDS
    if checked and not is_old:
        return
    when = f"for {duration(view.at - since)}. Its log may tell why" if is_old else "yet"
    for name in sorted({backup.repository for _, backup in view.service.backups.values()}):
        text = f"the scheduler has not looked at repository {name} {when}"
        subject, severity = Subject(About.REPOSITORY, name), None if is_old else INFO
        yield condition(Code.REPOSITORY_UNCHECKED, subject, since, text, _LIST, severity)


def _subject(finding: Finding) -> Subject:
    plan, owner = finding.of
    return Subject(About.BACKUP, plan, owner) if plan else Subject(About.REPOSITORY, owner)


def _severity(view: View, finding: Finding) -> Severity | None:
    """A failure is less urgent if an operator has stopped its plan, or its instance is down."""
    plan, owner = finding.of
    if finding.kind not in (FindingKind.FAILED, FindingKind.TRIAL_FAILED):
        return None
    is_down = view.upkeep.down.get(owner) is False
    if (
        finding.kind is FindingKind.FAILED
        and is_down
        and not is_stopped_for_running_backup(view, owner)
    ):
        return INFO
    return WARNING if any(each.name == plan and each.interrupted for each in view.plans) else None


def _untold(view: View) -> Iterator[Condition]:
    """Yield the runs that have failed although no try has, as when all instances were down."""
    told = {
        each.of.plan
        for each in view.findings
        if each.kind in (FindingKind.FAILED, FindingKind.TRIAL_FAILED)
    }
    owners = {plan: pod.type for plan, (pod, _) in view.service.backups.items()}
    owners |= {trial_plan(backup.name): pod.type for pod, backup in view.service.backups.values()}
    for plan in view.plans if owners else ():
        if plan.errors and plan.name in owners and plan.name not in told and not plan.interrupted:
            latest = view.runs[plan.name].latest if plan.name in view.runs else None
            since = (latest.ended or latest.began) if latest else view.begun
            subject = Subject(About.BACKUP, plan.name, owners[plan.name])
            text = f"{plan.name} has failed: {plan.errors[0]}"
            severity = None
            if latest is not None and _was_cancelled(view, plan.name, latest):
                text, severity = f"{plan.name} is incomplete: {plan.errors[0]}", INFO
            yield condition(_failed(view, plan.name), subject, since, text, _RUNS, severity)


def _was_cancelled(view: View, plan: str, run: Run) -> bool:
    """Return whether the run lacks only what was stopped on request."""
    known = (each for (of, name), each in view.results.items() if of == plan and run.covers(name))
    lacking = {run.result(each).code for each in known} - {ResultCode.LEFT}
    return {code for code in lacking if not code.is_good} == {ResultCode.CANCELLED}
