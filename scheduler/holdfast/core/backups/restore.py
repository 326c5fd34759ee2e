"""Lets pod instances begin with the data of backups."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups.guardrails import forbidden_restore
from holdfast.core.instances import new_volumes
from holdfast.core.instances.homes import home_of
from holdfast.core.instances.replace import (
    REPLACE,
    begin_with,
    being_restored,
    from_backup,
    replace_pod,
)
from holdfast.core.records.causes import Cause
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, Predecessor
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.tasks.backup_end import backup_end
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import backup_task

UNMARKED = (Trouble.OTHER, Trouble.OUT_OF_MEMORY, Trouble.STOPPED)
"""The ends of a restore after which its volumes may not be known as half restored."""


def keeps_volumes(ledger: Ledger, pod: Pod, source: BackupSource) -> bool:
    """Return whether the instance can take that backup into the volumes that it has: nothing has
    run on them but a restore that has given up, and the next one empties them."""
    if pod.source is None or pod.reservation is None or len(pod.tasks) != 1:
        return False
    if forbidden_restore(ledger, pod.name):
        return False
    (task,) = pod.tasks
    failed = task.state is TaskState.FAILED and task.reached is None
    same_task = task.name == backup_task(source.backup)
    return same_task and failed and backup_end(task).trouble not in UNMARKED


def restore_pod(
    ledger: Ledger,
    pod: Pod,
    source: BackupSource,
    new_id: Callable[[], str],
    now: float,
    reason: Cause | None = None,
) -> str:
    """Have an instance begin anew with the data of a backup. Its former volumes are kept."""
    if pod.replaced is None or not keeps_volumes(ledger, pod, source):
        return begin_with(ledger, pod, source, new_id, now, reason)
    anew = tuple(replace(task, failures=0, not_before=0.0, failed=None) for task in pod.tasks)
    ledger.put_pod(replace(pod, tasks=anew, replaced=replace(pod.replaced, source=source)))
    return being_restored(ledger, pod.name, source)


def restore_all(
    ledger: Ledger,
    pod_type: str,
    sources: Mapping[str, BackupSource],
    new_id: Callable[[], str],
    now: float,
) -> str:
    """Have all instances of a type begin anew: each with its own source, or the first, and the
    others get its data from the first. All former volumes are kept.
    """
    first, count = f"{pod_type}-0", ledger.service.pod(pod_type).count
    reason = from_backup(sources[first])
    warnings = "".join(new_volumes.warnings(ledger, f"{pod_type}-{n}") for n in range(count))
    for index in range(count):
        name = f"{pod_type}-{index}"
        pod = ledger.pods.get(name)
        ledger.changes.look_again(name)  # one without a place may be about to begin; it must wait
        if name in sources:
            assert pod is not None
            restore_pod(ledger, pod, sources[name], new_id, now, reason)
        elif pod is not None:
            _fill_from_first(ledger, pod, reason, new_id, now)
    restored = f"{first} is restored from backup {sources[first].snapshot}, and fills the others"
    if len(sources) == count:
        restored = "Each is restored from its own backup"
    text = f"all instances of {pod_type} are being stopped. {restored}{warnings}"
    if not ledger.service.pod(pod_type).volume_paths:
        return text
    return (
        f"{text}. The former volumes are kept: `holdfast volumes list` shows them, and `holdfast"
        " volumes restore` with one of them returns to them all"
    )


def _fill_from_first(
    ledger: Ledger, pod: Pod, reason: Cause, new_id: Callable[[], str], now: float
) -> None:
    """Have the instance begin with empty volumes, also if it was to get a backup of its own."""
    home = home_of(pod)
    if pod.reservation is not None or pod.volume_ids:
        replace_pod(ledger, pod.name, new_id, now, reason)
        pod = ledger.pods[pod.name]
    if pod.replaced is None:
        return
    if pod.source is not None:  # what prepares empty volumes was spared for it
        pod = replace(pod, hook=REPLACE, spared={})
    assert pod.replaced is not None
    ledger.put_pod(replace(pod, replaced=replace(pod.replaced, source=None, home=home)))


def begin_from(ledger: Ledger, sources: Mapping[str, BackupSource]) -> None:
    """Have instances of a new service begin with data from backups, by name.

    What the deploy plan runs to prepare empty volumes counts as done.
    """
    for name, source in sources.items():
        pod_type, index = type_and_index(name)
        spec = ledger.service.pod(pod_type)
        planned = planned_tasks(ledger.service, pod_type, index)
        spared = {task: ledger.target_id for task in planned if spec.ends(task)}
        ledger.put_pod(Pod(pod_type, index, replaced=Predecessor("", "", source), spared=spared))
