"""Gives a retired replicated volume back to its pod instance, or the copy of a snapshot."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from holdfast.agent.ceph.rules.requests import Source
from holdfast.core.errors import Conflict
from holdfast.core.instances.new_volumes import keep_sizes
from holdfast.core.instances.replace import CREATE, has_served, origin_of
from holdfast.core.orders import RestoreVolume
from holdfast.core.records.causes import STARTS_EMPTY, Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.preparation import on_data
from holdfast.core.records.replicated import Left, ReplicatedVolume
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.replicated.changes import spec_of
from holdfast.core.replicated.copies import is_half_copy
from holdfast.core.replicated.foreign import later_than
from holdfast.core.replicated.guardrails import forbidden_return
from holdfast.core.replicated.orders import (
    is_replicated,
    record_of,
    require_room,
    require_snapshot,
    usable_image,
)
from holdfast.core.replicated.returning import returning_with, staying
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.replicated.supply import OLDER, new_volume, settle_found, volume_at
from holdfast.core.volumes.give_back import Former, MayStop, may_run
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import ReplicatedVolumeSpec

LOOK_SECONDS = 10.0
"""So long a restore waits for a new answer of the storage before it stops an instance."""

REMEMBERED_SECONDS = 3600.0
_UNCHANGED = "Nothing was changed"


class FromStorage:
    """The `Keeper` of replicated volumes. It knows a snapshot as `ID@NAME`."""

    def __init__(self, ledger: Ledger, storage: StorageRunner, new_id: Callable[[], str]) -> None:
        self._ledger, self._storage, self._new_id = ledger, storage, new_id
        self._began: dict[str, float] = {}
        """By the id of an order, when it was first tried."""

    def find(self, target: str, now: float) -> Former | None:
        if not is_replicated(self._ledger, target):
            return None
        volume = record_of(self._ledger, target.partition("@")[0], now)
        return self._former(volume, target) if volume.left or "@" in target else None

    def left_together(self, former: Former) -> list[Former]:
        volume = self._ledger.replicated.volumes.get(former.id)
        group = self._ledger.replicas.left_with(volume).values() if volume and volume.group else ()
        return [self._former(v, v.id) for v in group if self._ledger.rank(v.pod) is not None]

    def _former(self, volume: ReplicatedVolume, target: str) -> Former:
        volumes = returning_with(self._ledger.replicas, volume, target.partition("@")[2])
        return Former(
            volume.pod,
            target,
            volumes,
            how=f"begin on {target}",
            breach=next(filter(None, (forbidden_return(self._ledger, v) for v in volumes)), None),
            is_half_copy=is_half_copy(volume),
            is_half_restored="@" not in target and volume.left is not None and volume.left.partial,
        )

    def is_ready(
        self, order: RestoreVolume, returning: Sequence[Former], may_stop: MayStop, now: float
    ) -> bool:
        """Before an instance stops, the storage is asked whether it still has the data."""
        ledger, with_others = self._ledger, len(returning) > 1
        volume = _require_in_storage(ledger, order.target, now)
        stops = with_others or may_run(ledger, volume.pod)
        if stops and not self._has_looked(order, volume.storage, with_others, now):
            return False
        for each in returning:
            _require_in_storage(ledger, each.id, now)
        if (snapshot := order.target.partition("@")[2]) and not order.force:
            _require_room_for_copies(ledger, returning_with(ledger.replicas, volume, snapshot))
        may_stop(())
        return True

    def _has_looked(
        self, order: RestoreVolume, storage: str, with_others: bool, now: float
    ) -> bool:
        """Return whether the storage has told what it has since the command came.

        With `--force` an instance would return alone, not `with_others`."""
        self._began = {id_: at for id_, at in self._began.items() if now - at < REMEMBERED_SECONDS}
        began = self._began.setdefault(order.id, now)
        is_over = now - began >= LOOK_SECONDS
        if self._storage.has_answered(storage, began) or (is_over and order.force):
            return True
        if is_over:
            forced = "" if with_others else ", or go on without that with --force"
            raise Conflict(
                f"storage {storage} has not confirmed in time that it has {order.target}. Nothing"
                f" was changed. Repeat the command{forced}"
            )
        return False

    def give_back(self, former: Former, reason: Cause | None, now: float) -> str:
        return _restore(self._ledger, former.id, self._new_id, now, reason)


def _require_in_storage(ledger: Ledger, target: str, now: float) -> ReplicatedVolume:
    """Return the record, if the storage has that data and svc.yml has a place for it."""
    id_, at, name = target.partition("@")
    volume = record_of(ledger, id_, now)
    usable_image(ledger, volume)
    _spec_for(ledger, volume)
    if at and len(_local(ledger, volume.pod)) > 1:
        raise Conflict(
            f"{volume.pod} has several local volumes now, and the snapshot is of one. {_UNCHANGED}."
            f" First type `holdfast volumes restore {id_}`"
        )
    if at:
        require_snapshot(ledger, volume, name)
    return volume


def _require_room_for_copies(ledger: Ledger, sources: Sequence[ReplicatedVolume]) -> None:
    """A volume that was not measured counts as full."""
    wanted = tuple(replace(_spec_for(ledger, each), storage=each.storage) for each in sources)
    used = (use.used if (use := ledger.observed.used.get(v.id)) else v.size_mb for v in sources)
    spec = ledger.service.pod(type_of(sources[0].pod))
    require_room(ledger, replace(spec, replicated_volumes=wanted), int(sum(used)))


def _restore(
    ledger: Ledger, target: str, new_id: Callable[[], str], now: float, reason: Cause | None
) -> str:
    """Have an instance start on a volume that it has left, or on a copy of a snapshot."""
    id_, at, name = target.partition("@")
    volume = record_of(ledger, id_, now)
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
    why = reason or Cause(CauseCode.VOLUME_RESTORED, f"{volume.pod} left it for {target}", ids[0])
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
    if (pod := ledger.pods.get(volume.pod)) is not None and pod.replicated:
        keep_sizes(ledger, pod)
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
    if spec is None:
        raise Conflict(
            f"svc.yml does not ask for {volume.pod} with a volume {volume.path}."
            f" {_UNCHANGED}. Update the service first"
        )
    return spec
