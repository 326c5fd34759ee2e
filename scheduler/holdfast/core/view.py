"""Snapshot of the core for the API, made after each step."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.disruption.disruption_check import Refused
from holdfast.core.evidence.known import Evidence
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.backups import BackupOf, BackupRecord, Finding, FindingKind
from holdfast.core.records.drill_site import NO_SITE, DrillSite
from holdfast.core.records.drills import DrillRun
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.leading import Switchover
from holdfast.core.records.maintenance import Answered, Cordon
from holdfast.core.records.moves import Evacuation, Move, MoveWait
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Plan
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, Task
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.restores import RestoreResult
from holdfast.core.records.revisions import Revision
from holdfast.core.records.runs import AllResults, RunLog
from holdfast.core.records.sizes import OrderedSize
from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.records.twins import Twin
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.recovery.decision import RecoveryDecision
from holdfast.core.roles.status import RoleStatus
from holdfast.core.shortage import Shortage, Signer
from holdfast.core.tasks.progress import Report
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.core.volumes.proposed import ProposedGrowth
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos.versions import Version
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.recipe import Undone
from holdfast.service.settings.present import PresentSettings
from holdfast.service.task_env import Domains
from holdfast_executor.contract.volume_use import VolumeUse

STALLED_SECONDS = 120.0
"""After so long without a place, or without getting ready, something hinders an instance."""

_FAULTS = (
    FindingKind.LATE,
    FindingKind.NO_REPOSITORY,
    FindingKind.TRIAL_FAILED,
    FindingKind.AT_RISK,
)


@dataclass(frozen=True, slots=True)
class Upkeep:
    """What is known of maintenance: closed hosts by name, what Mesos was answered by agent id, the
    pod instances that count as `down`, each with whether it serves all the same, and those that
    are `going` since Mesos was told they may, or tells nothing of them. `since` is when each was
    first seen to be down. The `unready` run, but fail a readiness check that they had passed.
    The executors of the `overdue` have missed their report, and were last heard of then.
    Disruption checks have `refused` to let some stop. `deactivated` has agents by id, and since
    when they are.
    """

    cordons: Mapping[str, Cordon] = field(default_factory=dict)
    answers: Mapping[str, Answered] = field(default_factory=dict)
    down: Mapping[str, bool] = field(default_factory=dict)
    going: Collection[str] = ()
    since: Mapping[str, float] = field(default_factory=dict)
    unready: Collection[str] = ()
    overdue: Mapping[str, float] = field(default_factory=dict)
    refused: Mapping[str, Refused] = field(default_factory=dict)
    deactivated: Mapping[str, float] = field(default_factory=dict)

    def doubts(self, name: str) -> bool:
        """Return whether an instance that runs by the records cannot be relied on to serve."""
        return name in self.unready or name in self.overdue


@dataclass(frozen=True, slots=True)
class Link:
    """What Mesos has confirmed. The subscription began or ended when it `changed`.

    `reconciling`: its tasks have yet to answer. `never_told`: the master has not yet told this
    process of all tasks. It reports nothing about the `silent` instances. `unrecorded` are the ids
    of running tasks that no record knows.
    """

    changed: float = 0.0
    reconciling: bool = False
    never_told: bool = False
    silent: Collection[str] = ()
    unrecorded: Collection[str] = ()
    awaits_master: bool = False
    """As in `News`. Unlike `reconciling`, an update does not cause it."""


@dataclass(frozen=True, slots=True)
class View:
    """The state of a service at one moment. Everything in it is immutable or never changed.

    `deployed` is the configuration the whole service was last deployed under, `updating` whether
    there was one when the target was set; `files` are those operators stored, by name.
    `notes` are remarks for operators that change nothing about how the service is. `held` says that
    the ready-made definition of this release waits for an operator's order.
    `present_settings` are those that the definition of a single service was read with, if known.
    `verdicts` say what becomes of failed pod instances, `disaster` what is lost too much at once;
    `signer` makes the certificates of tasks; `former_ids` are those the framework had before;
    `away` are the agents out of reach, and since when; `settings` those of all launches.
    `refused` says why a changed svc.yml is not the target, `failing` how instances fail with the
    update under way, which stops for that. `backups` tell when each was last made, and
    `findings` what is to be said of them. `used` is the use of volumes by
    id, where it is known, `growth` what volumes are to grow to once an operator agrees, `sizes`
    what was ordered for them. `starting` are the instances that have no place yet or are not
    ready, each since when; `at` is the moment of all this. `policy` says which commands may run on
    the scheduler's machine. `roles` has the leaders of endpoints, where they are known.
    `clashes` has an alarm for each name that leads to nobody, because something else has it, too.
    `runs` and `results` are those of backups. `repositories_checked` is when the scheduler last
    looked at their repositories: 0 if not yet, None if it has none.
    `shortage` is what cannot be delivered to tasks, since `short_since`. `begun` is when this
    scheduler began to work with the definition. `moves` and `move_waits` are by instance,
    `evacuations` by host. `home_region` is that of the master.
    """

    service: ServiceSpec
    target_id: str
    configs: Mapping[str, ServiceSpec]
    framework_id: str | None
    connected: bool
    suppressed: bool
    pods: Mapping[str, Pod]
    retired: Mapping[str, Retired]
    intents: Mapping[str, DestroyIntent]
    quarantined: Mapping[str, Quarantined]
    orders: Mapping[str, PlanOverrides]
    counters: Mapping[str, int]
    plans: Sequence[Plan] = ()
    explanations: Mapping[str, Explanation] = field(default_factory=dict)
    duplicates: Mapping[str, Duplicate] = field(default_factory=dict)
    """The reservations that other hosts than the recorded ones offer, by their own ids."""
    files: Mapping[str, str] = field(default_factory=dict)
    deployed: str | None = None
    updating: bool = False
    uninstalling: Uninstalling | None = None
    uninstall_blocked: Sequence[str] = ()
    """For each host that the uninstall waits for in vain, why, and the way out."""
    verdicts: Mapping[str, RecoveryDecision] = field(default_factory=dict)
    disaster: str | None = None
    paused: Mapping[str, frozenset[str]] = field(default_factory=dict)
    settings: LaunchSettings = field(default_factory=lambda: LaunchSettings("", "", 0, ""))
    upkeep: Upkeep = field(default_factory=Upkeep)
    signer: Signer | None = None
    former_ids: tuple[str, ...] = ()
    notes: Sequence[str] = ()
    held: bool = False
    present_settings: PresentSettings | None = None
    revisions: Sequence[Revision] = ()
    undone: Undone | None = None
    """The old values that the last revision has brought back."""
    away: Map[str, float] = field(default_factory=Map)
    refused: Sequence[str] = ()
    failing: Mapping[str, str] = field(default_factory=dict)
    backups: Mapping[str, BackupRecord] = field(default_factory=dict)
    used: Mapping[str, VolumeUse] = field(default_factory=dict)
    evidence: Evidence = field(default_factory=Evidence)
    growth: Sequence[ProposedGrowth] = ()
    sizes: Mapping[str, OrderedSize] = field(default_factory=dict)
    findings: Sequence[Finding] = ()
    repositories_checked: float | None = None
    link: Link = field(default_factory=Link)
    shortage: Shortage = field(default_factory=Shortage)
    short_since: float = 0.0
    begun: float = 0.0
    runs: Mapping[str, RunLog] = field(default_factory=dict)
    results: AllResults = field(default_factory=dict)
    restored: Mapping[str, RestoreResult] = field(default_factory=dict)
    progress: Mapping[str, Report] = field(default_factory=dict)
    """How far the tasks of backups and moves are, by task id."""
    starting: Mapping[str, float] = field(default_factory=dict)
    at: float = 0.0
    policy: Policy = DEFAULT_POLICY
    roles: Mapping[str, RoleStatus] = field(default_factory=dict)
    clashes: Mapping[str, str] = field(default_factory=dict)
    moves: Mapping[str, Move] = field(default_factory=dict)
    move_waits: Mapping[str, MoveWait] = field(default_factory=dict)
    barred_moves: Collection[str] = ()
    """The instances whose last move names a host that the policy forbids."""
    doubted_moves: Collection[str] = ()
    """The instances whose move may have switched, although the records do not say so."""
    given_up: Collection[str] = ()
    """The ids of the tasks and resources that were given up on purpose."""
    evacuations: Mapping[str, Evacuation] = field(default_factory=dict)
    home_region: str | None = None
    master_version: Version = ()
    agent_versions: Mapping[str, Version] = field(default_factory=dict)
    """The versions of the agents that were asked, by their ids."""
    replicas: Replicas = field(default_factory=Replicas)
    adoption: Adoption | None = None
    twins: Sequence[Twin] = ()
    """The second copies that an old scheduler has of adopted instances."""
    adoption_waits: str = ""
    adoption_lost: Mapping[str, str] = field(default_factory=dict)
    switchovers: Sequence[Switchover] = ()
    triggers: Mapping[str, TriggerRecord] = field(default_factory=dict)
    plan_waits: Mapping[str, str] = field(default_factory=dict)
    """What the plans with `triggers` wait for that are due or under way."""
    policy_in_force: PolicyInForce = WITHOUT_POLICY
    policy_changed: float = 0.0
    """The file of `--policy`, and when this scheduler last saw its rules change."""
    drills: Sequence[DrillRun] = ()
    """The runs that are kept, the oldest first. Only the last one can be under way."""
    drill_site: DrillSite = NO_SITE
    drill_wait: str = ""
    """Why a drill that is due by the schedule does not begin."""
    announced: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """With this, `activities` of `instances/activity.py` reads a view as it reads the ledger."""

    @property
    def cordons(self) -> Mapping[str, Cordon]:
        return self.upkeep.cordons

    @property
    def drill(self) -> DrillRun | None:
        """The drill that is under way."""
        return self.drills[-1] if self.drills and self.drills[-1].is_running else None

    @property
    def guardrails(self) -> Guardrails:
        return Guardrails.of(self.service, self.policy_in_force.site)

    @property
    def backup_faults(self) -> dict[BackupOf, str]:
        """The backups that nobody should rely on, with the reason."""
        return {each.of: each.text for each in self.findings if each.kind in _FAULTS}

    def missing_key(self, volume_id: str, encryption: Encryption) -> str:
        """Return why the key of that volume is missing, or "". Before its first step, a scheduler
        has not looked for any key."""
        has_looked = self.short_since or self.at > self.begun
        return self.shortage.keys.why_missing(volume_id, encryption) if has_looked else ""

    def waiting_commands(self) -> list[str]:
        """Return a message for each command that waits for the permission to run."""
        return [] if self.uninstalling is not None else self.policy.waiting(self.service)

    def stalled(self) -> dict[str, float]:
        """Return the instances that have tried to start for too long, and for how many seconds."""
        counts = {pod.type: pod.count for pod in self.service.pods}
        lasting = {
            name: self.at - since
            for name, since in self.starting.items()
            if self.at - since >= STALLED_SECONDS and name not in self.paused
        }
        named = ((name, *type_and_index(name)) for name in lasting)
        return {name: lasting[name] for name, type_, n in named if n < counts.get(type_, 0)}

    @property
    def use_history(self) -> dict[str, tuple[tuple[int, float], ...]]:
        """The times and used MB of the last hours, by volume id. Each call unpacks all of them."""
        return {id_: tuple(known.history.uses()) for id_, known in self.evidence.volumes.items()}

    @property
    def domains(self) -> Domains:
        """The DNS domains of tasks."""
        return self.settings.domains

    def launched_as(self, pod: Pod, task: Task) -> PodSpec:
        """Return the pod as it was asked for when the task of that instance was launched."""
        return self.configs.get(task.config_id, self.service).pod(pod.type)
