"""Describes how far an adoption is, and which command the operator types next.

In an adoption, Holdfast takes over the instances of an *old scheduler* (dcos-commons or Marathon)
one at a time. Until `holdfast adopt finish`, the operator can give them back. A *twin* is a second
copy of an adopted instance that the old scheduler has started by mistake.

All functions read a view, which is a snapshot of the service.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from holdfast.core.adoption.commands import describe_unreturnable, instances_in_adoption
from holdfast.core.adoption.twins import why_twins_prevent_finish
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.records.pods import AdoptionStage, Pod
from holdfast.core.view import View
from holdfast.service.update_preview import NOTHING, InstancePreview


class InstanceAdoptionState(NamedTuple):
    """The state of one instance in an adoption."""

    pod: Pod
    done: bool
    """Whether the instance serves under the scheduler that the operator has chosen for it."""
    description: str
    """The state as the rest of a sentence that begins with the instance's name."""


class AdoptionSummary(NamedTuple):
    """The state of the entire adoption."""

    description: str
    next_command: str
    """What the operator types next. It is "" while the adoption continues by itself."""


def instance_adoption_states(view: View) -> Iterator[InstanceAdoptionState]:
    """Yield the state of each instance that takes part in the adoption, if there is one."""
    record = view.adoption
    if record is None:
        return
    old = record.scheduler if record.was_running else f"a suspended app of {record.scheduler}"
    for pod, adoption in instances_in_adoption(view):
        if adoption.stage is AdoptionStage.BETWEEN:
            state = "is being adopted" if adoption.wanted else f"is being given back to {old}"
            yield InstanceAdoptionState(pod, False, state)
        elif pod.is_run_by_old_scheduler:
            state = f"is being started by {old}" if adoption.owed else f"belongs to {old}"
            yield InstanceAdoptionState(pod, not (adoption.wanted or adoption.owed), state)
        else:
            serves = pod.name not in view.maintenance.down
            state = "is adopted" if serves else "is adopted, and must start and stay ready"
            if any(twin.pod == pod.name for twin in view.adoption_twins):
                state += f", but {record.scheduler} has a twin of it"
            yield InstanceAdoptionState(pod, adoption.wanted and serves, state)


def adoption_summary(view: View) -> AdoptionSummary:
    """Return the state of the adoption, with any twins that keep it from finishing."""
    record = view.adoption
    assert record is not None
    description, next_command = adoption_summary_without_twins(view)
    if why := why_twins_prevent_finish(view.adoption_twins, record, view):
        description += f". The adoption cannot finish: {why}"
    return AdoptionSummary(description, next_command)


def adoption_summary_without_twins(view: View) -> AdoptionSummary:
    """Return the state of the adoption without a description of its twins."""
    record = view.adoption
    assert record is not None
    if not record.source:  # the operator has not named the old service yet
        if view.pods:
            text = "the rebuild has left instances to be adopted"
        else:
            text = "the service starts nothing until it adopts its instances"
        return AdoptionSummary(text, "holdfast adopt plan --from SOURCE")

    adopted_count = sum(not pod.is_unadopted for pod in view.pods.values())
    text = f"{adopted_count} of {len(view.pods)} instances are adopted from {record.scheduler}"
    if record.finishing and view.adoption_twins:
        return AdoptionSummary(text, "holdfast adopt finish")

    unfinished = [
        f"{item.pod.name} {item.description}"
        for item in instance_adoption_states(view)
        if not item.done
    ]
    if record.finishing or unfinished or not adopted_count:
        present_work = unfinished[0] if unfinished else "the adoption is ending"
        return AdoptionSummary(f"{text}; {view.adoption_wait_reason or present_work}", "")
    if adopted_count < len(view.pods):
        return AdoptionSummary(f"{text}, and the adoption is paused", "holdfast adopt start")
    text += ". While the way back is open, they cannot be moved, resized or restored"
    return AdoptionSummary(text + describe_unreturnable(view), "holdfast adopt finish")


def preview_during_adoption(
    previews: Iterable[InstancePreview], view: View
) -> Iterator[InstancePreview]:
    """Correct the preview of an update: it does nothing to an instance that is not adopted."""
    for preview in previews:
        why = why_not_ours(view, view.pods.get(preview.name))
        yield InstancePreview(preview.name, NOTHING, f"it {why}") if why else preview
