"""Reconciles tasks, as the Mesos documentation describes.

Asks for every task that is not known to be dead until each has answered, with truncated
exponential backoff: one call for all that still owe an answer. A task that is noticed meanwhile
joins them. Very many are asked for in several calls.

While the scheduler is behind with the master's events, a missing answer says nothing. That time
does not count here.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from math import inf

FIRST_DELAY = 1.0
MAX_DELAY = 30.0
PERIOD = 900.0
"""Seconds: until the first repetition, at most between two, and between whole rounds."""

SILENT_SECONDS = 10.0
"""An answer that has not come by then, after some repetitions, is not about to come by itself."""

MOST_QUESTIONS = 1_000
"""Tasks in one call, and so in one step."""


class Reconciler:
    """Which tasks still owe an answer, and when to ask again."""

    def __init__(self, period: float = PERIOD) -> None:
        self._period = period
        self._remaining: dict[str, None] = {}
        self._unsent: deque[str] = deque()
        """Those that are left of the present repetition."""
        self._behind = self._behind_until = 0.0
        """The seconds that did not count, and when the last of them ended."""
        self._asked: dict[str, float] = {}
        self._taken_over: dict[str, float] = {}
        self._delay = FIRST_DELAY
        self._last = self._next = 0.0
        self._next_round = 0.0
        self._first_by = inf
        self._meanwhile: list[str] | None = None
        """What was asked for since `prepare`, until the round starts."""

    def successor(self, same_master: bool) -> "Reconciler":
        """Its first round counts the silence from when this one asked the same master."""
        new = Reconciler(self._period)
        if same_master:
            new._taken_over = dict(self._taken_over or self._asked)
            new._behind, new._behind_until = self._behind, self._behind_until
        return new

    def was_behind(self, since: float, until: float) -> None:
        """Do not count that time."""
        self._behind += max(0.0, until - max(since, self._behind_until))
        self._behind_until = max(until, self._behind_until)

    @property
    def unfinished(self) -> bool:
        """Whether questions are left for the next step."""
        return bool(self._unsent) or self._meanwhile is not None

    def prepare(self) -> None:
        """A round starts in one of the next steps. Until then each task owes an answer."""
        self._meanwhile = []

    def start(self, task_ids: Iterable[str], now: float, after: float = 0.0) -> None:
        """Begin a round over these tasks; the first question is due `after` so many seconds, and
        within MAX_DELAY also in a backlog. The silent ones stay silent until they answer."""
        self._remaining = dict.fromkeys((*task_ids, *(self._meanwhile or ())))
        self._unsent, self._meanwhile = deque(), None
        asked = self._taken_over or {id_: self._asked[id_] for id_ in self.silent(now)}
        self._asked = {id_: at for id_, at in asked.items() if id_ in self._remaining}
        self._taken_over = {}
        self._delay = FIRST_DELAY
        self._next, self._first_by = now - self._behind + after, now + MAX_DELAY
        self._next_round = now + self._period

    def ask(self, task_id: str, now: float) -> None:
        """Put one more task on the list."""
        now -= self._behind
        if self._meanwhile is not None:
            self._meanwhile.append(task_id)
        elif task_id not in self._remaining:
            if not self._remaining:
                self._delay = FIRST_DELAY
                self._next = now
            else:
                self._next = min(self._next, now + FIRST_DELAY)
            self._remaining[task_id] = None

    def answered(self, task_id: str) -> None:
        self._remaining.pop(task_id, None)
        self._asked.pop(task_id, None)
        self._taken_over.pop(task_id, None)

    def unsent(self) -> None:
        """The last question may not have arrived: count the silence from the next one, except for
        the tasks that were silent before it."""
        self._asked = {id_: self._asked[id_] for id_ in self.silent(self._last + self._behind)}

    def subscribed(self) -> None:
        """This may be another master, which has not been asked yet."""
        if self._meanwhile is not None:
            self._taken_over = {}
        self._asked = {}

    def awaits(self, task_id: str) -> bool:
        """Return whether the task still owes an answer."""
        return task_id in self._remaining or self._meanwhile is not None

    def is_settled(self, now: float) -> bool:
        """Return whether each task has answered, or was asked about so long ago that it is
        silent."""
        if self._meanwhile is not None or len(self._asked) < len(self._remaining):
            return False
        last = next(reversed(self._asked.values()), -SILENT_SECONDS)  # in the order of time
        return now - self._behind - last >= SILENT_SECONDS

    def is_silent(self, task_id: str, now: float) -> bool:
        """Return whether the task was asked about long ago, and again, and there is no answer."""
        now -= self._behind
        return now - self._asked.get(task_id, now) >= SILENT_SECONDS

    def silent(self, now: float) -> Iterator[str]:
        """Yield the tasks of which that is so."""
        for task_id, asked in self._asked.items():  # in the order of time
            if now - self._behind - asked < SILENT_SECONDS:
                return
            yield task_id

    def repeat_round(self, now: float) -> None:
        """Have the next round begin soon."""
        self._next_round = min(self._next_round, now + FIRST_DELAY)

    def round_due(self, now: float) -> bool:
        return now >= self._next_round

    def due(self, now: float) -> tuple[str, ...]:
        """Return the tasks to ask for now, sorted; empty while the backoff runs."""
        if self._meanwhile is not None:
            return ()
        is_overdue = now >= self._first_by
        now -= self._behind
        if not self._unsent:
            if not self._remaining or (now < self._next and not is_overdue):
                return ()
            self._first_by = inf
            self._unsent = deque(self._remaining)
            self._last, self._next = now, now + self._delay
            self._delay = min(MAX_DELAY, self._delay * 2)
        some = (self._unsent.popleft() for _ in range(min(MOST_QUESTIONS, len(self._unsent))))
        questions = tuple(sorted(id_ for id_ in some if id_ in self._remaining))
        for task_id in questions:
            self._asked.setdefault(task_id, now)
        return questions
