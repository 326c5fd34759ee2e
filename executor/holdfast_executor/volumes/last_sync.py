"""Holds the last status of a task back until its replicated volumes are synced.

After that status the scheduler may start the instance on another agent, which fences this one.
Whatever is only in memory then is lost.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from holdfast_executor.contract.causes import NO_CAUSES, Causes
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes.fence_watch import FenceWatch

PATIENCE = 60.0
"""Seconds. Writes wait for half a minute when a machine of the storage fails."""
PATIENCE_FOR_WORK = 1800.0
"""Seconds for a task that has finished: it may have written gigabytes, and would run again."""


class End(NamedTuple):
    """How a task has ended."""

    state: str
    message: str
    reason: str | None = None
    causes: Causes = NO_CAUSES


class LastSync:
    """Calls `then` once, with the end as it is to be reported."""

    def __init__(
        self, reactor: Reactor, watch: FenceWatch, end: End, then: Callable[[End], None]
    ) -> None:
        self._reactor = reactor
        self._watch = watch
        self._end = end
        self._then: Callable[[End], None] | None = then
        self.give_up_after(PATIENCE_FOR_WORK if end.state == "TASK_FINISHED" else PATIENCE)
        reactor.call_later(0.0, lambda: watch.sync(self._report))

    def give_up_after(self, seconds: float) -> None:
        """Wait at most so long from now on."""
        late = "the storage has not answered in time"
        self._reactor.call_later(seconds, lambda: self._report(late))

    def _report(self, fault: str) -> None:
        """A task has finished only if its work is stored."""
        then, self._then, end = self._then, None, self._end
        if then is None:
            return
        if self._watch.fenced:
            message = f"{self._watch.fenced}. This one had ended: {end.message}"
            end = End("TASK_FAILED", message, causes=self._watch.causes)
        elif fault:
            state = "TASK_FAILED" if end.state == "TASK_FINISHED" else end.state
            message = f"{end.message}; what it wrote without fsync may be lost: {fault}"
            end = end._replace(state=state, message=message)
        then(end)
