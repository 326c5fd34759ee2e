"""The stored records of moves, which take an instance to another agent with its data.

A move reserves a target on the new agent. Two transfer tasks, a receiver on the target and a sender
on the source, copy the volumes while the instance runs. Then the instance stops for a last pass,
the tasks prove that both sides are equal, and the instance switches to the target. An instance with
replicated volumes, which are images in Ceph, needs no copy. An evacuation moves all instances off
one host. `core/moves/` does this work.

A move can also *convert* volumes: it then copies them from local disks to Ceph, from Ceph to local
disks, or to another storage class, which is another Ceph pool.

Times are in seconds since the epoch. The names of the fields are stored keys.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Annotated, Any

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.core.records import encryption
from holdfast.core.records.encode import (
    LABELS_FEATURE,
    MOVES_FEATURE,
    reservation_from_json,
    reservation_to_json,
)
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import REPLICATED_FEATURE
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import DEAD_STATES, UNCERTAIN_STATES
from holdfast.mesos.messages import TaskState
from holdfast.releases import REQUIRES

MOVES_FOLDER = "moves/"
"""The folder of the `Move` records in ZooKeeper. Each record is named after its instance."""

EVACUATIONS_FOLDER = "evacuations/"
"""The folder of the `Evacuation` records. Each record is named after its host."""

MOVE_LABEL = "move"
"""The key of a transfer task's label that names the instance. Normal tasks use the key `pod`."""

TRANSFER_PREFIX = "move."
"""The beginning of the name of a transfer task, such as `move.db-0-sender`. If the task has its own
executor, that executor is named like `move.db-0`."""

RECEIVER = "receiver"
"""The end of the name of the transfer task on the target."""

SENDER = "sender"
"""The end of the name of the transfer task on the source."""

DEFAULT_MAX_PAUSE = 300.0
"""The default of `Move.max_pause`, in seconds."""


class MovePhase(StrEnum):
    """The phases of a move. Before SWITCHED, only the source has the instance's valid data."""

    WAITING = "waiting"
    """The move waits for its turn, or for a suitable agent."""
    COPYING = "copying"
    """The target is reserved and being filled. The instance runs on the source."""
    RESERVED = "reserved"
    """Like COPYING, but the instance has replicated volumes, so nothing is copied."""
    STOPPED = "stopped"
    """The instance is kept down for the last pass, or until its tasks have ended."""
    SWITCHED = "switched"
    """The target has become the instance's reservation, and the instance starts there."""
    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"


PHASES_BEFORE_SWITCH = frozenset(
    {MovePhase.WAITING, MovePhase.COPYING, MovePhase.RESERVED, MovePhase.STOPPED}
)
"""The phases of a running move in which the instance still has its source."""

ENDED_MOVE_PHASES = frozenset({MovePhase.DONE, MovePhase.FAILED, MovePhase.CANCELLED})
"""The phases of a move that is over."""


@dataclass(frozen=True, slots=True)
class TransferTask:
    """The Mesos task at one end of a transfer: the receiver or the sender."""

    id: str
    agent_id: str
    state: TaskState
    since: float
    """When the task entered its state."""
    digest: str = ""
    """The digest of the volumes at this end after the last pass; "" before that."""
    fault: str = ""
    """The code of the task's failure; "" if the task has given none."""
    message: str = ""
    """The message of the task's status."""

    @property
    def live(self) -> bool:
        """Whether the task runs or is about to, as far as the scheduler knows."""
        return self.state not in DEAD_STATES and self.state not in UNCERTAIN_STATES


@dataclass(frozen=True, slots=True)
class TransferSession:
    """One attempt to copy the volumes. The receiver starts first, and both tasks end together."""

    id: str
    port: int
    """The port at which the receiver listens."""
    receiver: TransferTask
    sender: TransferTask | None = None
    """None until the sender is launched."""
    executor: str | None = None
    """The id of the instance's last executor when the sender was launched. If the instance has had
    another executor since, it may have written new data, which the digests do not cover."""
    over: bool = False
    """Whether the session is finished or abandoned. Its remaining tasks are then killed."""

    @property
    def tasks(self) -> tuple[TransferTask, ...]:
        return (self.receiver,) if self.sender is None else (self.receiver, self.sender)

    def with_task(self, task: TransferTask) -> TransferSession:
        """Return the session with `task` as its receiver if the ids match, or else its sender."""
        if task.id == self.receiver.id:
            return replace(self, receiver=task)
        return replace(self, sender=task)


@dataclass(frozen=True, slots=True)
class Move:
    """The last move of one instance, running or ended."""

    id: str
    pod: str
    """The name of the instance."""
    phase: MovePhase
    ordered: float
    """When the move was requested."""
    since: float
    """When the present phase began."""
    source: str
    """The `resource_id` of the reservation that the instance leaves."""
    source_host: str
    """The hostname of that reservation."""
    to: str = ""
    """The host that the operator has named; "" if the scheduler chooses."""
    limit: int = 0
    """The highest speed of the copy, in bytes per second; 0 for no limit."""
    max_pause: float = DEFAULT_MAX_PAUSE
    """For how many seconds the instance may stay stopped. If the move has not switched by then, the
    instance starts on the source again."""
    evacuates: bool = False
    """Whether the move is part of an evacuation. It then waits for a target without a limit."""
    avoid: tuple[str, ...] = ()
    """The hosts that were tried as a target, and were of no use."""
    target_host: str = ""
    """The host that was chosen as the target."""
    target: Reservation | None = None
    """The reservation for the copy. If the move no longer `wants_target`, the reservation is given
    up as soon as the session has ended."""
    disposable: bool = False
    """Whether the target is known to hold only an unfinished copy. Only then are its volumes
    destroyed when the target is given up."""
    witnesses: tuple[str, ...] | None = None
    """None, unless a new scheduler doubts this record: ZooKeeper may have been restored from a
    copy, and the move may have finished since. Then this has the ids of the tasks whose status
    would prove that the record is current. See `move_doubt.py`."""
    sent: bool = False
    """Whether a receiver has accepted this target, and data for it."""
    session: TransferSession | None = None
    """The present attempt to copy; None between attempts."""
    failures: int = 0
    """The number of sessions that have failed."""
    not_before: float = 0.0
    """The earliest time of the next session."""
    offline: bool = False
    """Whether the instance was already down when the move entered the phase STOPPED."""
    stopped_at: float | None = None
    """When the instance was stopped for the move, which began its pause; None before that."""
    paused: float | None = None
    """How many seconds the pause took; None until it is over."""
    size: int | None = None
    """The number of bytes that were proven equal on both sides."""
    message: str = ""
    """Why the move has failed, or what went wrong last."""
    storage: Annotated[str, OMIT_EMPTY] = ""
    """If the move converts the volumes: the storage class that they get, or the name for local
    volumes. It is "" for a move that keeps their kind."""
    images: Annotated[tuple[str, ...], OMIT_EMPTY] = ()
    """The ids of the replicated volumes that a conversion copies into."""

    def only_reattaches(self, pod: Pod | None) -> bool:
        """Return whether the instance takes its replicated volumes along, so nothing is copied."""
        return pod is not None and bool(pod.replicated_volume_ids) and not self.storage

    @property
    def wants_target(self) -> bool:
        """Whether the move has reserved a target, and still intends to switch to it."""
        return self.phase in (MovePhase.COPYING, MovePhase.RESERVED, MovePhase.STOPPED)

    @property
    def tasks(self) -> tuple[TransferTask, ...]:
        """The transfer tasks of the present session."""
        return self.session.tasks if self.session is not None else ()

    def with_phase(self, phase: MovePhase, now: float) -> Move:
        """Return the move in another phase, which begins now."""
        return replace(self, phase=phase, since=now)

    def with_session_over(self) -> Move:
        """Return the move with its session marked as over, so that its tasks are killed."""
        ended_session = None if self.session is None else replace(self.session, over=True)
        return replace(self, session=ended_session)


@dataclass(frozen=True, slots=True)
class MoveWait:
    """The explanation for operators of why a move does not advance. It is not stored."""

    text: str
    """What the move waits for."""
    refusals: Mapping[str, str] = field(default_factory=dict)
    """By hostname, why the agent is no suitable target."""
    blocked: bool = False
    """Whether the wait may last until an operator acts."""
    since: float = 0.0
    """Since when the move has waited, blocked or not."""


@dataclass(frozen=True, slots=True)
class Evacuation:
    """A host that an operator empties. Its instances move away, and no new one is placed there."""

    hostname: str
    at: float
    """When the operator started the evacuation."""


_MOVE_CODEC = Codec(Move)
"""Converts a `Move`, except its target. Reservations have their own stored form, in `encode.py`."""

EVACUATION_CODEC = Codec(Evacuation)
"""Converts an `Evacuation` to JSON and back."""


def move_to_json(move: Move) -> dict[str, Any]:
    """Return the JSON to store. `move_from_json` reads it."""
    data = _MOVE_CODEC.to_json(replace(move, target=None))
    data["target"] = reservation_to_json(move.target) if move.target else None
    data[REQUIRES] = _required_features(move)
    return data


def _required_features(move: Move) -> list[str]:
    """Return the features that a release of Holdfast must know to open records with this move."""
    features = [MOVES_FEATURE]
    if move.storage or move.phase is MovePhase.RESERVED:
        features.append(REPLICATED_FEATURE)
    if move.target is not None and move.target.is_encrypted:
        features.append(encryption.ENCRYPTION_FEATURE)
    # Release 0.17.0 changed the key of a reservation label. Earlier releases do not know the key.
    if move.target is not None and move.target.may_have_new_key:
        features.append(LABELS_FEATURE)
    return features


def move_from_json(data: Mapping[str, Any]) -> Move:
    """Read a stored move. Raises KeyError, TypeError or ValueError if the record is damaged."""
    target = reservation_from_json(data["target"]) if data["target"] else None
    move = _MOVE_CODEC.from_json({**data, "target": None})
    return replace(move, target=target)


def evacuation_to_json(evacuation: Evacuation) -> dict[str, Any]:
    """Return the JSON to store: the fields, and the feature that a reader must know."""
    return {**EVACUATION_CODEC.to_json(evacuation), REQUIRES: [MOVES_FEATURE]}
