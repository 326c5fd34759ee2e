"""Runs the tools and daemons of the driver, and never waits for one without a limit.

A process that waits for a block device cannot be killed. It is left behind then, and ends when its
device fails or answers.
"""

from __future__ import annotations

import math
import os
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import IO, Callable, Sequence

from holdfast.agent.ceph.meanwhile import Meanwhile
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.linux import memory_file

SECONDS = 45.0
POLL_SECONDS = 0.01
_SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def find(tool: str) -> str | None:
    """A failover waits for each import, so this module does without `shutil` and `tempfile`."""
    folders = filter(None, f"{os.environ.get('PATH', '')}:{_SYSTEM_PATH}".split(":"))
    files = (os.path.join(folder, tool) for folder in folders)
    return next((each for each in files if os.path.isfile(each) and os.access(each, os.X_OK)), None)


def output_file() -> IO[bytes]:
    """Return a file in memory. A daemon that inherits it holds up nobody, unlike with a pipe."""
    return open(memory_file.create("output"), "w+b")


def start(
    command: Sequence[object], output: IO[bytes], apart: bool = False
) -> subprocess.Popen[bytes]:
    """Start a tool. It gets none of Mesos' pipes, because Mesos reads those to their end.

    One that runs `apart` is not killed with the process group of the driver.
    """
    tool = find(str(command[0]))
    if tool is None:
        raise StorageError(
            Fault.AGENT, f"the agent has no {command[0]}. Type `holdfast storage check` there"
        )
    environment = {k: v for k, v in os.environ.items() if not k.startswith("CEPH_")}
    return subprocess.Popen(
        [tool, *map(str, command[1:])],
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        cwd="/",
        start_new_session=apart,
        env={**environment, "LC_ALL": "C"},
    )


def run(*command: object, fault: Fault = Fault.AGENT, seconds: float = SECONDS) -> str:
    """Return the output of a tool. Raises StorageError, with `fault` if it fails."""
    with output_file() as output:
        process = start(command, output)
        if not _ends(process, seconds):
            process.kill()
            raise StorageError(Fault.UNREACHABLE, f"{command[0]} did not end in {seconds:g} s")
        output.seek(0)
        text = output.read().decode(errors="replace").strip()
    if process.returncode:
        raise StorageError(fault, f"{command[0]} failed: {last_words(text) or process.returncode}")
    return text


def _ends(process: subprocess.Popen[bytes], seconds: float) -> bool:
    """Return as soon as it has ended. `Popen.wait` with a limit would only look now and then."""
    waiting = Meanwhile(process.wait)
    waiting.join(None if math.isinf(seconds) else seconds)
    return not waiting.is_alive()


def last_words(text: str, most: int = 250) -> str:
    """Return the end of a tool's output in one line, without a part of a word or a path."""
    line = " ".join(text.split())
    return line if len(line) <= most else f"... {line[-most - 1 :].partition(' ')[2]}"


def wait(reached: Callable[[], object], seconds: float) -> bool:
    """Return whether `reached` became true in time."""
    began = time.monotonic()
    while not reached():
        waited = time.monotonic() - began
        if waited > seconds:
            return False
        time.sleep(min(POLL_SECONDS, 0.001 + waited / 20))  # most tools end in a few milliseconds
    return True


def as_daemon(*command: object) -> list[object]:
    """Return a command whose processes outlive the agent's. systemd ends all in a unit's cgroup."""
    if Path("/run/systemd/system").is_dir() and find("systemd-run"):
        return ["systemd-run", "--scope", "--quiet", "--collect", *command]
    return list(command)


class Daemon:
    """A process of one attachment. Its id is in `pid_file`, which its command line names."""

    def __init__(self, pid_file: Path) -> None:
        self.pid_file = pid_file

    def pid(self) -> int | None:
        """Return its id if it runs. Another process may have got that id since."""
        try:
            pid = int(self.pid_file.read_text())
            words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except (FileNotFoundError, ProcessLookupError, ValueError):
            return None
        return pid if os.fsencode(self.pid_file) in words else None

    def end(self, number: signal.Signals, seconds: float) -> bool:
        """Return whether it ran, and has ended after the signal."""
        pid = self.pid()
        if pid is None:
            return False
        with suppress(ProcessLookupError):
            os.kill(pid, number)
        return wait(lambda: self.pid() is None, seconds)


def without_mounts(*command: str) -> tuple[str, ...]:
    """Return the command so that it sees no list of mounts, and cannot hang with one of them."""
    script = "mount -t tmpfs none /proc && mkdir /proc/self && : > /proc/self/mounts"
    script += ' && : > /proc/mounts && exec "$@"'
    return ("unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh", *command)
