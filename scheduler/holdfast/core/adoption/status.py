"""Tells how far an adoption is, and what an operator does next."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from holdfast.core.adoption.orders import adopting, without_way_back
from holdfast.core.adoption.twins import why_not_finished
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.records.pods import Pod, Stage
from holdfast.core.view import View
from holdfast.service.update_preview import NOTHING, InstancePreview


class Progress(NamedTuple):
    """The instance is `done` once it serves under the scheduler that is to have it."""

    pod: Pod
    done: bool
    words: str


def progress(view: View) -> Iterator[Progress]:
    """Yield each instance that takes part."""
    if (record := view.adoption) is None:
        return
    old = record.scheduler if record.was_running else f"a suspended app of {record.scheduler}"
    for pod, its in adopting(view):
        if its.stage is Stage.BETWEEN:
            words = "is being adopted" if its.wanted else f"is being given back to {old}"
            yield Progress(pod, False, words)
        elif pod.is_old:
            words = f"is being started by {old}" if its.owed else f"belongs to {old}"
            yield Progress(pod, not (its.wanted or its.owed), words)
        else:
            serves = pod.name not in view.upkeep.down
            words = "is adopted" if serves else "is adopted, and must start and stay ready"
            if any(twin.pod == pod.name for twin in view.twins):
                words += f", but {record.scheduler} has a twin of it"
            yield Progress(pod, its.wanted and serves, words)


def summary(view: View) -> tuple[str, str]:
    """Return the state in words, and the operator's next command; "" while it goes on by itself."""
    record = view.adoption
    assert record is not None
    text, command = stage_summary(view)
    if why := why_not_finished(view.twins, record, view):
        text += f". The adoption cannot finish: {why}"
    return text, command


def stage_summary(view: View) -> tuple[str, str]:
    """Return the same as `summary`, without the twins."""
    record, found = view.adoption, list(progress(view))
    assert record is not None
    if not record.source:
        text = "the service starts nothing until it adopts its instances"
        text = "the rebuild has left instances to be adopted" if view.pods else text
        return text, "holdfast adopt plan --from SOURCE"
    ours = sum(not pod.is_foreign for pod in view.pods.values())
    text = f"{ours} of {len(view.pods)} instances are adopted from {record.scheduler}"
    if record.finishing and view.twins:
        return text, "holdfast adopt finish"
    if record.finishing or not all(each.done for each in found) or not ours:
        busy = (f"{each.pod.name} {each.words}" for each in found if not each.done)
        return f"{text}; {view.adoption_waits or next(busy, 'the adoption is ending')}", ""
    if ours < len(view.pods):
        return f"{text}, and the adoption is paused", "holdfast adopt start"
    text += ". While the way back is open, they cannot be moved, resized or restored"
    return text + without_way_back(view), "holdfast adopt finish"


def in_adoption(pods: Iterable[InstancePreview], view: View) -> Iterator[InstancePreview]:
    """Yield the preview of an update, which does nothing to instances that are not adopted."""
    for each in pods:
        whose = why_not_ours(view, view.pods.get(each.name))
        yield InstancePreview(each.name, NOTHING, f"it {whose}") if whose else each
