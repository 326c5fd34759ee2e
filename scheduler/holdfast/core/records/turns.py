"""What the task of a backup is to do next in a pod instance.

A turn is not stored: runs derive it from their records, and a check is asked for again. The launch
is stored, and `Task.run` tells what it was for.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.pods import BackupSource, Pod, Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import BackupSpec, backup_task, trial_plan


@dataclass(frozen=True, slots=True)
class Turn:
    """The `task` is launched once, as of that `run`, with these `parameters` in its environment.

    It ends at the `deadline`, in seconds since the epoch; without one, so many `seconds` after its
    launch. `source` is what a check is about.
    """

    task: str
    run: str
    deadline: float
    parameters: Mapping[str, str] = field(default_factory=dict)
    source: BackupSource | None = None
    seconds: float = 0.0

    @property
    def plan(self) -> str:
        return self.run.rpartition("/")[0]

    @property
    def is_check(self) -> bool:
        return is_check(self.run)

    def is_over(self, task: Task) -> bool:
        """Return whether the task was launched for it, and has ended. A dropped launch is
        repeated."""
        return task.run == self.run and task.dead and task.state is not TaskState.DROPPED


class RunId(NamedTuple):
    """`Task.run` of a backup's task: PLAN/NUMBER, with .TRY from the second try on."""

    plan: str
    number: int
    attempt: int = 1

    def __str__(self) -> str:
        return f"{self.plan}/{self.number}" + (f".{self.attempt}" if self.attempt > 1 else "")

    @staticmethod
    def of(task: Task) -> "RunId":
        """Return that of the task. A restore and a check have the number 0."""
        plan, _, rest = task.run.rpartition("/")
        number, _, attempt = rest.partition(".")
        if plan in _CHECKS or not number.isdecimal():
            return RunId(plan, 0)
        return RunId(plan, int(number), int(attempt) if attempt.isdecimal() else 1)


_CHECKS = {"check backup": Mode.CHECK_BACKUP, "check restore": Mode.CHECK_RESTORE}
"""What checks have in the place of a plan. No plan has a space in its name."""


def is_check(run: str) -> bool:
    """Return whether that `Task.run` is of a check."""
    return run.rpartition("/")[0] in _CHECKS


def check_run(mode: Mode, unique: str) -> str:
    """Return `Task.run` of a check."""
    return next(f"{plan}/{unique}" for plan, each in _CHECKS.items() if each is mode)


def mode_of(pod: Pod, task: Task, backup: BackupSpec) -> Mode:
    """Return what the task of that backup was launched for."""
    plan = task.run.rpartition("/")[0]
    if plan == backup_task(backup.name):
        return Mode.BACK_UP
    if plan == trial_plan(backup.name):
        return Mode.VERIFY
    return _CHECKS.get(plan, Mode.BACK_UP if pod.source is None else Mode.RESTORE)
