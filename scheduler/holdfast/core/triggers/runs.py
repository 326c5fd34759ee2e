"""Begins and ends the runs of plans with triggers, in the records of the service (the `Ledger`).

A *run* is one execution of a plan. Its state is stored in two records:

- `PlanOverrides` has what the coordinator needs to launch the tasks: the number of the run, and the
  steps that are done. Between two runs, the plan is paused there (`interrupted`).
- `TriggerRecord` has the triggers that are pending, and the latest run (`PlanRun`).

Only a *full* run (the stored field `whole`) satisfies triggers. A run is not full if it has
parameters, has only some steps, or if an instance was removed meanwhile. `TriggerRecord.proven` is
the start of the last full run in which each step has really done its work.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.backups.tasks import clear_backoff
from holdfast.core.plans.derive import custom_overrides
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.records.triggers import PlanRun, RunState, Trigger, TriggerRecord
from holdfast.core.tasks.tracker import CLOCK_TOLERANCE_SECONDS
from holdfast.core.triggers.growth import deployed_counts, has_grown
from holdfast.service.model import Goal
from holdfast.service.plan_parameters import tasks_of


class TaskOfRun(NamedTuple):
    """A task whose latest launch belongs to a run of a plan."""

    pod: Pod
    """The record of the task's instance."""
    task: Task
    """The record of the task, which may have ended."""
    run_number: int
    """The number of the run."""


def tasks_launched_by(ledger: Ledger, plan: str) -> Iterator[TaskOfRun]:
    """Yield the tasks whose latest launch belongs to any run of the plan.

    The caller may change records while it iterates.
    """
    for pod in list(ledger.pods.values()):
        for task in pod.tasks:
            plan_of_task, _, number = task.plan_run.rpartition("/")
            if plan_of_task == plan and number.isdecimal():
                yield TaskOfRun(pod, task, int(number))


def begin_run(
    ledger: Ledger,
    plan: str,
    trigger: Trigger,
    parameters: Mapping[str, str],
    is_deployed: bool,
    now: float,
) -> PlanRun:
    """Begin a new run at the first step. `record_run_start` explains `is_deployed`."""
    service = ledger.service
    old_overrides = custom_overrides(ledger.plan_overrides, plan)
    last_number = old_overrides.run
    # The new run needs a number that no task has as its mark yet.
    if any(task.goal is Goal.RUNNING for _, task in tasks_of(service, service.plan(plan))):
        # In run number 1, a server that already runs would count as done. This run must restart
        # it, so its number is at least 2.
        last_number = max(last_number, 1)
    for pod, task, run_number in tasks_launched_by(ledger, plan):
        # After a loss of the records, only the tasks show which numbers were used.
        last_number = max(last_number, run_number)
        clear_backoff(ledger, pod.name, task.name)  # Failures in earlier runs cause no backoff.
    overrides = PlanOverrides(
        plan, phases=old_overrides.phases, run=last_number + 1, parameters=parameters, started=now
    )
    ledger.put_plan_overrides(overrides)
    return record_run_start(ledger, plan, trigger, is_deployed, now)


def record_run_start(
    ledger: Ledger, plan: str, trigger: Trigger, is_deployed: bool, now: float
) -> PlanRun:
    """Store in the `TriggerRecord` that the run in the plan's overrides begins now.

    The run stores which instance counts it covers, and whether it has the `current` inputs of its
    tasks. `is_deployed` is False during a deployment or an update. Instances may then have an old
    definition, and new instances may still join. So the run satisfies no growth and no change.
    """
    record = ledger.trigger_records[plan]
    overrides = ledger.plan_overrides[plan]
    is_full = not overrides.parameters
    covers_current_state = is_full and is_deployed
    counts = deployed_counts(ledger, record.counts) if covers_current_state else {}
    run = PlanRun(overrides.run, trigger, now, is_full, counts, current=covers_current_state)
    # Only the scheduled times after `due_from` are due. A full run covers all times up to now.
    due_from = now if is_full else record.due_from
    ledger.put_triggers(replace(record, run=run, due_from=due_from))
    return run


def complete_run(ledger: Ledger, plan: str, now: float) -> PlanRun:
    """End the open run, all of whose steps are complete. Clear the triggers that it satisfies.

    If an operator has forced steps to complete, the run still satisfies a growth or a change. But
    it does not count as `proven`, so a plan with a schedule can still become late.
    """
    record = ledger.trigger_records[plan]
    overrides = ledger.plan_overrides[plan]
    assert record.open_run is not None
    state = RunState.FORCED if overrides.forced else RunState.COMPLETE
    run = replace(record.open_run, state=state, ended=now)
    record = replace(record, run=run)
    if run.whole:
        if state is RunState.COMPLETE:
            record = replace(record, proven=run.began)
        if run.current:  # No input of its tasks has changed since the run began.
            record = replace(record, change="", changed_at=0.0)
        # `counts` says how many instances of each pod type need no further run. The growth stays
        # pending (`grown_at`) only if there are more instances by now.
        covered = {
            pod_type: max(count, run.counts.get(pod_type, 0))
            for pod_type, count in record.counts.items()
        }
        has_grown_since = has_grown(deployed_counts(ledger, covered), covered)
        grown_at = record.grown_at if has_grown_since else 0.0
        record = replace(record, counts=covered, grown_at=grown_at)
    ledger.put_triggers(record)
    ledger.put_plan_overrides(replace(overrides, interrupted=True))
    return run


def mark_run_not_full(ledger: Ledger, plan: str) -> None:
    """Mark the open run, if any, as not full. The scheduled times it stood for are due again."""
    record = ledger.trigger_records[plan]
    run = record.open_run
    if run is None or not run.whole:
        return
    satisfied_until = max(record.proven, record.scheduled_at)
    due_from = min(record.due_from, satisfied_until)
    ledger.put_triggers(replace(record, run=replace(run, whole=False), due_from=due_from))


def drop_record(ledger: Ledger, plan: str) -> None:
    """Delete the record of a plan that has no triggers in svc.yml any more.

    An open run that a trigger has started is paused. It would no longer wait for updates or for
    instances that are down, so it must launch no further task.
    """
    run = ledger.trigger_records[plan].open_run
    if run is not None and run.trigger is not Trigger.OPERATOR and plan in ledger.plan_overrides:
        ledger.put_plan_overrides(replace(ledger.plan_overrides[plan], interrupted=True))
    ledger.drop_triggers(plan)


def record_to_continue_with(ledger: Ledger, plan: str, now: float) -> TriggerRecord:
    """Return the record with which a plan continues after a scheduler's start or an update."""
    record = ledger.trigger_records.get(plan, TriggerRecord(plan))
    overrides = ledger.plan_overrides.get(plan)
    if record.open_run is None and overrides is not None and not overrides.interrupted:
        # An operator has started the plan before the plan had triggers.
        is_full = bool(overrides.started) and not overrides.parameters
        run = PlanRun(overrides.run, Trigger.OPERATOR, overrides.started or now, is_full)
        record = replace(record, run=run)
    return _without_future_times(record, now)


def _without_future_times(record: TriggerRecord, now: float) -> TriggerRecord:
    """Return the record without the times that a scheduler with a fast clock has stored."""
    latest_plausible = now + CLOCK_TOLERANCE_SECONDS

    def clamp(time: float) -> float:
        return now if time > latest_plausible else time

    run = record.run
    if run is not None:
        run = replace(
            run,
            began=clamp(run.began),
            ended=clamp(run.ended),
            timed_out_at=clamp(run.timed_out_at),
        )
    return replace(
        record,
        run=run,
        # The real time of the last run is unknown, so the next run is due immediately.
        due_from=0.0 if record.due_from > latest_plausible else record.due_from,
        proven=clamp(record.proven),
        suspended_at=clamp(record.suspended_at),
        scheduled_at=clamp(record.scheduled_at),
        grown_at=clamp(record.grown_at),
        changed_at=clamp(record.changed_at),
    )
