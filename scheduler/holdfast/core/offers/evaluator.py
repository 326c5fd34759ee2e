"""Evaluates offers for one service: launches pod instances, cleans up, and declines the rest.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. A `Requirement` is an
instance that waits to start. The core calls `OfferEvaluator.use_offers` once in each *step* (one
pass over its events) in which it holds offers. That method has the order in which offers are used,
and `stages.py` lists the checks for each instance.

Status updates and commands wait while a step runs, so a step does only a limited amount of work. If
instances remain, the unused offers are kept for the next step. All steps that use one set of offers
form a *round*.

A new instance goes to the agent with the fewest instances. But the best agents are accepted first,
so the kept offers are those of fuller agents. Later steps of a round therefore have an *instance
limit*: if all remaining agents have more instances than that, the instance waits until the accepted
agents offer again.

A *pool* is the combined offers of one agent to one role. The *ledger* holds the service's records.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import chain
from math import inf

from holdfast.core.instances.half_restored import restore_labels
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.launch.launcher import Launcher
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.agent_search import AgentSearch
from holdfast.core.offers.answers import NeededAgents, answer_offers
from holdfast.core.offers.attempt import MatchingState, StartAttempt
from holdfast.core.offers.bare_volumes import BareVolumes
from holdfast.core.offers.contradictions import contradicted_tasks
from holdfast.core.offers.duplicates import DuplicateTracker
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.held_offers import NO_CONTEXT, OfferContext
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import AgentOperations, LaunchOutcome
from holdfast.core.offers.resizing import Resizing
from holdfast.core.offers.returned_agents import record_returned_agent
from holdfast.core.offers.rounds import OfferRound, RoundPlanner
from holdfast.core.offers.stages import run_stages
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.pacing import SLICE
from holdfast.core.placement.difference import Json
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.placement.pool import AgentPool, PoolKey, group_into_pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.grow import update_resize_restart
from holdfast.mesos.messages import Offer

MAX_WORK = 120
"""The units of work after which a step with many agents ends. A launched instance is one unit, and
so is each of its tasks."""

BYTES_PER_UNIT = 25_000
"""The bytes of `TaskInfo.data` that count as one unit of work."""

TRIES_PER_UNIT = 10
"""The tries that count as one unit of work. A try is an attempt to start an instance, or a check of
one agent for an instance."""

MAX_LAUNCHES = 200
"""The most launches in a step with few agents. Such a step is not limited by MAX_WORK. It would
soon have used each agent, and would then wait a second for their next offers."""

MAX_TRIES = 3_000
"""The most tries in any step."""

MoveLauncher = Callable[
    [ReservationOwner, OfferedAgents, str | None, float], Iterable[tuple[PoolKey, list[Json]]]
]
"""A function that uses the remaining offers for moves, which copy an instance's data to another
agent. It also gets the service's region and the time. It yields pools with their operations."""

OperationsByAgent = defaultdict[PoolKey, list[Json]]
"""The operations for the ACCEPT of each pool."""


class OfferEvaluator:
    """The part of the core that uses offers for one service, and records what it launches."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        inspections: AgentInspections,
        headroom: Headroom,
    ) -> None:
        self._ledger = ledger
        self._settings = settings
        """The settings of all launches, such as the resources of the executor."""
        self._new_id = new_id
        """Returns a new unique id."""
        self._inspections = inspections
        """Knows which features each agent supports."""
        self._headroom = headroom
        """Tracks the running instances that wait for more resources on their agent."""
        self._round: OfferRound | None = None
        """The round whose remaining offers the next step uses."""
        self._round_planner = RoundPlanner(ledger)
        """Chooses the instances that a round tries."""
        self._resizing = Resizing(ledger, headroom)
        """Grows and shrinks volumes."""
        self._bare_volumes = BareVolumes()
        """Detects reservations of which only the volumes still exist."""
        self._agent_search = AgentSearch(ledger, new_id, inspections)
        """Chooses the agent for a new reservation."""
        self.other_work = 0
        """How many events and instances the step has already handled. The core sets this."""
        self.unexpected = UnexpectedResources(ledger)
        """Cleans up the reservations and volumes that no instance uses."""
        self.duplicates = DuplicateTracker(ledger, self.unexpected)
        """Tracks the copies of the service's reservations that cloned machines offer."""
        self.launcher = Launcher(ledger, settings, new_id)
        """Records a launch in the ledger, and builds its operations."""

    def use_offers(
        self,
        offers: Sequence[Offer],
        wanted: Collection[Requirement],
        home_region: str | None,
        now: float,
        awaited_agent_ids: Iterable[str] = (),
        launch_moves: MoveLauncher | None = None,
        *,
        context: OfferContext = NO_CONTEXT,
    ) -> OfferEvaluation:
        """Use the offers for the wanted pod instances, in order, up to the limits of one step.

        `home_region` is the master's region. The agents in `awaited_agent_ids` get a short filter,
        because their offers are needed again soon. `context` describes the offers that the core
        holds back for later steps.
        """
        result = OfferEvaluation()
        operations: OperationsByAgent = defaultdict(list)

        # 1. Group the offers by agent, and compare them with the records.
        round_ = self._continue_round(offers) or self._begin_round(
            offers, len(wanted), context, now
        )
        if wanted:
            # An offered volume that the records lack may have an instance's newest data. That
            # instance must not start, even if the volume is in an offer that is held back.
            other_pools = group_into_pools(context.with_unrecorded_volume)
            all_pools = chain(round_.pools.values(), other_pools.values())
            result.unrecorded = self.unexpected.find_unrecorded_volumes(all_pools)
        self._agent_search.on_offers(round_.pools.values(), now)
        agents = OfferedAgents(round_.pools, self._ledger.index, round_.instance_limit)
        # A task that is recorded as running must have ended if its volumes are offered.
        tasks_to_reconcile = contradicted_tasks(self._ledger, round_.pools.values())

        # 2. Try to start each instance, with the checks of `stages.py`.
        matching = self.matching_state(agents, home_region, result, now)
        is_unfinished = self._start_instances(matching, wanted, round_, operations)

        # 3. Let moves use the resources that the instances have not taken.
        if launch_moves is not None and not is_unfinished:
            for key, move_operations in launch_moves(self._owner(), agents, matching.region, now):
                agents.on_resources_taken(key)
                operations[key] += move_operations

        # 4. Keep unused offers for the instances that were not tried yet.
        answered = self._keep_unused_offers(round_, agents, operations, is_unfinished)
        result.answered_ids = frozenset(id_ for pool in answered.values() for id_ in pool.offer_ids)
        self._inspections.ask_for_versions(answered.values(), now)

        # 5. Clean up reservations and volumes that no instance needs.
        for key, pool in answered.items():
            result.tasks_to_reconcile += tasks_to_reconcile.get(key, ())
            if cleanup := self.unexpected.cleanup_operations(pool, result.log_lines, now):
                operations[key] += cleanup
            if cleanup := self.duplicates.cleanup_operations(pool, result.log_lines, now):
                operations[key] += cleanup

        # 6. An update may give a running instance more resources. It is stopped for that only
        # if its agent has them free, so check the remaining resources.
        growing_ids = self._check_headroom(answered, result, now)

        # 7. Accept or decline. The needed agents get a short filter, so that they offer again soon.
        needed = NeededAgents(
            is_unfinished, awaited_ids=set(awaited_agent_ids), growing_ids=growing_ids
        )
        if not is_unfinished:
            not_started = {requirement.name for requirement in wanted}.difference(result.started)
            needed.add_waiting(self._ledger, not_started)
        result.calls += answer_offers(answered, operations, needed)
        return result

    def matching_state(
        self, agents: OfferedAgents, home_region: str | None, result: OfferEvaluation, now: float
    ) -> MatchingState:
        """Return the state that the stages need in order to use the offers of these agents."""
        return MatchingState(
            ledger=self._ledger,
            new_id=self._new_id,
            inspections=self._inspections,
            headroom=self._headroom,
            resizing=self._resizing,
            bare_volumes=self._bare_volumes,
            agent_search=self._agent_search,
            owner=self._owner(),
            agents=agents,
            region=self._ledger.service.region or home_region,
            result=result,
            now=now,
        )

    def _owner(self) -> ReservationOwner:
        """Return the roles, the labels and the site policy for new reservations."""
        ledger = self._ledger
        assert ledger.framework.current is not None
        # The new disks of an instance that is restored from a backup get a label that names the
        # backup. The cache computes it only once, however many agents the instance tries.
        disk_labels = cache(partial(restore_labels, ledger))
        return ReservationOwner(
            ledger.service,
            ledger.framework.current,
            self._settings.executor,
            disk_labels,
            guardrails=ledger.guardrails,
        )

    def _begin_round(
        self, offers: Sequence[Offer], wanted_count: int, context: OfferContext, now: float
    ) -> OfferRound:
        """Combine the offers into pools, each with the arrival time of its oldest offer."""
        by_key = group_into_pools(offers)
        if context.made_after:
            for pool in by_key.values():
                pool.made_after = min(context.made_after.get(id_, inf) for id_ in pool.offer_ids)
        return self._round_planner.begin(by_key, wanted_count, context.has_waiting, now)

    def _continue_round(self, offers: Sequence[Offer]) -> OfferRound | None:
        """Return the round of the previous step, if any of its offers are still valid."""
        round_ = self._round
        if round_ is None:
            return None
        valid_ids = {offer.id for offer in offers}
        round_.pools = {
            key: pool for key, pool in round_.pools.items() if valid_ids.issuperset(pool.offer_ids)
        }
        return round_ if round_.pools else None

    def _start_instances(
        self,
        matching: MatchingState,
        wanted: Collection[Requirement],
        round_: OfferRound,
        operations: OperationsByAgent,
    ) -> bool:
        """Start the wanted instances, up to the limits of one step.

        Return whether work remains: an instance was not tried yet, or the instance limit makes it
        wait. With many agents (`is_large`) the step is kept short, and ends after MAX_WORK.
        """
        agents, result = matching.agents, matching.result
        # Each event or instance that the step has already handled is half a unit of work. A quarter
        # of the budget always remains for launches.
        work_budget = max(MAX_WORK / 4, MAX_WORK - self.other_work / 2)
        # SLICE is the usual number of instances that any part of the core handles in one step.
        max_launches = min(SLICE, MAX_LAUNCHES) if round_.is_large else MAX_LAUNCHES
        requirements = self._round_planner.instances_to_try(round_, wanted)
        for attempt_count, requirement in enumerate(requirements):
            tries = attempt_count + agents.try_count
            if len(result.started) >= max_launches or tries >= MAX_TRIES:
                return True
            if round_.is_large and result.work + tries // TRIES_PER_UNIT >= work_budget:
                return True
            name = requirement.name
            accepted = self._try_to_start(matching, requirement)
            round_.tried[name] = requirement
            if accepted is not None:
                agents.on_resources_taken(accepted.pool_key)
                operations[accepted.pool_key] += accepted.operations
                result.work += _work_of(accepted.operations)
                continue
            # The instance did not start. If the cause holds for all new instances of its pod,
            # report it, so that the planner can skip them. That is so if they share these refusals,
            # or if the instance limit was hit. A full round skips no instance.
            planner = self._round_planner
            refusals = result.refusals.get(name)
            if refusals is not None and agents.are_shared_refusals(refusals):
                result.refusals[name] = planner.record_refusals(round_, requirement, refusals)
            elif agents.hit_instance_limit and not round_.is_full:
                planner.record_refusals(round_, requirement, {})
        return agents.hit_instance_limit

    def _try_to_start(self, matching: MatchingState, wanted: Requirement) -> AgentOperations | None:
        """Run the stages for one instance, and record its launch.

        Return the operations that launch it or resize its volumes. Return None if it waits.
        """
        attempt = StartAttempt(wanted)
        outcome = run_stages(matching, attempt)
        if isinstance(outcome, AgentOperations):
            return outcome
        if not isinstance(outcome, LaunchOutcome):
            record_returned_agent(matching, wanted.name)
            return None
        placement = outcome.placement
        features = self._inspections.features_of(placement.reservation.agent_id)
        operations, log_lines = self.launcher.launch(
            attempt.wanted, placement, outcome.how, matching.now, features
        )
        matching.result.log_lines += log_lines
        matching.result.started.append(wanted.name)
        if attempt.grows_later:
            # The agent had no space for a size that an operator has set, so the instance starts
            # with a smaller volume. Store a pending restart, in which the volume grows.
            update_resize_restart(self._ledger, self._ledger.pods[wanted.name])
        return AgentOperations(placement.pool_key, operations)

    def _keep_unused_offers(
        self,
        round_: OfferRound,
        agents: OfferedAgents,
        operations: OperationsByAgent,
        is_unfinished: bool,
    ) -> dict[PoolKey, AgentPool]:
        """Keep the offers that the next step can use, and return the offers to answer.

        If the instance limit was hit, no offer is kept. All agents then offer again at the same
        time, and the next round can choose among all of them.
        """
        kept = {}
        if is_unfinished and not agents.hit_instance_limit:
            kept = {key: pool for key, pool in round_.pools.items() if key not in operations}
        answered = {key: pool for key, pool in round_.pools.items() if key not in kept}
        round_.pools = kept
        round_.instance_limit = agents.next_instance_limit
        self._round = round_ if kept else None
        return answered

    def _check_headroom(
        self, answered: Mapping[PoolKey, AgentPool], result: OfferEvaluation, now: float
    ) -> set[str]:
        """Check the offers for the running instances that must grow. Return their agents' ids."""
        agent_ids: set[str] = set()
        if not self._headroom.waiting:
            return agent_ids
        for name, refusal in self._headroom.check_offers(answered, now).items():
            reservation = self._ledger.pods[name].reservation
            assert reservation is not None
            agent_ids.add(reservation.agent_id)
            if refusal is not None:
                result.refuse(name, reservation.hostname, str(refusal))
        return agent_ids


def _work_of(operations: Iterable[Json]) -> int:
    """Return the work of one instance's operations, in the units of MAX_WORK."""
    task_count = 0
    data_bytes = 0
    for operation in operations:
        for task_info in operation.get("launch", {}).get("task_infos", ()):
            task_count += 1
            data_bytes += len(task_info["data"])
    return 1 + task_count + data_bytes // BYTES_PER_UNIT
