"""What all faults share: they begin once, and end by the executor's own timer."""

from __future__ import annotations

from collections.abc import Callable

from holdfast_executor.contract.drill import Fault, FaultState
from holdfast_executor.drills.site import Site
from holdfast_executor.reactor import Timer


class CausedFault:
    """One order. It calls `changed` whenever its `state` has changed."""

    lasts = True
    """Whether it has to be undone."""

    def __init__(self, site: Site, order: Fault, changed: Callable[[], None]) -> None:
        self._site = site
        self.order = order
        self._changed = changed
        self.state = FaultState()
        self.task_ids = site.running(order.task_ids)
        self._until = order.until
        self._timer: Timer | None = None
        self._is_ending = False

    @property
    def active(self) -> bool:
        return self.state.ended is None

    def start(self) -> None:
        self._cause()
        if self.lasts and self.active:
            self._end_in_time()

    def refuse(self, reason: str) -> None:
        """Never begin."""
        self._note_ended(reason)

    def shorten(self, until: float) -> None:
        if self.lasts and self.active and until < self._until:
            self._until = until
            self._end_in_time()

    def end(self, failure: str = "") -> None:
        """Undo it now."""
        if self.lasts and self.active and not self._is_ending:
            self._is_ending = True
            self.state = self.state._replace(failure=failure)
            self._undo()

    def on_task_over(self, task_id: str) -> None:
        """The task has ended, or is about to be asked to."""
        if task_id in self.task_ids:
            self.end("its task has ended first" if self.state.began is None else "")

    def _cause(self) -> None:
        raise NotImplementedError

    def _undo(self) -> None:
        raise NotImplementedError

    def _end_in_time(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        left = self._until - self._site.reactor.now()
        if left > 0:
            self._timer = self._site.reactor.call_later(left, self._on_time)
        else:
            self._on_time()

    def _on_time(self) -> None:
        is_missed = self.state.began is None and self._until > 0
        self.end("its time was over before it took effect" if is_missed else "")

    def _note_began(self, at: float) -> None:
        self.state = self.state._replace(began=at)
        self._tell("has begun")

    def _note_ended(self, failure: str = "") -> None:
        if self._timer is not None:
            self._timer.cancel()
        failure = failure or self.state.failure
        self.state = self.state._replace(ended=self._site.now(), failure=failure)
        what = "was not caused" if self.state.began is None else "is over"
        self._tell(f"{what}: {failure}" if failure else what)

    def _tell(self, what: str) -> None:
        self._site.log(f"drill {self.order.drill}: the fault {self.order.kind} {what}")
        self._changed()
