"""Ends the work early, with a cause: the task is stopped, its time is up, or memory runs out.

The cause is raised in the main thread, so that all is undone on the way out. It stays: from then on
restic is neither started nor told that its input is complete, until the result is known.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from contextlib import contextmanager
from typing import Iterator

from holdfast.agent.backup.processes import kill_below
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode


class _State:
    cause: Failed | None = None
    since = 0.0
    raised = False
    finished = False
    deferring = 0
    waits_for = ""


def watch(timeout: float) -> None:
    """End the work when the task is told to stop, or after so many seconds unless that is 0.

    They are less than the `timeout` of svc.yml, so no message names them.
    """
    late = "it was not complete in time. Raise the backup's `timeout` if it needs more"
    signal.signal(signal.SIGTERM, lambda *_: _end(Failed("it was stopped", FailureCode.STOPPED)))
    signal.signal(
        signal.SIGALRM, lambda *_: _end(Failed(_State.waits_for or late, FailureCode.TIMED_OUT))
    )
    signal.signal(signal.SIGUSR1, lambda *_: _raise_once())
    signal.setitimer(signal.ITIMER_REAL, timeout)


@contextmanager
def waiting_for(why: str) -> Iterator[None]:
    """Give this as the cause if the time is up during the block."""
    _State.waits_for = why
    try:
        yield
    finally:
        _State.waits_for = ""


def end_at_once(why: Failed) -> None:
    """End the work from another thread, and kill what this program has started, except `after`."""
    _note(why)
    if not _State.deferring:
        kill_below(os.getpid())
    main = threading.main_thread().ident
    assert main is not None
    signal.pthread_kill(main, signal.SIGUSR1)


def cause() -> Failed | None:
    """Return why the work is to end. Other failures since then only follow from it."""
    return _State.cause


def overdue() -> float:
    """Return the seconds since the work was to end; 0 if it is not."""
    return time.monotonic() - _State.since if _State.cause is not None else 0.0


def must_go_on() -> None:
    """Raise the cause, if there is one."""
    if _State.cause is not None and not _State.finished:
        _State.raised = True
        raise _State.cause


@contextmanager
def deferred() -> Iterator[None]:
    """Put the end off until the block is done."""
    _State.deferring += 1
    try:
        yield
    finally:
        _State.deferring -= 1
    _raise_once()


def finish() -> None:
    """Raise nothing any more: the result is known."""
    _State.raised = _State.finished = True


def _note(why: Failed) -> None:
    if _State.cause is None:
        _State.since, _State.cause = time.monotonic(), why


def _end(why: Failed) -> None:
    _note(why)
    _raise_once()


def _raise_once() -> None:
    """A second signal must not break off what the first one has begun to undo."""
    if not _State.raised and not _State.deferring:
        must_go_on()
