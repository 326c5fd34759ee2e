"""Proves that the core has heard all that the master has told.

A master that hangs, or a stream that is stuck, looks like a cluster in which nothing fails. So
before an instance stops, the master is asked for a made-up task. Its status, the echo, comes after
all earlier events.
"""

from math import inf

from holdfast.core.effects import Call, Reconcile
from holdfast.core.records.unrecorded import NOWHERE

PREFIX = "holdfast-ping-"
"""Then follows a number. The ids of real tasks have `__`."""

VALID_SECONDS = 2.0
"""For so long after its question, an echo lets instances stop."""
AGAIN_SECONDS = 5.0
"""A question without an answer is replaced after so long."""

NO_ECHO = "the Mesos master has yet to confirm that no other instance has failed"


class Echo:
    """One for all services of a framework. It asks only while somebody needs the proof."""

    def __init__(self, is_required: bool = False) -> None:
        self.heard_until = -inf if is_required else inf
        """All that the master had told by then is taken in."""
        self._is_required = is_required
        self._number, self._asked = 0, -inf
        self._wanted = -inf
        self._waiting: set[str] = set()

    def proves(self, service: str, now: float, since: float = -inf) -> bool:
        """Return whether there is a valid echo, asked for `since` then. If not, the service gets a
        step when the next one comes."""
        if self.heard_until < max(since, now - VALID_SECONDS):
            self._waiting.add(service)
            return False
        if self.heard_until < now - VALID_SECONDS / 2 and self._asked == -inf:
            self.want(now)  # so that a large update need not pause
        return True

    def want(self, now: float) -> None:
        """Have `heard_until` reach this time."""
        self._wanted = now

    def questions(self, now: float) -> list[Reconcile]:
        """Return the call that is due, at the end of a step with a subscription."""
        is_needed = self._waiting or self._wanted > self.heard_until
        if not is_needed or now < self._asked + AGAIN_SECONDS:
            return []
        self._number, self._asked = self._number + 1, now
        # For an agent that it does not know, even a new master answers at once.
        return [Reconcile(((f"{PREFIX}{self._number}", NOWHERE),))]

    def came(self, task_id: str) -> list[str]:
        """Take in an echo, and return the services that have waited."""
        if task_id != f"{PREFIX}{self._number}" or self._asked == -inf:
            return []
        self.heard_until, self._asked = self._asked, -inf
        waiting, self._waiting = self._waiting, set()
        return sorted(waiting)

    def disconnected(self) -> None:
        if self._is_required:
            self.heard_until = self._asked = -inf


def is_echo(task_id: str) -> bool:
    return task_id.startswith(PREFIX) and task_id.removeprefix(PREFIX).isdigit()


def asks_for_echo(call: Call) -> bool:
    return isinstance(call, Reconcile) and any(is_echo(task) for task, _ in call.tasks[:1])
