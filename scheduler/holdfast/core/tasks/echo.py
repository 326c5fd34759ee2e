"""Proves that the scheduler has received all status updates that the master has sent.

A master that hangs, or an event stream that is stuck, looks like a cluster in which nothing fails.
The scheduler might then stop one pod instance while another one is already down. So before a stop,
the scheduler reconciles a made-up task. That call is the *question*, and the master's answer is the
*echo*. Events arrive in order, so the echo proves that all earlier events have arrived.

One framework may run many services, each with its own queue of events. A service is *lagging* while
its queue still has events from before the echo. The echo does not count for that service yet.

An echo is valid for 2 s after its question, or for up to 7 s if the last two echoes were that slow.
Without a valid echo:

- Commands that stop an instance, such as `pod restart`, are refused. So are restores, and
  switchovers (which hand the lead of a service to another instance).
- No update, plan, backup, move, failure drill, certificate renewal or maintenance stops an
  instance.
- No timer starts a failed instance on another agent.
- No inverse offer is accepted, and no host is reported as safe to take down.

The waiting work continues by itself when the master answers a question within 5 s. After six
unanswered questions, the scheduler logs a warning.

The echo does not cover a failure that has not reached the master yet. Instances and tasks that were
removed from svc.yml stop without an echo, just as they ignore `max-unavailable`.

`framework/scheduler.py` sends the questions and passes the answers on.
"""

from collections.abc import Iterable
from math import inf

from holdfast.core.effects import Effect, Log, Reconcile
from holdfast.core.records.unrecorded import MADE_UP_AGENT_ID

ECHO_TASK_PREFIX = "holdfast-ping-"
"""The id of the made-up task is this prefix and a number. The id of a real task contains `__`."""

VALID_SECONDS = 2.0
"""How long after its question an echo allows stops.

If echoes are always slow, their delay is added. Otherwise nothing could ever stop.
"""

ANSWER_TIMEOUT_SECONDS = 5.0
"""After this time without an answer, a new question takes the place of the open question."""

RETRY_SECONDS = 0.5
"""How soon a question is repeated after its call has failed."""

WARN_AFTER = 6
"""After this many unanswered questions in a row, a warning is logged."""

NO_ECHO = "the Mesos master has yet to confirm that no other instance has failed"
"""The reason that operators see for a stop that waits for an echo."""

_UNANSWERED_WARNING = (
    f"the Mesos master's answers take over {ANSWER_TIMEOUT_SECONDS:.0f} s, or do not come."
    " Updates, moves,"
    " maintenance and replacements wait for one. Check the master's load, and the network to it"
)


class Echo:
    """The questions for echoes and their answers, shared by all services of a framework.

    A question is sent only while some caller needs the proof. Times are seconds since the epoch.
    """

    def __init__(self) -> None:
        self._proven_until = -inf
        """When the last answered question was sent. All events up to that time have arrived."""
        self.confirmed_until = -inf
        """The time up to which each service has also processed all events of the master."""
        self._lagging_services: dict[str, float] = {}
        """The services that have yet to process events which arrived before the last echo. The
        value is the earlier time of proof that still holds for the service."""

        self._question_number = 0
        """The number in the task id of the last question."""
        self._open_question_at: float | None = None
        """When the open question was sent; None if no question is open."""
        self._unanswered_count = 0
        """How many questions in a row have got no answer."""
        self._next_question_at = -inf
        """The earliest time for another question."""
        self._last_two_delays = (0.0, 0.0)
        """The seconds between question and answer of the last two echoes."""

        self._requested_at = -inf
        """The time of the last `request_echo`. Questions are sent until the proof reaches it."""
        self._waiting_services: set[str] = set()
        """The services that have lacked a valid echo, and need a step when the next echo comes."""

    def has_valid_echo(self, service: str, now: float, since: float = -inf) -> bool:
        """Return whether the service has a valid echo, whose question was not sent before `since`.

        If not, a question is sent at the end of this step. The echo then causes a step of the
        service, in which the caller can try again.
        """
        # The validity is extended by the shorter of the last two delays. For example, after echoes
        # that took 3 s and 4 s, a question from up to 2 + 3 s ago counts.
        oldest_valid = max(since, now - VALID_SECONDS - min(self._last_two_delays))
        proven_until = self._lagging_services.get(service, self._proven_until)
        if proven_until < oldest_valid:
            self._waiting_services.add(service)
            return False
        # Renew the proof when half of its time is over, so that a large update need not pause.
        if self._proven_until < now - VALID_SECONDS / 2 and self._open_question_at is None:
            self.request_echo(now)
        return True

    def request_echo(self, now: float) -> None:
        """Ask for an echo whose question is sent at `now` or later. `end_step` sends it."""
        self._requested_at = now

    def on_caught_up(self, service: str) -> None:
        """Record that the service is about to process all its queued events, or was removed."""
        self._lagging_services.pop(service, None)

    def end_step(self, now: float) -> list[Reconcile | Log]:
        """Update `confirmed_until`, and return the question if one is due, perhaps with a warning.

        Call this only while the framework is subscribed.
        """
        self.confirmed_until = min(self._lagging_services.values(), default=self._proven_until)
        is_needed = bool(self._waiting_services) or self._requested_at > self._proven_until
        if not is_needed or now < self._next_question_at:
            return []

        effects: list[Reconcile | Log] = []
        if self._open_question_at is None:
            self._unanswered_count = 0
        else:
            self._unanswered_count += 1
        if self._unanswered_count == WARN_AFTER:
            effects.append(Log(_UNANSWERED_WARNING, warning=True))

        self._question_number += 1
        self._open_question_at = now
        self._next_question_at = now + ANSWER_TIMEOUT_SECONDS
        # The agent id is made up, too. For an unknown agent, even a new master answers immediately.
        effects.append(Reconcile(((self._question_task_id, MADE_UP_AGENT_ID),)))
        return effects

    def on_echo(self, task_id: str, lagging_services: Iterable[str], now: float) -> list[str]:
        """Process an echo, and return the services that have waited for it.

        `lagging_services` still have earlier events in their queues, so the echo does not count for
        them until `on_caught_up`. The answer to any question but the open one is ignored.
        """
        asked_at = self._open_question_at
        if task_id != self._question_task_id or asked_at is None:
            return []
        # A service that was already lagging keeps its older time.
        newly_lagging = dict.fromkeys(lagging_services, self._proven_until)
        self._lagging_services = newly_lagging | self._lagging_services
        delay = min(ANSWER_TIMEOUT_SECONDS, now - asked_at)
        self._last_two_delays = (self._last_two_delays[1], delay)
        self._proven_until = asked_at
        self._open_question_at = None
        self._next_question_at = -inf
        waiting_services = sorted(self._waiting_services)
        self._waiting_services = set()
        return waiting_services

    def on_call_failed(self, now: float) -> None:
        """Allow a new question soon, because the call with the last question has failed."""
        self._next_question_at = min(self._next_question_at, now + RETRY_SECONDS)

    def on_disconnected(self) -> None:
        """Drop the proof and the open question, because the subscription has ended."""
        self._proven_until = -inf
        self.confirmed_until = -inf
        self._lagging_services = {}
        self._open_question_at = None
        self._next_question_at = -inf

    @property
    def _question_task_id(self) -> str:
        return f"{ECHO_TASK_PREFIX}{self._question_number}"


def is_echo(task_id: str) -> bool:
    """Return whether this is the id of a made-up task, so that its status update is an echo."""
    return task_id.startswith(ECHO_TASK_PREFIX) and task_id.removeprefix(ECHO_TASK_PREFIX).isdigit()


def asks_for_echo(call: Effect) -> bool:
    """Return whether the call is the reconciliation of a made-up task."""
    if not isinstance(call, Reconcile) or not call.tasks:
        return False
    first_task_id, _ = call.tasks[0]
    return is_echo(first_task_id)
