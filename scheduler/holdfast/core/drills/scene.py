"""What the parts of a drill under way work with: its record, its service, and the time."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol

from holdfast.core import orders as od
from holdfast.core.conditions.condition import Condition
from holdfast.core.core import Core
from holdfast.core.drills.executors import Executors
from holdfast.core.drills.open_conditions import open_conditions
from holdfast.core.effects import Effect, Log, Reply
from holdfast.core.records.drill_site import NO_SITE
from holdfast.core.records.drills import Check, DrillRun, Finding, Happening, Moment, Phase, Place
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Task
from holdfast.core.view import View
from holdfast.printable import printable

MAX_MOMENTS = 100
MAX_TEXT = 500


class Service(Protocol):
    """A service of the framework, as drills use it."""

    ledger: Ledger
    core: Core

    def view(self, now: float) -> View: ...


class Scene:
    """An `inherited` run was begun by another scheduler, and this one has not ordered its fault.
    `touched` are the services whose cores have something to store or send."""

    def __init__(self, name: str, run: DrillRun, inherited: bool) -> None:
        self.name, self.run, self.inherited = name, run, inherited
        self.out: list[Effect] = []
        self.executors = Executors(run.id, self.out.append)
        self.services: Mapping[str, Service] = {}
        self.site = NO_SITE
        self.now = 0.0
        self.touched: set[str] = set()
        self._judged: tuple[View, list[Condition]] | None = None

    @property
    def ledger(self) -> Ledger:
        return self.services[self.name].ledger

    @property
    def view(self) -> View:
        return self.services[self.name].view(self.now)

    @property
    def conditions(self) -> list[Condition]:
        """The open conditions of the service."""
        view = self.view
        if self._judged is None or self._judged[0] is not view:
            self._judged = view, open_conditions(view)
        return self._judged[1]

    @property
    def is_cut_short(self) -> bool:
        return bool(self.run.failures or self.run.stopped)

    def tasks_at(self, place: Place) -> list[Task]:
        """Return those of the place's tasks that are not known to have ended."""
        pod = self.ledger.pods.get(place.instance)
        return [t for t in (pod.tasks if pod else ()) if t.id in place.task_ids and not t.dead]

    def change(self, **fields: Any) -> None:
        self.run = replace(self.run, **fields)

    def enter(self, phase: Phase) -> None:
        self.change(phase=phase, phase_at=self.now)

    def note(self, kind: Happening, text: str, at: float | None = None) -> None:
        """Add to the timeline and to the log."""
        moment = Moment(self.now if at is None else at, kind, printable(text, MAX_TEXT))
        if len(self.run.timeline) < MAX_MOMENTS or kind not in (
            Happening.LEADER,
            Happening.SCHEDULER,
        ):
            self.change(timeline=(*self.run.timeline, moment))
        self.out.append(
            Log(f"drill {self.run.name}: {moment.text}", warning=kind is Happening.FAILED)
        )

    def has(self, check: Check) -> bool:
        return any(each.check is check for each in self.run.findings)

    def judge(self, check: Check, passed: bool, text: str) -> None:
        """Note the outcome of a check, unless it has one."""
        if not self.has(check):
            finding = Finding(check, passed, printable(text, MAX_TEXT), self.now)
            self.change(findings=(*self.run.findings, finding))
            if not passed:
                self.note(Happening.FAILED, text)

    def stop(self, why: str) -> None:
        """Cut the drill short without blaming the service."""
        if not self.run.stopped:
            self.change(stopped=printable(why, MAX_TEXT))
            self.note(Happening.STOPPED, f"stopped: {why}")

    def order(self, command: od.Command) -> Reply | None:
        """Give the service a command. Return None while somebody is asked first."""
        self.touched.add(self.name)
        command = replace(command, id=self.run.id, by=f"drill {self.run.name}")
        return self.services[self.name].core.drills.order(command, self.now)
