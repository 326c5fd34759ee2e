"""Reports the pod instances that should stop, but keep running.

A condition is a fault, or work under way, that operators are shown. `summary.py` calls
`of_blocked_stops` with the view, a snapshot of the service. Two situations lead to a condition:

- An operator has started the maintenance of a host, and an instance still runs there. The operator
  must not switch the host off yet.
- The disruption check of an instance has refused a stop for a long time. That check is defined
  in svc.yml. The scheduler asks it before each stop on purpose, and the service can say "not now".
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition, instance_subject
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.plans import STUCK_SECONDS
from holdfast.core.disruption.disruption_check import DisruptionAction
from holdfast.core.instances.data_loss import duration
from holdfast.core.view import View

REFUSAL_GRACE_SECONDS = 600.0
"""A refusal of the disruption check is reported after this time. A service may refuse the next stop
for a while, until the previously restarted instance has caught up."""

MAINTENANCE_REFUSAL_GRACE_SECONDS = 120.0
"""During a maintenance, a refusal becomes a warning sooner, because a person waits for the host."""


class PendingMaintenanceStop(NamedTuple):
    """The stop of an instance on a host in maintenance, which has not begun yet."""

    host: str
    """The host that is in maintenance."""
    why: str
    """Why the stop has not begun."""


def of_blocked_stops(view: View) -> Iterator[Condition]:
    """Yield a condition for each instance that delays a maintenance, or whose stop is refused."""
    pending_stops = pending_maintenance_stops(view)
    for name, stop in pending_stops.items():
        yield _delays_maintenance(view, name, stop)
    yield from _of_long_refusals(view, already_reported=pending_stops)


def _delays_maintenance(view: View, name: str, stop: PendingMaintenanceStop) -> Condition:
    """Return the condition of an instance on a host in maintenance. It is only INFO at first."""
    # A cordon is the record of an operator's `maintenance start` on a host.
    maintenance_began = view.maintenance.cordons[stop.host].at
    has_waited_long = view.taken_at - maintenance_began >= STUCK_SECONDS
    refusal = view.maintenance.refused_stops.get(name)
    is_refused_long = (
        refusal is not None and view.taken_at - refusal.since >= MAINTENANCE_REFUSAL_GRACE_SECONDS
    )
    code = ConditionCode.STOP_BLOCKED
    severity = code.severity if has_waited_long or is_refused_long else INFO
    text = f"{name} still runs, so do not take {stop.host} down for its maintenance yet: {stop.why}"
    command = "holdfast maintenance show"
    return make_instance_condition(
        view, code, instance_subject(name), maintenance_began, text, command, severity
    )


def _of_long_refusals(view: View, already_reported: Collection[str]) -> Iterator[Condition]:
    """Yield a condition for each stop outside a maintenance that has been refused for too long."""
    for name, refusal in view.maintenance.refused_stops.items():
        if name in already_reported or refusal.action is DisruptionAction.MAINTENANCE:
            continue
        refused_seconds = view.taken_at - refusal.since
        if refused_seconds < REFUSAL_GRACE_SECONDS:
            continue
        # `refusal.reason` is why the stop is wanted, and `refusal.why` is the check's answer.
        text = (
            f"{name} is to stop, because {refusal.reason}. Its disruption check has refused"
            f" that for {duration(refused_seconds)}: {refusal.why}"
        )
        command = f"holdfast explain {name}"
        yield make_instance_condition(
            view, ConditionCode.STOP_BLOCKED, instance_subject(name), refusal.since, text, command
        )


def pending_maintenance_stops(view: View) -> dict[str, PendingMaintenanceStop]:
    """Return, by name, the instances on hosts in maintenance whose stop has not begun."""
    hosts_in_maintenance = view.maintenance.cordons
    if not hosts_in_maintenance:
        return {}
    pending_stops = {}
    for name, pod in view.pods.items():
        if pod.reservation is None or pod.reservation.hostname not in hosts_in_maintenance:
            continue
        # Such a task runs on a reachable agent, and the scheduler has not begun to kill it.
        if any(task.live and task.stop_cause is None and not task.uncertain for task in pod.tasks):
            why = _explain_pending_stop(view, name)
            pending_stops[name] = PendingMaintenanceStop(pod.reservation.hostname, why)
    return pending_stops


def _explain_pending_stop(view: View, name: str) -> str:
    # The last refusal is preferred to the present reason for the wait. The check is asked again and
    # again, and the text should not change each time.
    if refusal := view.maintenance.refused_stops.get(name):
        return f"its disruption check does not allow stopping it: {refusal.why}"
    explanation = view.explanations.get(name)
    return explanation.reason if explanation else "it waits for its turn"
