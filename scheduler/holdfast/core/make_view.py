"""Makes the snapshot of a service's core that the API reads."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial

from holdfast.core.moves.target import barred_moves
from holdfast.core.offers.quotas import QuotaLimits
from holdfast.core.parts import Parts, Session
from holdfast.core.plans.derive import deploy_spec, takes_turns
from holdfast.core.plans.explain import (
    AbsentAgents,
    Explanation,
    InTurn,
    LazyPlans,
    Reasons,
    first_down,
)
from holdfast.core.progress.last_copy import LastCopy, last_copies
from holdfast.core.records.plan import Plan
from holdfast.core.view import Link, Upkeep, View
from holdfast.core.volumes.in_the_way import how_to_make_room


def make_view(parts: Parts, session: Session, now: float) -> View:
    """What takes a look at every pod instance is left to whoever reads the view."""
    ledger = parts.ledger
    view = partial(
        View,
        service=ledger.service,
        target_id=ledger.target_id,
        configs=dict(ledger.configs),
        framework_id=ledger.framework_id,
        connected=session.connected,
        suppressed=parts.demand.suppressed,
        pods=ledger.index.snapshot,
        retired=dict(ledger.retired),
        intents=dict(ledger.intents),
        quarantined=dict(parts.evaluator.unexpected.quarantined),
        duplicates=dict(parts.duplicates.known),
        orders=dict(ledger.orders),
        counters=dict(parts.out.counters),
        files=dict(ledger.files),
        deployed=ledger.deployed,
        updating=ledger.updating,
        uninstalling=ledger.uninstalling,
        away=parts.unreachable.away,
        refused=parts.errors,
        failing=dict(parts.gate.failing),
        at=now,
        paused=dict(ledger.paused),
        settings=parts.settings,
        signer=parts.gate.shortage.signer,
        former_ids=ledger.framework.former,
        backups=dict(ledger.backups),
        runs=ledger.runs,
        results=ledger.results,
        restored=ledger.observed.restores.results,
        progress=parts.reports.latest,
        used=ledger.observed.used,
        evidence=ledger.observed.evidence,
        sizes=ledger.sizes,
        upkeep=Upkeep(
            dict(ledger.cordons),
            dict(parts.inverse_offers.answers),
            parts.gate.down.names,
            tuple(parts.gate.down.going()),
            parts.gate.down.since,
            parts.gate.unready(now),
            parts.gate.overdue.instances(now),
            parts.gate.checks.refused(now),
            parts.gate.deactivated,
        ),
        link=_link(parts, session, now),
        shortage=parts.gate.shortage,
        short_since=session.short_since,
        begun=session.begun or now,
        moves=dict(ledger.moves),
        barred_moves=barred_moves(ledger),
        move_waits=parts.moves.waits,
        doubted_moves=frozenset(ledger.observed.doubted),
        given_up=ledger.given_up,
        evacuations=dict(ledger.evacuations),
        home_region=session.home_region,
        master_version=ledger.observed.master_version,
        agent_versions=parts.inspections.versions,
        replicas=ledger.replicas,
        adoption=ledger.adoption,
        adoption_waits=parts.adopter.waits,
        adoption_lost=parts.adopter.lost,
        twins=parts.adopter.twins,
        switchovers=ledger.switchovers,
        announced=ledger.announced,
        policy_in_force=ledger.policy,
        policy_changed=ledger.observed.policy_changed,
    )
    if parts.uninstall.begun:
        plan, blocked = parts.uninstall.plan(now), parts.uninstall.blocked(now)
        return view(plans=(plan,), uninstall_blocked=blocked)
    plans, explanations = _explained(parts, view, now)
    findings = (*parts.schedule.findings, *parts.repositories.findings(ledger.service))
    return view(
        plans=plans,
        explanations=explanations,
        verdicts=parts.recovery.verdicts,
        disaster=parts.recovery.assessment.disaster,
        starting=parts.waits.starting(),
        growth=parts.growth.proposed,
        findings=findings,
        triggers=ledger.triggers,
        plan_waits=parts.triggers.waits,
        repositories_checked=parts.repositories.checked if parts.has_repositories else None,
        notes=(*ledger.observed.unrecorded.notes, *(each.text for each in findings)),
    )


def with_findings_of(view: View, former: View) -> View:
    """Return the view with the troubles of an earlier one. A new core that has not looked at all
    instances yet would call the others well."""
    return replace(
        view,
        upkeep=former.upkeep,
        failing=former.failing,
        verdicts=former.verdicts,
        disaster=former.disaster,
        starting=former.starting,
    )


def _link(parts: Parts, session: Session, now: float) -> Link:
    ledger = parts.ledger
    return Link(
        changed=session.link_changed or session.begun or now,
        reconciling=session.reconciling,
        never_told=ledger.observed.unrecorded.asks,
        awaits_master=parts.news.awaits_master,
        silent={n for agent in parts.unreachable.silent for n in ledger.index.on_agent(agent)},
        unrecorded=tuple(ledger.observed.unrecorded.tasks),
    )


def _explained(
    parts: Parts, plain_view: Callable[[], View], now: float
) -> tuple[Sequence[Plan], Mapping[str, Explanation]]:
    """Return the plans, and why pod instances wait."""
    ledger, pods = parts.ledger, parts.ledger.index.snapshot
    quotas = QuotaLimits(parts.quotas.known, ledger.service, pods, parts.settings.executor)
    absent = AbsentAgents(ledger.service, pods, parts.unreachable.away, parts.unreachable.left)
    noted = parts.gate.down
    down = first_down(noted.by_type, noted.names, pods, parts.unreachable.silent)

    @cache
    def with_last_copies() -> tuple[View, Mapping[str, LastCopy]]:
        view = plain_view()
        return view, last_copies(view)

    def make_room(refusals: Mapping[str, str]) -> str:
        view, last = with_last_copies()
        retired, gone = view.retired.values(), view.intents
        return how_to_make_room(retired, gone, refusals, may_return=True, last_copies=last)

    explanations = parts.waits.explanations(down, now, quotas, absent, make_room)
    plans = LazyPlans(
        parts.coordinator.situation(now, Reasons(explanations), parts.errors, parts.waits.sought())
    )
    deploys = ledger.deployed != ledger.target_id
    if deploys and takes_turns(deploy_spec(ledger.service, ledger.updating)):
        return plans, InTurn(explanations, plans)
    return plans, explanations
