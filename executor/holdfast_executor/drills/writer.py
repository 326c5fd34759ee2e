"""The job that gives numbers to the command `write`, one at a time, and notes its answers."""

from __future__ import annotations

import re
from collections.abc import Mapping

from holdfast_executor.contract.drill import (
    MAX_STRETCHES,
    NUMBERS_OF_A_JOB,
    PAUSE_SECONDS,
    WRITES_PER_SECOND,
    Stretch,
)
from holdfast_executor.drills.job import RunningJob
from holdfast_executor.output import TAIL_SIZE, telling_line
from holdfast_executor.runner import CannotAttach, Exit

RETRY_SECONDS = 0.25
MOST_OUTPUT = 1 << 20
"""Bytes that the command may print for one write."""

_ANSWER = re.compile(rb"^(\d+)([ \t].*)?$", re.MULTILINE)


class Writer(RunningJob):
    """A write is under way from its number until its answer, the command's end or its timeout."""

    _is_under_way = _is_last = False
    _sent_at = 0.0
    _started_with: Mapping[str, str] | None = None
    _other_lines = b""

    def _begin(self) -> None:
        self._write()

    def _on_time(self) -> None:
        self._is_last = True
        if not self._is_under_way:
            self.end()

    def _write(self) -> None:
        command = self._command
        if command is None:
            try:
                command = self._start_command(MOST_OUTPUT)
            except CannotAttach as error:
                self._fail(f"it could not start: {error}")
                return
            self._started_with = self.order.variables
        number = (self.state.attempted or self.order.number * NUMBERS_OF_A_JOB) + 1
        self.state = self.state._replace(attempted=number)
        self._is_under_way, self._sent_at, self._other_lines = True, self._site.reactor.now(), b""
        self._later(self.order.timeout, self._on_timeout)
        command.send(b"%d" % number)
        self._changed(False)

    def _on_lines(self, lines: bytes) -> None:
        if not self._is_under_way:
            return
        number = b"%d" % self.state.attempted
        answers = _ANSWER.finditer(lines) if number in lines else ()
        answer = next((each for each in answers if each[1] == number), None)
        if answer is None:
            self._other_lines = lines[-TAIL_SIZE:]
        elif answer[2] is None:
            self._acknowledge()
        else:
            reason = telling_line(answer[2]) or self._explained("it gave no reason")
            if self._started_with != self.order.variables:  # it may be asking at an old address
                self._kill_command()
            self._fail(reason)

    def _on_timeout(self) -> None:
        self._on_exit(Exit(None, f"no answer within {self.order.timeout:g} s"))

    def _on_exit(self, exited: Exit) -> None:
        reason = self._explained(exited.description)
        if reason == exited.description and (other := telling_line(self._other_lines)):
            reason += f"; it printed: {other}"
        self._kill_command()
        self._fail(reason)

    def _acknowledge(self) -> None:
        number, now, stretches = self.state.attempted, self._site.now(), self.state.stretches
        last = stretches[-1] if stretches else None
        if last is not None and last.last == number - 1 and now - last.ended <= PAUSE_SECONDS:
            stretches = (*stretches[:-1], last._replace(last=number, ended=now))
        else:
            stretches = (*stretches, Stretch(number, number, now, now))
        self.state = self.state._replace(stretches=stretches)
        self._go_on(self._sent_at + 1 / WRITES_PER_SECOND - self._site.reactor.now())

    def _fail(self, reason: str) -> None:
        self.state = self.state._replace(failure=reason)
        self._go_on(RETRY_SECONDS)

    def _go_on(self, pause: float) -> None:
        self._is_under_way = False
        has_numbers = self.state.attempted < (self.order.number + 1) * NUMBERS_OF_A_JOB - 1
        if self._is_last or not has_numbers or len(self.state.stretches) >= MAX_STRETCHES:
            self.end()
        else:
            self._later(pause, self._write)
            self._changed(False)
