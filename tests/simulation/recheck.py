"""A core that is compared, step by step, with one that remembers nothing it has derived.

The second core is given the same events and ids. In each step it forgets which instances it has
looked at, and takes the plans as `all_plans` derives them from the records.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, product
from typing import Any

import pytest

from holdfast.core import effects as ef
from holdfast.core.backups.restore_results import update_restore_results
from holdfast.core.core import Core
from holdfast.core.disruption.overdue import OVERDUE_SECONDS
from holdfast.core.disruption.stop_rules import StopAction
from holdfast.core.framework import inboxes
from holdfast.core.framework.config import Framework
from holdfast.core.framework.guard import exclusive_names
from holdfast.core.framework.inboxes import QUIET_SECONDS
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.shared_names import NameClashes
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.offers.revive import subscribed_roles
from holdfast.core.plans import waiters
from holdfast.core.plans.by_name import PlansByName
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.plans.derive_all import all_plans
from holdfast.core.plans.derive_decommission import steps_to_launch
from holdfast.core.plans.due_stops import DueStops
from holdfast.core.plans.jobs import backup_shares, is_filling_new_volumes
from holdfast.core.plans.progress import PlanShare
from holdfast.core.plans.work_queue import LEAVING_RANK, Rank, WorkQueue
from holdfast.core.records.index import LedgerIndex
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import surplus_instances
from holdfast.core.recovery import assessment, policy
from holdfast.core.recovery.failure import failure_of
from holdfast.core.tasks import reconciler, timed_reconciliation, tracker
from holdfast.core.tasks.kills import KILL_AGAIN_SECONDS
from holdfast_executor.contract.report import READINESS
from tests.simulation.part import Part
from tests.simulation.promises import has_runs
from tests.simulation.scheduler import TracedFramework

STOPS_OF_PLANS = (
    StopAction.CORDON,
    StopAction.UPDATE,
    StopAction.PENDING_RESTART,
    StopAction.RESIZE,
)


class ForgetfulAgenda(PlanCoordinator):
    """Looks at every instance, and at whole plans."""

    def process_changes(self, going: frozenset[str], now: float) -> bool:
        gave_up = super().process_changes(going, now)
        self._plans = all_plans(self.plan_inputs(now))
        self._candidates = {plan.name: self._in_turn(plan, now) for plan in self._plans}
        return gave_up

    def plans(self, now: float, errors: tuple[str, ...] = ()) -> Mapping[str, Plan]:
        self.renew_overrides(now)
        return {plan.name: plan for plan in all_plans(self.plan_inputs(now, errors=errors))}

    def _is_recoverys(self, plan: Plan, step: Step) -> bool:
        return plan.name != RECOVERY and is_filling_new_volumes(self._ledger, step.pod)

    def _in_turn(self, plan: Plan, now: float) -> list[Step]:
        """The candidates, and what phases at work have for broken instances."""
        if plan.name == DECOMMISSION:
            return steps_to_launch(plan)
        steps = [step for step in plan.candidates() if not self._is_recoverys(plan, step)]
        taken = {step.pod for step in steps}
        for phase in plan.candidate_phases() if plan.name == DEPLOY else ():
            for step in phase.unblocked_steps():
                pod = self._ledger.pods.get(step.pod)
                if self._is_recoverys(plan, step):
                    continue
                broken = pod is not None and self._failing_first.comes_first(pod, now)
                if broken and step.pod not in taken:
                    steps.append(step)
                    taken.add(step.pod)
        return steps

    def _shares(self, rank: Rank, name: str, now: float) -> list[PlanShare]:
        if rank == LEAVING_RANK and is_filling_new_volumes(self._ledger, name):
            return super()._shares(rank, name, now)  # No plan shows this work, and no cache has it.

        def part(phase: Phase) -> Phase:
            return replace(phase, steps=tuple(s for s in phase.steps if s.pod == name))

        return [
            (
                replace(plan, phases=tuple(map(part, plan.phases))),
                [step for step in self._candidates[plan.name] if step.pod == name],
            )
            for plan in self._plans
            if not has_runs(plan.name)
        ] + self._turns(name)

    def _turns(self, name: str) -> list[PlanShare]:
        """Return the shares of backups and their checks, which no plan decides on."""
        pod = self._ledger.pods.get(name)
        has_turn = name in self._ledger.turns and pod is not None and pod.tasks
        shares = backup_shares(self._ledger, pod) if has_turn else ()
        return [
            (plan, [] if is_filling_new_volumes(self._ledger, name) else steps)
            for plan, steps in shares
        ]

    def store_progress(self, errors: tuple[str, ...]) -> bool:
        for plan in self._plans:
            orders = self._ledger.plan_overrides.get(plan.name)
            if plan.name in BUILT_IN or has_runs(plan.name) or orders is None or orders.run == 0:
                continue
            done = {
                (phase.name, step.name)
                for phase in plan.phases
                for step in phase.steps
                if step.status is PlanStatus.COMPLETE
            }
            if not done <= orders.done:
                self._ledger.put_plan_overrides(replace(orders, done=orders.done | done))
        status = self._plans[0].status
        if self._ledger.deployed_config_id == self._ledger.target_id or errors:
            return False
        if status is not PlanStatus.COMPLETE:
            return False
        self._ledger.mark_deployed()
        return True


class Rechecked(TracedFramework):
    """The decisions of a process and their forgetful twin; a difference is an AssertionError."""

    def __init__(
        self,
        stored: Stored,
        framework: Framework,
        settings: Any,
        new_id: Any,
        now: float,
        **how: Any,
    ) -> None:
        self._noted: list[str] = []
        self._given: Iterator[str] = iter(())

        def noted() -> str:
            self._noted.append(new_id())
            return self._noted[-1]

        super().__init__(stored, framework, settings, noted, now, **how)
        self._twin = FrameworkScheduler(
            stored, framework, settings, lambda: next(self._given), now, **how
        )

    def step(self, events: Any, now: float) -> list[ef.Effect]:
        taken = list(events)
        self._noted.clear()
        if (shown := _service(self)._view) is not None:
            _service(self._twin).view(
                shown.taken_at
            )  # drills quote a view, with the times of its moment
        effects = super().step(taken, now)
        self._given = iter(list(self._noted))
        twin = _core(self._twin)
        twin._catch_up = partial(_catch_up_from_nothing, twin)
        again = self._twin.step(taken, now)
        _same("effects", effects, again)
        assert not list(self._given), "the twin needed fewer ids"
        self._compare_pictures(now)
        _compare_indexes(_core(self).ledger)
        assert now - _service(self).last_step_at < inboxes.STEP_SECONDS, "the service is forgotten"
        if _service(self).last_step_at == now:
            compare_watchers(_core(self), now)
        return effects

    def _compare_pictures(self, now: float) -> None:
        mine, twin = _core(self), _core(self._twin)
        # What was finished is in no record: it is shown for as long as the process remembers.
        twin._parts.coordinator._finished = mine._parts.coordinator._finished
        one, other = mine.view(now), twin.view(now)
        _same("plans", tuple(one.plans), tuple(other.plans))
        _same("explanations", dict(one.explanations), dict(other.explanations))
        _same("pods", dict(one.pods), mine.ledger.pods)


def _catch_up_from_nothing(twin: Core, now: float) -> bool:
    """Make the picture anew, in the objects that other parts hold. No record says since when an
    instance is down, so that is kept."""
    del twin._catch_up
    parts, ledger = twin._parts, twin.ledger
    gate, down = parts.gate, parts.gate.down
    former = parts.coordinator.queue._changes, down._pending
    followers = ledger.changes._followers
    followers[:] = [e for e in followers if all(e is not old for old in former)]
    down.serviced, down.by_type, down._pending = frozenset(), {}, ledger.changes.follow()
    gate.update_failures, gate.is_reconciled = {}, False
    parts.coordinator.__class__ = ForgetfulAgenda
    parts.coordinator.__init__(
        *(ledger, parts.headroom, gate, parts.stopper),
        *(parts.unreachable_agents, parts.readiness, parts.storage),
    )
    parts.coordinator.queue.requeue(down.names)
    return twin._catch_up(now)


def _service(framework: FrameworkScheduler) -> HostedService:
    (service,) = framework._services.values()
    return service


def _core(framework: FrameworkScheduler) -> Core:
    return _service(framework).core


def _compare_indexes(ledger: Ledger) -> None:
    """The index after many changes is the one made of the records as they are."""
    fresh = LedgerIndex()
    for pod in ledger.pods.values():
        fresh.add_pod(pod)
    for left in ledger.retired.values():
        fresh.add_retired(left)
    known = ledger.index
    for part in (
        "task_owners",
        "instance_by_resource",
        "instance_by_volume",
        "retired_by_resource",
        "retired_count_by_role",
    ):
        _same(part, getattr(known, part), getattr(fresh, part))
    _same("names", list(ledger.changes.pod_names()), list(ledger.pods))
    _same("kinds", ledger.kinds.one_of_each_kind(), PodKinds(ledger.pods).one_of_each_kind())
    _same("stopping", known._stopping, fresh._stopping)
    _same("alive", known.live_retired(), fresh.live_retired())
    _same(
        "leaving",
        ledger.next_to_decommission(),
        next(iter(surplus_instances(ledger.service, ledger.pods)), None),
    )
    for pod in ledger.pods.values():
        if pod.reservation is not None:
            there = _on(ledger.pods.values(), pod.reservation.agent_id)
            _same(
                "on agent",
                sorted(known.instances_on_agent(pod.reservation.agent_id)),
                sorted(there),
            )


def compare_watchers(core: Core, now: float) -> None:
    """What the parts keep by following changes and alarms is what a look at all records finds."""
    ledger, parts = core.ledger, core._parts
    unready = {
        pod.name
        for pod in ledger.pods.values()
        for task in pod.tasks
        if (check := ledger.observed.evidence.failing_checks.get(task.id, {}).get(READINESS))
        and check.counts(now)
        if task.running and task.name in ledger.spec_of(pod).vital_tasks
    }
    _same("unready", parts.gate.unready_instances(now), unready)
    heard = {
        name: parts.gate.overdue_reports._silent_since(pod) for name, pod in ledger.pods.items()
    }
    overdue = {name: at for name, at in heard.items() if now >= at + OVERDUE_SECONDS}
    _same("overdue", dict(parts.gate.overdue_reports.instances(now)), overdue)
    if core._session.connected and not parts.uninstall.done:
        killer = parts.tasks._killer
        held = [(left.former_record, t) for left in ledger.retired.values() for t in left.tasks]
        held += [(pod, t) for pod in ledger.pods.values() for t in pod.tasks if t.stop_cause]
        for pod, task in held:
            if pod.name in parts.tasks._pending_kills._changes:
                continue  # this step has stopped it after it had sent its kills
            if task.live and killer.is_delay_over(task, ledger.shutdown_delay(pod.type), now):
                assert now - killer._last_kill_at[task.id] < KILL_AGAIN_SECONDS, (
                    f"{task.id} is not killed again"
                )
    if parts.backup_schedule._runners and not parts.backup_schedule._changes:
        results = ledger.observed.restores.results
        assert not list(update_restore_results(ledger, {*ledger.pods, *results}))
        _same("restored", dict(results), dict(ledger.observed.restores.results))
    if not core.has_unfinished_work and not parts.uninstall.begun:
        _compare_decisions(core, now)


def _compare_decisions(core: Core, now: float) -> None:
    """Who is down, and who has failed how. Between surveys the decisions may differ in the rest."""
    ledger, kept = core.ledger, core._parts.recovery.assessment
    if core._parts.coordinator.queue._changes or kept._changes:
        return  # this step has changed records after it had looked
    wanted = [
        pod for name, pod in ledger.pods.items() if ledger.position_if_wanted(name) is not None
    ]
    down = {pod.name for pod in wanted if is_down(ledger, pod) or is_recently_restarted(pod)}
    _same("down", set(core._parts.gate.down.names), down)
    failures = {pod.name: failure_of(pod, ledger.spec_of(pod)) for pod in wanted if pod.tasks}
    _same("failures", kept._failures, {name: each for name, each in failures.items() if each})
    _same("decided", set(kept.decisions), {*kept._failures, *kept._stranded, *kept._writers})
    due = [n for n, each in kept.decisions.items() if each.deadline and each.deadline <= now]
    _same("past their deadline", kept.past_deadline(now), due)
    _compare_plans(core, now)


def _compare_plans(core: Core, now: float) -> None:
    """The plans that commands get, and who is still to stop before a leader."""
    ledger, coordinator = core.ledger, core._parts.coordinator
    situation, progress = coordinator.plan_inputs(now), coordinator._progress
    if coordinator.queue.unprocessed or coordinator._applied_overrides != (
        ledger.plan_overrides,
        ledger.updated_last,
    ):
        return
    plans = all_plans(situation)
    names = PlansByName(
        situation, ledger.next_to_decommission() is not None, partial(progress.full_plan, situation)
    )
    _same("names of plans", list(names), [plan.name for plan in plans])
    for plan in plans:
        _same(f"steps of {plan.name}", _bare(names[plan.name]), _bare(plan))
    if not ledger.service.endpoints:
        return
    fresh = DueStops(ledger, progress, core._parts.gate.down)
    fresh.mark_changed(ledger.pods)
    for key in product((spec.type for spec in ledger.service.pods), STOPS_OF_PLANS):
        _same(
            f"due for {key}",
            list(coordinator._due_stops.instances_due(*key)),
            list(fresh.instances_due(*key)),
        )


def _bare(plan: Plan) -> Plan:
    """Return the plan without words. A pause may end before its instance has an alarm."""

    def bare(step: Step) -> Step:
        status = PlanStatus.PENDING if step.status is PlanStatus.DELAYED else step.status
        return replace(step, status=status, message="")

    phases = (replace(phase, steps=tuple(map(bare, phase.steps))) for phase in plan.phases)
    return replace(plan, phases=tuple(phases), stopped="")


class Sliced(TracedFramework):
    """The decisions of a process that has no twin, because it works in slices."""

    def step(self, events: Any, now: float) -> list[ef.Effect]:
        self._deployed = {
            name: each.ledger.deployed_config_id for name, each in self._services.items()
        }
        self._cores.collect_effects = self._collect_effects
        effects = super().step(events, now)
        if self.unfinished:
            self.world.seen.add("a step that leaves work")
        for service in self._services.values():
            if service.last_step_at == now:
                compare_watchers(service.core, now)
        _compare_services(self, now)
        return effects

    def _collect_effects(self, service: HostedService, effects: Any) -> None:
        """Judge a deployment at once, since the same step may begin the next update."""
        type(self._cores).collect_effects(self._cores, service, effects)
        if service.ledger.deployed_config_id != self._deployed.get(service.name):
            self._deployed[service.name] = service.ledger.deployed_config_id
            deploy = all_plans(service.core._parts.coordinator.plan_inputs(service.last_step_at))[0]
            _same("deployed", PlanStatus.COMPLETE, deploy.status)


def _compare_services(framework: FrameworkScheduler, now: float) -> None:
    """What the framework keeps of its services is what a look at all of them finds."""
    kept, view = framework._services, framework.view(now)
    roles = {name: subscribed_roles(each.ledger) for name, each in kept.items()}
    by_role = {role: {n for n in roles if role in roles[n]} for n in roles for role in roles[n]}
    _same("by role", {role: set(names) for role, names in kept.by_role.items()}, by_role)
    _same("roles", framework.roles, tuple(sorted(by_role)))
    wanted = chain(*(roles[name] for name, each in kept.items() if not each.core.suppressed))
    _same("suppressed", framework.suppressed_roles, tuple(sorted(by_role.keys() - set(wanted))))
    _same(
        "growing",
        kept.in_first_deployment,
        {name for name, each in kept.items() if each.is_in_first_deployment},
    )
    _same("going", kept.uninstalling, {n for n, each in kept.items() if each.ledger.uninstalling})
    _same("copying", kept.restoring, {n for n, s in kept.items() if s.ledger.index.restore_sources})
    _same("hosted", view.hosted, {name: each.hosted for name, each in kept.items() if each.hosted})
    _same("held", view.waiting_to_deploy, set(filter(framework._discipline.must_wait, kept)))
    _same("services", list(view.services), list(kept))
    fresh = NameClashes(framework._hosting._clashes._domains)
    fresh.update({name: each.ledger.service for name, each in kept.items()})
    _same("clashes", framework._hosting._clashes.by_service, fresh.by_service)
    for name, each in kept.items():
        _same("moment of the view", view.services[name].taken_at, each.view(now).taken_at)
        if framework._start is None:  # the only service gets all events
            _compare_recipients(framework._inboxes._recipients, name, each)
        claims = exclusive_names(each.ledger.service, roles[name])
        _same("claims", kept._summaries[name].exclusive_names, claims)
        assert framework.unfinished or now - each.last_step_at < QUIET_SECONDS, (
            f"{name} is forgotten"
        )


def _compare_recipients(recipients: Any, name: str, service: Any) -> None:
    index, parts = service.ledger.index, service.core._parts
    for agent_id in (*index.agents_with_reservations(), *parts.unreachable_agents._offered_at):
        assert name in recipients.concerned_by_agent(agent_id), (
            f"{name} would not hear of {agent_id}"
        )
    for offer_id in parts.offers._made_after:
        _same("holder of an offer", recipients.holder_of_offer(offer_id), name)
    for id_ in index.instance_by_volume:
        assert name in recipients._possible_owners({id_}), f"{name} would not hear of {id_}"


def _on(pods: Any, agent_id: str) -> Sequence[str]:
    return [p.name for p in pods if p.reservation and p.reservation.agent_id == agent_id]


def _same(what: str, mine: Any, other: Any) -> None:
    assert mine == other, f"{what} differ:\n  kept     {mine}\n  from nothing {other}"


class WithoutCaches(Part):
    """Compares each step of the only service with that of a forgetful twin."""

    name = "uncached"
    framework_layer = Rechecked
    is_punctual = True


class Slices(Part):
    """A step looks at one instance of one service. One failure or two services count as many."""

    name = "slices"
    framework_layer = Sliced
    is_punctual = True

    def begin(self) -> None:
        patch = self._patch = pytest.MonkeyPatch()

        def begin_step(self: WorkQueue, events: int) -> None:
            self._process_budget, self._decision_budget, self.work = 1, 1, events

        patch.setattr(WorkQueue, "begin_step", begin_step)
        patch.setattr("holdfast.core.core.SLICE", 1)
        patch.setattr("holdfast.core.plans.work_queue.HURRIED_SLICE", 1)
        patch.setattr(reconciler, "MAX_TASKS_PER_CALL", 1)
        patch.setattr(waiters, "MAX_WAITING_PER_RULE", 1)
        patch.setattr(waiters, "MOST_POLLED", 0)
        patch.setattr(tracker, "SLICE", 1)
        patch.setattr(timed_reconciliation, "SLICE", 1)
        patch.setattr(assessment, "FEW_FAILURES", 0)
        patch.setattr(inboxes, "FEW_SERVICES", 1)
        patch.setattr(inboxes, "MAX_WORK", 1)
        patch.setattr(policy, "MAX_REPLACED_PER_STEP", 1)

    def close(self) -> None:
        self._patch.undo()
