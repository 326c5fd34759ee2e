"""The part of a move that gives an instance another kind of volumes: `pod move --storage`.

The copy, its proof and the switch are those of any move. What is replicated is mounted for the end
that needs it, under an epoch of its own.
"""

import math
from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.ceph.rules.state import FILES_PER_MB, OVERHEAD, OVERHEAD_MB
from holdfast.core.errors import Conflict
from holdfast.core.instances import encryption, new_volumes
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.moves.target import SPARE, target_spec
from holdfast.core.records.causes import HALF_COPY
from holdfast.core.records.kept_kind import has_other_kind, has_storages, with_kept_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Left, ReplicatedVolume
from holdfast.core.replicated.copies import is_only_a_copy, used_later, why_in_doubt
from holdfast.core.replicated.guardrails import forbidden_volumes
from holdfast.core.replicated.supply import (
    new_volume,
    wanted_size,
    why_missing,
    why_no_new_volume,
    why_unusable,
)
from holdfast.service.model import PodSpec
from holdfast.service.volume_kinds import LOCAL, storages_of, with_local_volumes


def is_needed(ledger: Ledger, pod: Pod, storage: str, new_key: bool = False) -> bool:
    """Return whether the instance has yet to get there. Raises CommandRefused if it cannot.

    Only a copy gives a replicated volume another `encryption` or a `new_key`, also in its class.
    """
    spec = ledger.service.pod(pod.type)
    has = [volume for volume in volumes_of(ledger, pod) if volume.outlives_agent]
    recrypts = encryption.not_as_asked(spec, has) or (new_key and any(v.encryption for v in has))
    is_there = not has_other_kind(spec, pod, ledger.replicas) and storage in storages_of(spec)
    if is_there and not recrypts:
        return False
    if why := _why_not_asked(ledger, pod, storage):
        raise Conflict(
            f"{pod.name} cannot move to {place_words(storage)}: {why}. Nothing was changed"
        )
    if breach := forbidden_volumes(ledger, spec):
        raise Conflict(f"{pod.name} cannot move: {breach}. Nothing was changed")
    if id_ := used_later(ledger, pod.name):
        raise Conflict(
            f"{pod.name} cannot move: volume {id_} may have newer data. Nothing was changed."
            f" `holdfast explain {pod.name}` and `holdfast volumes list` tell more"
        )
    if why := why_no_new_volume(ledger.replicas, spec) or why_unusable(ledger.replicas, pod) or "":
        raise Conflict(f"{pod.name} cannot move: {why}. Nothing was changed")
    if why := encryption.missing_source(ledger.keys, spec.replicated_volumes):
        raise Conflict(f"{pod.name} cannot move: it waits {why}. Nothing was changed")
    return True


def place_words(storage: str) -> str:
    return "a local volume" if storage == LOCAL else f"storage {storage}"


def _why_not_asked(ledger: Ledger, pod: Pod, storage: str) -> str:
    spec = ledger.service.pod(pod.type)
    if storage not in (asked := storages_of(spec)):
        keys = (
            "a local `type`" if storage == LOCAL else f"`type: REPLICATED` and `storage: {storage}`"
        )
        asks = " and ".join(map(place_words, asked)) or "no volume"
        return f"svc.yml asks for {asks}. First update the service with {keys} for its volumes"
    has, paths = sorted(has_storages(pod, ledger.replicas)), sorted(spec.volume_paths)
    if has != paths:
        return f"it has the volumes {', '.join(has)}, but svc.yml asks for {', '.join(paths)}"
    return ""


def images_of(ledger: Ledger, move: Move) -> list[ReplicatedVolume]:
    """Return the replicated volumes that the move copies into, as far as they are on record."""
    return [ledger.replicas.volumes[id_] for id_ in move.images if id_ in ledger.replicas.volumes]


def why_unwanted(ledger: Ledger, move: Move, pod: Pod) -> str:
    """Return why the conversion has become pointless, or is long over; "" if neither is so."""
    if not move.storage:
        return ""
    if id_ := used_later(ledger, pod.name):
        return f"it has used volume {id_} later than the records knew"
    spec = ledger.service.pod(pod.type)
    if breach := forbidden_volumes(ledger, spec):
        return f"the policy no longer allows it: {breach}"
    asked = {(each.path, each.storage) for each in spec.replicated_volumes}
    stale = any((each.path, each.storage) not in asked for each in images_of(ledger, move))
    if move.copies and move.target is not None and move.target.volumes:
        stale = {volume.path for volume in move.target.volumes} != {v.path for v in spec.volumes}
    elif move.images:
        stale = stale or len(move.images) != len(asked)
    stale = stale or bool(encryption.not_as_asked(spec, images_of(ledger, move)))
    if stale or _why_not_asked(ledger, pod, move.storage):
        return "svc.yml asks for other volumes meanwhile"
    return ""


def why_lost(ledger: Ledger, move: Move) -> str:
    """Return why a volume that was made for the move is of no use any more; "" if all are."""
    for id_ in move.images:
        volume = ledger.replicas.volumes.get(id_)
        if volume is None or volume.destroy or volume.foreign:
            return f"volume {id_}, into which it was copied, was given up"
        if not is_only_a_copy(volume):
            return f"volume {id_} was used later than the records knew, and is kept"
        if why := why_missing(ledger.replicas, volume):
            return why
    return ""


def waits_for(ledger: Ledger, move: Move, pod: Pod) -> str:
    """Return why the replicated volumes of either side cannot be attached now; "" if they can."""
    if not move.storage:
        return ""
    kept = with_kept_kind(ledger.service.pod(pod.type), pod, ledger.replicas)
    if why := why_in_doubt(ledger, pod.name, kept):
        return why
    both = replace(pod, replicated=(*pod.replicated, *move.images))
    if why := encryption.missing_key(ledger.keys, images_of(ledger, move)):
        return f"it waits {why}"
    return why_unusable(ledger.replicas, both) or ""


def prepare(ledger: Ledger, move: Move, pod: Pod, new_id: Callable[[], str], now: float) -> str:
    """Order the replicated volumes to copy into. Return what is waited for; "" if nothing."""
    spec = ledger.service.pod(pod.type)
    if move.storage and spec.replicated_volumes and not move.images:
        if why := why_no_new_volume(ledger.replicas, spec):
            return why
        if why := encryption.missing_source(ledger.keys, spec.replicated_volumes):
            return f"it waits {why}"
        ids = []
        for wanted in spec.replicated_volumes:
            needed = _needs(ledger, pod, wanted.path, for_inodes=wanted.encryption is not None)
            fits = (needed + OVERHEAD_MB) / (1 - OVERHEAD)
            size = max(wanted_size(ledger, pod.name, wanted), math.ceil(fits))
            volume = new_volume(ledger, pod.name, replace(wanted, size_mb=size), new_id(), now)
            ledger.replicated.put(replace(volume, left=Left(HALF_COPY, now, partial=True)))
            ids.append(volume.id)
        move = replace(move, images=tuple(ids))
        ledger.put_move(move)
    return waits_for(ledger, move, pod)


def is_held_up(ledger: Ledger, move: Move) -> bool:
    """Return whether it waits for more than the usual time to create its volumes."""
    known, images = ledger.replicas, images_of(ledger, ledger.moves[move.pod])
    is_usual = (
        not (v.created or v.id in known.troubles or known.why_away(v.storage)) for v in images
    )
    return not any(is_usual)


def _needs(ledger: Ledger, pod: Pod, path: str, for_inodes: bool = False) -> float:
    """Return the MB for the files at that path; without a measurement, the size of the volume."""
    sizes = [0.0]
    for volume in volumes_of(ledger, pod):
        if volume.path == path:
            use = ledger.observed.used.get(volume.id)
            sizes.append(use.used * SPARE if use is not None else volume.size_mb)
            if for_inodes:
                sizes.append(
                    new_volumes.files_of(ledger.observed.evidence, volume) * SPARE / FILES_PER_MB
                )
    return max(sizes)


def spec_for(ledger: Ledger, move: Move, pod: Pod, same_host: bool) -> PodSpec:
    """Return the pod as the target of any move is reserved."""
    spec = target_spec(ledger, ledger.observed.used, pod, same_host)
    if not move.storage:
        return spec
    asked = ledger.sized(ledger.service.pod(pod.type), pod.name)
    volumes = (
        replace(each, size_mb=max(each.size_mb, math.ceil(_needs(ledger, pod, each.path))))
        for each in asked.volumes
    )
    local = with_local_volumes(spec, tuple(volumes))
    return replace(local, replicated_volumes=asked.replicated_volumes)


def paths_of(ledger: Ledger, move: Move) -> tuple[str, ...]:
    """Return the paths of the volumes that any move copies."""
    assert move.target is not None
    local = (volume.path for volume in move.target.volumes)
    return (*local, *(volume.path for volume in images_of(ledger, move)))
