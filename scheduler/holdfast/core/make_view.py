"""Builds the `View`: the immutable snapshot of one service that the API reads.

`Core.view` calls `make_view` after a step. Other threads read the view while the core continues, so
mutable dicts are copied. The other values are immutable, or are replaced instead of changed.

A service may have thousands of pod instances, and most views are never read. So the plans and the
explanations, which cover all instances, are lazy: they are computed when a reader asks for them.

The values come from the *ledger*, which has the service's records in memory, and from the core's
components in `parts.py`. Most of this module only copies them; `view.py` explains each field.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial

from holdfast.core.moves.target import forbidden_moves
from holdfast.core.offers.quotas import QuotaLimits
from holdfast.core.parts import CoreParts, MesosSession
from holdfast.core.plans.derive import deploy_spec, has_serial_strategy
from holdfast.core.plans.explain import (
    AbsentAgents,
    Explanation,
    ExplanationsWithPlanTurns,
    LazyPlans,
    WaitReasons,
    describe_down_instances,
)
from holdfast.core.progress.last_copy import LastCopy, last_copies
from holdfast.core.records.plan import Plan
from holdfast.core.uninstall_plan import UninstallProgress
from holdfast.core.view import MaintenanceState, MesosLink, View
from holdfast.core.volumes.in_the_way import how_to_make_room


def make_view(parts: CoreParts, session: MesosSession, now: float) -> View:
    """Return the snapshot of the service at the time `now`."""
    ledger = parts.ledger
    build_view = _view_builder(parts, session, now)
    if parts.uninstall.begun:
        progress = UninstallProgress(ledger, parts.uninstall, now)
        return build_view(plans=(progress.plan(),), uninstall_blockers=progress.blockers())

    plans, explanations = _lazy_plans_and_explanations(parts, build_view, now)
    # A *finding* is a problem of a backup or of its repository, or a remark on one.
    backup_findings = (
        *parts.backup_schedule.findings,
        *parts.repository_problems.findings(ledger.service),
    )
    checked_at = parts.repository_problems.checked_at if parts.has_backup_repositories else None
    return build_view(
        plans=plans,
        explanations=explanations,
        recovery_decisions=parts.recovery.decisions,
        disaster=parts.recovery.assessment.disaster,
        starting_since=parts.instance_waits.starting_since(),
        proposed_growth=parts.volume_growth.proposed,
        backup_findings=backup_findings,
        trigger_records=ledger.trigger_records,
        triggered_plan_waits=parts.trigger_runner.wait_reasons,
        repositories_checked_at=checked_at,
        operator_notes=(
            *ledger.observed.unrecorded.warnings,
            *(finding.text for finding in backup_findings),
        ),
    )


def with_problems_of(view: View, previous_view: View) -> View:
    """Return `view` with the down, failed and starting instances of `previous_view`.

    After an update, a new core may need several steps to process all instances. Until then its own
    view would show the unprocessed instances as healthy.
    """
    return replace(
        view,
        maintenance=previous_view.maintenance,
        update_failures=previous_view.update_failures,
        recovery_decisions=previous_view.recovery_decisions,
        disaster=previous_view.disaster,
        starting_since=previous_view.starting_since,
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
        pods=ledger.index.pods_snapshot,
        retired=dict(ledger.retired),
        destroy_intents=dict(ledger.destroy_intents),
        quarantined=dict(parts.evaluator.unexpected.quarantined),
        duplicates=dict(parts.duplicates.by_id),
        plan_overrides=dict(ledger.plan_overrides),
        counters=dict(parts.outbox.counters),
        stored_files=dict(ledger.files),
        deployed_config_id=ledger.deployed_config_id,
        updating=ledger.updating,
        uninstalling=ledger.uninstalling,
        unreachable_agents=parts.unreachable_agents.unreachable_since,
        definition_errors=parts.definition_errors,
        update_failures=dict(parts.gate.update_failures),
        taken_at=now,
        paused=dict(ledger.paused),
        launch_settings=parts.launch_settings,
        signer=parts.gate.shortage.signer,
        former_framework_ids=ledger.framework.former,
        backup_records=dict(ledger.backups),
        backup_runs=ledger.runs,
        results=ledger.results,
        restore_results=ledger.observed.restores.results,
        task_progress=parts.progress_reports.latest,
        volume_use=ledger.observed.volume_use,
        evidence=ledger.observed.evidence,
        sizes=ledger.sizes,
        maintenance=_maintenance_state(parts, now),
        mesos_link=_mesos_link(parts, session, now),
        shortage=parts.gate.shortage,
        shortage_changed_at=session.shortage_changed_at,
        core_started_at=session.first_step_at or now,
        moves=dict(ledger.moves),
        forbidden_moves=forbidden_moves(ledger),
        move_waits=parts.move_runner.waits,
        doubted_moves=frozenset(ledger.observed.doubted_moves),
        given_up_ids=ledger.given_up,
        evacuations=dict(ledger.evacuations),
        home_region=session.home_region,
        master_version=ledger.observed.master_version,
        agent_versions=parts.agent_inspections.versions,
        replicas=ledger.replicas,
        adoption=ledger.adoption,
        adoption_wait_reason=parts.adoption_runner.wait_description,
        adoption_lost_volumes=parts.adoption_runner.missing_volume_messages,
        adoption_unanswered=parts.adoption_runner.unanswered_names,
        adoption_twins=parts.adoption_runner.twins,
        switchovers=ledger.switchovers,
        announced=ledger.announced,
        policy_in_force=ledger.policy,
        policy_changed_at=ledger.observed.policy_changed,
    )


def _maintenance_state(parts: CoreParts, now: float) -> MaintenanceState:
    """Return which hosts are in maintenance, and which instances count as down."""
    gate = parts.gate  # decides whether an instance may stop, and so tracks the down instances
    return MaintenanceState(
        cordons=dict(parts.ledger.cordons),
        inverse_offer_answers=dict(parts.inverse_offers.answers),
        down=gate.down.names,
        # A *serviced* agent may go down for maintenance, or Mesos reports nothing about it.
        may_go_down=tuple(gate.down.on_serviced_agents()),
        down_since=gate.down.since,
        unready=gate.unready_instances(now),
        overdue_reports=gate.overdue_reports.instances(now),
        refused_stops=gate.disruption_checks.refused_stops(now),
        deactivated_agents=gate.deactivated_agents,
    )


def _mesos_link(parts: CoreParts, session: MesosSession, now: float) -> MesosLink:
    """Return how far the master has confirmed the recorded state of the tasks."""
    ledger = parts.ledger
    # An agent is *silent* if the master does not answer the reconciliation of its tasks.
    silent_instances: set[str] = set()
    for agent_id in parts.unreachable_agents.silent_ids:
        silent_instances.update(ledger.index.instances_on_agent(agent_id))
    return MesosLink(
        changed_at=session.connection_changed_at or session.first_step_at or now,
        reconciling=session.reconciling,
        # `unrecorded` is a new scheduler's search for tasks that its records lack.
        awaits_task_list=ledger.observed.unrecorded.awaits_reconciliation,
        awaits_master=parts.freshness.awaits_master,
        silent_instances=silent_instances,
        unrecorded_task_ids=tuple(ledger.observed.unrecorded.tasks),
    )


def _lazy_plans_and_explanations(
    parts: CoreParts, build_view: Callable[[], View], now: float
) -> tuple[Sequence[Plan], Mapping[str, Explanation]]:
    """Return the plans, and by instance the explanation of why the instance waits."""
    ledger = parts.ledger
    pods = ledger.index.pods_snapshot
    unreachable = parts.unreachable_agents

    # An explanation can name these causes: a quota, absent agents, other instances that are down,
    # and unused volumes that occupy the disk.
    quotas = QuotaLimits(parts.quotas.by_role, ledger.service, pods, parts.launch_settings.executor)
    absent_agents = AbsentAgents(
        ledger.service, pods, unreachable.unreachable_since, unreachable.lost_hosts
    )
    down = parts.gate.down
    down_examples = describe_down_instances(down.by_type, down.names, pods, unreachable.silent_ids)
    advise_on_disk_space = _disk_space_adviser(build_view)
    explanations = parts.instance_waits.explanations(
        down_examples, now, quotas, absent_agents, advise_on_disk_space
    )

    tasks_awaiting_offers = parts.instance_waits.tasks_awaiting_offer()
    plan_inputs = parts.coordinator.plan_inputs(
        now, WaitReasons(explanations), parts.definition_errors, tasks_awaiting_offers
    )
    plans = LazyPlans(plan_inputs)
    is_deploying = ledger.deployed_config_id != ledger.target_id
    if is_deploying and has_serial_strategy(deploy_spec(ledger.service, ledger.updating)):
        # In a serial plan, also explain the instances that only wait for their turn.
        return plans, ExplanationsWithPlanTurns(explanations, plans)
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
            view.destroy_intents,
            refusals_by_host,
            may_return=True,  # also suggest to start the instance on its previous data
            last_copies=possible_last_copies,
        )

    return advise
