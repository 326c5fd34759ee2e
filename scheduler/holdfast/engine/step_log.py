"""Measures each step of the scheduler's core, and writes a log line about it.

In a *step*, the core takes events and returns *effects*: writes to ZooKeeper, calls to the Mesos
master, and texts about its decisions. The line has those texts, or else the names of the calls. A
quick step that has done nothing of interest gets no line.
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import structlog

from holdfast.core import effects as ef
from holdfast.core.records.drills import DRILLS_FOLDER
from holdfast.service.hosted import split_path

SLOW_SECONDS = 0.1
"""A step that takes this long is logged even if it has done nothing."""

log = structlog.get_logger("holdfast.engine.loop")


class StepTimes:
    """A stopwatch for one step, which starts when it is created. Only one thread may use it."""

    def __init__(self) -> None:
        self._wall_start = time.perf_counter()
        self._cpu_start = time.thread_time()
        self.seconds = 0.0
        """The step's duration, in which the engine has taken no other events. `stop` sets it."""
        self.cpu = 0.0
        """The seconds in which the thread has computed. `stop` sets it."""
        self.waited = 0.0
        """The seconds in which the thread has waited for ZooKeeper or the master."""

    def stop(self) -> None:
        self.seconds = time.perf_counter() - self._wall_start
        self.cpu = time.thread_time() - self._cpu_start

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Add the duration of the `with` block, minus its CPU time, to `waited`."""
        block = StepTimes()
        yield
        block.stop()
        self.waited += max(0.0, block.seconds - block.cpu)


def log_step(
    effects: Sequence[ef.Effect],
    *,
    event_count: int,
    write_count: int,
    times: StepTimes,
    name_services: bool,
) -> None:
    """Log the step's warnings, each on its own line, and then one line for the rest.

    With `name_services`, each text begins with its service. A single service needs no name.
    """
    decisions = []
    for effect in effects:
        if not isinstance(effect, ef.Log):
            continue
        text = with_service_name(effect.service if name_services else "", effect.text)
        if effect.warning:
            log.warning(text)
        else:
            decisions.append(text)
    calls = [effect for effect in effects if isinstance(effect, ef.CALL_TYPES)]
    call_names = [type(call).__name__.lower() for call in calls]
    is_routine = not decisions and write_count + len(calls) <= sum(map(_is_routine, effects))
    if is_routine and times.seconds < SLOW_SECONDS:
        return
    summary = "; ".join(decisions or call_names)
    if not summary:
        summary = "a slow step" if is_routine else "noted"
    log.info(
        summary,
        events=event_count,
        writes=write_count,
        calls=len(calls),
        cpu_ms=round(times.cpu * 1000, 1),
        ms=round(times.seconds * 1000, 1),
        wait_ms=round(times.waited * 1000, 1),
    )


def _is_routine(effect: ef.Effect) -> bool:
    """Return whether the effect is a write or a call that would flood the log.

    A drill, which is a deliberate test of a failure, stores its progress and repeats its messages
    to executors once a second.
    """
    if isinstance(effect, ef.Write):
        path_in_service = split_path(effect.path)[1]
        return path_in_service.startswith(DRILLS_FOLDER)
    return isinstance(effect, ef.TellExecutor)


def with_service_name(service: str, text: str) -> str:
    """Return the text with the service's name in front, unless the name is empty."""
    return f"{service}: {text}" if service else text
