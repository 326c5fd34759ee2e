"""Decides which unused volumes may be the last copy of their data.

Operators see the result as a warning before they destroy a volume. Such a volume also keeps its
host from being reported as safe to take down. There are two kinds of unused volume:

- A *retired* volume is one that its instance has left, as by a replacement or by a *move* (a copy
  to another agent). It is kept until an operator destroys it.
- An unexplained volume exists in Mesos or in Ceph, but the records do not say what it holds. On an
  agent, such a volume is called *quarantined*.

Every unused volume counts as a possible last copy, unless there is one of these proofs:

1. The volume never had data of its own.
2. A move has copied the volume, and its instance serves on that copy.
3. Enough other instances of the pod type serve, and their data descends from the volume's data.
   `min-serving-copies` in svc.yml says how many are enough.
"""

from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import NamedTuple

from holdfast.core.instances.copies import has_copy, why_may_be_only_copy
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.placement.owner import RESOURCE_ID, SERVICE_LABEL
from holdfast.core.records.causes import (
    CODES_RELYING_ON_PEERS,
    KEEP_HALF_COPY,
    PEERS_HAVE_COPY,
    Cause,
    CauseCode,
)
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.retired_contents import has_only_partial_restore, is_disposable
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

_NOT_IN_RECORDS = (
    f"the records do not show what it holds. If they are outdated, {OUTDATED_RECORDS_ADVICE}"
)
_OF_OTHER_INSTALLATION = (
    "it is of another installation of this service, and is destroyed only with --owner {}"
)
_OF_OTHER_SERVICE = "it is not this service's, so nothing is known of other copies"


class LastCopy(NamedTuple):
    """The finding that a volume may be the last copy of its data."""

    why: str
    """The reason, for the operator."""
    blocked_host: str = ""
    """The host that must not be taken down because of the volume. It is "" for a volume in Ceph,
    for one that an operator has given up, and for one of another service in a shared role."""
    temporary: bool = False
    """Whether the doubt ends without an operator, as soon as the instances serve."""

    def __str__(self) -> str:
        return f"It may be the LAST COPY of its data: {self.why}"


class _RetiredVolume(NamedTuple):
    """A retired volume that has data, on an agent or in Ceph."""

    pod: str
    """The name of the instance that has left the volume."""
    path: str
    """The volume's path in the container. It tells the volumes of one instance apart."""
    reason: Cause
    """Why the instance has left the volume."""
    host: str = ""
    """The host that has the volume; "" for a volume in Ceph."""


def last_copies(view: View) -> dict[str, LastCopy]:
    """Return by volume id the unused volumes that may be the last copy of their data.

    All unexplained volumes are returned. For a retired volume with data, the reason for its
    retirement says which proof is possible: proof 2 after a move, proof 3 after a replacement or a
    removal, and none otherwise.
    """
    findings = dict(_unexplained_volumes(view))
    retired_by_id = dict(_retired_volumes_with_data(view))
    # The result is the same for all volumes of a pod type, and needs a scan of its instances.
    check_peers = cache(partial(_check_peer_copies, view))
    for volume_id, volume in retired_by_id.items():
        if _was_copied_to_current_volume(view, volume, retired_by_id):
            if not _is_serving(view, volume.pod):
                why = f"{volume.pod} is not known to serve on the copy, and this is the way back"
                findings[volume_id] = LastCopy(why, volume.host, temporary=True)
        elif volume.reason.code in CODES_RELYING_ON_PEERS:  # the instance was replaced or removed
            # The reason's `subject` is a stored detail. This value says that the other instances
            # had copies of this volume's data, and that their present data comes from them.
            peers_descend_from_volume = volume.reason.subject == PEERS_HAVE_COPY
            doubt = check_peers(type_of(volume.pod), peers_descend_from_volume)
            if doubt is not None:
                findings[volume_id] = LastCopy(doubt.why, volume.host, doubt.temporary)
        else:
            why = f"{volume.pod} is not known to use a copy of it"
            findings[volume_id] = LastCopy(why, volume.host)
    return findings


def command_to_free(volume_id: str, findings: Mapping[str, LastCopy]) -> str:
    """Return the command to suggest for an unused volume. `findings` come from `last_copies`.

    For a possible last copy, this is not the destroy command but the one that shows the warning.
    """
    if volume_id in findings:
        return "holdfast volumes list"
    return f"holdfast volumes destroy {volume_id}"


def _unexplained_volumes(view: View) -> Iterator[tuple[str, LastCopy]]:
    """Yield the id and the finding of each volume whose content the records do not prove."""
    yield from _quarantined_volumes(view)

    for image_id in view.replicas.unrecorded_images():  # images in Ceph that the records lack
        yield image_id, LastCopy(_OF_OTHER_SERVICE)
    for volume_id, replicated in view.replicas.volumes.items():
        # If the records are outdated, a volume that they show as retired (`left`) may be in use
        # again. Only Ceph can rule that out, so the volume is in doubt while Ceph is unavailable.
        why_unavailable = (
            view.replicas.why_unavailable(replicated.storage) if replicated.left else ""
        )
        if why_unavailable:
            yield volume_id, LastCopy(why_unavailable)

    for move in view.moves.values():
        # A move is "doubted" if the records may come from an older copy. The instance may then have
        # switched to the move's target and written there, although the records do not say so.
        # While the move still wants that target, the doubt can end by itself.
        if move.target is not None and move.pod in view.doubted_moves:
            finding = LastCopy(_NOT_IN_RECORDS, move.target.hostname, temporary=move.wants_target)
            for volume in move.target.volumes:
                yield volume.id, finding
            for image_id in move.images:
                yield image_id, LastCopy(_NOT_IN_RECORDS)


def _quarantined_volumes(view: View) -> Iterator[tuple[str, LastCopy]]:
    """Yield the id and the finding of each volume in the service's role that no record explains."""
    service = view.service
    for volume_id, resource in view.quarantined.items():
        if resource.kind != "volume":
            continue
        is_given_up = resource.labels.get(RESOURCE_ID) in view.given_up_ids
        host = "" if is_given_up else resource.hostname
        # By its labels, the volume is this service's own, or of another installation with the same
        # service name, or of another service in a shared role.
        if not resource.owner:
            yield volume_id, LastCopy(_NOT_IN_RECORDS, host)
        elif service.shared_role is None or resource.labels.get(SERVICE_LABEL) == service.name:
            yield volume_id, LastCopy(_OF_OTHER_INSTALLATION.format(resource.owner), host)
        else:
            yield volume_id, LastCopy(_OF_OTHER_SERVICE)


def _retired_volumes_with_data(view: View) -> Iterator[tuple[str, _RetiredVolume]]:
    """Yield each retired volume with its id, except those that never had data of their own.

    Such a volume (proof 1) is empty, or has only an unfinished copy or a part of a backup.
    """
    for retired in view.retired.values():
        host = retired.reservation.hostname
        for volume in retired.reservation.volumes:
            if not is_disposable(retired, volume) and not has_only_partial_restore(
                retired.former_record
            ):
                yield volume.id, _RetiredVolume(retired.pod, volume.path, retired.reason, host)
    for volume_id, replicated in view.replicas.volumes.items():
        retirement = replicated.left
        if retirement is None or not replicated.created:
            continue
        # A volume with an unfinished copy has no data of its own. The exception is marked with
        # KEEP_HALF_COPY: it was kept because it may also have files that are no part of the copy.
        if not retirement.partial or retirement.reason.subject == KEEP_HALF_COPY:
            yield volume_id, _RetiredVolume(replicated.pod, replicated.path, retirement.reason)


def _was_copied_to_current_volume(
    view: View, volume: _RetiredVolume, retired_by_id: Mapping[str, _RetiredVolume]
) -> bool:
    """Return whether a chain of moves leads from the volume to a current volume of its instance.

    For example, a move has copied A to B, and a later move B to C, which is in use. Then the result
    is True for both A and B.
    """
    pod = view.pods.get(volume.pod)
    current_ids: set[str] = set()
    if pod:
        current_ids = {
            current.id for current in volumes_of(view, pod) if current.path == volume.path
        }

    source: _RetiredVolume | None = volume
    while source is not None and source.reason.code is CauseCode.MOVED:
        copy_ids = source.reason.subject.split(",")  # the volumes that the move has copied into
        if not current_ids.isdisjoint(copy_ids):
            return True
        # A later move may have retired the copy, too. Continue from the copy with the same path.
        retired_copies = (retired_by_id[id_] for id_ in copy_ids if id_ in retired_by_id)
        source = next((copy for copy in retired_copies if copy.path == volume.path), None)
    return False


def _check_peer_copies(
    view: View, pod_type: str, peers_descend_from_volume: bool
) -> LastCopy | None:
    """Return None if proof 3 holds for a volume of the pod type. Otherwise return the doubt."""
    spec = next((spec for spec in view.service.pods if spec.type == pod_type), None)
    if spec is None:
        return LastCopy(f"svc.yml no longer has {pod_type}")
    if spec.min_serving_copies is not None and not peers_descend_from_volume:
        return LastCopy(f"the present data of {pod_type} is not known to descend from it")

    serving_copies = 0
    for index in range(spec.count):
        pod = view.pods.get(f"{pod_type}-{index}")
        # An instance has a copy once it is deployed, unless it is being replaced or restored.
        if pod is not None and has_copy(pod) and _is_serving(view, pod.name):
            serving_copies += 1
    # This is None if svc.yml says that the instances have copies, and enough of them serve.
    why = why_may_be_only_copy(spec, serving_copies)
    if not why:
        return None
    all_instances_would_suffice = not why_may_be_only_copy(spec, spec.count)
    return LastCopy(why, temporary=all_instances_would_suffice)


def _is_serving(view: View, name: str) -> bool:
    """Return whether the instance is known to serve, or to be paused, on sound volumes."""
    pod = view.pods[name]
    # The recorded task states count only if Mesos and the executor have confirmed them lately.
    if not view.connected or view.mesos_link.awaits_master:
        return False
    if name in view.mesos_link.silent_instances or view.maintenance.may_not_serve(name):
        return False

    reservation = pod.reservation
    if reservation is None or reservation.agent_id in view.unreachable_agents:
        return False
    move = view.moves.get(name)
    if move is not None and move.phase is MovePhase.SWITCHED:  # it is starting on the target
        return False
    if not all(volume.is_sound for volume in reservation.volumes):
        return False
    if view.replicas.with_missing_image(pod.replicated_volume_ids):  # Ceph lacks one of its volumes
        return False
    is_paused = any(task.paused and task.state is TaskState.RUNNING for task in pod.tasks)
    return is_paused or name not in view.maintenance.down
