"""Describes the tasks of an instance that is not adopted yet as if they were Holdfast's own.

During an adoption, dcos-commons or Marathon (the *old scheduler*) still runs some instances, and
Holdfast gets no status updates for them. So it derives task records from what their agents report.
Endpoints, the choice of a leader and `max-unavailable` then count those instances like the others.
"""

from dataclasses import replace

from holdfast.core.adoption.labels import Holding
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import InstanceAdoption, Pod
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.records.survey import OldService
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec


def with_observed_tasks(
    ledger: Ledger, pod: Pod, holding: Holding | str, old_service: OldService | str, now: float
) -> InstanceAdoption:
    """Return the instance's adoption record with its old tasks brought up to date.

    `holding` is what the instance's agent has. For it and for `old_service`, a string is the error
    of a request that failed.

    The old tasks cannot be matched with those of svc.yml by name. So one state stands for the
    entire instance, and each long-running task of svc.yml gets a copy of it.
    """
    adoption, spec = pod.adoption, ledger.service.pod(pod.type)
    assert adoption is not None
    if isinstance(holding, str):
        summary = _unreachable_task(adoption, now)
    else:
        summary = _observed_task(adoption, spec, holding, old_service, now)
    names = planned_tasks(ledger.service, pod.type, pod.index)
    tasks = tuple(replace(summary, name=name) for name in names if not spec.ends(name))

    # After an instance was given back, the old scheduler owes it a start. A ready task alone does
    # not prove that start: Marathon may be stopping the task, because its app is scaled down.
    is_meant_to_run = isinstance(old_service, OldService) and (
        old_service.count >= len(old_service.instances)
    )
    has_started = summary.available and is_meant_to_run
    return replace(adoption, tasks=tasks, owed=adoption.owed and bool(tasks) and not has_started)


def _unreachable_task(adoption: InstanceAdoption, now: float) -> Task:
    """Return the state of an instance whose agent gave no usable response."""
    if not adoption.tasks:
        return Task("", "", "", TaskState.UNREACHABLE, since=now)
    previous = adoption.tasks[0]
    return replace(previous, state=TaskState.UNREACHABLE) if previous.live else previous


def _observed_task(
    adoption: InstanceAdoption,
    spec: PodSpec,
    holding: Holding,
    old_service: OldService | str,
    now: float,
) -> Task:
    """Return the state of an instance from the old tasks on its agent. The task has no name."""
    is_ready = sum(task.ready for task in holding.old_tasks) >= max(adoption.servers, 1)
    if isinstance(old_service, OldService):
        instance = old_service.instances.get(adoption.name)
        if instance is not None and not instance.healthy:  # a check of the scheduler itself fails
            is_ready = False

    first = min(holding.old_tasks, key=lambda task: task.id, default=None)
    if first is None:
        task = Task("", "", "", TaskState.KILLED, is_ready, since=now)
    else:
        container_ip = None if spec.uses_host_ports else first.ip
        task = Task("", first.id, "", TaskState.RUNNING, is_ready, since=now, ip=container_ip)

    # A task that has just become ready counts as down until it has stayed so for min-ready-secs.
    # `proving` is the start of that time.
    previous = adoption.tasks[0] if adoption.tasks else None
    if previous is not None and (previous.id, previous.ready) == (task.id, task.ready):
        task = replace(task, since=previous.since, min_ready_since=previous.min_ready_since)
    elif is_ready and (previous is not None or adoption.owed):
        task = replace(task, min_ready_since=now)
    if task.min_ready_since is not None and now >= task.min_ready_since + spec.min_ready_secs:
        task = replace(task, min_ready_since=None)
    return task
