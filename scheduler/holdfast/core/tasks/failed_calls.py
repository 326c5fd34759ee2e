"""Declines the offers of a failed ACCEPT or DECLINE call, until a DECLINE succeeds.

There are two reasons:

- The master still holds these offers for the framework, and would never offer their resources
  again.
- An ACCEPT without a response may still reach the master, even long after later calls. It would
  then launch tasks that the scheduler has given up. Once the master has processed a DECLINE of the
  same offers, the late ACCEPT is invalid.

So until the DECLINE has succeeded, the scheduler must not believe the master's answer that it does
not know such a task. Afterwards, a reconciliation shows whether the task was launched.

Each service's core has one `FailedCalls`, and the framework has one for its own calls.
"""

from dataclasses import dataclass

from holdfast.core.effects import Accept, Decline

RETRY_SECONDS = 1.0
"""The pause after a failed DECLINE. It is also the `refuse_seconds` of the DECLINE."""


@dataclass(slots=True)
class _PendingDecline:
    """The state of the DECLINE for the offers of one failed call."""

    task_ids: tuple[str, ...]
    """The tasks that the failed call may have launched, or may still launch."""
    send_at: float
    """The earliest time for the next attempt, in seconds since the epoch."""
    is_sent: bool = False
    """Whether the last attempt was sent, and no failure of it has been reported."""


class FailedCalls:
    """The offers that must still be declined, and the tasks whose launch may still arrive."""

    def __init__(self) -> None:
        self._pending_declines: dict[tuple[str, ...], _PendingDecline] = {}
        """By the offer ids of the failed call."""

    def on_call_failed(self, call: Accept | Decline, task_ids: tuple[str, ...], now: float) -> None:
        """Schedule a DECLINE of the call's offers. `task_ids` are the tasks that it may launch."""
        pending = self._pending_declines.get(call.offer_ids)
        if pending is None:
            self._pending_declines[call.offer_ids] = _PendingDecline(task_ids, send_at=now)
        else:  # the DECLINE from `step` has failed, too
            pending.is_sent = False
            pending.send_at = now + RETRY_SECONDS

    def clear(self) -> None:
        """Forget all calls, because the subscription has ended.

        The offers of that subscription are void, and the master refuses its calls from now on.
        """
        self._pending_declines.clear()

    @property
    def has_pending_declines(self) -> bool:
        """Whether any DECLINE is not yet known to have succeeded."""
        return bool(self._pending_declines)

    def may_still_launch(self, task_id: str) -> bool:
        """Return whether a failed ACCEPT may still reach the master, and launch this task."""
        return any(task_id in pending.task_ids for pending in self._pending_declines.values())

    def step(self, now: float) -> tuple[list[Decline], list[str]]:
        """Return the DECLINE calls to send now, and the ids of the tasks to reconcile now.

        Call this once in each step of the core, after the step's events. The failure of a call is
        among the events of the next step. So a DECLINE that is still marked as sent has succeeded.
        """
        declines: list[Decline] = []
        tasks_to_reconcile: list[str] = []
        for offer_ids, pending in list(self._pending_declines.items()):
            if pending.is_sent:
                del self._pending_declines[offer_ids]
                tasks_to_reconcile += pending.task_ids
            elif now >= pending.send_at:
                pending.is_sent = True
                declines.append(Decline(offer_ids, RETRY_SECONDS))
        return declines, tasks_to_reconcile
