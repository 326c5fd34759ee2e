"""Builds the parts of a service's core, and connects them."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from holdfast.core.adoption.runner import AdoptionRunner
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.repositories import RepositoryTroubles
from holdfast.core.backups.restore_order import RestoreOrders
from holdfast.core.backups.schedule import BackupSchedule
from holdfast.core.certificate_renewal import CertificateRenewal
from holdfast.core.commands.duplicates import DuplicateCommands
from holdfast.core.commands.for_drills import ForDrills
from holdfast.core.commands.handler import CommandHandler
from holdfast.core.disruption.disruption_check import DisruptionChecks
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.inverse_offers import InverseOffers
from holdfast.core.disruption.leaders.known import KnownRoles
from holdfast.core.disruption.leaders.switchovers import Switchovers, Watch
from holdfast.core.disruption.overdue import OverdueReports
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.runner import MoveRunner
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.evaluator import OfferEvaluator
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.held import HeldOffers
from holdfast.core.offers.quotas import Quotas
from holdfast.core.offers.relabelling import Relabelling
from holdfast.core.offers.revive import Demand
from holdfast.core.offers.unmounts import Unmounts
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.claims import recovery_pause
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.explain import Waits
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.countdown import Countdown
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.settings import CoreSettings
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import Echo
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.news import News
from holdfast.core.tasks.progress import Reports
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.tasks.tracker import TaskTracker
from holdfast.core.triggers.runner import TriggerRunner
from holdfast.core.uninstall import Uninstall
from holdfast.core.view import View
from holdfast.core.volumes.from_agent import FromAgent
from holdfast.core.volumes.from_storage import FromStorage
from holdfast.core.volumes.rule import GrowthRules


@dataclass(slots=True)
class Session:
    """What a core knows of its connection to Mesos. Times are seconds since the epoch.

    `begun` is its first step, and `short_since` the last change of what the scheduler lacks.
    """

    connected: bool = False
    reconciling: bool = False
    home_region: str | None = None
    subscribed_at: float | None = None
    begun: float = 0.0
    link_changed: float = 0.0
    short_since: float = 0.0


class Memory:
    """All that a core hands to the core of the next definition, beside the ledger."""

    def __init__(self, ledger: Ledger, conduct: CoreSettings, echo: Echo) -> None:
        reconciler = Reconciler(conduct.reconciliation)
        self.news = News(reconciler, ledger.observed.unrecorded, echo, ledger.service.name)
        self.overdue = OverdueReports(ledger)
        self.switchovers: dict[str, Watch] = {}
        self.view: View | None = None

    def hand_over(self) -> View | None:
        """A new core begins. Return the last view of the former one."""
        self.news.begin_anew()
        self.overdue.follow()
        view, self.view = self.view, None
        return view


class Parts:
    """All that decides for one ledger. `Core` calls them in order."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        errors: Sequence[str],
        conduct: CoreSettings,
        memory: Memory,
    ) -> None:
        self.ledger = ledger
        self.out = Outbox()
        self.settings = settings
        self.errors = tuple(errors)
        self.offers = HeldOffers(ledger)
        self.news, self.reconciler = memory.news, memory.news.reconciler
        self.failed_calls = FailedCalls()
        self.reports = Reports(ledger)
        self.demand = Demand(self.out, conduct.suppress)
        self.has_repositories = bool(conduct.repositories)
        self.waits = Waits(ledger, self.demand)
        self.readiness = Readiness(ledger)
        checks = DisruptionChecks(ledger, self.out, settings.domains, new_id)
        self.backup_checks = BackupChecks(ledger, self.out, new_id)
        self.inspections = Inspections(ledger, self.out)
        self.headroom = Headroom(ledger, settings.executor, self.inspections)
        paused = partial(recovery_pause, ledger)
        self.gate = Gate(
            ledger,
            checks,
            self.headroom.refusal,
            paused,
            self.backup_checks.refusal,
            Switchovers(ledger, self.out, KnownRoles(ledger), new_id, memory.switchovers),
            self.news,
            memory.overdue,
            self.headroom.why_unsupported,
        )
        if settings.runtimes is not None:
            self.gate.shortage = Shortage(runtimes=frozenset(settings.runtimes.digests))
        self.stopper = TaskStopper(ledger, self.out, new_id, self.gate)
        self.tasks = TaskTracker(
            ledger,
            self.out,
            self.reconciler,
            self.readiness,
            self.failed_calls,
            conduct.backoff,
        )
        self.unreachable = UnreachableAgents(ledger, self.reconciler, self.out)
        self.unmounts = Unmounts(ledger)
        self.storage = StorageRunner(ledger, self.out, new_id, conduct.storages or {})
        self.coordinator = PlanCoordinator(
            ledger,
            self.headroom,
            self.gate,
            self.stopper,
            self.unreachable,
            self.readiness,
            self.storage,
        )
        self.inverse_offers = InverseOffers(ledger, self.out, self.gate)
        self.relabelling = Relabelling(ledger, self.out, self.offers, new_id)
        self.quotas = Quotas(self.out)
        self.evaluator = OfferEvaluator(ledger, settings, new_id, self.inspections, self.headroom)
        self.duplicates = self.evaluator.duplicates
        self.recovery = RecoveryPolicy(
            ledger, self.out, self.gate, self.unreachable, self.duplicates, new_id
        )
        self.countdown = Countdown(ledger, self.recovery, self.inspections)
        self.move_offers = MoveOffers(ledger, self.out, settings, new_id, self.inspections)
        self.moves = MoveRunner(
            ledger,
            self.out,
            new_id,
            gate=self.gate,
            stopper=self.stopper,
            tasks=self.tasks,
            reports=self.reports,
            unreachable=self.unreachable,
            offers=self.move_offers,
            sweep=self.demand.sweep,
        )
        self.uninstall = Uninstall(ledger)
        self.restores = FromAgent(
            ledger, settings.executor, new_id, self.offers.values, self.demand.sweep
        )
        self.renewal = CertificateRenewal(ledger, self.out, self.gate, conduct.renew_before)
        self.growth = GrowthRules(ledger, self.out, self.gate.down, self.coordinator.update_waits)
        self.adopter = AdoptionRunner(
            ledger, self.out, self.gate, self.stopper, self.headroom, new_id, self.demand.sweep
        )
        self.commands = CommandHandler(
            ledger,
            self.coordinator,
            self.recovery,
            self.gate,
            self.evaluator.unexpected,
            self.uninstall,
            (FromStorage(ledger, self.storage, new_id), self.restores),
            RestoreOrders(ledger, settings.executor, self.backup_checks),
            self.unreachable,
            new_id,
            self.tasks.kill,
            self.demand.sweep,
            self.growth,
            self.adopter,
            DuplicateCommands(
                ledger, self.duplicates, self.offers, self.unreachable, self.out, self.demand.sweep
            ),
            self.errors,
        )
        self.schedule = BackupSchedule(
            ledger, self.backup_checks, self.commands.carry_out, conduct.repositories
        )
        self.drills = ForDrills(ledger, self.out, self.gate, self.commands.carry_out)
        self.triggers = TriggerRunner(ledger, self.out, self.gate, self.coordinator.is_complete)
        self.repositories = RepositoryTroubles()
