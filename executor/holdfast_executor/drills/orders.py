"""Carries out the orders of drills, each once, and reports all that is known of them."""

from __future__ import annotations

import os
from collections.abc import Mapping

from holdfast_executor.contract import drill as contract
from holdfast_executor.contract.drill import MAX_TEXT, REPORT_SECONDS, Fault, Job, Order, Report
from holdfast_executor.drills.fault import CausedFault
from holdfast_executor.drills.fill import Fill
from holdfast_executor.drills.freeze import Freeze
from holdfast_executor.drills.job import TASK_ENDED, RunningJob
from holdfast_executor.drills.kill import KillExecutor, KillTasks
from holdfast_executor.drills.reader import Cleaner, Reader
from holdfast_executor.drills.site import Site
from holdfast_executor.drills.writer import Writer
from holdfast_executor.reactor import Timer

KEPT_DRILLS = 4
MOST_JOBS = 8
"""At once, so that the executor's memory stays bounded."""
QUIET_SECONDS = 1.0
"""A drill with work and without news reports so often."""

_FAULTS: Mapping[str, type[CausedFault]] = {
    contract.KILL: KillTasks,
    contract.FREEZE: Freeze,
    contract.EXIT: KillExecutor,
    contract.FILL: Fill,
}
_JOBS: Mapping[str, type[RunningJob]] = {
    contract.WRITE: Writer,
    contract.READ: Reader,
    contract.CLEAN: Cleaner,
}
_LATE = "the order came too late"


class _Drill:
    """The faults and jobs of one drill, and the time of its next report."""

    def __init__(self, site: Site, id_: str) -> None:
        self._site = site
        self._id = id_
        self.faults: dict[str, CausedFault] = {}
        self.jobs: dict[int, RunningJob] = {}
        self._reported = 0.0
        self._next: Timer | None = None

    @property
    def active(self) -> bool:
        has_fault = any(each.active for each in self.faults.values())
        return has_fault or any(each.active for each in self.jobs.values())

    def changed(self, is_urgent: bool = True) -> None:
        due = self._reported + REPORT_SECONDS
        if is_urgent:
            self.report()
        elif self._next is None or due + REPORT_SECONDS < self._next.when:
            self._report_in(due - self._site.reactor.now())

    def report(self) -> None:
        self._reported = self._site.reactor.now()
        self._site.link.send_news(self._id, self._encoded)
        self._report_in(QUIET_SECONDS if self.active else None)

    def _report_in(self, seconds: float | None) -> None:
        if self._next is not None:
            self._next.cancel()
        self._next = (
            None if seconds is None else self._site.reactor.call_later(seconds, self.report)
        )

    def _encoded(self) -> str:
        faults = {
            id_: each.state._replace(failure=self._shown(each.state.failure))
            for id_, each in self.faults.items()
        }
        jobs = {
            number: each.state._replace(failure=self._shown(each.state.failure))
            for number, each in self.jobs.items()
        }
        return contract.encode_report(Report(self._id, self._site.now(), faults, jobs))

    def _shown(self, text: str) -> str:
        return self._site.shown(text)[:MAX_TEXT]


class Drills:
    """All drills that have work here, and the last ones that had."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._drills: dict[str, _Drill] = {}

    def on_order(self, order: Order) -> None:
        drill = self._drills.get(order.drill) or _Drill(self._site, order.drill)
        if isinstance(order, Fault):
            self._keep(order.drill, drill)
            self._on_fault(drill, order)
        elif isinstance(order, Job):
            self._keep(order.drill, drill)
            self._on_job(drill, order)
        drill.report()

    def on_subscribed(self) -> None:
        """Reports were dropped while the agent was away."""
        for drill in list(self._drills.values())[-1:]:
            drill.report()

    def before_kill(self, task_id: str) -> None:
        """Undo the faults of a task, so that it can end in good order."""
        for fault in self._faults():
            fault.on_task_over(task_id)

    def on_task_ended(self, task_id: str) -> None:
        """Call this before its last status is sent: the last report must leave first."""
        self.before_kill(task_id)
        for job in self._jobs():
            if job.order.task_id == task_id:
                job.end(TASK_ENDED)

    def _faults(self) -> list[CausedFault]:
        return [f for drill in self._drills.values() for f in drill.faults.values() if f.active]

    def _jobs(self) -> list[RunningJob]:
        return [j for drill in self._drills.values() for j in drill.jobs.values() if j.active]

    def _keep(self, id_: str, drill: _Drill) -> None:
        self._drills.pop(id_, None)
        self._drills[id_] = drill
        for old in list(self._drills)[:-KEPT_DRILLS]:
            if not self._drills[old].active:
                del self._drills[old]

    def _on_fault(self, drill: _Drill, order: Fault) -> None:
        if order.id in drill.faults:
            drill.faults[order.id].shorten(order.until)
            return
        fault = _FAULTS.get(order.kind, CausedFault)(self._site, order, drill.changed)
        refusal = "" if order.until <= 0 else self._why_not_cause(fault)
        drill.faults[order.id] = fault
        if refusal or order.until <= 0:
            fault.refuse(refusal)
        else:
            fault.start()

    def _why_not_cause(self, fault: CausedFault) -> str:
        order, now = fault.order, self._site.reactor.now()
        if order.kind not in _FAULTS:
            return f"its executor does not know the fault {order.kind}"
        if now > order.begin_by or (fault.lasts and now >= order.until):
            return _LATE
        if not fault.task_ids and (
            order.task_ids or order.kind in (contract.KILL, contract.FREEZE)
        ):
            return "its tasks do not run"
        if fault.lasts and any(_overlap(order, other.order) for other in self._faults()):
            return f"another fault {order.kind} is under way there"
        return ""

    def _on_job(self, drill: _Drill, order: Job) -> None:
        if order.number in drill.jobs:
            drill.jobs[order.number].renew(order)
            return
        job = _JOBS.get(order.action, RunningJob)(self._site, order, drill.changed)
        refusal = self._why_not_run(order)
        drill.jobs[order.number] = job
        if order.until <= 0:  # a read that has ended without failure would have found nothing
            job.end("" if order.action == contract.WRITE else "it was stopped before it began")
        elif refusal:
            job.end(refusal)
        else:
            job.start()

    def _why_not_run(self, order: Job) -> str:
        if order.action not in _JOBS:
            return f"its executor does not know the action {order.action}"
        if order.until <= self._site.reactor.now():
            return _LATE
        if not self._site.running([order.task_id]):
            return "its task does not run"
        if not order.cmd or (order.action == contract.WRITE and order.timeout <= 0):
            return "the order has no command, or no timeout"
        if len(self._jobs()) >= MOST_JOBS:
            return f"{MOST_JOBS} jobs of probes run there already"
        return ""


def _overlap(one: Fault, other: Fault) -> bool:
    """Return whether the end of one would undo the other."""
    if one.kind != other.kind:
        return False
    if one.kind == contract.FILL:
        return os.path.normpath(one.volume) == os.path.normpath(other.volume)
    return not set(one.task_ids).isdisjoint(other.task_ids)
