"""Writes a task's output from pipes to files of limited size.

A file `stdout` that reaches the limit is renamed to `stdout.1`, which replaces the previous one:
each stream uses at most twice the limit on disk. If the disk is slow, the task has to wait, but is
never stopped.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import time
from collections.abc import Callable, Mapping, Sequence
from re import Pattern
from typing import Union

from holdfast_executor.contract import MAX_NOTES, NOTE_SECONDS, masking, notes_of, output_count
from holdfast_executor.process import SpawnError, spawn
from holdfast_executor.reactor import READ, Reactor
from holdfast_executor.safe_files import open_own
from holdfast_executor.stack_traces import without_frames

FILE_LIMIT = 10 * 1024 * 1024
"""Maximum bytes of a file before it is rotated."""
READ_SIZE = 64 * 1024
TAIL_SIZE = 8192
TRACE_SIZE = 256 * 1024
"""The cause of a crash is found before a stack trace of this size. Go prints all goroutines."""
MOST_LINES = 20
LONGEST_LINE = 240

_FATAL = re.compile(r"\b(FATAL|PANIC|CRITICAL|Fatal|fatal|panic|panicked)\b")
_ERROR = re.compile(r"\b(ERROR|[Ee]rror|\w+(Error|Exception)|Caused by)\b")
_REFUSED = re.compile(r"\b([Ff]ailed|[Dd]enied|[Rr]efused|[Ii]nvalid|[Cc]annot)\b")
_SANDBOX = re.compile(r"/\S{1,300}/runs/[0-9a-f-]{36}/")
"""The path of a sandbox, which can be as long as a whole message."""


def _appending(path: str) -> int:
    return open_own(path, os.O_WRONLY | os.O_APPEND, 0o644)


class Times:
    """Records when each part of a file was written, for `holdfast logs --since`.

    Each line has the seconds since the epoch, and the size of the file at that time. There is at
    most one line in NOTE_SECONDS. The first tells what the agent wrote before the executor started.
    """

    def __init__(self, path: str) -> None:
        folder, name = os.path.split(path)
        self._path = os.path.join(folder, notes_of(name))
        self._full = os.path.join(folder, notes_of(f"{name}.1"))
        self._next = 0.0
        self._left = MAX_NOTES

    def note(self, size: int) -> None:
        """Record the time before data is appended to a file with this size."""
        now = time.time()
        if now >= self._next and self._left:
            self._next = now + NOTE_SECONDS
            self._left -= 1
            # An error here must not stop the output itself.
            with contextlib.suppress(OSError), open(_appending(self._path), "a") as notes:
                notes.write(f"{now:.0f} {size}\n")

    def begin_anew(self, rotated: bool) -> None:
        """Start again, because the file was `rotated` to `<name>.1`, or its content is gone."""
        with contextlib.suppress(OSError):
            if rotated:
                os.replace(self._path, self._full)
            else:
                os.unlink(self._path)
        self._next = 0.0
        self._left = MAX_NOTES


class Counter:
    """Records how many bytes came before a file, for `holdfast logs -f`."""

    def __init__(self, path: str) -> None:
        folder, name = os.path.split(path)
        self._path = os.path.join(folder, output_count.file_of(name))
        self._count = output_count.Count(time.time_ns())
        self._store()

    def add(self, size: int, rotated: bool) -> None:
        """Count a file that was `rotated` to `<name>.1`, or whose content is gone."""
        opened, full, current = self._count
        self._count = output_count.Count(opened, current if rotated else full, current + size)
        self._store()

    def _store(self) -> None:
        try:
            with open(open_own(self._path, os.O_WRONLY, 0o644), "wb") as file:
                file.write(output_count.encode(self._count))
        except OSError:  # readers can do without a count, but not with an outdated one
            with contextlib.suppress(OSError):
                os.unlink(self._path)


class RotatingFile:
    """Appends to `path`. `standard` is 1 or 2 to redirect that descriptor to the file, too."""

    def __init__(self, path: str, limit: int = FILE_LIMIT, standard: int | None = None) -> None:
        self._path = path
        self._limit = limit
        self._standard = standard
        self._lost = 0
        self._times = Times(path)
        self._counter = Counter(path)
        self._is_replaced = False
        self._size = 0
        self._fd = self._open()
        self._times.note(self._size)

    def write(self, data: bytes) -> None:
        """Append data. If the disk is full, the lost bytes are counted and reported by the next
        successful write.
        """
        try:
            found = os.fstat(self._fd)
            if self._is_replaced or not found.st_nlink or found.st_size < self._size:
                self._begin_anew(rotated=False)  # mostly, somebody has deleted or emptied it
            else:
                self._size = found.st_size  # others may append, too
            if self._lost:
                note = f"\n[{self._lost} bytes of output lost: the disk was full]\n"
                self._size += os.write(self._fd, note.encode())
                self._lost = 0
            self._times.note(self._size)
            view = memoryview(data)
            while view:
                written = os.write(self._fd, view)
                self._size += written
                view = view[written:]
            if self._size >= self._limit:
                self._rotate()
        except OSError:
            self._lost += len(data)

    def close(self) -> None:
        os.close(self._fd)

    def _open(self) -> int:
        fd = _appending(self._path)
        self._size = os.fstat(fd).st_size
        if self._standard is not None:
            os.dup2(fd, self._standard)
        return fd

    def _rotate(self) -> None:
        rotated = os.path.exists(self._path)  # otherwise the file was renamed by somebody else
        if rotated:
            os.replace(self._path, self._path + ".1")
        self._begin_anew(rotated)

    def _begin_anew(self, rotated: bool) -> None:
        if not self._is_replaced:  # else only the next file is missing, as on a full disk
            self._is_replaced = True
            self._times.begin_anew(rotated)
            self._counter.add(max(self._size, os.fstat(self._fd).st_size), rotated)
        previous = self._fd
        self._fd = self._open()
        self._is_replaced = False
        os.close(previous)


class Passthrough:
    """Writes to an inherited descriptor, whose size the agent's container logger limits."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def write(self, data: bytes) -> None:
        """Append data. If the logger has ended, the output is lost, and the task continues."""
        with contextlib.suppress(OSError):
            view = memoryview(data)
            while view:
                view = view[os.write(self._fd, view) :]

    def close(self) -> None:
        """Keep the descriptor open: it belongs to the executor."""


Sink = Union[RotatingFile, Passthrough]


def sandbox_stream(sandbox: str, name: str, standard: int) -> RotatingFile | Passthrough:
    """Return the writer for the sandbox's `stdout` or `stderr`.

    With a container logger module the descriptor is a pipe, and the logger writes the file.
    """
    path = os.path.join(sandbox, name)
    try:
        ours, there = os.fstat(standard), os.lstat(path)
    except FileNotFoundError:
        return Passthrough(standard)
    if (ours.st_dev, ours.st_ino) == (there.st_dev, there.st_ino):
        return RotatingFile(path, standard=standard)
    return Passthrough(standard)


def make_fifo(path: str) -> tuple[int, int]:
    """Create a named pipe, for writers that cannot inherit one. Return its read and write end.
    Raises OSError.
    """
    os.mkfifo(path, 0o600)
    read_end = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW)
    if not stat.S_ISFIFO(os.fstat(read_end).st_mode):
        os.close(read_end)
        raise OSError(f"another process replaced {path} while it was opened")
    return read_end, os.open(f"/proc/self/fd/{read_end}", os.O_WRONLY)


class Pump:
    """Copies the output of a process to a file, and remembers its last lines.

    With `write` None it only remembers the lines. `ends` are those of an existing pipe. It reads at
    most 64 KB in each turn of the loop, so that a task with much output does not block other work.
    """

    def __init__(
        self,
        reactor: Reactor,
        write: Callable[[bytes], None] | None,
        ends: tuple[int, int] | None = None,
    ) -> None:
        self._reactor = reactor
        self._write = write
        self._tail = bytearray()
        self._read_end, self.write_end = ends or os.pipe()
        os.set_blocking(self._read_end, False)
        self._open = True
        reactor.watch(self._read_end, READ, self._on_readable)

    def spawn(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        folder: str,
        stderr: int | None = None,
    ) -> int:
        """Start a process that writes to the pipe, and return its id. Raises SpawnError."""
        stderr = self.write_end if stderr is None else stderr
        try:
            return spawn(arguments, environment, folder, self.write_end, stderr)
        except SpawnError:
            self._close()
            raise
        finally:
            self.started()

    def started(self) -> None:
        """Close our copy of `write_end` after the process has its own, so that its end is
        noticed.
        """
        os.close(self.write_end)

    def finish(self) -> None:
        """Read the rest of the pipe and close it."""
        while self._open and self._take():
            pass
        self._close()

    def telling_line(self) -> str:
        """Return what the last lines say about a failure, in one line; empty without any text."""
        return telling_line(bytes(self._tail))

    def _on_readable(self) -> None:
        self._take()

    def _take(self) -> bool:
        try:
            data = os.read(self._read_end, READ_SIZE)
        except BlockingIOError:
            return False
        if not data:
            self._close()
            return False
        self._tail += data
        del self._tail[:-TRACE_SIZE]
        if self._write is not None:
            self._write(data)
        return True

    def _close(self) -> None:
        if self._open:
            self._open = False
            self._reactor.unwatch(self._read_end)
            os.close(self._read_end)


def telling_line(data: bytes) -> str:
    """Return what the end of an output says about a failure, in one line; empty without any text.

    That is the last line. If an earlier line is marked as an error, all from there on, as far as it
    fits: servers often write more after the line with the cause. The frames of stack traces do not
    count. Secrets are masked before a line is shortened.
    """
    written = data[-TRACE_SIZE:].decode("utf-8", "replace")
    text = "\n".join(without_frames(written.split("\n"))) or written
    text = _SANDBOX.sub("", masking.known.output(text[-TAIL_SIZE:]))
    lines = [line.strip() for line in text.splitlines() if line.strip()][-MOST_LINES:]
    for marks in (_FATAL, _ERROR, _REFUSED):
        marked = [number for number, line in enumerate(lines) if marks.search(line)]
        if marked:
            rest = " / ".join(lines[marked[-1] :])
            if len(rest) <= LONGEST_LINE:
                return rest
            found = _shortened(lines[marked[-1]], marks)
            last = _shortened(lines[-1], _ERROR)
            return found if marked[-1] == len(lines) - 1 else f"{found} ... {last}"
    return _shortened(lines[-1], _ERROR) if lines else ""


def most_telling(lines: Sequence[str]) -> str:
    """Return the line that says most about a failure, of the last ones of several outputs; "" if
    all are empty.

    Some servers write their errors to stdout.
    """
    found = [line for line in lines if line]
    for marks in (_FATAL, _ERROR, _REFUSED):
        for line in found:
            if marks.search(line):
                return line
    return found[0] if found else ""


def _shortened(line: str, marks: Pattern[str]) -> str:
    """Return at most LONGEST_LINE characters, without cutting off the error mark."""
    if len(line) <= LONGEST_LINE:
        return line
    mark = marks.search(line)
    begin = min(mark.start() if mark else 0, len(line) - LONGEST_LINE)
    return line[begin : begin + LONGEST_LINE]
