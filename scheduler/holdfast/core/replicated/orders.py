"""Operators' commands for replicated volumes. Each returns the answer, or raises CommandRefused."""

import re
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.manage import FOR_CLONE, too_many_snapshots
from holdfast.agent.ceph.rules.requests import Source
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.instances.encryption import missing_key
from holdfast.core.instances.replace import (
    CREATE,
    has_served,
    keep_replicated_sizes,
    origin_of,
    replace_pod,
)
from holdfast.core.records.causes import STARTS_EMPTY, Cause, CauseCode
from holdfast.core.records.groups import returns_alone, why_too_few
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.preparation import on_data
from holdfast.core.records.replicated import Left, ReplicatedVolume
from holdfast.core.records.sizes import OrderedSize, size_key
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.replicated.adoption import found_volume
from holdfast.core.replicated.changes import SCHEDULED, spec_of, stamp
from holdfast.core.replicated.copies import is_half_copy, is_target
from holdfast.core.replicated.foreign import later_than
from holdfast.core.replicated.guardrails import forbidden_return
from holdfast.core.replicated.returning import returning_with, staying
from holdfast.core.replicated.supply import (
    OLDER,
    new_volume,
    settle_found,
    volume_at,
    why_missing,
)
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec, ReplicatedVolumeSpec

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
_UNCHANGED = "Nothing was changed"
IGNORED = Cause(CauseCode.OTHER, "it is from another installation with this name")


def is_replicated(ledger: Ledger, target: str) -> bool:
    """Return whether it names a replicated volume, or a snapshot of one as `ID@NAME`."""
    id_ = target.partition("@")[0]
    return id_ in ledger.replicated.volumes or id_ in ledger.replicas.foreign()


def _named(ledger: Ledger, id_: str, now: float) -> ReplicatedVolume:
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


def _image(ledger: Ledger, volume: ReplicatedVolume) -> ImageState:
    known = ledger.replicas
    if why := known.why_away(volume.storage) or why_missing(known, volume):
        raise Conflict(f"{why}. {_UNCHANGED}")
    image = known.image_of(volume)
    if image is None or not image.usable or volume.destroy:
        state = "is being destroyed" if volume.destroy else "is not created"
        raise Conflict(f"volume {volume.id} {state}. {_UNCHANGED}")
    return image


# -- giving up --------------------------------------------------------------------------------


def destroy(ledger: Ledger, target: str, owner: str | None, now: float) -> str:
    """Have a volume destroyed that no instance uses, with its snapshots; or one snapshot."""
    id_, at, snapshot = target.partition("@")
    volume = _named(ledger, id_, now)
    if at:
        _require_snapshot(ledger, volume, snapshot)
        _require_own(volume)
        ledger.replicated.put(replace(volume, drop=tuple(dict.fromkeys((*volume.drop, snapshot)))))
        return f"snapshot {snapshot} of volume {id_} will be destroyed"
    _require_left(ledger, volume)
    if is_target(ledger, volume):
        raise Conflict(
            f"{volume.pod} is being copied to volume {id_}. {_UNCHANGED}. To remove the half copy,"
            f" type `holdfast pod move {volume.pod} --cancel`"
        )
    if volume.is_found:
        _require_no_unrecorded_user(ledger, volume)
    if volume.foreign:
        claim = _claim_to_destroy(ledger, volume)
        if owner != claim.owner.framework_id:
            raise Conflict(
                f"{id_} belongs to framework {claim.owner.framework_id} (by its claim), which may"
                f" still use it. {_UNCHANGED}. If nobody needs it, repeat the command with `--owner"
                f" {claim.owner.framework_id}`"
            )
        volume = replace(volume, epoch=claim.epoch)
    elif owner is not None:
        raise Conflict(f"{id_} belongs to {ledger.service.name} itself. {_UNCHANGED}")
    ledger.replicated.put(replace(volume, destroy=True))
    away = ledger.replicas.why_away(volume.storage)
    return f"volume {id_} will be destroyed with its snapshots{away and f'. For now, {away}'}"


def _claim_to_destroy(ledger: Ledger, volume: ReplicatedVolume) -> Claim:
    """Its image may be deleted, or half destroyed. The claim is left then."""
    image = None if ledger.replicas.why_away(volume.storage) else ledger.replicas.image_of(volume)
    if image is None or image.claim is None or image.displaced:
        image = _image(ledger, volume)
    assert image.claim is not None
    return image.claim


def forget(ledger: Ledger, id_: str, now: float) -> str:
    """Leave a volume to whoever else may want it: it is never used or destroyed by itself."""
    volume = _named(ledger, id_, now)
    _require_left(ledger, volume)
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


def _require_left(ledger: Ledger, volume: ReplicatedVolume) -> None:
    name, pod = volume.pod, ledger.pods.get(volume.pod)
    if pod is not None and volume.id in pod.replicated:
        raise Conflict(
            f"{name} uses volume {volume.id}. {_UNCHANGED}. `holdfast pod replace {name}"
            f" --yes-empty {name}` releases it, and starts {name} EMPTY"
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
            f" task first, type `holdfast orphans --apply {task}`"
        )


def _require_whole(volume: ReplicatedVolume) -> None:
    if is_half_copy(volume):
        raise Conflict(
            f"volume {volume.id} is the target of a move of {volume.pod} that did not finish, so"
            f" nothing can start on it. {_UNCHANGED}"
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
    volumes = _in_use(ledger, target) or [_named(ledger, target, now)]
    for volume in volumes:
        _require_own(volume)
        _require_whole(volume)
        if name in (*volume.take, *(each.name for each in _image(ledger, volume).snapshots)):
            raise Conflict(f"volume {volume.id} has a snapshot {name} already. {_UNCHANGED}")
        count = len(_image(ledger, volume).snapshots) + len(volume.take)
        if count >= MOST_SNAPSHOTS - 2:  # the schedule and a clone each need one for a moment
            raise Conflict(f"{too_many_snapshots(volume.id, count)}. {_UNCHANGED}")
        if not volume.used:
            raise Conflict(f"{volume.pod} has not started on its volume yet. {_UNCHANGED}")
    for volume in volumes:
        ledger.replicated.put(replace(volume, take=(*volume.take, name)))
    return f"taking {', '.join(f'{volume.id}@{name}' for volume in volumes)}"


def _require_snapshot(ledger: Ledger, volume: ReplicatedVolume, name: str) -> None:
    names = [s.name for s in _image(ledger, volume).snapshots if s.name not in volume.drop]
    if name not in names:
        there = f"it has {', '.join(names)}" if names else "it has none"
        raise NotFound(f"volume {volume.id} has no snapshot {name}; {there}. {_UNCHANGED}")


def _in_use(ledger: Ledger, target: str) -> list[ReplicatedVolume]:
    """Return the volumes in use that an id, an instance or a pod type names."""
    used = (each for each in ledger.replicated.volumes.values() if each.left is None)
    found = [each for each in used if target in (each.id, each.pod, type_of(each.pod))]
    return sorted(found, key=lambda each: (len(each.pod), each.pod, each.path))


# -- returning --------------------------------------------------------------------------------


def instance_of(ledger: Ledger, target: str, now: float) -> str:
    """Return the instance that would get this data. Raises CommandRefused if none can."""
    id_, at, name = target.partition("@")
    volume = _named(ledger, id_, now)
    _require_whole(volume)
    _image(ledger, volume)
    _spec_for(ledger, volume)
    for each in returning_with(ledger.replicas, volume, name):
        if breach := forbidden_return(ledger, each):
            raise Conflict(f"{volume.pod} cannot begin on {target}: {breach}. {_UNCHANGED}")
        if lacks := missing_key(ledger.keys, [each]):
            raise Conflict(
                f"{volume.pod} cannot begin on {target}: it would wait {lacks}. {_UNCHANGED}"
            )
    if at and len(_local(ledger, volume.pod)) > 1:
        raise Conflict(
            f"{volume.pod} has several local volumes now, and the snapshot is of one. {_UNCHANGED}."
            f" First type `holdfast volumes restore {id_}`"
        )
    if at:
        _require_snapshot(ledger, volume, name)
    elif volume.left is None:
        raise Conflict(f"{volume.pod} uses volume {id_} already. {_UNCHANGED}")
    elif volume.left.partial:
        raise Conflict(f"volume {id_} was never filled completely. {_UNCHANGED}")
    return volume.pod


def storage_of(ledger: Ledger, target: str, now: float) -> str:
    """Return the class of a volume or a snapshot."""
    return _named(ledger, target.partition("@")[0], now).storage


def copies_for(ledger: Ledger, target: str, now: float) -> tuple[PodSpec, int]:
    """Return the pod with the volumes that the restore of a snapshot creates, and their MB of data.

    One that was not measured counts as full.
    """
    id_, _, name = target.partition("@")
    sources = returning_with(ledger.replicas, _named(ledger, id_, now), name)
    wanted = tuple(replace(_spec_for(ledger, each), storage=each.storage) for each in sources)
    used = (
        use.used if (use := ledger.observed.used.get(each.id)) else each.size_mb for each in sources
    )
    spec = ledger.service.pod(type_of(sources[0].pod))
    return replace(spec, replicated_volumes=wanted), int(sum(used))


def together(ledger: Ledger, target: str) -> dict[str, str]:
    """Return by instance the volumes that must return with this one; see `Retired.group`.

    Raises CommandRefused if too few of them are left.
    """
    volume = ledger.replicated.volumes.get(target)
    if volume is None or volume.group is None or ledger.rank(volume.pod) is None:
        return {}
    spec, left = ledger.service.pod(type_of(volume.pod)), ledger.replicas.left_with(volume)
    ids = {name: each.id for name, each in left.items() if ledger.rank(name) is not None}
    if why := why_too_few(spec, ids, volume.pod):
        raise Conflict(f"{why}. {_UNCHANGED}, and the volume is kept. Restore a backup instead")
    return {} if returns_alone(spec) else ids


def restore_all(
    ledger: Ledger, ids: Mapping[str, str], new_id: Callable[[], str], now: float
) -> str:
    """Have instances of one type return to these volumes. The others have newer data, and begin
    with empty ones."""
    pod_type = type_of(min(ids))
    text = f"returned to their former data: all instances of {pod_type}"
    cause = Cause(CauseCode.ALL_RETURNED, text)
    told = [restore(ledger, id_, new_id, now, cause) for id_ in ids.values()]
    for pod in [pod for pod in ledger.pods.values() if pod.type == pod_type]:
        if pod.name not in ids and pod.replicated:
            told.append(replace_pod(ledger, pod.name, new_id, now, cause))
    return f"all instances of {pod_type} stop first. " + ". ".join(told)


def restore(
    ledger: Ledger, target: str, new_id: Callable[[], str], now: float, why: Cause | None = None
) -> str:
    """Have an instance start on a volume that it has left, or on a copy of a snapshot."""
    id_, at, name = target.partition("@")
    volume = _named(ledger, id_, now)
    left = volume.left
    if left is not None and left.done is None and not volume.used:  # it was found empty
        left = replace(left, done={}, hook=CREATE)
    returning = returning_with(ledger.replicas, volume, name)
    notes = _doubts(ledger, volume, name)
    if at:
        left = left or _as_it_is(ledger, volume, now)
        returning = [_copy_of(ledger, each, name, new_id(), now) for each in returning]
    given_up = [old.id for v in returning if (old := volume_at(ledger, v.pod, v.path)) is not None]
    ids, local = [each.id for each in returning], _local(ledger, volume.pod)
    why = why or Cause(CauseCode.VOLUME_RESTORED, f"{volume.pod} left it for {target}", ids[0])
    if not given_up and not local:
        _note_not_empty(ledger, volume.pod, target, now)
    _begin_on(ledger, volume.pod, ids, given_up, left, why, new_id, now)
    for each in returning:
        ledger.replicated.put(replace(each, left=None))
        settle_found(ledger, each.pod, each.path)
    copied = ", ".join(f"{v.source.volume_id}@{name}" for v in returning if v.source is not None)
    text = f"{volume.pod} starts on {f'a copy of {copied}' if at else f'volume {id_}'}{notes}"
    text += _not_again(ledger, ledger.pods[volume.pod]) if at else ""
    lacking = ledger.replicas.lacking(given_up)
    if not (given_up := [each for each in given_up if each not in lacking] or local):
        return text
    if not local and (gone := ledger.replicated.volumes[given_up[0]].left) and gone.partial:
        return (
            f"{text}. {', '.join(given_up)} is half restored, and only takes up room. To free that,"
            f" type `holdfast volumes destroy {given_up[0]}`"
        )
    return (
        f"{text}. This gives up all that was written to {', '.join(given_up)} since, which is kept."
        f" To return to it, type `holdfast volumes restore {given_up[0]}`"
    )


def _note_not_empty(ledger: Ledger, name: str, target: str, now: float) -> None:
    """Correct why the instance left its last volumes, if empty ones were to follow them."""
    had = [(v, v.left) for v in ledger.replicated.of_pod(name) if v.left and not is_half_copy(v)]
    last = max((left.at or now for _, left in had), default=now)
    for volume, left in had:
        if (left.at or now) == last and left.reason.code in STARTS_EMPTY:
            text = f"{left.reason.text}; restored {target} in its place"
            why = Cause(CauseCode.VOLUME_RESTORED, text)
            ledger.replicated.put(replace(volume, left=replace(left, reason=why)))


def _copy_of(
    ledger: Ledger, volume: ReplicatedVolume, snapshot: str, id_: str, now: float
) -> ReplicatedVolume:
    wanted = replace(_spec_for(ledger, volume), storage=volume.storage)
    if (pod := ledger.pods.get(volume.pod)) is not None:
        keep_replicated_sizes(ledger, pod)
    source = Source(ledger.service.name, volume.id, snapshot)
    return new_volume(ledger, volume.pod, wanted, id_, now, source)


def _as_it_is(ledger: Ledger, volume: ReplicatedVolume, now: float) -> Left:
    """A snapshot has at most the work that its instance has finished by now."""
    pod = ledger.pods[volume.pod]
    return Left(OLDER, now, {**pod.spared, **ledger.configs.finished(pod)})


def _doubts(ledger: Ledger, volume: ReplicatedVolume, snapshot: str) -> str:
    """Return further sentences on what the instance does not get with this volume."""
    known, told = ledger.replicas, ""
    if later := later_than(known, volume.id):
        told += f". WARNING: it is OLDER than volume {later}"
    if volume.encryption is None and ledger.service.encryption_of(type_of(volume.pod), volume.path):
        told += ". WARNING: it is NOT encrypted, although svc.yml asks for that"
    for id_ in staying(known, volume, snapshot):
        told += f". Its volume {known.volumes[id_].path} ({id_}) is NOT returned, and stays in use"
    return told


def _not_again(ledger: Ledger, pod: Pod) -> str:
    planned = planned_tasks(ledger.service, pod.type, pod.index)
    names = ", ".join(each for each in planned if each in pod.spared)
    return names and (
        f". Finished tasks do not run again, even if the snapshot is from before them: {names}"
        " (to run one, type `holdfast plan restart deploy PHASE STEP`)"
    )


def _local(ledger: Ledger, name: str) -> list[str]:
    """Return the ids of the local volumes that the instance uses."""
    pod = ledger.pods.get(name)
    return [volume.id for volume in pod.reservation.volumes] if pod and pod.reservation else []


def _begin_on(
    ledger: Ledger,
    name: str,
    ids: list[str],
    given_up: list[str],
    left: Left | None,
    cause: Cause,
    new_id: Callable[[], str],
    now: float,
) -> None:
    old = ledger.pods.get(name) or Pod(*type_and_index(name), hook=CREATE)
    if old.reservation is not None:
        ledger.put_retired(Retired(new_id(), replace(old, replace_at=None), cause, now))
    known = ledger.replicated.volumes
    kept = [each for each in old.replicated if each in known and each not in given_up]
    if left is not None and any(known[each].used for each in kept):  # nothing prepares those again
        done = (
            None
            if left.done is None
            else {**old.spared, **ledger.configs.finished(old), **left.done}
        )
        left = replace(left, done=done, hook=left.hook if old.hook else None)
    is_known = old.deployed is not None or has_served(old)
    pod = Pod(
        old.type,
        old.index,
        deployed=old.deployed,
        moved=origin_of(old) if old.reservation and is_known else old.moved,
        replicated=(*kept, *ids),
    )
    ledger.put_pod(on_data(ledger, pod, left), leaves=cause)


def _spec_for(ledger: Ledger, volume: ReplicatedVolume) -> ReplicatedVolumeSpec:
    spec = spec_of(ledger.service, replace(volume, left=None))
    if spec is None or ledger.rank(volume.pod) is None:
        raise Conflict(
            f"svc.yml does not ask for {volume.pod} with a volume {volume.path}."
            f" {_UNCHANGED}. Update the service first"
        )
    return spec


# -- sizes ------------------------------------------------------------------------------------


def resized(ledger: Ledger, target: str, path: str) -> list[ReplicatedVolume]:
    """Return the replicated volumes that an order about a size is for; none if it is for others."""
    found = [each for each in _in_use(ledger, target) if path in ("", each.path)]
    if len(paths := sorted({each.path for each in found})) > 1:
        raise Conflict(
            f"{target} has several volumes: name one of {', '.join(paths)} with --path."
            f" {_UNCHANGED}"
        )
    return found


def grow(
    ledger: Ledger, target: str, volumes: list[ReplicatedVolume], size: int, now: float
) -> str:
    """The size also holds for the later volumes of that instance or type."""
    path, small = volumes[0].path, [each for each in volumes if each.size_mb < size]
    owner = volumes[0].pod if target == volumes[0].id else target
    waiting = [each for each in volumes if ledger.ordered_size(each.pod, path) > each.size_mb]
    if not small and not waiting:
        least, spec = min(each.size_mb for each in volumes), spec_of(ledger.service, volumes[0])
        if spec is not None and spec.size_mb > least:
            raise Conflict(
                f"volume {path} of {owner} grows to {spec.size_mb} MB, as svc.yml asks."
                f" {_UNCHANGED}. To take it back, set `size` to {least} there"
            )
        raise Conflict(f"volume {path} of {owner} has {least} MB already. {_UNCHANGED}")
    own = {size_key(each.pod, path): None for each in volumes}
    ledger.put_sizes({**own, size_key(owner, path): OrderedSize(size, now)})
    names = ", ".join(each.pod for each in small or waiting)
    if not small:
        return f"volume {path} of {names} no longer waits to grow"
    return (
        f"volume {path} of {names} grows to {size} MB with its data, without a restart. That cannot"
        f" be undone: a replicated volume never shrinks{_lack_of_room(ledger, small, size)}"
    )


def _lack_of_room(ledger: Ledger, volumes: list[ReplicatedVolume], size: int) -> str:
    """Return a sentence for each storage that has less free than its volumes are to have."""
    told = ""
    for storage, count in sorted(Counter(each.storage for each in volumes).items()):
        seen = ledger.replicas.storages.get(storage)
        if seen is not None and seen.pool is not None and count * size > seen.pool.free_mb:
            told += (
                f". WARNING: storage {storage} has only {seen.pool.free_mb} MB free. Once it is"
                " full, writes to all its volumes hang"
            )
    return told
