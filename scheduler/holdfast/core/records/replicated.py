"""The stored records of replicated volumes, and the last observed state of their storage.

A replicated volume is an image in Ceph that any agent can attach, so its data outlives the agent.
Its storage class names a Ceph pool. Each image carries a claim, which is metadata that says which
service and instance own the image and have attached it. If the records in ZooKeeper are lost or
outdated, the claims correct them. For that, each launch of an instance has a rising number, its
*epoch*. Both the record and the claim have the epoch of the last launch with the volume.

A volume that its instance has left is retired, and is kept until an operator destroys it.
`core/replicated/` compares the records with Ceph, and sends the requests that make both agree.

`ReplicatedVolume` is the stored record. `Replicas` is an immutable snapshot of all such records and
of the observed state of Ceph. `ReplicatedRecords` holds the present snapshot, and changes it.
Times are in seconds since the epoch.
"""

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
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.pods import Pod
from holdfast.core.records.restore_groups import RestoreGroup, restore_group_of
from holdfast.releases import REQUIRES
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

REPLICATED_FOLDER = "replicated/"
"""The folder of the `ReplicatedVolume` records in ZooKeeper. Each is named by the volume's id."""

REPLICATED_FEATURE = "replicated-volumes"
"""The feature that a release of Holdfast must know to open records with replicated volumes."""

REPLICATED_LABEL = "holdfast_replicated"
"""The key of a label on the tasks of an instance with replicated volumes. The master still shows a
task's labels while its agent is unreachable."""

FOUND_IN_STORAGE = Cause(CauseCode.REBUILT, "the storage knows of a later use than the records")
"""The reason for which a volume counts as retired when its claim is newer than the records."""


@dataclass(frozen=True, slots=True)
class VolumeRetirement:
    """The stored facts about how an instance has left a volume, and what a return to it needs."""

    reason: Cause
    at: float
    """When the instance left. It is 0 until `core/replicated/` adds the time, in the same step."""
    done: Mapping[str, str] | None = None
    """The one-off tasks (goals ONCE and FINISH) whose work is on the volume: by task name, the id
    of the version of svc.yml under which the task was done. None means that this is not known."""
    hook: str | None = None
    """The hook of svc.yml that had yet to run on the volume, if any."""
    together: tuple[str, ...] = ()
    """The ids of all replicated volumes that the instance had at that time."""
    partial: bool = False
    """Whether the volume was still being filled, for example from a backup."""
    interim: bool = False
    """Whether the instance left the volume while the restore that it was made for was under way.
    The volume may have been completely filled by then."""


@dataclass(frozen=True, slots=True)
class ReplicatedVolume:
    """The stored record of one replicated volume.

    This class and the local `Volume` answer the same questions, so most code need not know the kind
    of a volume. `instances/volumes.py` lists these questions.
    """

    id: str
    pod: str
    """The name of the instance that uses the volume, or that has left it."""
    path: str
    """The path of the volume in the sandbox."""
    storage: str
    """The name of the storage class."""
    size_mb: int
    """The size in MB that the image has, or that it gets at its creation."""
    at: float
    """When the volume was requested."""
    epoch: int = 0
    """The number of the last launch with this volume. See `ReplicatedRecords.next_epoch`."""
    source: Source | None = None
    """The Ceph snapshot whose data the volume begins with; None for a volume that begins empty."""
    created: bool = False
    """Whether the image was created. From then on, a missing image is an error."""
    used: bool = False
    """Whether a task may have written to the volume. From then on, it is never formatted."""
    left: VolumeRetirement | None = None
    """The facts about the volume's retirement; None while its instance uses it."""
    destroy: bool = False
    """Whether an operator has asked to destroy the volume."""
    foreign: bool = False
    """Whether the volume belongs to another installation, and is therefore ignored. If an operator
    gives it to an instance, it stays foreign until its claim names this framework."""
    take: tuple[str, ...] = ()
    """The names of the Ceph snapshots that must still be taken."""
    drop: tuple[str, ...] = ()
    """The names of the snapshots that must still be removed."""
    scheduled: float = 0.0
    """When the schedule last requested a snapshot."""
    encryption: Annotated[Encryption | None, OMIT_NONE] = None
    """How the volume is encrypted. The first request decides, whatever svc.yml says later."""

    # The constant answers to the questions that a local `Volume` answers too.
    vanished: ClassVar[None] = None
    """A missing image is not stored here, because the listing of the storage shows it."""
    fault: ClassVar[None] = None
    """A fault of the file system is not stored either, because it ends with the mount."""
    outlives_agent: ClassVar[bool] = True
    has_own_file_system: ClassVar[bool] = True
    can_grow: ClassVar[bool] = True
    grows_in_use: ClassVar[bool] = True
    can_shrink: ClassVar[bool] = False

    def is_mounted_in(self, pod: Pod) -> bool:
        """Return whether the instance's last executor was launched with this volume."""
        return self.id in pod.mounted_replicated_ids

    def is_mounted_under(self, spec: PodSpec) -> bool:
        """Return whether a launch of `spec` mounts this volume. After a rollback it may not."""
        return self.path in spec.volume_paths

    @property
    def is_found(self) -> bool:
        """Whether the volume was found in Ceph with a later use than the records know of.

        Such a volume counts as retired until it is decided what becomes of it.
        """
        return self.left is not None and self.left.reason.code is FOUND_IN_STORAGE.code

    @property
    def is_ignored(self) -> bool:
        """Whether the volume is foreign, and is neither being taken over nor being destroyed."""
        return self.foreign and self.left is not None and not self.destroy

    @property
    def group(self) -> RestoreGroup | None:
        """The group of volumes that their instances have left together, as in a restore.

        It is None for a volume in use, and for any other retirement.
        """
        if self.left is None:
            return None
        return restore_group_of(type_of(self.pod), self.left.reason, self.left.at)


@dataclass(frozen=True, slots=True)
class StorageFailure:
    """The failure of requests to a storage. It is not stored."""

    fault: Fault
    """The kind of the last failure."""
    text: str
    """The message of the last failure."""
    since: float
    """When the requests began to fail."""


@dataclass(frozen=True, slots=True)
class ObservedStorage:
    """The state of one storage class, as this scheduler has last observed it. It is not stored."""

    pool: PoolState | None = None
    """The health and usage of the Ceph pool; None until the pool has answered."""
    images: Map[str, ImageState] | None = None
    """The images by volume id; None until the pool has listed them once."""
    at: float = 0.0
    """When `pool` was observed."""
    failure: StorageFailure | None = None
    """Why the storage cannot be used now; None if no failure is known."""
    since: float = 0.0
    """Since when the storage can be used, if it has no `failure`."""
    bad_states_since: Map[str, float] = field(default_factory=Map)
    """Since when the pool has been in each bad state: "degraded", "unfit", "full" or "filling"."""
    unusable_since: Map[str, float] = field(default_factory=Map)
    """Since when each unusable image has been unusable, by volume id."""


@dataclass(frozen=True)
class Replicas:
    """An immutable snapshot of a service's replicated volumes and of their storages."""

    volumes: Map[str, ReplicatedVolume] = field(default_factory=Map)
    """The records by volume id."""
    storages: Map[str, ObservedStorage] = field(default_factory=Map)
    """The observed state of each storage class, by its name."""
    failures: Map[str, StorageFailure] = field(default_factory=Map)
    """The failing requests about single volumes, by volume id."""

    @cached_property
    def classes(self) -> frozenset[str]:
        """The names of the storage classes that have volumes of the service."""
        volumes = self.volumes.values()
        return frozenset(volume.storage for volume in volumes if not volume.is_ignored)

    @cached_property
    def found_by_instance(self) -> Mapping[str, Collection[str]]:
        """By instance name, the ids of the volumes that a storage has and the records lacked."""
        ids_by_instance: dict[str, set[str]] = {}
        for volume in self.volumes.values():
            if volume.is_found and not volume.foreign:
                ids_by_instance.setdefault(volume.pod, set()).add(volume.id)
        for volume_id, (_, image) in self.unrecorded_images().items():
            assert image.claim is not None
            ids_by_instance.setdefault(image.claim.owner.pod, set()).add(volume_id)
        return ids_by_instance

    def unrecorded_images(self) -> dict[str, tuple[str, ImageState]]:
        """Return the images that are claimed under the service's name, but have no record.

        The keys are volume ids. Each value has the name of the storage class, and the image.
        """
        unrecorded = {}
        for storage, state in self.storages.items():
            for volume_id, image in (state.images or {}).items():
                # The claim of a destroyed volume stays in Ceph, and is marked as `removed`.
                is_claimed = image.claim is not None and not image.claim.removed
                if is_claimed and volume_id not in self.volumes:
                    unrecorded[volume_id] = storage, image
        return unrecorded

    def image_of(self, volume: ReplicatedVolume) -> ImageState | None:
        """Return the last observed state of the volume's image; None if it is not known."""
        images = self._state_of(volume.storage).images
        return images.get(volume.id) if images is not None else None

    def encrypted(self, ids: Iterable[str]) -> Iterator[tuple[ReplicatedVolume, Encryption]]:
        """Yield each of these volumes that has a record and is encrypted, with its encryption."""
        for volume in self._recorded(ids):
            if volume.encryption is not None:
                yield volume, volume.encryption

    def with_missing_image(self, ids: Iterable[str]) -> list[str]:
        """Return those ids whose image was never created, or is known to be missing."""
        missing_ids = []
        for volume_id in ids:
            volume = self.volumes.get(volume_id)
            if volume is None:  # Another installation may have taken it over.
                _, image = self.unrecorded_images().get(volume_id, (None, None))
            else:
                image = self.image_of(volume)
            is_gone = image is not None and image.is_missing
            if is_gone or (volume is not None and not volume.created):
                missing_ids.append(volume_id)
        return missing_ids

    def with_refusing_storage(self, ids: Iterable[str]) -> list[str]:
        """Return the ids whose storage refuses the scheduler, as Ceph does if the pool is gone."""
        refused_ids = []
        for volume in self._recorded(ids):
            failure = self._state_of(volume.storage).failure
            if failure is not None and failure.fault is Fault.REFUSED:
                refused_ids.append(volume.id)
        return refused_ids

    def retired_together_with(self, volume: ReplicatedVolume) -> dict[str, ReplicatedVolume]:
        """Return by instance name one volume of each instance that has left its data with `volume`.

        The instances are in the order of their indexes. `volume` stands for its own instance.
        """
        group = volume.group
        members = []
        if group is not None:
            members = [other for other in self.volumes.values() if other.group == group]
        # Shorter names come first, so that `db-2` comes before `db-10`.
        members.sort(key=lambda member: (len(member.pod), member.pod, member.path))
        return {member.pod: member for member in (*members, volume)}

    def why_unavailable(self, storage: str) -> str:
        """Return why no volume of that storage class can be attached now; "" if one can."""
        state = self._state_of(storage)
        if state.failure is not None:
            return f"storage {storage} cannot be used: {state.failure.text}"
        if state.images is None:
            return f"storage {storage} has not answered yet"
        return ""

    def _state_of(self, storage: str) -> ObservedStorage:
        return self.storages.get(storage, ObservedStorage())

    def _recorded(self, ids: Iterable[str]) -> Iterator[ReplicatedVolume]:
        """Yield the records of these volumes. Ids without a record are skipped."""
        for volume_id in ids:
            if volume_id in self.volumes:
                yield self.volumes[volume_id]


NO_REPLICAS = Replicas()
"""The snapshot of a service that has no replicated volumes."""


class ReplicatedRecords:
    """The part of the ledger, the service's records in memory, that has the replicated volumes."""

    def __init__(
        self,
        write: Callable[[str, dict[str, Any] | None], None],
        mark_changed: Callable[[str], None],
    ) -> None:
        self._write = write
        """Queues the write of a record to a path. None deletes the record."""
        self._mark_changed = mark_changed
        """Is called with the name of each instance whose volumes have changed."""
        self.snapshot = Replicas()
        """The present state. Each change makes a new snapshot, so a reader may keep the old one."""
        self.unfit_agents: dict[str, tuple[float, str]] = {}
        """By agent id, when and why the agent last failed to attach a volume. It is not stored."""
        self._ids_by_instance: dict[str, dict[str, None]] = {}
        """By instance name, the ids of its used and its retired volumes, as an ordered set."""

    # -- stored records ---------------------------------------------------------------------------

    @property
    def volumes(self) -> Mapping[str, ReplicatedVolume]:
        """The records by volume id."""
        return self.snapshot.volumes

    def load(self, stored: Iterable[ReplicatedVolume]) -> None:
        """Put records into memory, without queueing writes."""
        for volume in stored:
            self.snapshot = replace(
                self.snapshot, volumes=self.snapshot.volumes.set(volume.id, volume)
            )
            self._ids_by_instance.setdefault(volume.pod, {})[volume.id] = None

    def put(self, volume: ReplicatedVolume) -> None:
        """Store the record, unless it is unchanged."""
        if volume != self.volumes.get(volume.id):
            self.load([volume])
            self._write(REPLICATED_FOLDER + volume.id, volume_to_json(volume))
            self._mark_changed(volume.pod)

    def drop(self, volume_id: str) -> None:
        """Delete the record."""
        instance = self.volumes[volume_id].pod
        self.snapshot = replace(self.snapshot, volumes=self.snapshot.volumes.delete(volume_id))
        self.set_failure(volume_id, None)
        del self._ids_by_instance[instance][volume_id]
        self._write(REPLICATED_FOLDER + volume_id, None)
        self._mark_changed(instance)

    def retire(
        self, pod: Pod, kept_ids: Collection[str], reason: Cause, finished: Mapping[str, str]
    ) -> None:
        """Store that an instance leaves its replicated volumes, except those in `kept_ids`.

        `pod` is the instance's record before the change. `finished` has its finished ONCE and
        FINISH tasks, in the form of `VolumeRetirement.done`.
        """
        retirement = VolumeRetirement(
            reason=reason,
            at=0.0,
            done={**pod.tasks_counted_as_done, **finished},
            hook=pod.pending_hook,
            together=pod.replicated_volume_ids,
            partial=is_half_restored(pod),
            interim=pod.restore_source is not None or pod.address_before_restore is not None,
        )
        for volume_id in pod.replicated_volume_ids:
            if volume_id not in kept_ids and volume_id in self.volumes:
                self.put(replace(self.volumes[volume_id], left=retirement))

    def used_config_ids(self) -> Iterator[str]:
        """Yield the ids of the definitions under which tasks have worked on retired volumes."""
        for volume in self.volumes.values():
            if volume.left is not None and volume.left.done is not None:
                yield from volume.left.done.values()

    def of_pod(self, name: str) -> list[ReplicatedVolume]:
        """Return the volumes that the instance uses, and the volumes that it has left."""
        return [self.volumes[volume_id] for volume_id in self._ids_by_instance.get(name, ())]

    def next_epoch(self, name: str) -> int:
        """Return the epoch for the instance's next launch.

        The result is higher than the epoch of each volume that the instance uses or has left. So if
        the records are lost, the claim with the highest epoch shows which volume was used last.
        Volumes that an operator has given up with `volumes forget` count too, for the same reason.
        """
        return 1 + max((volume.epoch for volume in self.of_pod(name)), default=0)

    # -- observations, which are not stored -------------------------------------------------------

    def set_storage_state(self, storage: str, state: ObservedStorage) -> None:
        """Remember the observed state of a storage class."""
        self.snapshot = replace(self.snapshot, storages=self.snapshot.storages.set(storage, state))

    def forget_storages_except(self, inspected: set[str]) -> None:
        """Forget the state of each class that the scheduler no longer polls. It would go stale."""
        for storage in set(self.snapshot.storages) - inspected:
            self.snapshot = replace(self.snapshot, storages=self.snapshot.storages.delete(storage))

    def forget_image(self, volume_id: str) -> None:
        """Remove a destroyed volume from the images of all classes. Several may share its pool."""
        for storage, state in self.snapshot.storages.items():
            if state.images and volume_id in state.images:
                self.set_storage_state(
                    storage, replace(state, images=state.images.delete(volume_id))
                )

    def set_failure(self, volume_id: str, failure: StorageFailure | None) -> None:
        """Remember that requests about a volume fail. None clears the failure."""
        if failure is not None:
            self.snapshot = replace(
                self.snapshot, failures=self.snapshot.failures.set(volume_id, failure)
            )
        elif volume_id in self.snapshot.failures:
            self.snapshot = replace(
                self.snapshot, failures=self.snapshot.failures.delete(volume_id)
            )


REPLICATED_VOLUME_CODEC = Codec(ReplicatedVolume)
"""Converts a `ReplicatedVolume` to JSON and back."""


def volume_to_json(volume: ReplicatedVolume) -> dict[str, Any]:
    """Return the JSON to store: the fields, and the features that a reader must know."""
    features = (
        [REPLICATED_FEATURE, encryption.ENCRYPTION_FEATURE]
        if volume.encryption
        else [REPLICATED_FEATURE]
    )
    return {**REPLICATED_VOLUME_CODEC.to_json(volume), REQUIRES: features}
