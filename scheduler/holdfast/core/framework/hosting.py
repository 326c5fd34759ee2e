"""Adds services to a framework and gives them other definitions, under the operator's policy."""

from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.backups.restore import begin_from
from holdfast.core.framework.closed_hosts import close_as_others
from holdfast.core.framework.cores import Cores
from holdfast.core.framework.external_volumes import sharing_warning
from holdfast.core.framework.guard import (
    cannot_be_hosted,
    claims_of,
    source_is_going,
)
from holdfast.core.framework.guardrails import FrameworkPolicy, classes_in, not_admitted
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.service import HostedService, MakeCore
from holdfast.core.framework.services import Services
from holdfast.core.framework.shared_names import StoredClashes
from holdfast.core.placement.owner import roles
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.backups_in_use import tell_of_copies
from holdfast.core.records.framework_ids import (
    FrameworkIds,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored, open_ledger
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.updates.update import new_keys_too_new
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec


class Hosting:
    def __init__(
        self,
        stored: Stored,
        services: Services,
        cores: Cores,
        out: FrameworkOutbox,
        clashes: StoredClashes,
        new_core: MakeCore,
        policy: Policy,
    ) -> None:
        self._services, self._cores, self._out = services, cores, out
        self._clashes, self._new_core = clashes, new_core
        self._given_policy, self._policy = policy, FrameworkPolicy(stored)
        self.admission = policy
        """What the definition of a new service may do."""
        self.orders: list[od.DefineService | ev.SchedulerStarted] = []
        self._knows_classes = self._copies = False

    def take_policy(self, policy: PolicyInForce, stores: bool) -> None:
        self._out.effects += self._policy.take(policy)
        self._out.effects += self._policy.warnings(self._services, self._services)
        self.admission = replace(self._given_policy, site=policy.site)
        self._knows_classes = False
        if stores:
            self._out.writes |= self._policy.writes()

    def add(
        self, ledger: Ledger, hosted: Hosted | None, stored: Stored, start: SchedulerStart | None
    ) -> HostedService:
        ledger.policy = self._policy.in_force
        service = HostedService(
            ledger,
            self._new_core,
            self._cores.known,
            hosted=hosted,
            start=start if ledger.uninstalling is None else None,
            stored=stored,
            policy=self._given_policy,
        )
        self._cores.add(service)
        return service

    def define(self, ids: FrameworkIds, ending: bool, now: float) -> None:
        """Add services, and give others another definition, as the orders say."""
        orders, self.orders = self.orders, []
        for order in orders:
            definition = (
                order.start.definition if isinstance(order, ev.SchedulerStarted) else order.spec
            )
            if (service := self._services.get(definition.name)) is not None:
                self._cores.catch_up(service, now)
            if service is not None and service.core.withdrawing:
                # What was sent for the former definition, and may still arrive, is settled first.
                self.orders.append(order)
            elif isinstance(order, ev.SchedulerStarted):
                if service is not None:
                    self._cores.carry_out(service, service.started(order.start, now))
            elif (refused := self._cannot_be_hosted(order, ending, now)) is not None:
                self._out.refuse(order, refused)
            elif service is not None and (order.sources or order.adopts):
                what = "adopts instances" if order.adopts else "begins with a backup"
                text = f"{definition.name} exists already. Only a new service {what}"
                self._out.refuse(order, f"{text}. Nothing was changed")
            elif service is not None:
                warning = sharing_warning(definition, self._services.ledgers)
                self._cores.carry_out(service, service.define(order, now, warning))
            else:
                ledger = open_ledger({}, order.spec, ids)
                begin_from(ledger, order.sources)
                if order.adopts:
                    ledger.put_adoption(Adoption(since=now))
                closed = close_as_others(ledger, self._services.ledgers.values())
                service = self.add(ledger, order.hosted, {}, None)
                shared = sharing_warning(definition, self._services.ledgers)
                warning = "; ".join(filter(None, (shared, closed))) or None
                self._cores.carry_out(service, service.added(order, now, warning))

    def _cannot_be_hosted(self, order: od.DefineService, ending: bool, now: float) -> str | None:
        ledgers = self._services.ledgers
        rivals = self._services.rivals_of(claims_of(order.spec, roles(order.spec)))
        refused = cannot_be_hosted(order.hosted.name, order.spec, ledgers, ending, rivals)
        refused = refused or not_admitted(order.spec, ledgers, self.admission)
        refused = refused or self._why_mesos_is_too_old(order.spec)
        return refused or source_is_going(ledgers, order, now)

    def _why_mesos_is_too_old(self, spec: ServiceSpec) -> str | None:
        known = self._services.ledgers.get(spec.name)
        if problems := new_keys_too_new(known, spec, self._cores.master_version):
            return f"{spec.name} was refused: {'; '.join(map(str, problems))}. Nothing was changed"
        return None

    def note_definitions(self) -> None:
        """Take in the services that came, went or changed. Warn about their names."""
        services = self._services
        if not services.redefined:
            return
        specs = {
            n: services[n].ledger.service if n in services else None for n in services.redefined
        }
        services.redefined.clear()
        self._knows_classes = False
        self._out.effects += self._clashes.take(specs)
        self._out.effects += self._policy.warnings(filter(specs.get, specs), services)

    def tell_of_each_other(self) -> None:
        """Let each service know which of its backups others restore, and the classes of all."""
        services, site = self._services, self._policy.in_force.site
        if services.copying or self._copies:
            self._copies = bool(services.copying)
            tell_of_copies(services.ledgers)
        if site.classes and not self._knows_classes:
            self._knows_classes, classes = True, classes_in(services.ledgers, site)
            for ledger in services.ledgers.values():
                ledger.classes = classes
