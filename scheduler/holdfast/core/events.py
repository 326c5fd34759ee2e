"""Events: everything that the core learns about the world. Commands are in `orders.py`."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import ImageState, StorageState
from holdfast.core.effects import Call
from holdfast.core.orders import Command, DefineService
from holdfast.core.records.backups import BackupOf, Seen
from holdfast.core.records.drill_site import DrillSite
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.records.survey import Survey
from holdfast.core.roles.election import Answer
from holdfast.core.shortage import Shortage
from holdfast.mesos.messages import (
    AgentFeatures,
    InverseOffer,
    MasterInfo,
    Offer,
    OperationStatus,
    Quota,
    TaskStatus,
)
from holdfast_executor.contract import drill
from holdfast_executor.contract.progress import Progress
from holdfast_executor.contract.report import CheckState
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse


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
    """`held_since` is when the oldest of them came, if they have waited: for the turn of their
    service, or with a former core.
    """

    offers: tuple[Offer, ...]
    held_since: float | None = None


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
class StorageAnswered:
    """The `state` of the storage for an inspection, and that of the image after a change. Without
    one the request has failed, in whole or in part, and `text` says why."""

    id: str
    service: str
    state: StorageState | ImageState | None
    fault: Fault | None = None
    text: str = ""


@dataclass(frozen=True, slots=True)
class RoleAnswered:
    """What an instance said when it was asked whether it leads that endpoint."""

    service: str
    endpoint: str
    answer: Answer


@dataclass(frozen=True, slots=True)
class SwitchoverEnded:
    """The command of a switchover has ended. `failure` says how, and is "" after a success. `said`
    is the last line of its output."""

    id: str
    service: str
    failure: str = ""
    said: str = ""


@dataclass(frozen=True, slots=True)
class DrillReported:
    """An executor has told what it knows of a drill."""

    executor_id: str
    report: drill.Report


@dataclass(frozen=True, slots=True)
class FaultCommandEnded:
    """The `cmd` of the drill `id` has ended so many seconds `ago`, or its `undo`. `failure` says
    how, with the last line of its output, and is "" after a success."""

    id: str
    undo: bool
    failure: str = ""
    ago: float = 0.0


@dataclass(frozen=True, slots=True)
class DrillTold:
    """The receiver of a `route` has accepted a notification of a failure in the drill `id`."""

    id: str
    route: str


@dataclass(frozen=True, slots=True)
class DrillSiteChanged:
    site: DrillSite


DrillEvent = DrillReported | FaultCommandEnded | DrillTold | DrillSiteChanged


@dataclass(frozen=True, slots=True)
class RelabelAnswered:
    """`refusal` says why a call has failed. With `no_effect`, no label and no offer has changed."""

    id: str
    refusal: str = ""
    no_effect: bool = False


@dataclass(frozen=True, slots=True)
class Surveyed:
    """What there is after the deed of `AskOldScheduler`. `failure` says why the deed has failed."""

    id: str
    service: str
    survey: Survey
    failure: str = ""


@dataclass(frozen=True, slots=True)
class QuotasTold:
    """The quotas that the master told, by role; none when it did not."""

    quotas: Mapping[str, Quota]


@dataclass(frozen=True, slots=True)
class AgentsDeactivated:
    """By id, all agents that make no offers on an operator's order, and `since` when."""

    since: Mapping[str, float]


@dataclass(frozen=True, slots=True)
class AgentsJoined:
    """Agents have registered that have reservations. An idle service gets no offer from them.

    `reserved` has the ids of those agents, by the `resource_id` of each reservation.
    """

    reserved: Mapping[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class FetchErrorRead:
    """The answer to a `ReadFetchError`. The text is "" when the agent does not tell."""

    pod: str
    task_id: str
    text: str
    ended_at: float | None = None


@dataclass(frozen=True, slots=True)
class VolumesMeasured:
    """The use of volumes, by persistence id, as their executors measured it.

    Executors of earlier releases tell no `states`.
    """

    volumes: Mapping[str, VolumeUse]
    states: Mapping[str, VolumeState] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ChecksReported:
    """The state of checks, by task id and kind, as their executors reported it."""

    tasks: Mapping[str, Mapping[str, CheckState]]


@dataclass(frozen=True, slots=True)
class ProgressReported:
    """An executor has told how far the task of a backup or a move is."""

    task_id: str
    progress: Progress


@dataclass(frozen=True, slots=True)
class ShortageChanged:
    """Other secrets than before are missing, or none any more."""

    shortage: Shortage


@dataclass(frozen=True, slots=True)
class PolicyRead:
    """The file of `--policy` has changed, or has become unusable."""

    policy: PolicyInForce


@dataclass(frozen=True, slots=True)
class RepositoriesChecked:
    """The `troubles` of the repositories of a service in words, by name, and those whose password
    is `changing`. `doubts` are on the env-files of those that work all the same. `seen`
    is what they have of the last good backups. `disks` has the bytes that are used and free on the
    disks of those that are folders."""

    service: str
    troubles: Mapping[str, str]
    changing: tuple[str, ...] = ()
    doubts: Mapping[str, str] = field(default_factory=dict)
    seen: Mapping[BackupOf, Seen] = field(default_factory=dict)
    disks: Mapping[str, tuple[int, int]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class FrameworkRemoved:
    """The framework is torn down; the master has nothing of it any more."""


@dataclass(frozen=True, slots=True)
class Tick:
    """Time passed."""


@dataclass(frozen=True, slots=True)
class Backlog:
    """In all that time more events of the master have waited than a step takes."""

    since: float
    until: float


@dataclass(frozen=True, slots=True)
class EchoWanted:
    """Somebody waits for `FrameworkView.heard_until` to reach the present."""


@dataclass(frozen=True, slots=True)
class SchedulerStarted:
    """Another scheduler of the service was started, and stands by."""

    start: SchedulerStart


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
    | StorageAnswered
    | RoleAnswered
    | SwitchoverEnded
    | DrillEvent
    | QuotasTold
    | RelabelAnswered
    | Surveyed
    | AgentsDeactivated
    | AgentsJoined
    | ProgressReported
    | FetchErrorRead
    | VolumesMeasured
    | ChecksReported
    | ShortageChanged
    | PolicyRead
    | RepositoriesChecked
    | FrameworkRemoved
    | Tick
    | Backlog
    | EchoWanted
    | Command
    | DefineService
    | SchedulerStarted
)
