"""An agent whose tasks write to their volumes, and that runs receivers and senders."""

from typing import Any

from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.progress import Progress
from tests.simulation import resources
from tests.simulation.agent import Agent
from tests.simulation.machine import TERMINAL, Executor, Task, is_transfer
from tests.simulation.parts.moves.data import volumes_of
from tests.simulation.parts.moves.transfer import End

DISK_MB = 200


class MoveAgent(Agent):
    """`sealed` are the ids of the executors that start no task any more."""

    disks = 0
    """How many MOUNT disks it has."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.ip = f"10.0.0.{self.number}"
        self.lacks_rsync = False
        self.sealed: set[str] = set()
        self._writers: set[str] = set()

    def _fresh(self) -> resources.Bag:
        sources = ({"type": "MOUNT", "mount": {"root": f"/mnt/{n}"}} for n in range(self.disks))
        disks = (
            {"name": "disk", "scalar": {"value": DISK_MB}, "disk": {"source": each}}
            for each in sources
        )
        return resources.plus(super()._fresh(), resources.bag(disks))

    def can_write(self, executor: Executor) -> bool:
        """Return whether its volumes take a write with fsync now."""
        return True

    def write(self, executor: Executor) -> None:
        """The instance writes, if a task of it runs."""
        if any(task.alive and task.id in self._writers for task in executor.tasks.values()):
            self.world.moves.written(self, executor)

    def tell_progress(self, task: Task, progress: Progress) -> None:
        if self.reachable and self._runs(task):
            self.world.master.progress(task.id, progress)

    def _begin(self, executor: Executor, task: Task) -> None:
        transfer = TaskLaunch.decode(task.info["data"]).transfer if is_transfer(task.info) else None
        marked = [c for c in map(self.world.moves.data.on, volumes_of(executor)) if c.marked]
        if executor.id in self.sealed:
            self.end_task(task, "TASK_KILLED", "the executor starts no task after a last pass")
        elif marked and (transfer is None or transfer.sends):
            # A rebuild may have found only a clone, whose original Mesos has forgotten.
            is_clone = self.world.clones and self.original and self.world.rebuilds
            if (not all(content.guessed for content in marked)) and not is_clone:
                self.world.judge.violate("HALF", f"{task.id} is launched on a half copy")
            self.end_task(task, "TASK_FAILED", "the volume is a half copy")
        elif transfer is None:
            super()._begin(executor, task)
            if task.alive and self.world._is_ours(task.id):
                self._writers.add(task.id)
                self.world.moves.starts(self, executor)
        elif not self._is_refused(executor, task):
            task.alive = True
            self._seal(executor)
            self._update(task, "TASK_STARTING")
            self._clock.after(self._clock.between(0.1, 1.0), lambda: self._copy(executor, task))

    def _copy(self, executor: Executor, task: Task) -> None:
        if self._runs(task):
            self._update(task, "TASK_RUNNING")
            self.world.moves.network.start(End(self, executor, task, self.world.moves.data))

    def _update(self, task: Task, state: str, *arguments: Any, **more: Any) -> None:
        if state in TERMINAL and task.id in self._writers:
            self._writers.remove(task.id)
            if task.executor_id in self.executors:  # it writes until its last moment
                self.world.moves.written(self, self.executors[task.executor_id])
        super()._update(task, state, *arguments, **more)

    def _maybe_exit(self, executor: Executor) -> None:
        self._seal(executor)
        super()._maybe_exit(executor)

    def _seal(self, executor: Executor) -> None:
        left = [task for task in executor.tasks.values() if not task.terminal]
        if left and all(is_sender(task) for task in left):
            self.sealed.add(executor.id)
            for task in left:
                self.world.moves.network.sealed(task)


def is_sender(task: Task) -> bool:
    return is_transfer(task.info) and task.info["name"].endswith("-sender")
