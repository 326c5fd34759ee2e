"""Runs one task: preparation, command, checks and kill; leaves no process behind."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from holdfast_executor import checks, interpreter, port_users
from holdfast_executor.check_runner import CheckRunner
from holdfast_executor.contract.causes import (
    DISK_FULL,
    HEALTH_CHECK,
    NO_CAUSES,
    NOT_STARTED,
    PORT_IN_USE,
    Causes,
)
from holdfast_executor.contract.launch import Hook
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState
from holdfast_executor.linux.processes import Process
from holdfast_executor.output import most_telling
from holdfast_executor.preparation import Failure, Step, TaskPlan
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.runner import (
    Attached,
    CannotAttach,
    CheckRun,
    Exit,
    Operator,
    OperatorCommand,
    Runner,
)
from holdfast_executor.volumes import disk_space

FIRST_SWEEP = 0.02
"""Seconds until the next check for remaining processes; doubled up to LAST_SWEEP."""
LAST_SWEEP = 1.0
GENTLE_SWEEP = 0.1
BY_SIGKILL = "killed by signal SIGKILL"
"""The scheduler knows by these words, which all releases use, that a grace period has run out."""

NEVER_HEALTHY = "; it never succeeded: if the server starts slowly, give it a longer grace-period"
HANGING_SECONDS = 10.0
"""Seconds after SIGKILL when a process counts as hanging."""


class Owner(Protocol):
    """Receives reports from a task. The last call is `ended`, when nothing is left of the task."""

    def update(self, task_id: str, state: str, message: str | None = None) -> None: ...

    def health_changed(self, task_id: str, healthy: bool, explanation: str) -> None: ...

    def kill_unhealthy(self, task_id: str) -> None: ...

    def readiness_changed(self, task_id: str, exit_code: int | None, explanation: str) -> None: ...

    def verdict_changed(self) -> None: ...

    def warnings_changed(self) -> None: ...

    def ended(
        self, task_id: str, state: str, message: str, reason: str | None, causes: Causes
    ) -> None: ...


class Task:
    """Takes a TaskPlan through the steps, as their StartingTask, then runs it with a Runner."""

    def __init__(
        self,
        reactor: Reactor,
        plan: TaskPlan,
        runner: Runner,
        *,
        steps: Sequence[Step],
        owner: Owner,
        log: Callable[[str], None],
    ) -> None:
        self._reactor = reactor
        self.plan = plan
        self._runner = runner
        self._steps = iter(steps)
        self._reached: list[Step] = []
        self._waits_in: Step | None = None
        self._owner = owner
        self._log = log
        self._checks: dict[str, CheckRunner] = {}
        self._streaks: dict[str, checks.Streak] = {}
        self._warnings: dict[str, checks.Warnings] = {}
        self._flapping: dict[str, checks.Flapping] = {}
        self._readiness = checks.ReadinessState()
        self._health = checks.HealthState(0.0)
        self._unhealthy = ""
        self._started = self._killing = self._cut_short = False
        self._kill_started = 0.0
        self._kill_at = 0.0
        self._kill_timer: Timer | None = None
        self._outcome: tuple[str, Callable[[], tuple[str, Causes]], str | None] | None = None
        self._sweeps = 0

    def proceed(self) -> None:
        """Go to the next step, or to the command. The first call starts the task."""
        if self._outcome is not None:
            return
        step = self._waits_in = next(self._steps, None)
        if step is None:
            self._runner.start(
                self.plan.launch.command,
                self._on_command_started,
                self._on_command_exit,
                partial(self._on_failure, "command"),
            )
        else:
            self._reached.append(step)
            step.prepare(self)

    def fail(self, message: str, causes: Causes = NO_CAUSES) -> None:
        if self._outcome is None:
            self._conclude("TASK_FAILED", message, causes=causes)

    def report(self, message: str) -> None:
        if self._outcome is None:
            self._owner.update(self.plan.task_id, "TASK_STARTING", message)

    def run(self, hook: Hook, on_success: Callable[[], None]) -> None:
        if self._outcome is not None:
            return
        name, step = f"{hook.name} hook", self._waits_in
        timer: Timer | None = None
        timed_out = False

        def on_started() -> None:
            nonlocal timer
            timer = self._reactor.call_later(hook.timeout_seconds, on_timeout)

        def on_timeout() -> None:
            nonlocal timed_out
            timed_out = True
            self._runner.kill()

        def on_exit(exited: Exit) -> None:
            if timer is not None:
                timer.cancel()
            if self._killing:
                self._conclude("TASK_KILLED", f"killed during its {name}")
            elif timed_out:
                message = f"{name}: not finished within {hook.timeout_seconds:g} s"
                self._conclude("TASK_FAILED", message, True)
            elif exited.code != 0:
                message = f"{name}: {exited.description}"
                self._conclude("TASK_FAILED", message, True, exited.reason, Causes(exited.causes))
            else:
                self._waits_in = step
                on_success()

        self._waits_in = None  # a kill ends the hook first
        self._runner.start(hook.command, on_started, on_exit, partial(self._on_failure, name))

    def kill(self, grace: float, with_signal: bool = True) -> None:
        """Send the kill signal now, and SIGKILL to everything left after `grace` seconds.

        A second call can only shorten that. Without `with_signal` there is only SIGKILL.

        Source: `CommandExecutorProcess::kill` of Mesos.
        """
        if self._outcome is not None and not self._killing:
            return
        now = self._reactor.now()
        if not self._killing:
            self._killing = True
            self._kill_started = now
            self._kill_at = now + grace
            self._owner.update(self.plan.task_id, "TASK_KILLING")
            self._stop_checks()
            if with_signal:
                self._runner.terminate()
        elif self._kill_started + grace >= self._kill_at:
            return
        else:
            self._kill_at = self._kill_started + grace
        if self._kill_timer is not None:
            self._kill_timer.cancel()
        self._kill_timer = self._reactor.call_later(self._kill_at - now, self._kill_all)
        if self._waits_in is not None and self._outcome is None:
            self._conclude("TASK_KILLED", f"killed while waiting for {self._waits_in.waits_for}")

    @property
    def runs(self) -> bool:
        """Whether its command runs, and was not asked to end."""
        return self._started and not self._killing and self._outcome is None

    def processes(self, with_strays: bool) -> Sequence[Process]:
        """As `Runner.processes`."""
        return self._runner.processes(with_strays)

    def crash(self) -> None:
        """Send SIGKILL to all of it, so that it fails as if somebody else had done that."""
        self._stop_checks()
        self._runner.kill()

    def attach(self, command: OperatorCommand, operator: Operator) -> Attached:
        """Run an operator's command in the same place. Raises CannotAttach."""
        if self._outcome is not None:
            raise CannotAttach("its task has ended")
        return self._runner.attach(command, operator)

    def check_states(self) -> dict[str, CheckState]:
        """Return the state of the checks that run, by kind."""
        now = self._reactor.now()
        states: dict[str, CheckState] = {}
        for kind, runner in self._checks.items():
            state = CheckState(
                round(now - runner.last, 1), round(runner.due - now, 1), refusal=runner.refusal
            )
            streak = self._streaks.get(kind)
            if streak is not None and streak.failing_since is not None:
                lasted = round(now - streak.failing_since, 1)
                state = state._replace(failing_for=lasted, output=streak.output)
            flapping = self._flapping.get(kind, checks.Flapping())
            of_flaps = checks.Warnings(flapping.warning(kind), flapping.since or 0.0)
            of_steps = () if states else (step.warnings for step in self._reached)
            known = (self._warnings.get(kind), of_flaps, *of_steps)
            if found := [w for w in known if w and w.lines]:
                lasted = round(now - min(each.since for each in found), 1)
                lines = "\n".join(each.lines for each in found)
                state = state._replace(warnings=lines, warning_for=lasted)
            states[kind] = state
        return states

    def _kill_all(self) -> None:
        self._cut_short = self._cut_short or bool(self._runner.left())
        self._runner.kill()
        self._kill_timer = self._reactor.call_later(HANGING_SECONDS, self._tell_hanging)

    def _tell_hanging(self) -> None:
        """Report hanging processes. Nothing else can use the volumes until they have ended."""
        names = ", ".join(map(str, self._runner.left()))
        message = (
            f"SIGKILL has not ended {names} yet: Linux waits, for example for a disk that does "
            "not answer. The process ends when the disk is back or the machine restarts"
        )
        self._log(f"task {self.plan.task_id}: {message}")
        self._owner.update(self.plan.task_id, "TASK_RUNNING", message)

    # The command

    def _on_failure(self, what: str, reason: str) -> None:
        if self._killing:
            self._conclude("TASK_KILLED", f"killed before its {what} started")
        else:
            message = f"{what} could not start: {reason}"
            self._conclude("TASK_FAILED", message, causes=Causes((NOT_STARTED,)))

    def _on_command_started(self) -> None:
        if self._killing:
            return
        self._started = True
        self._owner.update(self.plan.task_id, "TASK_RUNNING")
        if self.plan.health is not None:
            self._health = checks.HealthState(started=self._reactor.now())
            self._check(HEALTH, self.plan.health[0], self._on_health_result)
        if self.plan.readiness is not None:
            self._check(READINESS, self.plan.readiness, self._on_readiness_result)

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
        self, kind: str, check: checks.CommandCheck, on_result: Callable[[int | None, str], None]
    ) -> None:
        def pause(took: float) -> float:
            if kind == HEALTH:
                return check.interval
            now = self._reactor.now()
            return checks.readiness_pause(check.interval, self._streaks.get(kind), now, took)

        def on_warnings(lines: str) -> None:
            before = self._warnings.get(kind, checks.Warnings())
            self._warnings[kind], is_news = checks.on_warnings(before, self._reactor.now(), lines)
            if is_news:
                self._owner.warnings_changed()

        def on_refusal(why: str) -> None:
            if why and kind == READINESS and kind not in self._streaks:
                on_result(None, why)  # it was never ready, and this is the reason
            else:
                self._log(f"task {self.plan.task_id}: {kind} check: {why or 'it runs again'}")
            self._owner.verdict_changed()

        run = self._check_run(kind, check)
        self._checks[kind] = CheckRunner(
            self._reactor, check, run, on_result, on_warnings, pause, on_refusal
        )

    def _check_run(self, kind: str, check: checks.CommandCheck) -> CheckRun:
        for each in self.plan.launch.port_checks:
            if each.kind == kind:
                from holdfast_executor.port_check import PortCheckRun

                return PortCheckRun(self._reactor, each, self.plan.address)
        return self._runner.check_run(check)

    def _note(self, kind: str, passed: bool, explanation: str) -> bool:
        """Note a result that counts. Return whether the check begins or ceases to be failing."""
        before = self._streaks.get(kind, checks.Streak())
        after = self._streaks[kind] = checks.streak_after(
            checks.PATIENCE[kind], before, self._reactor.now(), passed, explanation
        )
        flapped = self._flapping.get(kind, checks.Flapping())
        self._flapping[kind] = checks.flapping_after(
            flapped, self._reactor.now(), passed, explanation
        )
        if self._flapping[kind].since != flapped.since:
            self._owner.warnings_changed()
        changed = after.failing_since != before.failing_since
        if changed:
            self._owner.verdict_changed()
        return changed

    def _on_health_result(self, code: int | None, explanation: str) -> None:
        assert self.plan.health is not None
        self._health, report = checks.on_health_result(
            self.plan.health[1], self._health, self._reactor.now(), code == 0
        )
        if code == 0 or report is not None:  # else it is in its grace period
            self._note(HEALTH, code == 0, explanation)
        if report is None:
            return
        if not report.healthy:
            often = f"{report.failures} times in a row" if report.failures > 1 else "once"
            explanation = f"health check failed {often}: {explanation}"
            if report.kill and self._health.initializing:
                explanation += NEVER_HEALTHY
            self._log(f"task {self.plan.task_id}: {explanation}")
        self._owner.health_changed(self.plan.task_id, report.healthy, explanation)
        if report.kill:
            self._unhealthy = explanation
            self._owner.kill_unhealthy(self.plan.task_id)

    def _on_readiness_result(self, code: int | None, explanation: str) -> None:
        self._readiness, is_news = checks.on_readiness_result(
            self._readiness, self._reactor.now(), code, explanation
        )
        was_ready = READINESS in self._streaks
        if (was_ready or code == 0) and self._note(READINESS, code == 0, explanation):
            verdict = "passes again" if code == 0 else f"keeps failing: {explanation}"
            self._log(f"task {self.plan.task_id}: readiness check {verdict}")
        if is_news and not was_ready:
            self._log(f"task {self.plan.task_id}: readiness check: {explanation}")
        if is_news:  # a single failure makes `min-ready-secs` begin again
            self._owner.readiness_changed(self.plan.task_id, code, explanation)

    def _stop_checks(self) -> None:
        for runner in self._checks.values():
            runner.stop()
        self._checks = {}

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

        reports = self.plan.launch.reports

        def complete() -> tuple[str, Causes]:
            told = self._runner.last_lines()
            if not by_itself:
                said = told[1:] if state == "TASK_FINISHED" and reports else ()
                return ": ".join(filter(None, (message, *said))), causes
            line = most_telling(told)
            lacks = interpreter.missing(line, self.plan.sandbox, self.plan.volumes)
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
        taken = port_users.used(self.plan.ports, self.plan.address)
        full = disk_space.full(self.plan.sandbox, self.plan.volumes.paths)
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
        self._cut_short = self._killing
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
        if self._cut_short and self._kill_at > self._kill_started and BY_SIGKILL not in message:
            message += f"; what it had left running was {BY_SIGKILL}"
        self._owner.ended(self.plan.task_id, state, message, reason, causes)
        for step in reversed(self._reached):
            step.release(self, Failure(message, causes) if state == "TASK_FAILED" else None)


def _background(left: Sequence[object]) -> str:
    """Return a remark if a command has ended but left processes running; "" otherwise."""
    if not left:
        return ""
    names = ", ".join(map(str, left))
    return (
        f"; it left {names} running in the background, which will be killed: run the server in the "
        "foreground"
    )
