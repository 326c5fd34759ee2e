"""Removes the failure that a drill has caused from a task's failure history.

A *drill* causes a fault on purpose, for example by killing a task. The scheduler counts that like
any other failure. After a few drills the pod instance would count as unstable, and its restart
backoff would grow.

So the drill saves the failure history of its targets before the fault, and restores the history
when the tasks run again. Only one failure is forgiven: a task that has failed twice has a real
problem, and keeps both failures.
"""

from dataclasses import replace

from holdfast.core.drills.context import DrillContext
from holdfast.core.records.drills import FailuresBeforeDrill
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task


def failure_histories(context: DrillContext) -> tuple[FailuresBeforeDrill, ...]:
    """Return the current failure history of each live task of the instances that the drill hits."""
    histories = []
    for name in context.run.instances:
        for task in context.ledger.pods[name].tasks:
            if task.live:
                histories.append(
                    FailuresBeforeDrill(
                        name, task.name, task.id, task.failure_count, task.last_failure
                    )
                )
    return tuple(histories)


def forgive_drill_failures(context: DrillContext) -> None:
    """Restore the saved history of each task that runs again after exactly one failure.

    `run.before` holds the saved histories. An entry is removed when its task runs again under a new
    id, so repeated calls forgive nothing twice.
    """
    still_pending = []
    for saved in context.run.before:
        pod = context.ledger.pods.get(saved.instance)
        task = pod.task(saved.task) if pod else None
        if pod is None or task is None:
            still_pending.append(saved)
            continue
        runs_again = task.id != saved.task_id and task.running
        if not runs_again:
            still_pending.append(saved)
        elif _has_failed_once_since(task, saved):
            _restore_history(context, pod, task, saved)
    if len(still_pending) != len(context.run.before):
        context.update_run(before=tuple(still_pending))


def _has_failed_once_since(task: Task, saved: FailuresBeforeDrill) -> bool:
    """Return whether the task has had one failure, and no more, since its history was saved.

    A task has two counters, and neither may have grown by more than 1. `failure_count` sets the
    restart backoff, and was saved as `saved.failures`. `last_failure.times` counts the recent
    failures, and `last_failure` was saved as `saved.failed`.
    """
    if task.last_failure is None or task.last_failure == saved.failed:
        return False
    times_before = saved.failed.times if saved.failed else 0
    return task.failure_count <= saved.failures + 1 and task.last_failure.times <= times_before + 1


def _restore_history(
    context: DrillContext, pod: Pod, task: Task, saved: FailuresBeforeDrill
) -> None:
    forgiven = replace(
        task, failure_count=max(task.failure_count - 1, 0), last_failure=saved.failed
    )
    tasks = tuple(forgiven if other.name == task.name else other for other in pod.tasks)
    context.ledger.put_pod(replace(pod, tasks=tasks))
    # The service's next step stores the changed record.
    context.services_to_step.add(context.service_name)
