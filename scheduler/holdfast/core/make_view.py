"""Builds the `View`: the immutable snapshot of one service that the API reads.

`Core.view` calls `make_view` after a step. Other threads read the view while the core continues, so
mutable dicts are copied. The other values are immutable, or are replaced instead of changed.

A service may have thousands of pod instances, and most views are never read. So the plans and the
explanations, which cover all instances, are lazy: they are computed when a reader asks for them.

The values come from the *ledger*, which has the service's records in memory, and from the core's
components in `parts.py`. `view.py` explains each field.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial

from holdfast.core.moves.target import barred_moves
from holdfast.core.offers.quotas import QuotaLimits
from holdfast.core.parts import CoreParts, MesosSession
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
from holdfast.core.uninstall_plan import UninstallProgress
from holdfast.core.view import Link, Upkeep, View
from holdfast.core.volumes.in_the_way import how_to_make_room


def make_view(parts: CoreParts, session: MesosSession, now: float) -> View:
    """Return the snapshot of the service at the time `now`."""
    ledger = parts.ledger
    build_view = _view_builder(parts, session, now)
    if parts.uninstall.begun:
        progress = UninstallProgress(ledger, parts.uninstall, now)
        return build_view(plans=(progress.plan(),), uninstall_blocked=progress.blockers())

    plans, explanations = _lazy_plans_and_explanations(parts, build_view, now)
    backup_findings = (
        *parts.schedule.findings,
        *parts.repository_problems.findings(ledger.service),
    )
    checked_at = parts.repository_problems.checked if parts.has_backup_repositories else None
    return build_view(
        plans=plans,
        explanations=explanations,
        verdicts=parts.recovery.verdicts,
        disaster=parts.recovery.assessment.disaster,
        starting=parts.instance_waits.starting(),
        growth=parts.volume_growth.proposed,
        findings=backup_findings,
        triggers=ledger.triggers,
        plan_waits=parts.trigger_runner.waits,
        repositories_checked=checked_at,
        notes=(*ledger.observed.unrecorded.notes, *(finding.text for finding in backup_findings)),
    )


def with_problems_of(view: View, previous_view: View) -> View:
    """Return `view` with the down, failed and starting instances of `previous_view`.

    After an update, a new core may need several steps to process all instances. Until then its own
    view would show the unprocessed instances as healthy.
    """
    return replace(
        view,
        upkeep=previous_view.upkeep,
        failing=previous_view.failing,
        verdicts=previous_view.verdicts,
        disaster=previous_view.disaster,
        starting=previous_view.starting,
    )


def _view_builder(parts: CoreParts, session: MesosSession, now: float) -> partial[View]:
    """Return the constructor of `View`, with the fields filled in that every view has.

    The caller adds the fields that differ between a running service and an uninstall.
    """
    ledger = parts.ledger
    return partial(
        View,
        service=ledger.service,
        target_id=ledger.target_id,
        configs=dict(ledger.configs),
        framework_id=ledger.framework_id,
        connected=session.connected,
        suppressed=parts.offer_demand.suppressed,
        pods=ledger.index.snapshot,
        retired=dict(ledger.retired),
        intents=dict(ledger.intents),
        quarantined=dict(parts.evaluator.unexpected.quarantined),
        duplicates=dict(parts.duplicates.known),
        orders=dict(ledger.orders),
        counters=dict(parts.outbox.counters),
        files=dict(ledger.files),
        deployed=ledger.deployed,
        updating=ledger.updating,
        uninstalling=ledger.uninstalling,
        away=parts.unreachable.away,
        refused=parts.definition_errors,
        failing=dict(parts.gate.failing),
        at=now,
        paused=dict(ledger.paused),
        settings=parts.launch_settings,
        signer=parts.gate.shortage.signer,
        former_ids=ledger.framework.former,
        backups=dict(ledger.backups),
        runs=ledger.runs,
        results=ledger.results,
        restored=ledger.observed.restores.results,
        progress=parts.progress_reports.latest,
        used=ledger.observed.used,
        evidence=ledger.observed.evidence,
        sizes=ledger.sizes,
        upkeep=_maintenance_state(parts, now),
        link=_mesos_link(parts, session, now),
        shortage=parts.gate.shortage,
        short_since=session.shortage_changed_at,
        begun=session.first_step_at or now,
        moves=dict(ledger.moves),
        barred_moves=barred_moves(ledger),
        move_waits=parts.move_runner.waits,
        doubted_moves=frozenset(ledger.observed.doubted),
        given_up=ledger.given_up,
        evacuations=dict(ledger.evacuations),
        home_region=session.home_region,
        master_version=ledger.observed.master_version,
        agent_versions=parts.agent_inspections.versions,
        replicas=ledger.replicas,
        adoption=ledger.adoption,
        adoption_waits=parts.adoption_runner.waits,
        adoption_lost=parts.adoption_runner.lost,
        twins=parts.adoption_runner.twins,
        switchovers=ledger.switchovers,
        announced=ledger.announced,
        policy_in_force=ledger.policy,
        policy_changed=ledger.observed.policy_changed,
    )


def _maintenance_state(parts: CoreParts, now: float) -> Upkeep:
    """Return which hosts are in maintenance, and which instances count as down."""
    gate = parts.gate  # decides whether an instance may stop, and so tracks the down instances
    return Upkeep(
        cordons=dict(parts.ledger.cordons),
        answers=dict(parts.inverse_offers.answers),
        down=gate.down.names,
        going=tuple(gate.down.going()),
        since=gate.down.since,
        unready=gate.unready(now),
        overdue=gate.overdue.instances(now),
        refused=gate.checks.refused(now),
        deactivated=gate.deactivated,
    )


def _mesos_link(parts: CoreParts, session: MesosSession, now: float) -> Link:
    """Return how far the master has confirmed the recorded state of the tasks."""
    ledger = parts.ledger
    silent_instances: set[str] = set()
    for agent_id in parts.unreachable.silent:
        silent_instances.update(ledger.index.on_agent(agent_id))
    return Link(
        changed=session.connection_changed_at or session.first_step_at or now,
        reconciling=session.reconciling,
        never_told=ledger.observed.unrecorded.asks,
        awaits_master=parts.freshness.awaits_master,
        silent=silent_instances,
        unrecorded=tuple(ledger.observed.unrecorded.tasks),
    )


def _lazy_plans_and_explanations(
    parts: CoreParts, build_view: Callable[[], View], now: float
) -> tuple[Sequence[Plan], Mapping[str, Explanation]]:
    """Return the plans, and by instance the explanation of why the instance waits."""
    ledger = parts.ledger
    pods = ledger.index.snapshot
    unreachable = parts.unreachable

    # An explanation can name these causes: a quota, absent agents, other instances that are down,
    # and unused volumes that occupy the disk.
    quotas = QuotaLimits(parts.quotas.known, ledger.service, pods, parts.launch_settings.executor)
    absent_agents = AbsentAgents(ledger.service, pods, unreachable.away, unreachable.left)
    down = parts.gate.down
    down_examples = first_down(down.by_type, down.names, pods, unreachable.silent)
    advise_on_disk_space = _disk_space_adviser(build_view)
    explanations = parts.instance_waits.explanations(
        down_examples, now, quotas, absent_agents, advise_on_disk_space
    )

    tasks_awaiting_offers = parts.instance_waits.sought()
    plan_inputs = parts.coordinator.situation(
        now, Reasons(explanations), parts.definition_errors, tasks_awaiting_offers
    )
    plans = LazyPlans(plan_inputs)
    is_deploying = ledger.deployed != ledger.target_id
    if is_deploying and takes_turns(deploy_spec(ledger.service, ledger.updating)):
        # In a serial plan, also explain the instances that only wait for their turn.
        return plans, InTurn(explanations, plans)
    return plans, explanations


def _disk_space_adviser(build_view: Callable[[], View]) -> Callable[[Mapping[str, str]], str]:
    """Return a function that advises which retired volumes to destroy for free disk space.

    A *retired* volume was left by its instance, and is kept until an operator destroys it. The
    function takes, by hostname, the reason why each agent does not fit. Its advice must consider
    which volumes may be the last copy of some data. That is costly, so it is computed on first use.
    """

    @cache
    def view_and_last_copies() -> tuple[View, Mapping[str, LastCopy]]:
        view = build_view()
        return view, last_copies(view)

    def advise(refusals_by_host: Mapping[str, str]) -> str:
        view, possible_last_copies = view_and_last_copies()
        return how_to_make_room(
            view.retired.values(),
            view.intents,
            refusals_by_host,
            may_return=True,
            last_copies=possible_last_copies,
        )

    return advise
