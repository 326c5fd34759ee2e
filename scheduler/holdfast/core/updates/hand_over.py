"""Keeps an instance that hands its data over from being taken back into the service.

Such an instance would stay with a part of its data, or none, and would count as healthy.
"""

import shlex
from collections.abc import Iterator

from holdfast.core.instances.pod_plans import LEAVE
from holdfast.core.records.pods import NEVER_STARTED, Pod, Task
from holdfast.core.records.stored_service import Records
from holdfast.inputs.problems import Kind, Problem
from holdfast.mesos.messages import TaskState
from holdfast.service.changes import KEEP
from holdfast.service.model import ServiceSpec


def refused_returns(known: Records, new: ServiceSpec) -> Iterator[Problem]:
    """Yield the instances that `new` must not ask for until they are removed.

    A hand-over that has failed can be given up, because a larger `count` may be its only repair.
    """
    for pod, tasks in _returning(known, new):
        running = [task for task in tasks if not task.dead]
        if running:
            what = f"is handing its data over in the task {running[0].name}"
            restart = shlex.join(("holdfast", "pod", "restart", pod.name))
            otherwise = (
                ". If the task cannot end, type `holdfast plan pause decommission` and"
                f" `{restart}`, repeat the update, and resume the plan"
            )
        elif all(task.state is TaskState.FINISHED for task in tasks):
            what, otherwise = f"has handed its data over in the task {tasks[0].name}", ""
        else:
            continue
        why = (
            f"{pod.name} {what}, and would stay in the service without that data. Repeat the update"
            f" when {pod.name} is removed, which `holdfast plan show decommission` shows; it then"
            f" joins as a new instance{otherwise}; {KEEP}"
        )
        yield Problem(0, f"pods.{pod.type}.count", why)


def takes_back(known: Records, new: ServiceSpec) -> bool:
    """Return whether `new` asks for an instance that has begun to hand its data over."""
    return any(_returning(known, new))


def broken_off(known: Records, new: ServiceSpec) -> Iterator[Problem]:
    """Yield a warning for each instance that `new` takes back after a failed hand-over."""
    for pod, tasks in _returning(known, new):
        text = (
            f"takes {pod.name} back, whose task {tasks[-1].name} began to hand its data over and"
            f" did not finish. {pod.name} may LACK DATA, or still be marked as leaving. Check it"
            f" with the service's own tools, and read `holdfast logs {pod.name} {tasks[-1].name}`"
        )
        yield Problem(0, f"pods.{pod.type}.count", text, kind=Kind.WARNING)


def _returning(known: Records, new: ServiceSpec) -> Iterator[tuple[Pod, list[Task]]]:
    """Yield the instances that `new` asks for again, with the tasks of their begun hand-over."""
    counts = {spec.type: spec.count for spec in known.service.pods}
    for spec in new.pods:
        if _is_cancellable(known.service, spec.type) or _is_cancellable(new, spec.type):
            continue
        for index in range(counts.get(spec.type, 0), spec.count):
            pod = known.pods.get(f"{spec.type}-{index}")
            if pod is not None and (tasks := _hand_over_tasks(known, pod)):
                yield pod, tasks


def _hand_over_tasks(known: Records, pod: Pod) -> list[Task]:
    """Return the one-off tasks that the plan `decommission` has launched, the latest last."""
    begun = (
        task
        for task in pod.tasks
        if task.run == LEAVE and task.state not in NEVER_STARTED and not task.paused
    )
    ending = (task for task in begun if known.configs[task.config_id].pod(pod.type).ends(task.name))
    return sorted(ending, key=lambda task: task.launched)


def _is_cancellable(service: ServiceSpec, pod_type: str) -> bool:
    phases = (phase for plan in service.plans if plan.name == LEAVE for phase in plan.phases)
    of_type = [phase.cancellable for phase in phases if phase.pod == pod_type]
    return bool(of_type) and all(of_type)
