"""Takes an instance off its agent, so that it starts on another one with the same volumes."""

from collections.abc import Callable
from dataclasses import replace

from immutables import Map

from holdfast.agent.ceph.rules.faults import Fault, StorageError, error_in
from holdfast.core.errors import Conflict
from holdfast.core.instances.availability import away_since
from holdfast.core.instances.replace import has_served, known_pod, origin_of
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired, Task
from holdfast.core.replicated.near_copy import pass_over
from holdfast.mesos.messages import TaskState
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import task_id
from holdfast_executor.contract.causes import CANNOT_ENCRYPT

_OF_THE_VOLUME = (Fault.STALE, Fault.MISSING, Fault.DAMAGED, Fault.REPLAYING)
"""Another agent would fail in the same way."""


def fail_over(ledger: Ledger, name: str, why: str, new_id: Callable[[], str], now: float) -> str:
    """Retire the place of the instance, and return what that means.

    Its tasks there may still run. The next agent cuts them off before it mounts the volumes.
    """
    pod = ledger.pods[name]
    assert pod.reservation is not None
    cause = Cause(CauseCode.FAILED_OVER, why)
    ledger.put_retired(Retired(new_id(), replace(pod, replace_at=None), cause, now))
    ledger.put_pod(
        replace(
            pod,
            reservation=None,
            tasks=tuple(_carried_over(ledger, pod, task, cause, new_id, now) for task in pod.tasks),
            moved=origin_of(pod) if has_served(pod) else pod.moved,
            restart=None,
            replace_at=None,
        )
    )
    agent = pod.reservation.hostname
    text = f"{name} leaves {agent}, and starts on another agent with its data"
    warning = hostname_warning(ledger.service, name, agent) if has_served(pod) else None
    return f"{text}. {warning}" if warning else text


def _carried_over(
    ledger: Ledger, pod: Pod, task: Task, cause: Cause, new_id: Callable[[], str], now: float
) -> Task:
    """Return what the instance keeps of a task: its goal. The id stays with the former agent."""
    has_ended = task.dead and task.state is not TaskState.GONE_BY_OPERATOR
    if not has_ended:
        task = replace(task, state=TaskState.GONE, message=cause, since=now, last_status="")
    elif task.message.code is CauseCode.DRAINED:  # it no longer waits for that agent
        task = replace(task, message=cause)
    id_ = task_id(ledger.service.name, pod.name, task.name, new_id())
    pause = min(task.not_before, now)  # its failures still count, but it starts at once
    return replace(task, id=id_, ready=False, not_before=pause, mount=None, fenced=(), ip=None)


def attach_error(pod: Pod) -> StorageError | None:
    """Return why the agent could not attach a volume, if the last launch has failed for that."""
    if not pod.replicated or pod.reservation is None or not all(t.dead for t in pod.tasks):
        return None
    last = max((task.launched for task in pod.tasks), default=0.0)
    for task in (each for each in pod.tasks if each.launched == last):
        if task.failed and task.failed.at >= task.since and (error := launch_error(task)):
            return error
    return None


def _cannot_encrypt(ledger: Ledger, pod: Pod) -> StorageError | None:
    """Return why its agent's kernel cannot unlock a volume, if the last launch has shown that."""
    faults = (its.fault for _, its in ledger.replicas.encrypted(pod.mounted))
    if (
        CANNOT_ENCRYPT not in faults
        or pod.reservation is None
        or not all(t.dead for t in pod.tasks)
    ):
        return None
    last = max((t.failed for t in pod.tasks if t.failed), key=lambda each: each.at, default=None)
    return StorageError(Fault.AGENT, last.text if last else "its kernel cannot encrypt")


def launch_error(task: Task) -> StorageError | None:
    """Return the error of the driver, if the last failure of the task was one."""
    failed = task.failed
    return driver_error(failed.text) if failed and failed.kind is FailureKind.NOT_STARTED else None


def driver_error(message: str) -> StorageError | None:
    """Return why a driver has failed a launch, if the message of a task tells that."""
    if (error := error_in(message)) is None and any(sign in message for sign in _OF_A_DRIVER):
        return StorageError(Fault.AGENT, f"{message}. {_INSTALL}")
    return error


_OF_A_DRIVER = ("Unexpected termination of the subprocess", "'mount' timed out", "dvdcli")
"""What an agent says if `dvdcli` fails that is not Holdfast's (docker/volume/driver.cpp)."""

_INSTALL = "Type `holdfast storage install` there"


class FailedAttaches:
    """Has another agent tried when one could not attach a volume."""

    def __init__(self, ledger: Ledger, out: Outbox, new_id: Callable[[], str]) -> None:
        self._ledger, self._out, self._new_id = ledger, out, new_id
        self._changes = ledger.changes.follow()
        self._judged: dict[str, str | None] = {}
        """By instance, the executor whose failure was last acted on."""

    def step(self, now: float) -> list[str]:
        """Return the instances whose attach has failed."""
        pods = [self._ledger.pods.get(name) for name in self._changes]
        self._changes.clear()
        failed = []
        for pod in filter(None, pods):
            error = attach_error(pod) or _cannot_encrypt(self._ledger, pod)
            if error is None or self._judged.get(pod.name) == pod.executor_id:
                continue
            assert pod.reservation is not None
            self._judged[pod.name] = pod.executor_id
            failed.append(pod.name)
            if error.fault in _OF_THE_VOLUME or self._ledger.rank(pod.name) is None:
                continue
            unfit = f"it could not attach a volume: {error.text}"
            pass_over(self._ledger, pod.reservation.agent_id, unfit, now)
            why = f"{pod.reservation.hostname} could not attach its volume: {error.text}"
            self._out.log(f"{fail_over(self._ledger, pod.name, why, self._new_id, now)}. {why}")
        return failed


def agent_to_leave(ledger: Ledger, name: str, away: Map[str, float], force: bool) -> str:
    """Return the id of the agent that `pod failover` takes it from. Raises CommandRefused."""
    pod = known_pod(ledger, name)
    if not pod.replicated:
        raise Conflict(
            f"{name} has no replicated volume, so its data cannot follow it. Nothing was"
            " changed. `holdfast recover` tells what can be done"
        )
    if ledger.rank(name) is None:
        raise Conflict(f"{name} is being decommissioned. Nothing was changed")
    if pod.reservation is None:
        raise Conflict(f"{name} has no agent to leave. `holdfast explain {name}` tells why")
    serves = pod.has_live_tasks and away_since(pod, away) is None
    if serves and not force:
        raise Conflict(
            f"{name} runs on {pod.reservation.hostname}, as far as Mesos knows. Nothing was"
            f" changed. `holdfast pod move {name}` stops it cleanly first. If that machine"
            " hangs, repeat the command with --force: writes that it has not synced are lost"
        )
    return pod.reservation.agent_id
