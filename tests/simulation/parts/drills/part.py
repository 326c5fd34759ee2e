"""Services have drills and a store that they probe, and schedulers notify a pager."""

from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.records.drill_site import DrillSite
from holdfast.core.records.drills import open_failures
from holdfast.core.roles.election import RoleAnswer
from holdfast.core.roles.leaders import listening_tasks
from holdfast.drills.playground import FAULTS
from holdfast.notify.message import Status
from holdfast.notify.notifier import Notifier
from holdfast.notify.routes import Route, Routes, Target
from holdfast_executor.contract.drill import decode_report
from tests.simulation.part import Part
from tests.simulation.parts.drills.faults import HARMLESS, OWN, PHASES
from tests.simulation.parts.drills.services import Shape
from tests.simulation.parts.drills.site import Site
from tests.simulation.parts.drills.store import Store
from tests.simulation.parts.leaders import removed_leader
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.scheduler import Crash, Scheduler, TracedFramework

ROUTES = Routes((Route("pager", Target.WEBHOOK, "http://pager.example"),), after=60)
ASK_SECONDS = 2.0


class WatchedFramework(TracedFramework):
    def step(self, events, now):
        events = list(events)
        effects = super().step(events, now)
        self.world.drills.site.judge.decided(self, events, effects)
        return effects


class DrillScheduler(Scheduler):
    """Has the real notifier, asks for roles, and runs on a `machine` that has keepers."""

    def __init__(self, world, name, start) -> None:
        site = self._site = world.drills.site
        self.machine, self._behind = site.machine, site.behind
        self._routes = ROUTES if site.has_route else Routes(())
        self._waiting, self._is_sending = (), False
        self._told_of = None
        super().__init__(world, name, start)
        for view in self.engine.view.services.values():
            if view.running_drill is not None:
                site.keepers.follow(self, view.running_drill.id)
        self._look_around()

    def _follower(self) -> Notifier:
        stored = self.store.load()
        self._notifier = Notifier(self._routes, stored, self._new_id, self._send, post=self.post)
        return self._notifier

    def _time(self) -> float:
        return super()._time() - self._behind

    @property
    def clock_is_right(self) -> bool:
        return super().clock_is_right and not self._behind

    def _tell_of_site(self) -> None:
        told = frozenset(filter(self._routes.tells_failures, self.engine.view.services))
        if told != self._told_of:
            self._told_of = told
            self.post(ev.DrillSiteChanged(DrillSite(dict.fromkeys(FAULTS, ""), True, told)))

    def _look_around(self) -> None:
        if not self.alive:
            return
        self._clock.after(ASK_SECONDS, self._look_around)
        self._tell_of_site()
        for service in self._site.world.services:
            view = self.engine.view.services.get(service.spec.name)
            for spec in view.service.endpoints if view and not service.leaders else ():
                for name, task in listening_tasks(view.service, view.pods, spec).items():
                    answer = RoleAnswer(
                        name, task.id, service.drills.store.says(task.id), task.running
                    )
                    self.post(ev.RoleAnswered(service.spec.name, spec.name, answer))

    def _send(self, waiting) -> None:
        self._waiting = waiting
        if waiting and not self._is_sending:
            self._is_sending = True
            self._clock.after(self._site.clock.between(0.05, 2.0), self._arrives)

    def _arrives(self) -> None:
        self._is_sending = False
        if not self.alive or not self._waiting:
            return
        message, *rest = self._waiting
        if self._clock.now < self._site.deaf_until:
            self._send(self._waiting)
            return
        self._log(f"the pager gets: {message.title}")
        if message.status is Status.FIRING and message.title.startswith("[DRILL]"):
            self._site.judge.told.add(message.drill)
        self._notifier.sent(message.id)
        self._send(rest)

    def hear(self, stream, kind, body) -> None:
        if kind != "MESSAGE":
            super().hear(stream, kind, body)
        elif self.alive and stream is self._stream:
            self.post(ev.DrillReported(body[0], decode_report(body[1])))

    def _ask(self, question) -> None:
        if isinstance(question, ef.DrillEffect):
            self._site.judge.ordered(question.id, is_fault=True)
            if isinstance(question, ef.EndScheduler):
                raise Crash
            self._site.keepers.ask(self, question)
        else:
            super()._ask(question)


class Drills(Part):
    """The drills of one service. `shape` is what it was installed with. All services of a framework
    share one `site`."""

    name = "drills"
    faults, moments = OWN, PHASES
    scheduler_layer, framework_layer = DrillScheduler, WatchedFramework
    is_punctual = True

    def __init__(self, shape: Shape) -> None:
        self.shape = shape

    def begin(self) -> None:
        site = Site(self.world)
        self.world.master.tell_executor = site.tell
        for each in (each for each in self.world.services if each.drills):
            each.drills.site, each.drills.store = site, Store(each, site.is_frozen)

    def happens(self, kind: str, pick: int) -> None:
        if kind not in (*HARMLESS, "backup_now"):
            self.site.judge.disturb()

    def stored(self, writes, before) -> None:
        self.site.judge.stored(self.world, writes, before)

    def change(self, **changes) -> None:
        """An update of the section `drills` alone."""
        world, shape = self.world, replace(self.shape, **changes)
        if isinstance(world, DrilledTenant):
            world.installed = self.shape = shape
            world.update(0)
        elif (drills := shape.spec().drills) != world.target.drills:
            world.define(replace(world.target, drills=drills))

    def wind_down(self) -> None:
        """A drill that nothing has disturbed ends first: healing would end its fault."""
        judge = self.site.judge
        self.clock.run_until(self.clock.now + 900.0 * judge.is_calm_drill(), judge.none_runs)
        judge.disturb()

    def heal(self) -> None:
        self.site.bad_until = self.site.deaf_until = 0.0
        self.site.mute.clear()
        self.site.unheard = None
        self.site.keepers.failing = {"cmd": 0, "undo": 0}

    def missing(self) -> list[str]:
        view = self.world.newest.view
        found = (
            [f"the drill {view.running_drill.name} is {view.running_drill.phase}"]
            if view.running_drill
            else []
        )
        found += [f"{run.name} has failed" for run in open_failures(view.drill_runs)]
        found += ["drills are scheduled"] if self._is_scheduled() else []
        return found if self.world.leaders else found + removed_leader.missing(self.world)

    def _is_scheduled(self) -> bool:
        return (
            self.world.target.drills is not None and self.world.target.drills.schedule is not None
        )

    def let_go(self) -> None:
        """Whoever has started a watch or the schedule ends it."""
        view = self.world.newest.view
        if (
            view.running_drill is not None
            and view.running_drill.name == "watch"
            and view.running_drill.phase == "fault"
        ):
            self.world.order(od.CommandVerb.DRILL_STOP, "")
        if self._is_scheduled() and self.world.newest.alive:
            self.change(hours="")


class DrilledTenant(Tenant):
    def __init__(self, world, shape: Shape) -> None:
        self.installed = shape
        super().__init__(world, shape.name, [Drills(shape)])

    def _version(self, version: int, pick: int):
        return replace(self.installed, version=version).hosted()
