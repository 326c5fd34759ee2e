"""Describes the running backup tasks for the list of a service's long work (`summary.py`).

For each backup in svc.yml, a pod instance has one extra task. Depending on its *mode*, that task
makes a backup, restores one, tests a restore, or checks the backup repository beforehand. The
task's executor reports the current stage and the bytes done. This module turns the last report into
a `WorkItem`, with a line such as "backup nightly of db-0: 1.2 GB of an estimated 4.0 GB".
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.agent.backup.rules.stages import Stage
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.progress.work_item import WorkItem, WorkUnit, format_size
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.progress import ProgressReport
from holdfast.core.view import View
from holdfast.service.model import BackupSpec, backup_task, trial_plan
from holdfast_executor.contract.progress import Progress

STALLED_SECONDS = 60.0
"""After this time without a byte, a transfer is shown as stalled."""

PAUSED_SECONDS = 10.0
"""After this time without a byte, the rate and the remaining time are no longer shown."""

SILENT_SECONDS = 30.0
"""After this time, a report is too old to give a rate. Executors report every 2 s."""

_KIND_AND_TITLE = {
    Mode.BACK_UP: ("backup", "backup {name} of {instance}"),
    Mode.VERIFY: ("test-restore", "test restore of {name} on {instance}"),
    Mode.RESTORE: ("restore", "restore of {instance}"),
    Mode.CHECK_BACKUP: ("repository-check", "check before backup {name} of {instance}"),
    Mode.CHECK_RESTORE: ("repository-check", "check before the restore of {instance}"),
}
"""For each mode, the `kind` of the work item, and the template for the start of its text."""

_STAGE_TEXTS: dict[str, str] = {
    Stage.OPEN: "opening the repository",
    Stage.CHECK: "checking the repository",
    Stage.BEFORE: "preparing the data",
    Stage.FINISH: "finishing",
    Stage.KEEP: "removing old backups",
    Stage.COMMAND: "all data was read, and the commands of svc.yml are finishing",
}
"""The description of each stage that transfers no data."""


def backup_tasks_under_way(view: View) -> Iterator[WorkItem]:
    """Yield an item for each backup task that is running or starting."""
    for task_name, (pod_spec, backup) in view.service.backups.items():
        for index in range(pod_spec.count):
            pod = view.pods.get(f"{pod_spec.type}-{index}")
            if pod is None:
                continue
            task = pod.task(task_name)
            if task is not None and task.live:
                yield _work_item(view, pod, task, backup)


def _work_item(view: View, pod: Pod, task: Task, backup: BackupSpec) -> WorkItem:
    mode = mode_of(pod, task, backup)
    kind, title_template = _KIND_AND_TITLE[mode]
    item = WorkItem(
        kind=kind,
        name=backup.name,
        plan=_plan_name(mode, backup),
        instance=pod.name,
        since=task.launched_at,
        text=f"running for {duration(view.taken_at - task.launched_at)}",
        unit=WorkUnit.BYTES,
    )
    report = view.task_progress.get(task.id)
    if task.stop_cause is not None:
        item = replace(item, text="stopping")
    elif report is not None:
        item = _with_report(item, report, view.taken_at)
    title = title_template.format(name=backup.name, instance=pod.name)
    return replace(item, text=f"{title}: {item.text}")


def _plan_name(mode: Mode, backup: BackupSpec) -> str:
    """Return the name of the plan that shows a task in this mode."""
    if mode in (Mode.RESTORE, Mode.CHECK_RESTORE):
        return RECOVERY
    if mode is Mode.VERIFY:
        return trial_plan(backup.name)
    return backup_task(backup.name)  # a backup's plan has the same name as its task


def _with_report(item: WorkItem, report: ProgressReport, now: float) -> WorkItem:
    """Return the item with the numbers and the text that follow from the executor's last report.

    A stage that transfers data shows bytes. A check of several parts shows parts. Any other stage
    shows only its description. `progress.idle` is the seconds since `done` last changed.
    """
    progress = report.progress
    report_age = now - report.at
    is_outdated = report_age >= SILENT_SECONDS
    if is_outdated:
        progress = progress._replace(rate=None, idle=0.0)

    if progress.stage in (Stage.SAVE, Stage.READ):
        item = _with_byte_counts(item, progress)
    elif progress.stage == Stage.CHECK and progress.total > 1:
        text = f"{_STAGE_TEXTS[Stage.CHECK]}, {progress.done} of {progress.total} parts"
        item = replace(
            item, unit=WorkUnit.STEPS, done=progress.done, total=progress.total, text=text
        )
    elif progress.stage in _STAGE_TEXTS:
        text = _STAGE_TEXTS[progress.stage]
        if progress.idle >= PAUSED_SECONDS:
            text += f" for {duration(progress.idle)}"
        item = replace(item, done=progress.done, text=text)

    if is_outdated:
        text = f"{item.text}; no report from its agent for {duration(report_age)}"
        return replace(item, text=text)
    return item


def _with_byte_counts(item: WorkItem, progress: Progress) -> WorkItem:
    """Return the item for a stage that saves or reads data, with its size, rate and time left."""
    done = progress.done
    # While a backup is saved, its reported total is only the size of the previous backup.
    is_estimate = progress.stage == Stage.SAVE
    # A reported total of 0 means unknown. A total that has been exceeded is of no use either.
    total = progress.total if progress.total >= max(done, 1) else None
    if total is None:
        phrases = [format_size(done) + (", more than the last backup" if progress.total else "")]
    elif is_estimate:
        phrases = [f"{format_size(done)} of an estimated {format_size(total)}"]
    else:
        phrases = [f"{format_size(done)} of {format_size(total)}"]

    rate = None
    seconds_left = None
    if progress.rate and progress.idle < PAUSED_SECONDS:
        rate = progress.rate
        phrases.append(f"{format_size(rate)}/s")
        if total is not None and total > done:
            seconds_left = (total - done) / rate
    if seconds_left:
        phrases.append(f"about {duration(seconds_left)} left")
    stalled_seconds = None
    if progress.idle >= STALLED_SECONDS:
        stalled_seconds = progress.idle
        phrases.append(f"no data has moved for {duration(stalled_seconds)}")
    return replace(
        item,
        done=done,
        total=total,
        estimated=is_estimate and total is not None,
        rate=rate,
        seconds_left=seconds_left,
        stalled_seconds=stalled_seconds,
        text=", ".join(phrases),
    )
