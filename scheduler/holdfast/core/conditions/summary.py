"""The one list of conditions, and the verdict that follows from it."""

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
from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import SERVICE, Condition
from holdfast.core.conditions.drills import of_drills
from holdfast.core.conditions.duplicates import of_duplicates
from holdfast.core.conditions.encryption import of_encryption
from holdfast.core.conditions.endpoints import of_endpoints
from holdfast.core.conditions.guard import applied
from holdfast.core.conditions.guardrails import of_guardrails
from holdfast.core.conditions.images import of_image_volumes
from holdfast.core.conditions.instances import of_instances, too_many_down
from holdfast.core.conditions.labels import of_labels
from holdfast.core.conditions.leaving import of_leaving
from holdfast.core.conditions.mesos_versions import of_versioned_keys
from holdfast.core.conditions.moves import of_moves
from holdfast.core.conditions.plans import of_definition, of_plans, of_uninstall
from holdfast.core.conditions.remedies.advice import with_remedies
from holdfast.core.conditions.remedies.remedy import Remedy
from holdfast.core.conditions.replicated_volumes import of_replicated_volumes
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.shortages import of_shortages
from holdfast.core.conditions.storage import of_storages
from holdfast.core.conditions.triggers import of_triggers
from holdfast.core.conditions.vitals import UNKNOWN, Vitals
from holdfast.core.conditions.volumes import of_volumes
from holdfast.core.view import View
from holdfast.printable import printable
from holdfast.service.redact import without_logins

LONGEST = 2000

_ON_REQUEST = (Code.INSTANCE_STOPPED, Code.INSTANCE_RESTARTING)
_COLOURS = re.compile(r"\x1b\[[0-9;]*m")
_ORDER = {code: number for number, code in enumerate(Code)}


class Verdict(StrEnum):
    """How a service is: without any condition, or by its worst one, in the order of Severity;
    or that it is gone."""

    HEALTHY = "healthy"
    CHANGING = "changing"
    ATTENTION = "attention"
    FAILING = "failing"
    CRITICAL = "critical"
    UNINSTALLED = "uninstalled"

    @property
    def words(self) -> str:
        """What follows the name of the service."""
        return _WORDS[self]


_WORDS = {
    Verdict.HEALTHY: "is healthy",
    Verdict.CHANGING: "is changing",
    Verdict.ATTENTION: "needs attention",
    Verdict.FAILING: "has failures",
    Verdict.CRITICAL: "waits for an operator",
    Verdict.UNINSTALLED: "is uninstalled",
}


def conditions(
    view: View, vitals: Vitals = UNKNOWN, own: Iterable[Condition] | None = None
) -> list[Condition]:
    """Return all conditions of a service and of its scheduler, the worst first. `own` is the result
    of `of_service`, if the caller has it."""
    own = of_service(view, vitals) if own is None else own
    return in_order([*of_scheduler([view], view.connected, vitals), *own])


def of_service(view: View, vitals: Vitals = UNKNOWN) -> list[Condition]:
    """Return the conditions of a service without those of its scheduler, in no order."""
    if view.uninstalling is not None:
        return _applied(of_uninstall, view)
    found = _applied(of_instances, view) + _applied(of_adoption, view)
    planned = {each.subject.name for each in found if each.code in _ON_REQUEST}
    blocked = _applied(of_blocked_stops, view)
    found += _applied(partial(of_plans, others=[*found, *blocked]), view)
    found += _applied(of_checks, view) + _applied(of_triggers, view)
    found += _applied(partial(too_many_down, found=found), view)
    found += blocked
    found += _applied(partial(of_moves, others=found), view)
    found += _applied(partial(of_endpoints, vitals=vitals, planned=planned), view)
    for rules in (of_definition, of_cluster, of_shortages, of_certificates, of_volumes, of_backups):
        found += _applied(rules, view)
    found += _applied(of_encryption, view) + _applied(of_drills, view) + _applied(of_labels, view)
    found += _applied(of_storages, view) + _applied(of_replicated_volumes, view)
    found += _applied(of_guardrails, view) + _applied(of_image_volumes, view)
    found += _applied(of_duplicates, view) + _applied(of_leaving, view)
    found += _applied(of_versioned_keys, view)
    return _with_remedies(view, found)


def _with_remedies(view: View, found: list[Condition]) -> list[Condition]:
    """A bug in the remedies adds one condition, and leaves the others without their advice."""
    advised: list[Condition] = []

    def advise(view: View) -> list[Condition]:
        advised.extend(list(with_remedies(view, found)))
        return []

    bugs = _applied(advise, view)
    return [*found, *bugs] if bugs else advised


def _applied(rules: Callable[[View], Iterable[Condition]], view: View) -> list[Condition]:
    return applied(partial(rules, view), SERVICE, view.begun, view.at)


def in_order(found: Iterable[Condition]) -> list[Condition]:
    """Return the conditions with the worst first, and with texts that are safe to show."""
    safe = (replace(each, text=_safe(each.text), remedies=_safe_remedies(each)) for each in found)
    return sorted(safe, key=lambda each: (-each.severity, _ORDER[each.code]))


def _safe_remedies(found: Condition) -> tuple[Remedy, ...]:
    return tuple(replace(each, text=_safe(each.text)) for each in found.remedies)


def _safe(text: str) -> str:
    return printable(without_logins(_COLOURS.sub("", text)), LONGEST)


def verdict(found: Collection[Condition]) -> Verdict:
    """Return the verdict on a service that has these conditions."""
    if found and all(each.code is Code.UNINSTALLED for each in found):
        return Verdict.UNINSTALLED
    levels = (each.severity + 1 for each in found if each.code is not Code.SERVICE_NOTE)
    return list(Verdict)[max(levels, default=0)]
