"""Another service in the framework. It is ordered about, and judged, as if it were alone."""

from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.ledger import Ledger
from holdfast.core.view import View
from holdfast.service.encode import config_id
from holdfast.service.hosted import Hosted
from holdfast.service.instance_names import service_key
from tests.simulation import resources
from tests.simulation.part import Part
from tests.simulation.parts.many.services import (
    hosted,
    prefix,
)
from tests.simulation.scheduler import PRINCIPAL, Records, Scheduler
from tests.simulation.uninstall import forget_the_lost
from tests.simulation.world import World


class Share:
    """What one service sees of the scheduler of all: `alive` once it is hosted there."""

    def __init__(self, scheduler: Scheduler, name: str) -> None:
        self._scheduler = scheduler
        self._name = name

    @property
    def alive(self) -> bool:
        return self._scheduler.alive and self._name in self._scheduler.engine.view.services

    @property
    def view(self) -> View:
        return self._scheduler.engine.view.services[self._name]

    @property
    def ledger(self) -> Ledger:
        return self._scheduler.framework._services[self._name].ledger

    def post(self, event: ev.Event) -> None:
        self._scheduler.post(event)

    def order(self, order: od.Command | od.DefineService) -> Future[ef.Reply]:
        if isinstance(order, od.Command):
            order = replace(order, id=f"{self._name} {order.id}", service=self._name)
        return self._scheduler.order(order)


class Tenant(World):
    """One of the services, with whatever operators have in mind for it."""

    def __init__(self, world: World, name: str, parts: Sequence[Part] = ()) -> None:
        self.name, self.landlord = name, world
        self.clock, self.trace, self.coordinator = world.clock, world.trace, world.coordinator
        self.master, self.agents, self.schedulers = world.master, world.agents, world.schedulers
        self.seen, self.worn, self.reports = world.seen, world.worn, world.reports
        self.records = world.records.of_tenants[service_key(name)] = Records()
        self._hosted = self._version(0, 0)
        self._earlier: list[Hosted] = []
        self._answered: list[Future[ef.Reply]] = []
        self._was_quarantined: set[str] = set()
        self._forgotten: set[str] = set()
        self._begin(self._hosted.spec(PRINCIPAL), parts)
        self._show_the_cluster()
        self.records.watch = self._show_the_records
        self.judge.violations = world.judge.violations
        self.judge.plans.gone = world.judge.plans.gone

    @property
    def healed_at(self) -> float | None:
        return self.landlord.healed_at

    @property
    def newest(self) -> Any:
        return Share(self._scheduler, self.name)

    @property
    def _scheduler(self) -> Scheduler:
        return self.schedulers[-1]

    def _version(self, version: int, pick: int) -> Hosted:
        return hosted(self.name, version, pick)

    def _is_ours(self, id_: str) -> bool:
        return id_.startswith(f"{prefix(self.name)}__")

    def order(self, verb: od.CommandVerb, target: str, *parts: Any, **fields: Any) -> Any:
        """The machines, and so their clones, belong to the landlord."""
        answer = super().order(verb, target, *parts, **fields)
        if self.landlord.clones and answer is not None:
            self.landlord.clones.note_order(self.newest.view, verb, target, answer)
        return answer

    def host(self) -> None:
        """The operator adds the service, or changes it, whatever came of that before."""
        if self._scheduler.alive and not self.uninstalling:
            self._orders += 1
            self.log(f"operator: host {self.name} as version {self._updates}")
            order = od.DefineService(f"{self.name} host-{self._orders}", self._hosted, self.target)
            self._answered.append(self._scheduler.order(order))

    def update(self, pick: int) -> None:
        self._updates += 1
        self._change_to(self._version(self._updates, pick))

    def roll_back(self, command: od.DefineService) -> Future[ef.Reply]:
        self._change_to(next(e for e in self._earlier if e.spec(PRINCIPAL) == command.spec))
        return self._answered[-1]

    def _change_to(self, version: Hosted) -> None:
        self._earlier.append(self._hosted)
        self._hosted = version
        self.target = self._hosted.spec(PRINCIPAL)
        self.judge.target(self.target)
        self.host()

    _next_giving_up = 0.0

    def fix_the_version(self) -> bool:
        """None of its versions crashes."""
        return False

    update_badly = update
    """What is hosted has one version after the other."""

    def uninstall(self, by_order: bool) -> None:
        if self.newest.alive:
            if not self.uninstalling:
                self.uninstalled_at = self.clock.now
            self.judge.uninstalling = self.uninstalling = True
            self.order(od.CommandVerb.UNINSTALL, self.name)

    @property
    def _was_hosted(self) -> bool:
        """Whether that was confirmed to the operator."""
        return any(
            answer.done() and answer.result().outcome is CommandOutcome.DONE
            for answer in self._answered
        )

    def _look_for_promises(self) -> None:
        if self.uninstalling:
            return
        if self.name in self._scheduler.framework._services:
            super()._look_for_promises()
        elif self._was_hosted:
            self.judge.violate("I9", f"{self.name} was hosted, and that is forgotten")

    def missing(self) -> list[str]:
        """What keeps it from being as it was asked for, or from being gone."""
        if self.uninstalling:
            return [f"{self.name} is not uninstalled"] if self.newest.alive else []
        if not self.newest.alive:
            return [f"{self.name} is not hosted"]
        if self.newest.view.target_id != config_id(self.target):
            return [f"{self.name} is another version"]
        return [f"{self.name}: {text}" for text in self._missing()]

    def help(self) -> None:
        """Whatever an operator does who wants it to be as it was asked for."""
        if self.uninstalling:
            if self.newest.alive and self.newest.view.uninstalling is None:
                self.uninstall(by_order=True)
            elif self.newest.alive and self._is_patience_over():
                forget_the_lost(self)
        elif not self.newest.alive or self.newest.view.target_id != config_id(self.target):
            self.host()
        else:
            super().help()

    def _is_patience_over(self) -> bool:
        """Every 400 s, the operator gives up the machines that an uninstall waits for in vain."""
        if self.clock.now < max(self._next_giving_up, self.healed_at + 240.0):
            return False
        self._next_giving_up = self.clock.now + 400.0
        return True

    def note_what_stays(self) -> None:
        """What is quarantined, and the hosts an operator gave up, may have something in the end."""
        if self.uninstalling and self.newest.alive:
            view = self.newest.view
            self._was_quarantined |= view.quarantined.keys()
            if view.uninstalling is not None:
                self._was_quarantined |= {item.id for item in view.uninstalling.left}
                self._forgotten |= {lost.hostname for lost in view.uninstalling.forgotten}

    def look_at_the_end(self) -> None:
        """Judge what is left once all is whole, silent, and started anew."""
        if not self.uninstalling:
            self._look_at_the_end()
            self._close_the_books()
            return
        for agent in self.agents:
            away = agent.was_away_since(self.uninstalled_at)
            unknown = away or agent.removed or agent.hostname in self._forgotten
            for kind in agent.total if not unknown else ():
                id_ = resources.labels(kind).get("resource_id", "")
                listed = resources.persistence_id(kind) or f"{id_}/{kind[0]}@{agent.id}"
                is_duplicate = id_ in getattr(agent, "cloned_resources", ())  # it needs an order
                is_kept = is_duplicate or listed in self._was_quarantined
                if resources.role(kind) == self.spec.role and not is_kept:
                    self.judge.violate("UNINSTALL", f"{listed} is left on {agent.hostname}")
