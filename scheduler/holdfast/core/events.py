"""The events: all inputs of the core, as immutable dataclasses.

The core does no input or output. The engine, which runs it, turns each message of Mesos, each
response of another program and each timer into an event, and passes the events to `Core.step`.
Operators' commands are events, too; they are in `operator_commands.py`.

Many events are the response to a request in `effects.py`. Their `id` is then the id of the request.
A framework may host many services, and the field `service` names the service that gets the event.
Times are seconds since the epoch. An *instance* is one pod, such as `db-0`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import ImageState, StorageState
from holdfast.core.effects import Call
from holdfast.core.operator_commands import Command, DefineService
from holdfast.core.records.backups import BackupSearchResult, BackupSubject
from holdfast.core.records.drill_site import DrillSite
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.survey import Survey
from holdfast.core.roles.election import RoleAnswer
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

# -- messages of the Mesos master ---------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Subscribed:
    """The master has accepted a subscription: the first one, or a new one after an interruption."""

    framework_id: str
    """The id under which the master knows the framework."""
    master: MasterInfo
    """The master's URL, version and region."""


@dataclass(frozen=True, slots=True)
class Disconnected:
    """The subscription has ended. All outstanding offers are invalid."""

    reason: str
    """Why it has ended, for the log."""


@dataclass(frozen=True, slots=True)
class OffersReceived:
    """Mesos' OFFERS event, or offers that the scheduler has held back and now passes on."""

    offers: tuple[Offer, ...]
    held_since: float | None = None
    """When the oldest offer arrived, if the offers have waited: while other services were being
    processed, or in the core that an update has replaced. None for new offers."""


@dataclass(frozen=True, slots=True)
class OfferRescinded:
    """Mesos' RESCIND event: the offer is no longer valid."""

    offer_id: str


@dataclass(frozen=True, slots=True)
class InverseOffersReceived:
    """Mesos' INVERSE_OFFERS event: the master asks whether agents may go down for maintenance."""

    offers: tuple[InverseOffer, ...]


@dataclass(frozen=True, slots=True)
class InverseOfferRescinded:
    """Mesos' RESCIND_INVERSE_OFFER event: the inverse offer is no longer valid."""

    offer_id: str


@dataclass(frozen=True, slots=True)
class StatusReceived:
    """Mesos' UPDATE event: a status update of a task."""

    status: TaskStatus


@dataclass(frozen=True, slots=True)
class OperationStatusReceived:
    """Mesos' UPDATE_OPERATION_STATUS event: a status update of an offer operation."""

    status: OperationStatus


@dataclass(frozen=True, slots=True)
class AgentFailed:
    """Mesos' FAILURE event: an agent is lost, or an executor has exited.

    The event is only a hint. It proves that the tasks have ended only if `destroyed` is True.
    """

    agent_id: str
    executor_id: str | None = None
    """The executor that has exited. None if the agent itself is lost."""
    destroyed: bool | None = None
    """True if the agent has destroyed the executor's container. False if the agent has no exit
    status, as when it failed to destroy the container. None if the event does not say."""


@dataclass(frozen=True, slots=True)
class CallFailed:
    """A call to the master has failed, or its response never arrived."""

    call: Call
    reason: str
    """What went wrong, for the log."""
    sent: bool
    """True if the master may have carried out the call. False if it certainly has not."""


@dataclass(frozen=True, slots=True)
class FrameworkRemoved:
    """The framework is torn down. The master has none of its tasks any more."""


# -- responses to the core's requests -----------------------------------------------------------


@dataclass(frozen=True, slots=True)
class AgentInspected:
    """The response to `InspectAgent`: which features an agent supports."""

    agent_id: str
    features: AgentFeatures | None
    """None if the request has failed."""
    reason: str = ""
    """Why the request has failed."""


@dataclass(frozen=True, slots=True)
class DisruptionAnswered:
    """The response to `AskDisruption`: whether svc.yml's `disruption-check` lets tasks stop."""

    id: str
    service: str
    allowed: bool
    reason: str = ""
    """Why the stop is not allowed."""


@dataclass(frozen=True, slots=True)
class StorageAnswered:
    """The response to `AskStorage`: the result of a request to Ceph."""

    id: str
    service: str
    state: StorageState | ImageState | None
    """The state of the storage after an inspection, or of the image after a change. None if the
    request has failed, completely or in part."""
    fault: Fault | None = None
    """The kind of the failure, if the request has failed."""
    text: str = ""
    """Why the request has failed."""


@dataclass(frozen=True, slots=True)
class RoleAnswered:
    """An instance's response to the periodic question whether it leads an endpoint."""

    service: str
    endpoint: str
    """The name of an endpoint with a `role` in svc.yml, such as that of a database's primary."""
    answer: RoleAnswer


@dataclass(frozen=True, slots=True)
class SwitchoverEnded:
    """The response to `RunSwitchover`: the shell command that changes the leader has ended."""

    id: str
    service: str
    failure: str = ""
    """How the shell command has failed. "" after a success."""
    last_output_line: str = ""
    """The last line of the shell command's output."""


@dataclass(frozen=True, slots=True)
class RelabelAnswered:
    """The response to `Relabel`: the result of changing the labels of a reservation."""

    id: str
    refusal: str = ""
    """Why one of the calls has failed. "" after a success."""
    no_effect: bool = False
    """Whether it is certain that no label and no offer has changed."""


@dataclass(frozen=True, slots=True)
class OldSchedulerSurveyed:
    """The response to `AskOldScheduler`, while tasks of dcos-commons or Marathon are adopted."""

    id: str
    service: str
    survey: Survey
    """The state of the old scheduler and of the agents, read after the requested action."""
    failure: str = ""
    """Why the requested action has failed. "" after a success."""


@dataclass(frozen=True, slots=True)
class QuotasReceived:
    """The response to `AskQuotas`."""

    quotas: Mapping[str, Quota]
    """The quotas by role. Empty if the master has not reported any."""


@dataclass(frozen=True, slots=True)
class FetchErrorRead:
    """The response to `ReadFetchError`: why a launch failed before its task began."""

    pod: str
    """The name of the instance."""
    task_id: str
    text: str
    """The error from the sandbox's output. "" if the agent does not provide it."""
    ended_at: float | None = None
    """The `ended_at` of the request: when the executor ended, or None for a failed fetch."""


# -- reports of executors -----------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class VolumesMeasured:
    """Executors have reported on their volumes."""

    volumes: Mapping[str, VolumeUse]
    """How full each volume is, by persistence id."""
    states: Mapping[str, VolumeState] = field(default_factory=dict)
    """The other facts about each volume, by persistence id. Older executors do not send these."""


@dataclass(frozen=True, slots=True)
class ChecksReported:
    """Executors have reported the results of health and readiness checks."""

    tasks: Mapping[str, Mapping[str, CheckState]]
    """The state of each check, by task id and then by the kind of the check."""


@dataclass(frozen=True, slots=True)
class ProgressReported:
    """An executor has reported the progress of a task that backs up or copies data."""

    task_id: str
    progress: Progress


# -- drills, which cause a failure on purpose ---------------------------------------------------


@dataclass(frozen=True, slots=True)
class DrillReported:
    """An executor has reported the state of its part in a drill."""

    executor_id: str
    report: drill.Report


@dataclass(frozen=True, slots=True)
class FaultCommandEnded:
    """The response to `BeginFault` or `UndoFault`: a shell command of a drill has ended."""

    id: str
    """The id of the drill."""
    undo: bool
    """True for the command that undoes the fault, False for the command that causes it."""
    failure: str = ""
    """How the command has failed, with the last line of its output. "" after a success."""
    seconds_ago: float = 0.0
    """How many seconds ago the command has ended."""


@dataclass(frozen=True, slots=True)
class DrillNotificationAccepted:
    """A receiver of notifications has accepted the notification about a drill's failure."""

    id: str
    """The id of the drill."""
    route: str
    """The name of the receiver's route in `--notify`."""


@dataclass(frozen=True, slots=True)
class DrillSiteChanged:
    """The drills that this scheduler can run have changed, for example because a standby came."""

    site: DrillSite


DrillEvent = DrillReported | FaultCommandEnded | DrillNotificationAccepted | DrillSiteChanged


# -- changes that the scheduler's process has noticed by itself ---------------------------------


@dataclass(frozen=True, slots=True)
class AgentsDeactivated:
    """The set of deactivated agents has changed. An operator has stopped their offers in Mesos."""

    since: Mapping[str, float]
    """The ids of all deactivated agents, and since when each is deactivated."""


@dataclass(frozen=True, slots=True)
class AgentsJoined:
    """Agents that have reservations have registered with the master.

    A service that suppresses offers would not learn of these reservations without this event.
    """

    agents_by_resource_id: Mapping[str, tuple[str, ...]]
    """For the `resource_id` label of each reservation, the ids of the agents that have it."""


@dataclass(frozen=True, slots=True)
class ShortageChanged:
    """The secrets, keys or certificates that the scheduler can deliver to tasks have changed."""

    shortage: Shortage
    """Everything that is missing from now on, which may be nothing."""


@dataclass(frozen=True, slots=True)
class PolicyRead:
    """The operator's file of `--policy` has changed, or has become unusable."""

    policy: PolicyInForce


@dataclass(frozen=True, slots=True)
class RepositoriesChecked:
    """The result of the periodic check of a service's backup repositories."""

    service: str
    problems: Mapping[str, str]
    """A message for each repository that has a problem, by repository name."""
    changing_passwords: tuple[str, ...] = ()
    """The repositories whose password is being changed."""
    env_file_warnings: Mapping[str, str] = field(default_factory=dict)
    """A warning for each repository that works, but has a questionable `env-file`."""
    newest_backups: Mapping[BackupSubject, BackupSearchResult] = field(default_factory=dict)
    """The records name the last good backup of each instance, but that one may have been deleted.
    So this has, for each such record, the newest backup that the repositories really have."""
    disks: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """The (used, free) bytes on the disk of each repository that is a directory."""


@dataclass(frozen=True, slots=True)
class SchedulerStarted:
    """Another scheduler process for the service was started, and waits as a standby."""

    start: SchedulerStart
    """Which scheduler was started, and with which svc.yml. A changed file may cause an update."""


@dataclass(frozen=True, slots=True)
class Tick:
    """Time has passed. The event only causes a step, in which the core checks its timers."""


@dataclass(frozen=True, slots=True)
class Backlog:
    """For a period, more events of the master were waiting in the engine than one step takes.

    During such a period the recorded task states may be outdated.
    """

    since: float
    """When the period began."""
    until: float
    """When the period ended. It equals the time of the step if events are still waiting."""


@dataclass(frozen=True, slots=True)
class EchoWanted:
    """A request of the API needs proof that all status updates up to now have arrived.

    The proof is an *echo*: the master's answer to the reconciliation of a made-up task.
    """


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
    | QuotasReceived
    | RelabelAnswered
    | OldSchedulerSurveyed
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
"""Any input of a step."""
