"""Tells why a run that nobody ordered must wait, and why a decommission waits for a run."""

from collections.abc import Collection, Iterator

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.shortage import Shortage
from holdfast.core.triggers.runs import launched_by
from holdfast.service.model import Goal, PlanSpec, ServiceSpec
from holdfast.service.plan_parameters import tasks_of


def stops_servers(service: ServiceSpec, plan: PlanSpec) -> bool:
    """Return whether the plan itself takes instances down. Then it must not wait in mid-run."""
    return any(
        other.goal is Goal.RUNNING and pod.resources(other).id == pod.resources(task).id
        for pod, task in tasks_of(service, plan)
        for other in pod.tasks
    )


def has_steps(service: ServiceSpec, plan: PlanSpec) -> bool:
    """Return whether a run would launch anything."""
    pods = ((phase, service.pod(phase.pod)) for phase in plan.phases)
    return any(phase.steps_of(pod, index) for phase, pod in pods for index in range(pod.count))


def absent(ledger: Ledger, plan: PlanSpec, down: Collection[str]) -> Iterator[str]:
    """Yield the instances of the plan's pods that should serve, and do not."""
    service = ledger.service
    grows = plan.triggers.after_growth if plan.triggers is not None else ()
    for spec in map(service.pod, dict.fromkeys((*(each.pod for each in plan.phases), *grows))):
        for index in range(spec.count):
            name = f"{spec.type}-{index}"
            if name in down:
                yield name
            elif name not in ledger.pods:  # its step of the deployment was marked as complete
                planned = planned_tasks(service, spec.type, index)
                if any(spec.task(task).goal is Goal.RUNNING for task in planned):
                    yield name


def growth_at_work(ledger: Ledger, pod_type: str) -> str:
    """Return which task an instance of the type waits for before it leaves; "" if none.

    A cleanup would remove the data that this one hands over, as not belonging there yet.
    """
    for name, plan in ledger.service.triggered.items():
        if plan.triggers is None or pod_type not in plan.triggers.after_growth:
            continue
        for pod, task, _ in launched_by(ledger, name):
            stays = ledger.rank(pod.name) is not None
            if stays and task.live and ledger.spec_of(pod).ends(task.name):
                return f"{task.name} of {pod.name} must end first, which plan {name} has started"
    return ""


def lacking(service: ServiceSpec, plan: PlanSpec, shortage: Shortage) -> str:
    """Return which secret or certificate the tasks of the plan wait for; "" if none."""
    reasons = (
        shortage.of(pod, [task.name]) or shortage.of_own(pod, [task.name])
        for pod, task in tasks_of(service, plan)
    )
    return next(filter(None, reasons), "")
