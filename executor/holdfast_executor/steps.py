"""The steps that prepare each task, in their order."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping

from holdfast_executor import secret_files, templates
from holdfast_executor.containers.surroundings import Surroundings
from holdfast_executor.contract.task_state import state_file
from holdfast_executor.fetched_files import FetchedFiles
from holdfast_executor.hook_gate import HookGate
from holdfast_executor.mounts import Mounts
from holdfast_executor.output import Sink
from holdfast_executor.preparation import Failure, StartingTask, Step, TaskPlan
from holdfast_executor.pull.step import ImagePull
from holdfast_executor.safe_files import open_own
from holdfast_executor.stamps.step import Stamps
from holdfast_executor.volumes.encryption import Encryption
from holdfast_executor.volumes.locks import VolumeLocks
from holdfast_executor.volumes.mounted import Mounted
from holdfast_executor.volumes.scratch import Scratch
from holdfast_executor.volumes.subfolders import Subfolders


def preparation_steps(
    executor: Surroundings,
    environment: Mapping[str, str],
    encryption: Encryption,
    stamps: Stamps,
    scratch: Scratch,
    stderr: Sink,
) -> list[Step]:
    """Return the steps of an executor. They are released in reverse order."""
    reactor, log = executor.reactor, executor.log
    return [
        Mounted(),
        Subfolders(),
        VolumeLocks(reactor, log),
        encryption,
        stamps,
        scratch,
        ImagePull(executor),
        FetchedFiles(reactor, environment, stderr.write, log),
        TaskFiles(log),
        Mounts(executor),
        HookGate(stamps),
        TaskState(log),
    ]


class TaskFiles(Step):
    """Writes the secrets and the config files of a task."""

    def __init__(self, log: Callable[[str], None]) -> None:
        super().__init__()
        self._log = log

    def prepare(self, task: StartingTask) -> None:
        plan, launch = task.plan, task.plan.launch
        render = not templates.left_to_command(launch)
        try:
            secret_files.check_agent(plan.sandbox, plan.environment)
            secret_files.write(plan.sandbox, launch.secrets, plan.volumes)
            lacking = templates.write(
                plan.sandbox, launch.templates, plan.environment, plan.volumes, render=render
            )
        except (secret_files.SecretFileError, templates.ConfigError) as error:
            task.fail(str(error))
            return
        for name, missing in lacking:
            self._log(f"config {name}: these variables have no value: {', '.join(missing)}")
        task.proceed()


class TaskState(Step):
    """Notes in the sandbox that the command of a task starts, and that it has ended."""

    def __init__(self, log: Callable[[str], None]) -> None:
        super().__init__()
        self._log = log

    def prepare(self, task: StartingTask) -> None:
        self._note(task.plan, "started")
        task.proceed()

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        self._note(task.plan, "ended")

    def _note(self, plan: TaskPlan, state: str) -> None:
        name = plan.launch.environment.get("TASK_NAME")
        if not name:
            return
        try:
            path = os.path.join(plan.sandbox, state_file(name))
            with open(open_own(path, os.O_WRONLY | os.O_TRUNC, 0o644), "w") as file:
                file.write(f"{plan.task_id} {state}\n")
        except OSError as error:
            self._log(f"a backup may not see that {name} has {state}: {error}")
