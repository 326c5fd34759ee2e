"""The condition of an instance that is to be removed, and cannot finish its last steps."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import CRITICAL, Code
from holdfast.core.conditions.condition import Condition, instance
from holdfast.core.conditions.crash_loop import crash_loop
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.plans import next_leaving_step
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.cause import how_failed
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState

_DATA = "Its volumes are kept, but it has not handed all its data over to the other instances."


def of_leaving(view: View) -> Iterator[Condition]:
    """Yield the instance that holds the plan `decommission` up, if retries do not help."""
    step = next_leaving_step(view)
    pod = view.pods.get(step.pod) if step else None
    if pod is None or (found := _obstacle(view, pod)) is None:
        return
    why, since = found
    text = f"{pod.name} is to be removed, and cannot finish its last steps: {why}"
    command = f"holdfast plan show {DECOMMISSION}"
    subject = instance(pod.name)
    yield affecting(view, Code.PLAN_STUCK, subject, since, text, command, CRITICAL, data=_DATA)


def _obstacle(view: View, pod: Pod) -> tuple[str, float] | None:
    """Return why the instance does not get on, and since when."""
    held = pod.reservation
    if held is None or not pod.tasks or pod.name in view.upkeep.going:
        return None
    for task in pod.tasks:
        if task.state is TaskState.GONE_BY_OPERATOR:
            return f"its agent {held.hostname} was marked gone", task.since
        if task.uncertain and not pod.has_live_tasks:
            return f"its agent {held.hostname} is unreachable", task.since
    if held.agent_id in view.away and not pod.has_live_tasks:
        return f"its agent {held.hostname} is unreachable", view.away[held.agent_id]
    if pod.name in view.paused:
        return "it is paused", max(task.since for task in pod.tasks)
    if (loop := crash_loop(view, pod)) is not None and loop.is_lasting(view.at):
        return how_failed(loop.task), loop.since
    return None
