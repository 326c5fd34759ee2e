"""Adds to the preview of an update which plans the update will trigger.

`holdfast plan preview` shows what a new svc.yml would do to each pod instance. The update may also
start plans with the triggers `after-change` or `after-growth`. This module predicts that, and adds
a remark such as "plan users runs again" to each instance in which such a plan launches a task.

A `View` is a snapshot of the running service. A `TriggerRecord` is the stored state of one plan.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.triggers.changes import definition_fingerprints
from holdfast.core.view import View
from holdfast.service.model import PlanSpec, ServiceSpec
from holdfast.service.update_preview import NOTHING, InstancePreview


def with_triggered_plans(
    previews: Iterable[InstancePreview], view: View | None, new: ServiceSpec
) -> Iterator[InstancePreview]:
    """Yield the previews, each with the plans that the definition `new` triggers in its instance.

    `view` is None for a new service.
    """
    remarks: dict[str, list[str]] = {}
    for plan in new.triggered.values():
        record = view.trigger_records.get(plan.name) if view is not None else None
        if _triggers_change(view, new, plan, record) or _triggers_growth(view, new, plan, record):
            for name in _instances_with_steps(new, plan):
                remarks.setdefault(name, []).append(_describe_run(plan, record))

    for preview in previews:
        if preview.name not in remarks:
            yield preview
            continue
        phrases = []
        if preview.reason:
            phrases.append(preview.reason)
        elif preview.action == NOTHING:
            phrases.append("no restart")
        phrases += remarks[preview.name]
        yield replace(preview, reason="; ".join(phrases))


def _triggers_change(
    view: View | None, new: ServiceSpec, plan: PlanSpec, record: TriggerRecord | None
) -> bool:
    """Return whether the update changes a task of `after-change`, or adds or removes volumes."""
    new_fingerprints = definition_fingerprints(new, plan)
    if not new_fingerprints:
        return False  # The plan has no `after-change`.
    if view is None or record is None:
        return True  # The trigger is new, so the plan gets its first run.
    for name, fingerprints in new_fingerprints.items():
        # `record.inputs` has the stored fingerprint (a hash) of each task's definition.
        if record.inputs.get(name) not in fingerprints:
            return True
    return _counts_with_volumes(view.service) != _counts_with_volumes(new)


def _counts_with_volumes(service: ServiceSpec) -> dict[str, int]:
    """Return the number of instances of each pod type that has volumes."""
    return {pod.type: pod.count for pod in service.pods if pod.count and pod.volume_paths}


def _triggers_growth(
    view: View | None, new: ServiceSpec, plan: PlanSpec, record: TriggerRecord | None
) -> bool:
    """Return whether a pod type of `after-growth` gets more instances. A new type does not grow."""
    if view is None or view.deployed_config_id is None or plan.triggers is None:
        return False
    old_counts = {pod.type: pod.count for pod in view.configs[view.deployed_config_id].pods}
    if record is not None:
        # These are the counts that earlier runs have covered. They are lower than the deployed
        # counts while an earlier growth still awaits its run.
        old_counts.update(record.counts)
    return any(
        pod_type in old_counts and new.pod(pod_type).count > old_counts[pod_type]
        for pod_type in plan.triggers.after_growth
    )


def _instances_with_steps(service: ServiceSpec, plan: PlanSpec) -> set[str]:
    names = set()
    for phase in plan.phases:
        pod = service.pod(phase.pod)
        for index in range(pod.count):
            if phase.steps_of(pod, index):
                names.add(f"{pod.type}-{index}")
    return names


def _describe_run(plan: PlanSpec, record: TriggerRecord | None) -> str:
    text = f"plan {plan.name} runs"
    if record is not None and record.run is not None:
        text += " again"
    if record is not None and record.suspended is not None:
        text += f" after `holdfast plan resume {plan.name}`"
    return text
