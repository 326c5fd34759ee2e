"""Reports a pod instance that is being removed, and cannot finish its last steps.

When svc.yml no longer asks for an instance, the plan `decommission` removes the instance. The last
steps of the instance can hand its data over to the other instances. If these steps cannot run,
the plan waits, and retries do not help. Then `of_decommission` yields a critical condition, which
is a fault that operators are shown. `summary.py` calls it with the view, a snapshot of the service.
"""

from collections.abc import Iterator
from typing import NamedTuple

from holdfast.core.conditions.codes import CRITICAL, ConditionCode
from holdfast.core.conditions.condition import Condition, instance_subject
from holdfast.core.conditions.crash_loop import crash_loop
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.plans import next_decommission_step
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.cause import describe_failures
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState

_DATA = "Its volumes are kept, but it has not handed all its data over to the other instances."
"""The condition's explanation of what it means for the data."""


class _RemovalObstacle(NamedTuple):
    """The reason why an instance cannot finish its last steps."""

    why: str
    """The explanation for operators."""
    since: float
    """When the obstacle appeared, in seconds since the epoch."""


def of_decommission(view: View) -> Iterator[Condition]:
    """Yield a condition if the instance that the plan `decommission` works on is stuck."""
    step = next_decommission_step(view)
    pod = view.pods.get(step.pod) if step else None
    if pod is None:
        return
    obstacle = _find_obstacle(view, pod)
    if obstacle is None:
        return
    subject = instance_subject(pod.name)
    text = f"{pod.name} is to be removed, and cannot finish its last steps: {obstacle.why}"
    command = f"holdfast plan show {DECOMMISSION}"
    yield make_instance_condition(
        view, ConditionCode.PLAN_STUCK, subject, obstacle.since, text, command, CRITICAL, data=_DATA
    )


def _find_obstacle(view: View, pod: Pod) -> _RemovalObstacle | None:
    """Return why the instance cannot continue, or None if it may still succeed by itself.

    The obstacles are a lost agent, an operator's pause, and a crash loop that does not end.
    """
    reservation = pod.reservation
    if reservation is None or not pod.tasks:
        return None
    if pod.name in view.maintenance.may_go_down:
        return None  # Its agent is in a Mesos maintenance, or the master has no report on it yet.

    host = reservation.hostname
    unreachable = f"its agent {host} is unreachable"
    for task in pod.tasks:
        if task.state is TaskState.GONE_BY_OPERATOR:
            return _RemovalObstacle(f"its agent {host} was marked gone", task.since)
        # An `uncertain` task may still run on an agent that the master cannot reach.
        if task.uncertain and not pod.has_live_tasks:
            return _RemovalObstacle(unreachable, task.since)
    agent_lost_since = view.unreachable_agents.get(reservation.agent_id)
    if agent_lost_since is not None and not pod.has_live_tasks:
        return _RemovalObstacle(unreachable, agent_lost_since)

    if pod.name in view.paused:
        return _RemovalObstacle("it is paused", max(task.since for task in pod.tasks))
    loop = crash_loop(view, pod)
    if loop is not None and loop.is_lasting(view.taken_at):
        return _RemovalObstacle(describe_failures(loop.task), loop.since)
    return None
