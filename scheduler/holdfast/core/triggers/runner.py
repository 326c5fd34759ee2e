"""Starts, holds and ends the runs of the plans that have triggers.

A plan of svc.yml can start by itself on a `schedule`, `after-growth` of a pod type, or
`after-change` of a task's definition, secrets or volumes. A *run* is one execution of the plan. The
plan coordinator launches the tasks of a run, and this module decides when it may do so.

No operator watches an automatic run, so it only works on a calm service. It waits for an update, a
restore or a decommission, and for instances that are down. If such an obstacle appears in mid-run,
the plan gets a *hold*, and the coordinator launches no further task. The exception is a plan that
only has `after-change`: it may be the repair that a stuck operation needs (see `stalls.py`).

The state of each plan is stored in its `TriggerRecord`, in the *ledger* (the service's records).

A *fingerprint* is a hash by which a change of a task, a secret or the volumes is detected. A run is
*open* from its beginning until its end. An `after-growth` plan is typically a *cleanup*, which
deletes the data that instances no longer own. It must not overlap with a decommission, in which a
leaving instance hands its data over to the others.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.backups.tasks import request_kill
from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.activity import (
    ALL_INSTANCES,
    ServiceWideBlockers,
    announce,
    may_overtake,
)
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.outbox import Outbox
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.triggers import PlanRun, RunState, Trigger, TriggerRecord
from holdfast.core.triggers import changes, growth, runs
from holdfast.core.triggers.due import describe_trigger, due_triggers
from holdfast.core.triggers.obstacles import (
    has_steps,
    instances_not_serving,
    stops_servers,
    why_leaving_waits_for_cleanup,
    why_secrets_missing,
)
from holdfast.core.triggers.stalls import StallTimer, has_failing_instance, is_unchanged_by_update
from holdfast.service.model import PlanSpec

SETTLE_SECONDS = 3.0
"""A run for a change begins this long after the last change. The file of a secret may be half
written, or may be the first of several files that change."""

TIMEOUT_CHECK_SECONDS = 1.0
"""How often the tasks of a run are compared with the plan's `timeout`."""


class TriggerRunner:
    """The part of the core that drives all plans with triggers.

    In each step, the core calls `observe` before it handles commands, and `step` before it decides
    which tasks to start.
    """

    def __init__(
        self, ledger: Ledger, outbox: Outbox, gate: Gate, is_complete: Callable[[str], bool]
    ) -> None:
        """`is_complete` takes the name of a plan, and returns whether all its steps are done."""
        self._ledger = ledger
        """The records of the service."""
        self._plans = [
            _TriggeredPlan(ledger, outbox, gate, is_complete, spec)
            for spec in ledger.service.triggered.values()
        ]
        """The plans that have triggers."""
        watches_volumes = any(plan.triggers.after_change for plan in self._plans)
        self._changed_instances = ledger.changes.follow() if watches_volumes else {}
        """The ledger adds the name of each changed instance here. It makes the next field stale."""
        self._data_fingerprint: tuple[str, ...] | None = None
        """The fingerprint of the service's volumes. None until it is first computed."""
        self._has_loaded_records = False
        """Whether the stored records have been adapted to the current definition."""
        # `announce` publishes an activity that other operations wait for, and {} withdraws it. The
        # runner for the previous definition may have announced a cleanup.
        announce(ledger, Activity.CLEANUP, {})

    @property
    def wait_reasons(self) -> dict[str, str]:
        """Why each plan waits that is due or has an open run, by the name of the plan."""
        return {plan.name: plan.wait_reason for plan in self._plans if plan.wait_reason}

    def observe(self, now: float) -> None:
        """Record which triggers have fired, because a pod type has grown or an input changed."""
        ledger = self._ledger
        if not self._has_loaded_records:
            self._has_loaded_records = True
            self._load_records(now)
        if not self._plans:
            return
        leaving = ledger.next_to_decommission()
        if leaving is not None:
            for plan in self._plans:
                plan.on_instance_leaving(leaving.type)
        if ledger.deployed_config_id is None:
            return  # No trigger fires before the first deployment is complete.

        # During an update, the fingerprint of the volumes stays as it is.
        is_deployed = ledger.deployed_config_id == ledger.target_id
        if is_deployed and (self._changed_instances or self._data_fingerprint is None):
            self._changed_instances.clear()
            self._data_fingerprint = changes.volumes_fingerprint(ledger)
        for plan in self._plans:
            plan.observe(self._data_fingerprint or (), now)

    def _load_records(self, now: float) -> None:
        """Give each plan with triggers a valid record, and delete the records of other plans."""
        ledger = self._ledger
        obsolete = [name for name in ledger.trigger_records if name not in ledger.service.triggered]
        for name in obsolete:
            runs.drop_record(ledger, name)
        for plan in self._plans:
            ledger.put_triggers(runs.record_to_continue_with(ledger, plan.name, now))

    def step(self, connected: bool, now: float) -> bool:
        """Begin, hold or end the run of each plan. `connected` is about the Mesos master.

        Return True if that has changed anything that the plan coordinator must process.
        """
        if not self._plans:
            return False
        ledger = self._ledger
        # These are all that the plans can change for the coordinator, apart from the instances'
        # records.
        before = (
            dict(ledger.plan_overrides),
            dict(ledger.plan_holds),
            ledger.repairing_plans,
            ledger.announced,
        )
        pods_before = ledger.index.pods_snapshot
        self.observe(now)
        for plan in self._plans:
            plan.step(connected, now)
        self._announce_cleanup()
        after = (ledger.plan_overrides, ledger.plan_holds, ledger.repairing_plans, ledger.announced)
        return before != after or pods_before is not ledger.index.pods_snapshot

    def _announce_cleanup(self) -> None:
        """Make a pending decommission wait while a task of an `after-growth` plan runs."""
        leaving = self._ledger.next_to_decommission()
        reason = (
            why_leaving_waits_for_cleanup(self._ledger, leaving.type)
            if leaving is not None
            else None
        )
        announce(self._ledger, Activity.CLEANUP, {ALL_INSTANCES: reason} if reason else {})


class _TriggeredPlan:
    """One plan with triggers. Each new definition of the service gets new objects."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        gate: Gate,
        is_complete: Callable[[str], bool],
        spec: PlanSpec,
    ) -> None:
        assert spec.triggers is not None
        self.name = spec.name
        """The name of the plan."""
        self.triggers = spec.triggers
        """The plan's triggers and time limits in svc.yml."""
        self.wait_reason: str | None = None
        """Why the plan waited in the last `step`, for operators."""
        self._spec = spec
        """The plan in svc.yml."""
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Takes the log lines."""
        self._gate = gate
        """Knows which instances are down, the state of secrets, and whether Mesos has reported."""
        self._is_complete = is_complete
        """Returns whether all steps of the named plan are complete."""

        self._has_steps = has_steps(ledger.service, spec)
        """Whether a run would launch any task."""
        self._stops_servers = stops_servers(ledger.service, spec)
        """Whether the plan takes instances down itself. Its runs are never held or replaced."""
        self._task_fingerprints = changes.definition_fingerprints(ledger.service, spec)
        """The fingerprints of the definitions of the `after-change` tasks."""
        self._secret_paths = changes.secret_paths(ledger.service, spec)
        """The secrets of those tasks."""

        triggers = spec.triggers
        only_applies_changes = not (
            triggers.schedule or triggers.after_growth or self._stops_servers
        )
        self._activity = Activity.CHANGE_PLAN if only_applies_changes else Activity.AUTOMATIC_PLAN
        """The kind of operation that a run counts as. `activity_table.py` says for each kind which
        other operations it waits for. A CHANGE_PLAN may be a repair."""
        self._ignores_update = only_applies_changes and is_unchanged_by_update(ledger, spec)
        """Whether the plan may run during the current update, which does not change its tasks."""
        self._stall_timer = StallTimer(ledger)
        """Measures for how long the obstacle of the plan has made no progress."""

        ignored = [Activity.UPDATE]  # `_why_operation_blocks` checks for an update itself.
        if not triggers.after_growth:
            # Only a cleanup after a growth would delete data that a leaving instance hands over.
            ignored.append(Activity.LAST_STEPS)
        self._other_operations = ServiceWideBlockers(ledger, self._activity, ignored)
        """Finds the operations, on any instance, that an automatic run must wait for."""
        is_cleanup = triggers.after_growth and not self._stops_servers
        self._manual_run_obstacles = (
            ServiceWideBlockers(ledger, Activity.GROWTH_RUN) if is_cleanup else None
        )
        """Finds the operations that even a run by an operator waits for. None if there are none."""

        self._last_observed: object = None
        """The inputs of the last `observe`. While they stay the same, it has nothing to do."""
        self._settled_at = 0.0
        """The time of the last change plus `SETTLE_SECONDS`."""
        self._next_timeout_check = 0.0
        """When to compare the tasks with the plan's `timeout` again."""

    @property
    def _record(self) -> TriggerRecord:
        return self._ledger.trigger_records[self.name]

    # -- triggers that fire -----------------------------------------------------------------------

    def observe(self, data_fingerprint: tuple[str, ...], now: float) -> None:
        """Update the plan's record with its schedule, the counts of pods, and the fingerprints."""
        ledger = self._ledger
        secret_fingerprints = self._gate.shortage.marks
        observed = (ledger.deployed_config_id, data_fingerprint, secret_fingerprints)
        if observed == self._last_observed:
            return

        record = self._record
        # `scheduled_at` is since when the plan has had a schedule, and 0 without one. Only the
        # scheduled times after `due_from` are due.
        if not self.triggers.schedule:
            record = replace(record, scheduled_at=0.0)
        elif not record.scheduled_at:
            record = replace(record, scheduled_at=now, due_from=now)

        counts = growth.deployed_counts(ledger, self.triggers.after_growth)
        record = growth.with_counts(record, counts, now)

        # A plan without `after-change` has no task fingerprints, and then watches nothing.
        fingerprints = dict(self._task_fingerprints)
        if fingerprints:
            for path in self._secret_paths:
                fingerprints[f"secret {path}"] = secret_fingerprints.get(path, ())
            fingerprints[changes.DATA_INPUT] = data_fingerprint
            fingerprints |= changes.instance_fingerprints(ledger, self._spec)
        record, changed = changes.with_fingerprints(record, fingerprints, now)
        # The first call waits too, because the state of new secrets arrives only in the next step.
        if changed or self._last_observed is None:
            self._settled_at = now + SETTLE_SECONDS
        self._last_observed = observed
        ledger.put_triggers(record)

    def on_instance_leaving(self, pod_type: str) -> None:
        """Make the open run not count for the schedule, if an instance of its pods is removed.

        The data of that instance may go to other instances that have already had their step.
        """
        has_phase = any(phase.pod == pod_type for phase in self._spec.phases)
        if has_phase and self.triggers.schedule and not self._stops_servers:
            runs.mark_run_not_full(self._ledger, self.name)

    # -- runs -------------------------------------------------------------------------------------

    def step(self, connected: bool, now: float) -> None:
        """End a complete run, begin a due run, stop overdue tasks, and update the hold."""
        self.wait_reason = None
        if self._record.open_run is not None and self._is_complete(self.name):
            run = runs.complete_run(self._ledger, self.name, now)
            # FORCED means that an operator has declared steps complete.
            remark = ", but steps were only marked so" if run.state is RunState.FORCED else ""
            self._outbox.log(f"run {run.number} of plan {self.name} is complete{remark}")
        knows_all_tasks = connected and self._gate.is_reconciled
        if knows_all_tasks:
            if self._has_steps and self._record.suspended is None:
                self._begin_if_due(now)
            # A task can outlive a run that an operator has stopped, or has marked as complete.
            last_run = self._record.run
            if last_run is not None and last_run.state is not RunState.COMPLETE:
                self._stop_overdue_tasks(last_run, now)
        self._update_hold(now)

    def _begin_if_due(self, now: float) -> None:
        """Begin a run for the first due trigger that has no obstacle.

        The new run may take the place of an open run that is outdated.
        """
        record = self._record
        fired = due_triggers(self.triggers, record, now)
        if record.open_run is not None:
            fired = [
                trigger for trigger in fired if self._may_replace_run(trigger, record.open_run, now)
            ]
        for trigger in fired:
            if trigger is Trigger.CHANGE and now < self._settled_at:
                return
            obstacle = self._why_not_calm(trigger, now)
            # A possible repair only waits for the operations that it may never overtake.
            if obstacle and self._may_be_repair(now):
                obstacle = self._why_operation_blocks(stalled=True)
            shortage = self._gate.shortage
            self.wait_reason = obstacle or why_secrets_missing(
                self._ledger.service, self._spec, shortage
            )
            if self.wait_reason is None:
                self._begin(trigger, record, now)
                return

    def _begin(self, trigger: Trigger, old_record: TriggerRecord, now: float) -> None:
        ledger = self._ledger
        run = runs.begin_run(ledger, self.name, trigger, parameters={}, is_deployed=True, now=now)
        if ledger.deployed_config_id != ledger.target_id and not self._ignores_update:
            # The run overtakes a stuck update, so some instances will run the old tasks. The plan
            # must therefore run again after the update.
            ledger.put_triggers(changes.due_after_update(self._record))
        instead = f", in place of run {old_record.open_run.number}" if old_record.open_run else ""
        text = f"plan {self.name} starts as run {run.number}{instead}"
        self._outbox.log(f"{text}: {describe_trigger(trigger, old_record)}")

    def _may_replace_run(self, trigger: Trigger, run: PlanRun, now: float) -> bool:
        """Return whether a new run for the due trigger may take the place of the open `run`.

        It may if the open run would have to be repeated anyway, and has no task running.
        """
        if self._stops_servers:
            return False
        is_change = trigger is Trigger.CHANGE
        # A run of an operator only gives way to a change, and only if the run may never end.
        if run.trigger is Trigger.OPERATOR and not (is_change and self._may_never_end(now)):
            return False
        if self._satisfies(run, trigger):
            return False
        # A change does not wait for a task on an unreachable agent.
        return all(
            task.dead or (task.uncertain and is_change)
            for _, task, _ in runs.tasks_launched_by(self._ledger, self.name)
        )

    def _satisfies(self, run: PlanRun, trigger: Trigger) -> bool:
        """Return whether the open run is as good for the trigger as a new run would be."""
        if trigger is Trigger.SCHEDULE:
            return run.whole  # True if the run has all steps and no parameters.
        if trigger is Trigger.CHANGE:
            return run.current  # True if the run began after the last change.
        counts = growth.deployed_counts(self._ledger, self.triggers.after_growth)
        return not growth.has_grown(counts, run.counts)

    def _may_never_end(self, now: float) -> bool:
        """Return whether a task of the plan fails, or one of the plan's instances is not ready."""
        not_serving = self._first_instance_not_serving(now)
        launched = runs.tasks_launched_by(self._ledger, self.name)
        return not_serving is not None or any(task.failure_count for _, task, _ in launched)

    def _update_hold(self, now: float) -> None:
        """Set the plan's hold, which says where the coordinator may launch tasks of the open run.

        A hold with a text blocks all launches. The hold "" blocks the launches in instances that
        are down. None blocks nothing.

        An automatic run is held for any obstacle, but may ignore its hold if it may be a repair. An
        operator's run is only held if it is a cleanup that conflicts with another operation.
        """
        run = self._record.open_run
        hold = None
        may_ignore_hold = False
        if run is not None and run.trigger is not Trigger.OPERATOR and not self._stops_servers:
            self.wait_reason = self._why_not_calm(run.trigger, now)
            hold = self.wait_reason or ""
            if self._may_be_repair(now):
                may_ignore_hold = self._why_operation_blocks(stalled=True) is None
        elif run is not None and self._manual_run_obstacles is not None:
            self.wait_reason = self._manual_run_obstacles.why_blocked() or None
            hold = self.wait_reason
        self._ledger.set_plan_hold(self.name, hold, may_ignore_hold)

    def _stop_overdue_tasks(self, run: PlanRun, now: float) -> None:
        """Stop the one-off tasks that exceed the plan's `timeout`. An open run tries again."""
        ledger = self._ledger
        timeout = self.triggers.timeout
        if not timeout or now < self._next_timeout_check:
            return
        self._next_timeout_check = now + TIMEOUT_CHECK_SECONDS
        for pod, task, _ in runs.tasks_launched_by(ledger, self.name):
            is_overdue = task.live and task.stop_cause is None and now - task.launched_at > timeout
            if is_overdue and not task.paused and ledger.spec_of(pod).ends(task.name):
                reason = f"it has not ended within the `timeout` of {duration(timeout)}"
                subject = f"{task.name} of {pod.name}"
                request_kill(ledger, pod.name, task.name, reason, now)
                self._outbox.log(f"stopping {subject}: {reason}", warning=True)
                # The record keeps the last task that timed out, and the time of the first timeout.
                run = replace(run, timed_out=subject, timed_out_at=run.timed_out_at or now)
                ledger.put_triggers(replace(self._record, run=run))

    # -- obstacles --------------------------------------------------------------------------------

    def _why_not_calm(self, trigger: Trigger, now: float) -> str | None:
        """Return the operation or the instance that an automatic run must wait for, or None.

        1. The run waits for other operations. If one is stuck, the plan may be allowed to overtake
           it.
        2. Then a run for a schedule or a growth waits for instances that do not serve.
        """
        obstacle = self._why_operation_blocks(stalled=False)
        is_stuck = self._stall_timer.is_stuck(obstacle, self._gate.down.names, now)
        if is_stuck and self._ledger.deployed_config_id is not None:
            obstacle = self._why_operation_blocks(stalled=True)
        if obstacle is not None:
            return obstacle
        if trigger is Trigger.CHANGE:
            return None  # The change may be what makes an instance ready.
        name = self._first_instance_not_serving(now)
        return f"{name} is not ready" if name is not None else None

    def _why_operation_blocks(self, stalled: bool) -> str | None:
        """Return the operation that the plan must wait for, or None.

        With `stalled`, leave out the operations that this plan may overtake when they are stuck.
        """
        ledger = self._ledger
        # After a rollback to the last deployed definition the two ids are equal, although instances
        # may still have to be updated. So the deploy plan is asked too.
        is_updating = ledger.deployed_config_id != ledger.target_id or not self._is_complete(DEPLOY)
        passes_update = self._ignores_update or (
            stalled and may_overtake(self._activity, Activity.UPDATE)
        )
        if is_updating and not passes_update:
            return f"the {'update' if ledger.deployed_config_id else 'deployment'} is not complete"
        return self._other_operations.why_blocked(stalled) or None

    def _may_be_repair(self, now: float) -> bool:
        """Return whether an instance fails, and a run of this plan may be what it needs."""
        # `repairs` is true for a CHANGE_PLAN, and false for an AUTOMATIC_PLAN.
        if not self._activity.value.repairs or self._ledger.deployed_config_id is None:
            return False
        changed_at = self._settled_at - SETTLE_SECONDS
        return has_failing_instance(self._ledger, self._gate.down.names, changed_at, now)

    def _first_instance_not_serving(self, now: float) -> str | None:
        down = {*self._gate.down.names, *self._gate.unready_instances(now)}
        return next(instances_not_serving(self._ledger, self._spec, down), None)
