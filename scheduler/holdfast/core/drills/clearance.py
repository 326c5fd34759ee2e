"""The last checks before a drill causes its fault.

A *drill* causes a fault on purpose, such as killing a task. Its targets are chosen when it starts.
The drill then tests its *probe*, the client that writes during the fault, which takes some seconds.
The cluster may change meanwhile, so the safety rules are applied again just before the fault.

The final decision is made by the *gate* of each service that loses a pod instance. Every deliberate
stop of an instance needs the gate's permission. The gate enforces `max-unavailable`, and asks the
service's *disruption check*: a test in svc.yml by which the service itself says whether it can do
without the instance now.
"""

from dataclasses import replace

from holdfast.core.drills import safety_rules
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.faults.driver import FaultDriver
from holdfast.core.drills.probe import Probe
from holdfast.core.drills.targets import leader_names, running_executor
from holdfast.core.records.drills import DrillRun
from holdfast.core.view import View
from holdfast.service.model import Fault


def request_clearance(context: DrillContext, probe: Probe, driver: FaultDriver) -> str | None:
    """Return why the fault must wait, or None if the fault is permitted.

    After None the caller must cause the fault in the same step: the gates have recorded the stop.
    """
    run = context.run
    view = context.view  # An immutable snapshot of the drill's service.
    if run.spec.fault is Fault.WATCH:
        return None  # This kind of drill only observes.

    views = {name: service.view(context.now) for name, service in context.services.items()}
    # The safety rules also need the facts about the scheduler's process.
    views[context.service_name] = replace(view, drill_site=context.site)
    if reason := safety_rules.why_no_longer_safe(views, context.service_name, run):
        return reason
    if reason := _why_targets_outdated(view, run):
        return reason
    # Any recent write will do, whenever it was sent.
    if not probe.writes_succeed(since=0.0):
        return f"no write is acknowledged{probe.error_suffix}"
    # The driver causes the fault. It may first need a report from the targets' executors.
    if not driver.prepare():
        return "an executor does not answer"

    # The loss of a machine also takes down the instances of other services on that machine.
    bystanders = safety_rules.bystanders(views, context.service_name, run.spec, run.hosts, run.zone)
    return _ask_gates(context, {context.service_name: list(run.instances), **bystanders})


def _why_targets_outdated(view: View, run: DrillRun) -> str | None:
    """Return how the targets have changed since they were chosen, or None if they have not."""
    for target in run.targets:
        pod = view.pods.get(target.instance)
        current = running_executor(view, pod) if pod else None
        if current is None or not set(target.task_ids) <= set(current.task_ids):
            return f"{target.instance} has restarted since the drill began"
    leaders = leader_names(view, run.spec.pod) or ()
    if run.spec.fault is Fault.KILL_LEADER and set(leaders).isdisjoint(run.instances):
        return f"{', '.join(run.instances)} no longer leads"
    return None


def _ask_gates(context: DrillContext, instances_by_service: dict[str, list[str]]) -> str | None:
    """Return the first refusal of a gate. If all gates agree, record the stops and return None."""
    run = context.run
    for service_name, instances in instances_by_service.items():
        # LOSE_DISK goes on to replace its own targets by instances with empty volumes.
        ends_in_replace = run.spec.fault is Fault.LOSE_DISK and service_name == context.service_name
        gate_access = context.services[service_name].core.drill_access
        refusal = gate_access.why_stop_refused(instances, run.name, ends_in_replace, context.now)
        if gate_access.has_asked_disruption_check:
            # The service's next step sends the request to its disruption check.
            context.services_to_step.add(service_name)
        if refusal:
            return refusal
    for service_name, instances in instances_by_service.items():
        context.services[service_name].core.drill_access.record_stop(instances)
    return None
