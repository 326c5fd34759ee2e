"""Corrects what conditions say of the data, for instances whose volumes are on no agent."""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.progress.replicated import is_replicated, replicated_of
from holdfast.core.view import View
from holdfast.service.instance_names import type_of

_FAILS_OVER = (
    "Its data is in its storage, not on that agent. A failover keeps all that it has synced."
)
_NOT_COPIED = "Its data is in its storage, and on neither agent. Nothing is copied."
_DATA = {
    Code.DISASTER: "The volumes are in their storage. A failover keeps all that was synced.",
    Code.DECISION_NEEDED: _FAILS_OVER,
    Code.AGENT_UNREACHABLE: _FAILS_OVER,
    Code.MOVING: _NOT_COPIED,
    Code.MOVE_FAILED: _NOT_COPIED,
    Code.MOVE_BLOCKED: _NOT_COPIED,
    Code.MOVE_NOT_STARTED: _NOT_COPIED,
}
_LOST = (Code.DISASTER, Code.DECISION_NEEDED, Code.AGENT_UNREACHABLE)
_EXTERNAL = "The data is on external volumes. An instance that is replaced mounts the same ones."
_OF_SEVERAL = (Code.TOO_MANY_DOWN, Code.DISASTER)
_NOT_SEEN = "The storage refuses the scheduler, so it is not known whether the data is there."
_SOME = "Those with replicated volumes keep their data in a failover."


def with_replicated_data(view: View, found: list[Condition]) -> list[Condition]:
    """Return the conditions, each with what it means for the data that its instances have."""
    damaged = {each.instance: each for each in found if each.code is Code.VOLUME_DAMAGED}
    found = [_not_started(each, damaged) for each in found] if damaged else found
    found = [_corrected(view, each) if each.code in _DATA else each for each in found]
    return [_without_promise(view, each) for each in found] if view.replicas.volumes else found


def _without_promise(view: View, found: Condition) -> Condition:
    """Only a storage that shows the volumes of an instance proves that they are kept."""
    if found.subject.about is not About.INSTANCE and found.code not in _OF_SEVERAL:
        return found
    pods = filter(None, map(view.pods.get, found.instances))
    ids = [each.id for pod in pods for each in replicated_of(view, pod) if each.created]
    if lacking := view.replicas.lacking(ids):
        return replace(found, other_data=f"The storage does not have volume {', '.join(lacking)}.")
    return replace(found, other_data=_NOT_SEEN) if view.replicas.refused(ids) else found


def _not_started(found: Condition, damaged: Mapping[str | None, Condition]) -> Condition:
    """No task has started on a damaged volume, so there is no log."""
    cause = damaged.get(found.instance)
    if cause is None or found.code is not Code.INSTANCE_CRASHING:
        return found
    text = f"{found.instance} cannot start, because {cause.subject} is damaged"
    return replace(found, text=text, command=cause.command, other_data=cause.data)


def _corrected(view: View, found: Condition) -> Condition:
    move = view.moves.get(found.instance or "")
    if move is not None and move.storage and _DATA[found.code] is _NOT_COPIED:
        return found
    replicated = [is_replicated(view, name) for name in found.instances]
    if not any(replicated):
        types = set(map(type_of, found.instances))
        specs = [spec for spec in view.service.pods if spec.type in types]
        is_external = specs and all(s.external_volumes and not s.volume_paths for s in specs)
        return (
            replace(found, other_data=_EXTERNAL) if is_external and found.code in _LOST else found
        )
    data = _DATA[found.code] if all(replicated) else f"{found.data} {_SOME}"
    return replace(found, other_data=data)
