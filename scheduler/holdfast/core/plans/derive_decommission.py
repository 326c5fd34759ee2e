"""Derives the plan `decommission`, which removes the pod instances that svc.yml no longer asks for.

The plan removes one instance at a time, the highest index first. Each instance has one phase, which
has the instance's name. The phase begins with the *leaving steps*: the tasks that svc.yml's own
plan `decommission` lists, for example to hand the data over to other instances. The other steps
only show how `stopping.py` then kills the tasks and removes the record.
"""

from collections.abc import Callable, Iterator

from holdfast.core.instances.pod_plans import (
    DECOMMISSION_PLAN,
    decommission_steps,
    is_decommission_step_done,
    status_of_tasks,
)
from holdfast.core.plans.derive import DECOMMISSION, PlanInputs, step_name
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod, surplus_instances
from holdfast.service.model import PodSpec, ServiceSpec, Strategy


def decommission_plan(inputs: PlanInputs) -> Plan:
    """Return the plan with the instances that were removed, and then those that are to go."""
    overrides = inputs.plan_overrides.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
    # Removed instances have no record any more. Their phases are remembered only to be shown.
    phases = list(inputs.finished.for_target(inputs.target_id).decommission)
    for pod in surplus_instances(inputs.service, inputs.pods):
        phases.append(decommission_phase(inputs, pod))
    return Plan(DECOMMISSION, Strategy.SERIAL, tuple(phases), interrupted=overrides.interrupted)


def decommission_phase(inputs: PlanInputs, pod: Pod) -> Phase:
    """Return the phase that removes one instance."""
    overrides = inputs.plan_overrides.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
    steps = list(leaving_steps(inputs.service, inputs.spec_of, pod, overrides, inputs.now))

    why_waiting = inputs.reasons.get(pod.name, "")
    for task in pod.tasks:
        name = f"kill-{pod.name}-{task.name}"
        if task.dead:
            steps.append(Step(name, pod.name, (task.name,), PlanStatus.COMPLETE))
        else:
            steps.append(Step(name, pod.name, (task.name,), PlanStatus.IN_PROGRESS, why_waiting))

    # These steps stay PENDING, because the phase is finished as soon as the record is removed.
    resource_ids = sorted(pod.reservation.resource_ids) if pod.reservation else []
    for resource_id in resource_ids:
        steps.append(Step(f"unreserve-{resource_id}", pod.name, (), PlanStatus.PENDING))
    steps.append(Step(f"erase-{pod.name}", pod.name, (), PlanStatus.PENDING))
    is_paused = pod.name in overrides.phases
    return Phase(pod.name, Strategy.SERIAL, tuple(steps), is_paused)


def leaving_steps(
    service: ServiceSpec,
    spec_of: Callable[[Pod], PodSpec],
    pod: Pod,
    overrides: PlanOverrides,
    now: float,
) -> Iterator[Step]:
    """Yield the leaving steps of an instance. An instance that never ran has none.

    A step may start a server (goal RUNNING) because a later one-off task needs it. Such a step
    counts as complete once the one-off tasks of this step and of all later steps have finished,
    even if the server has ended since. For example, with the steps `[server]` and `[drain]`, both
    are complete when `drain` has finished. `spec_of` returns the pod that an instance was launched
    as.
    """
    if not pod.tasks:
        return
    spec = spec_of(pod)
    steps = [(step_name(pod.name, tasks), tasks) for tasks in decommission_steps(service, pod)]
    needed_steps = 0  # The steps up to the last one that has an unfinished one-off task.
    for number, (name, tasks) in enumerate(steps):
        is_forced = (pod.name, name) in overrides.forced
        if not is_forced and not is_decommission_step_done(spec, pod, tasks, now):
            needed_steps = number + 1
    for number, (name, tasks) in enumerate(steps):
        is_forced = (pod.name, name) in overrides.forced
        if number < needed_steps and not is_forced:
            status = status_of_tasks(spec, pod, tasks, DECOMMISSION_PLAN, now)
        else:
            status = PlanStatus.COMPLETE
        yield Step(name, pod.name, tasks, status)


def steps_to_launch(plan: Plan) -> list[Step]:
    """Return the leaving steps of the decommission plan that may be worked on now."""
    # Only the steps that kill a task are IN_PROGRESS. The steps after them have no tasks.
    return [
        step
        for step in plan.candidates()
        if step.tasks and step.status is not PlanStatus.IN_PROGRESS
    ]
