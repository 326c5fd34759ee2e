"""Decides which unused volumes may be the last copy of any data.

Every volume may be, unless there is evidence against it: the volume never had data of its own, its
instance serves on a proven copy of it, or enough instances serve whose data descends from it.
"""

from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import NamedTuple

from holdfast.core.instances.copies import has_copy, only_copy
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.placement.owner import RESOURCE_ID, SERVICE
from holdfast.core.records.causes import KEPT, LEFT_TO_PEERS, SHARED, Cause, CauseCode
from holdfast.core.records.contents import has_only_a_part, is_disposable
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.unrecorded import WAY_BACK
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

_UNKNOWN = f"the records do not show what it holds. If they are outdated, {WAY_BACK}"
_FORMER = "it is of another installation of this service, and is destroyed only with --owner {}"
_FOREIGN = "it is not this service's, so nothing is known of other copies"


class LastCopy(NamedTuple):
    """Why a volume may be the last copy. The doubt is `temporary` if it ends once instances serve.

    The volume `keeps_host` from being retired, unless it is replicated, forgotten, or of another
    service in a shared role.
    """

    why: str
    keeps_host: str = ""
    temporary: bool = False

    def __str__(self) -> str:
        return f"It may be the LAST COPY of its data: {self.why}"


class _Retired(NamedTuple):
    pod: str
    path: str
    reason: Cause
    host: str = ""


def last_copies(view: View) -> dict[str, LastCopy]:
    """Return by id the volumes that no instance uses, and that may be the last copy of any data."""
    found, retired = dict(_unknown(view)), dict(_retired_with_data(view))
    lack_of_peers = cache(partial(_lack_of_peers, view))
    for id_, left in retired.items():
        if _is_continued(view, left, retired):
            if not _serves(view, left.pod):
                why = f"{left.pod} is not known to serve on the copy, and this is the way back"
                found[id_] = LastCopy(why, left.host, temporary=True)
        elif left.reason.code not in LEFT_TO_PEERS:
            found[id_] = LastCopy(f"{left.pod} is not known to use a copy of it", left.host)
        elif lack := lack_of_peers(type_of(left.pod), left.reason.subject == SHARED):
            found[id_] = lack._replace(keeps_host=left.host)
    return found


def command_to_free(id_: str, last: Mapping[str, LastCopy]) -> str:
    """Return the command that destroys the volume, or the one that shows why it may be needed."""
    return "holdfast volumes list" if id_ in last else f"holdfast volumes destroy {id_}"


def _unknown(view: View) -> Iterator[tuple[str, LastCopy]]:
    for id_, item in view.quarantined.items():
        if item.kind == "volume":
            host = "" if item.labels.get(RESOURCE_ID) in view.given_up else item.hostname
            if not item.owner:
                yield id_, LastCopy(_UNKNOWN, host)
            elif view.service.shared_role is None or item.labels.get(SERVICE) == view.service.name:
                yield id_, LastCopy(_FORMER.format(item.owner), host)
            else:
                yield id_, LastCopy(_FOREIGN)
    yield from ((id_, LastCopy(_FOREIGN)) for id_ in view.replicas.foreign())
    for id_, image in view.replicas.volumes.items():
        if image.left and (why := view.replicas.why_away(image.storage)):
            yield id_, LastCopy(why)  # only its claim tells of a use that the records lack
    for move in view.moves.values():
        if move.target is not None and move.pod in view.doubted_moves:
            doubt = LastCopy(_UNKNOWN, move.target.hostname, temporary=move.copies)
            yield from ((volume.id, doubt) for volume in move.target.volumes)
            yield from ((id_, LastCopy(_UNKNOWN)) for id_ in move.images)


def _retired_with_data(view: View) -> Iterator[tuple[str, _Retired]]:
    for left in view.retired.values():
        for each in left.reservation.volumes:
            if not is_disposable(left, each) and not has_only_a_part(left.former):
                yield each.id, _Retired(left.pod, each.path, left.reason, left.reservation.hostname)
    for id_, image in view.replicas.volumes.items():
        gone = image.left
        if gone and image.created and (not gone.partial or gone.reason.subject == KEPT):
            yield id_, _Retired(image.pod, image.path, gone.reason)


def _is_continued(view: View, left: _Retired, retired: Mapping[str, _Retired]) -> bool:
    """Return whether one or more moves have copied the volume to one that its instance has now."""
    pod = view.pods.get(left.pod)
    present = {each.id for each in volumes_of(view, pod) if each.path == left.path} if pod else ()
    step: _Retired | None = left
    while step is not None and step.reason.code is CauseCode.MOVED:
        copies = step.reason.subject.split(",")
        if any(id_ in present for id_ in copies):
            return True
        later = filter(None, map(retired.get, copies))
        step = next((each for each in later if each.path == left.path), None)
    return False


def _lack_of_peers(view: View, pod_type: str, is_shared: bool) -> LastCopy | None:
    """Return None if enough instances serve that have all data of the pod type."""
    spec = next((each for each in view.service.pods if each.type == pod_type), None)
    if spec is None:
        return LastCopy(f"svc.yml no longer has {pod_type}")
    if spec.min_serving_copies is not None and not is_shared:
        return LastCopy(f"the present data of {pod_type} is not known to descend from it")
    pods = filter(None, (view.pods.get(f"{pod_type}-{index}") for index in range(spec.count)))
    why = only_copy(spec, sum(has_copy(pod) and _serves(view, pod.name) for pod in pods))
    return LastCopy(why, temporary=not only_copy(spec, spec.count)) if why else None


def _serves(view: View, name: str) -> bool:
    """Return whether the instance is known to serve, or to be paused, on sound volumes."""
    pod, move, link = view.pods[name], view.moves.get(name), view.link
    if not view.connected or link.awaits_master or name in link.silent or view.upkeep.doubts(name):
        return False
    held = pod.reservation
    if held is None or held.agent_id in view.away or (move and move.phase is MovePhase.SWITCHED):
        return False
    if not all(v.is_sound for v in held.volumes) or view.replicas.lacking(pod.replicated):
        return False
    is_paused = any(task.paused and task.state is TaskState.RUNNING for task in pod.tasks)
    return is_paused or name not in view.upkeep.down
