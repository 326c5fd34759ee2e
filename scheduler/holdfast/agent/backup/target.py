"""Where a backup is restored: the `Target` of the steps."""

from __future__ import annotations

import os
import select
import signal
import subprocess
from contextlib import contextmanager
from typing import Callable, Iterator, Mapping, Sequence

from holdfast.agent.backup import files
from holdfast.agent.backup.commands import NO_IMAGE, failed_with, running
from holdfast.agent.backup.failed_lines import FailedLines
from holdfast.agent.backup.isolation import NOT_ISOLATED
from holdfast.agent.backup.output import Output
from holdfast.agent.backup.pipes import BlockInPipe, unread
from holdfast.agent.backup.read_only import ReadOnlyFiles
from holdfast.agent.backup.restic_call import LOOK_SECONDS, widen
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.stream import Block

KILLED = (-signal.SIGKILL, 128 + signal.SIGKILL)
"""The exit codes of a command that was killed, as the kernel does if memory runs out."""

FULL_BYTES = 1 << 20
"""A disk with less room may have made a command fail."""


class Volumes:
    """The volumes of the instance. For a test restore, `isolate` puts those in the folder `place`
    in their stead, for the command of a key. Commands write to the `output`."""

    def __init__(
        self,
        paths: Sequence[str],
        environment: Mapping[str, str],
        output: Output,
        lines: FailedLines,
        isolate: Callable[[str], Callable[[], None]] | None = None,
        place: str = "",
    ) -> None:
        self._environment, self._isolate, self._place = environment, isolate, place
        self._paths, self._output, self._lines = paths, output, lines

    def has_files(self) -> bool:
        return files.has_files([os.path.join(self._place, path) for path in self._paths])

    def result(self) -> str:
        return self._output.result()

    def fill(self, command: str, blocks: Iterator[Block], variables: Mapping[str, str]) -> int:
        if command:
            return self._read("restore", command, {**self._environment, **variables}, blocks)
        read_only = ReadOnlyFiles()
        blocks = blocks if os.geteuid() == 0 else read_only.taken_from(map(bytes, blocks))
        real = () if self._isolate else self._paths  # a test restore must not reach them
        taken = self._read("", files.unpack(real), NO_IMAGE, blocks)
        self._output.note_lost_attribute(read_only.set_attributes(self._place))
        return taken

    def _read(
        self, key: str, command: str, environment: Mapping[str, str], blocks: Iterator[Block]
    ) -> int:
        reading, writing = os.pipe()
        with open(reading, "rb", 0), open(writing, "wb", 0) as pipe:
            with self._running(key, command, environment, reading) as process:
                written = _feed(process, writing, blocks)
                pipe.close()
                self._must_succeed("`restore`" if key else "tar", process.wait())
            return written - unread(reading)

    def run(self, key: str, command: str, variables: Mapping[str, str]) -> None:
        with self._running(key, command, {**self._environment, **variables}) as process:
            self._must_succeed(f"`{key}`", process.wait())

    @contextmanager
    def _running(
        self, key: str, command: str, environment: Mapping[str, str], stdin: int | None = None
    ) -> Iterator[subprocess.Popen[bytes]]:
        pipes = {"stdin": stdin, "stdout": self._output.pipe, "stderr": self._output.pipe}
        isolate = self._isolate(key) if self._isolate else None
        with self._lines.watching(key, command, self._place) as trap:
            started = running(command, environment, preamble=trap, preexec_fn=isolate, **pipes)
            with started as process:
                yield process

    def _must_succeed(self, name: str, code: int) -> None:
        words = self._output.last_line()
        if code == 0:
            return
        if self._isolate is not None:
            if code == NOT_ISOLATED:
                raise Failed(
                    "this machine does not let a command run apart from the service. Run the"
                    " service as root, or allow user namespaces",
                    FailureCode.UNDECIDED,
                )
            if code in KILLED:
                why = f"{name} was killed. Perhaps the backup needs more `memory`"
                raise Failed(why, FailureCode.UNDECIDED)
            disk = os.statvfs(self._place)
            if disk.f_bavail * disk.f_frsize < FULL_BYTES or (disk.f_files and not disk.f_favail):
                raise Failed(
                    f"{name} has filled the agent's disk. Make room", FailureCode.UNDECIDED
                )
        raise failed_with(name, code, words)


def _feed(process: subprocess.Popen[bytes], pipe: int, blocks: Iterator[Block]) -> int:
    """Write the blocks for as long as the process lives, and return how many bytes that were."""
    widen(pipe)
    os.set_blocking(pipe, False)
    ready = select.poll()
    ready.register(pipe, select.POLLOUT)
    written = 0
    for block in blocks:
        left = block if isinstance(block, BlockInPipe) else memoryview(bytes(block))
        while len(left):
            if not ready.poll(LOOK_SECONDS * 1000):
                if process.poll() is not None:
                    return written
            elif isinstance(left, BlockInPipe):
                written += left.move_to(pipe)
            else:
                taken = os.write(pipe, left)
                left, written = left[taken:], written + taken
    return written
