"""Conditions of instances that are to stop, and go on running."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import INFO, Code
from holdfast.core.conditions.condition import Condition, instance
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.plans import STUCK_SECONDS
from holdfast.core.disruption.disruption_check import DisruptionAction
from holdfast.core.instances.data_loss import duration
from holdfast.core.view import View

REFUSED_SECONDS = 600.0
"""A service may refuse the next stop for a while, until the instance before has caught up."""

REFUSED_MAINTENANCE_SECONDS = 120.0
"""Here somebody waits for the machine."""


def of_blocked_stops(view: View) -> Iterator[Condition]:
    """Yield the instances that hold up a maintenance, or that their disruption check keeps."""
    waiting = waiting_for_maintenance(view)
    for name, (host, why) in waiting.items():
        since, refused = view.upkeep.cordons[host].at, view.upkeep.refused.get(name)
        is_urgent = view.at - since >= STUCK_SECONDS or (
            refused is not None and view.at - refused.since >= REFUSED_MAINTENANCE_SECONDS
        )
        text = f"{name} still runs, so do not take {host} down for its maintenance yet: {why}"
        command, severity = "holdfast maintenance show", None if is_urgent else INFO
        yield affecting(view, Code.STOP_BLOCKED, instance(name), since, text, command, severity)
    for name, refused in view.upkeep.refused.items():
        lasts = view.at - refused.since
        is_told = name in waiting or refused.action is DisruptionAction.MAINTENANCE
        if lasts >= REFUSED_SECONDS and not is_told:
            text = (
                f"{name} is to stop, because {refused.reason}. Its disruption check has refused"
                f" that for {duration(lasts)}: {refused.why}"
            )
            command = f"holdfast explain {name}"
            yield affecting(view, Code.STOP_BLOCKED, instance(name), refused.since, text, command)


def waiting_for_maintenance(view: View) -> dict[str, tuple[str, str]]:
    """Return the instances on hosts in maintenance whose stop has not begun: the host, and why."""
    found = {}
    for name, pod in view.pods.items() if view.upkeep.cordons else ():
        held = pod.reservation
        if held is None or held.hostname not in view.upkeep.cordons:
            continue
        if any(task.live and task.stopping is None and not task.uncertain for task in pod.tasks):
            found[name] = held.hostname, _why(view, name)
    return found


def _why(view: View, name: str) -> str:
    if refused := view.upkeep.refused.get(name):  # which stays while the check is repeated
        return f"its disruption check does not allow stopping it: {refused.why}"
    explanation = view.explanations.get(name)
    return explanation.reason if explanation else "it waits for its turn"
