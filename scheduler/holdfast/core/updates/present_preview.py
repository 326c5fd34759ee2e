"""Previews an update for the instances as they are now: running, down or unreachable."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.instances.availability import away_since
from holdfast.core.instances.volumes import departures
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Pod
from holdfast.core.updates.existing import launched_as
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec
from holdfast.service.update_preview import NOTHING, START, InstancePreview, preview_update


def preview_now(view: View, new: ServiceSpec) -> Iterator[InstancePreview]:
    """Yield what the update does to each instance, and whether its agent is out of reach."""
    idle = {name for name, pod in view.pods.items() if _is_idle(pod)}
    former = _former_volumes(view, new)
    for each in preview_update(launched_as(view), new, idle):
        pod = view.pods.get(each.name)
        if each.action == START and (volume := former.get(each.name)):
            reason = (
                f"{each.reason}, with EMPTY volumes. To give it its former data afterwards, type"
                f" `holdfast volumes restore {volume}`"
            )
            yield replace(each, reason=reason)
        elif pod is None or each.action == NOTHING or away_since(pod, view.away) is None:
            yield each
        else:
            waits = "its agent is UNREACHABLE, so this waits until it is back or replaced"
            yield replace(each, reason=f"{waits}; then: {each.reason}")


def _former_volumes(view: View, new: ServiceSpec) -> dict[str, str]:
    """Return the volume that each removed instance has left, if no other instance has its data."""
    alone = {spec.type for spec in new.pods if spec.min_serving_copies is None}
    return {
        left.pod: left.volume
        for left in sorted(departures(view, view.at), key=lambda left: left.at)
        if left.code is CauseCode.DECOMMISSIONED and type_of(left.pod) in alone
        if left.volume not in view.intents
    }


def _is_idle(pod: Pod) -> bool:
    """Return whether each task has ended, or has crashed and is not ready again."""
    return all(task.dead or (task.failures and not task.running) for task in pod.tasks)
