"""Previews an update for the instances as they are now: running, down or unreachable."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.instances.availability import away_since
from holdfast.core.records.pods import Pod
from holdfast.core.updates.existing import launched_as
from holdfast.core.view import View
from holdfast.service.model import ServiceSpec
from holdfast.service.update_preview import NOTHING, InstancePreview, preview_update


def preview_now(view: View, new: ServiceSpec) -> Iterator[InstancePreview]:
    """Yield what the update does to each instance, and whether its agent is out of reach."""
    idle = {name for name, pod in view.pods.items() if _is_idle(pod)}
    for each in preview_update(launched_as(view), new, idle):
        pod = view.pods.get(each.name)
        if pod is None or each.action == NOTHING or away_since(pod, view.away) is None:
            yield each
        else:
            waits = "its agent is UNREACHABLE, so this waits until it is back or replaced"
            yield replace(each, reason=f"{waits}; then: {each.reason}")


def _is_idle(pod: Pod) -> bool:
    """Return whether each task has ended, or has crashed and is not ready again."""
    return all(task.dead or (task.failures and not task.running) for task in pod.tasks)
