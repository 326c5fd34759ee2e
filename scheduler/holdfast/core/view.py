"""The `View`: an immutable snapshot of one service, which the API and notifications read.

The core makes a new view after a step (`make_view.py`). Any thread may read a view, because nothing
in it is changed afterwards. All times are seconds since the epoch.

An *instance* is one pod, such as `db-0`. A *definition* is one version of svc.yml, stored under a
*config id*. The *target* is the definition that the service should run. The *ledger* is the core's
mutable copy of the records in ZooKeeper. Some functions accept either a ledger or a view, so the
fields that these functions read have the same names in both classes.

This module is mostly a list of fields, grouped by topic. `MaintenanceState` and `MesosLink` are two
such groups with a class of their own.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from immutables import Map

from holdfast.core.disruption.disruption_check import RefusedStop
from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.backup_runs import AllResults, BackupRunLog
from holdfast.core.records.backups import (
    BackupFinding,
    BackupFindingKind,
    BackupRecord,
    BackupSubject,
)
from holdfast.core.records.drill_site import DEFAULT_DRILL_SITE, DrillSite
from holdfast.core.records.drills import DrillRun
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.leading import Switchover
from holdfast.core.records.maintenance import Cordon, InverseOfferAnswer
from holdfast.core.records.moves import Evacuation, Move, MoveWait
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Plan
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.restores import RestoreResult
from holdfast.core.records.revisions import Revision
from holdfast.core.records.sizes import SizeRequest
from holdfast.core.records.task_records import Task
from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.records.twins import Twin
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.recovery.decision import RecoveryDecision
from holdfast.core.roles.status import RoleStatus
from holdfast.core.shortage import Shortage, Signer
from holdfast.core.tasks.progress import ProgressReport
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
"""An instance is stalled if it has waited this long for an agent, or to become ready."""

_UNRELIABLE_BACKUP_KINDS = (
    BackupFindingKind.LATE,
    BackupFindingKind.NO_REPOSITORY,
    BackupFindingKind.TRIAL_FAILED,
    BackupFindingKind.AT_RISK,
)
"""The kinds of findings which mean that an operator should not rely on a backup."""


@dataclass(frozen=True, slots=True)
class MaintenanceState:
    """The hosts that are in maintenance, and the instances that count as unavailable."""

    cordons: Mapping[str, Cordon] = field(default_factory=dict)
    """The hosts that an operator has closed with `maintenance start`, by hostname."""
    inverse_offer_answers: Mapping[str, InverseOfferAnswer] = field(default_factory=dict)
    """The last answer to an inverse offer of each agent, by agent id."""
    down: Mapping[str, bool] = field(default_factory=dict)
    """The instances that count as down for `max-unavailable`. The value is True if the instance
    serves again, but has not yet been ready for `min-ready-secs`."""
    may_go_down: Collection[str] = ()
    """The instances that may go down at any time: the scheduler has accepted an inverse offer for
    their agent, or Mesos reports nothing about their agent."""
    down_since: Mapping[str, float] = field(default_factory=dict)
    """For each instance in `down`, when the core first found it down."""
    unready: Collection[str] = ()
    """The running instances that fail a readiness check which they had passed before."""
    overdue_reports: Mapping[str, float] = field(default_factory=dict)
    """The instances whose executor has missed its periodic report, with the time of the last
    contact."""
    refused_stops: Mapping[str, RefusedStop] = field(default_factory=dict)
    """By instance, the pending stop that svc.yml's `disruption-check` has refused. That check is a
    command or URL that says whether tasks may stop now."""
    deactivated_agents: Mapping[str, float] = field(default_factory=dict)
    """The ids of the agents that are deactivated in Mesos, and since when."""

    def may_not_serve(self, name: str) -> bool:
        """Return whether the instance may not serve, although the records say that it runs."""
        return name in self.unready or name in self.overdue_reports


@dataclass(frozen=True, slots=True)
class MesosLink:
    """How far the Mesos master has confirmed the recorded state of the tasks."""

    changed_at: float = 0.0
    """When the subscription last began or ended."""
    reconciling: bool = False
    """Whether the reconciliation after a subscription or an update is still running."""
    awaits_task_list: bool = False
    """Whether this process has yet to complete its first implicit reconciliation. Until then,
    tasks may be running that the records lack."""
    silent_instances: Collection[str] = ()
    """The instances on agents whose tasks get no answer to a reconciliation."""
    unrecorded_task_ids: Collection[str] = ()
    """The ids of the running tasks that no record knows."""
    awaits_master: bool = False
    """Whether the master has yet to report what happened while there was no subscription. Unlike
    `reconciling`, an update of the definition does not set this."""


@dataclass(frozen=True, slots=True)
class View:
    """The state of one service at one moment."""

    # -- the fields that every view must have ---------------------------------------------------

    service: ServiceSpec
    """The target definition."""
    target_id: str
    """The config id of the target."""
    configs: Mapping[str, ServiceSpec]
    """The target, and each definition that a recorded task was launched with, by config id."""
    framework_id: str | None
    """The framework's id in Mesos. None before the first subscription."""
    connected: bool
    """Whether the framework is subscribed to the master."""
    suppressed: bool
    """Whether the service has suppressed offers."""
    pods: Mapping[str, Pod]
    """The record of each instance, by instance name."""
    retired: Mapping[str, Retired]
    """The reservations that instances have left, by the id of their record. Their volumes are kept
    until an operator destroys them."""
    destroy_intents: Mapping[str, DestroyIntent]
    """The operators' permissions to destroy a volume, by volume id."""
    quarantined: Mapping[str, Quarantined]
    """The resources that are reserved for the service but explained by no record, by id. They are
    kept and not used."""
    plan_overrides: Mapping[str, PlanOverrides]
    """What operators have paused, started or forced in each plan, by plan name."""
    counters: Mapping[str, int]
    """The core's metrics, by name."""

    # -- the snapshot, the scheduler and Mesos --------------------------------------------------

    taken_at: float = 0.0
    """When this snapshot was made."""
    core_started_at: float = 0.0
    """When this scheduler began to work with the target."""
    operator_notes: Sequence[str] = ()
    """Remarks for operators. They do not change the service's health."""
    launch_settings: LaunchSettings = field(default_factory=lambda: LaunchSettings("", "", 0, ""))
    """The scheduler's settings for all launches, such as the executor's URL."""
    mesos_link: MesosLink = field(default_factory=MesosLink)
    """How far the master has confirmed the recorded state of the tasks."""
    former_framework_ids: tuple[str, ...] = ()
    """The ids that the framework had before its current one."""
    home_region: str | None = None
    """The region of the master's fault domain, if the master has one."""
    master_version: Version = ()
    """The Mesos version of the master of the last subscription. Empty if it is not known."""
    agent_versions: Mapping[str, Version] = field(default_factory=dict)
    """The Mesos version of each agent that the scheduler has asked, by agent id."""
    unreachable_agents: Map[str, float] = field(default_factory=Map)
    """The ids of the unreachable agents, and since when they are unreachable."""
    stored_files: Mapping[str, str] = field(default_factory=dict)
    """The content of the small files that operators have stored, by file name."""

    # -- the definition and its updates ---------------------------------------------------------

    deployed_config_id: str | None = None
    """The config id under which all instances were last deployed. None until the first
    deployment is complete."""
    updating: bool = False
    """Whether the target is an update: the service had been deployed before the target was set."""
    definition_errors: Sequence[str] = ()
    """Why a changed svc.yml was refused, and so is not the target."""
    update_failures: Mapping[str, str] = field(default_factory=dict)
    """The instances that the running update makes fail, and how. The update stops for them."""
    ready_made_update_waits: bool = False
    """Whether the service runs a svc.yml that comes with Holdfast, and this release has a newer
    version of that file. The newer version is applied only on an operator's command."""
    present_settings: PresentSettings | None = None
    """The variables that svc.yml was read with. None if they are not known, or if the framework
    hosts many services."""
    revisions: Sequence[Revision] = ()
    """The history of the definition: its numbered changes."""
    undone_values: Undone | None = None
    """The earlier changes that the last update has undone, or None. That happens if an operator
    changes a value by a command, and a scheduler later starts with the old value in its file."""
    uninstalling: Uninstalling | None = None
    """The record of the uninstall. None if the service is not being uninstalled."""
    uninstall_blockers: Sequence[str] = ()
    """A message for each host or storage that blocks the uninstall: why, and what to do."""

    # -- plans and instances --------------------------------------------------------------------

    plans: Sequence[Plan] = ()
    """All plans, with the status of their steps. They are derived when they are first read."""
    explanations: Mapping[str, Explanation] = field(default_factory=dict)
    """Why each waiting instance is not running yet, by instance."""
    starting_since: Mapping[str, float] = field(default_factory=dict)
    """The instances that have no agent yet or are not ready yet, and since when they wait."""
    paused: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The names of the tasks that an operator has paused, by instance."""
    recovery_decisions: Mapping[str, RecoveryDecision] = field(default_factory=dict)
    """For each failed instance, whether it waits, is replaced or fails over, and when."""
    disaster: str | None = None
    """None normally. If too many instances are lost at once, the scheduler stops replacing them
    automatically, and this describes the loss."""
    maintenance: MaintenanceState = field(default_factory=MaintenanceState)
    """The hosts in maintenance, and the instances that count as unavailable."""
    evidence: Evidence = field(default_factory=Evidence)
    """What executors have reported about their volumes and their health and readiness checks."""
    trigger_records: Mapping[str, TriggerRecord] = field(default_factory=dict)
    """The record of each plan that has `triggers` and so starts by itself, by plan name."""
    triggered_plan_waits: Mapping[str, str] = field(default_factory=dict)
    """What each such plan waits for while it is due or running, by plan name."""
    announced: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The running operations that have no record, such as a certificate renewal: a description by
    operation and instance. `instances/activity.py` reads this field."""

    # -- endpoints ------------------------------------------------------------------------------

    endpoint_roles: Mapping[str, RoleStatus] = field(default_factory=dict)
    """Which instance leads each endpoint, such as a database's primary, as far as that is known."""
    switchovers: Sequence[Switchover] = ()
    """The latest planned changes of a leader, the oldest first."""
    name_clashes: Mapping[str, str] = field(default_factory=dict)
    """A warning for each DNS or backend name that leads to no task, because it is claimed twice."""

    # -- volumes --------------------------------------------------------------------------------

    volume_use: Mapping[str, VolumeUse] = field(default_factory=dict)
    """The last measured use of each volume, by volume id. Unmeasured volumes are absent."""
    sizes: Mapping[str, SizeRequest] = field(default_factory=dict)
    """The sizes that were set for volumes by a command or a growth rule, beyond svc.yml."""
    proposed_growth: Sequence[ProposedGrowth] = ()
    """The volumes that grow as soon as an operator agrees."""
    replicas: Replicas = field(default_factory=Replicas)
    """The replicated volumes, which are images in Ceph, and the state of their storage."""
    duplicates: Mapping[str, Duplicate] = field(default_factory=dict)
    """The reservations that a second host offers besides the recorded one, as after a machine was
    cloned. The key is the id of the duplicate."""
    given_up_ids: Collection[str] = ()
    """The ids of the tasks and reservations that were given up on purpose, and may still exist."""

    # -- moves, which copy an instance's data to another agent and start the instance there -----

    moves: Mapping[str, Move] = field(default_factory=dict)
    """The last move of each instance, by instance."""
    move_waits: Mapping[str, MoveWait] = field(default_factory=dict)
    """What each waiting move waits for, by instance."""
    forbidden_moves: Collection[str] = ()
    """The instances whose last move names a host that the operator's policy forbids."""
    doubted_moves: Collection[str] = ()
    """The instances whose move may have got further than the records say, so that they may already
    write on the new agent. That can happen if ZooKeeper was restored from an older copy."""
    evacuations: Mapping[str, Evacuation] = field(default_factory=dict)
    """The hosts from which an operator moves all instances away, by hostname."""

    # -- backups --------------------------------------------------------------------------------

    backup_records: Mapping[str, BackupRecord] = field(default_factory=dict)
    """When each backup of svc.yml was last made and tested, by the name of its plan."""
    backup_runs: Mapping[str, BackupRunLog] = field(default_factory=dict)
    """The last runs of each plan that makes or tests backups, by plan name."""
    results: AllResults = field(default_factory=dict)
    """The results of each instance in those runs, by (plan name, instance)."""
    backup_findings: Sequence[BackupFinding] = ()
    """The problems of backups and their repositories, and remarks on them."""
    repositories_checked_at: float | None = None
    """When the scheduler last checked the backup repositories. 0 if it has not checked them yet,
    and None if it has no repository."""
    restore_results: Mapping[str, RestoreResult] = field(default_factory=dict)
    """How the last restore of each instance has ended, by instance."""
    task_progress: Mapping[str, ProgressReport] = field(default_factory=dict)
    """The latest progress of each task that backs up, restores or copies data, by task id."""

    # -- secrets and policies -------------------------------------------------------------------

    shortage: Shortage = field(default_factory=Shortage)
    """The secrets, keys and certificates that the scheduler cannot deliver to tasks."""
    shortage_changed_at: float = 0.0
    """When `shortage` last changed. 0 if this core has not received a change."""
    signer: Signer | None = None
    """The certificate authority that signs the tasks' TLS certificates, if any are needed."""
    admission_policy: Policy = DEFAULT_POLICY
    """What a definition may do, such as which shell commands may run on the scheduler's machine."""
    policy_in_force: PolicyInForce = WITHOUT_POLICY
    """The operator's rules from the file of `--policy`, and any problem with that file."""
    policy_changed_at: float = 0.0
    """When this scheduler last saw the rules of that file change."""

    # -- adoption, which takes over the instances of dcos-commons or Marathon in place ----------

    adoption: Adoption | None = None
    """The record of the adoption. None if there is no adoption."""
    adoption_twins: Sequence[Twin] = ()
    """The adopted instances that the old scheduler has created again, so that they exist twice."""
    adoption_wait_reason: str = ""
    """Why the adoption does not continue. "" if it does not wait."""
    adoption_lost_volumes: Mapping[str, str] = field(default_factory=dict)
    """For each instance whose agent lacks one of its volumes: which volume, and what to do."""
    adoption_unanswered: frozenset[str] = frozenset()
    """The instances whose agent gave no usable response when the adoption last asked it."""

    # -- drills, which cause a failure on purpose -----------------------------------------------

    drill_runs: Sequence[DrillRun] = ()
    """The stored runs of drills, the oldest first. Only the last run can be in progress."""
    drill_site: DrillSite = DEFAULT_DRILL_SITE
    """What the scheduler's process offers for drills, such as a standby scheduler."""
    drill_wait_reason: str = ""
    """Why a scheduled drill that is due does not begin. "" if no drill waits."""

    @property
    def cordons(self) -> Mapping[str, Cordon]:
        """The hosts that an operator has closed for maintenance, by hostname."""
        return self.maintenance.cordons

    @property
    def running_drill(self) -> DrillRun | None:
        """The drill that is in progress, or None."""
        if self.drill_runs and self.drill_runs[-1].is_running:
            return self.drill_runs[-1]
        return None

    @property
    def guardrails(self) -> Guardrails:
        """The rules of the operator's policy that apply to this service."""
        return Guardrails.of(self.service, self.policy_in_force.site)

    @property
    def domains(self) -> Domains:
        """The DNS domains of the tasks."""
        return self.launch_settings.domains

    @property
    def unreliable_backups(self) -> dict[BackupSubject, str]:
        """The backups that an operator should not rely on, each with the reason."""
        return {
            finding.subject: finding.text
            for finding in self.backup_findings
            if finding.kind in _UNRELIABLE_BACKUP_KINDS
        }

    @property
    def volume_use_history(self) -> dict[str, tuple[tuple[int, float], ...]]:
        """The (time, used MB) samples of the last hours, by volume id.

        This is costly: each access unpacks the samples of all volumes.
        """
        return {
            volume_id: tuple(volume.history.used_mb_over_time())
            for volume_id, volume in self.evidence.volumes.items()
        }

    def why_key_missing(self, volume_id: str, encryption: Encryption) -> str | None:
        """Return why the key of an encrypted volume is missing, or None if it is not missing.

        Before its first step a scheduler has not searched for any key, so no key counts as missing.
        The search is over once `shortage` has changed, or the view is later than that first step.
        """
        has_searched_for_keys = self.shortage_changed_at or self.taken_at > self.core_started_at
        if not has_searched_for_keys:
            return None
        return self.shortage.keys.why_missing(volume_id, encryption) or None

    def commands_awaiting_permission(self) -> list[str]:
        """Return a message for each shell command of svc.yml that the scheduler may not run yet."""
        if self.uninstalling is not None:
            return []
        return self.admission_policy.waiting(self.service)

    def stalled_instances(self) -> dict[str, float]:
        """Return the instances that have tried to start for too long, with the seconds so far.

        Paused instances are left out, and so are instances that the target does not have any more.
        """
        count_by_type = {spec.type: spec.count for spec in self.service.pods}
        seconds_by_instance = {}
        for name, since in self.starting_since.items():
            seconds = self.taken_at - since
            if seconds < STALLED_SECONDS or name in self.paused:
                continue
            pod_type, index = type_and_index(name)
            if index < count_by_type.get(pod_type, 0):
                seconds_by_instance[name] = seconds
        return seconds_by_instance

    def spec_at_launch(self, pod: Pod, task: Task) -> PodSpec:
        """Return the pod's specification from the definition that the task was launched with."""
        return self.configs.get(task.config_id, self.service).pod(pod.type)
