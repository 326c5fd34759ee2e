"""The stored records of pod instances, of the reservations they have left, and of destroy intents.

An instance, such as `db-0`, is one Mesos executor on one agent, with its tasks and volumes. One
record has all that a scheduler must know about the instance after a crash, and nothing that can be
derived. The scheduler stores the record before it sends a call that depends on the record.

A local volume is a Mesos persistent volume, and is part of the reservation. A replicated volume is
an image in Ceph that any agent can attach, and has its own record. A config id names one version
of svc.yml. Times are in seconds since the epoch.

A *replacement* starts an instance on new, empty volumes, and a *restore* fills new volumes from a
backup. In both, the instance leaves its old reservation, which is kept as a `Retired` record. Its
volumes are destroyed only with a stored permission, the `DestroyIntent`.

`reservations.py` and `task_records.py` define two parts of the record. `encode.py` converts all
records to JSON.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Annotated, Any

from immutables import Map

from holdfast.codec import OMIT_EMPTY, OMIT_NONE
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.reservations import Port, Reservation, Volume
from holdfast.core.records.restore_groups import RestoreGroup, restore_group_of
from holdfast.core.records.task_records import (
    NEVER_STARTED_STATES,
    Task,
)
from holdfast.service.model import PodSpec, ServiceSpec, backup_task
from holdfast_executor.contract.replicated import replicated_ids

Json = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class BackupSource:
    """The backup from which an instance's new volumes are filled."""

    backup: str
    """The name of the section under `backups` in svc.yml that has made the backup."""
    snapshot: str
    """The id of the backup. If it is "", the backup is not known, and no restore is launched."""
    time: str = ""
    """The point in time to return to, in ISO 8601; "" for the time of the backup itself."""
    instance: str = ""
    """The instance that has made the backup; "" if it is the instance that is restored."""
    service: str = ""
    """The service that has made the backup; "" if it is the service that is restored."""
    for_all: Annotated[bool | None, OMIT_NONE] = None
    """Whether the other instances get their data from the restored one. None means that the backup
    does not say, so svc.yml decides."""

    def fills_others(self, spec: PodSpec) -> bool:
        """Return whether the other instances wait for the restored instance, and get its data."""
        return spec.first_fills_others(self.backup) if self.for_all is None else self.for_all


NO_SOURCES: Mapping[str, BackupSource] = Map()
"""The backups, by instance name, of a service whose instances all begin with EMPTY volumes."""


@dataclass(frozen=True, slots=True)
class HomeAddress:
    """The address at which an instance served before a restore, and which it tries to keep."""

    hostname: str
    ip: str
    ports: tuple[Port, ...]
    awaited: bool = True
    """Whether the instance waits a while for an offer of that agent, before it goes elsewhere."""
    preferred: bool = True
    """Whether the instance returns to that agent at all. A replacement sets this to False."""


@dataclass(frozen=True, slots=True)
class Predecessor:
    """The facts about the previous instance, while a replacement or a restore is under way."""

    ip: str
    """The IP address of the previous instance."""
    hostname: str
    """The hostname of its agent."""
    source: Annotated[BackupSource | None, OMIT_EMPTY] = None
    """The backup that the new instance is restored from; None if it begins with EMPTY volumes."""
    home: Annotated[HomeAddress | None, OMIT_EMPTY] = None
    """The address before a restore. Each instance that has left its volumes for the restore has a
    home, even if it gets its data from another instance and so has no `source`."""


@dataclass(frozen=True, slots=True)
class MoveOrigin:
    """The address at which an instance served before it moved to another agent."""

    ip: str
    hostname: str


class AdoptionStage(StrEnum):
    """Which scheduler runs an instance while Holdfast adopts it from dcos-commons or Marathon."""

    OLD = "old"
    """The old scheduler runs the instance."""
    BETWEEN = "between"
    """The instance is being handed over, in either direction. Neither scheduler starts it."""
    ADOPTED = "adopted"
    """Holdfast runs the instance."""


@dataclass(frozen=True, slots=True)
class InstanceAdoption:
    """The state of one instance while Holdfast adopts its service from an old scheduler."""

    name: str
    """The old scheduler's name for the instance."""
    resources: tuple[Json, ...]
    """The Mesos resources that the old scheduler had reserved for the instance."""
    servers: int
    """The number of long-running tasks that the old scheduler runs in the instance."""
    stage: AdoptionStage = AdoptionStage.OLD
    since: float = 0.0
    """When the stage began."""
    wanted: bool = False
    """Whether Holdfast should run the instance. If not, the old scheduler should."""
    tasks: tuple[Task, ...] = ()
    """The old scheduler's long-running tasks, as they were last seen."""
    owed: bool = False
    """Whether the instance was given back, and the old scheduler has yet to start it."""


@dataclass(frozen=True, slots=True)
class Pod:
    """The record of one pod instance."""

    type: str
    """The pod type in svc.yml, such as `db`."""
    index: int
    """The number of the instance within its type, from 0."""
    reservation: Reservation | None = None
    """The resources and local volumes on the instance's agent; None if it is not placed."""
    tasks: tuple[Task, ...] = ()
    """The last launch of each task."""
    executor: Json | None = None
    """The ExecutorInfo of the last launch. Tasks that join a running executor must repeat it."""
    deployed_config_id: str | None = None
    """The config id under which the deploy plan last completed the instance; None if it has not."""
    pending_hook: str | None = None
    """The hook of svc.yml, `create` or `replace`, that must still run before the tasks start."""
    predecessor: Predecessor | None = None
    """The previous instance, during a replacement or a restore. It becomes None when all tasks that
    were deployed have reached their goals again: servers are available, and other tasks
    finished."""
    tasks_counted_as_done: Mapping[str, str] = field(default_factory=dict)
    """The tasks that count as done although `tasks` has no launch of them: by task name, the config
    id under which the task was done. For example, a task that initializes a volume must not run
    after the volume was restored from a backup."""
    pending_restart: Cause | None = None
    """Why the tasks must be restarted as soon as the instance may stop; None if they need not."""
    replace_at: float | None = None
    """The time for which an operator has scheduled a replacement; None if none is scheduled. The
    replacement does not happen if the instance is back by then."""
    address_before_move: MoveOrigin | None = None
    """The address that the other instances still know, until a moved instance serves again."""
    replicated_volume_ids: tuple[str, ...] = ()
    """The ids of the instance's replicated volumes."""
    adoption: InstanceAdoption | None = None
    """The state of the instance in an adoption from dcos-commons or Marathon; otherwise None."""
    _mounted: tuple[str, ...] | None = field(default=None, init=False, repr=False, compare=False)
    """The cached value of `mounted_replicated_ids`. It is not stored."""

    @property
    def name(self) -> str:
        return f"{self.type}-{self.index}"

    # -- tasks ------------------------------------------------------------------------------------

    def task(self, name: str) -> Task | None:
        """Return the last launch of the task with that name; None if the record has none."""
        for task in self.tasks:
            if task.name == name:
                return task
        return None

    def with_task(self, task: Task) -> Pod:
        """Return the record with `task` in place of the existing task of the same name."""
        return replace(
            self, tasks=tuple(task if task.name == other.name else other for other in self.tasks)
        )

    @property
    def executor_id(self) -> str | None:
        """The id of the last executor; None if the instance has had none."""
        return self.executor["executor_id"]["value"] if self.executor else None

    @property
    def launched_with(self) -> str:
        """The config id of the tasks that run, or that ran last. The instance must have tasks.

        If the tasks differ, the one with the latest change of state decides.
        """
        # This is read very often, and most instances have one task, so that case comes first.
        if len(self.tasks) == 1 or len({task.config_id for task in self.tasks}) == 1:
            return self.tasks[0].config_id
        not_dead = [task for task in self.tasks if not task.dead]
        return max(not_dead or self.tasks, key=lambda task: task.since).config_id

    @property
    def has_live_tasks(self) -> bool:
        """Whether a task runs or is about to, as far as the scheduler knows."""
        return any(task.live for task in self.tasks)

    @property
    def stopping(self) -> Cause | None:
        """Why one of the live tasks is being killed; None if none is."""
        return next((task.stop_cause for task in self.tasks if task.stop_cause and task.live), None)

    @property
    def stops_serving(self) -> bool:
        """Whether a live task is being killed. A plan's own task, like a backup, does not count."""
        return any(task.live and task.stop_cause and not task.plan_run for task in self.tasks)

    @property
    def drained(self) -> bool:
        """Whether Mesos has ended the tasks to drain the agent, and none was launched since."""
        drained_at = [task.since for task in self.tasks if task.message.code is CauseCode.DRAINED]
        if not drained_at or self.has_live_tasks:
            return False
        return max(drained_at) >= max(task.launched_at for task in self.tasks)

    @property
    def was_installed(self) -> bool:
        """Whether the instance was deployed before, or takes over from a previous instance."""
        return self.deployed_config_id is not None or self.predecessor is not None

    # -- volumes ----------------------------------------------------------------------------------

    @property
    def local_volumes(self) -> tuple[Volume, ...]:
        return self.reservation.volumes if self.reservation is not None else ()

    @property
    def wrong_volumes(self) -> tuple[Volume, ...]:
        """The local volumes in whose directory an executor has found other or older data."""
        # A stamp is the id and the counter by which the executor recognizes a volume's directory.
        return tuple(volume for volume in self.local_volumes if volume.stamp.wrong is not None)

    @property
    def volume_ids(self) -> tuple[str, ...]:
        """The ids of the instance's local and replicated volumes."""
        return (*(volume.id for volume in self.local_volumes), *self.replicated_volume_ids)

    @property
    def holds_anything(self) -> bool:
        """Whether the instance has a reservation or a replicated volume."""
        return self.reservation is not None or bool(self.replicated_volume_ids)

    @property
    def may_hold_data(self) -> bool:
        """Whether a task may have run on the instance's reservation, and written data."""
        if self.reservation is None:
            return False
        # `used` covers the earlier launches, and `tasks` has the last one.
        return self.reservation.used or any(
            task.state not in NEVER_STARTED_STATES for task in self.tasks
        )

    @property
    def data_location(self) -> str:
        """Where the volumes are, as a phrase for a message. The instance must have volumes."""
        if self.replicated_volume_ids:
            return "in its storage"
        assert self.reservation is not None
        return f"on agent {self.reservation.hostname}"

    @property
    def data_outlives_agent(self) -> bool:
        """Whether the instance has volumes that another agent can attach, without a copy."""
        return bool(self.replicated_volume_ids)

    @property
    def mounted_replicated_ids(self) -> Collection[str]:
        """The ids of the replicated volumes that the last executor was launched with."""
        ids = self._mounted
        if ids is None:
            ids = tuple(replicated_ids(self.executor or {}).values())
            object.__setattr__(self, "_mounted", ids)  # this fills the cache of a frozen object
        return ids

    # -- a restore from a backup ------------------------------------------------------------------

    @property
    def restore_source(self) -> BackupSource | None:
        """The backup that the new volumes are being filled from; None if there is no restore."""
        return self.predecessor.source if self.predecessor is not None else None

    @property
    def restore_task(self) -> str | None:
        """The name of the task that fills the new volumes; None if there is no restore."""
        return backup_task(self.restore_source.backup) if self.restore_source is not None else None

    @property
    def address_before_restore(self) -> HomeAddress | None:
        """The instance's address before the restore that is under way; None without a restore."""
        return self.predecessor.home if self.predecessor is not None else None

    # -- an adoption from an old scheduler --------------------------------------------------------

    @property
    def is_unadopted(self) -> bool:
        """Whether the instance is not adopted yet, or is being given back.

        Holdfast must not start it, because its reservation may have the old scheduler's labels.
        """
        return self.adoption is not None and self.adoption.stage is not AdoptionStage.ADOPTED

    @property
    def is_run_by_old_scheduler(self) -> bool:
        """Whether the old scheduler runs the instance."""
        return self.adoption is not None and self.adoption.stage is AdoptionStage.OLD

    @property
    def old_tasks(self) -> tuple[Task, ...]:
        """The old scheduler's long-running tasks, as they were last seen."""
        return self.adoption.tasks if self.adoption is not None else ()

    @property
    def servers(self) -> tuple[Task, ...]:
        """The tasks that clients and other instances see, whichever scheduler runs them."""
        return self.old_tasks if self.is_unadopted else self.tasks

    def server(self, name: str) -> Task | None:
        """Return the task with that name among the `servers`; None if there is none."""
        return next((task for task in self.servers if task.name == name), None)


@dataclass(frozen=True, slots=True)
class Retired:
    """A reservation that its instance has left, for example in a replacement or a move.

    Its volumes are kept until an operator destroys them by name. Its tasks may still run on an
    unreachable agent, and are killed whenever they show up.
    """

    id: str
    former_record: Pod
    """The instance's record when it left, so that an operator can give all of it back."""
    reason: Cause
    """Why the instance has left."""
    at: float
    """When the instance has left."""

    @property
    def pod(self) -> str:
        """The name of the instance."""
        return self.former_record.name

    @property
    def reservation(self) -> Reservation:
        assert self.former_record.reservation is not None, "only what holds something is retired"
        return self.former_record.reservation

    @property
    def tasks(self) -> tuple[Task, ...]:
        return self.former_record.tasks

    @property
    def group(self) -> RestoreGroup | None:
        """The group of instances that have left their volumes together, as in a restore.

        They can only return to these volumes together. It is None for any other retirement.
        """
        return restore_group_of(self.former_record.type, self.reason, self.at)


@dataclass(frozen=True, slots=True)
class DestroyIntent:
    """The stored permission to destroy a volume. It normally comes from an operator's command."""

    volume_id: str
    """The id of the volume. It may instead name a quarantined reservation without a volume, which
    may then be released. A resource is quarantined if no record explains it."""
    at: float
    """When the permission was given."""
    owner: str | None = None
    """For a volume of another owner: that owner, according to the volume's labels. The permission
    does not apply to a volume that has any other owner."""
    sent_to: Annotated[tuple[str, str] | None, OMIT_NONE] = None
    """For an encrypted volume: the agent id and the Mesos role with which its DESTROY is sent. It
    is None until the scheduler has decided to send the DESTROY."""


def surplus_instances(service: ServiceSpec, pods: Mapping[str, Pod]) -> list[Pod]:
    """Return the instances that `service` no longer asks for, in the order of their removal.

    Pod types that svc.yml lacks come first, sorted by name. The other types follow, from the last
    in svc.yml to the first. Within a type, the highest index comes first.
    """
    position_by_type = {spec.type: position for position, spec in enumerate(service.pods)}
    count_by_type = {spec.type: spec.count for spec in service.pods}

    def removal_order(pod: Pod) -> tuple[int, str, int]:
        position = position_by_type.get(pod.type, len(position_by_type))
        return -position, pod.type, -pod.index

    unwanted = [pod for pod in pods.values() if pod.index >= count_by_type.get(pod.type, 0)]
    return sorted(unwanted, key=removal_order)
