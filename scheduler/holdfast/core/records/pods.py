"""The durable records: what must be known again after a crash, and nothing that can be derived.

One record per pod instance holds its reservation, its volumes and its tasks. Each is written
before the call that acts on it is sent.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Annotated, Any, ClassVar

from immutables import Map

from holdfast.codec import OMIT_EMPTY, OMIT_NONE, SortedSet
from holdfast.core.records.causes import NO_MESSAGE, Cause, CauseCode
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.failures import LastFailure
from holdfast.core.records.groups import Group, group_of
from holdfast.core.records.stamps import NO_STAMP, StampRecord
from holdfast.mesos.messages import TaskState
from holdfast.service.model import (
    ANY_ROLE,
    EncryptionSpec,
    PodSpec,
    ServiceSpec,
    VolumeKind,
    VolumeSpec,
    backup_task,
)
from holdfast_executor.contract.replicated import replicated_ids

Json = Mapping[str, Any]

DEAD = frozenset(
    {
        TaskState.FINISHED,
        TaskState.FAILED,
        TaskState.KILLED,
        TaskState.ERROR,
        TaskState.DROPPED,
        TaskState.GONE,
        TaskState.GONE_BY_OPERATOR,
    }
)
"""The task does not run and never will again."""

UNCERTAIN = frozenset({TaskState.UNREACHABLE, TaskState.LOST, TaskState.UNKNOWN})
"""The task may still run on an agent the master cannot see (Mesos high availability guide)."""

NEVER_STARTED = frozenset({TaskState.DROPPED, TaskState.ERROR})
"""The task was refused before any of its code ran."""


@dataclass(frozen=True, slots=True)
class Volume:
    """A persistent volume of a pod instance. `id` is its persistence id, unique for ever.

    `source` is the disk it is on as Mesos tells it (DiskInfo.Source), None for the agent's root
    disk; `provider_id` the resource provider of that disk, if any. A whole disk has its real size.
    `vanished` is since when its folder is gone or exchanged, until it is there again.
    `fault` is the kind of another fault of its file system and since when, until it takes a write.
    `encryption` is decided when it is created, whatever svc.yml says later.
    `new_key` says that the label with its `resource_id` has the key NEW_KEY.
    """

    id: str
    resource_id: str
    path: str
    size_mb: float
    source: Json | None = None
    provider_id: str | None = None
    vanished: float | None = None
    fault: tuple[str, float] | None = None
    encryption: Encryption | None = None
    new_key: bool = False
    stamp: StampRecord = NO_STAMP

    # `instances/volumes.py` lists what both kinds of volume answer.
    storage: ClassVar[str] = ""
    created: ClassVar[bool] = True  # by the call that follows its record
    outlives_agent: ClassVar[bool] = False
    grows_in_use: ClassVar[bool] = False

    def is_mounted_in(self, pod: "Pod") -> bool:
        """Return True, because an executor is launched with all volumes of its reservation."""
        return True

    def is_mounted_under(self, spec: PodSpec) -> bool:
        """Return True, because a launch mounts a local volume even if `spec` lacks its path."""
        return True

    @property
    def is_sound(self) -> bool:
        """Whether nothing is known to be wrong with its folder or its disk."""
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
        return VolumeKind(self.source["type"]) if self.source else VolumeKind.ROOT

    @property
    def profile(self) -> str | None:
        return self.source.get("profile") if self.source else None

    @property
    def spec(self) -> VolumeSpec:
        """What a definition would have to ask for to get one like it."""
        profiles = (self.profile,) if self.profile else ()
        encryption = EncryptionSpec(self.encryption.secret) if self.encryption else None
        return VolumeSpec(self.path, int(self.size_mb), self.kind, profiles, encryption=encryption)


@dataclass(frozen=True, slots=True)
class Port:
    """A port given to a task of the pod instance; tasks of one resource set share its ports.

    `on_host` is false when the pod has an address of its own, so that none of the agent's is used.
    """

    task: str
    name: str
    number: int
    on_host: bool = True


@dataclass(frozen=True, slots=True)
class Seen:
    """What of a reservation was on offer before its last change, so that it surely exists.

    `ports` are numbers, `volumes` persistence ids.
    """

    cpus: float
    memory_mb: float
    gpus: float
    ports: SortedSet[int]
    volumes: SortedSet[str]

    def shared_with(self, other: "Seen") -> "Seen":
        """Return what both of them have."""
        return Seen(
            cpus=min(self.cpus, other.cpus),
            memory_mb=min(self.memory_mb, other.memory_mb),
            gpus=min(self.gpus, other.gpus),
            ports=self.ports & other.ports,
            volumes=self.volumes & other.volumes,
        )


@dataclass(frozen=True, slots=True)
class Reservation:
    """What a pod instance holds on one agent.

    `resource_id` labels its cpus, gpus, memory and ports; each volume's disk has one of its own.
    `confirmed` once the volumes are known to exist there, so that they may hold data. While it is
    being changed, `seen` is what was there before; all of it is there when that is None.
    `pre_reserved_role` is the role whose resources it is made of. `framework_id` is the id that the
    framework had when it was made, and that its labels go on naming whatever the id is later.
    `used` once a launch before the last one may have run on it, and written.
    `new_key` is as in `Volume`. It is `relabelling` from the call that changes a key until a launch
    proves which labels the agent has.
    """

    resource_id: str
    agent_id: str
    hostname: str
    ip: str
    region: str | None
    zone: str | None
    attributes: Mapping[str, tuple[str, ...]]
    cpus: float
    memory_mb: float
    ports: tuple[Port, ...]
    volumes: tuple[Volume, ...]
    confirmed: bool = False
    gpus: float = 0.0
    seen: Seen | None = None
    pre_reserved_role: str = ANY_ROLE
    framework_id: str = ""
    used: bool = False
    new_key: bool = False
    relabelling: bool = False

    @property
    def may_have_new_key(self) -> bool:
        """Whether releases before 0.17.0 may not recognise a part of it."""
        return self.new_key or self.relabelling or any(each.new_key for each in self.volumes)

    @property
    def certain(self) -> Seen:
        """What surely exists of it once it is confirmed."""
        all_of_it = Seen(
            cpus=self.cpus,
            memory_mb=self.memory_mb,
            gpus=self.gpus,
            ports=self.host_ports,
            volumes=frozenset(volume.id for volume in self.volumes),
        )
        return all_of_it if self.seen is None else all_of_it.shared_with(self.seen)

    @property
    def is_encrypted(self) -> bool:
        """Whether any of its volumes is."""
        return any(volume.encryption is not None for volume in self.volumes)

    @property
    def host_ports(self) -> frozenset[int]:
        """The ports of the agent that it holds."""
        return frozenset(port.number for port in self.ports if port.on_host)

    def bare(self, volumes: frozenset[str]) -> "Reservation":
        """Return the same of which only these volumes are known to exist."""
        return replace(self, confirmed=True, seen=Seen(0.0, 0.0, 0.0, frozenset(), volumes))

    def settled(self) -> "Reservation":
        """Return the same once all of it is known to exist."""
        return replace(self, confirmed=True, seen=None)

    def proven(self) -> "Reservation":
        """Return the same once something was launched on it, and so on all of its volumes.

        Of the rest Mesos may have dropped a RESERVE and launched all the same: what the tasks did
        not need. So `seen` stays, until an offer shows more.
        """
        if self.seen is None:
            return self if self.confirmed else replace(self, confirmed=True)
        seen = replace(self.seen, volumes=frozenset(volume.id for volume in self.volumes))
        known = replace(self, confirmed=True, seen=seen)
        return known if known.certain != known.settled().certain else known.settled()

    @property
    def resource_ids(self) -> frozenset[str]:
        return frozenset({self.resource_id, *(v.resource_id for v in self.volumes)})

    def task_ports(self, task: str) -> dict[str, int]:
        """Return the ports of one task, by name."""
        return {p.name: p.number for p in self.ports if p.task == task}


@dataclass(frozen=True, slots=True)
class Certified:
    """What a task was launched with: when its certificates end, in seconds since the epoch, and the
    id of whoever signed them."""

    ends: float
    signer: str


class Mount(StrEnum):
    """What is known of the external volumes in the container of a task."""

    HELD = "held"
    """The task has ended, and its container is not known to be gone."""
    OVERDUE = "overdue"
    """The same, for so long that the operator is asked."""
    FAILED = "failed"
    """The agent could not destroy this container, or an earlier one of the task on that agent."""
    RELEASED = "released"
    """The container is gone, and the end of the task is still to be reported."""


@dataclass(frozen=True, slots=True)
class Task:
    """The last launch of one task of a pod instance, and what became of it.

    `since` is when it entered its state, `launched` when it was launched, `not_before` the
    earliest time of its next launch (seconds since the epoch); `config_id` the configuration it
    was launched with, `reached` the one under which it last reached its goal; `run` the run of the
    custom plan that launched it; `stopping` why it is being killed; `failures` its launches that
    ended badly in a row; `ip` the address of its container, when that has one of its own; `paused`
    that it was launched to do nothing but sleep; `certified` what certificates it was given.
    `proving` is since when it has to stay ready (`min-ready-secs`) before it counts as available:
    None once it has and its health check passes, and in a first installation, which does not wait.
    `last_status` is what else Mesos said when it entered its state, as JSON. `failed` is
    how it failed last, in this launch or in one before. `fenced` are the external volumes that
    svc.yml declared as fenced while it ran; `confirmed_stopped` that an operator said so of it
    while it was unreachable, or that its volumes are unmounted. `mount` is None for a task that has
    ended if nothing of it is left to wait for.
    """

    name: str
    id: str
    config_id: str
    state: TaskState
    ready: bool = False
    message: Cause = NO_MESSAGE
    since: float = 0.0
    launched: float = 0.0
    reached: str | None = None
    run: str = ""
    stopping: Cause | None = None
    failures: int = 0
    not_before: float = 0.0
    ip: str | None = None
    paused: bool = False
    certified: Certified | None = None
    proving: float | None = None
    last_status: str = ""
    failed: LastFailure | None = None
    fenced: tuple[str, ...] = ()
    confirmed_stopped: bool = False
    mount: Mount | None = None

    @property
    def unmounting(self) -> bool:
        """It has ended, and evidence may still come that its external volumes are unmounted."""
        return self.mount in (Mount.HELD, Mount.OVERDUE)

    @property
    def dead(self) -> bool:
        return self.state in DEAD

    @property
    def uncertain(self) -> bool:
        return self.state in UNCERTAIN

    @property
    def live(self) -> bool:
        """As far as is known it runs, or is about to."""
        return self.state not in DEAD and self.state not in UNCERTAIN

    @property
    def running(self) -> bool:
        """It runs and is ready, and nobody is ending it."""
        return self.state is TaskState.RUNNING and self.ready and self.stopping is None

    @property
    def available(self) -> bool:
        """It runs, and has been ready for long enough."""
        return self.running and self.proving is None


@dataclass(frozen=True, slots=True)
class BackupSource:
    """The data that an instance begins with: a `snapshot`, made by a `backup` of svc.yml.

    `time` is the point in time to return to, in ISO 8601; "" for that of the snapshot. `instance`
    and `service` say which ones made the backup; "" for those that it is restored into.
    `for_all` is whether the other instances get their data from this one; if the backup does not
    tell, svc.yml does. Without a `snapshot` the backup is not known, and no restore is launched.
    """

    backup: str
    snapshot: str
    time: str = ""
    instance: str = ""
    service: str = ""
    for_all: Annotated[bool | None, OMIT_NONE] = None

    def fills_others(self, spec: PodSpec) -> bool:
        """Return whether the other instances wait for this one, and get its data."""
        return spec.first_fills_others(self.backup) if self.for_all is None else self.for_all


NO_SOURCES: Mapping[str, BackupSource] = Map()
"""Of a service whose instances all begin with EMPTY volumes."""


@dataclass(frozen=True, slots=True)
class Home:
    """Where an instance served before a restore. It returns there if it is `preferred`, and waits a
    while for that agent if it is `awaited`."""

    hostname: str
    ip: str
    ports: tuple[Port, ...]
    awaited: bool = True
    preferred: bool = True


@dataclass(frozen=True, slots=True)
class Predecessor:
    """Where the instance was that another one takes over from.

    One that is restored has a `source`; others begin with EMPTY volumes. All that left their
    volumes for a restore have a `home`, also those that another instance fills.
    """

    ip: str
    hostname: str
    source: Annotated[BackupSource | None, OMIT_EMPTY] = None
    home: Annotated[Home | None, OMIT_EMPTY] = None


@dataclass(frozen=True, slots=True)
class Origin:
    """Where an instance served before it moved."""

    ip: str
    hostname: str


class Stage(StrEnum):
    """Which scheduler has an instance in an adoption. Neither starts one that is BETWEEN."""

    OLD = "old"
    BETWEEN = "between"
    ADOPTED = "adopted"


@dataclass(frozen=True, slots=True)
class Adopting:
    """The old scheduler calls the instance `name`, had reserved these `resources` for it, and runs
    so many `servers` in it.

    It is in its `stage` `since` then, and is `wanted` if Holdfast is to have it. `tasks` are the
    old servers as last seen. The old scheduler has `owed` it a start since it was given back.
    """

    name: str
    resources: tuple[Json, ...]
    servers: int
    stage: Stage = Stage.OLD
    since: float = 0.0
    wanted: bool = False
    tasks: tuple[Task, ...] = ()
    owed: bool = False


@dataclass(frozen=True, slots=True)
class Pod:
    """One pod instance.

    `executor` is the ExecutorInfo of the last launch: tasks that join a running executor must
    repeat it exactly. `deployed` is the configuration under which the deploy plan was last done
    with it, `hook` the hook still owed before its tasks may start. `replaced` is whom it takes over
    from, until all that was deployed in it has reached its goal again; `restart` says why its tasks
    are to be restarted when their turn comes. It was ordered replaced at `replace_at`, if it is not
    back before (seconds since the epoch). `moved` is where its peers know it, until it serves at
    its new address. `replicated` are the ids of its replicated volumes, which no agent holds.

    `spared` are tasks without a record that count as done, each with the configuration they were
    done under: the plan `replace` leaves them out, or svc.yml did not have them for a while.
    """

    type: str
    index: int
    reservation: Reservation | None = None
    tasks: tuple[Task, ...] = ()
    executor: Json | None = None
    deployed: str | None = None
    hook: str | None = None
    replaced: Predecessor | None = None
    spared: Mapping[str, str] = field(default_factory=dict)
    restart: Cause | None = None
    replace_at: float | None = None
    moved: Origin | None = None
    replicated: tuple[str, ...] = ()
    adoption: Adopting | None = None
    _mounted: tuple[str, ...] | None = field(default=None, init=False, repr=False, compare=False)

    @property
    def name(self) -> str:
        return f"{self.type}-{self.index}"

    @property
    def is_foreign(self) -> bool:
        """Whether Holdfast must not start it, because its reservation may have other labels."""
        return self.adoption is not None and self.adoption.stage is not Stage.ADOPTED

    @property
    def is_old(self) -> bool:
        """Whether its old scheduler has it."""
        return self.adoption is not None and self.adoption.stage is Stage.OLD

    @property
    def old_tasks(self) -> tuple[Task, ...]:
        return self.adoption.tasks if self.adoption is not None else ()

    @property
    def servers(self) -> tuple[Task, ...]:
        """The tasks that clients and peers see, whichever scheduler runs them."""
        return self.old_tasks if self.is_foreign else self.tasks

    def server(self, name: str) -> Task | None:
        return next((task for task in self.servers if task.name == name), None)

    @property
    def executor_id(self) -> str | None:
        return self.executor["executor_id"]["value"] if self.executor else None

    @property
    def local_volumes(self) -> tuple[Volume, ...]:
        return self.reservation.volumes if self.reservation is not None else ()

    @property
    def wrong_volumes(self) -> tuple[Volume, ...]:
        """The volumes in whose place an executor has found other or older data."""
        return tuple(volume for volume in self.local_volumes if volume.stamp.wrong is not None)

    @property
    def volume_ids(self) -> tuple[str, ...]:
        """The ids of the volumes that it uses, of either kind."""
        return (*(volume.id for volume in self.local_volumes), *self.replicated)

    @property
    def holds_anything(self) -> bool:
        """Whether the instance has a reservation or a volume of either kind."""
        return self.reservation is not None or bool(self.replicated)

    @property
    def data_location(self) -> str:
        """Where the volumes of the instance are, for a message. The instance must have volumes."""
        if self.replicated:
            return "in its storage"
        assert self.reservation is not None
        return f"on agent {self.reservation.hostname}"

    @property
    def data_outlives_agent(self) -> bool:
        """Whether it has volumes that another agent can attach, without a copy."""
        return bool(self.replicated)

    @property
    def mounted(self) -> Collection[str]:
        """The ids of the replicated volumes that its last executor was launched with."""
        ids = self._mounted
        if ids is None:
            ids = tuple(replicated_ids(self.executor or {}).values())
            object.__setattr__(self, "_mounted", ids)
        return ids

    @property
    def source(self) -> BackupSource | None:
        """The backup that its new volumes are being filled from, if any."""
        return self.replaced.source if self.replaced is not None else None

    @property
    def restore_task(self) -> str | None:
        """The name of the task that fills its new volumes from a backup, if any."""
        return backup_task(self.source.backup) if self.source is not None else None

    @property
    def was_installed(self) -> bool:
        """Whether it was deployed, or takes over from another instance."""
        return self.deployed is not None or self.replaced is not None

    @property
    def home(self) -> Home | None:
        """Where it served before the restore that is under way, if any."""
        return self.replaced.home if self.replaced is not None else None

    @property
    def launched_with(self) -> str:
        """The configuration of what runs of it, or ran last; it must have tasks."""
        if len(self.tasks) == 1 or len({task.config_id for task in self.tasks}) == 1:
            return self.tasks[0].config_id
        live = [task for task in self.tasks if not task.dead]
        return max(live or self.tasks, key=lambda task: task.since).config_id

    @property
    def stopping(self) -> Cause | None:
        """Why one of its live tasks is being killed."""
        return next((task.stopping for task in self.tasks if task.stopping and task.live), None)

    @property
    def stops_serving(self) -> bool:
        """Whether a task is being killed that is not the task of a plan, such as a backup."""
        return any(task.live and task.stopping and not task.run for task in self.tasks)

    def task(self, name: str) -> Task | None:
        for task in self.tasks:
            if task.name == name:
                return task
        return None

    @property
    def may_hold_data(self) -> bool:
        """Whether something of it may have run where it is, and written."""
        launched = any(task.state not in NEVER_STARTED for task in self.tasks)
        return self.reservation is not None and (self.reservation.used or launched)

    @property
    def has_live_tasks(self) -> bool:
        return any(task.live for task in self.tasks)

    @property
    def drained(self) -> bool:
        """Whether Mesos ended it to empty its agent, and nothing of it was launched since."""
        ends = [task.since for task in self.tasks if task.message.code is CauseCode.DRAINED]
        if not ends or self.has_live_tasks:
            return False
        return max(ends) >= max(task.launched for task in self.tasks)

    def with_task(self, task: Task) -> "Pod":
        """Return the same pod instance with `task` in place of the one of that name."""
        return replace(
            self, tasks=tuple(task if task.name == other.name else other for other in self.tasks)
        )


@dataclass(frozen=True, slots=True)
class Retired:
    """What a pod instance has left behind: its volumes are kept until destroyed by name.

    `former` is the record of the instance as it was, so that it can be given all of it back. Those
    of its tasks that may still run are killed whenever they show up.
    """

    id: str
    former: Pod
    reason: Cause
    at: float

    @property
    def pod(self) -> str:
        return self.former.name

    @property
    def reservation(self) -> Reservation:
        assert self.former.reservation is not None, "only what holds something is retired"
        return self.former.reservation

    @property
    def tasks(self) -> tuple[Task, ...]:
        return self.former.tasks

    @property
    def group(self) -> Group | None:
        return group_of(self.former.type, self.reason, self.at)


@dataclass(frozen=True, slots=True)
class DestroyIntent:
    """An operator's word that the volume `volume_id` may be destroyed.

    Or, where it names a quarantined reservation without a volume, that it may be given back.
    `owner` is whose it is by its labels, if it is foreign: what another owner has is left alone.
    A volume that has a key is `sent_to` an agent, by id, and a role once its DESTROY is decided.
    """

    volume_id: str
    at: float
    owner: str | None = None
    sent_to: Annotated[tuple[str, str] | None, OMIT_NONE] = None


def surplus(service: ServiceSpec, pods: Mapping[str, Pod]) -> list[Pod]:
    """Return the pod instances nobody asks for any more, in the order in which they are to go.

    Unknown types first, by name; then the types from the last to the first; higher indexes first.
    """
    order = {spec.type: number for number, spec in enumerate(service.pods)}
    counts = {spec.type: spec.count for spec in service.pods}
    unwanted = [pod for pod in pods.values() if pod.index >= counts.get(pod.type, 0)]
    return sorted(unwanted, key=lambda p: (-order.get(p.type, len(order)), p.type, -p.index))
