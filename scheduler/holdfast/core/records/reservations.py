"""The stored record of an instance's reservation on one agent, with its ports and local volumes.

The scheduler writes the record before it sends RESERVE and CREATE, and Mesos may drop these offer
operations silently. So the record says what the instance should hold, and its fields `confirmed`
and `seen` say how much of that is known to exist. A volume that once existed must never be created
again, because the new volume would be empty.

The scheduler recognizes its reserved resources by a *resource id* in a reservation label. Releases
before 0.17.0 wrote that label with the key `resource_id`, and later ones write it with the *new
key*, `holdfast_resource_id`. *Relabelling* changes an existing reservation to the other key.

The record is part of the instance's record in `pods.py`. The names of the fields are stored keys.
Times are in seconds since the epoch.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from holdfast.codec import SortedSet
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.stamps import NO_STAMP, StampRecord
from holdfast.service.model import ANY_ROLE, EncryptionSpec, PodSpec, VolumeKind, VolumeSpec


@dataclass(frozen=True, slots=True)
class Volume:
    """A local volume: a Mesos persistent volume of one instance.

    The other kind of volume is a `ReplicatedVolume`, an image in Ceph. Both classes answer the same
    questions, so most code need not know the kind. `instances/volumes.py` lists these questions.
    """

    id: str
    """The persistence id. It is never used for another volume."""
    resource_id: str
    """The id in the reservation label of the volume's disk resource."""
    path: str
    """The path of the volume in the sandbox."""
    size_mb: float
    """The size in MB. A MOUNT volume has the real size of its disk."""
    source: Mapping[str, Any] | None = None
    """The disk's DiskInfo.Source, as Mesos has offered it; None for the agent's root disk."""
    provider_id: str | None = None
    """The id of the disk's resource provider, if it has one."""
    vanished: float | None = None
    """Since when the volume's directory is gone or exchanged; None while the directory is there."""
    fault: tuple[str, float] | None = None
    """The kind of another fault of the file system, and since when it has lasted. It becomes None
    when the volume accepts a write again."""
    encryption: Encryption | None = None
    """How the volume is encrypted. This is decided at its creation, whatever svc.yml says later."""
    new_key: bool = False
    """Whether the label with the resource id has the new key. This is not about encryption."""
    stamp: StampRecord = NO_STAMP
    """The expected stamp. A stamp is an id and a counter on the volume's directory, by which the
    executor notices a wrong or an older directory."""

    storage: ClassVar[str] = ""
    """A local volume has no storage class."""
    created: ClassVar[bool] = True
    """A local volume counts as created, because the CREATE follows its record immediately."""
    outlives_agent: ClassVar[bool] = False
    """A local volume is lost with its agent."""
    grows_in_use: ClassVar[bool] = False
    """A local volume can only grow while its instance is stopped."""

    def is_mounted_in(self, pod: object) -> bool:
        """Return True, because an executor is launched with all volumes of its reservation."""
        return True

    def is_mounted_under(self, spec: PodSpec) -> bool:
        """Return True, because a launch mounts a local volume even if `spec` lacks its path."""
        return True

    @property
    def is_sound(self) -> bool:
        """Whether no problem with the volume's directory or disk is known."""
        return self.vanished is None and self.fault is None and self.stamp.wrong is None

    @property
    def has_own_file_system(self) -> bool:
        return self.kind is VolumeKind.MOUNT

    @property
    def can_grow(self) -> bool:
        return self.kind is not VolumeKind.MOUNT

    @property
    def can_shrink(self) -> bool:
        return self.can_grow

    @property
    def kind(self) -> VolumeKind:
        """The Mesos type of the disk, such as ROOT or MOUNT."""
        return VolumeKind(self.source["type"]) if self.source else VolumeKind.ROOT

    @property
    def profile(self) -> str | None:
        """The Mesos disk profile, if the disk has one."""
        return self.source.get("profile") if self.source else None

    @property
    def spec(self) -> VolumeSpec:
        """The definition with which svc.yml would ask for a volume like this one."""
        profiles = (self.profile,) if self.profile else ()
        encryption = EncryptionSpec(self.encryption.secret) if self.encryption else None
        return VolumeSpec(self.path, int(self.size_mb), self.kind, profiles, encryption=encryption)


@dataclass(frozen=True, slots=True)
class Port:
    """A port that a task of the instance was given. Tasks of one resource set share their ports."""

    task: str
    """The name of the task."""
    name: str
    """The name of the port in svc.yml."""
    number: int
    on_host: bool = True
    """False if the instance has its own IP address, so that the port is none of the agent's."""


@dataclass(frozen=True, slots=True)
class ExistingResources:
    """The part of a reservation that is known to exist, for example because it was offered."""

    cpus: float
    memory_mb: float
    gpus: float
    ports: SortedSet[int]
    """The numbers of the ports."""
    volumes: SortedSet[str]
    """The persistence ids of the volumes."""

    def intersection(self, other: ExistingResources) -> ExistingResources:
        """Return the resources that are in both."""
        return ExistingResources(
            cpus=min(self.cpus, other.cpus),
            memory_mb=min(self.memory_mb, other.memory_mb),
            gpus=min(self.gpus, other.gpus),
            ports=self.ports & other.ports,
            volumes=self.volumes & other.volumes,
        )


@dataclass(frozen=True, slots=True)
class Reservation:
    """The resources that one instance holds on one agent."""

    resource_id: str
    """The id in the reservation label of the cpus, gpus, memory and ports. The disk of each volume
    has its own resource id."""
    agent_id: str
    hostname: str
    ip: str
    """The IP address of the agent."""
    region: str | None
    """The region in the agent's fault domain, if it has one."""
    zone: str | None
    """The zone in the agent's fault domain, if it has one."""
    attributes: Mapping[str, tuple[str, ...]]
    """The values of the agent's attributes, by attribute name."""
    cpus: float
    memory_mb: float
    ports: tuple[Port, ...]
    volumes: tuple[Volume, ...]
    confirmed: bool = False
    """Whether the volumes are known to exist on the agent, so that they may hold data."""
    gpus: float = 0.0
    seen: ExistingResources | None = None
    """While the reservation is being changed: the resources that existed before the change. For
    example, while it grows from 1 to 2 cpus, `cpus` is 2 and `seen.cpus` is 1. None means that no
    change is open, so a confirmed reservation exists completely."""
    pre_reserved_role: str = ANY_ROLE
    """The Mesos role from whose resources the reservation was made."""
    framework_id: str = ""
    """The framework id when the reservation was made. Its labels keep naming this id, even if the
    framework gets another id later."""
    used: bool = False
    """Whether a launch before the last one may have run on the reservation, and written data."""
    new_key: bool = False
    """Like `Volume.new_key`, for the label with this reservation's `resource_id`."""
    relabelling: bool = False
    """Whether a relabelling was sent, and it is not known yet which keys the agent has stored. A
    later launch on the reservation proves the result."""

    @property
    def may_have_new_key(self) -> bool:
        """Whether a label may have the new key, which releases before 0.17.0 do not recognize."""
        return self.new_key or self.relabelling or any(volume.new_key for volume in self.volumes)

    @property
    def surely_existing(self) -> ExistingResources:
        """The resources that surely exist, provided that the reservation is `confirmed`."""
        recorded = ExistingResources(
            cpus=self.cpus,
            memory_mb=self.memory_mb,
            gpus=self.gpus,
            ports=self.host_ports,
            volumes=frozenset(volume.id for volume in self.volumes),
        )
        return recorded if self.seen is None else recorded.intersection(self.seen)

    @property
    def is_encrypted(self) -> bool:
        """Whether at least one volume is encrypted."""
        return any(volume.encryption is not None for volume in self.volumes)

    @property
    def host_ports(self) -> frozenset[int]:
        """The numbers of the agent's ports that the reservation holds."""
        return frozenset(port.number for port in self.ports if port.on_host)

    @property
    def resource_ids(self) -> frozenset[str]:
        """The resource ids of the reservation itself and of all its volumes."""
        return frozenset({self.resource_id, *(volume.resource_id for volume in self.volumes)})

    def task_ports(self, task: str) -> dict[str, int]:
        """Return the port numbers of the task with that name, by port name."""
        return {port.name: port.number for port in self.ports if port.task == task}

    def with_only_volumes_existing(self, volume_ids: frozenset[str]) -> Reservation:
        """Return the record for the case that only these volumes are known to exist."""
        only_volumes = ExistingResources(
            cpus=0.0, memory_mb=0.0, gpus=0.0, ports=frozenset(), volumes=volume_ids
        )
        return replace(self, confirmed=True, seen=only_volumes)

    def with_all_existing(self) -> Reservation:
        """Return the record for the case that all its resources are known to exist."""
        return replace(self, confirmed=True, seen=None)

    def after_launch(self) -> Reservation:
        """Return the record after a launch on the reservation, which proves that its volumes exist.

        A launch does not prove the other resources. Mesos may have dropped a RESERVE of resources
        that the tasks did not need, and launched the tasks all the same. So `seen` stays until an
        offer shows the rest, unless the volumes were all that was missing.
        """
        if self.seen is None:
            return self if self.confirmed else replace(self, confirmed=True)
        seen = replace(self.seen, volumes=frozenset(volume.id for volume in self.volumes))
        with_volumes = replace(self, confirmed=True, seen=seen)
        complete = with_volumes.with_all_existing()
        nothing_else_is_missing = with_volumes.surely_existing == complete.surely_existing
        return complete if nothing_else_is_missing else with_volumes
