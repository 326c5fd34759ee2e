"""One process of restic, which is ended if it takes too long or gets no further.

restic 0.18 tries again for 15 minutes if a repository does not answer, and none gives up on a disk
that hangs. Part of the program on agents, and used by the scheduler: Python 3.8 and the standard
library are all it has.
"""

from __future__ import annotations

import fcntl
import os
import select
import signal
import subprocess
import time
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any, Callable, Iterator, Mapping, NamedTuple, Sequence

from holdfast.agent.backup import ending
from holdfast.agent.backup.commands import die_with_parent
from holdfast.agent.backup.pipes import BlockInPipe, read_block, unread
from holdfast_executor.linux.processes import read_process

BLOCK = 1 << 20
F_SETPIPE_SZ = 1031

LOOK_SECONDS = 0.5
"""The time between two looks at a process that is silent."""

GRACE_SECONDS = 2.0
"""The time that restic gets to remove its lock."""

ERROR_BYTES = 1 << 18
"""How much of the end of its errors is kept."""

PROGRESS_BYTES, PROGRESS_TICKS = 1 << 16, 100
"""Traffic and processor time that are more than tries to connect."""


class Limits(NamedTuple):
    """The seconds that a call may take in all (None for any), and without progress."""

    total: float | None
    stall: float


class Owner(NamedTuple):
    """Who a restic that root starts works as, and so who gets the files that it makes."""

    user: int
    group: int
    groups: Sequence[int]


def _become(owner: Owner) -> None:
    """The real user stays root, so the owner cannot read the credentials of the process."""
    os.setgroups(owner.groups)
    os.setegid(owner.group)
    os.seteuid(owner.user)
    die_with_parent()  # a change of the user undoes it


def _give_way() -> None:
    os.nice(5)
    die_with_parent()


class Ended(NamedTuple):
    """`code` is the exit code; None if it was ended after `waited` seconds."""

    code: int | None
    errors: str
    output: bytes = b""
    waited: float = 0.0


class Broke(Exception):
    """restic takes or gives no more; `Call.end` tells why."""


def widen(pipe: int) -> None:
    """Let a pipe hold a whole block."""
    with suppress(OSError):  # it is only faster so, and a user may have no right to more
        fcntl.fcntl(pipe, F_SETPIPE_SZ, BLOCK)


class Call:
    """Starts restic. It dies with this program, so it never takes half a stream for a whole.

    Only the time in which the caller waits for it counts as a stall. `show` gets its errors as
    they come. With `gives_way` it has a lower priority.
    """

    def __init__(
        self,
        words: Sequence[str],
        environment: Mapping[str, str],
        limits: Limits,
        show: Callable[[bytes], object] | None = None,
        cwd: str | None = None,
        owner: Owner | None = None,
        gives_way: bool = False,
    ) -> None:
        ending.must_go_on()
        pipe = subprocess.PIPE
        with ExitStack() as later:
            how: dict[str, Any] = {"preexec_fn": _give_way if gives_way else die_with_parent}
            if owner is not None:  # who may not enter the folder of the program
                program = later.enter_context(open(words[0], "rb")).fileno()
                how = {"executable": f"/proc/self/fd/{program}", "pass_fds": (program,)}
                how["preexec_fn"] = partial(_become, owner)
            self._process = process = subprocess.Popen(
                words,
                env=dict(environment),
                cwd=cwd,
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                bufsize=0,
                **how,
            )
        assert process.stdin is not None
        assert process.stdout is not None
        assert process.stderr is not None
        self.pid = process.pid
        self._input, self._output, self._stderr = process.stdin, process.stdout, process.stderr
        os.set_blocking(self._input.fileno(), False)
        self._limits, self._show = limits, show
        self._begun = time.monotonic()
        self._errors = bytearray()
        self._waited = 0.0
        self._is_fed = self._was_ended = False

    def __enter__(self) -> Call:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    @property
    def has_succeeded(self) -> bool:
        """Otherwise it may have left its lock, even after SIGINT, and with any exit code."""
        return self._process.returncode == 0 and not self._was_ended

    def close(self) -> None:
        """End it before its input ends, so that nothing is saved of a part."""
        self._was_ended |= self._process.poll() is None
        try:
            for number in (signal.SIGINT, signal.SIGKILL):
                self._process.send_signal(number)
                with suppress(subprocess.TimeoutExpired):  # a disk that hangs holds even this
                    self._process.wait(GRACE_SECONDS)
        finally:
            self._process.kill()
            for pipe in (self._input, self._output, self._stderr):
                pipe.close()

    def write(self, block: bytes) -> None:
        """Hand it a block. Raises Broke."""
        if block and not self._is_fed:
            widen(self._input.fileno())
            self._is_fed = True
        written = 0
        while written < len(block):
            self._wait_for(self._input.fileno(), select.POLLOUT)
            try:
                written += os.write(self._input.fileno(), memoryview(block)[written:])
            except BrokenPipeError:
                raise Broke from None

    def blocks(self) -> Iterator[bytes]:
        """End its input, and yield its output. `end` tells whether that was all."""
        for pipe in self._whenever_readable():
            if not (block := read_block(pipe)):
                return
            yield block

    def unread_blocks(self, length: int) -> Iterator[BlockInPipe]:
        """Yield up to so many bytes of its output without reading them. `blocks` has the rest."""
        for pipe in self._whenever_readable():
            if not (size := min(unread(pipe), length)):
                return
            length -= size
            block = BlockInPipe(pipe, size)
            yield block
            bytes(block)  # drops what its consumer has not taken

    def _whenever_readable(self) -> Iterator[int]:
        """End its input. Yield the pipe of its output each time that can be read, up to a limit."""
        ending.must_go_on()
        self._input.close()
        widen(self._output.fileno())
        with suppress(Broke):
            while not self._waited:
                self._wait_for(self._output.fileno(), select.POLLIN)
                yield self._output.fileno()

    def end(self) -> Ended:
        """End its input, and return what came of it."""
        output = b"" if self._waited else b"".join(self.blocks())
        if not self._waited:
            try:
                self._process.wait(self._limits.stall)
            except subprocess.TimeoutExpired:
                self._waited = self._limits.stall
        while not self._stderr.closed and _is_readable(self._stderr.fileno()):
            self._take_errors()
        errors = self._errors.decode("utf-8", "replace")
        code = None if self._waited else self._process.returncode
        return Ended(code, errors, output, self._waited)

    def _wait_for(self, pipe: int, event: int) -> None:
        """Return when the pipe is ready. Raises Broke at a limit."""
        since = looked = time.monotonic()
        used, complains = None, False
        while True:
            ready = select.poll()
            ready.register(pipe, event)
            if not self._stderr.closed:
                ready.register(self._stderr, select.POLLIN)
            found = dict(ready.poll(LOOK_SECONDS * 1000))
            if found.keys() - {pipe}:
                self._take_errors()
                complains = self._is_fed  # then its traffic may be the same upload again and again
            now = time.monotonic()
            if self._limits.total is not None and now - self._begun > self._limits.total:
                self._waited = self._limits.total
                raise Broke
            if pipe in found:
                return
            if now - looked >= LOOK_SECONDS:
                looked, using = now, _used(self.pid)
                if used is None:
                    used = using
                elif using[0] - used[0] >= PROGRESS_BYTES or using[1] - used[1] >= PROGRESS_TICKS:
                    used, since = using, since if complains else now
            if now - since > self._limits.stall:
                self._waited = self._limits.stall
                raise Broke

    def _take_errors(self) -> None:
        if text := os.read(self._stderr.fileno(), 1 << 16):
            self._errors += text
            del self._errors[:-ERROR_BYTES]
            if self._show is not None:
                self._show(text)
        else:
            self._stderr.close()


def _is_readable(pipe: int) -> bool:
    ready = select.poll()
    ready.register(pipe, select.POLLIN)
    return bool(ready.poll(0))


def _used(pid: int) -> tuple[int, int]:
    """Return the bytes that a process has read and written, and its ticks of processor time."""
    traffic, found = 0, read_process(pid)
    # It may have ended, or the kernel does not count traffic.
    with suppress(OSError), open(f"/proc/{pid}/io") as file:
        traffic = sum(map(int, file.read().split()[1:4:2]))
    return traffic, found.ticks if found else 0
