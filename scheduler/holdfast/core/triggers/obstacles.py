"""Finds the reasons why a plan with triggers must wait, or makes a decommission wait.

Such a plan starts by itself: on a schedule, after a scale-up, or after a change. No operator is
there to choose a good moment. So `runner.py` uses these checks to keep a run away from instances
that are down, and from tasks whose secrets are missing. `Ledger` has the records of the service.
"""

from collections.abc import Collection, Iterator

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.shortage import Shortage
from holdfast.core.triggers.runs import tasks_launched_by
from holdfast.service.model import Goal, PlanSpec, ServiceSpec
from holdfast.service.plan_parameters import tasks_of


def stops_servers(service: ServiceSpec, plan: PlanSpec) -> bool:
    """Return whether a task of the plan needs the resource set of a task with the goal RUNNING.

    Such a plan takes instances down itself. So its run must not wait for instances that are down.
    """
    for pod, task in tasks_of(service, plan):
        for other in pod.tasks:
            if other.goal is Goal.RUNNING and pod.resources(other).id == pod.resources(task).id:
                return True
    return False


def has_steps(service: ServiceSpec, plan: PlanSpec) -> bool:
    """Return whether a run of the plan would launch any task."""
    for phase in plan.phases:
        pod = service.pod(phase.pod)
        if any(phase.steps_of(pod, index) for index in range(pod.count)):
            return True
    return False


def instances_not_serving(ledger: Ledger, plan: PlanSpec, down: Collection[str]) -> Iterator[str]:
    """Yield the instances that concern the plan, and are `down` or were never launched.

    The plan is concerned with the pod types of its phases, and with those of its `after-growth`.
    """
    service = ledger.service
    pod_types = [phase.pod for phase in plan.phases]
    if plan.triggers is not None:
        pod_types += plan.triggers.after_growth
    for pod_type in dict.fromkeys(pod_types):
        spec = service.pod(pod_type)
        for index in range(spec.count):
            name = f"{pod_type}-{index}"
            if name in down:
                yield name
            elif name not in ledger.pods:
                # The instance was never launched, because an operator has forced its deploy step to
                # complete. That only matters if it should run a server.
                planned = planned_tasks(service, pod_type, index)
                if any(spec.task(task).goal is Goal.RUNNING for task in planned):
                    yield name


def why_leaving_waits_for_cleanup(ledger: Ledger, pod_type: str) -> str | None:
    """Return why an instance of the type must not hand its data over and leave yet, or None.

    After a scale-down, a leaving instance may move its data to the instances that stay. It must
    wait while a one-off task of an `after-growth` plan runs in one of those. Such a task is
    typically a cleanup, which deletes the data that its instance does not own. It would also delete
    the data that is just arriving.
    """
    for name, plan in ledger.service.triggered.items():
        if plan.triggers is None or pod_type not in plan.triggers.after_growth:
            continue
        for pod, task, _ in tasks_launched_by(ledger, name):
            stays = ledger.position_if_wanted(pod.name) is not None
            if stays and task.live and ledger.spec_of(pod).ends(task.name):
                return f"{task.name} of {pod.name} must end first, which plan {name} has started"
    return None


def why_secrets_missing(service: ServiceSpec, plan: PlanSpec, shortage: Shortage) -> str | None:
    """Return which secret or certificate a task of the plan lacks, or None if none is missing."""
    for pod, task in tasks_of(service, plan):
        why = shortage.why_tasks_wait(pod, [task.name]) or shortage.why_task_secrets_missing(
            pod, [task.name]
        )
        if why:
            return why
    return None
