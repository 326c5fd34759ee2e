"""One start of a probe's command, beside a task, as an operator's command runs."""

from __future__ import annotations

from collections.abc import Callable

from holdfast_executor.output import telling_line
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import Exit, OperatorCommand
from holdfast_executor.task import Task

LONGEST_LINE, KEPT_ERRORS = 64 * 1024, 32 * 1024
BURST, REST_SECONDS = 64 * 1024, 0.01
"""After so many bytes of output the command waits so long: the loop has other work, too."""


class Command:
    """Starts at once, or raises CannotAttach.

    `on_lines` gets whole lines of its stdout, without the last newline; `unfinished` is what
    follows them. `on_end` gets its exit; that has no code if the command was killed because it has
    written more than `most` bytes since the last input. After `kill` neither is called.
    """

    def __init__(
        self,
        reactor: Reactor,
        task: Task,
        command: OperatorCommand,
        most: int,
        on_lines: Callable[[bytes], None],
        on_end: Callable[[Exit], None],
    ) -> None:
        self._reactor = reactor
        self._most = most
        self._on_lines = on_lines
        self._on_end = on_end
        self.unfinished = self._errors = b""
        self._written = self._burst = 0
        self._is_over = self._is_input_held = False
        self._attached = task.attach(command, self)

    def send(self, line: bytes) -> None:
        """Give it a line, unless earlier ones still wait for it."""
        self._written, self._errors = 0, b""
        if not self._is_input_held:
            self._attached.write(line + b"\n")

    def end_input(self) -> None:
        self._attached.end_input()

    def kill(self) -> None:
        if not self._is_over:
            self._is_over = True
            self._attached.kill()

    def explained(self, what: str) -> str:
        """Return `what`, with the telling line of its stderr since the last input."""
        return ": ".join(filter(None, (what, telling_line(self._errors))))

    def output(self, stream: int, data: bytes) -> None:
        if self._is_over:
            return
        self._written += len(data)
        self._pace(len(data))
        if stream == 2:
            self._errors = (self._errors + data)[-KEPT_ERRORS:]
        else:
            lines, newline, self.unfinished = (self.unfinished + data).rpartition(b"\n")
            if newline:
                self._on_lines(lines)
        if len(self.unfinished) > LONGEST_LINE:
            self._give_up(f"it has printed a line of more than {LONGEST_LINE >> 10} KB")
        elif self._written > self._most:
            self._give_up(f"it has printed more than {self._most >> 20} MB")

    def exited(self, exited: Exit) -> None:
        if not self._is_over:
            self._is_over = True
            self._on_end(exited)

    def hold_input(self, held: bool) -> None:
        self._is_input_held = held

    def _give_up(self, reason: str) -> None:
        if not self._is_over:
            self.kill()
            self._on_end(Exit(None, reason))

    def _pace(self, size: int) -> None:
        self._burst += size
        if self._burst >= BURST:
            self._burst = 0
            self._attached.hold_output(True)
            self._reactor.call_later(REST_SECONDS, lambda: self._attached.hold_output(False))
