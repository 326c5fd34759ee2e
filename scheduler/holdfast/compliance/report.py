"""Applies waivers to findings, and makes the report: the JSON that all formats are written from."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from enum import StrEnum
from typing import Any

from holdfast import __version__
from holdfast.compliance.findings import Finding, Status, rank, worst
from holdfast.compliance.rules import BENCHMARK, RULES
from holdfast.printable import printable
from holdfast.service.places import Locate
from holdfast.service.policy.breach import Rule
from holdfast.service.policy.model import SitePolicy, Waiver
from holdfast.service.policy.near_misses import resembles

Body = Mapping[str, Any]

NAMED_SUBJECTS = 5
"""A line of text names so many subjects of a finding; JSON has all."""


class Scope(StrEnum):
    DEFINITION = "definition"
    RUNNING = "running"


class Verdict(StrEnum):
    COMPLIANT = "compliant"
    NOT_COMPLIANT = "not-compliant"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Judged:
    """The findings of one service. `locate` finds lines, if it was read from a file.
    `demands` are the policy's values for its guardrails."""

    name: str
    data_class: str
    findings: Sequence[Finding]
    locate: Locate | None = None
    demands: Mapping[Rule, str] = field(default_factory=dict)


def make_report(
    name: str, scope: Scope, judged: Sequence[Judged], policy: SitePolicy, now: float
) -> dict[str, Any]:
    """Return the report on a service, or on the framework of that name."""
    waivers = _Waivers(policy.waivers, datetime.fromtimestamp(now, UTC).date())
    services = [_service(each, waivers) for each in judged]
    rules = [rule for service in services for rule in service["rules"]]
    counts = Counter(rule["status"] for rule in rules)
    verdict = _verdict(rules)
    summary = _summary(printable(name), scope, verdict, counts)
    if scope is Scope.RUNNING and not policy.sha256:
        summary += " The scheduler has no policy."
    return {
        "name": printable(name),
        "scope": scope.value,
        "verdict": verdict.value,
        "summary": summary,
        "counts": {status.value: counts[status] for status in Status},
        "at": now,
        "version": __version__,
        "benchmark": BENCHMARK,
        "policy_sha256": policy.sha256 or None,
        "services": services,
        "waivers": waivers.listed([each.name for each in judged]),
    }


def described(finding: Body) -> str:
    """Return a finding of a report as one line, with its subjects and its waiver."""
    subjects, waiver = finding["subjects"], finding["waiver"]
    named = ", ".join(subjects[:NAMED_SUBJECTS])
    if subjects[NAMED_SUBJECTS:]:
        named += f" and {len(subjects) - NAMED_SUBJECTS} more"
    is_named = not named or named in finding["text"].split()
    text = finding["text"] if is_named else f"{named}: {finding['text']}"
    if finding["line"] and finding["status"] in (Status.FAIL, Status.WAIVED):
        text += f" (line {finding['line']})"
    if waiver:
        text += f"; {waiver['excuses']}, waived until {waiver['until']}: {waiver['reason']}"
    return str(text)


class _Waivers:
    """Finds the waiver for a finding, and remembers which ones were used."""

    def __init__(self, waivers: Sequence[Waiver], today: date) -> None:
        self._waivers = sorted(waivers, key=lambda each: each.until, reverse=True)
        self._today = today
        self._used: set[Waiver] = set()

    def apply(self, service: str, finding: Finding) -> tuple[Status, str, Waiver | None]:
        """Return the status and text that the report shows, and the waiver in force."""
        if finding.status not in (Status.FAIL, Status.UNKNOWN):
            return finding.status, finding.text, None
        fitting = (w for w in self._waivers if w.covers(finding.rule, service, finding.pod))
        waiver = next(fitting, None)
        if waiver is None:
            return finding.status, finding.text + self._misspelt(finding.rule, service), None
        if waiver.until < self._today:
            return finding.status, f"{finding.text}; its waiver ended on {waiver.until}", None
        if finding.refuses:
            return finding.status, f"{finding.text}; no waiver lifts a guardrail", None
        self._used.add(waiver)
        return Status.WAIVED, finding.text, waiver

    def _misspelt(self, rule: str, service: str) -> str:
        """Return the end of a text, if a waiver nearly names the service."""
        for each in self._waivers:
            is_near = each.rule == rule and resembles(each.service, service)
            if is_near and not each.is_for(service):
                return f"; a waiver names {each.service!r}, but the service is {service!r}"
        return ""

    def listed(self, services: Iterable[str]) -> list[dict[str, Any]]:
        """Return the waivers for these services, the one that ends first at the top."""
        names = list(services)
        return [
            {
                "rule": each.rule,
                "service": printable(each.service),
                "pod": printable(each.pod) or None,
                "reason": printable(each.reason),
                "until": each.until.isoformat(),
                "state": self._state(each),
            }
            for each in sorted(self._waivers, key=lambda each: each.until)
            if any(map(each.is_for, names))
        ]

    def _state(self, waiver: Waiver) -> str:
        if waiver.until < self._today:
            return "expired"
        return "used" if waiver in self._used else "unused"


def _service(judged: Judged, waivers: _Waivers) -> dict[str, Any]:
    """Equal findings of several subjects become one."""
    grouped: dict[str, dict[tuple[object, ...], dict[str, Any]]] = {}
    for finding in judged.findings:
        status, text, waiver = waivers.apply(judged.name, finding)
        of_rule = grouped.setdefault(finding.rule, {})
        is_placed = judged.locate is not None and finding.status is Status.FAIL
        key = (finding.status, text, waiver, finding.path if is_placed else ())
        if key not in of_rule:
            line, path = judged.locate(finding.path) if judged.locate and is_placed else (0, "")
            of_rule[key] = {
                "status": status.value,
                "subjects": {},
                "text": printable(text),
                "path": printable(path) or None,
                "line": line or None,
                "waiver": waiver and _excuse(waiver, finding.status),
            }
        if finding.subject:
            of_rule[key]["subjects"][printable(finding.subject)] = None
    rules = [_rule(id_, grouped[id_].values()) for id_ in sorted(grouped, key=list(RULES).index)]
    return {
        "name": printable(judged.name),
        "data_class": judged.data_class or None,
        "guardrails": {rule.value: printable(text) for rule, text in judged.demands.items()},
        "verdict": _verdict(rules).value,
        "rules": rules,
    }


def _excuse(waiver: Waiver, status: Status) -> dict[str, str]:
    reason, until = printable(waiver.reason), waiver.until.isoformat()
    return {"reason": reason, "until": until, "excuses": status.value}


def _rule(id_: str, found: Iterable[Body]) -> dict[str, Any]:
    rule = RULES[id_]
    findings = [{**each, "subjects": list(each["subjects"])} for each in found]
    findings.sort(key=lambda each: rank(each["status"]))
    return {
        "id": str(id_),
        "title": rule.title,
        "severity": rule.severity,
        "cis": list(rule.cis),
        "status": worst(Status(each["status"]) for each in findings).value,
        "remedy": rule.remedy,
        "findings": findings,
    }


def _verdict(rules: Sequence[Body]) -> Verdict:
    """Without any rule nothing is proven."""
    statuses = {rule["status"] for rule in rules}
    if Status.FAIL in statuses:
        return Verdict.NOT_COMPLIANT
    return Verdict.UNKNOWN if Status.UNKNOWN in statuses or not rules else Verdict.COMPLIANT


def _summary(name: str, scope: Scope, verdict: Verdict, counts: Mapping[str, int]) -> str:
    subject = f"The definition of {name}" if scope is Scope.DEFINITION else name
    words = {
        Verdict.COMPLIANT: "is compliant",
        Verdict.NOT_COMPLIANT: "is not compliant",
        Verdict.UNKNOWN: "is not proven to be compliant",
    }
    numbers = [f"{counts[each]} {each.replace('-', ' ')}" for each in Status if counts.get(each)]
    return f"{subject} {words[verdict]}: {', '.join(numbers) or 'it has no services'}."
