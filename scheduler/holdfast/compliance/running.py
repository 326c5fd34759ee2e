"""Judges what runs, from the snapshot of one service."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from holdfast.compliance import guardrails
from holdfast.compliance.evidence import of_data
from holdfast.compliance.findings import Finding, Status
from holdfast.compliance.launched import of_launches
from holdfast.compliance.report import Judged
from holdfast.compliance.state import of_state
from holdfast.core.conditions.guardrails import running_breaches
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.placement.guardrails import reservation_breach
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.checks import Check


def judge_running(view: View, vitals: Vitals) -> Judged:
    """Return at least one finding for each rule."""
    rails, broken = view.guardrails, [*running_breaches(view), *_of_copies(view)]
    findings = [_of_policy(view), *of_state(view, vitals), *of_launches(view, rails)]
    findings += _of_breaches(broken, findings)
    findings += guardrails.of_service(rails, broken)
    asked = guardrails.demands(rails)
    if rails.applies and rails.unknown is None:
        findings += (e for e in of_data(view) if e.rule in asked and not _is_broken(e, broken))
    findings += guardrails.the_rest(rails, findings)
    judged = {Check.VALID_DEFINITION, *(each.rule for each in findings)}
    findings += (
        Finding(c, Status.NOT_APPLICABLE, "nothing runs") for c in Check if c not in judged
    )
    return Judged(view.service.name, rails.class_name, findings, demands=asked)


def _of_policy(view: View) -> Finding:
    known = view.policy_in_force
    if known.file_problem:
        result = (
            "no policy is in force" if known.site.lost else "the previous policy stays in force"
        )
        return Finding(Check.VALID_POLICY, Status.FAIL, f"{result}: {known.file_problem}")
    if not known.site.sha256:
        return Finding(Check.VALID_POLICY, Status.NOT_APPLICABLE, "the scheduler has no policy")
    return Finding(Check.VALID_POLICY, Status.PASS, "the file is in force as it is")


def _of_copies(view: View) -> Iterator[Breach]:
    """A move may have begun before the policy became stricter."""
    for name, move in view.moves.items():
        held = move.target if move.sent else None
        breach = reservation_breach(view.guardrails, held) if held else None
        if held and breach and breach.rule is not Rule.DATA_CLASS:
            text = f"a move has copied data of {name} to {held.hostname}: {breach.message}"
            yield replace(breach, message=text, pod=type_of(name), instances=(name,))


def _of_breaches(broken: Sequence[Breach], told: Sequence[Finding]) -> list[Finding]:
    """Leave out a breach of the target definition that instances were launched with."""
    known = {(each.rule, each.text, each.pod) for each in told}
    found = (each for breach in broken for each in guardrails.of_breach(breach))
    return [each for each in found if (each.rule, each.text, each.pod) not in known]


def _is_broken(seen: Finding, broken: Sequence[Breach]) -> bool:
    """Return whether a breach says otherwise of the same pod or storage. The evidence of a single
    instance or volume stands by itself."""
    is_whole = seen.subject in ("", seen.pod)
    return is_whole and any(each.rule == seen.rule and each.pod == seen.pod for each in broken)
