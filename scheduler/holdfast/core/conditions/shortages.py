"""Conditions of what a launch would lack: a secret, a certificate or a runtime."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import ERROR, Code
from holdfast.core.conditions.condition import (
    About,
    Condition,
    Subject,
    condition,
)
from holdfast.core.records.fetched import was_offered_runtimes
from holdfast.core.view import View
from holdfast.service.model import Goal, PodSpec


def of_shortages(view: View) -> Iterator[Condition]:
    """Yield the pod types whose instances could not start."""
    for spec in view.service.pods:
        if spec.count and (why := view.shortage.of(spec, (task.name for task in spec.tasks))):
            text = f"no instance of {spec.type} can start: {why}"
            subject = Subject(About.POD, spec.type)
            severity = ERROR if _none_serves(view, spec) else None
            has_runtimes = view.shortage.runtimes.issuperset(spec.runtimes)
            code = Code.SECRET_MISSING if has_runtimes else Code.RUNTIME_MISSING
            since = view.short_since or view.begun
            if not has_runtimes and _have_their_runtimes(view, spec):
                text = f"{spec.type} cannot get its new definition: {why}"
                found = condition(code, subject, since, text, "holdfast update rollback")
                yield replace(found, data="Instances run and restart with their former definition.")
            else:
                yield condition(code, subject, since, text, "holdfast explain", severity)
    yield from _without_python(view)


def _have_their_runtimes(view: View, spec: PodSpec) -> bool:
    """Return whether the pod type has instances, and all were launched with served runtimes."""
    pods = (pod for pod in view.pods.values() if pod.type == spec.type)
    launched = [view.launched_as(pod, task) for pod in pods for task in pod.tasks]
    served = view.shortage.runtimes
    return bool(launched) and all(served.issuperset(each.runtimes) for each in launched)


def _without_python(view: View) -> Iterator[Condition]:
    """Only an agent knows whether it has its own Python, so this warning holds up no restart."""
    if view.shortage.runtimes:
        return
    types = {pod.type for pod in view.pods.values() if was_offered_runtimes(pod)}
    for spec in view.service.pods:
        if spec.type in types and not view.shortage.of(spec, ()):
            text = (
                f"instances of {spec.type} were started with runtimes, but this scheduler has none."
                " They cannot start again on an agent without Python. Start it with --runtimes"
            )
            yield condition(
                Code.RUNTIME_MISSING, Subject(About.POD, spec.type), view.begun, text, ""
            )


def _none_serves(view: View, spec: PodSpec) -> bool:
    """Return whether the pod type has servers, and no instance of it runs."""
    runs = any(pod.type == spec.type and pod.has_live_tasks for pod in view.pods.values())
    return not runs and any(task.goal is Goal.RUNNING for task in spec.tasks)
