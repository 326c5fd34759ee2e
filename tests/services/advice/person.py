"""An operator who only types what `holdfast status` prints, and knows no service and no fault."""

import os
import pty
import re
import select
import signal
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.cluster.preloaded import CLI, Preloaded

NEXT_COMMAND = re.compile(r"^\s*Type: (holdfast (?!.*--watch).+)$", re.MULTILINE)
ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")
ROWS_AND_COLUMNS = (50, 120)
LOOK_SECONDS = 3.0
"""The operator looks at `holdfast status` so often."""


def first_command(status: str) -> str | None:
    """Return the first command that the screen says to type, unless it would only watch."""
    found = NEXT_COMMAND.search(status)
    return found[1] if found else None


def answer_to(line: str) -> str | None:
    """Return what the operator types after this unfinished line, or None if it is no question."""
    if re.search(r"\[y/n\]: $", line, re.IGNORECASE):
        return "y"
    if not line.endswith(": "):
        return None
    if asked := re.search(r"\b[Tt]ype [^`()]*[`(]([^\s`()]+)[`)]", line):
        return asked[1]
    if asked := re.search(r"\b[Tt]ype (\S+?)(?: to |, |: $)", line):
        return asked[1]
    return "" if line.endswith("]: ") else None  # Enter accepts the default


class Operator:
    """Sits at a terminal whose `holdfast` leads to the service at the URL."""

    def __init__(self, url: str, seconds: float) -> None:
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self._variables = {**os.environ, "HOLDFAST_URL": url, "PATH": path, "TERM": "xterm"}
        self._began = time.monotonic()
        self._deadline = self._began + seconds
        self._last_status = ""
        self.dialogue: list[str] = []
        self.typed: list[str] = []

    def follow_advice(self, is_done: Callable[[], bool]) -> None:
        """Type the first command of the advice until `is_done`. Fail at the deadline."""
        while not is_done():
            assert time.monotonic() < self._deadline, "the advice has not made the service healthy"
            if command := first_command(self.read_status()):
                self.type(command)
            time.sleep(LOOK_SECONDS)

    def read_status(self) -> str:
        """Return what `holdfast status` prints. Record it if more than numbers have changed."""
        began = time.monotonic()
        with _terminal() as (screen, device):
            files = (Path(os.ttyname(device)),) * 3
            process = Preloaded(CLI, ["status"], self._variables, files)
            shown = self._converse(process, screen, began + 60)
        if (without_numbers := re.sub(r"[\d\s]+", " ", shown)) != self._last_status:
            self._last_status = without_numbers
            self._record(began, "holdfast status", shown)
        return shown

    def type(self, command: str) -> None:
        """Paste the command into a shell, and answer its questions."""
        began = time.monotonic()
        self.typed.append(command)
        with _terminal() as (screen, device):
            streams = {"stdin": device, "stdout": device, "stderr": device}
            with subprocess.Popen(["bash", "-c", command], env=self._variables, **streams) as shell:
                shown = self._converse(shell, screen, self._deadline)
        self._record(began, command, f"{shown}(exit code {shell.returncode})")

    def _converse(self, process: Preloaded | subprocess.Popen, screen: int, deadline: float) -> str:
        """Return all that the terminal shows until the process ends. Kill it at the deadline."""
        shown, answered = b"", 0
        while True:
            has_ended = process.poll() is not None
            if time.monotonic() > deadline:
                process.send_signal(signal.SIGKILL)
            if select.select([screen], [], [], 0.1)[0]:
                shown += os.read(screen, 65536)
            elif has_ended:
                return _plain(shown)
            elif (answer := answer_to(_plain(shown[answered:]).rpartition("\n")[2])) is not None:
                answered = len(shown)
                os.write(screen, f"{answer}\n".encode())

    def _record(self, began: float, command: str, shown: str) -> None:
        self.dialogue.append(f"[{began - self._began:.0f} s] $ {command}\n{shown}")


@contextmanager
def _terminal() -> Iterator[tuple[int, int]]:
    """Yield the operator's end of a new terminal, and the end for programs."""
    screen, device = pty.openpty()
    try:
        termios.tcsetwinsize(device, ROWS_AND_COLUMNS)
        yield screen, device
    finally:
        os.close(screen)
        os.close(device)


def _plain(shown: bytes) -> str:
    return ESCAPES.sub("", shown.decode(errors="replace"))
