"""The fault that stops all processes of tasks with SIGSTOP, and lets them continue."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import time
from collections.abc import Sequence

from holdfast_executor import proctree
from holdfast_executor.drills.fault import CausedFault
from holdfast_executor.drills.site import OVERDUE_SECONDS, OWNER, Site
from holdfast_executor.linux.processes import AT_REST, Process, read_process, thread_states
from holdfast_executor.process import fork_call, kill

LOOK_AGAIN = 0.01
THAW_AGAIN = 0.5
PATIENCE = 20.0
"""Seconds that processes may take to stop: one that waits for its disk does so only afterwards."""


class Freeze(CausedFault):
    """A process is stopped only after its parent, and continues before it.

    Otherwise a parent in vfork(2) would never stop, and one such as `su` would stop by itself.
    """

    _guard: _Guard | None = None

    def _cause(self) -> None:
        self._ours: dict[int, int] = {}
        """The start of each process that was stopped here, by its id, in that order."""
        self._stopped: set[int] = set()
        self._give_up = self._site.now() + PATIENCE
        try:
            self._guard = _Guard(self._site, self.order.until + OVERDUE_SECONDS)
        except OSError as error:
            self.end(f"nothing was frozen, as the process that would undo it cannot start: {error}")
            return
        self._look()

    def _look(self) -> None:
        if self._is_ending:
            return
        processes = self._site.processes(self.task_ids)
        # Only those that were stopped before this list was made cannot have a child that it lacks.
        moving = [each for each in processes if each.pid not in self._stopped]
        if not processes:
            self.end("the executor sees no process of its tasks")
        elif not moving:
            self._note_began(self._site.now())
        elif self._site.now() > self._give_up:
            self.end(f"{_named(moving[0].pid)} has not stopped within {PATIENCE:g} s")
        else:
            self._stop(moving)

    def _stop(self, moving: Sequence[Process]) -> None:
        assert self._guard is not None
        pids = {each.pid for each in moving}
        for process in moving:
            if thread_states(process.pid) <= AT_REST:
                self._stopped.add(process.pid)
            elif process.parent not in pids or process.parent in self._stopped:
                try:
                    if process.pid not in self._ours:
                        self._guard.add(process)
                    os.kill(process.pid, signal.SIGSTOP)
                except ProcessLookupError:
                    continue
                except OSError as error:
                    self.end(f"the executor cannot stop {_named(process.pid)}: {error.strerror}")
                    return
                self._ours[process.pid] = process.started
        self._site.reactor.call_later(LOOK_AGAIN, self._look)

    def _undo(self) -> None:
        self._ours = _thaw(self._ours)
        if self._ours:
            if not self.state.failure:
                failure = f"{_named(min(self._ours))} is still stopped after SIGCONT"
                self.state = self.state._replace(failure=failure)
            self._site.reactor.call_later(THAW_AGAIN, self._undo)
            return
        if self._guard is not None:
            self._guard.dismiss()
        self._note_ended()


class _Guard:
    """A process that outlives the executor, to thaw what that has frozen. Raises OSError."""

    def __init__(self, site: Site, deadline: float) -> None:
        theirs, self._pipe = os.pipe()
        try:
            with open(os.devnull, "wb") as nowhere:
                pid = fork_call(
                    lambda: _guard(theirs, deadline), nowhere.fileno(), theirs, outlives=True
                )
        except OSError:
            os.close(self._pipe)
            raise
        finally:
            os.close(theirs)
        os.set_blocking(self._pipe, False)
        self._living = [pid]
        site.groups[pid] = OWNER

        def ended(_status: int) -> None:
            self._living.clear()
            site.groups.pop(pid, None)

        site.reactor.on_exit(pid, ended)

    def add(self, process: Process) -> None:
        """Call this before the process is stopped. Raises OSError."""
        os.write(self._pipe, f"{process.pid} {process.started}\n".encode())

    def dismiss(self) -> None:
        kill(self._living)
        os.close(self._pipe)


def _guard(pipe: int, deadline: float) -> str:
    told, poll = b"", select.poll()
    poll.register(pipe, select.POLLIN)
    while (left := deadline - time.monotonic()) > 0:
        if poll.poll(min(left, 60.0) * 1000):
            more = os.read(pipe, 1 << 16)
            if not more:
                break
            told += more
    _thaw({int(pid): int(started) for pid, started in map(bytes.split, told.splitlines())})
    return ""


def _thaw(frozen: dict[int, int]) -> dict[int, int]:
    """Send SIGCONT, but to no new process with an old id. Return those that are still stopped."""
    living = {pid: started for pid, started in frozen.items() if _started(pid) == started}
    for pid in reversed(list(living)):
        with contextlib.suppress(ProcessLookupError, PermissionError):  # its state tells
            os.kill(pid, signal.SIGCONT)
    return {pid: started for pid, started in living.items() if thread_states(pid) == {"T"}}


def _started(pid: int) -> int | None:
    process = read_process(pid)
    return process.started if process else None


def _named(pid: int) -> str:
    return f"{proctree.name_of(pid)} (process {pid})"
