"""Labels the volumes of a restore, and repeats a restore that an executor finds unfinished.

A restore fills the new volumes of a pod instance from a backup. Until it is complete, each volume
contains a *mark*: a piece of JSON that names the backup. The executor starts no server on a marked
volume, and reports the mark instead. So a half-restored volume is noticed even if the scheduler's
records (the *ledger*) were lost or are outdated.

Tasks can write to their volumes, so a mark cannot be trusted. If it is not safe to restore the
backup that a mark names, the instance waits for an operator. Its record then names the placeholder
`UNKNOWN_BACKUP` as the backup to restore, for which no restore is launched.
"""

from dataclasses import replace

from holdfast.core.instances.homes import retired_before_restore
from holdfast.core.instances.replace import begin_restore
from holdfast.core.records.half_restored import (
    REPLACES_LABEL,
    RESTORE_LABEL,
    UNKNOWN_BACKUP,
    is_half_restored,
    restore_label_of,
    source_from_text,
    source_to_text,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, Predecessor
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec, backup_task

MAX_LABELLED_INSTANCES = 50
"""If more instances are restored together, each label names only the instance's own volume."""


def restore_labels(ledger: Ledger, name: str) -> dict[str, str]:
    """Return the Mesos labels for new volumes of the instance; none unless it is being restored.

    One label names the backup. A second label names one former volume of each instance that is
    restored together with this instance. The labels survive a loss of the records.
    """
    pod = ledger.pods.get(name)
    # `restore_source` is the backup that is being restored. Its `snapshot` is the backup's id.
    if pod is None or pod.restore_source is None or not pod.restore_source.snapshot:
        return {}
    labels = {RESTORE_LABEL: source_to_text(pod.restore_source, ledger.service.name, name)}
    # A retired reservation is one that an instance has left, and that is kept with its volumes.
    former = retired_before_restore(ledger.retired.values(), ledger.destroy_intents, name)
    if former is None:
        return labels
    # Reservations that were retired by the same restore have the same `group`.
    group = [retired for retired in ledger.retired.values() if retired.group == former.group]
    if len(group) > MAX_LABELLED_INSTANCES:
        group = [former]
    volume_ids = [
        retired.reservation.volumes[0].id for retired in group if retired.reservation.volumes
    ]
    labels[REPLACES_LABEL] = ",".join(sorted(volume_ids))
    return labels


def restore_again(ledger: Ledger, name: str, mark: str, now: float) -> str | None:
    """Repeat the restore of an instance whose executor has refused a task because of `mark`.

    Return a line for the log, or None if nothing was changed. No running task is stopped because of
    a mark.

    There are three outcomes:

    1. The backup in the mark cannot be trusted: the instance waits for an operator.
    2. The records say that a server has run on the volumes, so they may have more data than a part
       of the backup: the volumes are kept, and the backup goes into new volumes.
    3. Otherwise the restore begins again on the same volumes.
    """
    pod = ledger.pods[name]
    reservation = pod.reservation
    has_running_task = any(task.state is TaskState.RUNNING for task in pod.tasks)
    if reservation is None or has_running_task:
        return None
    if is_half_restored(pod):  # the records know of the restore already
        return None
    if ledger.position_if_wanted(name) is None:  # svc.yml no longer asks for the instance
        return None

    spec = ledger.service.pod(pod.type)
    source = _backup_to_restore(ledger, pod, mark)
    # A server is a task that does not end by itself. It reaches its goal by running.
    server_has_run = any(task.goal_reached_under and not spec.ends(task.name) for task in pod.tasks)
    # An instance counts as being restored while its `predecessor` has a `source`.
    predecessor = pod.predecessor or Predecessor(reservation.ip, reservation.hostname)
    pod = replace(_with_tasks_reset(pod, spec), predecessor=replace(predecessor, source=source))
    ledger.put_pod(pod)

    finding = f"a volume of {name} is half restored"
    if source == UNKNOWN_BACKUP:
        return f"{finding}. It waits for an operator: see `holdfast explain`"
    if server_has_run:
        # `begin_restore` stores this record with the kept volumes. If it named the real backup, the
        # volumes would look like a mere part of that backup, and operators would be advised to
        # destroy them. So it names the placeholder.
        pod = replace(pod, predecessor=replace(predecessor, source=UNKNOWN_BACKUP))
        restore_message = begin_restore(ledger, pod, source, lambda: reservation.resource_id, now)
        return f"{finding}. {restore_message}"
    return f"{finding}. The restore from backup {source.snapshot} begins again"


def _with_tasks_reset(pod: Pod, spec: PodSpec) -> Pod:
    """Return the record in which the backup tasks and the servers have yet to reach their goals."""
    reset_names = {task.name for task in spec.tasks if task.backup or not spec.ends(task.name)}
    tasks = []
    for task in pod.tasks:
        if task.name in reset_names:
            task = replace(
                task,
                goal_reached_under=None,
                plan_run="",
                failure_count=0,
                backoff_ends_at=0.0,
                last_failure=None,
            )
        tasks.append(task)
    # Some tasks count as done without a launch. The reset tasks must not.
    counted_as_done = {
        name: config_id
        for name, config_id in pod.tasks_counted_as_done.items()
        if name not in reset_names
    }
    return replace(pod, tasks=tuple(tasks), tasks_counted_as_done=counted_as_done)


def _backup_to_restore(ledger: Ledger, pod: Pod, mark: str) -> BackupSource:
    """Return the backup that the mark names, or `UNKNOWN_BACKUP` if an operator must decide."""
    service = ledger.service
    source = source_from_text(mark, service.name, pod.name)
    if source is None or backup_task(source.backup) not in service.backups:
        return UNKNOWN_BACKUP
    # `source.service` is set if the backup is of another service. A task must not get such data by
    # forging a mark. Only the scheduler writes the label of a volume, so that label must name the
    # same service as the mark.
    labelled_source = source_from_text(restore_label_of(pod), service.name, pod.name)
    if source.service and (labelled_source is None or labelled_source.service != source.service):
        return UNKNOWN_BACKUP
    # Some backups go into one instance, from which the others copy the data. While others run,
    # such a restore would found a second cluster beside them.
    spec = service.pod(pod.type)
    if source.fills_others(spec) and _has_running_peer(ledger, pod, spec):
        return UNKNOWN_BACKUP
    return source


def _has_running_peer(ledger: Ledger, pod: Pod, spec: PodSpec) -> bool:
    for index in range(spec.count):
        peer = ledger.pods.get(f"{pod.type}-{index}")
        if index != pod.index and peer is not None and any(task.running for task in peer.tasks):
            return True
    return False
