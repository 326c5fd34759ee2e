"""Changes the records of pod instances so that they start with the data of backups.

The functions here only write to the ledger (the service's records in memory). The plans then stop
the instances, create new volumes, and launch the task that restores the backup. The previous
volumes are kept, so that the operator can return to them. The callers have checked the restore.

A `BackupSource` names the backup that an instance gets. A restore is stored like a replacement:
`Pod.predecessor` describes the instance as it was before. For a restore, the predecessor also has
the backup in `source`, and `Pod.restore_source` returns that.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups.guardrails import forbidden_restore
from holdfast.core.instances import new_volumes
from holdfast.core.instances.homes import home_of
from holdfast.core.instances.replace import (
    REPLACE_HOOK,
    begin_restore,
    describe_restore,
    replace_pod,
    restore_cause,
)
from holdfast.core.records.causes import Cause
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, Predecessor
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.tasks.backup_end import backup_end
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import backup_task

_FAILURES_WITHOUT_MARK = (FailureCode.OTHER, FailureCode.OUT_OF_MEMORY, FailureCode.STOPPED)
"""The failure codes of a restore after which its volumes may lack the mark "half restored"."""


def can_reuse_volumes(ledger: Ledger, pod: Pod, source: BackupSource) -> bool:
    """Return whether the backup can be restored into the instance's current volumes.

    This is the case if only a failed restore has run on the volumes, and has marked them as half
    restored. The next restore empties such volumes.

    The restoring task writes that mark into the volumes, and it stays until a restore succeeds. So
    the conditions are: a restore is under way, the policy allows one here, the restoring task is
    the only task that ever ran, and it has failed in a way that leaves the mark.
    """
    if pod.restore_source is None or pod.reservation is None or len(pod.tasks) != 1:
        return False
    if forbidden_restore(ledger, pod.name):
        return False
    (task,) = pod.tasks
    if task.name != backup_task(source.backup):
        return False
    has_only_failed = task.state is TaskState.FAILED and task.goal_reached_under is None
    return has_only_failed and backup_end(task).failure_code not in _FAILURES_WITHOUT_MARK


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
    if pod.predecessor is None or not can_reuse_volumes(ledger, pod, source):
        return begin_restore(ledger, pod, source, new_id, now, reason)  # with new volumes
    # Keep the volumes of the failed restore. Only name the other backup, and forget the failures.
    tasks = tuple(
        replace(task, failure_count=0, backoff_ends_at=0.0, last_failure=None) for task in pod.tasks
    )
    ledger.put_pod(replace(pod, tasks=tasks, predecessor=replace(pod.predecessor, source=source)))
    return describe_restore(ledger, pod.name, source)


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
    reason = restore_cause(sources[first])
    warnings = "".join(new_volumes.warnings_suffix(ledger, name) for name in names)
    for name in names:
        pod = ledger.pods.get(name)
        # An instance without a reservation may be about to launch. Marking it as changed makes the
        # plans decide on it again, so that it waits for the restore.
        ledger.changes.mark_changed(name)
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
    if pod.predecessor is None:
        return
    if pod.restore_source is not None:
        # The earlier restore skipped the tasks that prepare empty volumes. They must run after all.
        pod = replace(pod, pending_hook=REPLACE_HOOK, tasks_counted_as_done={})
    assert pod.predecessor is not None
    ledger.put_pod(replace(pod, predecessor=replace(pod.predecessor, source=None, home=home)))


def begin_from_backups(ledger: Ledger, sources: Mapping[str, BackupSource]) -> None:
    """Create the records of a new service's instances that begin with backups (by instance).

    The deploy plan's one-time tasks, which prepare empty volumes, count as done.
    """
    for name, source in sources.items():
        pod_type, index = type_and_index(name)
        spec = ledger.service.pod(pod_type)
        deploy_tasks = planned_tasks(ledger.service, pod_type, index)
        # `ends` is true for a task that ends by itself. It counts as done under the current
        # definition.
        skipped_tasks = {task: ledger.target_id for task in deploy_tasks if spec.ends(task)}
        # A new instance has no predecessor. This empty one only carries the backup.
        predecessor = Predecessor("", "", source)
        ledger.put_pod(
            Pod(pod_type, index, predecessor=predecessor, tasks_counted_as_done=skipped_tasks)
        )
