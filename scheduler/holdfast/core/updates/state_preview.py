"""Previews an update for the pod instances in their current state: running, down or unreachable.

`holdfast plan preview` shows what a new svc.yml would do to each instance. `preview_update` finds
that out by comparing definitions. This module gives it what each instance really runs, and adds two
warnings from the `View` (a snapshot of the running service):

- An instance that was removed earlier starts with empty volumes, although its old volumes are kept.
- An instance on an unreachable agent cannot be updated yet.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.instances.availability import agent_away_since
from holdfast.core.instances.volumes import data_departures
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Pod
from holdfast.core.updates.existing import launched_pod_specs
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec
from holdfast.service.update_preview import NOTHING, START, InstancePreview, preview_update


def preview_in_current_state(view: View, new: ServiceSpec) -> Iterator[InstancePreview]:
    """Yield what an update to the definition `new` would do to each instance."""
    down = {name for name, pod in view.pods.items() if _has_no_working_task(pod)}
    kept_volumes = _volumes_of_removed_instances(view, new)
    for preview in preview_update(launched_pod_specs(view), new, down):
        kept_volume = kept_volumes.get(preview.name)
        if preview.action == START and kept_volume:
            reason = (
                f"{preview.reason}, with EMPTY volumes. To give it its former data afterwards, type"
                f" `holdfast volumes restore {kept_volume}`"
            )
            yield replace(preview, reason=reason)
        elif preview.action != NOTHING and _is_unreachable(view, preview.name):
            warning = "its agent is UNREACHABLE, so this waits until it is back or replaced"
            yield replace(preview, reason=f"{warning}; then: {preview.reason}")
        else:
            yield preview


def _volumes_of_removed_instances(view: View, new: ServiceSpec) -> dict[str, str]:
    """Return the id of a kept volume of each decommissioned instance, by the instance's name.

    The latest removal counts. The id is "" if that removal has left nothing to restore. Pod types
    with `min-serving-copies` are left out, because their other instances have the same data.
    """
    types_with_own_data = {spec.type for spec in new.pods if spec.min_serving_copies is None}
    volumes = {}
    # A departure is an occasion on which an instance has left its volumes. `code` says why.
    departures = data_departures(view, view.taken_at)
    for departure in sorted(departures, key=lambda departure: departure.at):
        if departure.code is not CauseCode.DECOMMISSIONED:
            continue
        is_being_destroyed = departure.volume in view.destroy_intents
        if type_of(departure.pod) in types_with_own_data and not is_being_destroyed:
            volumes[departure.pod] = departure.volume
    return volumes


def _is_unreachable(view: View, name: str) -> bool:
    pod = view.pods.get(name)
    return pod is not None and agent_away_since(pod, view.unreachable_agents) is not None


def _has_no_working_task(pod: Pod) -> bool:
    """Return whether each task has ended, or has crashed and is not ready again."""
    return all(task.dead or (task.failure_count and not task.running) for task in pod.tasks)
