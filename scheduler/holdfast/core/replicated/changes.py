"""Finds the next change that a volume needs in its storage, and notes that it was made."""

from collections.abc import Container, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import Owner
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState
from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.adoption import REMOVED, is_removed
from holdfast.core.replicated.attachments import PATIENCE_SECONDS
from holdfast.core.replicated.copies import (
    given_up,
    is_half_copy,
    is_target,
    runs_locally,
    was_just_copied,
)
from holdfast.core.replicated.encryption import key_name, keys_for_clone
from holdfast.core.replicated.hanging import is_stuck
from holdfast.core.replicated.supply import OLDER, wanted_size
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import ReplicatedVolumeSpec, ServiceSpec
from holdfast.service.schedule import next_time
from holdfast.service.volume_kinds import as_replicated
from holdfast_executor.contract.volume_use import NO_SPACE

SCHEDULED = "auto-"
"""What the names of scheduled snapshots begin with. No other snapshot is removed by `keep`."""

STEADY_SECONDS = 45.0
"""A task that has failed before shows only after so long that it works on its data."""


def spec_of(service: ServiceSpec, volume: ReplicatedVolume) -> ReplicatedVolumeSpec | None:
    """Return what svc.yml asks of a volume that is in use, be that of a local one by now."""
    pods = (pod for pod in service.pods if pod.type == type_of(volume.pod) and not volume.left)
    asked = (v for pod in pods for v in as_replicated(pod, volume.storage).replicated_volumes)
    return next((each for each in asked if each.path == volume.path), None)


def stamp(now: float) -> str:
    """Return the time as the names of snapshots have it."""
    return f"{datetime.fromtimestamp(now, UTC):%Y%m%d-%H%M%S}"


def is_known_good(ledger: Ledger, volume: ReplicatedVolume, now: float) -> bool:
    """Return whether its instance is ready on it. Else a snapshot may be of damage, and must not
    take the place of a good one."""
    pod, known = ledger.pods.get(volume.pod), ledger.observed.evidence.volumes.get(volume.id)
    if pod is None or volume.id not in pod.mounted or is_down(ledger, pod) or is_recent(pod):
        return False
    if known is not None and known.fault is not None and known.fault.kind != NO_SPACE:
        return False
    running = (task for task in pod.tasks if task.running)
    return any(not task.failures or abs(now - task.since) >= STEADY_SECONDS for task in running)


def brought_up_to_date(ledger: Ledger, volume: ReplicatedVolume, now: float) -> ReplicatedVolume:
    """Return the record with what follows from its instance and from its schedule."""
    if is_half_copy(volume):
        return given_up(ledger, volume)
    if volume.left is not None and volume.is_found and runs_locally(ledger, volume.pod):
        return replace(volume, left=replace(volume.left, reason=OLDER))
    if volume.left is not None and volume.is_found and is_removed(ledger, volume.pod):
        return replace(volume, left=replace(volume.left, reason=REMOVED))
    if volume.left is not None:
        by_order = tuple(name for name in volume.take if not name.startswith(SCHEDULED))
        if volume.left.at and by_order == volume.take:
            return volume
        return replace(volume, take=by_order, left=replace(volume.left, at=volume.left.at or now))
    pod = ledger.pods.get(volume.pod)
    if not volume.used and volume.created and pod is not None and volume.id in pod.mounted:
        volume = replace(volume, used=any(t.state is TaskState.RUNNING for t in pod.tasks))
    spec, image = spec_of(ledger.service, volume), ledger.replicas.image_of(volume)
    if spec is None or spec.snapshots is None or image is None or not volume.used:
        return volume
    is_ordered = any(name.startswith(SCHEDULED) for name in volume.take)
    if is_ordered and len(image.snapshots) < MOST_SNAPSHOTS:  # else it waits for a removal
        return volume
    last = max(volume.scheduled, volume.at)
    if last > now:  # a clock was ahead
        return replace(volume, scheduled=now, at=min(volume.at, now))
    if not is_known_good(ledger, volume, now):
        return volume
    if not is_ordered and now >= next_time(spec.snapshots.schedule, last):
        return replace(volume, take=(*volume.take, SCHEDULED + stamp(now)), scheduled=now)
    taken = [each.name for each in sorted(image.snapshots, key=lambda each: (each.at, each.name))]
    old = [name for name in taken if name.startswith(SCHEDULED)][: -spec.snapshots.keep]
    return replace(volume, drop=tuple(dict.fromkeys((*volume.drop, *old))))


def next_change(
    ledger: Ledger, volume: ReplicatedVolume, now: float, failed: Container[ask.Change] = ()
) -> ask.Change | None:
    """Return None while the volume is as it should be, or nothing can be done for it.

    Those that have `failed` let the others go ahead.
    """
    framework_id, image = ledger.framework_id, ledger.replicas.image_of(volume)
    if volume.destroy:
        waits = _may_be_in_use(ledger, volume, now) or _cloned(ledger, volume)
        return None if waits else ask.Remove(volume.id, volume.epoch)
    if volume.foreign and volume.left:
        return _forget(ledger, volume, image)
    if framework_id is None:
        return None
    if not volume.created:
        owner = Owner(ledger.service.name, framework_id, volume.pod, volume.path)
        create = ask.Create(
            volume.id,
            owner,
            volume.size_mb,
            volume.epoch,
            volume.source,
            key_name(volume),
            keys_for_clone(ledger.keys, volume),
        )
        return None if volume.left and not is_target(ledger, volume) else create
    if image is None or image.claim is None or not image.usable:
        return None
    if volume.foreign or image.claim.owner.framework_id != framework_id:
        return ask.Adopt(volume.id, framework_id)
    due = _upkeep(ledger, volume, image, now)
    return min(due, key=lambda each: each in failed, default=None)


def _forget(
    ledger: Ledger, volume: ReplicatedVolume, image: ImageState | None
) -> ask.Forget | None:
    """The claim outlasts the records. That of another installation is left as it is."""
    claim = image.claim if image is not None else None
    if claim is None or claim.is_forgotten or claim.removed:
        return None
    is_ours = claim.owner.framework_id in ledger.framework.all
    return ask.Forget(volume.id, claim.epoch) if is_ours else None


def _upkeep(
    ledger: Ledger, volume: ReplicatedVolume, image: ImageState, now: float
) -> Iterator[ask.Change]:
    spec = spec_of(ledger.service, volume)
    if spec is not None and (size := wanted_size(ledger, volume.pod, spec)) > volume.size_mb:
        yield ask.Grow(volume.id, size)
    needed = _cloned(ledger, volume)
    for name in (each for each in volume.drop if each not in needed):
        # Before a new one is taken, for which a full pool has no room.
        at = next((each.at for each in image.snapshots if each.name == name), 0.0)
        yield ask.RemoveSnapshot(volume.id, name, at)
    for name in volume.take:
        if not name.startswith(SCHEDULED) or is_known_good(ledger, volume, now):
            yield ask.TakeSnapshot(volume.id, name)
    if image.has_parent:
        yield ask.Flatten(volume.id)


def after_change(volume: ReplicatedVolume, made: ask.Request) -> ReplicatedVolume:
    """Return the record without the order that was carried out."""
    if isinstance(made, ask.Create):  # also if it was destroyed: it is missing then, and stays so
        return replace(volume, created=True)
    if isinstance(made, ask.Adopt) and volume.left is None:
        return replace(volume, foreign=False)
    if isinstance(made, ask.TakeSnapshot):
        return replace(volume, take=tuple(each for each in volume.take if each != made.name))
    if isinstance(made, ask.RemoveSnapshot):
        return replace(volume, drop=tuple(each for each in volume.drop if each != made.name))
    return volume


def _cloned(ledger: Ledger, volume: ReplicatedVolume) -> set[str]:
    """Return the snapshots of the volume from which another one is yet to be made."""
    return {
        each.source.snapshot
        for each in ledger.replicated.of_pod(volume.pod)
        if each.source is not None and each.source.volume_id == volume.id
        if not each.created and each.left is None
    }


def _may_be_in_use(ledger: Ledger, volume: ReplicatedVolume, now: float) -> bool:
    """A task in reach is stopped and unmounted first. The removal cuts off any other one, and one
    that hangs."""
    if was_just_copied(ledger, volume, PATIENCE_SECONDS, now):
        return True
    places = (ledger.retired[id_] for id_ in ledger.index.left_by(volume.pod))
    since = ledger.replicas.storages[volume.storage].since
    formers = (left.former for left in places if not is_stuck(ledger, left, since, now))
    return any(
        task.live or (task.dead and 0 <= now - task.since < PATIENCE_SECONDS)
        for pod in formers
        if volume.id in pod.mounted
        for task in pod.tasks
    )
