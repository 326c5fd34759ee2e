"""Finds the tasks that the master is to be asked about."""

from collections.abc import Iterable, Iterator

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import DEAD, Pod, Task
from holdfast.core.records.writers import unfenced_volumes
from holdfast.core.tasks.transfers import live_transfers
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal


def unsettled_tasks(ledger: Ledger, names: Iterable[str]) -> list[str]:
    """Return the tasks of these instances whose state, or whose agent's state, is not known."""
    ids: list[str] = []
    for pod in filter(None, map(ledger.pods.get, names)):
        ids += _unsettled(ledger, pod)
    return ids


def other_unsettled_tasks(ledger: Ledger) -> list[str]:
    """Return the same of former instances, and of moves."""
    ids: list[str] = []
    for left in ledger.retired.values():
        ids += (t.id for t in left.tasks if not t.dead or _holds(ledger, left.former, t))
    ids += live_transfers(ledger)
    return ids


def unsettled_on(ledger: Ledger, agent_id: str) -> Iterator[str]:
    """Yield those of `unsettled_tasks` that the pod instances on that agent have, and the former
    tasks there that a successor waits for because of an external volume."""
    for name in ledger.index.on_agent(agent_id):
        yield from _unsettled(ledger, ledger.pods[name])
    for id_ in ledger.index.left_on(agent_id):
        former = ledger.retired[id_].former
        yield from (task.id for task in former.tasks if unfenced_volumes(ledger, former, task))
    yield from live_transfers(ledger, agent_id)


def live_tasks_on(ledger: Ledger, agent_id: str) -> Iterator[str]:
    for name in ledger.index.on_agent(agent_id):
        yield from (task.id for task in ledger.pods[name].tasks if not task.dead)
    yield from live_transfers(ledger, agent_id)


def _holds(ledger: Ledger, pod: Pod, task: Task) -> bool:
    """Return whether the container of an ended task may still have an unfenced volume."""
    return task.mount is not None and bool(unfenced_volumes(ledger, pod, task))


def _unsettled(ledger: Ledger, pod: Pod) -> list[str]:
    """Return the tasks that are not known to be dead; of an instance that is down one, for its
    agent.

    Should an operator mark that gone, Mesos tells it of tasks that run, and else if asked. What
    has finished waits for the agent as well while the deploy plan has more to launch there.
    """
    known = [task.id for task in pod.tasks if task.state not in DEAD]
    known = known or [task.id for task in pod.tasks if _holds(ledger, pod, task)][:1]
    if known or not pod.tasks or pod.reservation is None:
        return known
    goals = {task.name: task.goal for task in ledger.spec_of(pod).tasks}
    more = not all(ledger.configs.reached(pod, ledger.target_id).values())
    return [
        task.id
        for task in pod.tasks
        if task.state is not TaskState.GONE_BY_OPERATOR
        and (more or task.reached is None or goals.get(task.name) is Goal.RUNNING)
    ][:1]
