"""Runs the drills of a framework, one at a time: on an operator's order, or by a schedule."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from hashlib import sha256

from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.drills import kinds, rails, schedule
from holdfast.core.drills.log import DrillLog
from holdfast.core.drills.phases import Drill
from holdfast.core.drills.prospect import Kind, prospect
from holdfast.core.drills.scene import Scene, Service
from holdfast.core.effects import Effect, Reply
from holdfast.core.errors import CommandRefused, Conflict, Outcome
from holdfast.core.records.drill_site import NO_SITE, DrillSite
from holdfast.core.records.drills import Check, DrillRun, Happening, Phase, open_failures
from holdfast.core.records.load import Stored
from holdfast.core.view import View

SCHEDULE_SECONDS = 10.0


class _Refused(Conflict):
    def __init__(self, text: str, kind: Kind) -> None:
        super().__init__(text)
        self.kind = kind


class DrillRunner:
    """Steps after the services. It keeps their runs, and adds them to their snapshots."""

    def __init__(self, services: Mapping[str, Service], new_id: Callable[[], str]) -> None:
        """`services` is kept up to date by the framework."""
        self._services, self._new_id = services, new_id
        self._logs: dict[str, DrillLog] = {}
        self._site = NO_SITE
        self._drill: Drill | None = None
        self._held: dict[str, frozenset[str]] = {}
        self._events: list[ev.DrillEvent | od.DrillCommand] = []
        self._shown: dict[str, tuple[View, View]] = {}
        self._next_look = 0.0

    def load(self, name: str, stored: Stored) -> None:
        """Take in the records of a service."""
        log = DrillLog(stored)
        if log.runs or log.has_news:
            self._logs[name] = log
        if log.runs and log.runs[-1].is_running and self._drill is None:
            scene = Scene(name, log.runs[-1], inherited=True)
            self._drill = Drill(scene, self._services[name].ledger.service.drills)

    def forget(self, name: str) -> None:
        """The service is gone."""
        self._logs.pop(name, None)
        self._shown.pop(name, None)
        if self._drill is not None and self._drill.scene.name == name:
            self._drill = None

    def refusal(self, command: od.Command) -> str | None:
        """Return why a service must stay: with its records, the last word of a fault would go."""
        log = self._logs.get(command.service)
        for run in log.runs if log and isinstance(command, od.UninstallService) else ():
            if run.awaits_undo_by_hand:
                remedy = "Undo it by hand, and type `holdfast drill dismiss`"
            elif run.is_running and run.spec.fault in kinds.BY_COMMAND and run.undone_at is None:
                remedy = "Type `holdfast drill stop`, and wait for its end"
            else:
                continue
            return f"the fault of the drill {run.name} is not undone. Nothing was changed. {remedy}"
        return None

    def take(self, event: ev.DrillEvent | od.DrillCommand) -> None:
        """Note an event for the next `step`."""
        self._events.append(event)

    @property
    def changing(self) -> Iterable[str]:
        """The services for which `shown` can change although they have not."""
        return self._logs

    @property
    def site(self) -> DrillSite:
        """What the process has for drills. `shown` adds it to each service that defines some."""
        return self._site

    def shown(self, name: str, view: View) -> View:
        """Return the snapshot of a service with its drills."""
        log = self._logs.get(name)
        if log is None and view.service.drills is None:
            return view
        runs, wait = (log.runs, log.wait) if log else ((), "")
        base, known = self._shown.get(name, (None, view))
        is_same = known.drills is runs and known.drill_site is self._site
        if base is not view or not is_same or known.drill_wait != wait:
            known = replace(view, drills=runs, drill_site=self._site, drill_wait=wait)
            self._shown[name] = view, known
        return known

    def hold(self, now: float) -> set[str]:
        """Tell each gate which instances a drill has taken. Return for whom that is news."""
        held: dict[str, frozenset[str]] = {}
        if self._drill is not None and self._drill.holds:
            scene, run = self._drill.scene, self._drill.scene.run
            if scene.name in self._held:
                return set()
            hit = rails.bystanders(self._views(now), scene.name, run.spec, run.hosts, run.zone)
            held = {name: frozenset(names) for name, names in hit.items()}
            held[scene.name] = frozenset(run.instances)
        elif self._drill is not None and self._drill.has_filled:
            held = {self._drill.scene.name: frozenset()}
        if held == self._held:
            return set()
        changed = {name for name in (*held, *self._held) if name in self._services}
        has_filled = self._drill is not None and self._drill.has_filled
        for name in changed:
            self._services[name].core.drills.hold(held.get(name, frozenset()), has_filled)
        self._held = held
        return changed

    def step(self, now: float) -> Iterator[tuple[str, list[Effect], bool]]:
        """Yield by service what is to be done, and whether its core has to take another step."""
        out: dict[str, list[Effect]] = {}
        touched: set[str] = set()
        events, self._events = self._events, []
        for event in events:
            if isinstance(event, ev.DrillSiteChanged):
                self._site = event.site
        self._prepare(now)
        for event in events:
            if not isinstance(event, od.Command):
                self._learn(event, now)
        commands = [event for event in events if isinstance(event, od.Command)]
        for command in (*commands, *self._scheduled(now)):
            if command.service in self._services:
                out.setdefault(command.service, []).extend(self._answer(command, now))
                touched.add(command.service)
        if (drill := self._drill) is not None:
            scene = drill.scene
            drill.step()
            self._logs[scene.name].put(scene.run)
            out.setdefault(scene.name, []).extend(scene.out)
            touched |= scene.touched
            scene.out.clear()
            scene.touched.clear()
            self._drill = drill if scene.run.is_running else None
        touched |= self.hold(now)
        for name in sorted({*self._logs, *out, *touched}):
            stored = list(self._logs[name].take(now)) if name in self._logs else []
            if stored or out.get(name) or name in touched:
                yield name, [*stored, *out.get(name, ())], name in touched

    def _prepare(self, now: float) -> None:
        if self._drill is not None:
            scene = self._drill.scene
            scene.services, scene.site, scene.now = self._services, self._site, now

    def _views(self, now: float) -> dict[str, View]:
        return {name: self.shown(name, each.view(now)) for name, each in self._services.items()}

    def _learn(self, event: ev.DrillEvent, now: float) -> None:
        if (drill := self._drill) is None:
            return
        match event:
            case ev.DrillReported(executor_id, report) if report.drill == drill.scene.run.id:
                drill.scene.executors.reported(executor_id, report, now)
            case ev.FaultCommandEnded() if event.id == drill.scene.run.id:
                drill.means.command_ended(event)
            case ev.DrillTold() if event.id == drill.scene.run.id:
                drill.verdict.told(event.route)
            case _:
                pass

    def _scheduled(self, now: float) -> Iterator[od.RunDrill]:
        if now < self._next_look or self._drill is not None:
            return
        self._next_look = now + SCHEDULE_SECONDS
        for name, service in self._services.items():
            drills = service.ledger.service.drills
            if drills is None or drills.schedule is None or service.ledger.deployed is None:
                continue
            log = self._logs.setdefault(name, DrillLog({}))
            is_due = schedule.is_due(self.shown(name, service.view(now)), drills.schedule, now)
            order = schedule.next_order(self._views(now), name, now) if is_due else ""
            log.wait = order if isinstance(order, str) else ""
            if isinstance(order, od.RunDrill):
                yield order
                return

    # -- commands -----------------------------------------------------------------------------

    def _answer(self, command: od.DrillCommand, now: float) -> list[Effect]:
        body: dict[str, str] = {}
        try:
            if isinstance(command, od.RunDrill):
                outcome, body = Outcome.DONE, self._run(command, now)
            elif isinstance(command, od.StopDrill):
                outcome, body = self._stop(command)
            else:
                outcome, body = self._dismiss(command)
        except CommandRefused as refusal:
            outcome, body = refusal.outcome, {"message": str(refusal)}
            if isinstance(refusal, _Refused):
                body["obstacle"] = refusal.kind
        reply = Reply(command.id, outcome, body)
        ledger = self._services[command.service].ledger
        return [reply, ledger.journal_command(command.by, command.words(), reply, now)]

    def _run(self, order: od.RunDrill, now: float) -> dict[str, str]:
        name = order.service
        found = prospect(self._views(now), name, order)
        waits = next((each for each in found.obstacles if each.kind is Kind.NOT_NOW), None)
        first = found.obstacles[0] if found.obstacles else None
        if first is not None and (first.kind is not Kind.UNSAFE or waits):
            why = waits if waits and first.kind is Kind.UNSAFE else first
            raise _Refused(f"{found.spec.name} was not started: {why.text}", why.kind)
        log = self._logs.setdefault(name, DrillLog({}))
        ledger = self._services[name].ledger
        run = DrillRun(
            id=sha256(self._new_id().encode()).hexdigest()[:12],
            number=log.runs[-1].number + 1 if log.runs else 1,
            spec=found.spec,
            by=order.by,
            words=found.words,
            began=now,
            config_id=ledger.target_id,
            targets=found.targets,
            hosts=found.hosts,
            zone=found.zone,
            only_copy=found.only_copy,
            expects_failure=found.expects_failure,
            phase_at=now,
        )
        self._drill = Drill(Scene(name, run, inherited=False), ledger.service.drills)
        self._prepare(now)
        scene = self._drill.scene
        scene.note(Happening.BEGAN, f"the probe starts; then: {found.words}")
        if first is not None:
            scene.judge(Check.PLACEMENT, False, f"no fault was caused, because {first.text}")
            scene.change(phase=Phase.ENDED, ended_at=now)
            scene.note(Happening.ENDED, "the drill has FAILED")
        log.put(scene.run)
        return {"message": f"{run.name} has begun: {found.words}", "drill": run.id}

    def _stop(self, command: od.StopDrill) -> tuple[Outcome, dict[str, str]]:
        drill = self._drill
        if drill is None or not drill.scene.run.is_running:
            return Outcome.UNCHANGED, {"message": "no drill is under way; nothing was changed"}
        if drill.scene.name != command.service:
            raise Conflict(f"the drill under way is one of {drill.scene.name}. Stop it there")
        return Outcome.DONE, {"message": drill.stop(command.by), "drill": drill.scene.run.id}

    def _dismiss(self, command: od.DismissDrill) -> tuple[Outcome, dict[str, str]]:
        log = self._logs.get(command.service, DrillLog({}))
        names = [run.name for run in open_failures(log.runs) if command.target in ("", run.name)]
        if not names:
            return Outcome.UNCHANGED, {"message": "no such failed drill is open; nothing changed"}
        for run in log.runs:
            if run.name in names and run.failures and not run.is_running:
                log.put(replace(run, seen=True))
        text = f"the failure of {', '.join(dict.fromkeys(names))} is dismissed. Its report is kept"
        return Outcome.DONE, {"message": text}
