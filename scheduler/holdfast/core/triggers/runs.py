"""Begins and ends the runs of plans with triggers. Between two runs such a plan is interrupted."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.core.backups.tasks import forgive
from holdfast.core.plans.derive import custom_orders
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.triggers import PlanRun, RunState, Trigger, TriggerRecord
from holdfast.core.tasks.tracker import TOLERANCE_SECONDS
from holdfast.core.triggers.growth import deployed_counts, has_grown
from holdfast.service.model import Goal
from holdfast.service.plan_parameters import tasks_of


def launched_by(ledger: Ledger, plan: str) -> Iterator[tuple[Pod, Task, int]]:
    """Yield the tasks that a run of the plan has launched last, with the number of that run."""
    for pod in list(ledger.pods.values()):
        for task in pod.tasks:
            name, _, number = task.run.rpartition("/")
            if name == plan and number.isdecimal():
                yield pod, task, int(number)


def begin_run(
    ledger: Ledger,
    plan: str,
    trigger: Trigger,
    parameters: Mapping[str, str],
    deployed: bool,
    now: float,
) -> PlanRun:
    """Begin a run at the first step. `deployed` is as for `note_run`."""
    service, known = ledger.service, custom_orders(ledger.orders, plan)
    # In its first run, a plan would take tasks that run already for done.
    restarts = any(task.goal is Goal.RUNNING for _, task in tasks_of(service, service.plan(plan)))
    used = [known.run, int(restarts)]
    for pod, task, number in launched_by(ledger, plan):
        used.append(number)  # after lost records, only the tasks know
        forgive(ledger, pod.name, task.name)
    ledger.put_orders(
        PlanOverrides(
            plan, phases=known.phases, run=max(used) + 1, parameters=parameters, started=now
        )
    )
    return note_run(ledger, plan, trigger, deployed, now)


def note_run(ledger: Ledger, plan: str, trigger: Trigger, deployed: bool, now: float) -> PlanRun:
    """Note that the run in the plan's overrides begins now.

    Unless the service is `deployed`, instances may have a former definition, and new ones may still
    join.
    """
    record, orders = ledger.triggers[plan], ledger.orders[plan]
    whole = not orders.parameters
    settles = whole and deployed
    counts = deployed_counts(ledger, record.counts) if settles else {}
    run = PlanRun(orders.run, trigger, now, whole, counts, current=settles)
    ledger.put_triggers(replace(record, run=run, due_from=now if whole else record.due_from))
    return run


def complete_run(ledger: Ledger, plan: str, now: float) -> PlanRun:
    """End the run, all of whose steps are complete.

    Steps that an operator has marked as complete settle a growth or a change, but prove nothing.
    """
    record, orders = ledger.triggers[plan], ledger.orders[plan]
    assert record.open is not None
    state = RunState.FORCED if orders.forced else RunState.COMPLETE
    run = replace(record.open, state=state, ended=now)
    record = replace(record, run=run)
    if run.whole and state is RunState.COMPLETE:
        record = replace(record, proven=run.began)
    if run.whole and run.current:
        record = replace(record, change="", changed_at=0.0)
    if run.whole:
        counts = {pod: max(count, run.counts.get(pod, 0)) for pod, count in record.counts.items()}
        is_left = has_grown(deployed_counts(ledger, counts), counts)
        record = replace(record, counts=counts, grown_at=record.grown_at if is_left else 0.0)
    ledger.put_triggers(record)
    ledger.put_orders(replace(orders, interrupted=True))
    return run


def discount(ledger: Ledger, plan: str) -> None:
    """The run under way, if any, proves nothing. The times that it stood for are due again."""
    record = ledger.triggers[plan]
    if (run := record.open) is not None and run.whole:
        due_from = min(record.due_from, max(record.proven, record.scheduled_at))
        ledger.put_triggers(replace(record, run=replace(run, whole=False), due_from=due_from))


def abandon(ledger: Ledger, plan: str) -> None:
    """The plan has no triggers any more. A run that nobody ordered would now wait for nothing, so
    it launches no further task."""
    run = ledger.triggers[plan].open
    if run is not None and run.trigger is not Trigger.OPERATOR and plan in ledger.orders:
        ledger.put_orders(replace(ledger.orders[plan], interrupted=True))
    ledger.drop_triggers(plan)


def adopted(ledger: Ledger, plan: str, now: float) -> TriggerRecord:
    """Return the record of a plan for a new core. An operator may have started it before it had
    triggers, and a clock that was ahead may have stored its times."""
    record, orders = ledger.triggers.get(plan, TriggerRecord(plan)), ledger.orders.get(plan)
    if record.open is None and orders is not None and not orders.interrupted:
        whole = bool(orders.started) and not orders.parameters
        run = PlanRun(orders.run, Trigger.OPERATOR, orders.started or now, whole)
        record = replace(record, run=run)
    latest = now + TOLERANCE_SECONDS

    def past(time: float) -> float:
        return now if time > latest else time

    known = record.run
    return replace(
        record,
        run=known
        and replace(
            known,
            began=past(known.began),
            ended=past(known.ended),
            timed_out_at=past(known.timed_out_at),
        ),
        # Nobody knows how long ago that was, so the next run is due at once.
        due_from=0.0 if record.due_from > latest else record.due_from,
        proven=past(record.proven),
        suspended_at=past(record.suspended_at),
        scheduled_at=past(record.scheduled_at),
        grown_at=past(record.grown_at),
        changed_at=past(record.changed_at),
    )
