"""Events: everything that the core learns about the world."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from holdfast.core.effects import Call
from holdfast.core.launch.secrets import Shortage
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.roles.election import Answer
from holdfast.core.updates.start import SchedulerStart
from holdfast.mesos.messages import (
    AgentFeatures,
    InverseOffer,
    MasterInfo,
    Offer,
    OperationStatus,
    Quota,
    TaskStatus,
)
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast_executor.volume_use import VolumeUse


@dataclass(frozen=True, slots=True)
class Subscribed:
    """The master accepted our subscription: first contact, or again after any interruption."""

    framework_id: str
    master: MasterInfo


@dataclass(frozen=True, slots=True)
class Disconnected:
    """The subscription ended; outstanding offers are void."""

    reason: str


@dataclass(frozen=True, slots=True)
class OffersReceived:
    offers: tuple[Offer, ...]


@dataclass(frozen=True, slots=True)
class OfferRescinded:
    offer_id: str


@dataclass(frozen=True, slots=True)
class InverseOffersReceived:
    """Machines are to be serviced: may what runs there be taken down?"""

    offers: tuple[InverseOffer, ...]


@dataclass(frozen=True, slots=True)
class InverseOfferRescinded:
    offer_id: str


@dataclass(frozen=True, slots=True)
class StatusReceived:
    status: TaskStatus


@dataclass(frozen=True, slots=True)
class OperationStatusReceived:
    status: OperationStatus


@dataclass(frozen=True, slots=True)
class AgentFailed:
    """The master's hint that an agent (or an executor on it) is gone.

    It is proof only if `destroyed`: the agent has destroyed the executor's container. That is False
    if the agent has no exit status, as when destroying it failed, and None if nothing is said.
    """

    agent_id: str
    executor_id: str | None = None
    destroyed: bool | None = None


@dataclass(frozen=True, slots=True)
class CallFailed:
    """A call was not carried out, or (`sent`) may have been: its answer never came."""

    call: Call
    reason: str
    sent: bool


@dataclass(frozen=True, slots=True)
class AgentInspected:
    """What an agent said of itself, or the `reason` why that is not known."""

    agent_id: str
    features: AgentFeatures | None
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DisruptionAnswered:
    """Whether a disruption check of the service lets that happen it was asked about, or the
    `reason` why not."""

    id: str
    service: str
    allowed: bool
    reason: str = ""


@dataclass(frozen=True, slots=True)
class RoleAnswered:
    """What an instance said when it was asked whether it leads that endpoint."""

    service: str
    endpoint: str
    answer: Answer


@dataclass(frozen=True, slots=True)
class QuotasTold:
    """The quotas that the master told, by role; none when it did not."""

    quotas: Mapping[str, Quota]


@dataclass(frozen=True, slots=True)
class FetchErrorRead:
    """Why the files of a task could not be fetched; "" when its agent does not tell."""

    pod: str
    task_id: str
    text: str


@dataclass(frozen=True, slots=True)
class VolumesMeasured:
    """The use of volumes, by persistence id, as their executors measured it."""

    volumes: Mapping[str, VolumeUse]


@dataclass(frozen=True, slots=True)
class ShortageChanged:
    """Other secrets than before are missing, or none any more."""

    shortage: Shortage


@dataclass(frozen=True, slots=True)
class FrameworkRemoved:
    """The framework is torn down; the master has nothing of it any more."""


@dataclass(frozen=True, slots=True)
class Tick:
    """Time passed."""


class Verb(StrEnum):
    """What an operator can ask for."""

    POD_RESTART = "pod restart"
    POD_REPLACE = "pod replace"
    POD_RESTORE = "restore"
    BACKUP_VERIFY = "backup verify"
    BACKUP_DELETE = "backup delete"
    RECOVER = "recover"
    POD_PAUSE = "pod pause"
    POD_RESUME = "pod resume"
    POD_EXEC = "pod exec"
    VOLUMES_DESTROY = "volumes destroy"
    VOLUMES_FORGET = "volumes forget"
    VOLUMES_RESTORE = "volumes restore"
    VOLUMES_GROW = "volumes grow"
    VOLUMES_SHRINK = "volumes shrink"
    ORPHANS_KILL = "orphans kill"
    UNINSTALL = "uninstall"
    SERVICE_ADD = "service add"
    UPDATE_START = "update start"
    MAINTENANCE_START = "maintenance start"
    MAINTENANCE_END = "maintenance end"
    PLAN_START = "plan start"
    PLAN_STOP = "plan stop"
    PLAN_CONTINUE = "plan continue"
    PLAN_INTERRUPT = "plan interrupt"
    PLAN_RESTART = "plan restart"
    PLAN_FORCE_COMPLETE = "plan force-complete"
    ENDPOINT_LEADER = "endpoint leader"
    AUTHORITY_ROTATE = "authority rotate"
    STATE_STORE_FILE = "state store-file"
    STATE_REFRESH = "state refresh"


@dataclass(frozen=True, slots=True)
class Command:
    """An operator's command, answered with a `Reply` effect carrying the same `id`.

    `target` names the pod instance (`etcd-0`), the host, the volume (its persistence id), the plan,
    a task that no record explains or, to uninstall it, the service; a command on a plan may be
    about one `phase`, or one `step` of it; `parameters` go to the tasks of a custom plan, or hold
    the `content` of a file; those of a pause have the names of the tasks it is about, and that of
    POD_EXEC the task's with the program. `by` is who gave it, `service` whom it is for when one
    framework hosts many.
    """

    id: str
    verb: Verb
    target: str
    phase: str | None = None
    step: str | None = None
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)
    by: str = ""
    service: str = ""


@dataclass(frozen=True, slots=True)
class DefineService:
    """An operator gives a service another definition, or, where there are many, adds one.

    `spec` is what `hosted` says, once read. It is answered as a `Command` is. If `former` is given
    and the service has another configuration than that one, the order is refused. `sources` are the
    backups that instances of a new service begin with, by name.
    """

    id: str
    hosted: Hosted
    spec: ServiceSpec
    by: str = ""
    former: str | None = None
    sources: Mapping[str, BackupSource] = NO_SOURCES


@dataclass(frozen=True, slots=True)
class SchedulerStarted:
    """Another scheduler of the service was started, and stands by."""

    start: SchedulerStart


Order = Command | DefineService
"""What is answered with a `Reply` that has its `id`."""

Event = (
    Subscribed
    | Disconnected
    | OffersReceived
    | OfferRescinded
    | InverseOffersReceived
    | InverseOfferRescinded
    | StatusReceived
    | OperationStatusReceived
    | AgentFailed
    | CallFailed
    | AgentInspected
    | DisruptionAnswered
    | RoleAnswered
    | QuotasTold
    | FetchErrorRead
    | VolumesMeasured
    | ShortageChanged
    | FrameworkRemoved
    | Tick
    | Command
    | DefineService
    | SchedulerStarted
)
