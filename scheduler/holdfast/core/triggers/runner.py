"""Follows the triggers of all plans: begins their runs, holds them up, and ends them."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.backups.tasks import end_task
from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.activity import EVERY, Anywhere, announce, passes
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.outbox import Outbox
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.triggers import PlanRun, RunState, Trigger, TriggerRecord
from holdfast.core.triggers import changes, growth, runs
from holdfast.core.triggers.due import due, why
from holdfast.core.triggers.obstacles import (
    absent,
    growth_at_work,
    has_steps,
    lacking,
    stops_servers,
)
from holdfast.core.triggers.stalls import Standstill, an_instance_fails, is_the_same_everywhere
from holdfast.service.model import PlanSpec

SETTLE_SECONDS = 3.0
"""A run begins so long after the last change: a file may be half written, or one of several."""

LOOK_SECONDS = 1.0
"""How often tasks are compared with their `timeout`."""


class TriggerRunner:
    """In each step the core calls `observe` before commands, and `step` before it starts tasks."""

    def __init__(
        self, ledger: Ledger, out: Outbox, gate: Gate, is_complete: Callable[[str], bool]
    ) -> None:
        """`is_complete` tells whether all steps of a plan are."""
        plans = ledger.service.triggered.values()
        self._ledger = ledger
        self._plans = [_Plan(ledger, out, gate, is_complete, plan) for plan in plans]
        follows = any(each.triggers.after_change for each in self._plans)
        self._changes = ledger.changes.follow() if follows else {}
        self._data: tuple[str, ...] | None = None
        self._begun = False
        announce(ledger, Activity.CLEANUP, {})

    @property
    def waits(self) -> dict[str, str]:
        """What each plan waits for that is due or under way."""
        return {each.name: each.waits for each in self._plans if each.waits}

    def observe(self, now: float) -> None:
        """Take in what has grown or changed."""
        ledger = self._ledger
        if not self._begun:
            self._begun = True
            for name in [name for name in ledger.triggers if name not in ledger.service.triggered]:
                runs.abandon(ledger, name)
            for plan in self._plans:
                ledger.put_triggers(runs.adopted(ledger, plan.name, now))
        if not self._plans:
            return
        if (leaving := ledger.leaving()) is not None:
            for plan in self._plans:
                plan.loses(leaving.type)
        if ledger.deployed is None:
            return
        is_deployed = ledger.deployed == ledger.target_id
        if is_deployed and (self._changes or self._data is None):
            self._changes.clear()
            self._data = changes.data_mark(ledger)
        for plan in self._plans:
            plan.observe(self._data or (), now)

    def step(self, connected: bool, now: float) -> bool:
        """Decide for each plan. Return whether instances may have other work now."""
        if not self._plans:
            return False
        ledger = self._ledger
        before = dict(ledger.orders), dict(ledger.holds), ledger.repairing, ledger.announced
        pods = ledger.index.snapshot
        self.observe(now)
        for plan in self._plans:
            plan.step(connected, now)
        cleanup = growth_at_work(ledger, leaving.type) if (leaving := ledger.leaving()) else ""
        announce(ledger, Activity.CLEANUP, {EVERY: cleanup} if cleanup else {})
        after = ledger.orders, ledger.holds, ledger.repairing, ledger.announced
        return before != after or pods is not ledger.index.snapshot


class _Plan:
    """One plan with triggers, under one definition."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        is_complete: Callable[[str], bool],
        spec: PlanSpec,
    ) -> None:
        assert spec.triggers is not None
        self.name, self.triggers, self.waits = spec.name, spec.triggers, ""
        self._ledger, self._out, self._gate, self._spec = ledger, out, gate, spec
        self._is_complete = is_complete
        self._has_steps = has_steps(ledger.service, spec)
        self._stops_servers = stops_servers(ledger.service, spec)
        self._definition = changes.definition_inputs(ledger.service, spec)
        self._secrets = changes.secret_paths(ledger.service, spec)
        has_other_work = spec.triggers.schedule or spec.triggers.after_growth or self._stops_servers
        self._row = Activity.AUTOMATIC_PLAN if has_other_work else Activity.CHANGE_PLAN
        self._ignores_update = not has_other_work and is_the_same_everywhere(ledger, spec)
        self._standstill = Standstill(ledger)
        # Only a cleanup would remove data that is handed over. `_obstacle` judges an update.
        but = [Activity.UPDATE, *([] if self.triggers.after_growth else [Activity.LAST_STEPS])]
        self._under_way = Anywhere(ledger, self._row, but)
        cleans_up = self.triggers.after_growth and not self._stops_servers
        self._holds_operator = Anywhere(ledger, Activity.GROWTH_RUN) if cleans_up else None
        self._seen: object = None
        self._calm_at = self._look_at = 0.0

    @property
    def _record(self) -> TriggerRecord:
        return self._ledger.triggers[self.name]

    def observe(self, data: tuple[str, ...], now: float) -> None:
        ledger, marks = self._ledger, self._gate.shortage.marks
        if self._seen == (seen := (ledger.deployed, data, marks)):
            return
        record = self._record
        if not self.triggers.schedule:
            record = replace(record, scheduled_at=0.0)
        elif not record.scheduled_at:
            record = replace(record, scheduled_at=now, due_from=now)
        counts = growth.deployed_counts(ledger, self.triggers.after_growth)
        inputs = dict(self._definition)
        if inputs:
            inputs |= {f"secret {path}": marks.get(path, ()) for path in self._secrets}
            inputs[changes.DATA] = data
        record, changed = changes.with_inputs(growth.with_counts(record, counts, now), inputs, now)
        if changed or self._seen is None:  # a new core hears of new secrets in its second step
            self._calm_at = now + SETTLE_SECONDS
        self._seen = seen
        ledger.put_triggers(record)

    def loses(self, pod_type: str) -> None:
        """An instance leaves. Its data may go to others that have had their step of this run."""
        concerned = any(phase.pod == pod_type for phase in self._spec.phases)
        if concerned and self.triggers.schedule and not self._stops_servers:
            runs.discount(self._ledger, self.name)

    def step(self, connected: bool, now: float) -> None:
        self.waits = ""
        if self._record.open is not None and self._is_complete(self.name):
            run = runs.complete_run(self._ledger, self.name, now)
            how = ", but steps were only marked so" if run.state is RunState.FORCED else ""
            self._out.log(f"run {run.number} of plan {self.name} is complete{how}")
        knows_tasks = connected and self._gate.reconciled
        if knows_tasks and self._has_steps and self._record.suspended is None:
            self._begin(now)
        if (open_ := self._record.open) is not None and knows_tasks:
            self._end_overdue(open_, now)
        self._hold(now)

    def _begin(self, now: float) -> None:
        """Begin a run if one is due. It replaces one that is outdated, between two steps."""
        record, ledger = self._record, self._ledger
        reasons = due(self.triggers, record, now)
        if record.open is not None:
            reasons = [each for each in reasons if self._outdates(each, record.open, now)]
        for trigger in reasons:
            if trigger is Trigger.CHANGE and now < self._calm_at:
                return
            waits = self._obstacle(trigger, now)
            if waits and self._repairs(now):
                waits = self._under_way_for(stalled=True)
            self.waits = waits or lacking(ledger.service, self._spec, self._gate.shortage)
            if not self.waits:
                run = runs.begin_run(ledger, self.name, trigger, {}, True, now)
                if ledger.deployed != ledger.target_id and not self._ignores_update:
                    ledger.put_triggers(changes.due_after_update(self._record))
                instead = f", in place of run {record.open.number}" if record.open else ""
                text = f"plan {self.name} starts as run {run.number}{instead}"
                self._out.log(f"{text}: {why(trigger, record)}")
                return

    def _outdates(self, trigger: Trigger, run: PlanRun, now: float) -> bool:
        """Return whether the run would have to be repeated anyway, and can end at this moment."""
        if self._stops_servers:
            return False
        if run.trigger is Trigger.OPERATOR and not (trigger is Trigger.CHANGE and self._lags(now)):
            return False
        if trigger is Trigger.SCHEDULE and run.whole:
            return False
        ledger = self._ledger
        if trigger is Trigger.CHANGE and run.current:
            return False
        counts = growth.deployed_counts(ledger, self.triggers.after_growth)
        if trigger is Trigger.GROWTH and not growth.has_grown(counts, run.counts):
            return False
        tasks = (task for _, task, _ in runs.launched_by(ledger, self.name))
        return all(task.dead or (task.uncertain and trigger is Trigger.CHANGE) for task in tasks)

    def _lags(self, now: float) -> bool:
        """Return whether the run may never end: an instance is not ready, or a task fails."""
        ledger, down = self._ledger, {*self._gate.down.names, *self._gate.unready(now)}
        fails = any(task.failures for _, task, _ in runs.launched_by(ledger, self.name))
        return fails or any(absent(ledger, self._spec, down))

    def _repairs(self, now: float) -> bool:
        """Return whether the plan may be what a failing instance needs."""
        ledger, changed = self._ledger, self._calm_at - SETTLE_SECONDS
        may = self._row.value.repairs and ledger.deployed is not None
        return may and an_instance_fails(ledger, self._gate.down.names, changed, now)

    def _under_way_for(self, stalled: bool) -> str:
        """Return the operation that the plan waits for; "" if there is none."""
        ledger = self._ledger
        # On the way back to the deployed definition, only the plan tells of the update.
        updates = ledger.deployed != ledger.target_id or not self._is_complete(DEPLOY)
        passes_it = self._ignores_update or (stalled and passes(self._row, Activity.UPDATE))
        if updates and not passes_it:
            return f"the {'update' if ledger.deployed else 'deployment'} is not complete"
        return self._under_way.obstacle(stalled)

    def _obstacle(self, trigger: Trigger, now: float) -> str:
        ledger, gate = self._ledger, self._gate
        found = self._under_way_for(stalled=False)
        if self._standstill.is_stuck(found, gate.down.names, now) and ledger.deployed is not None:
            found = self._under_way_for(stalled=True)
        if not found and trigger is not Trigger.CHANGE:  # a change may be what makes it ready
            name = next(absent(ledger, self._spec, {*gate.down.names, *gate.unready(now)}), "")
            found = name and f"{name} is not ready"
        return found

    def _hold(self, now: float) -> None:
        """Tell the coordinator whether the run may launch tasks."""
        run, held, repairs = self._record.open, None, False
        if run is not None and run.trigger is not Trigger.OPERATOR and not self._stops_servers:
            held = self.waits = self._obstacle(run.trigger, now)
            repairs = self._repairs(now) and not self._under_way_for(stalled=True)
        elif run is not None and self._holds_operator is not None:
            self.waits = self._holds_operator.obstacle()
            held = self.waits or None
        self._ledger.hold(self.name, held, repairs)

    def _end_overdue(self, run: PlanRun, now: float) -> None:
        """Stop the tasks that have used up their time. Their steps try again."""
        ledger, timeout = self._ledger, self.triggers.timeout
        if not timeout or now < self._look_at:
            return
        self._look_at = now + LOOK_SECONDS
        for pod, task, _ in runs.launched_by(ledger, self.name):
            is_overdue = task.live and task.stopping is None and now - task.launched > timeout
            if is_overdue and not task.paused and ledger.spec_of(pod).ends(task.name):
                text = f"it has not ended within the `timeout` of {duration(timeout)}"
                what = f"{task.name} of {pod.name}"
                end_task(ledger, pod.name, task.name, text, now)
                self._out.log(f"stopping {what}: {text}", warning=True)
                run = replace(run, timed_out=what, timed_out_at=run.timed_out_at or now)
                ledger.put_triggers(replace(self._record, run=run))
