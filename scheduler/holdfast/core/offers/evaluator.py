"""Evaluates offers against requirements: launches pod instances, cleans up, declines the rest.

`OfferEvaluator.use` has the order in which offers are used. `stages.py` lists the stages of each
pod instance.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import chain
from math import inf

from holdfast.core.instances.half_restored import restore_labels
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.launcher import Launcher
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.answers import NeededAgents, answer_offers
from holdfast.core.offers.attempt import Attempt, Matching
from holdfast.core.offers.bare_volumes import BareVolumes
from holdfast.core.offers.duplicates import Duplicates
from holdfast.core.offers.evaluation import Evaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.held import NOTHING_BESIDE, Beside
from holdfast.core.offers.new_places import NewPlaces
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import Launch, Operations
from holdfast.core.offers.resizing import Resizing
from holdfast.core.offers.stages import run_stages
from holdfast.core.offers.turns import Round, Turns
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.pacing import SLICE
from holdfast.core.placement.difference import Json
from holdfast.core.placement.owner import Owner
from holdfast.core.placement.pool import AgentPool, PoolKey, pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.grow import follow_sizes
from holdfast.mesos.messages import Offer

MOST_WORK = 120
"""The work after which a step ends, because status updates and commands wait for its end.

One unit of work is a launched instance, a task, BYTES_AS_ONE of task data, or TRIES_AS_ONE tries.
A try is an attempt to start an instance, or a check of one agent for an instance.
"""
BYTES_AS_ONE = 25_000
TRIES_AS_ONE = 10

MOST_LAUNCHES = 200
MOST_TRIES = 3_000
"""The limits of a step with few agents. They are higher, because an agent that a step has used
makes its next offer only a second later."""

Others = Callable[[Owner, OfferedAgents, str | None, float], Iterable[tuple[PoolKey, list[Json]]]]
"""Uses what the instances left of the offers, in a region. Yields agents with their operations."""

OperationsByAgent = defaultdict[PoolKey, list[Json]]


class OfferEvaluator:
    """The part of the core that uses offers for one service, and records what it launches."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        inspections: Inspections,
        headroom: Headroom,
    ) -> None:
        self._ledger = ledger
        self._settings = settings
        self._new_id = new_id
        self._inspections = inspections
        self._headroom = headroom
        self._round: Round | None = None
        """The round whose remaining offers the next step uses."""
        self._turns = Turns(ledger)
        self._resizing = Resizing(ledger, headroom)
        self._bare_volumes = BareVolumes()
        self._new_places = NewPlaces(ledger, new_id, inspections)
        self.other_work = 0
        """How many events and instances this step has handled. Each is half a unit of work."""
        self.unexpected = UnexpectedResources(ledger)
        self.duplicates = Duplicates(ledger, self.unexpected)
        self.launcher = Launcher(ledger, settings, new_id)

    def use(
        self,
        offers: Sequence[Offer],
        wanted: Collection[Requirement],
        home_region: str | None,
        now: float,
        closing: Iterable[str] = (),
        others: Others | None = None,
        *,
        beside: Beside = NOTHING_BESIDE,
    ) -> Evaluation:
        """Use the offers for the wanted pod instances, in order, up to the limits of one step.

        `closing` has the ids of agents whose offers are needed again soon.
        """
        result = Evaluation()
        operations: OperationsByAgent = defaultdict(list)

        # 1. Group the offers by agent, and compare them with the records.
        round_ = self._continue_round(offers) or self._begin_round(offers, len(wanted), beside, now)
        if wanted:
            seen = chain(round_.pools.values(), pools(beside.unexplained).values())
            result.unrecorded = self.unexpected.unrecorded(seen)
        self._new_places.spreading.offered(round_.pools.values())
        agents = OfferedAgents(round_.pools, self._ledger.index, round_.most)
        contradicted = self.unexpected.contradicted(round_.pools.values())

        # 2. Take each instance through the stages.
        matching = self.matching(agents, home_region, result, now)
        is_unfinished = self._start_instances(matching, wanted, round_, operations)

        # 3. Let moves use what the instances have left.
        if others is not None and not is_unfinished:
            for key, of_move in others(self._owner(), agents, matching.region, now):
                agents.taken(key)
                operations[key] += of_move

        # 4. Keep unused offers for the instances that have not had their turn.
        answered = self._keep_unused_offers(round_, agents, operations, is_unfinished)
        result.answered = frozenset(id_ for pool in answered.values() for id_ in pool.offer_ids)
        self._inspections.ask_for_versions(answered.values(), now)

        # 5. Clean up reservations and volumes that no instance needs.
        for key, pool in answered.items():
            result.ask += contradicted.get(key, ())
            if cleanup := self.unexpected.clean(pool, result.decisions, now):
                operations[key] += cleanup
            if cleanup := self.duplicates.clean(pool, result.decisions, now):
                operations[key] += cleanup

        # 6. Check the remaining resources for running instances that must grow.
        growing_ids = self._check_headroom(answered, result, now)

        # 7. Accept or decline.
        needed = NeededAgents(is_unfinished, awaited_ids=set(closing), growing_ids=growing_ids)
        if not is_unfinished:
            not_started = {each.name for each in wanted}.difference(result.started)
            needed.add_waiting(self._ledger, not_started)
        result.calls += answer_offers(answered, operations, needed)
        return result

    def matching(
        self, agents: OfferedAgents, home_region: str | None, result: Evaluation, now: float
    ) -> Matching:
        """Return what the stages need in order to use the offers of these agents."""
        return Matching(
            ledger=self._ledger,
            new_id=self._new_id,
            inspections=self._inspections,
            headroom=self._headroom,
            resizing=self._resizing,
            bare_volumes=self._bare_volumes,
            new_places=self._new_places,
            owner=self._owner(),
            agents=agents,
            region=self._ledger.service.region or home_region,
            result=result,
            now=now,
        )

    def _owner(self) -> Owner:
        ledger = self._ledger
        assert ledger.framework.current is not None
        labels = cache(partial(restore_labels, ledger))
        return Owner(
            ledger.service,
            ledger.framework.current,
            self._settings.executor,
            labels,
            guardrails=ledger.guardrails,
        )

    def _begin_round(
        self, offers: Sequence[Offer], wanted_count: int, beside: Beside, now: float
    ) -> Round:
        by_key = pools(offers)
        if beside.made_after:
            for pool in by_key.values():
                pool.made_after = min(beside.made_after.get(id_, inf) for id_ in pool.offer_ids)
        return self._turns.begin(by_key, wanted_count, beside.more, now)

    def _continue_round(self, offers: Sequence[Offer]) -> Round | None:
        """Return the round of the previous step, if any of its offers are still valid."""
        round_ = self._round
        if round_ is None:
            return None
        ids = {offer.id for offer in offers}
        round_.pools = {
            key: pool for key, pool in round_.pools.items() if ids.issuperset(pool.offer_ids)
        }
        return round_ if round_.pools else None

    def _start_instances(
        self,
        matching: Matching,
        wanted: Collection[Requirement],
        round_: Round,
        operations: OperationsByAgent,
    ) -> bool:
        """Start the wanted instances, up to the limits of one step.

        Return whether work is left: an instance has not had its turn, or waits for emptier agents.
        """
        agents, result = matching.agents, matching.result
        most_work = max(MOST_WORK / 4, MOST_WORK - self.other_work / 2)
        most_launches = min(SLICE, MOST_LAUNCHES) if round_.is_large else MOST_LAUNCHES
        for attempts, requirement in enumerate(self._turns.due(round_, wanted)):
            tries = attempts + agents.asked
            if len(result.started) >= most_launches or tries >= MOST_TRIES:
                return True
            if round_.is_large and result.work + tries // TRIES_AS_ONE >= most_work:
                return True
            name = requirement.name
            accepted = self._try_to_start(matching, requirement)
            round_.tried[name] = requirement
            if accepted is not None:
                agents.taken(accepted.pool)
                operations[accepted.pool] += accepted.operations
                result.work += _work_of(accepted.operations)
                continue
            refusals = result.refusals.get(name)
            if refusals is not None and agents.have_said(refusals):
                result.refusals[name] = self._turns.refused(round_, requirement, refusals)
            elif agents.too_full and not round_.for_all:
                self._turns.refused(round_, requirement, {})
        return agents.too_full

    def _try_to_start(self, matching: Matching, wanted: Requirement) -> Operations | None:
        """Run the stages for one instance, and record its launch.

        Return the operations that launch it or resize its volumes. Return None if it waits.
        """
        attempt = Attempt(wanted)
        outcome = run_stages(matching, attempt)
        if not isinstance(outcome, Launch):
            return outcome if isinstance(outcome, Operations) else None
        placement = outcome.placement
        features = self._inspections.features(placement.reservation.agent_id)
        operations, decisions = self.launcher.launch(
            attempt.wanted, placement, outcome.how, matching.now, features
        )
        matching.result.decisions += decisions
        matching.result.started.append(wanted.name)
        if attempt.grows_later:
            follow_sizes(self._ledger, self._ledger.pods[wanted.name])
        return Operations(placement.pool, operations)

    def _keep_unused_offers(
        self,
        round_: Round,
        agents: OfferedAgents,
        operations: OperationsByAgent,
        is_unfinished: bool,
    ) -> dict[PoolKey, AgentPool]:
        """Keep the offers that the next step can use, and return the offers to answer."""
        kept = {}
        if is_unfinished and not agents.too_full:
            kept = {key: pool for key, pool in round_.pools.items() if key not in operations}
        answered = {key: pool for key, pool in round_.pools.items() if key not in kept}
        round_.pools = kept
        round_.most = agents.fullest
        self._round = round_ if kept else None
        return answered

    def _check_headroom(
        self, answered: Mapping[PoolKey, AgentPool], result: Evaluation, now: float
    ) -> set[str]:
        """Record what the offers lack for instances that must grow. Return their agents' ids."""
        agent_ids: set[str] = set()
        if not self._headroom.waiting:
            return agent_ids
        for name, refusal in self._headroom.offered(answered, now).items():
            reservation = self._ledger.pods[name].reservation
            assert reservation is not None
            agent_ids.add(reservation.agent_id)
            if refusal is not None:
                result.refuse(name, reservation.hostname, str(refusal))
        return agent_ids


def _work_of(operations: Iterable[Json]) -> int:
    """Return the work of one instance's operations, in the units of MOST_WORK."""
    infos = [info for each in operations for info in each.get("launch", {}).get("task_infos", ())]
    return 1 + len(infos) + sum(len(info["data"]) for info in infos) // BYTES_AS_ONE
