"""What a pool adds to the orders in `volumes/`: claims, missing images and snapshots."""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from holdfast.agent.ceph.rules.manage import FOR_CLONE, too_many_snapshots
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.adoption import found_volume
from holdfast.core.replicated.changes import SCHEDULED, stamp
from holdfast.core.replicated.copies import is_half_copy
from holdfast.core.replicated.supply import (
    why_missing,
    why_no_new_volume,
)
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
_UNCHANGED = "Nothing was changed"
IGNORED = Cause(CauseCode.OTHER, "it is from another installation with this name")


def is_replicated(ledger: Ledger, target: str) -> bool:
    """Return whether it names a replicated volume, or a snapshot of one as `ID@NAME`."""
    id_ = target.partition("@")[0]
    return id_ in ledger.replicated.volumes or id_ in ledger.replicas.foreign()


def record_of(ledger: Ledger, id_: str, now: float) -> ReplicatedVolume:
    """Return the record of a volume; for one of another installation the one that it would get."""
    if id_ in ledger.replicated.volumes:
        return ledger.replicated.volumes[id_]
    foreign = ledger.replicas.foreign()
    if id_ not in foreign:
        raise NotFound(f"there is no replicated volume {id_}; `holdfast volumes list` shows all")
    storage, image = foreign[id_]
    volume = found_volume(storage, id_, image, now)
    assert volume.left is not None
    return replace(volume, foreign=True, left=replace(volume.left, reason=IGNORED))


def usable_image(ledger: Ledger, volume: ReplicatedVolume) -> ImageState:
    known = ledger.replicas
    if why := known.why_away(volume.storage) or why_missing(known, volume):
        raise Conflict(f"{why}. {_UNCHANGED}")
    image = known.image_of(volume)
    if image is None or not image.usable or volume.destroy:
        state = "is being destroyed" if volume.destroy else "is not created"
        raise Conflict(f"volume {volume.id} {state}. {_UNCHANGED}")
    return image


# -- giving up --------------------------------------------------------------------------------


def to_destroy(ledger: Ledger, id_: str, now: float) -> tuple[ReplicatedVolume, str | None]:
    """Return the record of a volume that nothing may use, and its framework if it is foreign."""
    volume = record_of(ledger, id_, now)
    if volume.is_found:
        _require_no_unrecorded_user(ledger, volume)
    if not volume.foreign:
        return volume, None
    # Its image may be deleted, or half destroyed. The claim is left then.
    image = None if ledger.replicas.why_away(volume.storage) else ledger.replicas.image_of(volume)
    if image is None or image.claim is None or image.displaced:
        image = usable_image(ledger, volume)
    assert image.claim is not None
    return replace(volume, epoch=image.claim.epoch), image.claim.owner.framework_id


def destroy(ledger: Ledger, volume: ReplicatedVolume) -> str:
    """Have the storage remove it."""
    ledger.replicated.put(replace(volume, destroy=True))
    away = ledger.replicas.why_away(volume.storage)
    return f"volume {volume.id} will be destroyed with its snapshots{away and f'. For now, {away}'}"


def forget(ledger: Ledger, id_: str, now: float) -> str:
    """Leave a volume to whoever else may want it: it is never used or destroyed by itself."""
    volume = record_of(ledger, id_, now)
    image = ledger.replicas.image_of(volume)
    if volume.destroy:
        return _take_back(ledger, volume, image)
    claim = image.claim if image is not None else None
    is_others = claim is not None and claim.owner.framework_id not in ledger.framework.all
    if volume.created and image is not None and image.size_mb is None and not is_others:
        if id_ in ledger.replicated.volumes:
            ledger.replicated.drop(id_)
        seen = ledger.replicas.storages[volume.storage]
        assert seen.images is not None  # its claim would count as that of another installation
        ledger.replicated.note_storage(
            volume.storage, replace(seen, images=seen.images.delete(id_))
        )
        return f"volume {id_}, which the storage does not have, was forgotten"
    ledger.replicated.put(replace(volume, foreign=True))
    if claim is not None and image is not None and image.size_mb is None and volume.created:
        return (
            f"volume {id_}, which the storage does not have, was forgotten. To remove its claim,"
            f" too, type `holdfast volumes destroy {id_} --owner {claim.owner.framework_id}`"
        )
    return (
        f"volume {id_} was forgotten, but not destroyed: it stays in storage {volume.storage}, also"
        " after an uninstall"
    )


def _take_back(ledger: Ledger, volume: ReplicatedVolume, image: ImageState | None) -> str:
    """Forget a volume that was to be destroyed. Without a record it would be found again."""
    has_begun = image is not None and image.claim is not None and image.claim.removed
    begun = f"the destruction of volume {volume.id} has begun, and cannot be undone"
    if has_begun and ledger.uninstalling is None and not ledger.replicas.why_away(volume.storage):
        raise Conflict(f"{begun}. {_UNCHANGED}. `holdfast volumes list` shows what it waits for")
    ledger.replicated.put(replace(volume, destroy=False, foreign=True))
    if has_begun:
        return f"{begun}. It was forgotten: what is left stays in storage {volume.storage}"
    return (
        f"volume {volume.id} was forgotten, and stays in storage {volume.storage}. But if a request"
        " to destroy it is under way, that cannot be undone"
    )


def _require_no_unrecorded_user(ledger: Ledger, volume: ReplicatedVolume) -> None:
    if ledger.observed.unrecorded.asks:
        raise Conflict(
            f"Mesos has not told yet whether a task uses volume {volume.id}. {_UNCHANGED}. Repeat"
            " the command later"
        )
    if task := ledger.observed.unrecorded.instance(volume.pod, ledger.task_prefix):
        raise Conflict(
            f"{task}, which no record knows, may use volume {volume.id}. {_UNCHANGED}. To kill the"
            f" task first, type `holdfast orphans --free {task}`"
        )


def _require_own(volume: ReplicatedVolume) -> None:
    if volume.foreign:
        raise Conflict(
            f"volume {volume.id} is not this service's. {_UNCHANGED}. `holdfast volumes restore"
            f" {volume.id}` takes it over"
        )


# -- snapshots --------------------------------------------------------------------------------


def snapshot(ledger: Ledger, target: str, name: str, now: float) -> str:
    """Order a snapshot of a volume, or of each volume of an instance or of a pod type."""
    name = name or f"manual-{stamp(now)}"
    if not _NAME.fullmatch(name) or name.startswith((SCHEDULED, FOR_CLONE)):
        raise Invalid(
            f"{name!r} is no name for a snapshot: use up to 63 letters, digits and `_.-`, and do"
            f" not begin with {SCHEDULED} or {FOR_CLONE}. {_UNCHANGED}"
        )
    volumes = _in_use(ledger, target) or [record_of(ledger, target, now)]
    for volume in volumes:
        _require_own(volume)
        if is_half_copy(volume):
            raise Conflict(f"volume {volume.id} is only the half copy of a move. {_UNCHANGED}")
        if name in (*volume.take, *(each.name for each in usable_image(ledger, volume).snapshots)):
            raise Conflict(f"volume {volume.id} has a snapshot {name} already. {_UNCHANGED}")
        count = len(usable_image(ledger, volume).snapshots) + len(volume.take)
        if count >= MOST_SNAPSHOTS - 2:  # the schedule and a clone each need one for a moment
            raise Conflict(f"{too_many_snapshots(volume.id, count)}. {_UNCHANGED}")
        if not volume.used:
            raise Conflict(f"{volume.pod} has not started on its volume yet. {_UNCHANGED}")
    for volume in volumes:
        ledger.replicated.put(replace(volume, take=(*volume.take, name)))
    return f"taking {', '.join(f'{volume.id}@{name}' for volume in volumes)}"


def destroy_snapshot(ledger: Ledger, target: str, now: float) -> str:
    """Have the snapshot `ID@NAME` removed."""
    id_, _, name = target.partition("@")
    volume = record_of(ledger, id_, now)
    require_snapshot(ledger, volume, name)
    _require_own(volume)
    ledger.replicated.put(replace(volume, drop=tuple(dict.fromkeys((*volume.drop, name)))))
    return f"snapshot {name} of volume {id_} will be destroyed"


def require_snapshot(ledger: Ledger, volume: ReplicatedVolume, name: str) -> None:
    names = [s.name for s in usable_image(ledger, volume).snapshots if s.name not in volume.drop]
    if name not in names:
        there = f"it has {', '.join(names)}" if names else "it has none"
        raise NotFound(f"volume {volume.id} has no snapshot {name}; {there}. {_UNCHANGED}")


def _in_use(ledger: Ledger, target: str) -> list[ReplicatedVolume]:
    """Return the volumes in use that an id, an instance or a pod type names."""
    used = (each for each in ledger.replicated.volumes.values() if each.left is None)
    found = [each for each in used if target in (each.id, each.pod, type_of(each.pod))]
    return sorted(found, key=lambda each: (len(each.pod), each.pod, each.path))


# -- sizes ------------------------------------------------------------------------------------


def lack_of_room(ledger: Ledger, storages: Iterable[str], size: int) -> str:
    """Return a sentence for each storage that has less free than its volumes are to have."""
    told = ""
    for storage, count in sorted(Counter(storages).items()):
        seen = ledger.replicas.storages.get(storage)
        if seen is not None and seen.pool is not None and count * size > seen.pool.free_mb:
            told += (
                f". WARNING: storage {storage} has only {seen.pool.free_mb} MB free. Once it is"
                " full, writes to all its volumes hang"
            )
    return told


def why_no_room(ledger: Ledger, spec: PodSpec, megabytes: float) -> str:
    """Return why the pod gets no new replicated volumes for so much data; "" if it does.

    A full pool stops all of its services. Which volume gets how much is not known.
    """
    if why := why_no_new_volume(ledger.replicas, spec):
        return (
            f"{why}. Repeat the command when that is mended. With --force the instances stop now,"
            " and wait until there is room"
        )
    storages = sorted({volume.storage for volume in spec.replicated_volumes})
    free = sum(pool.free_mb for each in storages if (pool := ledger.replicas.storages[each].pool))
    if megabytes <= free:
        return ""
    return (
        f"the present volumes are kept, so the data needs {megabytes:.0f} MB again, and storage"
        f" {', '.join(storages)} has {free:.0f} MB free. Add disks, or destroy retired volumes and"
        " snapshots that you can do without. --force tries all the same, but a full pool stops all"
        " of its services"
    )


def require_room(ledger: Ledger, spec: PodSpec, megabytes: float = 0) -> None:
    """Raise Conflict with that reason."""
    if why := why_no_room(ledger, spec, megabytes):
        raise Conflict(f"{_UNCHANGED}: {why}")
