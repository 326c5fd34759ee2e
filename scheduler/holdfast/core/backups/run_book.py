"""Reads and writes the records of one backup plan, and says which instances can take their turn.

Each section of `backups` in svc.yml has two plans: `backup-NAME` makes backups, and `verify-NAME`
makes test restores. Both launch the same task. A *run* is one execution of such a plan. In a run,
each pod instance gets a *turn*, in which it makes a *try* that ends with a result.

The ledger (the service's records in memory) has a log of the plan's runs, and the results of each
instance. A run is *closed* when it gives no more turns. Its field `rest` is then the result code of
all instances that have no result of their own. For example, `rest` is SUPERSEDED if the next run
began before these instances had their turn.

The ledger also has the plan's *overrides*, which are the stored effects of operators' commands, and
the current turns of each instance (`ledger.turns`).
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.backups import limits
from holdfast.core.backups.guardrails import forbidden_backup, forbidden_restore
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import CHECKED_BY_GATE, REFUSE, WAIT, Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.records.backup_runs import (
    KEPT_BACKUP_RUNS,
    BackupResult,
    BackupRun,
    BackupRunLog,
    InstanceResults,
    ResultCode,
)
from holdfast.core.records.backups_in_use import may_remove_backups_of, removes_old_backups
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.service.instance_names import names_of
from holdfast.service.model import backup_task


class TurnObstacle(NamedTuple):
    """The reason why an instance cannot take its turn."""

    code: ResultCode
    """The instance's result if the run stops waiting for it: BUSY or DOWN."""
    message: str
    has_own_deadline: bool = False
    """Whether the obstacle is sure to end. The run then waits without a time limit."""


class RunBook:
    """The access to one plan's runs and results, together with the plan's settings from svc.yml."""

    def __init__(self, ledger: Ledger, plan: str) -> None:
        self.ledger = ledger
        self.plan = plan
        """The plan's name: `backup-NAME` or `verify-NAME`."""
        self.task_name = backup_task(plan.partition("-")[2])
        """The name of the task that both plans launch: `backup-NAME`."""
        pod_spec, backup_spec = ledger.service.backups[self.task_name]
        self.pod_spec = pod_spec
        """The pod type that is backed up."""
        self.backup = backup_spec
        """The section of `backups` in svc.yml."""
        self.is_test_restore = plan != self.task_name
        """Whether the plan makes test restores, and not backups."""
        self.stops_server = self.backup.stops and not self.is_test_restore
        """Whether an instance's server is stopped during its try (`snapshot: stop`)."""
        self.timeout = limits.timeout(self.backup, self.stops_server)
        """The time limit of one try, in seconds."""
        self._names = names_of(self.pod_spec.type, self.pod_spec.count)
        """The instances that svc.yml asks for."""
        self._cached_results: list[InstanceResults] = []
        """The last return value of `all_results`."""
        self._cache_source: object = None
        """The ledger's immutable map of results from which that value was computed."""

    @property
    def log(self) -> BackupRunLog:
        """The plan's recent runs, and the state of its schedule."""
        return self.ledger.runs[self.plan]

    @property
    def overrides(self) -> PlanOverrides:
        """The stored number and parameters of the latest run, and whether the plan is paused."""
        # A plan that was never started counts as paused (`interrupted`).
        return self.ledger.plan_overrides.get(self.plan, PlanOverrides(self.plan, interrupted=True))

    @property
    def is_paused(self) -> bool:
        """Whether the plan or one of its phases is paused, so that no turns are given."""
        overrides = self.overrides
        return overrides.interrupted or bool(overrides.phases)

    @property
    def is_scheduled(self) -> bool:
        """Whether svc.yml has the plan run automatically."""
        return bool(self.backup.verify_every if self.is_test_restore else self.backup.schedule)

    def instance_names(self, run: BackupRun | None = None) -> Sequence[str]:
        """Return the instances that svc.yml asks for. With a `run`, only those in the run."""
        if run is None:
            return self._names
        # A run covers either the one instance `only`, or the first `count` instances.
        if run.only:
            return [run.only] if run.only in self._names else []
        return self._names[: run.count]

    def all_results(self) -> Sequence[InstanceResults]:
        """Return the results of each instance that svc.yml asks for and that has any."""
        results_of_all_plans = self.ledger.results
        if self._cache_source is not results_of_all_plans:
            by_name = {
                results.instance: results
                for results in results_of_all_plans.values()
                if results.plan == self.plan
            }
            self._cached_results = [by_name[name] for name in self._names if name in by_name]
            self._cache_source = results_of_all_plans
        return self._cached_results

    def results_of(self, name: str) -> InstanceResults:
        """Return the instance's results in this plan. They are empty if it has none."""
        return self.ledger.results.get((self.plan, name)) or InstanceResults(self.plan, name)

    def put_result(self, results: InstanceResults, result: BackupResult) -> None:
        """Store an instance's `results`, with `result` as its only result for that run.

        Only the results of the latest runs are kept, and any result that is still running.
        """
        others = (other for other in results.results if other.run != result.run)
        oldest_first = sorted((*others, result), key=lambda other: other.run)
        old_but_running = [
            old for old in oldest_first[:-KEPT_BACKUP_RUNS] if old.code is ResultCode.RUNNING
        ]
        kept = (*old_but_running, *oldest_first[-KEPT_BACKUP_RUNS:])
        self.ledger.put_results(replace(results, results=kept))

    def put_run(self, run: BackupRun) -> None:
        """Store a new or changed run. Only the latest runs are kept, and any that has not ended."""
        others = (other for other in self.log.runs if other.number != run.number)
        oldest_first = sorted((*others, run), key=lambda other: other.number)
        old_but_open = [old for old in oldest_first[:-KEPT_BACKUP_RUNS] if not old.ended]
        self.ledger.put_runs(
            replace(self.log, runs=(*old_but_open, *oldest_first[-KEPT_BACKUP_RUNS:]))
        )

    def memory_mb(self, name: str) -> float:
        """Return the memory that the instance's tasks share, as the instance was launched."""
        pod = self.ledger.pods.get(name)
        spec = self.ledger.spec_of(pod) if pod is not None and pod.tasks else self.pod_spec
        return sum(resource_set.memory_mb for resource_set in spec.reserved_sets)

    def lacks_memory(self, name: str) -> bool:
        """Return whether a try ran out of memory, and the instance still has the same memory."""
        # The memory that the instance had when a try ran out of it; 0 after a success.
        killed_at_mb = self.results_of(name).killed_at_mb
        return bool(killed_at_mb) and killed_at_mb == self.memory_mb(name)

    def why_forbidden(self, name: str) -> str | None:
        """Return why the site's policy forbids the instance's backup or test restore."""
        if self.is_test_restore:
            breach = forbidden_restore(self.ledger, name)
        else:
            breach = forbidden_backup(self.ledger, name, self.task_name)
        return str(breach) if breach else None

    def why_all_forbidden(self) -> str | None:
        """Return the first instance's reason if the site's policy forbids every instance's turn."""
        if not self.ledger.guardrails.applies:
            return None
        names = self.instance_names()
        if names and all(self.why_forbidden(name) for name in names):
            return self.why_forbidden(names[0])
        return None

    def why_stop_loses_files(self, names: Sequence[str]) -> str | None:
        """Return which files outside volumes would be lost if these instances stop for a backup."""
        if not self.stops_server:
            return None
        for name in names:
            pod = self.ledger.pods.get(name)
            if pod is None:
                continue
            if reason := why_stop_erases(self.ledger, pod):
                return reason
        return None

    def why_down(self, name: str) -> str | None:
        """Return why the instance has nothing to back up, or cannot run the backup's task."""
        ledger = self.ledger
        pod = ledger.pods.get(name)
        # A pause matters only if it includes the backup's task.
        is_task_paused = self.task_name in ledger.paused.get(name, ())
        ignored = [] if is_task_paused else [Activity.PAUSE]
        # The operations on the instance that rule out a backup (REFUSE), and do not just delay it.
        if conflict := why_blocked(ledger, Activity.BACKUP, name, REFUSE, ignored=ignored):
            return conflict
        if pod is None or not pod.tasks or is_down(ledger, pod):
            return "it does not serve"
        if all(task.name != self.task_name for task in ledger.spec_of(pod).tasks):
            return f"the update that adds {self.task_name} has not reached it"
        return None

    def is_wanted_by_operator(self, name: str, run: BackupRun) -> bool:
        """Return whether an operator, and not only the schedule, wants the instance's try.

        A scheduled run inherits the operator's wish. Example: an operator starts run 7, and the
        schedule starts run 8 before `db-2` has had its turn. The try of `db-2` in run 8 then counts
        as wanted.
        """
        if not run.scheduled:
            return True
        last_try = self.results_of(name).last
        for logged_run in self.log.runs:
            if last_try is not None and logged_run.number <= last_try.run:
                continue
            was_superseded = logged_run.rest is ResultCode.SUPERSEDED
            if not logged_run.scheduled and was_superseded and logged_run.covers(name):
                return True
        return False

    def turn_obstacle(self, name: str, run: BackupRun, now: float) -> TurnObstacle | None:
        """Return why the instance cannot take its turn in the run, or None if it can.

        The obstacles, in the order of the checks:

        1. Other backup work, which ends by its own time limit.
        2. The instance is down.
        3. The backup's previous task has not ended.
        4. Another operation on the instance is under way.
        5. The server was stopped for a backup lately, and only the schedule wants to stop it again.
        """
        ledger = self.ledger
        results = self.results_of(name)
        if reason := self._why_other_backup_work_conflicts(name, results):
            return TurnObstacle(ResultCode.BUSY, reason, has_own_deadline=True)
        if reason := self.why_down(name):
            return TurnObstacle(ResultCode.DOWN, reason)
        task = ledger.pods[name].task(self.task_name)
        if task is not None and not task.dead:
            reason = f"its last {self.task_name} was killed, and has not ended"
            return TurnObstacle(ResultCode.BUSY, reason)
        # Wait for other operations on the instance, such as a move. Switchovers and drills only
        # delay a server's stop, which is checked when the server is about to stop.
        activities = (
            (Activity.BACKUP, Activity.BACKUP_STOP) if self.stops_server else (Activity.BACKUP,)
        )
        for activity in activities:
            if reason := why_blocked(ledger, activity, name, WAIT, ignored=CHECKED_BY_GATE):
                return TurnObstacle(ResultCode.BUSY, reason)
        if now < results.rests_until and not self.is_wanted_by_operator(name, run):
            reason = (
                f"the schedule does not stop it again for {duration(results.rests_until - now)}"
            )
            return TurnObstacle(ResultCode.BUSY, reason)
        return None

    def _why_other_backup_work_conflicts(self, name: str, results: InstanceResults) -> str | None:
        """Return which other backup, test restore, check or restore the instance must wait for."""
        ledger = self.ledger
        if (running_try := results.running) is not None:
            return f"it is still busy with run {running_try.run}"
        for turn in ledger.turns.get(name, {}).values():
            # Another turn of the instance conflicts if both make backups, because their commands
            # would share files in the sandbox, and locks. It also conflicts if it needs the same
            # task, or if either turn stops the server. A plan that makes backups has the name of
            # its task.
            both_back_up = turn.plan == turn.task and not self.is_test_restore
            uses_same_task = turn.task == self.task_name
            if (
                both_back_up
                or uses_same_task
                or self.stops_server
                or self.pod_spec.stops_for(turn.plan)
            ):
                return f"it is busy with {turn.plan}"
        if not self.is_test_restore:
            # A restore command waits for its checks. This backup could delete the one that it
            # needs.
            if ledger.observed.restores.would_stop(name) and removes_old_backups(self.backup):
                return "it is about to be restored"
            return None
        # A running backup deletes old backups (`keep`), possibly the one that is to be tested.
        for other_name in ledger.turns:
            pod = ledger.pods.get(other_name)
            if pod is not None and may_remove_backups_of(ledger, pod, self.backup.name, name):
                return f"{pod.name} is about to apply `keep`"
        return None

    def close_run(self, run: BackupRun, rest: ResultCode, now: float) -> None:
        """Let the run give no more turns. Running tries go on.

        `rest` becomes the result of the instances that still wait for their turn.
        """
        for name in self.instance_names(run):
            results = self.results_of(name)
            result = results.of_run(run.number)
            # No retry follows, so a failure becomes final. `deadline` was the time of the retry.
            if result is not None and result.code is ResultCode.RETRYING:
                self.put_result(results, replace(result, code=ResultCode.FAILED, deadline=0.0))
            elif result is None or result.code is ResultCode.WAITING:
                # If the next run supersedes this one, record why the instance could not take part.
                blocker = (
                    self.turn_obstacle(name, run, now) if rest is ResultCode.SUPERSEDED else None
                )
                if blocker is not None:
                    skipped = BackupResult(
                        run.number, blocker.code, ended=now, message=blocker.message
                    )
                    self.put_result(results, skipped)
                # An instance without a stored result needs none, because the run's `rest` applies.
                elif result is not None:
                    self.put_result(results, replace(result, code=rest, ended=now))
        self.put_run(replace(run, rest=rest))
