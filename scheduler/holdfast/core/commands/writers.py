"""Requires and stores an operator's confirmation that unreachable tasks have stopped.

An external (Docker or CSI) volume can be mounted on any host. If its task is unreachable, the task
may still run and write to the volume; such a task is a *writer*. A new task on another host would
be a second writer, and could destroy the data. So the pod instance does not start again until Mesos
reports the end of the old task, or an operator confirms it.

`instances.py` calls this module for `pod restart`, `pod replace` and `recover`.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.records.external_writers import (
    PossibleWriter,
    blocked_start_message,
    writer_hosts,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod


def require_confirmation(
    ledger: Ledger,
    instance: str,
    writers: Sequence[PossibleWriter],
    confirmed_instances: Collection[str],
) -> None:
    """Refuse to replace an instance that has writers, unless the operator has confirmed their end.

    `confirmed_instances` are the instances that the command names as stopped. Raises Conflict.
    """
    if writers and instance not in confirmed_instances:
        raise Conflict(
            f"{instance} was not replaced: {blocked_start_message(ledger, instance, writers)}"
            " (over HTTP:"
            f" ?stopped={instance}). Nothing was changed",
        )


def confirm_stopped(ledger: Ledger, instance: str, writers: Sequence[PossibleWriter]) -> str:
    """Store in the tasks' records that these writers have stopped, and return the reply."""
    for writer in writers:
        # `writer.retired` is None if the tasks are in the instance's current record.
        if writer.retired is None:
            ledger.put_pod(_with_tasks_confirmed(ledger.pods[writer.pod], writer))
        else:
            # The instance has left that agent. Its old record is kept as a *retired* reservation.
            retired = ledger.retired[writer.retired]
            old_pod = _with_tasks_confirmed(retired.former_record, writer)
            ledger.put_retired(replace(retired, former_record=old_pod))
    hosts = writer_hosts(writers)
    return (
        f"{instance} no longer waits for the tasks on {hosts}: you confirmed that they have stopped"
    )


def _with_tasks_confirmed(pod: Pod, writer: PossibleWriter) -> Pod:
    """Return the pod's record with the writer's tasks marked as stopped."""
    tasks = tuple(
        replace(task, confirmed_stopped=True) if task.id in writer.tasks else task
        for task in pod.tasks
    )
    return replace(pod, tasks=tasks)
