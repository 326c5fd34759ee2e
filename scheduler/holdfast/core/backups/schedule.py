"""Starts the plans that make and verify backups, and notes what comes of them."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from holdfast.core.backups.faults import backup_faults, without_repository
from holdfast.core.effects import Effect, Reply
from holdfast.core.events import Command, StartPlan
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.derive import custom_plan, step_name
from holdfast.core.records.backups import BackupOf, BackupRecord, Trial
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.pods import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ANY_MEMBER, BackupSpec, PodSpec, trial_plan
from holdfast.service.schedule import next_time

BY = "schedule"
"""Who starts them, as the journal of commands has it."""

LOOK_SECONDS = 60.0
"""How often a backup is looked at that is due while the one before is not complete."""

MOST_TRIES = 2
"""The maximum number of tries of what costs much: a restore on trial, and a backup for which the
instance stops."""

FAULT_SECONDS = 10.0
"""The interval of the search for backups that nobody should rely on."""


class BackupSchedule:
    """Follows the clock. A time that nobody was there for is made up for at once."""

    def __init__(
        self,
        ledger: Ledger,
        coordinator: PlanCoordinator,
        carry_out: Callable[[Command, float], list[Effect]],
        repositories: Mapping[str, Collection[str] | None] | None,
    ) -> None:
        """`repositories` is as in CoreSettings."""
        self._ledger = ledger
        self._coordinator = coordinator
        self._carry_out = carry_out
        self._repositories = repositories
        self._changes = ledger.follow()
        self._tried: dict[str, float] = {}
        self._begun: dict[str, float] = {}
        self._looked = -FAULT_SECONDS
        self.faults: dict[BackupOf, str] = {}
        """The backups that nobody should rely on, with the reason; never changed once handed
        out."""

    def step(self, now: float) -> Iterator[Effect]:
        """Yield what comes of the starts that are due."""
        ledger = self._ledger
        backups = ledger.service.backups
        for plan in [plan for plan in ledger.backups if plan not in backups]:
            ledger.drop_backup(plan)
        if not backups or ledger.deployed is None:  # there is nothing to back up yet
            self._changes.clear()
            return
        for plan in backups:
            if plan not in ledger.backups:
                ledger.put_backup(BackupRecord(plan, now))
        changed = self._note_results()
        for task, (pod, backup) in backups.items():
            if backup.member:
                self._share(task, pod, backup)
            for plan, due in self._due(task, backup).items():
                if due <= now and now - self._tried.get(plan, 0.0) >= LOOK_SECONDS:
                    self._tried[plan] = now
                    yield from self._start(plan, now)
        if changed or now - self._looked >= FAULT_SECONDS:
            self._looked = now
            self.faults = backup_faults(ledger.service, ledger.backups, now) | self.impossible()

    def impossible(self) -> dict[BackupOf, str]:
        """Return the backups without a repository, with the reason."""
        if self._repositories is None:
            return {}
        return without_repository(self._ledger.service, self._repositories)

    # -- what has come of them ------------------------------------------------------------------

    def _note_results(self) -> bool:
        """Remember what instances have made and verified since the last look; return whether that
        is anything."""
        before = dict(self._ledger.backups)
        for name in self._changes:
            pod = self._ledger.pods.get(name)
            for task in pod.tasks if pod is not None else ():
                record = self._ledger.backups.get(task.name)
                if record is not None and task.dead:
                    new = self._with_result(record, name, task)
                    if new != record:
                        self._ledger.put_backup(new)
                    self._give_up(name, task)
        self._changes.clear()
        return before != self._ledger.backups

    def _with_result(self, record: BackupRecord, name: str, task: Task) -> BackupRecord:
        """Return the record once a task of the instance has ended, which may be a restore."""
        _, backup = self._ledger.service.backups[task.name]
        plan, _, _ = task.run.rpartition("/")
        if plan == task.name and task.state is TaskState.FINISHED:
            anyone = not backup.member or ANY_MEMBER in self._orders(plan).parameters
            if anyone or task.message.code is CauseCode.BACKUP_MADE:
                return replace(record, made={**record.made, name: task.launched})
        elif plan == trial_plan(backup.name):
            if task.state is TaskState.FINISHED:
                return replace(record, trials={**record.trials, name: Trial(task.launched)})
            if task.failures and task.failed is not None:
                fault = Cause(CauseCode.TRIAL_FAILED, task.failed.text or "it failed")
                failed = Trial(task.launched, fault)
                return replace(record, trials={**record.trials, name: failed})
        return record

    def _give_up(self, name: str, task: Task) -> None:
        """Leave what costs much, and has failed often enough, to the next run."""
        pod, backup = self._ledger.service.backups[task.name]
        plan, _, _ = task.run.rpartition("/")
        orders = self._orders(plan)
        costs = plan == trial_plan(backup.name) or (plan == task.name and backup.stops)
        step = (pod.type, step_name(name, (task.name,)))
        if not costs or task.failures < MOST_TRIES or step in orders.forced:
            return
        if task.run == orders.run_id:
            self._ledger.put_orders(replace(orders, forced=orders.forced | {step}))

    def _share(self, task: str, pod: PodSpec, backup: BackupSpec) -> None:
        """With `member` one instance backs up, and verifies, for all."""
        record, trial = self._ledger.backups[task], trial_plan(backup.name)
        good = (each.at for each in record.trials.values() if each.fault is None)
        self._end_after_one(trial, task, pod, good)
        if not self._end_after_one(task, task, pod, record.made.values()):
            self._let_anyone(task, pod)

    def _end_after_one(self, plan: str, task: str, pod: PodSpec, times: Iterable[float]) -> bool:
        """End the run if an instance has done at one of these `times` what is enough for all.

        Return whether it is over.
        """
        orders, steps = self._orders(plan), frozenset(_steps(pod, task).values())
        if orders.interrupted:
            return True
        if not any(at >= orders.started for at in times):
            return False
        if not steps <= orders.done | orders.forced:
            self._ledger.put_orders(replace(orders, forced=steps))
        return True

    def _let_anyone(self, plan: str, pod: PodSpec) -> None:
        """Let any instance make the backup, once none has said that it is the one."""
        orders, steps = self._orders(plan), _steps(pod, plan)
        if orders.forced or ANY_MEMBER in orders.parameters:
            return
        left = {name for name, step in steps.items() if step not in orders.done}
        down = {name for name in steps if self._coordinator.down.fails(name)}
        if left <= down != set(steps):
            anyone = {**orders.parameters, ANY_MEMBER: "true"}
            run = replace(orders, run=orders.run + 1, done=frozenset(), parameters=anyone)
            self._ledger.put_orders(run)

    # -- the clock ------------------------------------------------------------------------------

    def _due(self, task: str, backup: BackupSpec) -> dict[str, float]:
        """Return when the plans of the backup are to start, by name."""
        record, trial = self._ledger.backups[task], trial_plan(backup.name)
        due = {}
        if backup.schedule:
            due[task] = next_time(backup.schedule, self._last_start(task) or record.since)
        if backup.verify_every and record.made:
            due[trial] = (self._last_start(trial) or record.since) + backup.verify_every
        return due

    def _last_start(self, plan: str) -> float:
        return max(self._orders(plan).started, self._begun.get(plan, 0.0))

    def _start(self, plan: str, now: float) -> Iterator[Effect]:
        known = custom_plan(self._coordinator.situation(now), self._ledger.service.plan(plan))
        if known.interrupted or known.is_over:
            self._begun[plan] = now
            effects = self._carry_out(StartPlan(plan, by=BY), now)
            yield from (each for each in effects if not isinstance(each, Reply))

    def _orders(self, plan: str) -> PlanOverrides:
        return self._ledger.orders.get(plan, PlanOverrides(plan, interrupted=True))


def _steps(pod: PodSpec, task: str) -> dict[str, tuple[str, str]]:
    """Return the steps that launch the task, each by its instance."""
    names = (f"{pod.type}-{index}" for index in range(pod.count))
    return {name: (pod.type, step_name(name, (task,))) for name in names}
