"""Reports the problems between a service and its Mesos cluster.

- Mesos has not confirmed the state of some tasks, or executors have stopped reporting.
- Mesos has tasks or reservations that the scheduler's stored records lack.
- Instances break a placement constraint.
- The service has declined a maintenance window, or an agent is deactivated.

`of_cluster` yields these as conditions, which are the faults that operators are shown. `summary.py`
calls it with the view, a snapshot of the service. `view.mesos_link` says how far the master has
confirmed the recorded state of the tasks.
"""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from holdfast.core.conditions.codes import ERROR, INFO, ConditionCode
from holdfast.core.conditions.condition import (
    SERVICE,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.conditions.placement_violations import of_placement_violations
from holdfast.core.disruption.cordon import why_agent_deactivated
from holdfast.core.disruption.overdue import OVERDUE_SECONDS
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE, outdated_records_message
from holdfast.core.view import View
from holdfast_executor.contract.report import EVERY_SECONDS

QUARANTINE_GRACE_SECONDS = 30.0
"""An unexplained reservation is only INFO for this long, because an offer may still contain
resources that the scheduler has just released."""

WINDOW_WARNING_SECONDS = 3600.0
"""A declined maintenance window becomes a warning this long before it starts."""


def of_cluster(view: View) -> Iterator[Condition]:
    """Yield the conditions that the module's docstring lists."""
    yield from _of_unconfirmed_tasks(view)
    yield from _of_unrecorded_tasks(view)
    yield from _of_quarantined_resources(view)
    yield from of_placement_violations(view)
    yield from _of_declined_maintenance(view)
    yield from _of_deactivated_agents(view)


def _of_unconfirmed_tasks(view: View) -> Iterator[Condition]:
    """Yield at most one condition while the state of tasks is known only from the records.

    The first case that applies is reported:

    1. The master does not answer the reconciliation of some instances, which are called "silent".
       That happens if their agent has not registered with a new master.
    2. The reconciliation after a subscription is still running.
    3. Executors have missed the report that they send once a minute.
    """
    if not view.connected:
        return  # `scheduler.py` reports the lost subscription.
    code = ConditionCode.TASKS_UNCONFIRMED
    link = view.mesos_link
    since = link.changed_at  # when the subscription last began or ended
    # An instance in `recovery_decisions` already counts as failed, and has its own condition.
    silent_instances = sorted(
        name for name in link.silent_instances if name not in view.recovery_decisions
    )
    if silent_instances:
        text = (
            f"Mesos reports nothing about {join_shortened(silent_instances)}: the agent has not"
            " registered with the present master. Check that it runs"
        )
        command = "holdfast agents"
        yield make_instance_condition(
            view, code, SERVICE, since, text, command, instances=silent_instances
        )
        return
    awaits_first_reconciliation = link.awaits_task_list
    if awaits_first_reconciliation or link.reconciling:
        text = "the scheduler has just subscribed, and Mesos has not yet told which tasks run"
        severity = code.severity if awaits_first_reconciliation else INFO
        yield make_condition(code, SERVICE, since, text, "", severity)
        return
    if view.maintenance.overdue_reports:
        yield _missed_reports_condition(view, view.maintenance.overdue_reports)


def _missed_reports_condition(view: View, last_report_by_name: Mapping[str, float]) -> Condition:
    """Return the condition for the instances whose executors have missed their periodic report.

    One missed report is only INFO, because a message can get lost. Two missed reports are a
    warning. They are an error for a leader, the instance that accepts the service's writes: a
    leader whose disk hangs still says that it leads, so no other instance takes over.
    """
    names = sorted(last_report_by_name)
    oldest_report = min(last_report_by_name.values())
    all_leaders = {role.leader for role in view.endpoint_roles.values()}
    leaders = [name for name in names if name in all_leaders]

    silence = duration(view.taken_at - oldest_report)
    text = f"{join_shortened(names)} may be down: there has been no report for {silence}."
    if leaders:
        leader_names = join_shortened(leaders)
        text += f" The clients still go to the leader {leader_names}, so writes may hang."
    text += " Check that the agent runs, that its disk responds, and that it reaches the master"

    code = ConditionCode.TASKS_UNCONFIRMED
    # A report is overdue OVERDUE_SECONDS after the previous one, and the next is due EVERY_SECONDS
    # later. So an executor whose last report is from this time or earlier has missed two reports.
    two_reports_ago = view.taken_at - OVERDUE_SECONDS - EVERY_SECONDS
    if any(last_report_by_name[name] <= two_reports_ago for name in leaders):
        severity = ERROR
    elif oldest_report <= two_reports_ago:
        severity = code.severity
    else:
        severity = INFO
    since = oldest_report + OVERDUE_SECONDS
    return make_instance_condition(
        view, code, SERVICE, since, text, "holdfast agents", severity, names
    )


def _of_unrecorded_tasks(view: View) -> Iterator[Condition]:
    """Yield a condition if Mesos runs tasks that the records lack. The records are outdated."""
    if task_ids := view.mesos_link.unrecorded_task_ids:
        text = outdated_records_message(task_ids)
        yield make_condition(
            ConditionCode.RECORDS_OUTDATED,
            SERVICE,
            view.mesos_link.changed_at,
            text,
            "holdfast orphans",
        )


def _of_quarantined_resources(view: View) -> Iterator[Condition]:
    """Yield a condition if this service has reserved resources that no record explains.

    Such resources are "quarantined": the scheduler keeps them, and does not use them.
    """
    # A resource has an owner if its labels name another service or framework.
    resources = [resource for resource in view.quarantined.values() if resource.owner is None]
    if not resources:
        return
    hosts = join_shortened(sorted({resource.hostname for resource in resources}))
    text = f"reserved resources that the scheduler state lacks are kept on {hosts}"
    if any(resource.kind == "volume" for resource in resources):
        text += f". If the scheduler state is outdated, {OUTDATED_RECORDS_ADVICE}"
    since = min(resource.since for resource in resources)
    code = ConditionCode.QUARANTINED
    severity = INFO if view.taken_at - since < QUARANTINE_GRACE_SECONDS else code.severity
    yield make_condition(code, SERVICE, since, text, "holdfast orphans", severity)


def _of_declined_maintenance(view: View) -> Iterator[Condition]:
    """Yield a condition for each declined inverse offer whose maintenance window is not over."""
    code = ConditionCode.MAINTENANCE_DECLINED
    for answer in view.maintenance.inverse_offer_answers.values():
        window = answer.window
        # `refusal` is why the scheduler has declined, and is "" if it has accepted.
        if not answer.refusal or window.is_over(view.taken_at):
            continue
        start = datetime.fromtimestamp(window.start, UTC)
        text = (
            f"maintenance of {answer.hostname} is scheduled for {start:%F %R} UTC, and the"
            f" service has declined it: {answer.refusal}"
        )
        urgent_from = window.start - WINDOW_WARNING_SECONDS
        is_urgent = urgent_from <= view.taken_at
        subscription_changed = view.mesos_link.changed_at
        since = max(urgent_from, subscription_changed) if is_urgent else subscription_changed
        severity = code.severity if is_urgent else INFO
        subject = Subject(SubjectType.AGENT, answer.hostname)
        yield make_condition(code, subject, since, text, "holdfast maintenance show", severity)


def _of_deactivated_agents(view: View) -> Iterator[Condition]:
    """Yield a condition for each deactivated agent that has instances.

    A host on which an operator has started a maintenance is left out: nothing should start there.
    """
    deactivated_since = view.maintenance.deactivated_agents  # by agent id
    if not deactivated_since:
        return
    names_by_agent: dict[tuple[str, str], list[str]] = {}
    for name, pod in view.pods.items():
        reservation = pod.reservation
        if reservation is None or reservation.agent_id not in deactivated_since:
            continue
        if reservation.hostname not in view.maintenance.cordons:
            names_by_agent.setdefault((reservation.agent_id, reservation.hostname), []).append(name)
    for (agent_id, host), names in names_by_agent.items():
        why = why_agent_deactivated(view.pods[names[0]], deactivated_since)
        text = f"{join_shortened(sorted(names))} cannot restart: {why}"
        subject = Subject(SubjectType.AGENT, host)
        since = deactivated_since[agent_id]
        yield make_condition(
            ConditionCode.AGENT_DEACTIVATED, subject, since, text, f"holdfast agents {host}"
        )
