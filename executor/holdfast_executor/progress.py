"""Reads the progress that the tasks of backups and moves write, and sends it to the scheduler."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from holdfast_executor.contract import progress_file
from holdfast_executor.contract.progress import Progress, encode
from holdfast_executor.reactor import Reactor

EVERY_SECONDS = 2.0
STAGE_SECONDS = 0.05
"""How often the file of a sender is read: the scheduler waits for its next stage."""
WINDOW_SECONDS = 30.0
"""The rate is that of so many last seconds."""

LONGEST = 256


class Pace:
    """Calculates the rate of one task from its counts."""

    def __init__(self) -> None:
        self._stage = ""
        self._counts: deque[tuple[float, int]] = deque()
        self._moved = 0.0

    def note(self, stage: str, done: int, total: int, now: float) -> Progress:
        """Return the progress, given the count at this time."""
        counts = self._counts
        if stage != self._stage or (counts and done < counts[-1][1]):  # or it has begun again
            self._stage = stage
            counts.clear()
        if not counts or done != counts[-1][1]:
            self._moved = now
        counts.append((now, done))
        while len(counts) > 2 and now - counts[1][0] >= WINDOW_SECONDS:
            counts.popleft()
        then, before = counts[0]
        rate = round((done - before) / (now - then), 3) if now > then else None
        return Progress(stage, done, total, rate, round(now - self._moved, 1))


class ProgressReporter:
    """Follows the files of the tasks that report. Progress is optional: no task fails for it."""

    def __init__(
        self,
        reactor: Reactor,
        sandbox: str,
        send: Callable[[str], None],
        log: Callable[[str], None],
    ) -> None:
        self._reactor, self._sandbox, self._send, self._log = reactor, sandbox, send, log
        self._files: dict[str, tuple[str, int]] = {}

    def follow(self, task_id: str, mark: str, urgent: bool = False) -> None:
        """Create the file of a task that is about to start. `urgent` sends a new stage at once."""
        path = os.path.join(self._sandbox, progress_file(mark))
        try:
            self._files[task_id] = path, os.open(path, os.O_RDONLY | os.O_CREAT | os.O_EXCL, 0o600)
        except OSError as error:
            self._log(f"task {task_id} shows no progress: {error}")
        else:
            self._look(task_id, Pace(), STAGE_SECONDS if urgent else EVERY_SECONDS)

    def ended(self, task_id: str) -> None:
        """Remove the file of a task, if it has one."""
        if task_id in self._files:
            path, opened = self._files.pop(task_id)
            os.close(opened)
            with suppress(OSError):  # a command of the service has cleaned the sandbox
                os.unlink(path)

    def _look(self, task_id: str, pace: Pace, every: float, sent: str = "", due: float = 0) -> None:
        """Send the progress if it is `due`, or if the stage is not the one last `sent`."""
        if task_id not in self._files:
            return
        now = self._reactor.now()
        try:
            line = os.pread(self._files[task_id][1], LONGEST, 0).decode()
            stage, done, total, *more = line.split()
            counts, pause = (int(done), int(total)), float(more[0]) if more else None
        except (OSError, ValueError):  # it has not written yet, or an earlier scheduler sent it
            pass
        else:
            if stage != sent or now >= due:
                self._send(encode(task_id, pace.note(stage, *counts, now)._replace(pause=pause)))
                sent, due = stage, now + EVERY_SECONDS
        self._reactor.call_later(every, lambda: self._look(task_id, pace, every, sent, due))
