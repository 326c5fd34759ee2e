"""Changes the records of pod instances so that they start with the data of backups.

The functions here only write to the ledger (the service's records in memory). The plans then stop
the instances, create new volumes, and launch the task that restores the backup. The previous
volumes are kept, so that the operator can return to them. The callers have checked the restore.

A `BackupSource` names the backup that an instance gets. It is stored in `Pod.replaced`, the
description of the instance's predecessor, and `Pod.source` returns it.
"""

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

_FAILURES_WITHOUT_MARK = (Trouble.OTHER, Trouble.OUT_OF_MEMORY, Trouble.STOPPED)
"""The failure codes of a restore after which its volumes may lack the mark "half restored"."""


def keeps_volumes(ledger: Ledger, pod: Pod, source: BackupSource) -> bool:
    """Return whether the backup can be restored into the instance's current volumes.

    This is the case if only a failed restore has run on the volumes, and has marked them as half
    restored. The next restore empties such volumes.
    """
    if pod.source is None or pod.reservation is None or len(pod.tasks) != 1:
        return False
    if forbidden_restore(ledger, pod.name):
        return False
    (task,) = pod.tasks
    if task.name != backup_task(source.backup):
        return False
    has_only_failed = task.state is TaskState.FAILED and task.reached is None
    return has_only_failed and backup_end(task).trouble not in _FAILURES_WITHOUT_MARK


def restore_pod(
    ledger: Ledger,
    pod: Pod,
    source: BackupSource,
    new_id: Callable[[], str],
    now: float,
    reason: Cause | None = None,
) -> str:
    """Have one instance start again with the data of a backup. Return the reply to the operator.

    `reason` is the cause that is stored with the previous volumes, if not the default one.
    """
    if pod.replaced is None or not keeps_volumes(ledger, pod, source):
        return begin_with(ledger, pod, source, new_id, now, reason)  # with new volumes
    # Keep the volumes of the failed restore. Only name the other backup, and forget the failures.
    tasks = tuple(replace(task, failures=0, not_before=0.0, failed=None) for task in pod.tasks)
    ledger.put_pod(replace(pod, tasks=tasks, replaced=replace(pod.replaced, source=source)))
    return being_restored(ledger, pod.name, source)


def restore_all(
    ledger: Ledger,
    pod_type: str,
    sources: Mapping[str, BackupSource],
    new_id: Callable[[], str],
    now: float,
) -> str:
    """Have all instances of a pod type start again from backups. Return the reply to the operator.

    `sources` has a backup for each instance, or only for the first instance. In the latter case
    the other instances start empty, and copy the data from the first.
    """
    count = ledger.service.pod(pod_type).count
    names = [f"{pod_type}-{index}" for index in range(count)]
    first = f"{pod_type}-0"
    reason = from_backup(sources[first])
    warnings = "".join(new_volumes.warnings(ledger, name) for name in names)
    for name in names:
        pod = ledger.pods.get(name)
        # An instance without a reservation may be about to launch. The plans must make it wait.
        ledger.changes.look_again(name)
        if name in sources:
            assert pod is not None
            restore_pod(ledger, pod, sources[name], new_id, now, reason)
        elif pod is not None:
            _restart_empty(ledger, pod, reason, new_id, now)

    if len(sources) == count:
        method = "Each is restored from its own backup"
    else:
        method = f"{first} is restored from backup {sources[first].snapshot}, and fills the others"
    reply = f"all instances of {pod_type} are being stopped. {method}{warnings}"
    if not ledger.service.pod(pod_type).volume_paths:
        return reply
    return (
        f"{reply}. The former volumes are kept: `holdfast volumes list` shows them, and `holdfast"
        " volumes restore` with one of them returns to them all"
    )


def _restart_empty(
    ledger: Ledger, pod: Pod, reason: Cause, new_id: Callable[[], str], now: float
) -> None:
    """Have the instance start with empty volumes, even if an earlier restore gave it a backup."""
    home = home_of(pod)  # the host and address at which the instance served last
    if pod.reservation is not None or pod.volume_ids:
        replace_pod(ledger, pod.name, new_id, now, reason)
        pod = ledger.pods[pod.name]
    if pod.replaced is None:
        return
    if pod.source is not None:
        # The earlier restore skipped the tasks that prepare empty volumes. They must run after all.
        pod = replace(pod, hook=REPLACE, spared={})
    assert pod.replaced is not None
    ledger.put_pod(replace(pod, replaced=replace(pod.replaced, source=None, home=home)))


def begin_from(ledger: Ledger, sources: Mapping[str, BackupSource]) -> None:
    """Create the records of a new service's instances that begin with backups (by instance).

    The deploy plan's one-time tasks, which prepare empty volumes, count as done (`spared`).
    """
    for name, source in sources.items():
        pod_type, index = type_and_index(name)
        spec = ledger.service.pod(pod_type)
        deploy_tasks = planned_tasks(ledger.service, pod_type, index)
        skipped_tasks = {task: ledger.target_id for task in deploy_tasks if spec.ends(task)}
        # A new instance has no predecessor. This empty one only carries the backup.
        predecessor = Predecessor("", "", source)
        ledger.put_pod(Pod(pod_type, index, replaced=predecessor, spared=skipped_tasks))
