"""Builds the components of a service's core, and connects them.

`Core` in `core.py` creates one `CoreParts` for each definition (version of svc.yml) of a service,
and calls the components in each step. This module decides nothing itself.

Nearly all components share two objects. The *ledger* has the service's records in memory, and knows
which of them must be written to ZooKeeper. The *outbox* collects the calls and log lines of a step.
An *instance* is one pod, such as `db-0`. The docstring of each attribute says what that component
does, and the component's own module has the details.

Two small classes have the rest of a core's state: `MesosSession` is its connection to Mesos, and
`CoreMemory` is what the next core inherits after an update.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from holdfast.core.adoption.runner import AdoptionRunner
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.repositories import RepositoryProblems
from holdfast.core.backups.restore_checks import RestoreChecker
from holdfast.core.backups.schedule import BackupSchedule
from holdfast.core.certificate_renewal import CertificateRenewal
from holdfast.core.commands.drill_access import DrillAccess
from holdfast.core.commands.duplicates import DuplicateCommands
from holdfast.core.commands.handler import CommandHandler
from holdfast.core.disruption.disruption_check import DisruptionChecks
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.inverse_offers import InverseOffers
from holdfast.core.disruption.leaders.current_roles import CurrentRoles
from holdfast.core.disruption.leaders.switchovers import SwitchoverProgress, Switchovers
from holdfast.core.disruption.overdue import OverdueReports
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.runner import MoveRunner
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.evaluator import OfferEvaluator
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.held_offers import HeldOffers
from holdfast.core.offers.quotas import QuotaPoller
from holdfast.core.offers.relabelling import Relabelling
from holdfast.core.offers.revive import OfferDemand
from holdfast.core.offers.unmounts import UnmountTracker
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.explain import WaitingInstances
from holdfast.core.plans.jobs import why_recovery_waits
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.failover_countdown import FailoverCountdown
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.settings import CoreSettings
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import Echo
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.freshness import StatusFreshness
from holdfast.core.tasks.progress import ProgressReports
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.tasks.tracker import TaskTracker
from holdfast.core.triggers.runner import TriggerRunner
from holdfast.core.uninstall import Uninstall
from holdfast.core.view import View
from holdfast.core.volumes.from_agent import LocalVolumeKeeper
from holdfast.core.volumes.from_storage import ReplicatedVolumeKeeper
from holdfast.core.volumes.rule import GrowthRules


@dataclass(slots=True)
class MesosSession:
    """The state of one core's connection to Mesos. Times are seconds since the epoch."""

    connected: bool = False
    """Whether the framework is subscribed."""
    reconciling: bool = False
    """Whether the reconciliation after the last subscription is still running."""
    home_region: str | None = None
    """The region of the master's fault domain. None if the master has none, or is not known."""
    subscribed_at: float | None = None
    """When this core learned of the current subscription. None without a subscription."""
    first_step_at: float = 0.0
    """When this core made its first step. 0 before that."""
    connection_changed_at: float = 0.0
    """When a subscription last began or ended. 0 before the first subscription."""
    shortage_changed_at: float = 0.0
    """When this core last learned which secrets and certificates are missing. 0 if never."""


class CoreMemory:
    """The state outside the ledger that survives an update of the service's definition.

    An update replaces the core and all its other components. None of this state is stored.
    """

    def __init__(self, ledger: Ledger, core_settings: CoreSettings, echo: Echo) -> None:
        reconciler = Reconciler(core_settings.reconciliation_seconds)
        # `unrecorded` is the search for tasks that the records lack. `echo` asks the master to
        # confirm that all its status updates have arrived.
        self.freshness = StatusFreshness(
            reconciler, ledger.observed.unrecorded, echo, ledger.service.name
        )
        """Knows whether the recorded task states are current, and owns the reconciler."""
        self.overdue_reports = OverdueReports(ledger)
        """Finds the instances whose executor has missed its periodic report."""
        self.switchover_progress: dict[str, SwitchoverProgress] = {}
        """What this process has seen of each running switchover, a planned change of leader."""
        self.last_view: View | None = None
        """The last snapshot that the current core has made."""

    def hand_over(self) -> View | None:
        """Prepare this state for a new core. Return the previous core's last view, if any."""
        self.freshness.on_new_core()
        self.overdue_reports.follow_changes()
        last_view = self.last_view
        self.last_view = None
        return last_view


class CoreParts:
    """All components of one core. Each one is built after the components that it uses."""

    def __init__(
        self,
        ledger: Ledger,
        launch_settings: LaunchSettings,
        new_id: Callable[[], str],
        definition_errors: Sequence[str],
        core_settings: CoreSettings,
        memory: CoreMemory,
    ) -> None:
        self.ledger = ledger
        self.outbox = outbox = Outbox()
        self.launch_settings = launch_settings
        """What every launch needs to know about the scheduler, such as the executor's URL."""
        self.definition_errors = tuple(definition_errors)
        """Why a changed svc.yml was refused. Empty if none was refused."""
        self.has_backup_repositories = bool(core_settings.repositories)
        """Whether the scheduler is configured with any repository for backups."""

        self.offers = HeldOffers(ledger)
        """The offers that are neither accepted nor declined yet."""
        self.freshness = memory.freshness
        """Knows whether the recorded task states are current enough to stop an instance."""
        self.reconciler = memory.freshness.reconciler
        """Knows which tasks to reconcile, and when."""
        self.failed_calls = FailedCalls()
        """Declines the offers of a failed ACCEPT or DECLINE again."""
        self.progress_reports = ProgressReports(ledger)
        """Keeps the latest progress of each task that backs up, restores or copies data."""
        self.offer_demand = OfferDemand(outbox, core_settings.suppress)
        """Sends SUPPRESS and REVIVE."""
        request_all_offers = self.offer_demand.request_all_offers
        self.instance_waits = WaitingInstances(ledger, self.offer_demand)
        """Remembers why each instance waits, for `holdfast explain`."""
        self.readiness = Readiness(ledger)
        """Decides when a restarted task has been ready for long enough to count as available."""

        # The gate, and its inputs. A *disruption check* is a command or URL in svc.yml that says
        # whether tasks may stop now.
        disruption_checks = DisruptionChecks(ledger, outbox, launch_settings.domains, new_id)
        self.backup_checks = BackupChecks(ledger, outbox, new_id)
        """Checks on an agent whether a backup or restore would work, before anything stops."""
        self.agent_inspections = AgentInspections(ledger, outbox)
        """Asks agents which features they support, and remembers the responses."""
        self.headroom = Headroom(ledger, launch_settings.executor, self.agent_inspections)
        """Checks that the agent has room before an instance is stopped to get more resources."""
        why_recovery_is_paused = partial(why_recovery_waits, ledger)
        # A *switchover* hands the lead, as of a database's primary, to another instance.
        switchovers = Switchovers(
            ledger, outbox, CurrentRoles(ledger), new_id, memory.switchover_progress
        )
        self.gate = Gate(
            ledger,
            disruption_checks,
            self.headroom.reason_to_keep_running,
            why_recovery_is_paused,
            self.backup_checks.why_stop_must_wait,
            switchovers,
            self.freshness,
            memory.overdue_reports,
            self.headroom.why_unsupported,
        )
        """The one place that decides whether an instance may be stopped on purpose."""
        # The gate stops no task that could not start again. So it must know which runtimes the
        # scheduler serves to tasks for download.
        if launch_settings.runtimes is not None:
            self.gate.shortage = Shortage(runtimes=frozenset(launch_settings.runtimes.digests))
        self.stopper = TaskStopper(ledger, outbox, new_id, self.gate)
        """Stops tasks, and gives up the reservations of instances that are removed."""

        self.tasks = TaskTracker(
            ledger,
            outbox,
            self.reconciler,
            self.readiness,
            self.failed_calls,
            core_settings.backoff,
        )
        """Records status updates, and sends kills and reconciliations."""
        self.unreachable_agents = UnreachableAgents(ledger, self.reconciler, outbox)
        """Knows which agents are unreachable, and about which agents Mesos reports nothing."""
        self.unmounts = UnmountTracker(ledger)
        """Follows ended tasks until their agent has unmounted their external volumes."""
        self.storage = StorageRunner(ledger, outbox, new_id, core_settings.storages or {})
        """Creates, inspects and destroys replicated volumes, which are images in Ceph."""
        self.coordinator = PlanCoordinator(
            ledger,
            self.headroom,
            self.gate,
            self.stopper,
            self.unreachable_agents,
            self.readiness,
            self.storage,
        )
        """Derives from all plans the next action for each instance: start, stop or wait."""

        self.inverse_offers = InverseOffers(ledger, outbox, self.gate)
        """Accepts or declines the inverse offers of Mesos' maintenance schedule."""
        self.relabelling = Relabelling(ledger, outbox, self.offers, new_id)
        """Changes the id label of reservations from old releases, which dcos-commons could mistake
        for its own and destroy."""
        self.quotas = QuotaPoller(outbox)
        """Asks the master for the quotas of roles while instances wait for offers."""
        self.evaluator = OfferEvaluator(
            ledger, launch_settings, new_id, self.agent_inspections, self.headroom
        )
        """Matches offers with waiting instances, launches them, and releases unused resources."""
        self.duplicates = self.evaluator.duplicates
        """Tracks recorded reservations that another host offers, such as a cloned machine."""

        self.recovery = RecoveryPolicy(
            ledger, outbox, self.gate, self.unreachable_agents, self.duplicates, new_id
        )
        """Decides whether a failed instance waits, is replaced with empty volumes, or *fails over*:
        starts on another agent with its volumes in Ceph."""
        self.failover_countdown = FailoverCountdown(ledger, self.recovery, self.agent_inspections)
        """Collects offers shortly before a failover is due, so that its launch is immediate."""
        self.move_offers = MoveOffers(
            ledger, outbox, launch_settings, new_id, self.agent_inspections
        )
        """Uses offers for moves. A move copies an instance's data to another agent."""
        self.move_runner = MoveRunner(
            ledger,
            outbox,
            new_id,
            gate=self.gate,
            stopper=self.stopper,
            tasks=self.tasks,
            reports=self.progress_reports,
            unreachable=self.unreachable_agents,
            offers=self.move_offers,
            request_all_offers=request_all_offers,
        )
        """Takes each move through its phases."""

        self.uninstall = Uninstall(ledger)
        """Uninstalls the service, once an operator has asked for that."""
        self.retired_local_volumes = LocalVolumeKeeper(
            ledger, launch_settings.executor, new_id, self.offers.current_group, request_all_offers
        )
        """Carries out `volumes restore` on agents. That command gives an instance a *retired*
        volume back: one that it has left, as in a replacement."""
        self.certificate_renewal = CertificateRenewal(
            ledger, outbox, self.gate, core_settings.renew_before
        )
        """Restarts instances before their TLS certificates expire."""
        self.volume_growth = GrowthRules(
            ledger, outbox, self.gate.down, self.coordinator.is_update_blocked_by_others
        )
        """Grows volumes by the rules in svc.yml, or proposes that to an operator."""
        self.adoption_runner = AdoptionRunner(
            ledger, outbox, self.gate, self.stopper, self.headroom, new_id, request_all_offers
        )
        """Takes over the instances of dcos-commons or Marathon in place."""

        # Only commands use these three: `volumes restore` in Ceph, the checks before the restore of
        # a backup, and the commands on duplicated reservations.
        retired_replicated_volumes = ReplicatedVolumeKeeper(ledger, self.storage, new_id)
        restore_checks = RestoreChecker(ledger, launch_settings.executor, self.backup_checks)
        duplicate_commands = DuplicateCommands(
            ledger,
            self.duplicates,
            self.offers,
            self.unreachable_agents,
            outbox,
            request_all_offers,
        )
        self.commands = CommandHandler(
            ledger,
            coordinator=self.coordinator,
            recovery=self.recovery,
            gate=self.gate,
            unexpected_resources=self.evaluator.unexpected,
            uninstall=self.uninstall,
            retired_volume_keepers=(retired_replicated_volumes, self.retired_local_volumes),
            restore_checks=restore_checks,
            unreachable_agents=self.unreachable_agents,
            new_id=new_id,
            kill_task=self.tasks.kill,
            request_all_offers=request_all_offers,
            volume_growth=self.volume_growth,
            adoption_runner=self.adoption_runner,
            duplicate_commands=duplicate_commands,
            definition_errors=self.definition_errors,
        )
        """Carries out operators' commands, and replies to them."""
        self.backup_schedule = BackupSchedule(
            ledger, self.backup_checks, self.commands.carry_out, core_settings.repositories
        )
        """Starts backups and test restores when they are due, and records their results."""
        self.drill_access = DrillAccess(ledger, outbox, self.gate, self.commands.carry_out)
        """Lets a drill, a failure that is caused on purpose, use the gate and give commands."""
        self.trigger_runner = TriggerRunner(
            ledger, outbox, self.gate, self.coordinator.is_plan_complete
        )
        """Starts the plans that have `triggers` in svc.yml, such as a schedule."""
        self.repository_problems = RepositoryProblems()
        """Keeps the problems that the last check of the backup repositories has found."""
