"""Runs the drills of all services of a framework, one drill at a time.

A *drill* causes a fault on purpose, such as killing a task, to test that a service survives it. An
operator or a schedule starts a drill. Each execution is a *run*, with one record in ZooKeeper.

Each service has its own *core*, the scheduling logic that turns events into *effects* (writes to
ZooKeeper, messages and replies). Drills run outside the cores, because the loss of a machine may
hit several services. The framework queues the drills' events here, steps the cores, and then calls
`DrillRunner.step`. Like a core, the runner does no input or output, and only returns effects.

A core does not know its drill runs. So the runner adds the runs to the *view* of each service, the
immutable snapshot that the API reads. While a drill has taken instances down, the runner also
blocks other deliberate stops in their services.

A drill starts only after a *preview* has chosen its targets and listed its *obstacles*, the reasons
against it. The *probe* is the test client that writes to the service during a drill.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from hashlib import sha256
from typing import NamedTuple

from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.drills import kinds, safety_rules, schedule
from holdfast.core.drills.context import DrillContext, DrilledService
from holdfast.core.drills.log import DrillLog
from holdfast.core.drills.obstacle import DrillObstacle, ObstacleKind
from holdfast.core.drills.phases import Drill
from holdfast.core.drills.preview import DrillPreview, preview_drill
from holdfast.core.effects import Effect, Reply
from holdfast.core.errors import CommandOutcome, CommandRefused, Conflict
from holdfast.core.records.drill_site import DEFAULT_DRILL_SITE, DrillSite
from holdfast.core.records.drills import (
    DrillCheck,
    DrillPhase,
    DrillRun,
    TimelineEntryKind,
    open_failures,
)
from holdfast.core.records.load import Stored
from holdfast.core.view import View

SCHEDULE_POLL_SECONDS = 10.0
"""The interval at which the runner checks whether a scheduled drill is due."""
RUN_ID_LENGTH = 12
"""The number of hexadecimal digits in the id of a run."""


class DrillOutput(NamedTuple):
    """The result of one step of the runner, for one service."""

    service_name: str
    effects: list[Effect]
    """The writes, messages, replies and log lines to carry out."""
    needs_step: bool
    """Whether the runner has changed the service, so that its core must take another step."""


class _DrillRefused(Conflict):
    """The refusal to start a drill because of an obstacle."""

    def __init__(self, text: str, kind: ObstacleKind) -> None:
        super().__init__(text)
        self.kind = kind
        """The kind of the obstacle, which the reply passes on to the client."""


class DrillRunner:
    """The owner of the running drill, and of the recent drill runs of all services."""

    def __init__(self, services: Mapping[str, DrilledService], new_id: Callable[[], str]) -> None:
        self._services = services
        """All services, by name. The framework keeps this mapping up to date."""
        self._new_id = new_id
        """Returns a unique text, from which the id of a run is derived."""
        self._logs: dict[str, DrillLog] = {}
        """The recent runs, by service name. A service that never used drills has no entry."""
        self._site = DEFAULT_DRILL_SITE
        """Facts about the scheduler's process. The event `DrillSiteChanged` brings new ones."""
        self._drill: Drill | None = None
        """The running drill, if there is one."""
        self._blocked_services: dict[str, frozenset[str]] = {}
        """The services in which the drill blocks other work, each with the pod instances that the
        drill has taken down. An empty set blocks only the automatic growth of volumes."""
        self._queue: list[ev.DrillEvent | cmd.DrillCommand] = []
        """The events and commands for the next step."""
        self._view_cache: dict[str, tuple[View, View]] = {}
        """By service name: the core's last view, and the same view with the drills added."""
        self._next_schedule_poll = 0.0
        """The time at which the schedules are checked next."""

    # -- Services -----------------------------------------------------------------------------

    def load(self, service_name: str, stored: Stored) -> None:
        """Load a service's runs from its records, and resume the drill of a previous scheduler."""
        log = DrillLog(stored)
        if log.runs or log.has_pending_warnings:
            self._logs[service_name] = log
        if log.runs and log.runs[-1].is_running and self._drill is None:
            context = DrillContext(service_name, log.runs[-1], inherited=True)
            self._drill = Drill(context, self._services[service_name].ledger.service.drills)

    def forget(self, service_name: str) -> None:
        """Drop the runs and the running drill of a service that was removed."""
        self._logs.pop(service_name, None)
        self._view_cache.pop(service_name, None)
        if self._drill is not None and self._drill.context.service_name == service_name:
            self._drill = None

    def why_uninstall_refused(self, command: cmd.Command) -> str | None:
        """Return why an uninstall must be refused. None if it may run, or for any other command.

        An uninstall deletes the drill's record. If a fault such as a network partition is still in
        effect, nothing would undo the fault or remind the operator of it.
        """
        log = self._logs.get(command.service)
        if log is None or not isinstance(command, cmd.UninstallService):
            return None
        for run in log.runs:
            needs_undo_command = run.spec.fault in kinds.BY_SHELL_COMMAND and run.undone_at is None
            # In the first case the undoing has failed. In the second it has not happened yet.
            if run.awaits_undo_by_hand:
                remedy = "Undo it by hand, and type `holdfast drill dismiss`"
            elif run.is_running and needs_undo_command:
                remedy = "Type `holdfast drill stop`, and wait for its end"
            else:
                continue
            return f"the fault of the drill {run.name} is not undone. Nothing was changed. {remedy}"
        return None

    # -- Views --------------------------------------------------------------------------------

    @property
    def services_with_drills(self) -> Iterable[str]:
        """The services for which `with_drills` may change although the core's view has not."""
        return self._logs

    @property
    def site(self) -> DrillSite:
        """Facts about the scheduler's process, such as whether a standby could take over."""
        return self._site

    def with_drills(self, service_name: str, view: View) -> View:
        """Return the core's view with the service's runs, the `site` and the schedule's state.

        The result is the same object as long as none of these has changed.
        """
        log = self._logs.get(service_name)
        if log is None and view.service.drills is None:
            return view
        runs = log.runs if log else ()
        wait_reason = log.wait_reason if log else ""

        if service_name in self._view_cache:
            core_view, extended_view = self._view_cache[service_name]
            is_current = (
                core_view is view
                and extended_view.drill_runs is runs
                and extended_view.drill_site is self._site
                and extended_view.drill_wait_reason == wait_reason
            )
            if is_current:
                return extended_view
        extended_view = replace(
            view, drill_runs=runs, drill_site=self._site, drill_wait_reason=wait_reason
        )
        self._view_cache[service_name] = (view, extended_view)
        return extended_view

    def _all_views(self, now: float) -> dict[str, View]:
        return {
            name: self.with_drills(name, service.view(now))
            for name, service in self._services.items()
        }

    # -- Steps --------------------------------------------------------------------------------

    def enqueue(self, event: ev.DrillEvent | cmd.DrillCommand) -> None:
        """Queue an event or a command for the next `step`."""
        self._queue.append(event)

    def step(self, now: float) -> Iterator[DrillOutput]:
        """Process the queue, advance the running drill, and yield the results by service.

        1. Handle the events, and carry out the commands of operators and of the schedules.
        2. Step the running drill, and update what it blocks.
        3. Yield the effects of each service, with the writes of its drill runs first.
        """
        commands = self._process_events(now)
        scheduled_command = self._poll_schedules(now)
        if scheduled_command is not None:
            commands.append(scheduled_command)

        effects: dict[str, list[Effect]] = {}
        services_to_step: set[str] = set()
        for command in commands:
            if command.service in self._services:
                effects.setdefault(command.service, []).extend(self._on_command(command, now))
                services_to_step.add(command.service)

        drill = self._drill
        if drill is not None:
            context = drill.context
            drill.step()
            self._logs[context.service_name].put(context.run)
            effects.setdefault(context.service_name, []).extend(context.effects)
            services_to_step |= context.services_to_step
            context.effects.clear()
            context.services_to_step.clear()
            if not context.run.is_running:
                self._drill = None
        services_to_step |= self.update_blocks(now)

        for name in sorted({*self._logs, *effects, *services_to_step}):
            log = self._logs.get(name)
            log_effects = list(log.take_effects(now)) if log else []
            service_effects = [*log_effects, *effects.get(name, ())]
            if service_effects or name in services_to_step:
                yield DrillOutput(name, service_effects, needs_step=name in services_to_step)

    def _process_events(self, now: float) -> list[cmd.DrillCommand]:
        """Empty the queue: handle its events, and return its commands."""
        queue = self._queue
        self._queue = []
        for event in queue:
            if isinstance(event, ev.DrillSiteChanged):
                self._site = event.site
        self._refresh_context(now)

        commands: list[cmd.DrillCommand] = []
        for event in queue:
            if isinstance(event, cmd.Command):
                commands.append(event)
            else:
                self._on_event(event, now)
        return commands

    def _refresh_context(self, now: float) -> None:
        """Give the running drill the inputs of this step."""
        if self._drill is not None:
            context = self._drill.context
            context.services = self._services
            context.site = self._site
            context.now = now

    def _on_event(self, event: ev.DrillEvent, now: float) -> None:
        """Pass an event to the running drill. Late events of earlier runs are dropped."""
        drill = self._drill
        if drill is None:
            return
        run_id = drill.context.run.id
        match event:
            case ev.DrillReported(executor_id, report) if report.drill == run_id:
                drill.context.executors.on_report(executor_id, report, now)
            case ev.FaultCommandEnded() if event.id == run_id:
                drill.driver.on_shell_command_ended(event)
            case ev.DrillNotificationAccepted() if event.id == run_id:
                drill.verdict.on_notification_accepted(event.route)
            case _:
                pass

    def _poll_schedules(self, now: float) -> cmd.RunDrill | None:
        """Return the command for a scheduled drill that can begin now, or None."""
        if now < self._next_schedule_poll or self._drill is not None:
            return None
        self._next_schedule_poll = now + SCHEDULE_POLL_SECONDS
        for name, service in self._services.items():
            drills = service.ledger.service.drills
            if drills is None or drills.schedule is None:
                continue
            if service.ledger.deployed_config_id is None:
                continue  # The first deployment is not complete.
            log = self._logs.setdefault(name, DrillLog({}))
            if not schedule.is_due(self.with_drills(name, service.view(now)), drills.schedule, now):
                log.wait_reason = ""
                continue
            command_or_reason = schedule.next_drill_or_reason(self._all_views(now), name, now)
            if isinstance(command_or_reason, cmd.RunDrill):
                log.wait_reason = ""
                return command_or_reason
            log.wait_reason = command_or_reason
        return None

    def update_blocks(self, now: float) -> set[str]:
        """Block or unblock other work in the services that the running drill hits.

        While a drill has taken instances down, their services must stop no other instance on
        purpose. After a drill has filled a volume, the volume must not grow automatically.
        Return the services whose cores were updated.
        """
        drill = self._drill
        blocked: dict[str, frozenset[str]] = {}
        if drill is not None and drill.blocks_other_stops:
            if drill.context.service_name in self._blocked_services:
                return set()  # The blocks stay as they were set when the fault began.
            blocked = self._instances_taken_down(drill.context, now)
        elif drill is not None and drill.blocks_volume_growth:
            blocked = {drill.context.service_name: frozenset()}
        if blocked == self._blocked_services:
            return set()

        updated = {name for name in (*blocked, *self._blocked_services) if name in self._services}
        blocks_growth = drill is not None and drill.blocks_volume_growth
        for name in updated:
            self._services[name].core.drill_access.block_other_stops(
                blocked.get(name, frozenset()), blocks_growth
            )
        self._blocked_services = blocked
        return updated

    def _instances_taken_down(self, context: DrillContext, now: float) -> dict[str, frozenset[str]]:
        """Return the drill's targets and other services' instances on its machines, by service."""
        run = context.run
        views = self._all_views(now)
        bystanders = safety_rules.bystanders(
            views, context.service_name, run.spec, run.hosts, run.zone
        )
        instances = {name: frozenset(names) for name, names in bystanders.items()}
        instances[context.service_name] = frozenset(run.instances)
        return instances

    # -- Commands -----------------------------------------------------------------------------

    def _on_command(self, command: cmd.DrillCommand, now: float) -> list[Effect]:
        """Carry out a command. Return its reply, and its entry in the service's journal."""
        try:
            if isinstance(command, cmd.RunDrill):
                reply = self._start_drill(command, now)
            elif isinstance(command, cmd.StopDrill):
                reply = self._stop_drill(command)
            else:
                reply = self._dismiss_failures(command)
        except CommandRefused as refusal:
            body = {"message": str(refusal)}
            if isinstance(refusal, _DrillRefused):
                body["obstacle"] = refusal.kind
            reply = Reply(command.id, refusal.outcome, body)
        ledger = self._services[command.service].ledger
        return [
            reply,
            ledger.journal_command(command.by, command.journal_description(), reply, now),
        ]

    def _start_drill(self, command: cmd.RunDrill, now: float) -> Reply:
        """Start a drill, or raise a CommandRefused."""
        service_name = command.service
        preview = preview_drill(self._all_views(now), service_name, command)
        obstacle = _refusing_obstacle(preview.obstacles)
        if obstacle is not None:
            text = f"{preview.spec.name} was not started: {obstacle.text}"
            raise _DrillRefused(text, obstacle.kind)

        log = self._logs.setdefault(service_name, DrillLog({}))
        run = self._new_run(command, preview, log, now)
        context = DrillContext(service_name, run, inherited=False)
        self._drill = Drill(context, self._services[service_name].ledger.service.drills)
        self._refresh_context(now)
        context.add_to_timeline(
            TimelineEntryKind.BEGAN, f"the probe starts; then: {preview.description}"
        )
        if preview.obstacles:
            # The first obstacle is UNSAFE, because any other would have refused the drill. So many
            # instances share the host or zone that the service would not survive the fault. That is
            # the drill's result, so the drill fails immediately and causes no fault.
            text = f"no fault was caused, because {preview.obstacles[0].text}"
            context.fail_check(DrillCheck.PLACEMENT, text)
            context.update_run(phase=DrillPhase.ENDED, ended_at=now)
            context.add_to_timeline(TimelineEntryKind.ENDED, "the drill has FAILED")
        log.put(context.run)
        body = {"message": f"{run.name} has begun: {preview.description}", "drill": run.id}
        return Reply(command.id, CommandOutcome.DONE, body)

    def _new_run(
        self, command: cmd.RunDrill, preview: DrillPreview, log: DrillLog, now: float
    ) -> DrillRun:
        return DrillRun(
            id=sha256(self._new_id().encode()).hexdigest()[:RUN_ID_LENGTH],
            number=log.runs[-1].number + 1 if log.runs else 1,
            spec=preview.spec,
            by=command.by,
            words=preview.description,
            began=now,
            config_id=self._services[command.service].ledger.target_id,
            targets=preview.targets,
            hosts=preview.hosts,
            zone=preview.zone,
            only_copy=preview.only_copy,
            expects_failure=preview.expects_failure,
            phase_at=now,
        )

    def _stop_drill(self, command: cmd.StopDrill) -> Reply:
        drill = self._drill
        if drill is None or not drill.context.run.is_running:
            body = {"message": "no drill is under way; nothing was changed"}
            return Reply(command.id, CommandOutcome.UNCHANGED, body)
        context = drill.context
        if context.service_name != command.service:
            raise Conflict(f"the drill under way is one of {context.service_name}. Stop it there")
        message = drill.on_stop_command(command.by)
        return Reply(command.id, CommandOutcome.DONE, {"message": message, "drill": context.run.id})

    def _dismiss_failures(self, command: cmd.DismissDrill) -> Reply:
        """Mark the failed runs of the named drill, or of all drills, as seen by an operator."""
        log = self._logs.get(command.service, DrillLog({}))
        names = [run.name for run in open_failures(log.runs) if command.target in ("", run.name)]
        if not names:
            body = {"message": "no such failed drill is open; nothing changed"}
            return Reply(command.id, CommandOutcome.UNCHANGED, body)
        for run in log.runs:
            if run.name in names and run.failures and not run.is_running:
                log.put(replace(run, seen=True))
        text = f"the failure of {', '.join(dict.fromkeys(names))} is dismissed. Its report is kept"
        return Reply(command.id, CommandOutcome.DONE, {"message": text})


def _refusing_obstacle(obstacles: tuple[DrillObstacle, ...]) -> DrillObstacle | None:
    """Return the obstacle for which a drill is refused, or None if the drill starts.

    The obstacles are sorted with the most decisive first. UNSAFE refuses no drill: the drill starts
    and is recorded as failed. But a temporary obstacle (NOT_NOW) still refuses such a drill.
    """
    if not obstacles:
        return None
    if obstacles[0].kind is not ObstacleKind.UNSAFE:
        return obstacles[0]
    return next((obstacle for obstacle in obstacles if obstacle.kind is ObstacleKind.NOT_NOW), None)
