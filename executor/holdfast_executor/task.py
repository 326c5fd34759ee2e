"""Runs one task: config files, hook, command, checks and kill; leaves no process behind."""

from __future__ import annotations

from typing import Callable, Mapping, Protocol, Sequence

from holdfast_executor import checks, interpreter, port_users, secret_files, templates
from holdfast_executor.check_runner import CheckRunner
from holdfast_executor.contract.causes import (
    DISK_FULL,
    HEALTH_CHECK,
    NO_CAUSES,
    NOT_STARTED,
    PORT_IN_USE,
    Causes,
)
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.fetched_files import FetchedFiles
from holdfast_executor.hook_gate import HookGate
from holdfast_executor.output import most_telling
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.runner import Attached, CannotAttach, Exit, Operator, Runner, Terminal
from holdfast_executor.volumes import disk_space
from holdfast_executor.volumes.locks import VolumeLocks
from holdfast_executor.volumes.paths import Volumes

FIRST_SWEEP = 0.02
"""Seconds until the next check for remaining processes; doubled up to LAST_SWEEP."""
LAST_SWEEP = 1.0
GENTLE_SWEEP = 0.1
NEVER_HEALTHY = "; it never succeeded: if the server starts slowly, give it a longer grace-period"
HANGING_SECONDS = 10.0
"""Seconds after SIGKILL when a process counts as hanging."""


class TaskPlan:
    """What to run; complete before the start."""

    __slots__ = (
        "address",
        "environment",
        "health",
        "launch",
        "ports",
        "readiness",
        "sandbox",
        "task_id",
        "volumes",
    )

    def __init__(
        self,
        task_id: str,
        launch: TaskLaunch,
        environment: Mapping[str, str],
        sandbox: str,
        volumes: Volumes,
        health: tuple[checks.CommandCheck, checks.HealthPolicy] | None,
        readiness: checks.CommandCheck | None,
        ports: tuple[int, ...] = (),
        address: str = "127.0.0.1",
    ) -> None:
        """`ports` are the agent's ports that belong to the task."""
        self.task_id = task_id
        self.launch = launch
        self.environment = environment
        self.sandbox = sandbox
        self.volumes = volumes
        self.health = health
        self.readiness = readiness
        self.ports = ports
        self.address = address


class Owner(Protocol):
    """Receives reports from a task. The last call is `ended`, when nothing is left of the task."""

    def starting(self, task_id: str, message: str) -> None: ...

    def running(self, task_id: str) -> None: ...

    def killing(self, task_id: str) -> None: ...

    def hanging(self, task_id: str, message: str) -> None: ...

    def health_changed(self, task_id: str, healthy: bool, explanation: str) -> None: ...

    def kill_unhealthy(self, task_id: str) -> None: ...

    def readiness_changed(self, task_id: str, exit_code: int | None, explanation: str) -> None: ...

    def ended(
        self, task_id: str, state: str, message: str, reason: str | None, causes: Causes
    ) -> None: ...


class Task:
    """Runs a TaskPlan with a Runner. `locks`, `files` and `gate` are shared by all tasks."""

    def __init__(
        self,
        reactor: Reactor,
        plan: TaskPlan,
        runner: Runner,
        locks: VolumeLocks,
        files: FetchedFiles,
        gate: HookGate,
        owner: Owner,
        log: Callable[[str], None],
    ) -> None:
        self._reactor = reactor
        self._plan = plan
        self._runner = runner
        self._locks = locks
        self._files = files
        self._gate = gate
        self._owner = owner
        self._log = log
        self._checks: list[CheckRunner] = []
        self._readiness = checks.ReadinessState()
        self._health = checks.HealthState(0.0)
        self._unhealthy = ""
        self._killing = False
        self._kill_started = 0.0
        self._kill_at = 0.0
        self._kill_timer: Timer | None = None
        self._hook_timer: Timer | None = None
        self._hook_timed_out = False
        self._outcome: tuple[str, Callable[[], tuple[str, Causes]], str | None] | None = None
        self._sweeps = 0

    def start(self) -> None:
        """Start the task when its volumes are locked and its files are unpacked.

        In this order: secrets, config files, the hook if needed, the command.
        """
        self._locks.enter(self)

    def volumes_awaited(self, message: str) -> None:
        self._owner.starting(self._plan.task_id, message)

    def volumes_refused(self, message: str) -> None:
        self._conclude("TASK_FAILED", message)

    def volumes_locked(self) -> None:
        self._files.enter(self)

    def files_awaited(self, message: str) -> None:
        self._owner.starting(self._plan.task_id, message)

    def files_refused(self, message: str) -> None:
        self._conclude("TASK_FAILED", message)

    def files_ready(self) -> None:
        plan, launch = self._plan, self._plan.launch
        try:
            secret_files.check_agent(plan.sandbox, plan.environment)
            secret_files.write(plan.sandbox, launch.secrets, plan.volumes)
            lacking = templates.write(
                *(plan.sandbox, launch.templates, plan.environment, plan.volumes),
                render=not templates.left_to_command(launch),
            )
        except (secret_files.SecretFileError, templates.ConfigError) as error:
            self._conclude("TASK_FAILED", str(error))
            return
        for name, missing in lacking:
            self._log(f"config {name}: these variables have no value: {', '.join(missing)}")
        if launch.hook is None:
            self._start_command()
            return
        self._owner.starting(self._plan.task_id, f"the {launch.hook.name} hook runs")
        self._gate.enter(self)

    def run_hook(self) -> None:
        hook = self._plan.launch.hook
        assert hook is not None
        self._runner.start(
            hook.command,
            self._on_hook_started,
            self._on_hook_exit,
            lambda reason: self._on_failure(f"{hook.name} hook", reason),
        )

    def hook_passed(self) -> None:
        self._start_command()

    def hook_failed(self, message: str, causes: Causes) -> None:
        self._conclude("TASK_FAILED", message, causes=causes)

    def kill(self, grace: float) -> None:
        """Send the kill signal now, and SIGKILL to everything left after `grace` seconds.

        A second call can only shorten that.

        Source: `CommandExecutorProcess::kill` of Mesos.
        """
        if self._outcome is not None and not self._killing:
            return
        now = self._reactor.now()
        if not self._killing:
            self._killing = True
            self._kill_started = now
            self._kill_at = now + grace
            self._owner.killing(self._plan.task_id)
            self._stop_checks()
            self._runner.terminate()
        elif self._kill_started + grace >= self._kill_at:
            return
        else:
            self._kill_at = self._kill_started + grace
        if self._kill_timer is not None:
            self._kill_timer.cancel()
        self._kill_timer = self._reactor.call_later(self._kill_at - now, self._kill_all)
        if self._locks.is_waiting(self):
            self._locks.leave(self)
            self._conclude("TASK_KILLED", "killed while waiting for its volumes")
        elif self._files.is_waiting(self):
            self._files.leave(self)
            self._conclude("TASK_KILLED", "killed while waiting for fetched files")
        elif self._gate.is_waiting(self):
            self._conclude("TASK_KILLED", "killed while waiting for the hook")

    def attach(
        self,
        command: Sequence[str],
        environment: Mapping[str, str],
        terminal: Terminal | None,
        operator: Operator,
    ) -> Attached:
        """Run an operator's command in the same place. Raises CannotAttach."""
        if self._outcome is not None:
            raise CannotAttach("its task has ended")
        return self._runner.attach(command, environment, terminal, operator)

    def _kill_all(self) -> None:
        self._runner.kill()
        self._kill_timer = self._reactor.call_later(HANGING_SECONDS, self._tell_hanging)

    def _tell_hanging(self) -> None:
        """Report hanging processes. Nothing else can use the volumes until they have ended."""
        names = ", ".join(map(str, self._runner.left()))
        message = (
            f"SIGKILL has not ended {names} yet: Linux waits, for example for a disk that does "
            "not answer. The process ends when the disk is back or the machine restarts"
        )
        self._log(f"task {self._plan.task_id}: {message}")
        self._owner.hanging(self._plan.task_id, message)

    # Hook and command

    def _on_hook_started(self) -> None:
        hook = self._plan.launch.hook
        assert hook is not None
        self._hook_timer = self._reactor.call_later(hook.timeout_seconds, self._on_hook_timeout)

    def _on_hook_timeout(self) -> None:
        self._hook_timed_out = True
        self._runner.kill()

    def _on_hook_exit(self, exited: Exit) -> None:
        if self._hook_timer is not None:
            self._hook_timer.cancel()
        hook = self._plan.launch.hook
        assert hook is not None
        if self._killing:
            self._conclude("TASK_KILLED", f"killed during its {hook.name} hook")
        elif self._hook_timed_out:
            message = f"{hook.name} hook: not finished within {hook.timeout_seconds:g} s"
            self._conclude("TASK_FAILED", message, True)
        elif exited.code != 0:
            message = f"{hook.name} hook: {exited.description}"
            self._conclude("TASK_FAILED", message, True, exited.reason, Causes(exited.causes))
        else:
            self._gate.passed()
            self._start_command()

    def _start_command(self) -> None:
        self._runner.start(
            self._plan.launch.command,
            self._on_command_started,
            self._on_command_exit,
            lambda reason: self._on_failure("command", reason),
        )

    def _on_failure(self, what: str, reason: str) -> None:
        if self._killing:
            self._conclude("TASK_KILLED", f"killed before its {what} started")
        else:
            message = f"{what} could not start: {reason}"
            self._conclude("TASK_FAILED", message, causes=Causes((NOT_STARTED,)))

    def _on_command_started(self) -> None:
        if self._killing:
            return
        self._owner.running(self._plan.task_id)
        if self._plan.health is not None:
            self._health = checks.HealthState(started=self._reactor.now())
            self._checks.append(self._check(self._plan.health[0], self._on_health_result))
        if self._plan.readiness is not None:
            self._checks.append(self._check(self._plan.readiness, self._on_readiness_result))

    def _on_command_exit(self, exited: Exit) -> None:
        causes = Causes((*exited.causes, HEALTH_CHECK) if self._unhealthy else exited.causes)
        if self._killing:
            reason = self._unhealthy or "killed on request"
            self._conclude("TASK_KILLED", f"{reason}; {exited.description}", causes=causes)
        elif exited.code == 0:
            self._conclude("TASK_FINISHED", f"exit code 0{_background(self._runner.left())}")
        else:
            self._conclude("TASK_FAILED", exited.description, True, exited.reason, causes)

    # Checks

    def _check(
        self, check: checks.CommandCheck, on_result: Callable[[int | None, str], None]
    ) -> CheckRunner:
        return CheckRunner(self._reactor, check, self._runner.check_run(check), on_result)

    def _on_health_result(self, code: int | None, explanation: str) -> None:
        assert self._plan.health is not None
        self._health, report = checks.on_health_result(
            self._plan.health[1], self._health, self._reactor.now(), code == 0
        )
        if report is None:
            return
        if not report.healthy:
            often = f"{report.failures} times in a row" if report.failures > 1 else "once"
            explanation = f"health check failed {often}: {explanation}"
            if report.kill and self._health.initializing:
                explanation += NEVER_HEALTHY
            self._log(f"task {self._plan.task_id}: {explanation}")
        self._owner.health_changed(self._plan.task_id, report.healthy, explanation)
        if report.kill:
            self._unhealthy = explanation
            self._owner.kill_unhealthy(self._plan.task_id)

    def _on_readiness_result(self, code: int | None, explanation: str) -> None:
        self._readiness, is_news = checks.on_readiness_result(
            self._readiness, self._reactor.now(), code, explanation
        )
        if is_news:
            self._log(f"task {self._plan.task_id}: readiness check: {explanation}")
            self._owner.readiness_changed(self._plan.task_id, code, explanation)

    def _stop_checks(self) -> None:
        for runner in self._checks:
            runner.stop()
        self._checks = []

    # The end

    def _conclude(
        self,
        state: str,
        message: str,
        by_itself: bool = False,
        reason: str | None = None,
        causes: Causes = NO_CAUSES,
    ) -> None:
        """End the task when nothing is left of it; its outcome is known.

        `by_itself`: a command of the task has failed, so that its output may tell why.
        """

        reports = self._plan.launch.reports

        def complete() -> tuple[str, Causes]:
            told = self._runner.last_lines()
            if not by_itself:
                said = told[1:] if state == "TASK_FINISHED" and reports else ()
                return ": ".join(filter(None, (message, *said))), causes
            line = most_telling(told)
            lacks = interpreter.missing(line, self._plan.sandbox, self._plan.volumes)
            texts, found = self._lacks(causes.codes)
            return ": ".join(filter(None, (message, *texts, line, lacks))), found

        self._outcome = (state, complete, reason)
        self._stop_checks()
        self._runner.detach()
        self._sweep()

    def _lacks(self, codes: tuple[str, ...]) -> tuple[list[str], Causes]:
        """Return what the machine does not give the task, whatever its server says of that: in
        words, and as causes besides these `codes`."""
        # Nothing of the task is left by now: who has its ports is somebody else.
        taken = port_users.used(self._plan.ports, self._plan.address)
        full = disk_space.full(self._plan.sandbox, self._plan.volumes.paths)
        if taken:
            codes += (PORT_IN_USE,)
        if full:
            codes += (DISK_FULL,)
        volumes = tuple(path for path in full if path is not None)
        return [taken, "; ".join(full.values())], Causes(codes, volumes)

    def _sweep(self) -> None:
        """Kill remaining processes and check again until none is left. A killed task gets its grace
        period first.
        """
        left = self._runner.left()
        if not left:
            self._end()
            return
        if self._killing and self._reactor.now() < self._kill_at:
            self._reactor.call_later(GENTLE_SWEEP, self._sweep)
            return
        self._runner.kill()
        delay = min(FIRST_SWEEP * 2.0 ** min(self._sweeps, 10), LAST_SWEEP)
        self._sweeps += 1
        if self._sweeps % 60 == 0:
            self._tell_hanging()
        self._reactor.call_later(delay, self._sweep)

    def _end(self) -> None:
        assert self._outcome is not None
        if self._kill_timer is not None:
            self._kill_timer.cancel()
        self._runner.close()
        state, complete, reason = self._outcome
        message, causes = complete()
        self._owner.ended(self._plan.task_id, state, message, reason, causes)
        self._gate.left(self, message if state == "TASK_FAILED" else None, causes)


def _background(left: Sequence[object]) -> str:
    """Return a remark if a command has ended but left processes running; "" otherwise."""
    if not left:
        return ""
    names = ", ".join(map(str, left))
    return (
        f"; it left {names} running in the background, which will be killed: run the server in the "
        "foreground"
    )
