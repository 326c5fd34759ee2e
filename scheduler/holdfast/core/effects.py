"""The effects: all outputs of the core, as immutable dataclasses.

The core does no input or output. Each step returns effects, and the engine carries them out: first
the writes to ZooKeeper, then the calls to the Mesos master, then the acknowledgements. So no call
is sent before its reason is stored, and a crash in between is harmless.

A *request* goes to anything other than the master's scheduler API: an agent, Ceph, a shell command.
It gets a response even if it fails. The response is an event in `events.py`, which repeats the
request's `id`. A framework may host many services, and `service` names the one that has asked.

The last effects here are for drills, for keys and certificates, and for operators (replies and log
lines). The class names of the calls appear in log lines. An *instance* is one pod, such as `db-0`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast.agent.ceph.rules.requests import Request
from holdfast.core.errors import CommandOutcome
from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.extra_model import SwitchoverSpec
from holdfast.service.model import Fault
from holdfast_executor.contract.drill import Order

# -- writes to ZooKeeper ------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Write:
    """A write of one record. All writes of a step are stored in one transaction."""

    path: str
    """The record's path, relative to the service's root."""
    data: Mapping[str, Any] | None
    """The record as JSON. None deletes the record."""


@dataclass(frozen=True, slots=True)
class Wipe:
    """The deletion of all records, and of everything else that is stored for the service."""


# -- calls to the Mesos master ------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Accept:
    """The call ACCEPT."""

    offer_ids: tuple[str, ...]
    operations: tuple[Mapping[str, Any], ...]
    """The v1 `Offer.Operation` messages, in the order in which Mesos applies them."""
    refuse_seconds: float
    """For how long the master should not offer the unused resources again."""


@dataclass(frozen=True, slots=True)
class Decline:
    """The call DECLINE."""

    offer_ids: tuple[str, ...]
    refuse_seconds: float
    """For how long the master should not offer these resources again."""


@dataclass(frozen=True, slots=True)
class AcceptInverse:
    """The call ACCEPT_INVERSE_OFFERS: these agents may go down for maintenance."""

    offer_ids: tuple[str, ...]
    refuse_seconds: float
    """After how many seconds the master asks again."""


@dataclass(frozen=True, slots=True)
class DeclineInverse:
    """The call DECLINE_INVERSE_OFFERS: these agents should not go down for maintenance."""

    offer_ids: tuple[str, ...]
    refuse_seconds: float
    """After how many seconds the master asks again."""


@dataclass(frozen=True, slots=True)
class Suppress:
    """The call SUPPRESS: the master should send no offers."""

    roles: tuple[str, ...] = ()
    """The roles that need no offers. Empty for all roles of the framework."""


@dataclass(frozen=True, slots=True)
class Revive:
    """The call REVIVE: the master should send offers again."""

    roles: tuple[str, ...] = ()
    """The roles that need offers. Empty for all roles of the framework."""


@dataclass(frozen=True, slots=True)
class UpdateFramework:
    """The call UPDATE_FRAMEWORK, with the current roles and the currently suppressed roles."""


@dataclass(frozen=True, slots=True)
class Kill:
    """The call KILL."""

    task_id: str
    agent_id: str | None
    """The task's agent, if it is known."""


@dataclass(frozen=True, slots=True)
class KillInExecutor:
    """The call MESSAGE, which kills a task even if the master does not know the task."""

    agent_id: str
    executor_id: str
    task_id: str


@dataclass(frozen=True, slots=True)
class TellExecutor:
    """The call MESSAGE, with an instruction for a drill: a failure that is caused on purpose.

    Mesos may lose the message, so the core repeats it.
    """

    agent_id: str
    executor_id: str
    instruction: Order
    """What the executor must do for the drill."""


@dataclass(frozen=True, slots=True)
class Reconcile:
    """The call RECONCILE."""

    tasks: tuple[tuple[str, str | None], ...]
    """Pairs of a task id and its agent's id, if known. Empty for an implicit reconciliation."""


@dataclass(frozen=True, slots=True)
class Teardown:
    """The call TEARDOWN: the master removes the framework for good, and kills all its tasks."""


@dataclass(frozen=True, slots=True)
class Acknowledge:
    """The call ACKNOWLEDGE, for the status update of a task."""

    task_id: str
    agent_id: str
    uuid: str
    """The uuid of the status update."""


@dataclass(frozen=True, slots=True)
class AcknowledgeOperation:
    """The call ACKNOWLEDGE_OPERATION_STATUS. The fields are those of the operation's status."""

    operation_id: str
    uuid: str
    agent_id: str | None
    resource_provider_id: str | None


# -- requests to other programs -----------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class InspectAgent:
    """A request to an agent for the features that it supports. Response: `AgentInspected`."""

    agent_id: str
    url: str
    """The URL of the agent's HTTP API."""


@dataclass(frozen=True, slots=True)
class AskDisruption:
    """A request to the service's *disruption check*, which says whether tasks may stop now.

    Response: `DisruptionAnswered`.
    """

    id: str
    service: str
    check: DisruptionCheck
    """The `disruption-check` of svc.yml: a shell command, or a URL that is already filled in."""
    question: Mapping[str, Any]
    """The JSON that the check gets. It describes the planned stop."""
    variables: Mapping[str, str]
    """The environment variables of the shell command."""


@dataclass(frozen=True, slots=True)
class RunSwitchover:
    """A request to run the shell command that makes a service's leader hand over its lead.

    The command runs in the container of the leader's task. Response: `SwitchoverEnded`.
    """

    id: str
    service: str
    agent_id: str
    executor_id: str
    task_id: str
    spec: SwitchoverSpec
    """The `switchover` of svc.yml, which has the shell command."""
    variables: Mapping[str, str]
    """The environment variables that the command gets in addition to those of the task."""
    seconds: float
    """The command's timeout."""


@dataclass(frozen=True, slots=True)
class AskStorage:
    """A request to Ceph about replicated volumes. Response: `StorageAnswered`."""

    id: str
    service: str
    storage: str
    """The name of the storage class."""
    request: Request
    """What to inspect or change."""


@dataclass(frozen=True, slots=True)
class Relabel:
    """A request to give a reservation of an old release the current key of its id label.

    Response: `RelabelAnswered`.
    """

    id: str
    agent_id: str
    calls: tuple[dict[str, Any], ...]
    """Calls of the master's operator API. They are sent in this order."""


@dataclass(frozen=True, slots=True)
class OldSchedulerAction:
    """An action during an adoption, in which Holdfast takes over from dcos-commons or Marathon.

    The default values do nothing.
    """

    calls: tuple[dict[str, Any], ...] = ()
    """Calls of the master's operator API. They are sent in this order, until one fails."""
    fence: bool | None = None
    """True keeps the old scheduler from starting, and False lets it start again."""
    kill: tuple[str, ...] = ()
    """The ids of the old scheduler's tasks that must be killed for good."""
    scale: int | None = None
    """The new number of instances of the Marathon app."""


@dataclass(frozen=True, slots=True)
class AskOldScheduler:
    """A request to run an action of an adoption, and then to read the resulting state.

    Response: `OldSchedulerSurveyed`.
    """

    id: str
    service: str
    source: str
    """The URL of the old service."""
    agents: tuple[str, ...]
    """The ids of the agents whose state is read."""
    action: OldSchedulerAction
    """The action, which runs first."""


@dataclass(frozen=True, slots=True)
class AskQuotas:
    """A request to the master for the quotas of roles. Response: `QuotasReceived`."""


@dataclass(frozen=True, slots=True)
class ReadFetchError:
    """A request to read in a sandbox why a launch failed early. Response: `FetchErrorRead`."""

    pod: str
    """The name of the instance."""
    task_id: str
    agent_id: str
    framework_id: str
    executor_id_prefix: str
    """The prefix of the executor ids of all launches of the instance."""
    failed_executor_id: str | None = None
    """The executor id of the failed launch, which may no longer be the latest launch."""
    ended_at: float | None = None
    """Selects the question. If it is None: why could the agent not fetch the task's files? If it
    is the time of the failure: why did the executor end before its task began?"""


# -- drills, which cause a failure on purpose ---------------------------------------------------


@dataclass(frozen=True, slots=True)
class BeginFault:
    """A request to cause a drill's fault with a shell command on the scheduler's machine.

    The fault is undone after `seconds`, even if this scheduler has ended by then. There are two
    responses `FaultCommandEnded`: one for `cmd`, and a later one for `undo`.
    """

    id: str
    """The id of the drill."""
    service: str
    fault: Fault
    """The kind of the fault. For any kind but COMMAND, the playground (the local test cluster)
    supplies both shell commands."""
    cmd: str
    """The shell command that causes the fault."""
    undo: str
    """The shell command that ends the fault."""
    variables: Mapping[str, str]
    """The environment variables of both commands."""
    seconds: float
    """How long the fault lasts."""


@dataclass(frozen=True, slots=True)
class UndoFault:
    """A request to run `undo` now, unless it has succeeded. Response: `FaultCommandEnded`.

    The fault may have been begun by another scheduler on another machine, or not at all. The first
    five fields are those of `BeginFault`.
    """

    id: str
    service: str
    fault: Fault
    undo: str
    variables: Mapping[str, str]
    interrupts: bool = False
    """Whether to interrupt a `cmd` that still runs. Otherwise `undo` waits for its end."""


@dataclass(frozen=True, slots=True)
class EndScheduler:
    """A drill's request to end this process immediately, like a crash. It has no response."""

    id: str
    """The id of the drill."""


# -- certificates, and the keys of encrypted volumes --------------------------------------------


@dataclass(frozen=True, slots=True)
class RotateAuthority:
    """The next of the three steps that replace the scheduler's own certificate authority."""

    signer: str
    """The id that the authority had when the core checked the command. Each step changes that id.
    If it has changed since, nothing is done, so that no step is taken twice."""


@dataclass(frozen=True, slots=True)
class KeepKey:
    """The creation of the key of an encrypted volume. The key is stored with the records."""

    volume_id: str
    service: str
    secret: str = ""
    """The secret from which the key is derived. With "", the scheduler makes a new key."""
    identifier: str = ""
    """For an existing volume, the kernel's name of its key. No key is made then: the scheduler
    only records which key of the secret the volume has."""
    origin: str = ""
    """For a clone, the id of the original volume. A clone gets that key, and never a new one."""


@dataclass(frozen=True, slots=True)
class DropKey:
    """The destruction of the key of an encrypted volume."""

    volume_id: str
    shred: bool = False
    """Whether to keep a record which says that the key was destroyed."""


# -- output for operators -----------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Reply:
    """The reply to an operator's command."""

    id: str
    """The id of the command."""
    outcome: CommandOutcome
    body: Mapping[str, Any]
    """The JSON body of the API's response."""


@dataclass(frozen=True, slots=True)
class Log:
    """One line for the log and for `holdfast explain`."""

    text: str
    """What was decided, and why."""
    service: str = ""
    """The service that the line is about, if the framework hosts many services."""
    warning: bool = False
    """Whether an operator must act."""
    at: float = 0.0
    """For a past event that is reported again after a restart, its time in seconds since the
    epoch. Otherwise 0."""


@dataclass(frozen=True, slots=True)
class Journalled:
    """An entry of the journal, the stored list of operators' commands, for the event log."""

    at: float
    """When the command was answered, in seconds since the epoch."""
    by: str
    """Who gave the command."""
    what: str
    """The command's verb, its target, and the names of its arguments."""
    status: int
    """The outcome, as an HTTP status."""
    text: str
    """The message of the reply."""
    service: str = ""
    """The service of the command, if the framework hosts many services."""


# -- groups of effects --------------------------------------------------------------------------

SelfContainedCall = (
    Accept
    | Decline
    | AcceptInverse
    | DeclineInverse
    | Suppress
    | Revive
    | Kill
    | KillInExecutor
    | TellExecutor
    | Reconcile
    | Teardown
)
"""A call whose fields have the complete content of its message."""

Call = SelfContainedCall | UpdateFramework
"""Any call to the master, except an acknowledgement."""

CALL_TYPES = (
    Accept,
    Decline,
    AcceptInverse,
    DeclineInverse,
    Suppress,
    Revive,
    Kill,
    KillInExecutor,
    TellExecutor,
    Reconcile,
    Teardown,
    UpdateFramework,
)
"""The classes of `Call`, for `isinstance`."""

Ack = Acknowledge | AcknowledgeOperation

DrillEffect = BeginFault | UndoFault | EndScheduler
"""An effect that the scheduler's process carries out for a drill."""

ExternalRequest = (
    InspectAgent
    | AskDisruption
    | AskStorage
    | AskQuotas
    | Relabel
    | AskOldScheduler
    | ReadFetchError
    | RunSwitchover
    | DrillEffect
)
"""Any request. The engine passes it on, and does not wait for the response."""

KeyEffect = KeepKey | DropKey
"""An effect on the key of an encrypted volume."""

Effect = (
    Write
    | Wipe
    | Call
    | Ack
    | ExternalRequest
    | RotateAuthority
    | KeyEffect
    | Reply
    | Log
    | Journalled
)
"""Any output of a step."""


def launched_task_ids(call: Call) -> list[str]:
    """Return the ids of the tasks that the call launches. Only an ACCEPT launches any."""
    if not isinstance(call, Accept):
        return []
    task_ids: list[str] = []
    for operation in call.operations:
        if operation["type"] == "LAUNCH":
            task_ids += [task["task_id"]["value"] for task in operation["launch"]["task_infos"]]
    return task_ids
