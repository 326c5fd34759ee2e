"""The interface of the steps that prepare a task before its command starts; `steps` lists them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple, Protocol

from holdfast_executor.checks import CommandCheck, HealthPolicy, Warnings
from holdfast_executor.contract.causes import NO_CAUSES, Causes
from holdfast_executor.contract.launch import Hook, TaskLaunch, Volume
from holdfast_executor.volumes.paths import Volumes


class TaskPlan(NamedTuple):
    """What to run. `mark` is in the environment of its processes; `ports` are those on the agent.

    `volumes` has all that is mounted in the sandbox; `persistent` has the pod's own volumes, with
    their settings. `replicated` are the paths of those that a storage keeps. `downloads` is the
    executor's DOWNLOADS_LABEL. `in_subfolders` are the paths of encrypted MOUNT volumes, and
    `external` those of the volumes of a Docker or CSI driver.
    """

    task_id: str
    mark: str
    launch: TaskLaunch
    environment: Mapping[str, str]
    sandbox: str
    volumes: Volumes
    persistent: tuple[Volume, ...]
    health: tuple[CommandCheck, HealthPolicy] | None
    readiness: CommandCheck | None
    ports: tuple[int, ...]
    address: str
    replicated: tuple[str, ...] = ()
    downloads: str = ""
    in_subfolders: tuple[str, ...] = ()
    image_login: str = ""
    external: tuple[str, ...] = ()


class StartingTask(Protocol):
    """A task as a step sees it. Calls do nothing once the task was killed or has failed."""

    plan: TaskPlan

    def proceed(self) -> None:
        """Go on to the next step, or to the command after the last one."""

    def fail(self, message: str, causes: Causes = NO_CAUSES) -> None:
        """End the task as TASK_FAILED; no later step runs."""

    def report(self, message: str) -> None:
        """Send TASK_STARTING with what the task waits for."""

    def run(self, hook: Hook, on_success: Callable[[], None]) -> None:
        """Run a hook where the task's command will run. If it fails, the task fails."""


class Failure(NamedTuple):
    """The message and the causes of a TASK_FAILED."""

    message: str
    causes: Causes


class Step:
    """One step, shared by all tasks of an executor. It must not block the loop."""

    waits_for = ""
    """Completes the message "killed while waiting for ..."."""
    warnings = Warnings()
    """Problems that kept no task from starting. A task reports them with its first check."""

    def __init__(self) -> None:
        self.waiting: list[StartingTask] = []

    def prepare(self, task: StartingTask) -> None:
        """Call `task.proceed` or `task.fail`, now or later. Until then the task waits."""
        raise NotImplementedError

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        """Called when a task that reached this step has ended, with all its processes."""
        if task in self.waiting:
            self.waiting.remove(task)

    def take_waiting(self) -> list[StartingTask]:
        """Empty `waiting` and return its tasks."""
        waiting, self.waiting = self.waiting, []
        return waiting
