"""Prepares the task of a backup for a turn, and ends it."""

from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Task

KILL_SECONDS = 10.0
"""So long after its grace period a killed task no longer keeps the server from starting."""


def task_of(ledger: Ledger, name: str, task: str) -> Task | None:
    """Return the last launch of that task in the instance."""
    pod = ledger.pods.get(name)
    return pod.task(task) if pod is not None else None


def forgive(ledger: Ledger, name: str, task_name: str) -> None:
    """Let the task start without a pause: whoever gives it a turn decides on retries."""
    task = task_of(ledger, name, task_name)
    if task is not None and task.dead and (task.failures or task.not_before):
        ledger.put_pod(ledger.pods[name].with_task(replace(task, failures=0, not_before=0.0)))


def end_task(ledger: Ledger, name: str, task_name: str, why: str, now: float) -> None:
    """Have the task killed, if it may run. Its `not_before` is when nobody waits for that any more.

    Clients do not use it, so it is not ready, and `shutdown-delay` does not apply.
    """
    task = task_of(ledger, name, task_name)
    if task is None or task.dead:
        return
    pod = ledger.pods[name]
    specs = ledger.spec_of(pod).tasks
    grace = next((spec.kill_grace_period for spec in specs if spec.name == task_name), 0)
    stopping = task.stopping or Cause(CauseCode.PLAN_STOPPED, why)
    ended = replace(task, stopping=stopping, ready=False, not_before=now + grace + KILL_SECONDS)
    ledger.put_pod(pod.with_task(ended))
