"""The records of replicated volumes, and what was last seen of their storage."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Annotated, Any, ClassVar

from immutables import Map

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.requests import Source
from holdfast.agent.ceph.rules.state import ImageState, PoolState
from holdfast.codec import OMIT_NONE, Codec
from holdfast.core.records import encryption
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.groups import Group, group_of
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.pods import Pod
from holdfast.releases import REQUIRES
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

REPLICATED = "replicated/"
FEATURE = "replicated-volumes"

REPLICATED_LABEL = "holdfast_replicated"
"""On the tasks of an instance with replicated volumes. Mesos shows it while the agent is away."""

FOUND = Cause(CauseCode.REBUILT, "the storage knows of a later use than the records")


@dataclass(frozen=True, slots=True)
class Left:
    """Why and when a volume lost its instance, and what that needs in order to return to it.

    `done` are the tasks whose work is on it, with their configurations; None if that is not known.
    `hook` was still owed. `together` are all volumes that the instance had. A `partial` one was
    being filled from a backup. An `interim` one was made for a restore that never came to its end.
    """

    reason: Cause
    at: float
    done: Mapping[str, str] | None = None
    hook: str | None = None
    together: tuple[str, ...] = ()
    partial: bool = False
    interim: bool = False


@dataclass(frozen=True, slots=True)
class ReplicatedVolume:
    """A volume of the instance `pod` in the class `storage`, ordered `at` that time.

    It is in use until it is `left`. `epoch` is that of its last launch. Once it is `created`, a
    missing image is an error; once it is `used`, it is never formatted. `size_mb` is the size that
    it has, or gets at its creation. It begins with the data of `source`, if any.

    `destroy` is the operator's order. A `foreign` one is of another installation, and is ignored;
    if an instance was given it, it is foreign until its claim names this framework.
    `take` and `drop` are the snapshots that are still to be taken and removed, and `scheduled` is
    when the schedule last ordered one. `encryption` is decided when it is ordered, whatever svc.yml
    says later.
    """

    id: str
    pod: str
    path: str
    storage: str
    size_mb: int
    at: float
    epoch: int = 0
    source: Source | None = None
    created: bool = False
    used: bool = False
    left: Left | None = None
    destroy: bool = False
    foreign: bool = False
    take: tuple[str, ...] = ()
    drop: tuple[str, ...] = ()
    scheduled: float = 0.0
    encryption: Annotated[Encryption | None, OMIT_NONE] = None

    # `instances/volumes.py` lists what both kinds of volume answer.
    vanished: ClassVar[None] = None  # a missing image is seen in the storage, and is not stored
    fault: ClassVar[None] = None  # a fault ends with its mount, so it is not stored either
    outlives_agent: ClassVar[bool] = True
    has_own_file_system: ClassVar[bool] = True
    can_grow: ClassVar[bool] = True
    grows_in_use: ClassVar[bool] = True
    can_shrink: ClassVar[bool] = False

    def is_mounted_in(self, pod: Pod) -> bool:
        """Return whether the last executor of the instance was launched with this volume."""
        return self.id in pod.mounted

    def is_mounted_under(self, spec: PodSpec) -> bool:
        """Return whether a launch of `spec` mounts this volume. After a rollback it may not."""
        return self.path in spec.volume_paths

    @property
    def is_found(self) -> bool:
        """Whether it was used later than the records knew, and has not been judged yet."""
        return self.left is not None and self.left.reason.code is FOUND.code

    @property
    def is_ignored(self) -> bool:
        """Whether it was forgotten, and is neither being taken over nor destroyed."""
        return self.foreign and self.left is not None and not self.destroy

    @property
    def group(self) -> Group | None:
        left = self.left
        return group_of(type_of(self.pod), left.reason, left.at) if left else None


@dataclass(frozen=True, slots=True)
class Trouble:
    """A request has failed `since` then, the last time in this way."""

    fault: Fault
    text: str
    since: float


@dataclass(frozen=True, slots=True)
class StorageSeen:
    """What this scheduler knows of one class. It is not stored.

    `pool` is as of `at`. `images` are by volume id; None until the pool has answered once.
    `trouble` is why it cannot be used now, and without that it can be `since` then. `began` tells
    since when the pool is "degraded", "unfit", "full" or "filling", and `unusable` since when an
    image is, by the id of its volume.
    """

    pool: PoolState | None = None
    images: Map[str, ImageState] | None = None
    at: float = 0.0
    trouble: Trouble | None = None
    since: float = 0.0
    began: Map[str, float] = field(default_factory=Map)
    unusable: Map[str, float] = field(default_factory=Map)


@dataclass(frozen=True)
class Replicas:
    """All that is known of a service's replicated volumes at one moment.

    `volumes` and their `troubles` are by id, `storages` by class.
    """

    volumes: Map[str, ReplicatedVolume] = field(default_factory=Map)
    storages: Map[str, StorageSeen] = field(default_factory=Map)
    troubles: Map[str, Trouble] = field(default_factory=Map)

    @cached_property
    def classes(self) -> frozenset[str]:
        """The storage classes that have volumes of the service."""
        return frozenset(each.storage for each in self.volumes.values() if not each.is_ignored)

    @cached_property
    def found(self) -> Mapping[str, Collection[str]]:
        """By instance, the ids of the volumes that a storage has for it, and the records lacked."""
        found: dict[str, set[str]] = {}
        for volume in self.volumes.values():
            if volume.is_found and not volume.foreign:
                found.setdefault(volume.pod, set()).add(volume.id)
        for id_, (_, image) in self.foreign().items():
            assert image.claim is not None
            found.setdefault(image.claim.owner.pod, set()).add(id_)
        return found

    def image_of(self, volume: ReplicatedVolume) -> ImageState | None:
        """Return None if that is not known."""
        images = self.storages.get(volume.storage, StorageSeen()).images
        return images.get(volume.id) if images is not None else None

    def encrypted(self, ids: Iterable[str]) -> Iterator[tuple[ReplicatedVolume, Encryption]]:
        """Yield those that are on record, and encrypted."""
        for volume in filter(None, map(self.volumes.get, ids)):
            if volume.encryption is not None:
                yield volume, volume.encryption

    def lacking(self, ids: Iterable[str]) -> list[str]:
        """Return those that were never created, or whose image is known to be missing."""

        def lacks(volume: ReplicatedVolume) -> bool:
            image = self.image_of(volume)
            is_gone = image is not None and (image.size_mb is None or bool(image.displaced))
            return is_gone or not volume.created

        return [id_ for id_ in ids if id_ in self.volumes and lacks(self.volumes[id_])]

    def refused(self, ids: Iterable[str]) -> list[str]:
        """Return those whose storage refuses the scheduler, as it does without their pool."""
        known = (self.volumes[id_] for id_ in ids if id_ in self.volumes)
        troubles = ((v.id, self.storages.get(v.storage, StorageSeen()).trouble) for v in known)
        return [id_ for id_, each in troubles if each is not None and each.fault is Fault.REFUSED]

    def left_with(self, volume: ReplicatedVolume) -> dict[str, ReplicatedVolume]:
        """Return by instance one volume of each that left its data together with this one."""
        group = volume.group
        others = (v for v in self.volumes.values() if group is not None and v.group == group)
        ordered = sorted(others, key=lambda each: (len(each.pod), each.pod, each.path))
        return {each.pod: each for each in (*ordered, volume)}

    def why_away(self, storage: str) -> str:
        """Return why nothing can be attached in that class now; "" if it can."""
        seen = self.storages.get(storage, StorageSeen())
        if seen.trouble is not None:
            return f"storage {storage} cannot be used: {seen.trouble.text}"
        return "" if seen.images is not None else f"storage {storage} has not answered yet"

    def foreign(self) -> dict[str, tuple[str, ImageState]]:
        """Return by id the class and the image of what has the service's name, and no record."""
        return {
            id_: (storage, image)
            for storage, seen in self.storages.items()
            for id_, image in (seen.images or {}).items()
            if id_ not in self.volumes and image.claim is not None and not image.claim.removed
        }


NO_REPLICAS = Replicas()


class ReplicatedRecords:
    """The part of the ledger for replicated volumes. `now` is what it has, and never changes."""

    def __init__(
        self, write: Callable[[str, dict[str, Any] | None], None], changed: Callable[[str], None]
    ) -> None:
        """`changed` is told the instances whose volumes change."""
        self._write, self._changed = write, changed
        self.now = Replicas()
        self.unfit: dict[str, tuple[float, str]] = {}
        """By agent id, when and why it was last found unable to hold one. It is not stored."""
        self._of_pod: dict[str, dict[str, None]] = {}

    @property
    def volumes(self) -> Mapping[str, ReplicatedVolume]:
        return self.now.volumes

    def load(self, stored: Iterable[ReplicatedVolume]) -> None:
        for volume in stored:
            self.now = replace(self.now, volumes=self.now.volumes.set(volume.id, volume))
            self._of_pod.setdefault(volume.pod, {})[volume.id] = None

    def put(self, volume: ReplicatedVolume) -> None:
        if volume != self.volumes.get(volume.id):
            self.load([volume])
            self._write(REPLICATED + volume.id, volume_to_json(volume))
            self._changed(volume.pod)

    def drop(self, id_: str) -> None:
        pod = self.volumes[id_].pod
        self.now = replace(self.now, volumes=self.now.volumes.delete(id_))
        self.note_trouble(id_, None)
        del self._of_pod[pod][id_]
        self._write(REPLICATED + id_, None)
        self._changed(pod)

    def retire(self, pod: Pod, kept: Collection[str], why: Cause, done: Mapping[str, str]) -> None:
        """Note that the instance leaves its volumes, except those `kept`. The runner adds when."""
        left = Left(
            why,
            0.0,
            {**pod.spared, **done},
            pod.hook,
            pod.replicated,
            partial=is_half_restored(pod),
            interim=pod.source is not None or pod.home is not None,
        )
        for id_ in pod.replicated:
            if id_ not in kept and id_ in self.volumes:
                self.put(replace(self.volumes[id_], left=left))

    def configs(self) -> Iterator[str]:
        """Yield the ids of the configurations under which work was done on retired volumes."""
        for volume in self.volumes.values():
            yield from (volume.left.done or {}).values() if volume.left else ()

    def of_pod(self, name: str) -> list[ReplicatedVolume]:
        """Return the volumes that the instance uses, and those that it has left."""
        return [self.volumes[id_] for id_ in self._of_pod.get(name, ())]

    def next_epoch(self, name: str) -> int:
        """Epochs count across the volumes of an instance, so they tell which was used last.

        Also across forgotten ones: only the records know that, and they may be lost.
        """
        return 1 + max((each.epoch for each in self.of_pod(name)), default=0)

    def note_storage(self, storage: str, seen: StorageSeen) -> None:
        self.now = replace(self.now, storages=self.now.storages.set(storage, seen))

    def keep_storages(self, inspected: set[str]) -> None:
        """Forget what was seen of all other classes, because it would become outdated."""
        for storage in set(self.now.storages) - inspected:
            self.now = replace(self.now, storages=self.now.storages.delete(storage))

    def unlist(self, id_: str) -> None:
        """Take a destroyed volume out of the listing of each class. Several may share its pool."""
        for storage, seen in self.now.storages.items():
            if seen.images and id_ in seen.images:
                self.note_storage(storage, replace(seen, images=seen.images.delete(id_)))

    def note_trouble(self, id_: str, trouble: Trouble | None) -> None:
        if trouble is not None:
            self.now = replace(self.now, troubles=self.now.troubles.set(id_, trouble))
        elif id_ in self.now.troubles:
            self.now = replace(self.now, troubles=self.now.troubles.delete(id_))


VOLUME = Codec(ReplicatedVolume)


def volume_to_json(volume: ReplicatedVolume) -> dict[str, Any]:
    """Return the record, which `VOLUME` reads."""
    features = [FEATURE, encryption.FEATURE] if volume.encryption else [FEATURE]
    return {**VOLUME.to_json(volume), REQUIRES: features}
