"""Describes a turn, which is the request to launch an instance's backup task once.

Each section under `backups` in svc.yml gives its pod one backup task. That same task does five
kinds of work: it makes a backup, tests a backup, restores a backup, or checks in advance whether a
backup or a restore could succeed. A check changes no data.

A turn is not stored. A run of backups derives its turns again from its records, and a check is
requested again. Only the launch is stored, and `Task.plan_run` says what the launch was for:

- `backup-daily/3` is run 3 of the plan that makes backups, and `backup-daily/3.2` its second try;
- `verify-daily/3` is run 3 of the plan that tests backups;
- `check backup/ID` and `check restore/ID` are checks;
- a restore has no run.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import BackupSpec, backup_task, trial_plan

_CHECKS = {"check backup": Mode.CHECK_BACKUP, "check restore": Mode.CHECK_RESTORE}
"""The names that checks have in `Task.plan_run` in place of a plan's name, with their kinds of
work. They cannot collide with a plan, because no plan has a space in its name."""


@dataclass(frozen=True, slots=True)
class BackupTurn:
    """The request to launch a backup task once in one instance."""

    task: str
    """The name of the task."""
    run: str
    """The value of `Task.plan_run` for the launch."""
    deadline: float
    """When the task must have ended, in seconds since the epoch. If it is 0, `seconds` applies."""
    parameters: Mapping[str, str] = field(default_factory=dict)
    """Additional environment variables for the task."""
    source: BackupSource | None = None
    """For a check: the backup that the check is about."""
    seconds: float = 0.0
    """The time that the task may take from its launch, if there is no `deadline`."""

    @property
    def plan(self) -> str:
        """The name of the plan that has given the turn, or the name of the check."""
        return _plan_of(self.run)

    @property
    def is_check(self) -> bool:
        return is_check(self.run)

    def is_over(self, task: Task) -> bool:
        """Return whether the task was launched for this turn, and has ended.

        A launch that Mesos has dropped does not count, so it is repeated.
        """
        return task.plan_run == self.run and task.dead and task.state is not TaskState.DROPPED


class RunId(NamedTuple):
    """The parsed `Task.plan_run` of a backup task: PLAN/NUMBER, or PLAN/NUMBER.ATTEMPT."""

    plan: str
    number: int
    """The number of the run; 0 for a restore or a check."""
    attempt: int = 1
    """The number of the instance's try within the run. The text leaves the first try out."""

    def __str__(self) -> str:
        attempt_suffix = f".{self.attempt}" if self.attempt > 1 else ""
        return f"{self.plan}/{self.number}{attempt_suffix}"

    @staticmethod
    def of(task: Task) -> RunId:
        """Parse the task's `plan_run`."""
        plan, _, number_and_attempt = task.plan_run.rpartition("/")
        number, _, attempt = number_and_attempt.partition(".")
        if plan in _CHECKS or not number.isdecimal():
            return RunId(plan, 0)
        return RunId(plan, int(number), int(attempt) if attempt.isdecimal() else 1)


def is_check(run: str) -> bool:
    """Return whether a value of `Task.plan_run` belongs to a check."""
    return _plan_of(run) in _CHECKS


def run_of_check(mode: Mode, unique_id: str) -> str:
    """Return the value of `Task.plan_run` for a new check. `mode` must be one of the two checks."""
    name = next(name for name, check_mode in _CHECKS.items() if check_mode is mode)
    return f"{name}/{unique_id}"


def mode_of(pod: Pod, task: Task, backup: BackupSpec) -> Mode:
    """Return the kind of work that the task of the section `backup` was launched for."""
    plan = _plan_of(task.plan_run)
    if plan == backup_task(backup.name):  # the plan that makes backups is named like their task
        return Mode.BACK_UP
    if plan == trial_plan(backup.name):  # the plan that tests backups, such as `verify-daily`
        return Mode.VERIFY
    if plan in _CHECKS:
        return _CHECKS[plan]
    # No backup plan and no check has launched the task, so the instance's record decides.
    is_being_restored = pod.restore_source is not None
    return Mode.RESTORE if is_being_restored else Mode.BACK_UP


def _plan_of(run: str) -> str:
    return run.rpartition("/")[0]
