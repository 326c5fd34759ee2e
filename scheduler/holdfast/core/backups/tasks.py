"""Finds, resets and kills a task that is launched on demand, such as the task of a backup.

These functions only change the task's record in the ledger (the service's records in memory).
Other parts of the core then send the launch or the kill to Mesos. `name` is always the name of a
pod instance, such as `db-0`.
"""

from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.task_records import Task

KILL_SECONDS = 10.0
"""This long after its grace period, a killed task no longer keeps the server from starting."""


def task_of(ledger: Ledger, name: str, task_name: str) -> Task | None:
    """Return the record of the task's last launch in the instance, or None if there is none."""
    pod = ledger.pods.get(name)
    return pod.task(task_name) if pod is not None else None


def clear_backoff(ledger: Ledger, name: str, task_name: str) -> None:
    """Clear the failure count and the backoff of an ended task, so that it can start at once.

    The code that asks for the task's launches has its own rules for retries.
    """
    task = task_of(ledger, name, task_name)
    if task is not None and task.dead and (task.failure_count or task.backoff_ends_at):
        ledger.put_pod(
            ledger.pods[name].with_task(replace(task, failure_count=0, backoff_ends_at=0.0))
        )


def request_kill(ledger: Ledger, name: str, task_name: str, reason: str, now: float) -> None:
    """Have the task killed, unless it has ended."""
    task = task_of(ledger, name, task_name)
    if task is None or task.dead:
        return
    pod = ledger.pods[name]
    specs = ledger.spec_of(pod).tasks
    grace_seconds = next((spec.kill_grace_period for spec in specs if spec.name == task_name), 0)
    stopping_task = replace(
        task,
        # The core kills each task that has a `stop_cause`.
        stop_cause=task.stop_cause or Cause(CauseCode.PLAN_STOPPED, reason),
        # A ready task is killed only after `shutdown-delay`, which lets clients leave. This task
        # has no clients, so skip that delay.
        ready=False,
        # A server that was stopped for this task waits for the task's end, but only until this
        # time.
        backoff_ends_at=now + grace_seconds + KILL_SECONDS,
    )
    ledger.put_pod(pod.with_task(stopping_task))
