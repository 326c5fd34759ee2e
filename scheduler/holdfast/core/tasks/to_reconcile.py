"""Lists the tasks that an explicit reconciliation must ask for.

These are the tasks that are not known to be dead, and in two cases also dead tasks. Mesos has no
call that asks whether an operator has marked an agent as gone, but it answers TASK_GONE_BY_OPERATOR
for any task on such an agent. So the scheduler asks for a dead task to learn about its agent:

- A stopped pod instance waits for its agent, where its data is.
- The container of the dead task may still have an *unfenced* external volume mounted: a volume of a
  Docker or CSI driver that does not lock out an old writer. The next launch waits for the unmount.

`tracker.py` uses the lists for the reconciliation of all tasks. The core uses the lists for one
agent when Mesos reports the failure of an agent or of an executor.
"""

from collections.abc import Iterable, Iterator

from holdfast.core.instances.ownership import is_ours
from holdfast.core.records.external_writers import unfenced_volumes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import DEAD_STATES, Task
from holdfast.core.records.unrecorded import MADE_UP_AGENT_ID
from holdfast.core.tasks.transfers import live_transfer_ids
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal

_PROBE_SUFFIX = "__agent-probe"
"""The end of the id of a made-up task. The id begins as that of a task of the instance does."""


def agent_of_probe(ledger: Ledger, task_id: str) -> str | None:
    """Return the agent that the made-up task asks about, or None for any other task."""
    if not task_id.endswith(_PROBE_SUFFIX):
        return None
    pod = ledger.pods.get(task_id.removeprefix(ledger.task_prefix).removesuffix(_PROBE_SUFFIX))
    return pod.reservation.agent_id if pod and pod.reservation else MADE_UP_AGENT_ID


def tasks_of_instances(ledger: Ledger, instances: Iterable[str]) -> list[str]:
    """Return the ids of the tasks to reconcile for the pod instances with these names."""
    task_ids: list[str] = []
    for instance in instances:
        if instance in ledger.pods:
            task_ids += _tasks_of_instance(ledger, ledger.pods[instance])
    return task_ids


def tasks_outside_instances(ledger: Ledger) -> list[str]:
    """Return the ids of the other tasks to reconcile.

    These are tasks on *retired* reservations, which an instance has left, for example in a
    replacement, and the tasks that copy volumes to another agent.
    """
    task_ids: list[str] = []
    for retired in ledger.retired.values():
        for task in retired.tasks:
            if not task.dead or _may_hold_unfenced_volume(ledger, retired.former_record, task):
                task_ids.append(task.id)
    task_ids += live_transfer_ids(ledger)
    return task_ids


def tasks_to_reconcile_on(ledger: Ledger, agent_id: str) -> Iterator[str]:
    """Yield the ids of the tasks to reconcile when Mesos has lost this agent.

    A task on a retired reservation is included only if it may still write to an unfenced volume,
    because only then does its successor wait for it.
    """
    for instance in ledger.index.instances_on_agent(agent_id):
        yield from _tasks_of_instance(ledger, ledger.pods[instance])
    for retired_id in ledger.index.retired_on_agent(agent_id):
        former_pod = ledger.retired[retired_id].former_record
        for task in former_pod.tasks:
            if unfenced_volumes(ledger, former_pod, task):
                yield task.id
    yield from live_transfer_ids(ledger, agent_id)


def live_tasks_on(ledger: Ledger, agent_id: str) -> Iterator[str]:
    """Yield the ids of the tasks to reconcile when an executor on this agent has exited.

    These are the tasks of the agent's instances that are not dead, and its live copying tasks.
    """
    for instance in ledger.index.instances_on_agent(agent_id):
        yield from (task.id for task in ledger.pods[instance].tasks if not task.dead)
    yield from live_transfer_ids(ledger, agent_id)


def _tasks_of_instance(ledger: Ledger, pod: Pod) -> list[str]:
    """Return the ids of the instance's tasks to reconcile. The first case that applies wins.

    1. Some tasks are not dead: all of these.
    2. A dead task may still have an unfenced volume mounted: that task.
    3. The instance must start again on its agent: one dead task, to learn if the agent is gone.
       If it has no task on record, as after an adoption or a rebuild, a made-up task serves.
    """
    task_ids = [task.id for task in pod.tasks if task.state not in DEAD_STATES]
    if task_ids:
        return task_ids
    for task in pod.tasks:
        if _may_hold_unfenced_volume(ledger, pod, task):
            return [task.id]
    if pod.reservation is None or not is_ours(pod):
        return []
    if not pod.tasks:
        return [f"{ledger.task_prefix}{pod.name}{_PROBE_SUFFIX}"]

    # The instance needs its agent if one of its tasks must run again. It also needs its agent if
    # all tasks have finished, but the deploy plan has more to launch there.
    goals = {task_spec.name: task_spec.goal for task_spec in ledger.spec_of(pod).tasks}
    # `deploy_progress` says for each task of the deploy plan whether it is done.
    has_more_to_deploy = not all(ledger.configs.deploy_progress(pod, ledger.target_id).values())
    for task in pod.tasks:
        if task.state is TaskState.GONE_BY_OPERATOR:
            continue  # the record of this task already says that the agent is gone
        has_reached_goal = task.goal_reached_under is not None
        if has_more_to_deploy or not has_reached_goal or goals.get(task.name) is Goal.RUNNING:
            return [task.id]
    return []


def _may_hold_unfenced_volume(ledger: Ledger, pod: Pod, task: Task) -> bool:
    """Return whether the container of a dead task may still have an unfenced volume mounted."""
    # The `mount_state` of a dead task is None if no unmount remains to wait for.
    return task.mount_state is not None and bool(unfenced_volumes(ledger, pod, task))
