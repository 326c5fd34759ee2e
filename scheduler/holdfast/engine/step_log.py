"""Logs one line for each step: what was decided, or what was done without a decision."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import structlog

from holdfast.core import effects as ef
from holdfast.core.records.drills import DRILLS
from holdfast.service.hosted import split_path

SLOW_SECONDS = 0.1
"""A step that takes so long is logged, even if it has done nothing."""

log = structlog.get_logger("holdfast.engine.loop")


class StepTimes:
    """For so many `seconds` the engine has taken no other events. For `cpu` of them it has
    computed, and it has `waited` for ZooKeeper or the master. Used by one thread."""

    def __init__(self) -> None:
        self._began = time.perf_counter(), time.thread_time()
        self.seconds = self.cpu = self.waited = 0.0

    def stop(self) -> None:
        self.seconds = time.perf_counter() - self._began[0]
        self.cpu = time.thread_time() - self._began[1]

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Count the time of the block in which this thread does not compute."""
        block = StepTimes()
        yield
        block.stop()
        self.waited += max(0.0, block.seconds - block.cpu)


def log_step(
    effects: Sequence[ef.Effect],
    *,
    events: int,
    writes: int,
    times: StepTimes,
    named: bool,
) -> None:
    """Warnings for the operator have their own lines. The only service need not be `named`."""
    made = [effect for effect in effects if isinstance(effect, ef.Log)]
    texts = [(told_of(each.service if named else "", each.text), each.warning) for each in made]
    for text, is_warning in texts:
        if is_warning:
            log.warning(text)
    decisions = [text for text, is_warning in texts if not is_warning]
    calls = [type(each).__name__.lower() for each in effects if isinstance(each, ef.CALL_TYPES)]
    is_routine = not decisions and writes + len(calls) <= sum(map(_is_routine, effects))
    if is_routine and times.seconds < SLOW_SECONDS:
        return
    log.info(
        "; ".join(decisions or calls) or ("a slow step" if is_routine else "noted"),
        events=events,
        writes=writes,
        calls=len(calls),
        cpu_ms=round(times.cpu * 1000, 1),
        ms=round(times.seconds * 1000, 1),
        wait_ms=round(times.waited * 1000, 1),
    )


def _is_routine(effect: ef.Effect) -> bool:
    """A drill stores what its probe has written, and repeats its orders, once a second."""
    if isinstance(effect, ef.Write):
        return split_path(effect.path)[1].startswith(DRILLS)
    return isinstance(effect, ef.TellExecutor)


def told_of(service: str, text: str) -> str:
    """Return the text with the name of its service, if it has one."""
    return f"{service}: {text}" if service else text
