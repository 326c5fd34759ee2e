"""Schedules the explicit reconciliation of tasks, as the Mesos documentation recommends.

A *round* begins after each subscription, and then periodically, with all tasks that are not known
to be dead. The scheduler asks for these tasks again and again, with truncated exponential backoff,
until the master has answered for each. Single tasks can join at any time. A *question* is the
mention of a task in a RECONCILE call. A *repetition* asks for all unanswered tasks, in one call, or
in several calls if there are very many.

A new master does not answer for a task whose agent has not reregistered yet. A task that has had no
answer for SILENT_SECONDS is *silent*. The core does not wait for silent tasks any longer, and
counts their pod instances as down.

A missing answer means nothing during a *backlog*, when events of the master wait unread in the
scheduler. So the backoff and the silence use *listening time*: a clock that stands still during a
backlog. For example, after 12 s without an answer, of which 5 s were a backlog, a task is not
silent yet. All parameters named `now` are normal time, in seconds since the epoch.

This module only keeps the books. `tracker.py` sends the calls and passes the answers on.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from math import inf

FIRST_DELAY = 1.0
"""The seconds between the first question and its first repetition."""

MAX_DELAY = 30.0
"""The most seconds between two repetitions."""

PERIOD = 900.0
"""The default number of seconds between two rounds."""

SILENT_SECONDS = 10.0
"""After this time, with several repetitions, an answer is not about to come by itself."""

MAX_TASKS_PER_CALL = 1_000
"""The maximum number of tasks in one call. A step of the core sends at most one such call."""


class Reconciler:
    """The tasks whose reconciliation is unanswered, and the time of the next question."""

    def __init__(self, period: float = PERIOD) -> None:
        self._period = period
        """The seconds between two rounds."""
        self._next_round_at = 0.0
        """When the next round is due, in normal time."""
        self._added_while_preparing: list[str] | None = None
        """The ids that `ask` has got while a round is being prepared; None at other times."""

        self._unanswered: dict[str, None] = {}
        """The ids of the tasks that lack an answer, as an ordered set."""
        self._unsent: deque[str] = deque()
        """The ids of the present repetition that did not fit into its calls so far."""
        self._first_asked_at: dict[str, float] = {}
        """By task id, the listening time of the first unanswered question. The oldest is first."""
        self._inherited_asked_at: dict[str, float] = {}
        """The same from the previous reconciler, until the first round starts; see `successor`."""

        self._delay = FIRST_DELAY
        """The seconds from the next repetition to the one after it."""
        self._last_repetition_at = 0.0
        """The listening time at which the last repetition began."""
        self._next_repetition_at = 0.0
        """The listening time at which the next repetition is due."""
        self._first_question_deadline = inf
        """The normal time by which a round's first question is sent, even in an endless backlog."""

        self._backlog_seconds = 0.0
        """The total duration of all backlogs. Listening time is normal time minus this number."""
        self._backlog_counted_until = 0.0
        """The normal time up to which backlogs are included in that total."""

    def successor(self, same_master: bool) -> Reconciler:
        """Return the reconciler for the new core that the service gets when svc.yml changes.

        The new core gets an `on_subscribed` and starts a round, although the connection goes on. If
        the master stays the same, the successor inherits the times of the unanswered questions. So
        a silent task stays silent, and the core need not wait for it a second time.
        """
        successor = Reconciler(self._period)
        if same_master:
            successor._inherited_asked_at = dict(self._inherited_asked_at or self._first_asked_at)
            successor._backlog_seconds = self._backlog_seconds
            successor._backlog_counted_until = self._backlog_counted_until
        return successor

    # -- rounds -----------------------------------------------------------------------------------

    def is_round_due(self, now: float) -> bool:
        return now >= self._next_round_at

    def repeat_round_soon(self, now: float) -> None:
        """Make the next round due within FIRST_DELAY."""
        self._next_round_at = min(self._next_round_at, now + FIRST_DELAY)

    def prepare_round(self) -> None:
        """Announce a round whose tasks the caller still has to list, which may take several steps.

        Until `start`, every task counts as unanswered, and no question is sent.
        """
        self._added_while_preparing = []

    def start(self, task_ids: Iterable[str], now: float, after: float = 0.0) -> None:
        """Start a round with these tasks. Its first question is due `after` that many seconds.

        A task that is silent stays silent until it gets an answer.
        """
        self._unanswered = dict.fromkeys((*task_ids, *(self._added_while_preparing or ())))
        self._added_while_preparing = None
        self._unsent = deque()
        earlier_questions = self._inherited_asked_at or self._silent_questions(now)
        self._first_asked_at = {
            task_id: asked_at
            for task_id, asked_at in earlier_questions.items()
            if task_id in self._unanswered
        }
        self._inherited_asked_at = {}
        self._delay = FIRST_DELAY
        self._next_repetition_at = now - self._backlog_seconds + after
        self._first_question_deadline = now + MAX_DELAY
        self._next_round_at = now + self._period

    # -- questions --------------------------------------------------------------------------------

    def ask(self, task_id: str, now: float) -> None:
        """Add one task. It is asked for immediately, or with the other tasks within FIRST_DELAY."""
        if self._added_while_preparing is not None:
            self._added_while_preparing.append(task_id)
            return
        if task_id in self._unanswered:
            return
        listening_now = now - self._backlog_seconds
        if self._unanswered:
            self._next_repetition_at = min(self._next_repetition_at, listening_now + FIRST_DELAY)
        else:
            self._delay = FIRST_DELAY
            self._next_repetition_at = listening_now
        self._unanswered[task_id] = None

    def take_due_tasks(self, now: float) -> tuple[str, ...]:
        """Return the sorted task ids for one call, and count them as asked; () if none is due."""
        if self._added_while_preparing is not None:
            return ()
        listening_now = now - self._backlog_seconds
        if not self._unsent:
            is_due = (
                listening_now >= self._next_repetition_at or now >= self._first_question_deadline
            )
            if not self._unanswered or not is_due:
                return ()
            self._begin_repetition(listening_now)

        batch_size = min(MAX_TASKS_PER_CALL, len(self._unsent))
        batch = (self._unsent.popleft() for _ in range(batch_size))
        task_ids = tuple(sorted(task_id for task_id in batch if task_id in self._unanswered))
        for task_id in task_ids:
            self._first_asked_at.setdefault(task_id, listening_now)
        return task_ids

    def _begin_repetition(self, listening_now: float) -> None:
        """Queue all unanswered tasks for a question, and double the backoff."""
        self._first_question_deadline = inf
        self._unsent = deque(self._unanswered)
        self._last_repetition_at = listening_now
        self._next_repetition_at = listening_now + self._delay
        self._delay = min(MAX_DELAY, self._delay * 2)

    @property
    def unfinished(self) -> bool:
        """Whether the next step must follow immediately, to list tasks or to send questions."""
        return bool(self._unsent) or self._added_while_preparing is not None

    # -- events -----------------------------------------------------------------------------------

    def on_answer(self, task_id: str) -> None:
        """Stop asking for the task. Any status update counts as an answer."""
        self._unanswered.pop(task_id, None)
        self._first_asked_at.pop(task_id, None)
        self._inherited_asked_at.pop(task_id, None)

    def on_call_failed(self, now: float) -> None:
        """Count the silence from the next question, because the last calls may not have arrived.

        Tasks that were already silent before the last call stay silent. If others lose the time of
        an earlier repetition, the next question is due within FIRST_DELAY, whatever the backoff.
        """
        last_call_at = self._last_repetition_at + self._backlog_seconds  # in normal time
        still_silent = self._silent_questions(last_call_at)
        loses_earlier_question = any(
            asked_at < self._last_repetition_at and task_id not in still_silent
            for task_id, asked_at in self._first_asked_at.items()
        )
        self._first_asked_at = still_silent
        if loses_earlier_question:
            soon = now - self._backlog_seconds + FIRST_DELAY
            self._next_repetition_at = min(self._next_repetition_at, soon)

    def on_subscribed(self) -> None:
        """Forget the times of earlier questions, because this may be another master.

        The times that a `successor` has inherited survive the first call, which only continues the
        previous core's connection. That call is followed by `prepare_round`. So if a round is being
        prepared, this is a real new subscription, and the inherited times are dropped, too.
        """
        if self._added_while_preparing is not None:
            self._inherited_asked_at = {}
        self._first_asked_at = {}

    def on_backlog(self, since: float, until: float) -> None:
        """Exclude a backlog from the listening time. Overlapping periods count only once."""
        self._backlog_seconds += max(0.0, until - max(since, self._backlog_counted_until))
        self._backlog_counted_until = max(until, self._backlog_counted_until)

    # -- the state of tasks -----------------------------------------------------------------------

    def awaits_answer(self, task_id: str) -> bool:
        """Return whether the task lacks an answer. That includes a silent task."""
        return task_id in self._unanswered or self._added_while_preparing is not None

    def is_settled(self, now: float) -> bool:
        """Return whether each task has an answer or is silent."""
        if self._added_while_preparing is not None:
            return False
        if len(self._first_asked_at) < len(self._unanswered):  # some task was not asked for yet
            return False
        # If the task that was asked for last is silent, all tasks are. The default is for no tasks.
        latest_asked_at = next(reversed(self._first_asked_at.values()), -SILENT_SECONDS)
        return now - self._backlog_seconds - latest_asked_at >= SILENT_SECONDS

    def is_silent(self, task_id: str, now: float) -> bool:
        """Return whether the task was first asked for SILENT_SECONDS ago, and has no answer."""
        listening_now = now - self._backlog_seconds
        return listening_now - self._first_asked_at.get(task_id, listening_now) >= SILENT_SECONDS

    def silent_tasks(self, now: float) -> Iterator[str]:
        """Yield the ids of the silent tasks."""
        for task_id, asked_at in self._first_asked_at.items():
            if now - self._backlog_seconds - asked_at < SILENT_SECONDS:
                return  # all further tasks were asked for even later
            yield task_id

    def _silent_questions(self, now: float) -> dict[str, float]:
        """Return the entries of `_first_asked_at` for the tasks that are silent at this time."""
        return {task_id: self._first_asked_at[task_id] for task_id in self.silent_tasks(now)}
