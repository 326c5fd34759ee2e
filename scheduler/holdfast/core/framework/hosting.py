"""Adds services to a framework, and updates their definitions, under the operator's policy.

A *definition* is one version of a service's svc.yml. A new definition arrives in one of two ways:
with an operator's command (`DefineService`), or with the start of another scheduler of a single
service (`SchedulerStarted`). `FrameworkScheduler` queues these requests here, and has them carried
out in each step.

Each service has its own *ledger* (its records) and *core* (which makes its decisions), and knows
nothing of the other services. So this module makes the checks that involve several services. It
also applies the *site policy*: the file of `--policy`, which gives each service a *data class*, and
limits where the data of each class may go.
"""

from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.restore import begin_from_backups
from holdfast.core.framework.closed_hosts import copy_closed_hosts
from holdfast.core.framework.cores import CoreRunner
from holdfast.core.framework.external_volumes import sharing_warning
from holdfast.core.framework.guard import (
    exclusive_names,
    why_backups_unusable,
    why_definition_refused,
)
from holdfast.core.framework.guardrails import FrameworkPolicy, data_classes_of, why_policy_forbids
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.service import HostedService, MakeCore
from holdfast.core.framework.services import HostedServices
from holdfast.core.framework.shared_names import NameClashes
from holdfast.core.placement.owner import required_roles
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.backups_in_use import share_needed_backups
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored, open_ledger
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.updates.update import added_keys_too_new_for_master
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec


class ServiceHosting:
    """The component that admits new services and new definitions to the framework."""

    def __init__(
        self,
        stored: Stored,
        services: HostedServices,
        cores: CoreRunner,
        outbox: FrameworkOutbox,
        clashes: NameClashes,
        make_core: MakeCore,
        scheduler_policy: Policy,
    ) -> None:
        self._services = services
        self._cores = cores
        self._outbox = outbox
        self._clashes = clashes
        """The DNS and load balancer names that several services share."""
        self._make_core = make_core
        self._scheduler_policy = scheduler_policy
        """What the scheduler's options allow, such as task users. It lacks the site policy."""
        self._site_policy = FrameworkPolicy(stored)
        self.admission_policy = scheduler_policy
        """What the definition of a new service may do: the options and the site policy."""
        self.pending_requests: list[cmd.DefineService | ev.SchedulerStarted] = []
        """The new definitions that have not been accepted or refused yet, the oldest first."""
        self._data_classes_are_current = False
        """Whether each ledger has the current data classes, which the site policy assigns."""
        self._had_restores = False
        """Whether any service was restoring a backup in the previous step."""

    def set_site_policy(self, policy: PolicyInForce, may_store: bool) -> None:
        """Put the policy in force. `may_store` is False while the framework is uninstalled."""
        self._outbox.effects += self._site_policy.put_in_force(policy)
        # Warn of entries in the policy that look like a mistyped name of a service.
        self._outbox.effects += self._site_policy.near_miss_warnings(self._services, self._services)
        self.admission_policy = replace(self._scheduler_policy, site=policy.site)
        self._data_classes_are_current = False
        if may_store:
            self._outbox.writes |= self._site_policy.take_writes()

    def add_service(
        self, ledger: Ledger, hosted: Hosted | None, stored: Stored, start: SchedulerStart | None
    ) -> HostedService:
        """Create and register the service of this ledger. `stored` are the service's records.

        If an operator has added the service, `hosted` has the text of its svc.yml. For the single
        service of a framework, `start` has the svc.yml that this scheduler was started with.
        """
        ledger.policy = self._site_policy.in_force
        service = HostedService(
            ledger,
            self._make_core,
            self._cores.events_for_new_core,
            hosted=hosted,
            start=start if ledger.uninstalling is None else None,
            stored=stored,
            policy=self._scheduler_policy,
        )
        self._cores.add(service)
        return service

    def process_requests(self, ids: FrameworkIds, is_uninstalling: bool, now: float) -> None:
        """Carry out the pending requests. `is_uninstalling` refers to the framework."""
        requests = self.pending_requests
        self.pending_requests = []
        for request in requests:
            if isinstance(request, ev.SchedulerStarted):
                service = self._services.get(request.start.definition.name)
            else:
                service = self._services.get(request.spec.name)

            if service is not None:
                self._cores.process_inbox(service, now)
                if service.core.has_pending_failed_calls:
                    # An ACCEPT has failed, but may still reach the master and launch tasks. The
                    # update would replace the core that tracks this, so the request waits.
                    self.pending_requests.append(request)
                    continue

            if isinstance(request, cmd.DefineService):
                self._on_define_service(request, service, ids, is_uninstalling, now)
            elif service is not None:
                effects = service.on_standby_started(request.start, now)
                self._cores.collect_effects(service, effects)

    def _on_define_service(
        self,
        command: cmd.DefineService,
        service: HostedService | None,
        ids: FrameworkIds,
        is_uninstalling: bool,
        now: float,
    ) -> None:
        """Refuse the command, or update `service`, or add the service if `service` is None."""
        reason = self._why_refused(command, is_uninstalling, now)
        if reason is not None:
            self._outbox.refuse(command, reason)
        elif service is None:
            self._install(command, ids, now)
        elif command.sources or command.adopts:
            feature = "adopts instances" if command.adopts else "begins with a backup"
            text = f"{command.spec.name} exists already. Only a new service {feature}"
            self._outbox.refuse(command, f"{text}. Nothing was changed")
        else:
            # Warn if another service's definition names the same external volume.
            warning = sharing_warning(command.spec, self._services.ledgers)
            self._cores.collect_effects(service, service.on_update_command(command, now, warning))

    def _install(self, command: cmd.DefineService, ids: FrameworkIds, now: float) -> None:
        """Create the records of a new service, add the service, and reply to the command."""
        ledger = open_ledger({}, command.spec, ids)
        begin_from_backups(ledger, command.sources)  # the backups to restore into the new instances
        if command.adopts:  # it takes over the running instances of dcos-commons or Marathon
            ledger.put_adoption(Adoption(since=now))
        # The new service must also avoid the hosts that are in maintenance.
        maintenance_warning = copy_closed_hosts(ledger, self._services.ledgers.values())
        service = self.add_service(ledger, command.hosted, {}, None)
        volume_warning = sharing_warning(command.spec, self._services.ledgers)
        warnings = [text for text in (volume_warning, maintenance_warning) if text]
        warning = "; ".join(warnings) if warnings else None
        self._cores.collect_effects(service, service.on_added(command, now, warning))

    def _why_refused(
        self, command: cmd.DefineService, is_uninstalling: bool, now: float
    ) -> str | None:
        """Return the first reason why the framework refuses the definition, or None."""
        spec = command.spec
        ledgers = self._services.ledgers
        # Only the services that have one of its roles or names can conflict with the definition.
        candidates = self._services.using_any_name(exclusive_names(spec, required_roles(spec)))
        return (
            why_definition_refused(command.hosted.name, spec, ledgers, is_uninstalling, candidates)
            or why_policy_forbids(spec, ledgers, self.admission_policy)
            or self._why_mesos_is_too_old(spec)
            or why_backups_unusable(ledgers, command, now)
        )

    def _why_mesos_is_too_old(self, spec: ServiceSpec) -> str | None:
        """Return a refusal if the definition adds a key that needs a newer master, or else None."""
        existing_ledger = self._services.ledgers.get(spec.name)
        if problems := added_keys_too_new_for_master(
            existing_ledger, spec, self._cores.master_version
        ):
            return f"{spec.name} was refused: {'; '.join(map(str, problems))}. Nothing was changed"
        return None

    def check_changed_definitions(self) -> None:
        """Check the names of the services that were added, updated or removed since the last call.

        Log a warning for a name that clashes, or that an entry of the site policy nearly matches.
        """
        services = self._services
        if not services.redefined:
            return
        specs = {
            name: services[name].ledger.service if name in services else None
            for name in services.redefined
        }
        services.redefined.clear()
        self._data_classes_are_current = False
        self._outbox.effects += self._clashes.update(specs)
        remaining_names = (name for name, spec in specs.items() if spec is not None)
        self._outbox.effects += self._site_policy.near_miss_warnings(remaining_names, services)

    def share_facts_between_services(self) -> None:
        """Give each ledger the two facts that its service must know about the other services.

        These are which of its backups other services are restoring, and all data classes.
        """
        services = self._services
        # A service must not delete a backup that another one is restoring. Share once more after
        # the last restore has ended, so that its backups may be deleted again.
        if services.restoring or self._had_restores:
            self._had_restores = bool(services.restoring)
            share_needed_backups(services.ledgers)
        site_policy = self._site_policy.in_force.site
        if site_policy.classes and not self._data_classes_are_current:
            self._data_classes_are_current = True
            data_classes = data_classes_of(services.ledgers, site_policy)
            for ledger in services.ledgers.values():
                ledger.data_classes = data_classes
