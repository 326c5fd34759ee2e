"""Refuses an update that takes back an instance which is handing its data over to others.

After a scale-down, svc.yml's plan `decommission` may run a one-off task in the leaving instance,
which moves its data to the remaining instances. If the operator raised `count` again at that point,
the instance would stay with a part of its data, or with none, and would count as healthy. So the
update must wait until the instance is removed. It then joins as a new instance.

There are two exceptions. svc.yml can declare the phases of `decommission` as `cancellable`. And a
hand-over that has failed may be given up with a warning, because a higher `count` may be its only
repair.
"""

import shlex
from collections.abc import Iterator

from holdfast.core.instances.pod_plans import DECOMMISSION_PLAN
from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import InstanceRecords
from holdfast.core.records.task_records import NEVER_STARTED_STATES, Task
from holdfast.inputs.problems import Kind, Problem
from holdfast.mesos.messages import TaskState
from holdfast.service.changes import KEEP
from holdfast.service.model import ServiceSpec


def hand_over_refusals(records: InstanceRecords, new: ServiceSpec) -> Iterator[Problem]:
    """Yield a problem for each instance that `new` takes back during or after its hand-over."""
    for pod, tasks in _instances_taken_back(records, new):
        running = [task for task in tasks if not task.dead]
        if running:
            state = f"is handing its data over in the task {running[0].name}"
            restart = shlex.join(("holdfast", "pod", "restart", pod.name))
            way_out = (
                ". If the task cannot end, type `holdfast plan pause decommission` and"
                f" `{restart}`, repeat the update, and resume the plan"
            )
        elif all(task.state is TaskState.FINISHED for task in tasks):
            state = f"has handed its data over in the task {tasks[0].name}"
            way_out = ""
        else:
            continue  # The hand-over has failed, so `hand_over_warnings` only warns.
        why = (
            f"{pod.name} {state}, and would stay in the service without that data. Repeat the"
            f" update when {pod.name} is removed, which `holdfast plan show decommission` shows; it"
            f" then joins as a new instance{way_out}; {KEEP}"
        )
        yield Problem(0, f"pods.{pod.type}.count", why)


def takes_back_leaving_instance(records: InstanceRecords, new: ServiceSpec) -> bool:
    """Return whether `new` asks again for an instance that has begun to hand its data over."""
    return any(_instances_taken_back(records, new))


def hand_over_warnings(records: InstanceRecords, new: ServiceSpec) -> Iterator[Problem]:
    """Yield a warning for each instance that `new` takes back after a failed hand-over.

    This assumes that `hand_over_refusals` has not refused the update.
    """
    for pod, tasks in _instances_taken_back(records, new):
        task_name = tasks[-1].name
        text = (
            f"takes {pod.name} back, whose task {task_name} began to hand its data over and"
            f" did not finish. {pod.name} may LACK DATA, or still be marked as leaving. Check it"
            f" with the service's own tools, and read `holdfast logs {pod.name} {task_name}`"
        )
        yield Problem(0, f"pods.{pod.type}.count", text, kind=Kind.WARNING)


def _instances_taken_back(
    records: InstanceRecords, new: ServiceSpec
) -> Iterator[tuple[Pod, list[Task]]]:
    """Yield each leaving instance that `new` asks for again, if its hand-over has begun.

    Each instance comes with the tasks of its hand-over.
    """
    old_counts = {spec.type: spec.count for spec in records.service.pods}
    for spec in new.pods:
        if _is_cancellable(records.service, spec.type) or _is_cancellable(new, spec.type):
            continue
        # `new` adds these indexes. An instance that still has a record there is leaving.
        for index in range(old_counts.get(spec.type, 0), spec.count):
            pod = records.pods.get(f"{spec.type}-{index}")
            if pod is None:
                continue
            tasks = _hand_over_tasks(records, pod)
            if tasks:
                yield pod, tasks


def _hand_over_tasks(records: InstanceRecords, pod: Pod) -> list[Task]:
    """Return the one-off tasks that the plan `decommission` has started, the latest last."""
    tasks = []
    for task in pod.tasks:
        # `Task.plan_run` names the plan that has launched the task. A paused task only sleeps.
        has_begun = (
            task.plan_run == DECOMMISSION_PLAN
            and task.state not in NEVER_STARTED_STATES
            and not task.paused
        )
        # `ends` is true for a one-off task.
        if has_begun and records.configs[task.config_id].pod(pod.type).ends(task.name):
            tasks.append(task)
    return sorted(tasks, key=lambda task: task.launched_at)


def _is_cancellable(service: ServiceSpec, pod_type: str) -> bool:
    """Return whether `decommission` has phases for the pod type, and all are `cancellable`."""
    phases = []
    for plan in service.plans:
        if plan.name == DECOMMISSION_PLAN:
            phases += [phase for phase in plan.phases if phase.pod == pod_type]
    return bool(phases) and all(phase.cancellable for phase in phases)
