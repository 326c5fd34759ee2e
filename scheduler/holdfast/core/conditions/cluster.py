"""Conditions of the service's place in the cluster: what Mesos and the records disagree on, where
instances are, and maintenance to come."""

from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from holdfast.core.conditions.codes import ERROR, INFO, Code
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.naming import some
from holdfast.core.disruption.cordon import deactivated
from holdfast.core.disruption.overdue import OVERDUE_SECONDS
from holdfast.core.instances.data_loss import duration
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.records.index import Peers, values_at
from holdfast.core.records.pods import Reservation
from holdfast.core.records.unrecorded import WAY_BACK, outdated_words
from holdfast.core.view import View
from holdfast.service.model import Constraint, Operator
from holdfast_executor.contract.report import EVERY_SECONDS

QUARANTINE_SECONDS = 30.0
"""An offer may still show for so long what was just given up."""

WINDOW_SECONDS = 3600.0
"""So long before its window, maintenance that the service has declined needs attention."""

_LIMITING = (Operator.UNIQUE, Operator.MAX_PER)
_COUNTING = (*_LIMITING, Operator.GROUP_BY, Operator.CLUSTER)


def of_cluster(view: View) -> Iterator[Condition]:
    """Yield these conditions."""
    yield from _unconfirmed(view)
    if view.link.unrecorded:
        text, command = outdated_words(view.link.unrecorded), "holdfast orphans"
        yield condition(Code.RECORDS_OUTDATED, SERVICE, view.link.changed, text, command)
    if own := [each for each in view.quarantined.values() if each.owner is None]:
        hosts = some(sorted({each.hostname for each in own}))
        text = f"reserved resources that the scheduler state lacks are kept on {hosts}"
        if any(each.kind == "volume" for each in own):
            text += f". If the scheduler state is outdated, {WAY_BACK}"
        since = min(each.since for each in own)
        severity = INFO if view.at - since < QUARANTINE_SECONDS else None
        yield condition(Code.QUARANTINED, SERVICE, since, text, "holdfast orphans", severity)
    yield from _misplaced(view)
    yield from _declined(view)
    yield from _deactivated(view)


def _unconfirmed(view: View) -> Iterator[Condition]:
    """Yield a condition while the state of tasks is only what the records say."""
    link = view.link
    if not view.connected:
        return
    if silent := sorted(name for name in link.silent if name not in view.verdicts):
        text = (
            f"Mesos reports nothing about {some(silent)}: the agent has not registered with the"
            " present master. Check that it runs"
        )
        code, command = Code.TASKS_UNCONFIRMED, "holdfast agents"
        yield affecting(view, code, SERVICE, link.changed, text, command, instances=silent)
    elif link.never_told or link.reconciling:
        text = "the scheduler has just subscribed, and Mesos has not yet told which tasks run"
        severity = None if link.never_told else INFO
        yield condition(Code.TASKS_UNCONFIRMED, SERVICE, link.changed, text, "", severity)
    elif overdue := view.upkeep.overdue:
        yield _overdue(view, overdue)


def _overdue(view: View, overdue: Mapping[str, float]) -> Condition:
    """Return the condition of missed reports. A leader whose disk hangs still says that it leads,
    so no other instance takes its writes."""
    names, heard = sorted(overdue), min(overdue.values())
    leading = {role.leader for role in view.roles.values()}
    leaders = [name for name in names if name in leading]
    text = f"{some(names)} may be down: there has been no report for {duration(view.at - heard)}."
    if leaders:
        text += f" The clients still go to the leader {some(leaders)}, so writes may hang."
    text += " Check that the agent runs, that its disk responds, and that it reaches the master"
    lost_one = view.at - OVERDUE_SECONDS - EVERY_SECONDS  # one report may get lost
    severity = INFO if heard > lost_one else None
    if any(overdue[name] <= lost_one for name in leaders):
        severity = ERROR
    since, command = heard + OVERDUE_SECONDS, "holdfast agents"
    return affecting(view, Code.TASKS_UNCONFIRMED, SERVICE, since, text, command, severity, names)


def _misplaced(view: View) -> Iterator[Condition]:
    """Yield the rules of placement that do not hold: an update moves no instance."""
    for spec in view.service.pods:
        if not spec.placement:
            continue
        pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
        places = {pod.name: pod.reservation for pod in pods if pod and pod.reservation}
        for rule in spec.placement:
            names, why = _breaking(rule, places, len(places) == spec.count)
            if names:
                text = (
                    f"the placement rule {rule} of {spec.type} does not hold for {some(names)}:"
                    f" {why}. An instance stays with its volumes until you move it"
                )
                subject = Subject(About.POD, spec.type)
                yield condition(
                    Code.PLACEMENT_VIOLATED, subject, view.begun, text, "holdfast rebalance"
                )


def _breaking(
    rule: Constraint, places: Mapping[str, Reservation], complete: bool
) -> tuple[list[str], str]:
    """Return the instances that break the rule, and why. A spread is judged once all are placed."""
    by_values: dict[tuple[str, ...], list[str]] = {}
    for name, place in places.items():
        by_values.setdefault(values_at(place, rule.field), []).append(name)
    alone, groups = Peers(), list(by_values.values())
    if rule.operator in _LIMITING:  # they forbid no value, only a place without any
        groups = [by_values[()]] if () in by_values else []
    refusals = ((names, first_refusal([rule], places[names[0]], alone)) for names in groups)
    if refused := [(names, refusal.detail) for names, refusal in refusals if refusal is not None]:
        return [name for names, _ in refused for name in names], refused[0][1]
    if rule.operator not in _COUNTING:
        return [], ""
    counts = Counter(value for values, names in by_values.items() for value in values * len(names))
    if not counts:
        return [], ""
    value, most = counts.most_common(1)[0]
    if rule.operator is Operator.CLUSTER:
        others = [
            name for values, names in by_values.items() if value not in values for name in names
        ]
        return others, f"the others have {rule.field} {value}"
    if rule.operator is Operator.GROUP_BY:
        unused = bool(rule.parameter) and len(counts) < int(rule.parameter)
        limit = (0 if unused else min(counts.values())) + 1 if complete else most
    else:
        limit = rule.limit
    if most <= limit:
        return [], ""
    crowded = {each for each, number in counts.items() if number > limit}
    there = [name for values, names in by_values.items() if crowded & {*values} for name in names]
    return there, f"{rule.field} {value} has {most} instances"


def _declined(view: View) -> Iterator[Condition]:
    for answer in view.upkeep.answers.values():
        window = answer.window
        if answer.refusal and not window.over(view.at):
            start = datetime.fromtimestamp(window.start, UTC)
            text = (
                f"maintenance of {answer.hostname} is scheduled for {start:%F %R} UTC, and the"
                f" service has declined it: {answer.refusal}"
            )
            urgent = window.start - WINDOW_SECONDS
            yield condition(
                Code.MAINTENANCE_DECLINED,
                Subject(About.AGENT, answer.hostname),
                max(urgent, view.link.changed) if urgent <= view.at else view.link.changed,
                text,
                "holdfast maintenance show",
                None if urgent <= view.at else INFO,
            )


def _deactivated(view: View) -> Iterator[Condition]:
    """Yield the deactivated agents with instances, unless they are in maintenance anyway."""
    agents = view.upkeep.deactivated
    there: dict[tuple[str, str], list[str]] = {}
    for name, pod in view.pods.items() if agents else ():
        held = pod.reservation
        if held and held.agent_id in agents and held.hostname not in view.upkeep.cordons:
            there.setdefault((held.agent_id, held.hostname), []).append(name)
    for (agent_id, host), names in there.items():
        text = f"{some(sorted(names))} cannot restart: {deactivated(view.pods[names[0]], agents)}"
        subject, command = Subject(About.AGENT, host), f"holdfast agents {host}"
        yield condition(Code.AGENT_DEACTIVATED, subject, agents[agent_id], text, command)
