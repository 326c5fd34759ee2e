"""Decides from the records whether a pod instance is down, has just restarted, or keeps failing.

`max-unavailable` counts the instances for which `is_down` or `is_recently_restarted` is true. The
functions on failures are for updates: an instance that cannot start with its old definition (its
version of svc.yml) should get the new definition instead of another try.

The *ledger* has all records of the service in memory. An instance *serves* while its essential
tasks run. A *vital* task is one that the instance needs in order to serve. A *replaced* instance
has left its volumes, and starts anew with empty volumes or from a backup. Its record has a
`predecessor` until that is complete.
"""

from immutables import Map

from holdfast.core.instances.ownership import is_ours
from holdfast.core.instances.pod_plans import replace_steps
from holdfast.core.instances.replace import CREATE_HOOK
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import (
    any_plan_tasks,
    is_instance_serving,
    keeps_failing,
    planned_tasks,
)
from holdfast.core.records.task_records import NEVER_STARTED_STATES, Task
from holdfast.service.model import Goal, PodSpec

START_TIMEOUT_SECONDS = 300.0
"""How long an instance may try to start with its old definition, before a pending update applies
the new definition to it."""


def is_down(ledger: Ledger, pod: Pod) -> bool:
    """Return whether an instance that svc.yml asks for should serve by now, but does not.

    The first case that applies decides:

    1. dcos-commons or Marathon still runs the instance: it is down unless its server runs.
    2. It has no tasks: it is down, unless it waits for its very first launch.
    3. All its tasks run, and it is not being replaced: it is not down.
    4. It is being replaced, and its setup is incomplete: it is down.
    5. Otherwise it is down unless all its essential servers run and are ready.
    """
    if not is_ours(pod):
        return not (pod.servers and pod.servers[0].running)
    if not pod.tasks:
        # `was_installed` is lost when the deploy plan is restarted, or when records are lost. So
        # the hook is tested, too. A *hook* is a command that runs before the tasks of a new
        # instance, and only the very first launch has the hook `create` pending.
        return pod.was_installed or pod.pending_hook != CREATE_HOOK
    if pod.predecessor is None and all(task.running for task in pod.tasks):
        return False
    if _has_open_replace_step(ledger, pod) or _lacks_server_after_replacement(ledger, pod):
        return True
    planned = any_plan_tasks(ledger.service, pod.type, pod.index)
    return not is_instance_serving(ledger.spec_of(pod), pod, planned)


def is_recently_restarted(pod: Pod) -> bool:
    """Return whether a restarted server runs, but has not been ready for `min-ready-secs` yet.

    Until then the instance counts as down for `max-unavailable`.
    """
    return any(task.min_ready_since is not None and task.running for task in pod.servers)


def has_never_come_up(ledger: Ledger, pod: Pod) -> bool:
    """Return whether an instance that is down has never come up with its current definition.

    Recovery would only launch the same definition again, and so cannot help.
    """
    if not pod.tasks:  # it was replaced, perhaps before its deployment was complete
        return pod.deployed_config_id is None
    if pod.deployed_config_id is None and _lacks_server_after_replacement(ledger, pod):
        return True
    return any(
        not task.running and not has_ever_reached_goal(ledger, pod.type, task) for task in pod.tasks
    )


def is_old_definition_failing(ledger: Ledger, pod: Pod, now: float) -> bool:
    """Return whether an instance that is down should get no further try with its old definition.

    That matters if svc.yml has changed since its launch.
    """
    failing_from = old_definition_deadline(ledger, pod)
    return failing_from is not None and failing_from <= now


def fails_to_start(ledger: Ledger, pod: Pod, now: float) -> bool:
    """Return whether the instance keeps crashing or does not get ready.

    The result is False while a vital task is stopped or paused on purpose.
    """
    if not pod.tasks:
        return False
    spec = ledger.spec_of(pod)
    vital_tasks = [task for task in pod.tasks if task.name in spec.vital_tasks]
    if any(task.stop_cause or task.paused for task in vital_tasks):
        return False
    if any(_is_in_crash_loop(spec, task) for task in vital_tasks):
        return True
    return is_old_definition_failing(ledger, pod, now)


def old_definition_deadline(ledger: Ledger, pod: Pod) -> float | None:
    """Return from when the instance should get no further try with its old definition.

    The time may be in the future. The result is None if the instance is paused, or if no vital task
    is known to be down.

    Each vital task that is down has a deadline, and the earliest one counts:

    - A task that has failed twice in a row gets no more time.
    - A task that was stopped on purpose gets no time, as it can as well start with the new
      definition.
    - Any other task gets `START_TIMEOUT_SECONDS` to become ready. One failure may be an accident.
    """
    down_tasks = [task for task in pod.tasks if not (task.running or task.uncertain or task.paused)]
    if not down_tasks or pod.name in ledger.paused:
        return None
    spec = ledger.spec_of(pod)
    vital_names = spec.vital_tasks
    deadlines = []
    for task in down_tasks:
        if task.name not in vital_names:
            continue
        was_stopped = task.dead and task.stop_cause is not None
        grace_seconds = (
            0.0 if _is_in_crash_loop(spec, task) or was_stopped else START_TIMEOUT_SECONDS
        )
        deadlines.append(task.since + grace_seconds)
    return min(deadlines, default=None)


def has_ever_reached_goal(ledger: Ledger, pod_type: str, task: Task) -> bool:
    """Return whether the task has ever reached its goal with the definition that it has now.

    A server reaches its goal when it becomes available, and a one-off task when it finishes.
    Another definition counts too, if it asks the same of this pod type.
    """
    is_equivalent = ledger.configs.comparison_with(pod_type, task.config_id)
    return task.goal_reached_under is not None and is_equivalent(task.goal_reached_under)


def agent_away_since(pod: Pod, unreachable_agents: Map[str, float]) -> float | None:
    """Return since when the agent of the instance is unreachable or drained; otherwise None.

    `unreachable_agents` has the time at which each agent became unreachable, by agent id.
    """
    if pod.reservation is None:
        return None
    times = [task.since for task in pod.tasks if task.uncertain]
    if pod.drained:
        times.append(max(task.since for task in pod.tasks))
    if pod.reservation.agent_id in unreachable_agents:
        times.append(unreachable_agents[pod.reservation.agent_id])
    return min(times, default=None)


def never_started(pod: Pod) -> bool:
    """Return whether the instance was launched, but no code of its last launch can have run."""
    return bool(pod.tasks) and all(task.state in NEVER_STARTED_STATES for task in pod.tasks)


def _is_in_crash_loop(spec: PodSpec, task: Task) -> bool:
    return task.failure_count > 1 and keeps_failing(spec.task(task.name), task)


def _has_open_replace_step(ledger: Ledger, pod: Pod) -> bool:
    """Return whether a task that sets up a replaced instance neither runs nor has finished."""
    for step in replace_steps(ledger.service, pod):
        for name in step:
            task = pod.task(name)
            if task is None or not (task.running or task.goal_reached_under):
                return True
    return False


def _lacks_server_after_replacement(ledger: Ledger, pod: Pod) -> bool:
    """Return whether a replaced instance has a long-running task that no plan has launched yet."""
    if pod.predecessor is None:
        return False
    spec = ledger.service.pod(pod.type)
    return any(
        spec.task(name).goal is Goal.RUNNING and pod.task(name) is None
        for name in planned_tasks(ledger.service, pod.type, pod.index)
    )
