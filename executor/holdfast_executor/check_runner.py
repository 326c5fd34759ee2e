"""Runs a check's command repeatedly while a task runs."""

from __future__ import annotations

import re
from collections.abc import Callable

from holdfast_executor import port_users
from holdfast_executor.checks import CommandCheck
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.runner import CheckResult, CheckRun, Refusal

LONGEST_COMMAND = 100
USUAL_TIMEOUT = 60.0
"""A check without a timeout is late after so many seconds."""
REFUSALS = 3
"""So many refusals in a row are reported, even if each could have been a passing fault."""

_REFUSED = re.compile(r"refused|[Cc]ould ?n[o']t connect|no response")
"""Matches what clients say when nobody listens where they ask."""


class CheckRunner:
    """Calls `on_result(exit code or None, explanation)` after every run with a result.

    None means no exit code: the command did not start, or timed out. `pause` returns the seconds
    until the next run, given those that the last one took. `last` is the time of the last result,
    and `due` that by which the next one should be there. `on_warnings` gets the warnings of each
    run that has ended by itself. `refusal` says why the agent does not run the check, and
    `on_refusal` gets it when that begins, and "" when it ends.
    """

    def __init__(
        self,
        reactor: Reactor,
        check: CommandCheck,
        run: CheckRun,
        on_result: Callable[[int | None, str], None],
        on_warnings: Callable[[str], None],
        pause: Callable[[float], float],
        on_refusal: Callable[[str], None],
    ) -> None:
        self._reactor = reactor
        self._check = check
        self._run = run
        self._on_result = on_result
        self._on_warnings = on_warnings
        self._pause = pause
        self._on_refusal = on_refusal
        self._refusals = 0
        self.refusal = ""
        self._began = self.last = reactor.now()
        self.due = self.last + check.delay + (check.timeout or USUAL_TIMEOUT)
        self._stopped = False
        self._timed_out = False
        self._timer: Timer = reactor.call_later(check.delay, self._start)

    def stop(self) -> None:
        """Stop the check: kill a running command, and report no more results."""
        self._stopped = True
        self._timer.cancel()
        self._run.kill()

    def _start(self) -> None:
        self._timed_out = False
        self._began = self._reactor.now()
        if self._check.timeout is not None:
            self._timer = self._reactor.call_later(self._check.timeout, self._on_timeout)
        self._run.start(self._on_done)

    def _on_timeout(self) -> None:
        self._timed_out = True
        self._run.kill()

    def _refused(self, refusal: Refusal) -> None:
        self._refusals += 1
        if refusal.lasts or self._refusals >= REFUSALS:
            before, self.refusal = self.refusal, refusal.explanation
            if not before:
                self._on_refusal(self.refusal)

    def _on_done(self, result: CheckResult | Refusal | None) -> None:
        self._timer.cancel()
        if self._stopped:
            return
        if isinstance(result, Refusal):
            self._refused(result)
            result = None
        # A check that writes nothing is told by its command.
        command = " ".join(self._check.command.split())[:LONGEST_COMMAND]
        said = (result.explanation if result else "") or f"`{command}` wrote nothing"
        if self._timed_out:
            self._on_result(None, f"no result within {self._check.timeout:g} s: {said}")
        elif result is not None and (result.code is None or not command):
            self._on_result(result.code, result.explanation)
        elif result is not None:
            self._on_warnings(result.warnings)
            if result.code and _REFUSED.search(said) and (where := port_users.listening()):
                said += f"; the instance listens at {where}"
            self._on_result(result.code, f"exit code {result.code}: {said}")
        now = self._reactor.now()
        pause = self._pause(now - self._began)
        if self._timed_out or result is not None:
            self.last, self.due = now, now + pause + (self._check.timeout or USUAL_TIMEOUT)
            self._refusals = 0
            if self.refusal:
                self.refusal = ""
                self._on_refusal("")
        if not self._stopped:
            self._timer = self._reactor.call_later(pause, self._start)
