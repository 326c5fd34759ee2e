"""Tells which pod instances are down or not ready for long enough."""

from immutables import Map

from holdfast.core.instances.ownership import is_ours
from holdfast.core.instances.pod_plans import replace_steps
from holdfast.core.instances.replace import CREATE
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import NEVER_STARTED, Pod, Task
from holdfast.core.records.step_status import any_plan_tasks, keeps_failing, planned_tasks, serves
from holdfast.service.model import Goal

PATIENCE_SECONDS = 300.0
"""For so long an instance may take to start as it was, before an update that waits changes it."""


def is_down(ledger: Ledger, pod: Pod) -> bool:
    """Return whether a wanted instance that was launched does not serve now."""
    if not is_ours(pod):
        return not (pod.servers and pod.servers[0].running)
    if not pod.tasks:  # `deployed` does not outlast a restart of the plan, or lost records
        return pod.was_installed or pod.hook != CREATE
    if pod.replaced is None and all(task.running for task in pod.tasks):
        return False
    if _is_being_filled(ledger, pod) or _has_yet_to_take_over(ledger, pod):
        return True
    planned = any_plan_tasks(ledger.service, pod.type, pod.index)
    return not serves(ledger.spec_of(pod), pod, planned)


def is_recent(pod: Pod) -> bool:
    """Return whether something of it that must run has started again, and was not ready for long
    enough yet: so long it counts as down."""
    return any(task.proving is not None and task.running for task in pod.servers)


def is_broken(ledger: Ledger, pod: Pod) -> bool:
    """Return whether an instance that is down never came up as it was launched, so that recovery is
    no help."""
    if not pod.tasks:  # replaced before it was deployed again
        return pod.deployed is None
    if pod.deployed is None and _has_yet_to_take_over(ledger, pod):
        return True
    return any(not task.running and not has_arrived(ledger, pod.type, task) for task in pod.tasks)


def fails_as_it_is(ledger: Ledger, pod: Pod, now: float) -> bool:
    """Return whether an instance that is down should not be started as it was once more, if svc.yml
    has changed since."""
    since = fails_since(ledger, pod)
    return since is not None and since <= now


def fails_to_start(ledger: Ledger, pod: Pod, now: float) -> bool:
    """Return whether the instance keeps crashing or does not get ready, though nobody stops it."""
    if not pod.tasks:
        return False
    spec = ledger.spec_of(pod)
    vital = [task for task in pod.tasks if task.name in spec.vital_tasks]
    if any(task.stopping or task.paused for task in vital):
        return False
    crashes = any(task.failures > 1 and keeps_failing(spec.task(task.name), task) for task in vital)
    return crashes or fails_as_it_is(ledger, pod, now)


def fails_since(ledger: Ledger, pod: Pod) -> float | None:
    """Return from when on that is so, if nothing changes; None if it is not.

    One failure may be an accident. Another one, or minutes without getting ready, are not. What was
    stopped on purpose starts with what has changed, unless it was to pause it.
    """
    down = [task for task in pod.tasks if not (task.running or task.uncertain or task.paused)]
    if not down or pod.name in ledger.paused:
        return None
    spec = ledger.spec_of(pod)
    vital = spec.vital_tasks
    times = []
    for task in down:
        if task.name not in vital:
            continue
        fails = task.failures > 1 and keeps_failing(spec.task(task.name), task)
        stopped = task.dead and task.stopping is not None
        times.append(task.since + (0.0 if fails or stopped else PATIENCE_SECONDS))
    return min(times, default=None)


def has_arrived(ledger: Ledger, pod_type: str, task: Task) -> bool:
    """Return whether the task has ever reached its goal under the configuration that it has now."""
    same = ledger.configs.asks_the_same(pod_type, task.config_id)
    return task.reached is not None and same(task.reached)


def _is_being_filled(ledger: Ledger, pod: Pod) -> bool:
    """Return whether some step of the plan `replace` has not done its work yet."""
    names = (name for step in replace_steps(ledger.service, pod) for name in step)
    return any(
        (task := pod.task(name)) is None or not (task.running or task.reached) for name in names
    )


def _has_yet_to_take_over(ledger: Ledger, pod: Pod) -> bool:
    """Return whether a replaced instance lacks what its predecessor ran, whoever is to launch
    it."""
    if pod.replaced is None:
        return False
    spec = ledger.service.pod(pod.type)
    return any(
        spec.task(name).goal is Goal.RUNNING and pod.task(name) is None
        for name in planned_tasks(ledger.service, pod.type, pod.index)
    )


def away_since(pod: Pod, away: Map[str, float]) -> float | None:
    """Since when the data of the instance is out of reach; None while its agent is there."""
    if pod.reservation is None:
        return None
    since = [task.since for task in pod.tasks if task.uncertain]
    if pod.drained:
        since.append(max(task.since for task in pod.tasks))
    if pod.reservation.agent_id in away:
        since.append(away[pod.reservation.agent_id])
    return min(since, default=None)


def never_started(pod: Pod) -> bool:
    """Return whether no code of the last launch can have run."""
    return bool(pod.tasks) and all(task.state in NEVER_STARTED for task in pod.tasks)
