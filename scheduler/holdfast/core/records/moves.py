"""The records of moves: an instance goes to another agent with its data, or a host is emptied."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Annotated, Any

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.core.records import encryption
from holdfast.core.records.encode import (
    LABELS_FEATURE,
    REQUIRES_MOVES,
    reservation_from_json,
    reservation_to_json,
)
from holdfast.core.records.pods import DEAD, UNCERTAIN, Pod, Reservation
from holdfast.core.records.replicated import FEATURE
from holdfast.mesos.messages import TaskState
from holdfast.releases import REQUIRES

MOVES = "moves/"
EVACUATIONS = "evacuations/"

MOVE_LABEL = "move"
"""The label of a task that copies, with the name of the instance. Such a task has no `pod`."""

TRANSFER_PREFIX, RECEIVER, SENDER = "move.", "receiver", "sender"
"""Those tasks are named like `move.db-0-sender`, and executors of their own `move.db-0`."""

DEFAULT_MAX_PAUSE = 300.0
"""Seconds from the stop of an instance until it starts on its source again, unless it has moved."""


class MovePhase(StrEnum):
    """How far a move is. Until it has SWITCHED, only the source has the instance's data."""

    WAITING = "waiting"
    """It waits for its turn, or for an agent."""
    COPYING = "copying"
    """The target is reserved, and the instance runs on the source."""
    RESERVED = "reserved"
    """The same for an instance with replicated volumes, of which nothing is copied."""
    STOPPED = "stopped"
    """The instance is kept down for the last pass, or until its tasks have ended."""
    SWITCHED = "switched"
    """The instance has the target, and starts there."""
    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"


BEFORE_SWITCH = frozenset(
    {MovePhase.WAITING, MovePhase.COPYING, MovePhase.RESERVED, MovePhase.STOPPED}
)
ENDED = frozenset({MovePhase.DONE, MovePhase.FAILED, MovePhase.CANCELLED})


@dataclass(frozen=True, slots=True)
class TransferTask:
    """The task at one end of a transfer, in its `state` `since` then.

    `digest` is that of its volumes after the last pass. `fault` is the code of its failure, if it
    gave one, and `message` has the words.
    """

    id: str
    agent_id: str
    state: TaskState
    since: float
    digest: str = ""
    fault: str = ""
    message: str = ""

    @property
    def live(self) -> bool:
        """As far as is known it runs, or is about to."""
        return self.state not in DEAD and self.state not in UNCERTAIN


@dataclass(frozen=True, slots=True)
class Session:
    """One try to copy: a receiver that listens at `port`, then a sender. Both end together.

    `executor` is the id of the instance's last executor when the sender was launched: a proof says
    nothing about what a later one wrote. Once the session is `over`, its tasks are killed.
    """

    id: str
    port: int
    receiver: TransferTask
    sender: TransferTask | None = None
    executor: str | None = None
    over: bool = False

    @property
    def tasks(self) -> tuple[TransferTask, ...]:
        return (self.receiver,) if self.sender is None else (self.receiver, self.sender)

    def with_task(self, task: TransferTask) -> "Session":
        """Return the same with `task` in the place of the one that has its id."""
        if task.id == self.receiver.id:
            return replace(self, receiver=task)
        return replace(self, sender=task)


@dataclass(frozen=True, slots=True)
class Move:
    """The last move of the instance `pod`, which is in its `phase` `since` then.

    `source` is the `resource_id` of the reservation that it leaves on `source_host`. `to` is the
    host that the operator named, `target_host` the one that was chosen, and `avoid` has those that
    were of no use. `limit` is in bytes per second, 0 for none. `evacuates`: it was ordered with all
    others of its host, and waits for a target for as long as it takes.

    `target` is reserved for the copy. Unless the move `copies` it is given up as
    soon as the session has ended; its volumes are destroyed only if it is `disposable`. `sent`:
    a receiver has accepted this target, and data for it. `failures` counts failed sessions, and the
    next one begins `not_before` then. `witnesses` stores its entry of `Observed.doubted`.

    `offline`: the instance was down already when it was STOPPED. `stopped_at` and `paused` tell
    when its pause began and how long it took, `size` how many bytes were proven equal. `message`
    says why it has failed, or what went wrong last.

    With `storage` it converts the volumes to that class, or to local ones. `images` are the ids of
    the replicated volumes that it copies into.
    """

    id: str
    pod: str
    phase: MovePhase
    ordered: float
    since: float
    source: str
    source_host: str
    to: str = ""
    limit: int = 0
    max_pause: float = DEFAULT_MAX_PAUSE
    evacuates: bool = False
    avoid: tuple[str, ...] = ()
    target_host: str = ""
    target: Reservation | None = None
    disposable: bool = False
    witnesses: tuple[str, ...] | None = None
    sent: bool = False
    session: Session | None = None
    failures: int = 0
    not_before: float = 0.0
    offline: bool = False
    stopped_at: float | None = None
    paused: float | None = None
    size: int | None = None
    message: str = ""
    storage: Annotated[str, OMIT_EMPTY] = ""
    images: Annotated[tuple[str, ...], OMIT_EMPTY] = ()

    def reattaches(self, pod: Pod | None) -> bool:
        """Return whether the instance takes its replicated volumes along, so nothing is copied."""
        return pod is not None and bool(pod.replicated) and not self.storage

    @property
    def copies(self) -> bool:
        """Whether it has a target that it still wants."""
        return self.phase in (MovePhase.COPYING, MovePhase.RESERVED, MovePhase.STOPPED)

    @property
    def tasks(self) -> tuple[TransferTask, ...]:
        return self.session.tasks if self.session is not None else ()

    def entering(self, phase: MovePhase, now: float) -> "Move":
        """Return the same in another phase."""
        return replace(self, phase=phase, since=now)

    def without_session(self) -> "Move":
        """Return the same with its session over, so that the tasks of that are killed."""
        return replace(self, session=self.session and replace(self.session, over=True))


@dataclass(frozen=True, slots=True)
class MoveWait:
    """What a move waits for, and by host why agents do not fit. It is not stored.

    `blocked`: it may last until somebody acts. It has waited, blocked or not, `since` then.
    """

    text: str
    refusals: Mapping[str, str] = field(default_factory=dict)
    blocked: bool = False
    since: float = 0.0


@dataclass(frozen=True, slots=True)
class Evacuation:
    """An operator empties the host since `at`: its instances move away, and no new one comes."""

    hostname: str
    at: float


_MOVE = Codec(Move)
EVACUATION = Codec(Evacuation)


def move_to_json(move: Move) -> dict[str, Any]:
    """Return the record of a move; `move_from_json` is its inverse."""
    target = reservation_to_json(move.target) if move.target else None
    record = {**_MOVE.to_json(replace(move, target=None)), "target": target, **REQUIRES_MOVES}
    if move.storage or move.phase is MovePhase.RESERVED:
        record[REQUIRES] = [*record[REQUIRES], FEATURE]
    if move.target is not None and move.target.is_encrypted:
        record[REQUIRES] = [*record[REQUIRES], encryption.FEATURE]
    if move.target is not None and move.target.may_have_new_key:
        record[REQUIRES] = [*record[REQUIRES], LABELS_FEATURE]
    return record


def move_from_json(data: Mapping[str, Any]) -> Move:
    """Raises KeyError, TypeError or ValueError when `data` is not such a record."""
    target = reservation_from_json(data["target"]) if data["target"] else None
    return replace(_MOVE.from_json({**data, "target": None}), target=target)


def evacuation_to_json(evacuation: Evacuation) -> dict[str, Any]:
    """Return the record of an evacuation, which `EVACUATION` reads."""
    return {**EVACUATION.to_json(evacuation), **REQUIRES_MOVES}
