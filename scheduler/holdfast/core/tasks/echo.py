"""Proves that the core has heard all that the master has told.

A master that hangs, or a stream that is stuck, looks like a cluster in which nothing fails. So
before an instance stops, the master is asked for a made-up task. Its status, the echo, comes after
all earlier events.
"""

from collections.abc import Iterable
from math import inf

from holdfast.core.effects import Effect, Log, Reconcile
from holdfast.core.records.unrecorded import NOWHERE

PREFIX = "holdfast-ping-"
"""Then follows a number. The ids of real tasks have `__`."""

VALID_SECONDS = 2.0
"""For so long after its question, an echo lets instances stop. If echoes are always slow, their
delay is added: nothing could ever stop otherwise."""
AGAIN_SECONDS = 5.0
"""A question without an answer is replaced after so long."""
RETRY_SECONDS = 0.5
WARN_AFTER = 6
"""Questions in a row without an answer."""

NO_ECHO = "the Mesos master has yet to confirm that no other instance has failed"
_UNANSWERED = (
    f"the Mesos master's answers take over {AGAIN_SECONDS:.0f} s, or do not come. Updates, moves,"
    " maintenance and replacements wait for one. Check the master's load, and the network to it"
)


class Echo:
    """One for all services of a framework. It asks only while somebody needs the proof."""

    def __init__(self) -> None:
        self._proven = self.heard_until = -inf
        """Each service has taken in all that the master had told by then."""
        self._number = self._unanswered = 0
        self._asked: float | None = None
        self._not_before = self._wanted = -inf
        self._delays = 0.0, 0.0
        """Those of the last two echoes."""
        self._waiting: set[str] = set()
        self._behind: dict[str, float] = {}
        """The services with events from before an echo, and until when they have heard all."""

    def proves(self, service: str, now: float, since: float = -inf) -> bool:
        """Return whether there is a valid echo, asked for `since` then. If not, the service gets a
        step when the next one comes."""
        oldest = max(since, now - VALID_SECONDS - min(self._delays))
        if self._behind.get(service, self._proven) < oldest:
            self._waiting.add(service)
            return False
        if self._proven < now - VALID_SECONDS / 2 and self._asked is None:
            self.want(now)  # so that a large update need not pause
        return True

    def want(self, now: float) -> None:
        """Have `heard_until` reach this time."""
        self._wanted = now

    def caught_up(self, service: str) -> None:
        """The service takes in all events that have waited for it, or is gone."""
        self._behind.pop(service, None)

    def end_step(self, now: float) -> list[Reconcile | Log]:
        """Return the question that is due. Only for steps with a subscription."""
        self.heard_until = min(self._behind.values(), default=self._proven)
        if not (self._waiting or self._wanted > self._proven) or now < self._not_before:
            return []
        self._unanswered = 0 if self._asked is None else self._unanswered + 1
        warnings = [Log(_UNANSWERED, warning=True)] if self._unanswered == WARN_AFTER else []
        self._number, self._asked, self._not_before = self._number + 1, now, now + AGAIN_SECONDS
        # For an agent that it does not know, even a new master answers at once.
        return [*warnings, Reconcile(((f"{PREFIX}{self._number}", NOWHERE),))]

    def came(self, task_id: str, behind: Iterable[str], now: float) -> list[str]:
        """Take in an echo, and return the services that have waited for one. Those that are
        `behind` have earlier events still to take in."""
        if task_id != f"{PREFIX}{self._number}" or self._asked is None:
            return []
        self._behind = dict.fromkeys(behind, self._proven) | self._behind
        self._delays = self._delays[1], min(AGAIN_SECONDS, now - self._asked)
        self._proven, self._asked, self._not_before = self._asked, None, -inf
        waiting, self._waiting = self._waiting, set()
        return sorted(waiting)

    def failed(self, now: float) -> None:
        """A question may not have arrived."""
        self._not_before = min(self._not_before, now + RETRY_SECONDS)

    def disconnected(self) -> None:
        self._proven = self.heard_until = self._not_before = -inf
        self._asked, self._behind = None, {}


def is_echo(task_id: str) -> bool:
    return task_id.startswith(PREFIX) and task_id.removeprefix(PREFIX).isdigit()


def asks_for_echo(call: Effect) -> bool:
    return isinstance(call, Reconcile) and any(is_echo(task) for task, _ in call.tasks[:1])
