"""Describes the tasks that back up, restore or check, from the reports of their executors."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.agent.backup.rules.stages import Stage
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.progress.item import Unit, WorkItem, size
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.turns import mode_of
from holdfast.core.tasks.progress import Report
from holdfast.core.view import View
from holdfast.service.model import BackupSpec, backup_task, trial_plan
from holdfast_executor.contract.progress import Progress

STALLED_SECONDS = 60.0
"""Bytes that have not moved for so long are worth a remark."""

PAUSED_SECONDS = 10.0
"""After so long without a byte, the rate says nothing about the time left."""

SILENT_SECONDS = 30.0
"""Executors report every 2 s. An older report tells no rate."""

_KINDS = {
    Mode.BACK_UP: ("backup", "backup {name} of {instance}"),
    Mode.VERIFY: ("test-restore", "test restore of {name} on {instance}"),
    Mode.RESTORE: ("restore", "restore of {instance}"),
    Mode.CHECK_BACKUP: ("repository-check", "check before backup {name} of {instance}"),
    Mode.CHECK_RESTORE: ("repository-check", "check before the restore of {instance}"),
}

_DOING: dict[str, str] = {
    Stage.OPEN: "opening the repository",
    Stage.CHECK: "checking the repository",
    Stage.BEFORE: "preparing the data",
    Stage.FINISH: "finishing",
    Stage.KEEP: "removing old backups",
    Stage.COMMAND: "all data was read, and the commands of svc.yml are finishing",
}


def transfers(view: View) -> Iterator[WorkItem]:
    """Yield an item for each live task of a backup."""
    for task_name, (spec, backup) in view.service.backups.items():
        for index in range(spec.count):
            pod = view.pods.get(f"{spec.type}-{index}")
            task = pod.task(task_name) if pod is not None else None
            if pod is not None and task is not None and task.live:
                yield _item(view, pod, task, backup)


def _item(view: View, pod: Pod, task: Task, backup: BackupSpec) -> WorkItem:
    mode = mode_of(pod, task, backup)
    kind, title = _KINDS[mode]
    plan = trial_plan(backup.name) if mode is Mode.VERIFY else backup_task(backup.name)
    if mode in (Mode.RESTORE, Mode.CHECK_RESTORE):
        plan = RECOVERY
    running = f"running for {duration(view.at - task.launched)}"
    item = WorkItem(kind, backup.name, plan, pod.name, task.launched, running, Unit.BYTES)
    report = view.progress.get(task.id)
    if task.stopping is not None:
        item = replace(item, text="stopping")
    elif report is not None:
        item = _reported(item, report, view.at)
    return replace(item, text=f"{title.format(name=backup.name, instance=pod.name)}: {item.text}")


def _reported(item: WorkItem, report: Report, now: float) -> WorkItem:
    progress, silent = report.progress, now - report.at
    if silent >= SILENT_SECONDS:
        progress = progress._replace(rate=None, idle=0.0)
    if progress.stage in (Stage.SAVE, Stage.READ):
        item = _in_bytes(item, progress)
    elif progress.stage == Stage.CHECK and progress.total > 1:
        text = f"{_DOING[Stage.CHECK]}, {progress.done} of {progress.total} parts"
        item = replace(item, unit=Unit.STEPS, done=progress.done, total=progress.total, text=text)
    elif progress.stage in _DOING:
        lasts = f" for {duration(progress.idle)}" if progress.idle >= PAUSED_SECONDS else ""
        item = replace(item, done=progress.done, text=_DOING[progress.stage] + lasts)
    if silent >= SILENT_SECONDS:
        return replace(item, text=f"{item.text}; no report from its agent for {duration(silent)}")
    return item


def _in_bytes(item: WorkItem, progress: Progress) -> WorkItem:
    """The total of a backup is the length of the last one, and no total once it is passed."""
    done, estimated = progress.done, progress.stage == Stage.SAVE
    total = progress.total if progress.total >= max(done, 1) else None
    if total is None:
        parts = [size(done) + (", more than the last backup" if progress.total else "")]
    elif estimated:
        parts = [f"{size(done)} of an estimated {size(total)}"]
    else:
        parts = [f"{size(done)} of {size(total)}"]
    rate = progress.rate if progress.rate and progress.idle < PAUSED_SECONDS else None
    left = (total - done) / rate if rate and total and total > done else None
    stalled = progress.idle if progress.idle >= STALLED_SECONDS else None
    if rate:
        parts.append(f"{size(rate)}/s")
    if left:
        parts.append(f"about {duration(left)} left")
    if stalled:
        parts.append(f"no data has moved for {duration(stalled)}")
    return replace(
        item,
        done=done,
        total=total,
        estimated=estimated and total is not None,
        rate=rate,
        seconds_left=left,
        stalled=stalled,
        text=", ".join(parts),
    )
