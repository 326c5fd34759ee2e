"""The shared state of a running drill: its record, its service, and the current time.

A *drill* causes a fault on purpose, and applies a list of *checks*, such as "no write is lost". The
outcome of a check is a *finding*. The findings and the drill's progress are stored in ZooKeeper in
one record, the `DrillRun`, so another scheduler can continue the drill after a failover.

All parts of a running drill share one `DrillContext`. They change the record through it, and add
*effects* (messages and log lines to send) to it. `DrillRunner` sets `now`, `services` and `site`
before each step, and collects the record and the effects afterwards.

A drill is *cut short* in one of two ways. `fail_check` is for a weakness of the service, and the
drill then has failed. `stop_drill` is for an outside event, such as an operator's command. The
drill then neither passes nor fails, unless a check has failed too. In both cases the drill goes on
to undo its fault.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol

from holdfast.core import operator_commands as cmd
from holdfast.core.conditions.condition import Condition
from holdfast.core.core import Core
from holdfast.core.drills.executors import ExecutorChannel
from holdfast.core.drills.open_conditions import open_conditions
from holdfast.core.effects import Effect, Log, Reply
from holdfast.core.records.drill_site import DEFAULT_DRILL_SITE
from holdfast.core.records.drills import (
    DrillCheck,
    DrillExecutor,
    DrillFinding,
    DrillPhase,
    DrillRun,
    TimelineEntry,
    TimelineEntryKind,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.printable import printable

MAX_TIMELINE_ENTRIES = 100
"""A timeline of this length takes no more entries of the `_REPEATABLE_KINDS`."""
_REPEATABLE_KINDS = (TimelineEntryKind.LEADER, TimelineEntryKind.SCHEDULER)
"""The timeline entries that can repeat without limit: a new leader, and a new scheduler."""
MAX_TEXT_LENGTH = 500
"""The length in characters to which texts in the record are cut."""


class DrilledService(Protocol):
    """A service of the framework, as far as drills use it."""

    ledger: Ledger
    """The service's records in memory."""
    core: Core
    """The service's scheduling logic."""

    def view(self, now: float) -> View:
        """Return an immutable snapshot of the service."""


class DrillContext:
    """The state that all parts of one running drill share."""

    def __init__(self, service_name: str, run: DrillRun, inherited: bool) -> None:
        self.service_name = service_name
        """The service that the drill tests."""
        self.run = run
        """The drill's record. It is immutable: a local variable does not see later updates."""
        self.inherited = inherited
        """Whether a previous scheduler began the drill, and this scheduler has not requested the
        fault. This scheduler may then have missed what the fault did."""
        self.effects: list[Effect] = []
        """The messages and log lines that the current step has produced."""
        self.executors = ExecutorChannel(run.id, self.effects.append)
        """Sends instructions to executors, and keeps their reports."""
        self.services: Mapping[str, DrilledService] = {}
        """All services of the framework, by name. Empty until the drill's first step."""
        self.site = DEFAULT_DRILL_SITE
        """Facts about the scheduler's process, such as for which services it sends
        notifications."""
        self.now = 0.0
        """The time of the current step, in seconds since the epoch."""
        self.services_to_step: set[str] = set()
        """The services that have something to store or send because of the drill. Their cores must
        take another step."""
        self._conditions: list[Condition] = []
        """The cached value of `conditions`."""
        self._conditions_view: View | None = None
        """The snapshot from which `_conditions` was computed."""

    @property
    def ledger(self) -> Ledger:
        """The current records of the drill's service."""
        return self.services[self.service_name].ledger

    @property
    def view(self) -> View:
        """An immutable snapshot of the drill's service."""
        return self.services[self.service_name].view(self.now)

    @property
    def conditions(self) -> list[Condition]:
        """The service's open problems and work under way, with the worst first."""
        view = self.view
        if self._conditions_view is not view:
            self._conditions = open_conditions(view)
            self._conditions_view = view
        return self._conditions

    @property
    def is_cut_short(self) -> bool:
        """Whether a check has failed, or the drill was stopped."""
        return bool(self.run.failures or self.run.stopped)

    def remaining_tasks(self, executor: DrillExecutor) -> list[Task]:
        """Return the tasks in `executor.task_ids` that are not known to have ended.

        A restarted task has a new id, and does not count.
        """
        pod = self.ledger.pods.get(executor.instance)
        if pod is None:
            return []
        return [task for task in pod.tasks if task.id in executor.task_ids and not task.dead]

    def update_run(self, **fields: Any) -> None:
        """Set fields of the drill's record."""
        self.run = replace(self.run, **fields)

    def enter_phase(self, phase: DrillPhase) -> None:
        self.update_run(phase=phase, phase_at=self.now)

    def add_to_timeline(self, kind: TimelineEntryKind, text: str, at: float | None = None) -> None:
        """Add an entry to the timeline of the drill's report, and log it. `at` defaults to now."""
        entry = TimelineEntry(
            self.now if at is None else at, kind, printable(text, MAX_TEXT_LENGTH)
        )
        has_room = len(self.run.timeline) < MAX_TIMELINE_ENTRIES
        if has_room or kind not in _REPEATABLE_KINDS:
            self.update_run(timeline=(*self.run.timeline, entry))
        is_failure = kind is TimelineEntryKind.FAILED
        self.effects.append(Log(f"drill {self.run.name}: {entry.text}", warning=is_failure))

    def has_finding(self, check: DrillCheck) -> bool:
        """Return whether the check has already passed or failed."""
        return any(finding.check is check for finding in self.run.findings)

    def pass_check(self, check: DrillCheck, text: str) -> None:
        """Record that the check has passed. Do nothing if the check already has a finding."""
        if not self.has_finding(check):
            self._add_finding(check, text, passed=True)

    def fail_check(self, check: DrillCheck, text: str) -> None:
        """Record that the check has failed. Do nothing if the check already has a finding."""
        if not self.has_finding(check):
            self._add_finding(check, text, passed=False)
            self.add_to_timeline(TimelineEntryKind.FAILED, text)

    def _add_finding(self, check: DrillCheck, text: str, passed: bool) -> None:
        finding = DrillFinding(check, passed, printable(text, MAX_TEXT_LENGTH), self.now)
        self.update_run(findings=(*self.run.findings, finding))

    def stop_drill(self, reason: str) -> None:
        """Cut the drill short without blaming the service. Only the first reason is kept."""
        if not self.run.stopped:
            self.update_run(stopped=printable(reason, MAX_TEXT_LENGTH))
            self.add_to_timeline(TimelineEntryKind.STOPPED, f"stopped: {reason}")

    def run_command(self, command: cmd.Command) -> Reply | None:
        """Give the service an operator's command in the name of the drill, and return the reply.

        None means that the command waits, for example until the service's own check has approved
        the stop of an instance. The caller must then give the command again later.
        """
        self.services_to_step.add(self.service_name)
        command = replace(command, id=self.run.id, by=f"drill {self.run.name}")
        return self.services[self.service_name].core.drill_access.run_command(command, self.now)
