"""The phases of a move whose volumes are replicated: reserve the target, stop, and switch.

Nothing is copied. The agent of the target attaches the volumes, and fences the source if need be.
"""

from collections.abc import Callable, Container
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.moves import switch as switching
from holdfast.core.moves.obstacles import busy, why_not_copied
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.sessions import Failure
from holdfast.core.moves.stop import stop_for
from holdfast.core.moves.target import unusable
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase, MoveWait
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.supply import why_unusable

FRESH_SECONDS = 15.0
OFFER_SECONDS = 60.0
"""An older offer of the target is no reason to stop the instance. So long one is waited for."""


class Reattach:
    """Takes such a move from RESERVED to SWITCHED."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        new_id: Callable[[], str],
        *,
        gate: Gate,
        stopper: TaskStopper,
        unreachable: UnreachableAgents,
        offers: MoveOffers,
    ) -> None:
        self._ledger, self._out, self._new_id = ledger, out, new_id
        self._gate, self._stopper = gate, stopper
        self._unreachable, self._offers = unreachable, offers

    def advance(
        self, move: Move, pod: Pod, away: Container[str], pause_ends: float, now: float
    ) -> MoveWait | Failure | None:
        """Make the next step. `away` are the ids of the agents that are no place to go."""
        assert move.target is not None
        if why := unusable(self._ledger, pod, move.target, away):
            return Failure(why, of_target=True, final=True)
        if move.phase is MovePhase.RESERVED:
            return self._stop(move, pod, now)
        if not pod.has_live_tasks:
            self._switch(move, now)
        elif now >= pause_ends:
            allowed = f"{move.max_pause:g} s, which is all that --max-pause allows"
            return Failure(f"the server has not stopped within {allowed}", final=True)
        return None

    def _stop(self, move: Move, pod: Pod, now: float) -> MoveWait | Failure | None:
        assert move.target is not None
        offers = self._unreachable.has_offered(move.target.agent_id, now - FRESH_SECONDS)
        if not (move.target.confirmed and offers):
            waited, _ = self._offers.want(move, now)
            if waited < OFFER_SECONDS:
                return MoveWait(f"it waits for an offer of {move.target_host}")
            text = f"agent {move.target_host} does not offer what was reserved there"
            return Failure(text, of_target=True, final=True)
        if why := why_not_copied(self._ledger, pod) or why_unusable(self._ledger.replicas, pod):
            return MoveWait(why, blocked=True)
        if not pod.has_live_tasks:
            self._switch(replace(move, offline=True), now)
            return None
        if why := busy(self._ledger, pod):
            return MoveWait(why)
        return stop_for(move, self._ledger, self._gate, self._stopper, now)

    def _switch(self, move: Move, now: float) -> None:
        switching.switch(self._ledger, replace(move, disposable=False), self._new_id, now)
        self._out.log(f"{move.pod} has moved to {move.target_host}, and attaches its volumes there")
