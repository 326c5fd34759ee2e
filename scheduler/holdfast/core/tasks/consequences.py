"""Stores a pod instance that a task status update has changed, and acts on the consequences.

`status.py` computes the new record from the instance alone. Some consequences need the *ledger*,
which holds all records of the service, or must be logged:

- The instance may have completed its deployment.
- It may have completed its *replacement* (a start on new volumes, perhaps from a backup), or its
  *move* (a start on another agent, with a copy of its data). svc.yml can ask for a restart of other
  instances after that (`after-replace`), so that they learn the new address.
- A failure is logged and counted, and its details may have to be read from the sandbox.
- A refused launch may show that a volume is missing, or was only half restored.

`tracker.py` calls `store_changed_instance`.
"""

from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.instances.after_replace import mark_dependents_for_restart
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.half_restored import restore_again
from holdfast.core.instances.homes import addresses, describe_restored_address, home_of
from holdfast.core.instances.pod_plans import is_replacement_complete
from holdfast.core.outbox import Outbox
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.launch_errors import request_launch_error
from holdfast.core.tasks.normal_end import why_ended_normally
from holdfast.core.tasks.volume_faults import record_missing_volume
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign


def store_changed_instance(
    ledger: Ledger,
    outbox: Outbox,
    old_pod: Pod,
    pod: Pod,
    task: Task,
    status: TaskStatus,
    now: float,
) -> None:
    """Store `pod`, the record after the status update, and act on its differences from `old_pod`.

    `task` is the task that the update is about, in its new state.
    """
    pod = _store_with_completed_work(ledger, outbox, old_pod, pod, task)

    old_task = next(old_task for old_task in old_pod.tasks if old_task.id == status.task_id)
    if task.state is not old_task.state:
        outbox.log(f"{pod.name}: task {task.name} {_describe_state(ledger, pod, task, status)}")
    if (
        task.last_failure is not old_task.last_failure
        or task.failure_count > old_task.failure_count
    ):
        _report_failure(ledger, outbox, pod, old_task, task, status, now)
    if task.dead and not old_task.dead:
        _handle_refused_volumes(ledger, outbox, pod.name, status, now)


def _store_with_completed_work(
    ledger: Ledger, outbox: Outbox, old_pod: Pod, pod: Pod, task: Task
) -> Pod:
    """Store and return the instance, with a completed deployment, replacement or move."""
    # The deployment is complete if all tasks have reached their goals (they run, or have finished)
    # under the same version of svc.yml as this task.
    config_id = task.goal_reached_under
    if (
        config_id
        and pod.deployed_config_id != config_id
        and ledger.configs.is_deployed(pod, config_id)
    ):
        pod = replace(pod, deployed_config_id=config_id)

    # An instance has a `predecessor` for as long as its replacement lasts. Which tasks complete the
    # replacement depends on whether the instance was deployed before: if so, the tasks of the plan
    # `replace`, and otherwise those of the deploy plan. So the test must not count a deployment
    # that this very update has completed.
    completes_replacement = pod.predecessor is not None and is_replacement_complete(
        ledger.service, replace(pod, deployed_config_id=old_pod.deployed_config_id)
    )
    if completes_replacement:
        pod = replace(pod, predecessor=None)
    # An instance keeps its `address_before_move` until it serves on its new agent.
    completes_move = (
        pod.address_before_move is not None and task.running and not is_down(ledger, pod)
    )
    if completes_move:
        pod = replace(pod, address_before_move=None)
    ledger.put_pod(pod)

    # Schedule the restarts that `after-replace` asks for.
    if completes_move:
        for instance in mark_dependents_for_restart(ledger, pod, "has moved"):
            outbox.log(f"{instance} will be restarted, because {pod.name} has moved")
    if completes_replacement:
        _log_completed_restore(ledger, outbox, old_pod, pod)
        for instance in mark_dependents_for_restart(ledger, pod):
            outbox.log(f"{instance} will be restarted, because {pod.name} was replaced")
    return pod


def _log_completed_restore(ledger: Ledger, outbox: Outbox, old_pod: Pod, pod: Pod) -> None:
    """Log the end of a replacement that was a restore, as a warning if the address has changed."""
    # A *home* is the host, the IP address and the ports at which an instance serves.
    old_home = old_pod.address_before_restore
    if old_home is None:  # the replacement was no restore
        return
    new_home = home_of(pod)
    if new_home is None:
        return
    has_new_address = addresses(old_home) != addresses(new_home)
    result = ledger.observed.restores.results.get(pod.name)
    # If the restore has succeeded with warnings (`caveats`), these are in the log already.
    # A message of plain success after them would mislead.
    has_caveats = result is not None and bool(result.caveats)
    if has_new_address or not has_caveats:
        outbox.log(describe_restored_address(pod.name, old_home, new_home), warning=has_new_address)


def _describe_state(ledger: Ledger, pod: Pod, task: Task, status: TaskStatus) -> str:
    """Return the end of the log line about the task's new state."""
    stop_reason = why_ended_normally(task)
    if stop_reason is None:
        detail = f" ({task.message})" if task.message.text and not task.live else ""
        return f"is {task.state}{detail}"
    task_specs = ledger.spec_of(pod).tasks
    has_grace_period = any(spec.name == task.name and spec.kill_grace_period for spec in task_specs)
    # `status.signs` has the codes that were parsed from the update's message and labels.
    # CUT_SHORT means that the task did not end by itself within its grace period.
    if has_grace_period and Sign.CUT_SHORT in status.signs:
        return f"was killed at the end of its kill-grace-period: {stop_reason}"
    return f"has stopped: {stop_reason}"


def _report_failure(
    ledger: Ledger,
    outbox: Outbox,
    pod: Pod,
    old_task: Task,
    task: Task,
    status: TaskStatus,
    now: float,
) -> None:
    """Count a new failure, request its details if Mesos gives none, and log the backoff."""
    failure = task.last_failure
    # A check runs before each backup. With this exit code it says that another instance should make
    # the backup, which is no real failure.
    if failure is not None and failure.backup_failure_code == FailureCode.LEFT_TO_ANOTHER:
        return
    if failure is not None and failure is not old_task.last_failure:
        outbox.count(f"task_failures.{failure.kind}")
        # If the agent's fetcher has failed, or the executor has ended before it started the task,
        # the real error is only in the sandbox.
        if failure.kind is FailureKind.FETCH and status.source != "SOURCE_EXECUTOR":
            request_launch_error(ledger, outbox, pod, task.id)
        elif old_task.state is TaskState.STAGING and Sign.EXECUTOR_TERMINATED in status.signs:
            request_launch_error(ledger, outbox, pod, task.id, executor_ended_at=failure.at)
    if task.failure_count > old_task.failure_count and task.backoff_ends_at > now:
        pause = task.backoff_ends_at - now
        outbox.log(f"{pod.name}: failed {task.failure_count} times; next try in {pause:.0f} s")


def _handle_refused_volumes(
    ledger: Ledger, outbox: Outbox, instance: str, status: TaskStatus, now: float
) -> None:
    """Act on a task that has just ended, if it could not start because of a volume."""
    signs = status.signs
    if signs.missing_volume:  # the path of a volume for which the agent has found no directory
        record_missing_volume(ledger, instance, signs.missing_volume, now)
    if Sign.HALF_RESTORED in signs:  # the executor has found the mark of an unfinished restore
        warning = restore_again(ledger, instance, signs.restore_mark, now)
        if warning:
            outbox.log(warning, warning=True)
