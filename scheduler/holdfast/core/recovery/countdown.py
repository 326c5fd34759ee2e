"""Has offers at hand when a failover is due, so that it is launched in the step that decides it."""

from collections.abc import Collection

from holdfast.core.offers.agent_features import Inspections
from holdfast.core.placement.pool import pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.mesos.messages import Offer
from holdfast.service.instance_names import type_of

ASK_SECONDS = 10.0
KEEP_SECONDS = 3.0
"""So long before a failover all agents are asked for offers again, and their offers are kept."""


class Countdown:
    """`needs` are the keys for which offers are wanted. While it `keeps_offers`, none is used."""

    def __init__(self, ledger: Ledger, recovery: RecoveryPolicy, inspections: Inspections) -> None:
        self._ledger, self._recovery, self._inspections = ledger, recovery, inspections
        self.needs: Collection[str] = ()
        self.keeps_offers = False

    def look(self, offers: Collection[Offer], now: float) -> Collection[str]:
        """Have the agents asked what they support. Return those that are to offer again soon."""
        self.needs, self.keeps_offers = (), False
        if not self._ledger.replicated.volumes:
            return ()
        failed = [each for each in self._recovery.verdicts.values() if each.keeps_data]
        left = {each.pod: each.deadline - now for each in failed if each.deadline is not None}
        soon = [name for name, seconds in left.items() if 0 < seconds <= ASK_SECONDS]
        self.needs = [f"the failover of {name}" for name in soon]
        self.keeps_offers = any(left[name] <= KEEP_SECONDS for name in soon)
        lost = [each.pod for each in failed if each.cause is not FailureCause.DOWN]
        types = sorted(set(map(type_of, (*lost, *soon))))
        agents = list(pools(offers).values()) if types else []
        for pod_type in types:
            for pool in agents:
                self._inspections.refusal(self._ledger.service.pod(pod_type), pool, now)
        return [offer.agent_id for offer in offers] if soon else ()
