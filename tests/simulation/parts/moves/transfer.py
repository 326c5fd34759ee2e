"""The two tasks that copy volumes, and the network between them."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from holdfast_executor.contract import transfer
from holdfast_executor.contract.encryption import volume_path
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.progress import Progress
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.clock import Clock
from tests.simulation.machine import Executor, Task
from tests.simulation.parts.moves.data import GARBAGE, Content, Data, proof_of

if TYPE_CHECKING:
    from tests.simulation.parts.moves.agent import MoveAgent

PASS_SECONDS = 5.0
"""How long a pass takes. The sender reports after each."""

SILENCE_SECONDS = 60.0
LONELY_SECONDS = 600.0
"""An end notices within so long that its peer is gone. So long a receiver waits for a sender."""

LOST_REPORTS = 0.1
CERTIFICATE = b"-----BEGIN CERTIFICATE-----"


class Defect(StrEnum):
    """What goes wrong with one session."""

    TARGET_FULL = "target_full"
    CANNOT_COPY = "cannot_copy"
    DIFFERENT = "different"
    CORRUPTED = "corrupted"
    """Both ends finish, with other digests."""
    SLOW_LAST_PASS = "slow_last_pass"
    HANGING_LAST_PASS = "hanging_last_pass"
    LONG_ESTIMATE = "long_estimate"
    LINK_CUT = "link_cut"


class Moment(StrEnum):
    """The points of a move at which faults may wait to happen."""

    RESERVED = "reserved"
    COPYING = "copying"
    SEALED = "sealed"
    PROVEN = "proven"
    SWITCHED = "switched"


class End:
    """A receiver or a sender that has started."""

    def __init__(self, agent: MoveAgent, executor: Executor, task: Task, data: Data) -> None:
        launch = TaskLaunch.decode(task.info["data"])
        assert launch.transfer is not None
        self.agent, self.executor, self.task, self.transfer = agent, executor, task, launch.transfer
        (keys,) = (each.content for each in launch.secrets)
        _, self.own, self.trusted = keys.split(CERTIFICATE)
        disks = (each.get("disk", {}) for each in executor.info["resources"])
        ids = {
            volume_path(d["volume"]["container_path"]): d["persistence"]["id"] for d in disks if d
        }
        ids |= replicated_ids(executor.info)
        self.missing = [path for path in self.transfer.volumes if path not in ids]
        self.contents = [data.on(ids[path]) for path in self.transfer.volumes if path in ids]
        self.connected = False

    @property
    def pod(self) -> str:
        return self.task.pod.removeprefix("move.")

    @property
    def alive(self) -> bool:
        return self.task.alive and self.agent.has(self.executor)

    def fail(self, code: str, text: str) -> None:
        self._exit("TASK_FAILED", f"exited with status 1: {transfer.Fault(code, text).line()}")

    def finish(self) -> None:
        self._exit("TASK_FINISHED", f"exited with status 0: {proof_of(self.contents).line()}")

    def _exit(self, state: str, message: str) -> None:
        if self.alive and self.executor in self.agent.orphans:
            self.task.alive = False  # nobody hears of it
        elif self.alive:
            self.agent.end_task(self.task, state, message)


@dataclass(slots=True, eq=False)
class Copy:
    """A sender that is connected to its receiver. It is READY after so many more `passes`."""

    sender: End
    receiver: End
    defect: Defect | None
    passes: int
    last_pass_began: bool = False


class Network:
    """Connects senders to receivers, and copies. The next sessions get the `defects`."""

    def __init__(self, clock: Clock, data: Data, reached: Callable[[Moment, str], None]) -> None:
        self.defects: list[Defect] = []
        self.foreign_files = False
        """Whether the next new volume has files of somebody else, as a whole disk may."""
        self._clock, self._data, self._reached = clock, data, reached
        self._listening: dict[tuple[str, int], End] = {}
        self._copies: dict[str, Copy] = {}

    def start(self, end: End) -> None:
        if end.agent.lacks_rsync:
            end.fail(transfer.NO_RSYNC, "rsync is not installed")
        elif end.missing:
            end.fail(transfer.CANNOT_COPY, f"there is no volume {end.missing[0]}")
        elif end.transfer.sends:
            self._connect(end)
        else:
            self._listen(end)

    def _listen(self, end: End) -> None:
        new = [each for each in end.contents if not each.writes and not each.marked]
        if self.foreign_files and new and end.transfer.fresh:
            self.foreign_files = False
            new[0].foreign = True
            self._data.write(new[0])
        if end.transfer.fresh and any(each.writes and not each.marked for each in end.contents):
            end.fail(transfer.NOT_EMPTY, "the volume has files")
            return
        for content in end.contents:
            end.agent.world.moves.overwrites(end, content)
            content.marked = True
        self._listening[end.agent.ip, end.transfer.port] = end
        self._clock.after(
            LONELY_SECONDS,
            lambda: end.connected or end.fail(transfer.CONNECTION, "no sender has connected"),
        )

    def _connect(self, sender: End) -> None:
        receiver = self._listening.get((sender.transfer.host, sender.transfer.port))
        if receiver is None or not receiver.alive or receiver.connected:
            self._lose_peer(sender)
            return
        if (sender.own, sender.trusted) != (receiver.trusted, receiver.own):
            sender.fail(transfer.CONNECTION, "the other end has another certificate")
            return
        receiver.connected = True
        defect = self.defects.pop(0) if self.defects else None
        passes = self._clock.random.choice((0, 0, 1, 2)) + bool(sender.transfer.limit)
        copy = self._copies[sender.task.id] = Copy(sender, receiver, defect, passes)
        self._reached(Moment.COPYING, sender.pod)
        self._pass(copy)
        if sender.executor.id in sender.agent.sealed:
            self.sealed(sender.task)

    def _lose_peer(self, end: End) -> None:
        at_once = self._clock.random.random() < 0.7
        seconds = self._clock.between(0.0, 0.5 if at_once else SILENCE_SECONDS)
        self._clock.after(seconds, lambda: end.fail(transfer.CONNECTION, "the other end is gone"))

    def _is_broken(self, copy: Copy) -> bool:
        """End both tasks, if one has ended or they cannot reach each other."""
        ends = (copy.sender, copy.receiver)
        if copy.sender.task.id not in self._copies:
            return True
        if all(end.alive for end in ends) and copy.defect is not Defect.LINK_CUT:
            return False
        del self._copies[copy.sender.task.id]
        for end in ends:
            self._lose_peer(end)
        return True

    def _pass(self, copy: Copy) -> None:
        """Copy what there is. The instance writes on, so that the copy is always behind."""
        sender = copy.sender
        self._transfer(copy)
        sender.agent.write(sender.executor)
        if copy.defect is Defect.TARGET_FULL:
            copy.receiver.fail(transfer.TARGET_FULL, "no space is left on the target")
        elif copy.defect is Defect.CANNOT_COPY:
            sender.fail(transfer.CANNOT_COPY, "a file cannot be read")
        elif self._clock.random.random() >= LOST_REPORTS:
            stage = transfer.COPY if copy.passes > 0 else transfer.READY
            pause = 1000.0 if copy.defect is Defect.LONG_ESTIMATE else 3.0
            sender.agent.tell_progress(sender.task, Progress(stage, 1, 2, 1.0, 0.0, pause))
        copy.passes -= 1
        self._clock.after(PASS_SECONDS, lambda: self._go_on(copy))

    def _go_on(self, copy: Copy) -> None:
        if self._is_broken(copy):
            return
        if copy.last_pass_began:
            self._clock.after(PASS_SECONDS, lambda: self._go_on(copy))
        else:
            self._pass(copy)

    def _transfer(self, copy: Copy) -> None:
        for source, target in zip(copy.sender.contents, copy.receiver.contents, strict=True):
            source.read = True
            target.origin, target.writes = source.origin, set(source.writes)
            target.named = source.named
            if backups := copy.sender.agent.world.backups:
                backups.site.data.copy(source.volume, target.volume)

    def sealed(self, sender: Task) -> None:
        """No other task is left in the sender's executor, so the last pass begins."""
        copy = self._copies.get(sender.id)
        if copy is None or copy.last_pass_began:
            return
        copy.last_pass_began = True
        self._reached(Moment.SEALED, copy.sender.pod)
        if copy.defect is not Defect.HANGING_LAST_PASS:
            longest = 90.0 if copy.defect is Defect.SLOW_LAST_PASS else 3.0
            self._clock.after(self._clock.between(0.05, longest), lambda: self._verify(copy))

    def _verify(self, copy: Copy) -> None:
        if self._is_broken(copy):
            return
        if not all(end.agent.can_write(end.executor) for end in (copy.sender, copy.receiver)):
            self._clock.after(PASS_SECONDS, lambda: self._verify(copy))
            return
        del self._copies[copy.sender.task.id]
        self._transfer(copy)
        if copy.defect in (Defect.DIFFERENT, Defect.CORRUPTED):
            _corrupt(copy.receiver.contents)
        if copy.defect is Defect.DIFFERENT:
            copy.sender.fail(transfer.DIFFERENT, "a file differs")
            self._lose_peer(copy.receiver)
            return
        for content in copy.receiver.contents:
            content.marked = False
        for end in (copy.receiver, copy.sender):
            self._clock.after(self._clock.between(0.0, 0.3), end.finish)
        self._reached(Moment.PROVEN, copy.sender.pod)


def _corrupt(contents: list[Content]) -> None:
    for content in contents[:1]:
        content.writes = {*sorted(content.writes)[1:], GARBAGE}
