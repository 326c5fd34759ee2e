"""Collects all conditions of a service in one list, and derives the service's overall health.

A condition is a fault, or work under way, that operators are shown. Each imported function
`of_<topic>` is a rule: it finds the conditions of one topic in the view, which is an immutable
snapshot of the service. This module runs all rules, and adds remedies (advice on how to end a
fault). The API, the metrics and the notifications all use this list, so they never disagree.

Each rule runs inside `run_rule`, which turns an exception into a condition. So a bug in one rule
does not hide the results of the other rules.
"""

import re
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from enum import StrEnum
from functools import partial

from holdfast.core.conditions.adoption import of_adoption
from holdfast.core.conditions.backups import of_backups
from holdfast.core.conditions.blocked_stops import of_blocked_stops
from holdfast.core.conditions.certificates import of_certificates
from holdfast.core.conditions.checks import of_checks
from holdfast.core.conditions.cluster import of_cluster
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import SERVICE, Condition
from holdfast.core.conditions.decommission import of_decommission
from holdfast.core.conditions.drills import of_drills
from holdfast.core.conditions.duplicates import of_duplicates
from holdfast.core.conditions.encryption import of_encryption
from holdfast.core.conditions.endpoints import of_endpoints
from holdfast.core.conditions.guardrails import of_guardrails
from holdfast.core.conditions.images import of_image_volumes
from holdfast.core.conditions.instances import of_instances
from holdfast.core.conditions.mesos_versions import of_versioned_keys
from holdfast.core.conditions.moves import of_moves
from holdfast.core.conditions.plans import of_definition, of_plans, of_uninstall
from holdfast.core.conditions.remedies.advice import with_remedies
from holdfast.core.conditions.replicated_volumes import of_replicated_volumes
from holdfast.core.conditions.reservation_labels import of_labels
from holdfast.core.conditions.rule_runner import run_rule
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.shortages import of_shortages
from holdfast.core.conditions.storage import of_storages
from holdfast.core.conditions.too_many_down import of_too_many_down
from holdfast.core.conditions.triggers import of_triggers
from holdfast.core.conditions.vitals import NO_VITALS, Vitals
from holdfast.core.conditions.volumes import of_volumes
from holdfast.core.view import View
from holdfast.printable import printable
from holdfast.service.redact import without_logins

MAX_TEXT_LENGTH = 2000
"""The text of a condition or of a remedy is cut after this many characters."""

_DOWN_ON_PURPOSE = (ConditionCode.INSTANCE_STOPPED, ConditionCode.INSTANCE_RESTARTING)
"""The codes of an instance that is down although nothing has failed."""

_TERMINAL_COLOURS = re.compile(r"\x1b\[[0-9;]*m")
"""Matches the escape sequences for colours, which the output of a task may contain."""

_POSITION_OF_CODE = {code: position for position, code in enumerate(ConditionCode)}
"""The position of each code in `codes.py`. It sorts the conditions of equal severity."""


class ServiceHealth(StrEnum):
    """The overall health of a service, which follows from its most severe condition."""

    HEALTHY = "healthy"
    """The service has no condition, apart from remarks of its own checks."""
    CHANGING = "changing"
    """The highest severity is INFO."""
    ATTENTION = "attention"
    """The highest severity is WARNING."""
    FAILING = "failing"
    """The highest severity is ERROR."""
    CRITICAL = "critical"
    """The highest severity is CRITICAL."""
    UNINSTALLED = "uninstalled"
    """The uninstall has ended, and no other condition exists."""

    @property
    def phrase(self) -> str:
        """The phrase that follows the name of the service in a message, such as "is healthy"."""
        return _PHRASE_BY_HEALTH[self]


_PHRASE_BY_HEALTH = {
    ServiceHealth.HEALTHY: "is healthy",
    ServiceHealth.CHANGING: "is changing",
    ServiceHealth.ATTENTION: "needs attention",
    ServiceHealth.FAILING: "has failures",
    ServiceHealth.CRITICAL: "waits for an operator",
    ServiceHealth.UNINSTALLED: "is uninstalled",
}

_HEALTH_BY_HIGHEST_SEVERITY = {
    INFO: ServiceHealth.CHANGING,
    WARNING: ServiceHealth.ATTENTION,
    ERROR: ServiceHealth.FAILING,
    CRITICAL: ServiceHealth.CRITICAL,
}


def all_conditions(
    view: View, vitals: Vitals = NO_VITALS, service_conditions: Iterable[Condition] | None = None
) -> list[Condition]:
    """Return all conditions of the service and of its scheduler, the most severe first.

    `vitals` is the state of the scheduler process, such as its connection to ZooKeeper. A caller
    that already has the result of `of_service` passes it as `service_conditions`.
    """
    if service_conditions is None:
        service_conditions = of_service(view, vitals)
    scheduler_conditions = of_scheduler([view], view.connected, vitals)
    return sorted_for_display([*scheduler_conditions, *service_conditions])


def of_service(view: View, vitals: Vitals = NO_VITALS) -> list[Condition]:
    """Return the conditions of the service, unsorted, and without those of the scheduler."""
    if view.uninstalling is not None:
        return _run(of_uninstall, view)

    # The sequence of these rules matters: some of them read the results of earlier rules.
    results = _run(of_instances, view)
    results += _run(of_adoption, view)
    down_on_purpose = {result.subject.name for result in results if result.code in _DOWN_ON_PURPOSE}
    blocked_stops = _run(of_blocked_stops, view)
    results += _run(partial(of_plans, instance_conditions=[*results, *blocked_stops]), view)
    results += _run(of_checks, view)
    results += _run(of_triggers, view)
    results += _run(partial(of_too_many_down, instance_conditions=results), view)
    results += blocked_stops
    results += _run(partial(of_moves, instance_conditions=results), view)
    results += _run(partial(of_endpoints, vitals=vitals, down_on_purpose=down_on_purpose), view)

    independent_rules = (
        of_definition,
        of_cluster,
        of_shortages,
        of_certificates,
        of_volumes,
        of_backups,
        of_encryption,
        of_drills,
        of_labels,
        of_storages,
        of_replicated_volumes,
        of_guardrails,
        of_image_volumes,
        of_duplicates,
        of_decommission,
        of_versioned_keys,
    )
    for rule in independent_rules:
        results += _run(rule, view)
    return _add_remedies(view, results)


def _run(rule: Callable[[View], Iterable[Condition]], view: View) -> list[Condition]:
    """Return the conditions that the rule finds. An exception becomes a further condition."""
    return run_rule(
        partial(rule, view), bug_subject=SERVICE, bug_since=view.core_started_at, now=view.taken_at
    )


def _add_remedies(view: View, plain_conditions: list[Condition]) -> list[Condition]:
    """Return the conditions with their remedies.

    If the search for remedies raises an exception, return all conditions without remedies, and a
    further condition that reports the bug.
    """
    advised_conditions: list[Condition] = []

    def collect_advice(view: View) -> list[Condition]:
        """Return no condition, so that `_run` returns nothing but the report of a bug."""
        advised_conditions.extend(with_remedies(view, plain_conditions))
        return []

    bug_reports = _run(collect_advice, view)
    if bug_reports:
        return [*plain_conditions, *bug_reports]
    return advised_conditions


def sorted_for_display(conditions: Iterable[Condition]) -> list[Condition]:
    """Return the conditions with the most severe first, and with texts that are safe to show."""
    return sorted(
        (_with_safe_texts(condition) for condition in conditions),
        key=lambda condition: (-condition.severity, _POSITION_OF_CODE[condition.code]),
    )


def _with_safe_texts(condition: Condition) -> Condition:
    remedies = tuple(replace(remedy, text=_safe_text(remedy.text)) for remedy in condition.remedies)
    return replace(condition, text=_safe_text(condition.text), remedies=remedies)


def _safe_text(text: str) -> str:
    """Return the text without colours and credentials, with control characters escaped, and cut.

    The text may quote the output of a task, which can contain anything.
    """
    without_colours = _TERMINAL_COLOURS.sub("", text)
    return printable(without_logins(without_colours), MAX_TEXT_LENGTH)


def service_health(conditions: Collection[Condition]) -> ServiceHealth:
    """Return the overall health of a service that has these conditions."""
    if conditions and all(condition.code is ConditionCode.UNINSTALLED for condition in conditions):
        return ServiceHealth.UNINSTALLED
    severities = [
        condition.severity
        for condition in conditions
        if condition.code is not ConditionCode.SERVICE_NOTE
    ]
    if not severities:
        return ServiceHealth.HEALTHY
    return _HEALTH_BY_HIGHEST_SEVERITY[max(severities)]
