"""Finds tasks and volumes of the framework that no record knows.

Whatever is made is stored first, and what is given up on purpose is remembered. So anything else
tells that the records are older than what runs, as after a restore from a backup. It is left alone,
and no second instance of its name is started beside it.
"""

from collections.abc import Iterable, Iterator
from math import inf

from holdfast.core.effects import Log
from holdfast.core.records.pods import DEAD, UNCERTAIN
from holdfast.mesos.messages import TaskStatus

ROLL_CALL = "roll-call"
NOWHERE = "nowhere"
"""A task and an agent that never were. The master answers questions in their order: once it has
said that it does not know this task, it has told of all tasks that it knows."""

OFFERS_SECONDS = 1.0
"""How long agents may take to offer what they have, once a new process has subscribed."""

PROOF_SECONDS = 10.0
"""A proof that the records are current counts for a subscription within that time. After a longer
time without the master, a scheduler with other records may have run the framework."""

RELEASE_SECONDS = 15.0
"""How long after the end of a task its agent may take to offer the volumes that it held."""

MOST_GIVEN_UP = 2000

WAY_BACK = (
    "restore newer records, or rebuild them from Mesos: start the scheduler with `--rebuild"
    " SERVICE` and an unused path in `--zookeeper`"
)
"""What brings back the tasks and volumes that outdated records lack."""


class Unrecorded:
    """Remembers the tasks; offers show the volumes.

    A process that finds a framework in its records starts nothing before all that may be there has
    been told, once. With proof that the records are current, it waits for the tasks only.
    """

    def __init__(self, begun: bool) -> None:
        """`begun` when the framework was there before this process."""
        self.tasks: dict[str, str] = {}
        """By id the agent, or its id, of each."""
        self._ended: dict[str, tuple[str, float]] = {}
        """By id the agent of each that has ended, and when that was heard."""
        self._told = not begun
        self._attempt = 0
        self._offered_at = 0.0
        self._awaits_offers = False
        self._proven_until = -inf
        self._is_proven = False
        self._checked_at = inf
        self._has_checked = False
        """Whether the first offers of the last subscription were seen."""
        self._has_found = False
        """Whether this process has ever seen a task or a reservation that no record has."""

    def proven_current(self, now: float) -> None:
        """The process begins with records that `handover.py` does not doubt."""
        self._proven_until = now + PROOF_SECONDS

    @property
    def asks(self) -> bool:
        """Whether the master has yet to tell of all tasks."""
        return not self._told

    @property
    def roll_call(self) -> str:
        """The end of the id of the task that never was."""
        return f"{self._attempt}__{ROLL_CALL}" if self._attempt else ROLL_CALL

    def ask_anew(self) -> None:
        """The question for all tasks, or its answers, may be lost: that roll call proves
        nothing."""
        self._attempt += 1

    def subscribed(self, now: float) -> None:
        """Agents begin to offer what they have."""
        self._checked_at, self._has_checked = now + OFFERS_SECONDS, False
        if not self._told:
            self._offered_at, self._awaits_offers = self._checked_at, True
            self._is_proven = now < self._proven_until

    def read_all(self, now: float) -> None:
        """No event of the master waits: the offers of that time, if it is over, have been seen."""
        self._awaits_offers = self._awaits_offers and now < self._offered_at
        self._has_checked = self._has_checked or now >= self._checked_at

    def found_reservation(self) -> None:
        """An offer has a volume, or another reservation, that no record has."""
        self._has_found = True

    def heard(self, status: TaskStatus, now: float) -> Iterator[Log]:
        """Take what the master says of a task that no record knows, and that nobody gave up."""
        id_ = status.task_id
        if id_.endswith(f"__{ROLL_CALL}"):
            self._told |= id_.endswith(f"__{self.roll_call}")
        elif runs(status):
            if id_ not in self.tasks:
                text = f"{id_} runs on agent {status.agent_id}, but no record knows it: the records"
                yield Log(f"{text} are older than the task. It keeps running", warning=True)
            self.tasks[id_], self._has_found = status.agent_id or "", True
        elif status.state in DEAD and id_ in self.tasks:
            self._ended[id_] = self.tasks.pop(id_), now
            yield Log(f"{id_}, which no record knew, has ended")

    def releasing(self, name: str, prefix: str, now: float) -> str | None:
        """Return the agent that may yet offer the volumes of an ended task of the instance."""
        for id_, (agent, at) in list(self._ended.items()):
            if abs(now - at) >= RELEASE_SECONDS:
                del self._ended[id_]
            elif id_.startswith(f"{prefix}{name}-"):
                return agent
        return None

    def settled(self, now: float) -> bool:
        """Return whether all that may be there was told."""
        has_waited = now >= self._offered_at and not self._awaits_offers
        return self._told and (has_waited or (self._is_proven and not self._has_found))

    def may_start(self, joins: Iterable[bool], now: float) -> bool:
        """Return whether all of these launches may begin. A launch that `joins` a running executor
        waits until Mesos has told of all tasks, but not for offers."""
        return self.settled(now) or all(each and not self.asks for each in joins)

    @property
    def wakes_at(self) -> float:
        """When the wait for offers ends, of which no event tells; `inf` if nothing waits."""
        return self._offered_at if self._awaits_offers else inf

    @property
    def confirms(self) -> bool:
        """Whether this process has checked the records itself, and has never seen what they lack.

        The next leader would not know what this one has seen, so it must look for itself.
        """
        return self._told and self._has_checked and not self._has_found

    @property
    def notes(self) -> tuple[str, ...]:
        """What operators should know."""
        return (outdated_words(self.tasks),) if self.tasks else ()

    def instance(self, name: str, prefix: str) -> str | None:
        """Return which task of the pod instance runs, if any does; ids begin with the `prefix`."""
        begin = f"{prefix}{name}-"
        return next((id_ for id_ in self.tasks if id_.startswith(begin)), None)


def outdated_words(tasks: Iterable[str]) -> str:
    """Say that no record knows these tasks."""
    return (
        f"the records are older than these running tasks: {', '.join(sorted(tasks))}. They"
        f" keep running, and `holdfast orphans` lists them. To keep their data, {WAY_BACK}"
    )


def newest(ids: Iterable[str]) -> dict[str, None]:
    """As many of the ids, each once, as are remembered: the last ones."""
    return dict.fromkeys([*dict.fromkeys(ids)][-MOST_GIVEN_UP:])


def runs(status: TaskStatus) -> bool:
    """Return whether the status says that the task runs or is about to."""
    return status.state not in DEAD and status.state not in UNCERTAIN
