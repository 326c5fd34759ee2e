"""Collects offers shortly before a failover, so that the launch needs no further wait.

A *failover* starts a failed pod instance on another agent, with its replicated volumes. It happens
at a deadline that is known in advance. Without preparation, the scheduler would ask for offers only
at that deadline, and then ask the offering agents whether they can attach the volumes. The instance
would be down for these round trips, too. With preparation, the launch happens in the same step of
the core as the failover.

The core calls `FailoverCountdown.update` in each step, before it matches offers.
"""

from collections.abc import Collection

from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.placement.pool import group_into_pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.mesos.messages import Offer
from holdfast.service.instance_names import type_of

REQUEST_OFFERS_SECONDS = 10.0
"""This long before a failover, the scheduler asks for new offers of all agents."""

KEEP_OFFERS_SECONDS = 3.0
"""This long before a failover, the scheduler begins to keep the offers that it gets."""


class FailoverCountdown:
    """The preparation for the upcoming failovers of one service."""

    def __init__(
        self, ledger: Ledger, recovery: RecoveryPolicy, inspections: AgentInspections
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._recovery = recovery
        """Has the decisions about failed instances, with their deadlines."""
        self._inspections = inspections
        """Asks agents which features they support, and remembers their answers."""
        self.needs: Collection[str] = ()
        """A description of each upcoming failover. The core sends a REVIVE when one is new."""
        self.keeps_offers = False
        """Whether a failover is so close that the core must neither use nor decline any offer."""

    def update(self, offers: Collection[Offer], now: float) -> Collection[str]:
        """Update the public attributes, and have the offering agents inspected.

        Return the ids of the agents whose offers are needed again soon, so that the core declines
        them only for a short time.
        """
        self.needs = ()
        self.keeps_offers = False
        if not self._ledger.replicated.volumes:
            return ()

        # Only an instance with replicated volumes keeps its data on another agent.
        decisions = [
            decision for decision in self._recovery.decisions.values() if decision.keeps_data
        ]
        seconds_left = {
            decision.pod: decision.deadline - now
            for decision in decisions
            if decision.deadline is not None
        }
        due_soon = [
            instance
            for instance, seconds in seconds_left.items()
            if 0 < seconds <= REQUEST_OFFERS_SECONDS
        ]
        self.needs = [f"the failover of {instance}" for instance in due_soon]
        self.keeps_offers = any(seconds_left[name] <= KEEP_OFFERS_SECONDS for name in due_soon)

        # An instance whose agent is not available (any cause but DOWN) is likely to fail over, even
        # if it has no deadline yet. So the agents are inspected for it, too.
        without_agent = [
            decision.pod for decision in decisions if decision.cause is not FailureCause.DOWN
        ]
        self._inspect_agents(offers, (*without_agent, *due_soon), now)
        return [offer.agent_id for offer in offers] if due_soon else ()

    def _inspect_agents(
        self, offers: Collection[Offer], instances: Collection[str], now: float
    ) -> None:
        """Have each offering agent asked whether it supports what these instances need."""
        if not instances:
            return
        agent_pools = list(group_into_pools(offers).values())  # the offers, grouped by agent
        for pod_type in sorted({type_of(instance) for instance in instances}):
            for pool in agent_pools:
                # Only the side effect matters: an agent with unknown features will be asked.
                self._inspections.check_agent(self._ledger.service.pod(pod_type), pool, now)
