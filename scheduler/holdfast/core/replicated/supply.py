"""Gives an instance its replicated volumes before it starts, or says why it must wait."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.ceph.rules.claim import FORGOTTEN
from holdfast.agent.ceph.rules.requests import Source
from holdfast.agent.ceph.rules.state import why_unfit
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA, Activity
from holdfast.core.instances.encryption import spec_of_key
from holdfast.core.instances.replace import CREATE
from holdfast.core.instances.requirement import Requirement
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.preparation import on_data
from holdfast.core.records.replicated import Left, Replicas, ReplicatedVolume
from holdfast.core.replicated.copies import is_half_copy, left_local
from holdfast.core.replicated.encryption import asked_for, with_key
from holdfast.core.replicated.foreign import choice
from holdfast.core.replicated.guardrails import forbidden_volume
from holdfast.core.replicated.hanging import is_full
from holdfast.core.replicated.lost_restores import (
    is_held,
    is_rebuilt,
    was_being_filled,
    why_undecided,
)
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ReplicatedVolumeSpec

OLDER = Cause(CauseCode.VOLUME_RESTORED, "its instance has a volume with later data")
_ANEW = "anew"
ORDERED_ANEW = Cause(CauseCode.NEVER_STARTED, "svc.yml changed before it was created", _ANEW)

_MAY_BE_LOCAL = (
    "If it was not converted yet, its data is on an agent that was away. When that is back, stop"
    " the scheduler, delete its records, and start it with --rebuild again"
)
_WITHOUT_RECORD = "its volume {} has no record, and is not found in the storage"


def supply(
    ledger: Ledger, name: str, spec: PodSpec, new_id: Callable[[], str], now: float
) -> str | None:
    """Order the volumes that the instance lacks. Return why it cannot start yet; None if it can."""
    if why := _why_not_now(ledger, name, spec):
        return why
    for wanted in spec.replicated_volumes:
        own, asked = volume_at(ledger, name, wanted.path), wanted
        if own is not None and (corrected := _corrected(ledger, own, wanted)) is not None:
            for each in (*_of_the_former_source(ledger, own, wanted), own):
                _give_up(ledger, each, now)
            own, asked = None, corrected
        if (later := _found_later(ledger, name, wanted.path, own)) is not None:
            _continue_with(ledger, replace(later, size_mb=later.size_mb or wanted.size_mb))
        elif own is None and (why := _order(ledger, name, asked, new_id, now)):
            return why
        settle_found(ledger, name, wanted.path)
    return why_unusable(ledger.replicas, ledger.pods.get(name))


def _why_not_now(ledger: Ledger, name: str, spec: PodSpec) -> str | None:
    """Return why it is not known which volumes the instance has. It gets no empty one then."""
    known, pod = ledger.replicas, ledger.pods.get(name)
    for wanted in spec.replicated_volumes:
        own = volume_at(ledger, name, wanted.path)
        if why := known.why_away(own.storage if own else wanted.storage):
            return why
        later = _found_later(ledger, name, wanted.path, own)
        if later is not None and was_being_filled(known, later):
            return (
                f"the records know nothing of a restore into volume {later.id}, which may be empty."
                f" If that had ended, `holdfast volumes restore {later.id}` continues with it."
                f" `holdfast volumes forget {later.id}` leaves it alone"
            )
    if pod is None:
        return None
    empty = f"To start it EMPTY, type `holdfast pod replace {name} --confirm {name}:empty`"
    if id_ := next((each for each in pod.replicated if each not in known.volumes), None):
        _, image = known.foreign().get(id_, (None, None))
        if image is not None and image.claim is not None:
            return (
                f"framework {image.claim.owner.framework_id} has taken its volume {id_} over."
                f" `holdfast volumes restore {id_}` takes it back. {empty}"
            )
        return f"{_WITHOUT_RECORD.format(id_)}. {empty}"
    if is_rebuilt(pod) and (why := why_undecided(ledger, name)):
        return f"{why}. {empty}"
    if is_rebuilt(pod) and (local := left_local(ledger, name)):
        found = (_found_later(ledger, name, each.path, None) for each in spec.replicated_volumes)
        ids = (*local, *[each.id for each in found if each is not None and each.used][:1])
        commands = " or ".join(f"`holdfast volumes restore {id_}`" for id_ in ids)
        return f"its records were lost, and a local volume may have its data. Type {commands}"
    for wanted in spec.replicated_volumes if is_rebuilt(pod) else ():
        if _found_later(ledger, name, wanted.path, None) is None:
            lacks = f"storage {wanted.storage} has no volume {wanted.path} of it"
            return (
                choice(known, name, wanted.path)
                or f"its records were lost, and {lacks}. {_MAY_BE_LOCAL}. {empty}"
            )
    if (other := _left_behind(ledger, pod, spec)) is not None:
        return (
            f"its volume {other.path} has not returned with the others. `holdfast volumes restore"
            f" {other.id}` brings it back. {empty}"
        )
    return None


def _left_behind(ledger: Ledger, pod: Pod, spec: PodSpec) -> ReplicatedVolume | None:
    """Return a volume that the instance lacks, and has last used beside one that it has.

    Other retired volumes return together, but lost records and `forget` part them.
    """
    own = [each for each in ledger.replicated.of_pod(pod.name) if each.used and not each.destroy]
    launches = {_last_launch(ledger.replicas, v) for v in own if v.id in pod.replicated} - {None}
    for wanted in spec.replicated_volumes:
        path = wanted.path
        if volume_at(ledger, pod.name, path) or _found_later(ledger, pod.name, path, None):
            continue
        for each in (v for v in own if v.path == path and (v.foreign or is_held(v))):
            if _last_launch(ledger.replicas, each) in launches and not is_half_copy(each):
                return each
    return None


def _last_launch(known: Replicas, volume: ReplicatedVolume) -> tuple[int, str] | None:
    """An epoch alone may be that of another installation."""
    image = known.image_of(volume)
    if image is None or image.claim is None:
        return None
    return volume.epoch, image.claim.launch.removesuffix(FORGOTTEN)


def has_lost_storage(ledger: Ledger, wanted: Requirement) -> bool:
    """Return whether a replicated volume has become unusable since that start was decided."""
    if not wanted.spec.replicated_volumes:
        return False
    has_all = all(volume_at(ledger, wanted.name, v.path) for v in wanted.spec.replicated_volumes)
    if has_all and why_unusable(ledger.replicas, ledger.pods.get(wanted.name)) is None:
        return False
    ledger.changes.look_again(wanted.name)
    return True


def volume_at(ledger: Ledger, name: str, path: str) -> ReplicatedVolume | None:
    """Return the volume that the instance uses at that path."""
    pod = ledger.pods.get(name)
    used = (ledger.replicated.volumes.get(id_) for id_ in (pod.replicated if pod else ()))
    return next((each for each in used if each is not None and each.path == path), None)


def why_unusable(known: Replicas, pod: Pod | None) -> str | None:
    """Return why a new executor of the instance would not get its volumes; None if it would."""
    for id_ in pod.replicated if pod is not None else ():
        volume = known.volumes.get(id_)
        if volume is None:
            return _WITHOUT_RECORD.format(id_)
        if why := known.why_away(volume.storage):
            return why
        if why := why_missing(known, volume):
            return why + _older_data(known, volume)
        if (pool := known.storages[volume.storage].pool) is not None and is_full(pool):
            return f"storage {volume.storage} is full, so no volume can be attached"
        if not volume.created or volume.foreign:
            trouble, made = known.troubles.get(id_), "taken over" if volume.foreign else "created"
            state = f"cannot be {made}: {trouble.text}" if trouble else f"is being {made}"
            back = way_back(known, volume) if trouble else ""
            return f"its volume {volume.path} in storage {volume.storage} {state}{back}"
    return None


def _older_data(known: Replicas, volume: ReplicatedVolume) -> str:
    """Return a further sentence on the latest volume that was found beside a missing one, or ""."""
    own = (v for v in known.volumes.values() if (v.pod, v.path) == (volume.pod, volume.path))
    for each in sorted(own, key=lambda each: -each.epoch):
        left, image = each.left, known.image_of(each)
        if left is None or left.done is not None or left.partial or each.destroy or each.foreign:
            continue
        if each.used and image is not None and image.usable:
            return f". If it is lost, `holdfast volumes restore {each.id}` returns to OLDER data"
    return ""


def way_back(known: Replicas, volume: ReplicatedVolume) -> str:
    """Return a further sentence on the volume that its instance has left for this one, or ""."""
    for each in known.volumes.values() if volume.left is None and not volume.created else ():
        successor = known.volumes.get(each.left.reason.subject or "") if each.left else None
        is_former = successor is not None and successor.left is None
        is_former = is_former and (each.pod, each.path) == (volume.pod, volume.path)
        if is_former and not (each.destroy or known.lacking([each.id])):
            return f". To return to its former data, type `holdfast volumes restore {each.id}`"
    return ""


def why_no_new_volume(known: Replicas, spec: PodSpec) -> str:
    """Return why a storage that `spec` asks for takes no new volume now; "" if all do."""
    for storage in sorted({volume.storage for volume in spec.replicated_volumes}):
        if why := known.why_away(storage):
            return why
        pool = known.storages[storage].pool
        if pool is not None and (why := "it is full" if is_full(pool) else why_unfit(pool)):
            return f"storage {storage} takes no new volume, because {why}"
    return ""


def why_missing(known: Replicas, volume: ReplicatedVolume) -> str:
    """Return what is wrong with the image of a volume that was created; "" if nothing is known."""
    image = known.image_of(volume)
    if image is None or image.usable or not volume.created or volume.destroy:
        return ""
    if image.displaced:
        missing = f"volume {volume.id} of {volume.pod} is missing in storage {volume.storage}"
        return f"{missing}: {image.displaced}"
    what = "has no claim" if image.size_mb is not None else "does not exist"
    if image.unreadable:
        what = f"has a claim that cannot be read ({image.unreadable})"
    return f"volume {volume.id} of {volume.pod} {what} in storage {volume.storage}"


def wanted_size(ledger: Ledger, name: str, wanted: ReplicatedVolumeSpec) -> int:
    return max(wanted.size_mb, ledger.ordered_size(name, wanted.path))


def _order(
    ledger: Ledger, name: str, wanted: ReplicatedVolumeSpec, new_id: Callable[[], str], now: float
) -> str | None:
    """Store the record of a new volume; the runner has it created."""
    known = ledger.replicas
    pool = known.storages[wanted.storage].pool
    if pool is not None and (why := why_unfit(pool)):
        return f"storage {wanted.storage} is refused, because {why}"
    if ledger.framework_id is None:
        return "its volume is created when the scheduler has subscribed to Mesos"
    if why := choice(known, name, wanted.path):
        return why
    pod = _pod(ledger, name)
    source = _source(ledger, pod, wanted)
    if breach := forbidden_volume(
        ledger, wanted.storage, bool(asked_for(ledger, name, wanted)), source
    ):
        return f"it gets no volume: {breach}"
    volume = new_volume(ledger, name, wanted, new_id(), now, source)
    pod = replace(pod, replicated=(*pod.replicated, volume.id))
    ledger.put_pod(on_data(ledger, pod) if source else pod)
    return None


def new_volume(
    ledger: Ledger,
    name: str,
    wanted: ReplicatedVolumeSpec,
    id_: str,
    now: float,
    source: Source | None = None,
) -> ReplicatedVolume:
    """Store and return the record of a volume that is yet to be created."""
    volume = ReplicatedVolume(
        id=id_,
        pod=name,
        path=wanted.path,
        storage=wanted.storage,
        size_mb=wanted_size(ledger, name, wanted),
        at=now,
        epoch=ledger.replicated.next_epoch(name),
        source=source,
        used=source is not None,
    )
    volume = with_key(ledger, volume, asked_for(ledger, name, wanted))
    ledger.replicated.put(volume)
    return volume


def _source(ledger: Ledger, pod: Pod, wanted: ReplicatedVolumeSpec) -> Source | None:
    """Only the first volume of an instance is a clone."""
    had = (v for v in ledger.replicated.of_pod(pod.name) if v.path == wanted.path and not v.foreign)
    former = (each.left.reason for each in had if each.left is not None)
    is_first = not activities(ledger, pod.name, NEW_DATA) and all(
        each.code is CauseCode.NEVER_STARTED and each.subject == _ANEW for each in former
    )
    clone = wanted.clone if is_first else None
    return Source(clone.service, snapshot=clone.snapshot) if clone else None


def _corrected(
    ledger: Ledger, own: ReplicatedVolume, wanted: ReplicatedVolumeSpec
) -> ReplicatedVolumeSpec | None:
    """Return what svc.yml asks for by now, if that differs from a volume that cannot be created.

    The storage has just shown that it was not: old records may not know of its data.
    """
    known, pod = ledger.replicas, ledger.pods[own.pod]
    is_restore = own.source is not None and bool(own.source.volume_id)
    if own.created or own.foreign or is_restore or own.id not in known.troubles:
        return None
    asked = (v for p in ledger.service.pods if p.type == pod.type for v in p.replicated_volumes)
    storage = next((each.storage for each in asked if each.path == own.path), own.storage)
    pool = None if known.why_away(storage) else known.storages[storage].pool
    if pool is None or why_unfit(pool):
        return None
    is_same = (own.storage, own.source) == (storage, _source(ledger, pod, wanted))
    is_same = is_same and spec_of_key(own.encryption) == asked_for(ledger, own.pod, wanted)
    if is_same and own.size_mb <= wanted_size(ledger, own.pod, wanted):
        return None
    return replace(wanted, storage=storage)


def _of_the_former_source(
    ledger: Ledger, own: ReplicatedVolume, wanted: ReplicatedVolumeSpec
) -> list[ReplicatedVolume]:
    """Return the other clones of an instance that has never started, if its source changes."""
    pod = ledger.pods[own.pod]
    if pod.tasks or own.source in (None, _source(ledger, pod, wanted)):
        return []
    others = (ledger.replicated.volumes[id_] for id_ in pod.replicated if id_ != own.id)
    return [each for each in others if each.source == own.source]


def _give_up(ledger: Ledger, volume: ReplicatedVolume, now: float) -> None:
    """Its record stays, because a request may still create it. Nothing ever starts on it."""
    pod, known = ledger.pods[volume.pod], ledger.replicated.volumes
    pod = replace(pod, replicated=tuple(id_ for id_ in pod.replicated if id_ != volume.id))
    if volume.source is not None and not any(known[id_].used for id_ in pod.replicated):
        pod = replace(pod, hook=CREATE, spared={})
    ledger.put_pod(pod, leaves=ORDERED_ANEW)
    ledger.replicated.put(replace(volume, used=False, left=Left(ORDERED_ANEW, now, partial=True)))


def _pod(ledger: Ledger, name: str) -> Pod:
    return ledger.pods.get(name) or Pod(*type_and_index(name), hook=CREATE)


def _found_later(
    ledger: Ledger, name: str, path: str, own: ReplicatedVolume | None
) -> ReplicatedVolume | None:
    """Return the volume that the instance has really used last, if its records are old or lost."""
    if own is None and activities(ledger, name, [Activity.RESTORE]):
        return None  # the backup goes onto a new one
    there = [v for v in ledger.replicated.of_pod(name) if v.path == path and not v.foreign]
    there = [each for each in there if not is_half_copy(each)]
    last = max(there, key=lambda v: (v.used, v.epoch, v is own), default=None)
    return last if last is not None and last.is_found and not last.destroy else None


def settle_found(ledger: Ledger, name: str, path: str) -> None:
    """The instance has its volume. The others that were found are kept, like any that it left."""
    for volume in ledger.replicated.of_pod(name):
        if volume.left is not None and volume.is_found and volume.path == path:
            ledger.replicated.put(replace(volume, left=replace(volume.left, reason=OLDER)))


def _continue_with(ledger: Ledger, volume: ReplicatedVolume) -> None:
    pod, known = _pod(ledger, volume.pod), ledger.replicated.volumes
    others = (id_ for id_ in pod.replicated if id_ in known and known[id_].path != volume.path)
    hook = CREATE if is_rebuilt(pod) else pod.hook
    pod = replace(pod, replicated=(*others, volume.id), hook=hook)
    ledger.put_pod(on_data(ledger, pod) if volume.used else pod, leaves=OLDER)
    ledger.replicated.put(replace(volume, left=None))
