"""JSON bodies of the API. Those from dcos-commons keep its names."""

from typing import Any, NotRequired

from typing_extensions import TypedDict  # pydantic needs this one before Python 3.12


class MessageBody(TypedDict):
    """An error, or an answer that is only a message."""

    message: str


class CallerBody(TypedDict):
    """`name` is `anonymous` of who sent no credentials; `role` is `read-only` or `operator`."""

    name: str
    role: str


class ProblemBody(TypedDict):
    """An error or warning about a definition; `line` is 0 if unknown."""

    line: int
    path: str
    message: str


class InstancePreviewBody(TypedDict):
    """What happens to a pod instance: nothing, restart, resize, start, decommission or refused."""

    name: str
    action: str
    reason: str


class CheckBody(TypedDict):
    """What an update to a definition would do.

    `on_data` has tasks that would run on existing data, and backups that would end. `former` is the
    id of the configuration to replace, empty for a new service. `at` is the path of the service's
    API, relative to this one.
    """

    accepted: bool
    problems: list[ProblemBody]
    on_data: list[ProblemBody]
    pods: list[InstancePreviewBody]
    former: str
    at: str


class StepBody(TypedDict):
    id: str
    status: str
    name: str
    message: str


class PhaseBody(TypedDict):
    """`interrupted`: paused by an operator. A phase with canaries also waits for the operator."""

    id: str
    name: str
    steps: list[StepBody]
    strategy: str
    status: str
    interrupted: bool


class PlanBody(TypedDict):
    """`interrupted`: paused by an operator, or never started. `notes` are hints that do not change
    the status. `stopped` says why an update stopped by itself, and how to go back.
    """

    phases: list[PhaseBody]
    errors: list[str]
    notes: list[str]
    strategy: str
    status: str
    interrupted: bool
    stopped: NotRequired[str]


class TaskStatusBody(TypedDict):
    """`status` is the Mesos state without `TASK_`, or PAUSING, PAUSED or RESUMING. Before the first
    launch `status` is missing and `id` is empty.
    """

    id: str
    name: str
    status: NotRequired[str]


class PodStatusBody(TypedDict):
    name: str
    tasks: list[TaskStatusBody]


class PodTypeStatusBody(TypedDict):
    name: str
    instances: list[PodStatusBody]


class PodStatusesBody(TypedDict):
    """The launched pod instances, by type."""

    service: str
    pods: list[PodTypeStatusBody]


class TaskBody(TypedDict):
    """`status` is the Mesos state without `TASK_`; missing before the first launch.

    `certificate_expires` is in seconds since the epoch; missing without transport encryption.
    """

    name: str
    id: str
    status: NotRequired[str]
    ready: NotRequired[bool]
    message: NotRequired[str]
    certificate_expires: NotRequired[float]


class PodVolumeBody(TypedDict):
    id: str
    path: str
    size: float


class VerdictBody(TypedDict):
    """The decision about a failed pod instance: `choice` is `wait in place`, `replace` or `ask the
    operator`. `since` is when it failed, `deadline` (only for `replace`) when it will be replaced,
    in seconds since the epoch.
    """

    pod: str
    choice: str
    reason: str
    since: float
    deadline: NotRequired[float]


class FailuresBody(TypedDict):
    """`disaster` says what was lost at once, while that stops automatic replacement."""

    service: str
    failures: list[VerdictBody]
    disaster: NotRequired[str]


class LossBody(TypedDict):
    """What a pod instance loses if it is replaced: the volumes on `agent`; none if it has no data.

    `away` is for how many seconds that agent has been unreachable; null if it is reachable.
    `only_copy` is true if no other instance is known to have the data. If both apply, the command
    to replace it needs its name in `empty`. `may_still_write` are the external volumes that an
    unreachable task may still write to: if there are any, the command needs the name in `stopped`.
    `message` explains this.
    """

    pod: str
    agent: str | None
    volumes: list[str]
    away: float | None
    only_copy: bool
    may_still_write: list[str]
    message: str


class ActionBody(TypedDict):
    """A command that fixes a problem, such as `pod replace etcd-0`, and what it costs."""

    action: str
    why: str
    loss: NotRequired[LossBody]


class CauseBody(TypedDict):
    """Why a pod instance does not serve, or did not: `over` says that it does again.

    `kind` is one of a few words, `text` what the task, its server or Mesos said. It happened at
    `at`, for the last of `times` since `first`.
    """

    task: str
    kind: str
    text: str
    at: float
    times: int
    first: float
    over: bool


class RecoveredBody(TypedDict):
    """A pod instance that serves again, and why it did not within the last day."""

    name: str
    cause: CauseBody


class WaitingBody(TypedDict):
    """A pod instance or a plan that no command of `recover` fixes. `kind` is `pod` or `plan`,
    `state` its state, `reason` why it waits, if known.
    """

    kind: str
    name: str
    state: str
    reason: str


class RecoverBody(FailuresBody):
    """`waiting` lists problems that no command of `recover` fixes, `recovered` instances that
    failed within the last day and serve again. `status` and `message` are from the service's
    health. `retired_volumes` is the number of volumes kept after their pod instance left them,
    `quarantined` the number of resources that are not in the records. `dangers` warns if the
    actions leave more than `max-unavailable` instances of a type without data.
    """

    actions: list[ActionBody]
    dangers: list[str]
    waiting: list[WaitingBody]
    recovered: list[RecoveredBody]
    status: str
    message: str
    retired_volumes: int
    quarantined: int


class InstanceBody(TypedDict):
    """`reason` says why the instance does not run as it should; null if it does. `cause` is its
    last failure, null without any. `decision` is present after a failure. `steady_at` is present
    if a server without a readiness check runs: when it will have run for `min-ready-secs`, in
    seconds since the epoch. It may still crash before.
    """

    name: str
    tasks: list[TaskBody]
    state: str
    agent: str | None
    zone: str | None
    reason: str | None
    cause: CauseBody | None
    volumes: list[PodVolumeBody]
    steady_at: NotRequired[float]
    decision: NotRequired[VerdictBody]


class PodBody(TypedDict):
    name: str
    instances: list[InstanceBody]


class PodsBody(TypedDict):
    """`disaster` says what was lost at once, while that stops automatic replacement. `at` is when
    all this was so, by the scheduler's clock."""

    service: str
    at: float
    disaster: NotRequired[str]
    pods: list[PodBody]


class TaskInfoBody(TypedDict):
    """`info` and `status` are JSON of mesos.TaskInfo and mesos.TaskStatus. Before the first launch
    `status` is null and the task's id empty.
    """

    info: dict[str, Any]
    status: dict[str, Any] | None


class CommandBody(TypedDict):
    """`message` explains the result; present if requested."""

    pod: str
    tasks: list[str]
    message: NotRequired[str]


class LogBody(TypedDict):
    """The output of a task; `launch` is its executor. For newer output, send `next` as `offset`."""

    pod: str
    task: str
    stream: str
    launch: str
    text: str
    next: int


class AmountBody(TypedDict):
    """cpus, or megabytes; `used` is null when nothing is known of it."""

    used: float | None
    reserved: float


class VolumeUsageBody(TypedDict):
    """In megabytes; `used` is null until the volume was measured."""

    id: str
    path: str
    used: float | None
    size: float


class UsageBody(TypedDict):
    """What a pod instance uses of what it reserves; `reason` is why that is not known."""

    name: str
    agent: str
    cpus: AmountBody
    memory: AmountBody
    volumes: list[VolumeUsageBody]
    reason: str | None


class UsagesBody(TypedDict):
    service: str
    pods: list[UsageBody]


class EndpointBody(TypedDict):
    """`vip` is present for a port with a virtual address. Both names resolve on DC/OS, or
    with `holdfast dns`."""

    address: list[str]
    dns: list[str]
    vip: NotRequired[str]


class PortBody(TypedDict):
    """A port, and the name of the host that listens on it."""

    port: int
    host: str


class NamesBody(TypedDict):
    """DNS records: addresses by name, and ports by the name of a service (SRV).

    Other names in `domains` do not exist. Of the `undecided` ones the last answer remains.
    """

    domains: list[str]
    addresses: dict[str, list[str]]
    ports: dict[str, list[PortBody]]
    undecided: list[str]


class ExplanationBody(TypedDict):
    """`agents` has the first rule that each agent failed, by host name. `cause` is the last
    failure, null without any.
    """

    name: str
    reason: str | None
    cause: CauseBody | None
    agents: dict[str, str]


class ExplanationsBody(TypedDict):
    """`notes` are about the whole service, such as backups that are overdue."""

    service: str
    pods: list[ExplanationBody]
    notes: list[str]


class OwnerBody(TypedDict, total=False):
    """The owner of a resource, from its labels."""

    owner: str


class BackupBody(TypedDict):
    """`name` is the name in `backups` of svc.yml. `at` is its start, in seconds since the epoch.
    `verified` tells whether it could be restored on trial, null if nobody has tried. `run` is the
    same for the backups of all instances that one run of the plan has made. A reader must know its
    `format` (null if its mark is damaged) and the features that it `requires`. `unsupported` says
    why this scheduler cannot restore it, and is empty if it can.
    """

    id: str
    name: str
    instance: str
    at: float
    repository: str
    verified: bool | None
    run: int
    format: int | None
    requires: list[str]
    unsupported: str


class SizedBackupBody(BackupBody):
    """`size` are the bytes of the data, `stored` those that the backup has in the repository;
    blocks that other backups have, too, count for each.
    """

    size: int
    stored: int


class BackupsBody(TypedDict):
    """`unreadable` has the repositories that cannot be read, each with the reason."""

    backups: list[BackupBody]
    unreadable: dict[str, str]


class DiskBody(TypedDict):
    """The file system that a volume is on, in MB. `free` is left for all volumes on it."""

    size: float
    free: float


class VolumeBody(TypedDict):
    """`size` and `used` are in MB. `used` and `disk` are as last measured by the executor, null if
    that is not known. Only some agents prevent that more than `size` is used. `since` (seconds
    since the epoch) and `age` (seconds) belong to its state. `owner` is present if another service
    owns it, according to its labels. `together` has the instances that left their data with this
    one, and return only together.
    """

    id: str
    state: str
    pod: str | None
    agent: str
    path: str | None
    size: float
    used: float | None
    disk: DiskBody | None
    reason: str | None
    since: float | None
    age: float | None
    owner: NotRequired[str]
    together: NotRequired[list[str]]


class QuarantinedBody(TypedDict):
    """`size` is in MB for disk and memory, a number for CPUs and ports. `owner` is present if
    another service owns it, according to its labels.
    """

    id: str
    kind: str
    size: float
    agent: str
    labels: dict[str, str]
    owner: NotRequired[str]
    since: float
    age: float


OrphanBody = TypedDict(
    "OrphanBody",
    {
        "name": str,
        "kind": str,
        "resource": str | None,
        "class": str,
        "agent": str,
        "agent_id": str,
        "size": float | None,
        "age": float | None,
        "labels": dict[str, str],
        "owner": NotRequired[str],
        "pod": str | None,
        "applicable": bool,
        "hint": str,
    },
)


class OrphansBody(TypedDict):
    """`silent` has the agents whose resources the master does not know at the moment."""

    items: list[OrphanBody]
    silent: list[str]


class CordonBody(TypedDict):
    """A host in maintenance since `since`; `running` are the pod instances that are not stopped
    yet.
    """

    host: str
    since: float
    pods: list[str]
    running: list[str]


class WindowBody(TypedDict):
    """Our answer to a window of Mesos' maintenance schedule (seconds since the epoch)."""

    host: str
    agent: str
    start: float
    end: float | None
    accepted: bool
    reason: str


class DrainedBody(TypedDict):
    """A host that Mesos drained, and the pod instances that wait there until the host is back."""

    host: str
    pods: list[str]


class MaintenanceBody(TypedDict):
    hosts: list[CordonBody]
    windows: list[WindowBody]
    drained: list[DrainedBody]


class MaintenanceCheckBody(TypedDict):
    """`safe` is true if all `hosts` can be taken down together now, with `pods`; if not, `problems`
    says why.

    `unasked` has those of `pods` whose disruption check was not run.
    """

    hosts: list[str]
    safe: bool
    pods: list[str]
    down: list[str]
    problems: list[str]
    unknown: list[str]
    unasked: list[str]


class BatchBody(TypedDict):
    hosts: list[str]
    pods: list[str]


class MaintenancePlanBody(TypedDict):
    """Batches of hosts to service one after the other. `never` has hosts that cannot be serviced
    within the disruption budget, and why.
    """

    batches: list[BatchBody]
    waits_for: list[str]
    never: dict[str, str]


class HealthBody(TypedDict):
    """`notes` are hints that do not change the status."""

    service: str
    status: str
    message: str
    notes: list[str]
    connected: bool
    plans: dict[str, str]


class DebugStepBody(TypedDict):
    name: str
    status: str
    errors: list[str]


class DebugPhaseBody(TypedDict):
    name: str
    status: str
    strategy: str
    steps: list[DebugStepBody]


class DebugPlanBody(TypedDict):
    name: str
    status: str
    strategy: str
    phases: list[DebugPhaseBody]
    totalSteps: int
    completedSteps: int


class DebugElementBody(TypedDict):
    """`type` is plan, phase or step; a step has no children."""

    name: str
    type: str
    children: "list[DebugElementBody] | None"


class DebugPlansBody(TypedDict):
    schedulerState: str
    activePlans: list[str]
    plans: list[DebugPlanBody]
    serviceTopology: list[DebugElementBody]


InvalidInputBody = TypedDict("InvalidInputBody", {"invalid-input": str})


class DebugStatusBody(TypedDict):
    name: str
    taskStatus: str
    taskId: str


class DebugStatusStepBody(TypedDict):
    name: str
    taskStatus: list[DebugStatusBody]


class DebugStatusPhaseBody(TypedDict):
    name: str
    steps: list[DebugStatusStepBody]


class DebugStatusPlanBody(TypedDict):
    name: str
    phases: list[DebugStatusPhaseBody]


OfferOutcomeBody = TypedDict(
    "OfferOutcomeBody",
    {
        "timestamp": int,
        "pod-instance-name": str,
        "outcome": str,
        "explanation": list[str],
        "offer": str,
    },
)


class DebugOffersBody(TypedDict):
    """`offers` has the current refusals; counts are since the scheduler started."""

    acceptedCount: int
    rejectedCount: int
    failureReasons: dict[str, int]
    rejectedAgents: dict[str, int]
    offers: list[OfferOutcomeBody]


class GaugeBody(TypedDict):
    value: int | float | bool


class CounterBody(TypedDict):
    count: int


class MetricsBody(TypedDict):
    """The JSON of Codahale's MetricsServlet."""

    version: str
    gauges: dict[str, GaugeBody]
    counters: dict[str, CounterBody]
    histograms: dict[str, Any]
    meters: dict[str, Any]
    timers: dict[str, dict[str, int | float | str]]


class EventBody(TypedDict):
    """`kind` is command, decision or refused; `by` and `what` belong to commands and refused
    requests.

    `id` increases with time; `at` is in seconds since the epoch, `time` the same as ISO 8601 in
    UTC.
    """

    id: int
    at: float
    time: str
    kind: str
    text: str
    by: str | None
    what: str | None
    status: int | None


class EventsBody(TypedDict):
    events: list[EventBody]
    next: int | None


class DecisionBody(TypedDict):
    at: float
    text: str


class ForgottenBody(TypedDict):
    """`at` is seconds since the epoch."""

    pod: str
    agent: str
    volumes: list[str]
    at: float


class LeftBody(TypedDict):
    """`size` is in MB for disk and memory, a number for CPUs and ports. `owner` is present if
    another service owns it, according to its labels.
    """

    id: str
    kind: str
    size: float
    agent: str
    owner: NotRequired[str]


class UninstallBody(TypedDict):
    """`state` is `none`, `under-way` or `done`; `since` is seconds since the epoch."""

    service: str
    state: str
    since: float | None
    forgotten: list[ForgottenBody]
    left: list[LeftBody]


class AuthorityBody(TypedDict):
    """The authority that signs task certificates; `stage` is missing if the operator
    provides it.
    """

    id: str
    expires: float
    stage: NotRequired[str]


class CertificateBody(TypedDict):
    """The certificate that a task was launched with. `current`: its authority still signs.
    `expires` is in seconds since the epoch.
    """

    pod: str
    task: str
    expires: float
    authority: str
    current: bool


class CertificatesBody(TypedDict):
    authority: NotRequired[AuthorityBody]
    certificates: list[CertificateBody]


class RetiredBody(TypedDict):
    """A reservation that its pod instance has left; `since` is in seconds since the epoch."""

    reservation: str
    pod: str
    agent: str
    volumes: list[str]
    reason: str
    since: float


class HostedBody(TypedDict):
    """A service of a framework with many services. `path` is the path of its own API."""

    service: str
    uninstall: bool
    state: str
    message: str
    held: bool
    path: str


class HostedInFullBody(HostedBody):
    """The service with its definition; `files` has the names of its templates."""

    yaml: str
    environment: dict[str, str]
    files: list[str]


class FrameworkHealthBody(TypedDict):
    connected: bool
    services: list[HealthBody]
