"""Coordinates all plans of a service, and decides the next action for each pod instance.

The core calls the coordinator in each of its steps. All decisions follow from the *ledger* (the
records of the service in memory) and from the time. A decision on an instance stays valid until
something changes that it depends on. Only then does the coordinator visit the instance again.

The work has two stages. `WorkQueue` limits each stage to a slice of the instances in one step.

1. `process_changes` updates what is cached about changed instances: their plan steps, and whether
   they are down. While changes are left over, the coordinator is *catching up*.
2. `next_actions` decides. The core only calls it when the coordinator has caught up, because a stop
   must not rely on an outdated count of the instances that are down. Stops are stored at once.
   Launches become `requirements`, which the core matches with offers.

The *target* is the definition (the version of svc.yml) that the service is to run. *Overrides* are
the stored instructions of operators for a plan, such as a pause. The *gate* decides whether an
instance may be stopped on purpose. The coordinator keeps the facts in the gate up to date.

Three more terms occur below. A *surplus* instance is one that svc.yml no longer asks for. Such
instances are removed one at a time, and the next one is called `leaving`. A *leader* is an instance
that accepts the service's writes, and an update takes it last. A `Rank` is the position of an
instance in svc.yml.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from sortedcontainers import SortedDict

from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.availability import old_definition_deadline
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.instances.requirement import NO_WORK, Requirement, WaitReason, WorkResult
from holdfast.core.instances.unchecked_images import why_image_may_fail
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.pacing import Alarms
from holdfast.core.plans.by_name import PlansByName
from holdfast.core.plans.canaries import choose_canaries, needs_new_canaries
from holdfast.core.plans.derive import (
    DEPLOY,
    RECOVERY,
    PlanInputs,
    custom_specs,
    deploy_overrides,
    deploy_spec,
    describe_first_update_failure,
    why_update_fails,
)
from holdfast.core.plans.derive_decommission import decommission_phase
from holdfast.core.plans.due_stops import DueStops
from holdfast.core.plans.failing_first import FailingFirst
from holdfast.core.plans.finished_phases import FinishedPhases
from holdfast.core.plans.job_runner import JobRunner
from holdfast.core.plans.jobs import backup_shares, decommission_share, is_filling_new_volumes
from holdfast.core.plans.leader_last import leaders_last
from holdfast.core.plans.progress import PlanShare, ProgressTracker
from holdfast.core.plans.start_order import StartOrder
from holdfast.core.plans.starting import TaskStarter
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.plans.waiters import Waiters
from holdfast.core.plans.work_queue import (
    LEAVING_RANK,
    Rank,
    WorkQueue,
    next_alarm,
    wanted_pod,
    with_ranks,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Plan
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.readiness import Readiness
from holdfast.service.instance_names import type_and_index

KEEPS_OLD_DEFINITION = "it keeps its former definition"
"""The beginning of the message about an instance that restarts without the pending update."""


class PlanCoordinator:
    """The part of the core that runs the plans. Each new target gets a new coordinator."""

    def __init__(
        self,
        ledger: Ledger,
        headroom: Headroom,
        gate: Gate,
        stopper: TaskStopper,
        unreachable: UnreachableAgents,
        readiness: Readiness,
        storage: StorageRunner,
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._headroom = headroom
        """Watches the agents of the instances that wait for more resources before a restart."""
        self._gate = gate
        """Decides whether an instance may be stopped, and counts the instances that are down."""
        self._stopper = stopper
        """Stops the tasks and removes the instances that svc.yml no longer has."""
        self._deploy_spec = deploy_spec(ledger.service, ledger.updating)
        """The plan of svc.yml that brings the instances to the target."""
        self._plan_specs = (self._deploy_spec, *custom_specs(ledger.service))
        """That plan, and the plans of svc.yml that an operator or a schedule starts."""

        self._progress = ProgressTracker()
        """The cached steps of the plans."""
        self._applied_overrides: tuple[Mapping[str, PlanOverrides], tuple[str, ...]] | None = None
        """The overrides, and the instances to update last, that `_progress` was last given."""
        self._finished = FinishedPhases()
        """The finished phases of recovery and decommission, which their plans still show."""
        self._inputs = self.plan_inputs(0.0)
        """The snapshot of the service from the last time that changes were processed."""
        self._due_stops = DueStops(ledger, self._progress, gate.down)
        """The instances that must stop before the leader of their pod type."""

        self.queue = WorkQueue(ledger)
        """The instances that wait for each of the two stages."""
        self._alarms = Alarms()
        """When to requeue each instance that waits for a time, such as the end of a backoff."""
        self._waiters = Waiters(self.queue, gate, storage.waiting_instances)
        """The instances that wait for something other than their own record or a time."""
        self._start_order = StartOrder(ledger, unreachable)
        """The instances that wait for a restore, or for the tasks from before a replacement."""

        self._failing_first = FailingFirst(ledger, gate, self._progress, self._waiters)
        """Decides which failing instances an update takes before their turn."""
        starter = TaskStarter(ledger, gate, unreachable, storage, self._start_order, self._waiters)
        self._job_runner = JobRunner(
            ledger,
            gate,
            starter,
            stopper,
            headroom,
            readiness,
            self.queue,
            self._waiters,
            self._due_stops,
        )
        """Carries out the next action for one instance."""

        self.is_catching_up = False
        """Whether the last `process_changes` has left changes for the next step."""
        self._results: dict[str, WorkResult] = {}
        """The last decision on each instance that waits for something, by its name."""
        self.requirements: SortedDict[Rank, Requirement] = SortedDict()
        """The launches that wait for an offer, in the order of svc.yml. They may be outdated while
        `queue.has_undecided`."""

    # -- input from other parts of the core -------------------------------------------------------

    def set_shortage(self, shortage: Shortage) -> None:
        """Record which secrets and certificates are unavailable from now on."""
        if shortage != self._gate.shortage:
            self._gate.shortage = shortage
            self._enqueue_all_waiting()

    def set_deactivated_agents(self, agents: Mapping[str, float]) -> None:
        """Record the agents that Mesos has deactivated, so that no task can start on them."""
        self._gate.deactivated_agents = agents
        self._enqueue_all_waiting()

    def _enqueue_all_waiting(self) -> None:
        self.queue.enqueue(name for name, result in self._results.items() if result.reason)

    def on_launched(self, name: str) -> None:
        """Record that the requirement of the instance was launched.

        If the launch was a recovery, keep its phase, so that the plan still shows it afterwards.
        """
        requirement = self._results.get(name, NO_WORK).requirement
        # Only a launch by recovery has None as its run. The deploy plan has "".
        is_recovery = requirement is not None and requirement.run is None
        if not is_recovery:
            return
        phase = self._progress.recovery_phase_of(name)
        if phase is not None:
            self._finished = self._finished.for_target(self._ledger.target_id).with_recovery(
                name, phase
            )

    # -- plans and their overrides ----------------------------------------------------------------

    def plan_inputs(
        self,
        now: float,
        reasons: Mapping[str, str] | None = None,
        errors: tuple[str, ...] = (),
        awaiting_offer: Mapping[str, Collection[str]] | None = None,
    ) -> PlanInputs:
        """Return an immutable snapshot to derive plans from. `PlanInputs` explains the arguments.

        The optional arguments only affect how the plans are displayed.
        """
        ledger = self._ledger
        return PlanInputs(
            service=ledger.service,
            target_id=ledger.target_id,
            pods=ledger.index.pods_snapshot,
            plan_overrides=dict(ledger.plan_overrides),
            compare_with_target=ledger.comparison_with_target,
            spec_of=ledger.spec_of,
            deployed_tasks=ledger.configs.deployed_tasks,
            reasons=reasons or {},
            errors=errors,
            updating=ledger.updating,
            deployed=ledger.deployed_config_id,
            now=now,
            awaiting_offer=awaiting_offer or {},
            finished=self._finished,
            backup_runs=ledger.runs,
            results=ledger.results,
            updated_last=ledger.updated_last,
            led_endpoints=self._gate.leaders.current_roles.endpoint_by_leader,
        )

    def renew_overrides(self, now: float) -> None:
        """Adapt the stored order of the update, and the overrides, to a new target or a new run.

        The *canaries* are the first steps of a phase, which wait until an operator releases them.
        """
        # Leaders move to the end first, so that they are not chosen as canaries.
        self._put_leaders_last(now)
        for spec in self._plan_specs:
            is_deploy = spec is self._deploy_spec
            if needs_new_canaries(self._ledger, spec, is_deploy):
                choose_canaries(self._ledger, spec, is_deploy, self.plan_inputs(now))

    def _put_leaders_last(self, now: float) -> None:
        """Store which instances the update takes last, because they accept the service's writes."""
        ledger = self._ledger
        # A weight for each instance that leads or may lead. A higher weight is updated later.
        weights = self._gate.leaders.current_roles.stop_weights
        can_update_leaders = bool(weights) and ledger.deployed_config_id is not None
        has_stored_order = bool(ledger.update_order.last)  # It may be for a previous target.
        if not can_update_leaders and not has_stored_order:
            return
        updated_last = leaders_last(ledger, self.plan_inputs(now), weights)
        must_delete_order = has_stored_order and not updated_last
        if updated_last != ledger.updated_last or must_delete_order:
            ledger.put_updated_last(updated_last)

    def plans(self, now: float, errors: tuple[str, ...] = ()) -> Mapping[str, Plan]:
        """Return the current plans by name, for a command. Their steps may lack messages.

        `errors` say why a changed svc.yml was refused.
        """
        self.renew_overrides(now)
        inputs = self.plan_inputs(now, errors=errors)
        has_leaving_instance = self._ledger.next_to_decommission() is not None
        return PlansByName(inputs, has_leaving_instance, partial(self._tracked_plan, inputs))

    def _tracked_plan(self, inputs: PlanInputs, plan_name: str) -> Plan:
        """Return a plan from the cached steps, after refreshing the steps of changed instances.

        The instances stay in the queue, so `process_changes` still processes them.
        """
        self.queue.requeue(self._alarms.take_due(inputs.now))
        self.queue.collect_changes()
        self._apply_overrides(inputs)
        changed = [name for _, name in with_ranks(self._ledger, self.queue.unprocessed)]
        self._update_progress(inputs, changed)
        plan = self._progress.full_plan(inputs, plan_name)
        if plan_name != DEPLOY:
            return plan
        # Only an instance that failed before, or that has changed since, can stop the update.
        suspects = sorted(with_ranks(self._ledger, {*self._gate.update_failures, *changed}))
        why_stopped = describe_first_update_failure(inputs, (name for _, name in suspects))
        return replace(plan, errors=inputs.errors, stopped=why_stopped)

    def _apply_overrides(self, inputs: PlanInputs) -> None:
        """Pass the overrides to the cache. Requeue all instances if that invalidates its steps."""
        self._applied_overrides = (inputs.plan_overrides, inputs.updated_last)
        if self._progress.apply_overrides(inputs):
            self.queue.requeue(self._ledger.instance_names())

    def _update_progress(self, inputs: PlanInputs, changed: Sequence[str]) -> None:
        """Derive the steps of these instances again, and enqueue those whose turn this changes."""
        affected = self._progress.update(inputs, changed)
        self.queue.enqueue(affected)
        self._due_stops.mark_changed((*changed, *affected))

    def store_progress(self, errors: tuple[str, ...]) -> bool:
        """Store what the plans have completed. Return True if the deployment has just completed.

        From then on, a change of the definition counts as an update. The deployment does not
        complete while there are `errors`, which say why a changed svc.yml was refused.
        """
        ledger = self._ledger
        for overrides, newly_done in self._progress.take_newly_done():
            ledger.put_plan_overrides(replace(overrides, done=overrides.done | newly_done))
        if (
            ledger.deployed_config_id == ledger.target_id
            or errors
            or not self._progress.is_complete(DEPLOY)
        ):
            return False
        ledger.mark_deployed()
        # Without an update under way, no failure is due to an update.
        self._gate.update_failures.clear()
        return True

    # -- the first stage: process changes ---------------------------------------------------------

    def process_changes(self, serviced_agents: frozenset[str], now: float) -> bool:
        """Process a slice of the changed instances. Return True if a surplus instance was removed.

        This also stops the tasks that svc.yml no longer has. The instances on `serviced_agents`
        count as down, because these agents are in maintenance or Mesos reports nothing about them.
        """
        ledger = self._ledger
        queue = self.queue
        self.renew_overrides(now)
        self._set_serviced_agents(serviced_agents)
        self._wake_instances(now)

        leaving = ledger.next_to_decommission()
        if self._applied_overrides != (ledger.plan_overrides, ledger.updated_last):
            self._apply_overrides(self.plan_inputs(now))
        was_removed = False
        if queue.unprocessed or leaving is not None:
            was_removed = self._process_slice(leaving, now)
        self.is_catching_up = bool(queue.unprocessed)

        if not self.is_catching_up and not queue.has_undecided:
            changed_types = queue.take_changed_types()
            if changed_types:
                # These instances wait for the end of other tasks, which may have come by now.
                # Those tasks are the ones from before a replacement, and writers to the same
                # volumes.
                queue.enqueue(self._start_order.waiting_instances(changed_types))
                queue.enqueue(self._waiters.for_writers)
        return was_removed

    def _set_serviced_agents(self, serviced_agents: frozenset[str]) -> None:
        """Requeue the instances on each agent that has joined or left the set."""
        down = self._gate.down
        if serviced_agents == down.serviced:
            return
        changed_agents = sorted(serviced_agents ^ down.serviced)
        down.serviced = serviced_agents
        for agent_id in changed_agents:
            self.queue.requeue(self._ledger.index.instances_on_agent(agent_id))

    def _wake_instances(self, now: float) -> None:
        """Queue each instance whose record has changed, or whose wait may be over.

        `requeue` sends an instance through both stages. `enqueue` only asks for a new decision.
        """
        gate = self._gate
        queue = self.queue
        was_reconciled = gate.is_reconciled
        gate.is_reconciled = gate.freshness.is_fully_reconciled(now)
        if gate.is_reconciled and not was_reconciled:
            queue.enqueue(self._waiters.for_other_instances)
        # An echo is an answer of the master which proves that all status updates have arrived.
        queue.enqueue(self._waiters.released_by_echo(now))
        queue.requeue(self._alarms.take_due(now))
        queue.requeue(self._headroom.take_changed(now))
        # A disruption check is the service's own test of whether an instance may stop now.
        queue.requeue(gate.disruption_checks.take_due(now))
        queue.collect_changes()

        # Polling waits until older work is done. Otherwise it could use up the budget of each step.
        if self.is_catching_up or queue.needs_another_step:
            return
        self._waiters.poll(self._results, now)
        updated_last = self._ledger.updated_last
        if updated_last and not (self._progress.has_plans and self._progress.is_complete(DEPLOY)):
            queue.enqueue(updated_last)  # A leader may come first if it is no longer ready.

    def _process_slice(self, leaving: Pod | None, now: float) -> bool:
        """Process as many instances as the budget allows. Return True if `leaving` was removed.

        `leaving` is the surplus instance that is removed next, if there is one.
        """
        ledger = self._ledger
        taken = self.queue.take_slice()
        wanted_names = [name for _, name in sorted(with_ranks(ledger, taken))]
        was_removed = self._stop_what_is_unneeded(wanted_names, leaving, now)
        # Those stops may have changed more records, which belong to the same slice.
        names = self.queue.extend_slice(taken)
        if names is not taken:
            wanted_names = [name for _, name in with_ranks(ledger, names)]

        self._inputs = self.plan_inputs(now)
        self.queue.enqueue(names)
        self._update_progress(self._inputs, wanted_names)
        failures_changed = self._update_down_and_failing(names, now)
        has_leaders = bool(self._gate.leaders.current_roles.by_endpoint)
        if has_leaders:
            self._due_stops.refresh(wanted_names)
        if failures_changed:
            self.queue.enqueue(self._waiters.for_other_instances)
        return was_removed

    def _stop_what_is_unneeded(self, names: Iterable[str], leaving: Pod | None, now: float) -> bool:
        """Stop tasks that no plan has, and work on `leaving`. Return True if that is removed."""
        if leaving is None:
            self._stopper.stop_unplanned_tasks(names, now)
            return False
        # The phase is derived first, because the removal deletes the instance's record.
        phase = decommission_phase(self.plan_inputs(now), leaving)
        self._stopper.stop_unplanned_tasks(names, now)
        was_removed = self._stopper.decommission(leaving, now)
        if was_removed:
            self._finished = self._finished.for_target(self._ledger.target_id).with_decommission(
                phase
            )
        return was_removed

    def _update_down_and_failing(self, names: Iterable[str], now: float) -> bool:
        """Record in the gate whether these instances are down, and whether they fail the update.

        Return True if the failures that are due to the update have changed.
        """
        failing = self._gate.update_failures
        failures_changed = False
        for name in names:
            self._gate.down.update(name, now)
            pod = wanted_pod(self._ledger, name)
            failure = why_update_fails(self._inputs, pod) if pod is not None else None
            if failure != failing.get(name):
                failures_changed = True
            if failure is None:
                failing.pop(name, None)
            else:
                failing[name] = failure
        return failures_changed

    # -- the second stage: decide -----------------------------------------------------------------

    def next_actions(self, now: float) -> dict[str, WorkResult]:
        """Decide on a slice of the instances: stop tasks, and update `requirements`.

        Return the result for each instance that was visited, by its name.
        """
        unwanted = self.queue.take_unwanted()
        leaving = self._ledger.next_to_decommission()
        if leaving is None:
            self.requirements.pop(LEAVING_RANK, None)

        decided: list[str] = []
        # The queue also releases the instances that wait in its `stop_line` for their turn to stop.
        may_stop = partial(self._waiters.may_stop, now=now)
        for rank, name in self.queue.take_for_decision(self._gate.down.by_type, may_stop):
            self._renew_decision(rank, name, now)
            decided.append(name)
        for name in unwanted:
            self._results.pop(name, None)
            self._waiters.forget(name)
            self._headroom.stop_waiting(name)
        if leaving is not None:
            # Few events signal when this instance can go on. It is only one, so it is polled.
            self._renew_decision(LEAVING_RANK, leaving.name, now)
            decided.append(leaving.name)

        visited = (*unwanted, *decided)
        self._ledger.kinds.regroup(visited)  # Keep the ledger's groups of similar pods current.
        return {name: self._results.get(name, NO_WORK) for name in visited}

    def _renew_decision(self, rank: Rank, name: str, now: float) -> None:
        """Replace the previous decision on the instance with a new decision."""
        self.queue.stop_line.discard(rank)
        self._waiters.forget(name)
        result = self._decide(rank, name, now)
        if result == NO_WORK:
            self._results.pop(name, None)
        else:
            self._results[name] = result
        if result.requirement is None:
            self.requirements.pop(rank, None)
        else:
            self.requirements[rank] = result.requirement

    def _decide(self, rank: Rank, name: str, now: float) -> WorkResult:
        """Carry out the next action. Return why the instance waits, and any requirement.

        The plans only work on the instance if Holdfast runs it, and if it is not kept stopped for a
        move or for the maintenance of its host.
        """
        pod = self._ledger.pods.get(name)
        # From this time on, an instance that stays down counts as being in a crash loop.
        crash_loop_from = old_definition_deadline(self._ledger, pod) if pod is not None else None
        self._alarms.set(name, next_alarm(pod, now, crash_loop_from))

        # During an adoption, dcos-commons or Marathon may still run the instance.
        why_foreign = why_not_ours(self._ledger, pod)
        if why_foreign:
            return WorkResult(WaitReason(f"it {why_foreign}"))
        if rank != LEAVING_RANK and pod is not None:
            kept_stopped = self._job_runner.keep_stopped(rank, pod, now)
            if kept_stopped is not None:
                return kept_stopped

        # The gate registers the instance again if it still needs more resources on its agent.
        self._headroom.stop_waiting(name)
        shares = self._shares(rank, name, now)
        result = self._job_runner.run_jobs(rank, name, pod, shares, now)
        if crash_loop_from is not None and crash_loop_from <= now:
            return self._explain_old_definition(name, result)
        return result

    def _explain_old_definition(self, name: str, result: WorkResult) -> WorkResult:
        """Add to the reason of a failing instance why it does not get the update, if that is so."""
        if result.reason is None or not self._gate.down.is_not_serving(name):
            return result
        why = self.why_keeps_old_definition(name)
        if why is None:
            return result
        text = f"{KEEPS_OLD_DEFINITION}, because {why}; {result.reason.text}"
        return replace(result, reason=replace(result.reason, text=text))

    def _shares(self, rank: Rank, name: str, now: float) -> list[PlanShare]:
        """Return each plan's steps for the instance, and which of them may be worked on now.

        A failing instance may be updated before its turn (`comes_first`). In two cases only the
        plan `recovery` may work on the instance:

        - Its new volumes are still being filled, after a replacement or during a restore.
        - It is down but does not come first, and the target's image was not checked in its
          registry.
        """
        ledger = self._ledger
        pod = ledger.pods.get(name)
        if rank == LEAVING_RANK:
            return [decommission_share(ledger, self._inputs, pod)] if pod is not None else []
        pod_type, index = type_and_index(name)
        has_backup_turn = name in ledger.turns  # A backup task is due or runs in the instance.
        if not has_backup_turn and not self._progress.has_work(pod_type, index):
            return []

        comes_first = pod is not None and self._failing_first.comes_first(pod, now)
        recovery_only = is_filling_new_volumes(ledger, name)
        if not recovery_only and not comes_first and pod is not None and pod.tasks:
            # After a single failure, the old image is safer than a new one that was not checked.
            recovery_only = self._gate.down.is_not_serving(name) and bool(
                why_image_may_fail(ledger, pod, ledger.target_id)
            )
        shares = self._progress.shares(pod_type, index, comes_first)
        if has_backup_turn and pod is not None and pod.tasks:
            shares += backup_shares(ledger, pod)
        if recovery_only:
            return [(plan, steps if plan.name == RECOVERY else ()) for plan, steps in shares]
        return shares

    # -- questions of other parts of the core -----------------------------------------------------

    @property
    def waits_for_writers(self) -> bool:
        """Whether an instance waits until another task can no longer write to its volumes."""
        return bool(self._waiters.for_writers)

    def is_plan_complete(self, plan_name: str) -> bool:
        """Return whether all steps of the plan are complete. Return False while catching up."""
        return not self.is_catching_up and self._progress.is_complete(plan_name)

    def why_keeps_old_definition(self, name: str) -> str | None:
        """Return why the instance would restart without the pending update, or None."""
        return self._failing_first.why_keeps_old_definition(name)

    def is_update_blocked_by_others(self, name: str) -> bool:
        """Return whether other instances, and not an operator, keep the update from this one."""
        if deploy_overrides(self._inputs).has_pause:
            return False
        return self.why_keeps_old_definition(name) is not None
