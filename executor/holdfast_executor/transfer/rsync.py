"""Runs rsync on each end, and carries its bytes over the data link.

The sender runs the client, which only reads. The receiver runs the server in its volume.
"""

from __future__ import annotations

import array
import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys
import time
from typing import IO, Any, Callable, NamedTuple, Sequence

from holdfast_executor.contract import ENV_LAUNCH, ENV_SANDBOX
from holdfast_executor.contract.transfer import CANNOT_COPY, NO_RSYNC
from holdfast_executor.linux import memory_file
from holdfast_executor.transfer.faults import Failed, connection_lost, in_thread, target_full
from holdfast_executor.transfer.link import BUFFER, DATA, END, Link

_OPTIONS = (
    "--files-from=-",
    "--from0",
    "--no-dirs",
    "--no-implied-dirs",
    "--ignore-missing-args",
    "--ignore-times",
    "--inplace",
    "--no-whole-file",
    "--no-protect-args",  # a build may have it on, and would then hide the server's options
)
_SANDBOX = re.compile(r'"/[^"]*?/executors/[^/"]+/runs/[^/"]+/')
"""The start of a path in a message of rsync, which would leave no room for the rest."""
_SHELL = (
    "import _socket, sys; _socket.socket(fileno=int(sys.argv[1])).sendmsg("
    '[" ".join(sys.argv[4:]).encode()], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, '
    "(0).to_bytes(4, sys.byteorder) + (1).to_bytes(4, sys.byteorder))])"
)
"""Takes the place of ssh: hands its input, output and the server's arguments to this process."""
_SERVER_OPTION = re.compile(
    r"-[IR]*e[0-9]*\.[0-9A-Za-z]*|--(server|inplace|no-implied-dirs|ignore-missing-args|no-W)"
)
_VANISHED, _PARTIAL = 24, 23
_ERROR_NUMBER = re.compile(r"\((\d+)\)$", re.MULTILINE)
_OF_CHANGED_FILES = {"2", "20", "21", "40", "61"}
"""ENOENT, ENOTDIR, EISDIR, ELOOP, and ENODATA for a file that has shrunk."""
_OF_ENDED_PEER = {"32", "104"}
"""EPIPE and ECONNRESET."""
_FULL = ("No space left on device", "quota exceeded")
_MOST_OUTPUT = 8192

running: set[subprocess.Popen[bytes]] = set()


class Result(NamedTuple):
    """The exit code of rsync, and the beginning of what it printed."""

    code: int
    output: str


def require() -> None:
    if shutil.which("rsync") is None:
        raise Failed(
            NO_RSYNC,
            f"rsync is not installed on {socket.gethostname()}. Install it there, for example with"
            " `apt-get install rsync`",
        )


def kill_all() -> None:
    for process in list(running):
        process.kill()


def send(
    root: bytes,
    names: bytes,
    link: Link,
    on_start: Callable[[list[str]], None],
    pace: Pace,
) -> Result:
    """Send the files with these names, which end with NUL. `on_start` gets the server's options."""
    ours, theirs = socket.socketpair()
    with ours, open(memory_file.create("names"), "w+b") as listed:
        listed.write(names)
        listed.seek(0)
        with theirs:
            shell = f"--rsh=\"{sys.executable}\" -IS -c '{_SHELL}' {theirs.fileno()}"
            arguments = (*_OPTIONS, shell, ".", "target:.")
            run = _Run(arguments, root, listed, None, (theirs.fileno(),))
        words, ancillary, _, _ = ours.recvmsg(4096, socket.CMSG_SPACE(8), socket.MSG_CMSG_CLOEXEC)
    if not ancillary:
        on_start([])
        return run.wait()
    output, input_ = array.array("i", ancillary[0][2])
    on_start([word for word in words.decode().split() if word.startswith("-")])
    _relay(output, input_, link, pace)
    return run.wait()


def receive(root: bytes, options: Sequence[str], link: Link) -> Result:
    """Run the server with the options that the sender's rsync has chosen."""
    for option in options:
        if not _SERVER_OPTION.fullmatch(option):
            raise connection_lost(f"its rsync asks for the unexpected option {option!r}")
    (input_, its_input), (output, its_output) = socket.socketpair(), socket.socketpair()
    input_.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 * BUFFER)
    with its_input, its_output:
        run = _Run((*options, ".", "."), root, its_input, its_output)
    _relay(output.detach(), input_.detach(), link, Pace(0))
    return run.wait()


def check(sent: Result, received: Result, in_use: bool) -> None:
    """Raise a failure unless both ends have succeeded, or only missed files that were changing."""
    output = f"{received.output}\n{sent.output}"
    if sent.code == received.code == 0:
        return
    lines = [_SANDBOX.sub('"', line) for line in output.splitlines() if line.strip()]
    for line in lines:
        if any(words in line for words in _FULL):
            raise target_full(line)
    only_changes = set(_ERROR_NUMBER.findall(output)) <= _OF_CHANGED_FILES
    if in_use and only_changes and {sent.code, received.code} <= {0, _PARTIAL, _VANISHED}:
        return
    for line in lines:
        number = _ERROR_NUMBER.search(line)
        if "vanished" in line or (number and number[1] not in _OF_ENDED_PEER):
            raise Failed(CANNOT_COPY, f"check this file and the disks of both agents: {line}")
    raise connection_lost(f"rsync ended with {sent.code} and {received.code} {' '.join(lines[:1])}")


class Pace:
    """Counts the bytes that are sent, and keeps them under `limit` per second; 0 is no limit."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._free_at = 0.0
        self.chunk = min(BUFFER, max(limit // 20, 1)) if limit else BUFFER
        self.sent = 0

    def wait(self, size: int) -> None:
        self.sent += size
        if self._limit:
            now = time.monotonic()
            self._free_at = max(self._free_at, now - 0.1) + size / self._limit
            time.sleep(max(0.0, self._free_at - now))


class _Run:
    """A process of rsync. Of the environment it gets no secret, and nothing that changes it."""

    def __init__(
        self,
        arguments: Sequence[str],
        folder: bytes,
        stdin: IO[bytes] | socket.socket,
        stdout: socket.socket | None,
        keep: Sequence[int] = (),
    ) -> None:
        names = ("PATH", "LD_LIBRARY_PATH", ENV_LAUNCH, ENV_SANDBOX)
        environment = {name: os.environ[name] for name in names if name in os.environ}
        self._process = subprocess.Popen(
            ("rsync", *arguments),
            cwd=folder,
            env={**environment, "LC_ALL": "C"},
            stdin=stdin.fileno(),
            stdout=stdout.fileno() if stdout else subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            pass_fds=keep,
        )
        running.add(self._process)
        self._output = b""
        self._reading = in_thread(self._read)

    def wait(self) -> Result:
        code = self._process.wait()
        self._reading.join()
        running.discard(self._process)
        return Result(code, self._output.decode("ascii", "replace"))

    def _read(self) -> None:
        stream: Any = self._process.stderr
        with stream:
            for line in stream:
                if len(self._output) < _MOST_OUTPUT or b"(28)" in line[-6:]:
                    self._output = self._output[: 2 * _MOST_OUTPUT] + line


def _relay(output: int, input_: int, link: Link, pace: Pace) -> None:
    """Carry rsync's output to the link and the link to its input, until both have ended."""

    def inward() -> None:
        while (frame := link.receive())[0] != END:
            view = memoryview(frame[1])
            with contextlib.suppress(ConnectionError):  # rsync has ended; its exit code tells why
                while view:
                    view = view[os.write(input_, view) :]
        os.close(input_)

    os.set_blocking(output, True)
    os.set_blocking(input_, True)
    thread = in_thread(inward)
    with contextlib.suppress(ConnectionResetError):  # as above
        while data := os.read(output, pace.chunk):
            pace.wait(len(data))
            link.send(DATA, data)
    link.send(END)
    os.close(output)
    thread.join()
