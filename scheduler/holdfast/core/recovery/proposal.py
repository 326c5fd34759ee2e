"""Proposes the commands that fix what is broken."""

from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.recovery.decision import RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.volumes.proposed import ProposedGrowth

REPLACE_POD = "pod replace"
FAIL_OVER = "pod failover"
CONTINUE_PLAN = "plan continue"
GROW_VOLUME = "volumes grow"


@dataclass(frozen=True, slots=True)
class ProposedCommand:
    """One order, such as `pod replace etcd-0`, and why."""

    order: str
    target: str
    why: str
    growth: ProposedGrowth | None = None

    @property
    def name(self) -> str:
        return self.growth.command if self.growth else f"{self.order} {self.target}"


def proposal(
    verdicts: Iterable[RecoveryDecision],
    orders: PlanOverrides | None,
    growth: Iterable[ProposedGrowth] = (),
) -> tuple[ProposedCommand, ...]:
    """Return the orders that mend what is broken; `orders` are those on the recovery plan.

    An unreachable instance is replaced, or failed over if its volumes are replicated. One that is
    down on a reachable agent is retried there by itself: no order takes away why it fails, unless
    its volume is full. Agents marked gone need no word. A replacement that cannot join is left out.
    """
    actions = []
    if orders is not None and (orders.interrupted or orders.phases):
        actions.append(
            ProposedCommand(CONTINUE_PLAN, RECOVERY, "it is paused, in part or as a whole")
        )
    for verdict in verdicts:
        if verdict.keeps_data and verdict.cause in (FailureCause.UNREACHABLE, FailureCause.DRAINED):
            actions.append(ProposedCommand(FAIL_OVER, verdict.pod, verdict.reason))
        elif verdict.cause is FailureCause.UNREACHABLE and verdict.can_join:
            actions.append(ProposedCommand(REPLACE_POD, verdict.pod, verdict.reason))
    actions += [ProposedCommand(GROW_VOLUME, each.pod, each.why, each) for each in growth]
    return tuple(actions)
