"""A command that an operator runs beside a task's processes, on a terminal or on pipes."""

from __future__ import annotations

import contextlib
import fcntl
import os
import struct
import termios
from collections.abc import Callable, Sequence
from functools import partial

from holdfast_executor.contract.launch import RLimit
from holdfast_executor.process import SpawnError, describe_exit, exit_code, spawn
from holdfast_executor.reactor import READ, WRITE, Reactor
from holdfast_executor.runner import CannotAttach, Exit, Operator, OperatorCommand, Terminal

READ_SIZE = 16 * 1024
LAST_READS = 1024
"""More than a pipe or terminal holds. A process that has escaped the kill might write for ever."""
END_OF_INPUT = b"\x04"
"""The character that Ctrl-D sends."""


class AttachedProcess:
    """Starts at once. `kill` kills it and all that it has started, wherever that is now."""

    def __init__(
        self,
        reactor: Reactor,
        command: OperatorCommand,
        folder: str,
        rlimits: Sequence[RLimit],
        operator: Operator,
        kill: Callable[[], None],
    ) -> None:
        """Raises CannotAttach."""
        self._reactor = reactor
        self._operator = operator
        self._terminal = terminal = command.terminal
        self.kill = kill
        self._unread = bytearray()
        self._input_ends = False
        try:
            ours, theirs = _terminal(terminal) if terminal else _pipes()
        except OSError as error:
            raise CannotAttach(f"it has no terminal or pipe left: {error.strerror}") from None
        self._input: int | None = ours[0]
        self._outputs = {fd: number for number, fd in enumerate(ours[1:], 1)}
        try:
            self.pid = spawn(
                command.arguments,
                command.environment,
                folder,
                theirs[1],
                theirs[2],
                rlimits,
                stdin=theirs[0],
                has_terminal=terminal is not None,
            )
        except SpawnError as error:
            for fd in ours:
                os.close(fd)
            raise CannotAttach(str(error)) from None
        finally:
            for fd in set(theirs):
                os.close(fd)
        for fd in ours:
            os.set_blocking(fd, False)
        self.hold_output(False)
        reactor.on_exit(self.pid, self._on_exit)

    def write(self, data: bytes) -> None:
        self._unread += data
        self._feed()

    def end_input(self) -> None:
        if self._terminal is not None:
            self.write(END_OF_INPUT)
            return
        self._input_ends = True
        self._feed()

    def resize(self, terminal: Terminal) -> None:
        if self._terminal is not None and self._input is not None:
            _set_size(self._input, terminal)

    def hold_output(self, held: bool) -> None:
        for fd in self._outputs:
            if held:
                self._reactor.unwatch(fd)
            else:
                self._reactor.watch(fd, READ, partial(self._read, fd))

    def _feed(self) -> None:
        """Write what the command takes, and wait with the rest until it reads again."""
        if self._input is None:
            return
        try:
            while self._unread:
                del self._unread[: os.write(self._input, self._unread[:READ_SIZE])]
        except BlockingIOError:
            self._reactor.watch(self._input, WRITE, self._feed)
            self._operator.hold_input(True)
            return
        except OSError:  # it has closed its input, and needs no more
            self._unread.clear()
        self._reactor.unwatch(self._input)
        self._operator.hold_input(False)
        if self._input_ends:
            os.close(self._input)
            self._input = None

    def _read(self, fd: int) -> bool:
        """Hand on what there is; return whether there was anything."""
        try:
            data = os.read(fd, READ_SIZE)
        except BlockingIOError:
            return False
        except OSError:  # nobody has the terminal any more
            data = b""
        if data:
            self._operator.output(self._outputs[fd], data)
        else:
            self._reactor.unwatch(fd)
        return bool(data)

    def _on_exit(self, status: int) -> None:
        """End its background processes, which must not hold up its own end."""
        self.kill()
        for fd in self._outputs:
            for _ in range(LAST_READS):
                if not self._read(fd):
                    break
            self._reactor.unwatch(fd)
            os.close(fd)
        self._outputs = {}
        if self._input is not None:
            self._reactor.unwatch(self._input)
            os.close(self._input)
            self._input = None
        code = exit_code(status)
        self._operator.exited(Exit(code, describe_exit(code)))


def _terminal(size: Terminal) -> tuple[tuple[int, ...], tuple[int, int, int]]:
    """Our ends, for input and output, and those of the command."""
    ours, theirs = os.openpty()
    _set_size(ours, size)
    return (os.dup(ours), ours), (theirs, theirs, theirs)


def _pipes() -> tuple[tuple[int, ...], tuple[int, int, int]]:
    with contextlib.ExitStack() as opened:
        ends = []
        for _ in range(3):
            ends.append(os.pipe())
            for fd in ends[-1]:
                opened.callback(os.close, fd)
        opened.pop_all()
    (stdin, ours), (out, stdout), (err, stderr) = ends
    return (ours, out, err), (stdin, stdout, stderr)


def _set_size(fd: int, size: Terminal) -> None:
    fcntl.ioctl(fd, termios.TIOCSWINSZ, struct.pack("HHHH", size.rows, size.columns, 0, 0))
