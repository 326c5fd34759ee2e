"""Fails an instance over: it leaves its agent, and starts on another one with the same volumes.

Only an instance with replicated volumes (images in Ceph that any agent can attach) can fail over.
A failover does not wait for the old tasks to end. The next agent fences them in Ceph before it
mounts the volumes.

`fail_over` changes the records. It is called for `holdfast pod failover`, by the recovery when an
agent is lost, and by `AttachFailureHandler` below when an agent cannot attach a volume.
"""

from collections.abc import Callable
from dataclasses import replace

from immutables import Map

from holdfast.agent.ceph.rules.faults import Fault, StorageError, error_in
from holdfast.core.errors import Conflict
from holdfast.core.instances.availability import agent_away_since
from holdfast.core.instances.replace import has_served, origin_of, require_pod
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.task_records import Task
from holdfast.core.replicated.near_copy import avoid_agent_for_attaches
from holdfast.mesos.messages import TaskState
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import task_id
from holdfast_executor.contract.causes import CANNOT_ENCRYPT

_FAULTS_OF_THE_VOLUME = (Fault.STALE, Fault.MISSING, Fault.DAMAGED, Fault.REPLAYING)
"""The faults that cause no failover, because another agent would do no better.

A later launch has the volume (STALE), the image is missing or damaged, or the agent is still busy
with a slow mount that another agent would have to begin again (REPLAYING)."""

_OTHER_DRIVER_MESSAGES = (
    "Unexpected termination of the subprocess",
    "'mount' timed out",
    "dvdcli",
)
"""Parts of an agent's message when a `dvdcli` fails that is not Holdfast's.

`dvdcli` is the program by which Mesos mounts Docker volumes. See its docker/volume/driver.cpp."""

_INSTALL_ADVICE = "Type `holdfast storage install` there"


# -- the failover ---------------------------------------------------------------------------------


def agent_to_leave(
    ledger: Ledger, name: str, unreachable_since: Map[str, float], force: bool
) -> str:
    """Check `holdfast pod failover` for the instance `name`, and return the id of its agent.

    Raise `Conflict` if the instance cannot fail over, or if it seems to run and `force` is False.
    The keys of `unreachable_since` are the ids of the unreachable agents.
    """
    pod = require_pod(ledger, name)
    if not pod.replicated_volume_ids:
        raise Conflict(
            f"{name} has no replicated volume, so its data cannot follow it. Nothing was"
            " changed. `holdfast recover` tells what can be done"
        )
    # svc.yml no longer has the instance.
    if ledger.position_if_wanted(name) is None:
        raise Conflict(f"{name} is being decommissioned. Nothing was changed")
    if pod.reservation is None:
        raise Conflict(f"{name} has no agent to leave. `holdfast explain {name}` tells why")
    seems_to_run = pod.has_live_tasks and agent_away_since(pod, unreachable_since) is None
    if seems_to_run and not force:
        raise Conflict(
            f"{name} runs on {pod.reservation.hostname}, as far as Mesos knows. Nothing was"
            f" changed. `holdfast pod move {name}` stops it cleanly first. If that machine"
            " hangs, repeat the command with --force: writes that it has not synced are lost"
        )
    return pod.reservation.agent_id


def fail_over(ledger: Ledger, name: str, why: str, new_id: Callable[[], str], now: float) -> str:
    """Take the instance `name` off its agent, and return a message for the operator.

    The old reservation and its tasks, which may still run, move into a separate *retired* record.
    The instance keeps its volumes but has no reservation, so it is placed anew.
    """
    pod = ledger.pods[name]
    assert pod.reservation is not None
    cause = Cause(CauseCode.FAILED_OVER, why)
    # `replace_at` is the time of a planned replacement, which the failover makes pointless.
    ledger.put_retired(Retired(new_id(), replace(pod, replace_at=None), cause, now))

    tasks = tuple(_task_after_failover(ledger, pod, task, cause, new_id, now) for task in pod.tasks)
    # If the instance has served, remember its old address until it serves on the new agent.
    peers_know_address = has_served(pod)
    ledger.put_pod(
        replace(
            pod,
            reservation=None,
            tasks=tasks,
            address_before_move=origin_of(pod) if peers_know_address else pod.address_before_move,
            pending_restart=None,
            replace_at=None,
        )
    )

    hostname = pod.reservation.hostname
    message = f"{name} leaves {hostname}, and starts on another agent with its data"
    warning = hostname_warning(ledger.service, name, hostname) if peers_know_address else None
    return f"{message}. {warning}" if warning else message


def _task_after_failover(
    ledger: Ledger, pod: Pod, task: Task, cause: Cause, new_id: Callable[[], str], now: float
) -> Task:
    """Return the record of a task that the instance keeps: an ended task with a new id.

    The record still shows whether the task has reached its goal, so a finished task is not run
    again. The old id stays with the retired record of the previous agent.
    """
    has_ended = task.dead and task.state is not TaskState.GONE_BY_OPERATOR
    if not has_ended:
        task = replace(task, state=TaskState.GONE, message=cause, since=now, last_status="")
    elif task.message.code is CauseCode.DRAINED:
        task = replace(task, message=cause)  # The task must not wait for the drained agent.
    return replace(
        task,
        id=task_id(ledger.service.name, pod.name, task.name, new_id()),
        ready=False,
        # Its failures still count, but it has no backoff.
        backoff_ends_at=min(task.backoff_ends_at, now),
        # These three describe the container on the old agent.
        mount_state=None,
        fenced=(),
        ip=None,
    )


# -- volumes that an agent cannot attach ----------------------------------------------------------


class AttachFailureHandler:
    """Fails an instance over when its agent could not attach or unlock a replicated volume."""

    def __init__(self, ledger: Ledger, outbox: Outbox, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines."""
        self._new_id = new_id
        """Returns a new unique id."""
        self._changed_instances = ledger.changes.follow()
        """The names of the instances that have changed since the last call. The ledger fills it."""
        self._handled_executors: dict[str, str | None] = {}
        """By instance name, the id of the last executor whose failure was handled."""

    def handle_new_failures(self, now: float) -> list[str]:
        """Handle each failed attach once. Return the names of the instances with a new failure."""
        changed_pods = [self._ledger.pods.get(name) for name in self._changed_instances]
        self._changed_instances.clear()
        failed_instances = []
        for pod in changed_pods:
            if pod is None:
                continue
            error = _attach_error(pod) or _encryption_error(self._ledger, pod)
            if error is None or self._handled_executors.get(pod.name) == pod.executor_id:
                continue
            self._handled_executors[pod.name] = pod.executor_id
            failed_instances.append(pod.name)
            is_wanted = self._ledger.position_if_wanted(pod.name) is not None
            if is_wanted and error.fault not in _FAULTS_OF_THE_VOLUME:
                self._try_another_agent(pod, error, now)
        return failed_instances

    def _try_another_agent(self, pod: Pod, error: StorageError, now: float) -> None:
        """Avoid the instance's agent for a while, and fail the instance over."""
        assert pod.reservation is not None
        why_avoided = f"it could not attach a volume: {error.text}"
        avoid_agent_for_attaches(self._ledger, pod.reservation.agent_id, why_avoided, now)
        why = f"{pod.reservation.hostname} could not attach its volume: {error.text}"
        message = fail_over(self._ledger, pod.name, why, self._new_id, now)
        self._outbox.log(f"{message}. {why}")


def _attach_error(pod: Pod) -> StorageError | None:
    """Return the volume driver's error if it has failed the instance's last launch; else None."""
    if not pod.replicated_volume_ids or not _has_ended_on_its_agent(pod):
        return None
    last_launch_at = max((task.launched_at for task in pod.tasks), default=0.0)
    for task in pod.tasks:
        if task.launched_at != last_launch_at:
            continue
        # A failure from before the task's last change of state belongs to an earlier launch.
        if task.last_failure is None or task.last_failure.at < task.since:
            continue
        if error := launch_error(task):
            return error
    return None


def _encryption_error(ledger: Ledger, pod: Pod) -> StorageError | None:
    """Return an error if the last launch has shown that the agent's kernel cannot encrypt."""
    faults = (
        encryption.fault for _, encryption in ledger.replicas.encrypted(pod.mounted_replicated_ids)
    )
    if CANNOT_ENCRYPT not in faults or not _has_ended_on_its_agent(pod):
        return None
    failures = [task.last_failure for task in pod.tasks if task.last_failure]
    if not failures:
        return StorageError(Fault.AGENT, "its kernel cannot encrypt")
    last_failure = max(failures, key=lambda failure: failure.at)
    return StorageError(Fault.AGENT, last_failure.text)


def _has_ended_on_its_agent(pod: Pod) -> bool:
    """Return whether the instance still has a reservation, and all its tasks have ended."""
    return pod.reservation is not None and all(task.dead for task in pod.tasks)


def launch_error(task: Task) -> StorageError | None:
    """Return the volume driver's error if it has caused the task's last failure; else None."""
    failure = task.last_failure
    if failure is None or failure.kind is not FailureKind.NOT_STARTED:
        return None
    return driver_error(failure.text)


def driver_error(message: str) -> StorageError | None:
    """Return the error of a volume driver that a task's status message quotes; None if none."""
    # Holdfast's own driver writes its errors in a form that `error_in` finds.
    error = error_in(message)
    if error is not None:
        return error
    if any(part in message for part in _OTHER_DRIVER_MESSAGES):
        return StorageError(Fault.AGENT, f"{message}. {_INSTALL_ADVICE}")
    return None
