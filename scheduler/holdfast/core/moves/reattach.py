"""Moves an instance with replicated volumes to another agent, without copying any data.

A replicated volume is an image in Ceph, which any agent can attach. So such a move has three steps:

1. `MoveOffers` reserves resources on the new agent, the *target*. The move's phase is RESERVED.
2. This module stops the instance. The phase is STOPPED.
3. When the tasks have ended, this module *switches*: the instance gets the target reservation.

The instance then starts like after any stop. The target's agent attaches the volumes, and fences
the previous agent if necessary. `MoveRunner` calls this module in each step of the core.
"""

from collections.abc import Callable, Container
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.moves import switch as switching
from holdfast.core.moves.obstacles import why_not_copyable, why_stop_must_wait
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.sessions import MoveFailure
from holdfast.core.moves.stop import stop_for_move
from holdfast.core.moves.target import why_target_unusable
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase, MoveWait
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.supply import why_volumes_unusable

FRESH_OFFER_SECONDS = 15.0
"""The instance is stopped only if the target's agent has made an offer within this time."""

OFFER_SECONDS = 60.0
"""The move gives up its target after waiting this long for such an offer."""


class Reattach:
    """Takes a move that copies nothing from the phase RESERVED to the phase SWITCHED."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        new_id: Callable[[], str],
        *,
        gate: Gate,
        stopper: TaskStopper,
        unreachable: UnreachableAgents,
        offers: MoveOffers,
    ) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines of the step."""
        self._new_id = new_id
        self._gate = gate
        """Decides whether an instance may be stopped on purpose."""
        self._stopper = stopper
        self._unreachable = unreachable
        """Knows when each agent has made its last offer."""
        self._offers = offers

    def advance(
        self,
        move: Move,
        pod: Pod,
        unavailable_agent_ids: Container[str],
        pause_deadline: float,
        now: float,
    ) -> MoveWait | MoveFailure | None:
        """Stop the instance `pod` or switch it to the target, if the move is ready for that.

        Return what the move waits for, or why it has failed. None means that the move has made
        progress, or that the tasks are still stopping. They must have ended by `pause_deadline`.
        """
        assert move.target is not None
        if why := why_target_unusable(self._ledger, pod, move.target, unavailable_agent_ids):
            return MoveFailure(why, blames_target=True, is_permanent=True)
        if move.phase is MovePhase.RESERVED:
            return self._stop_when_ready(move, pod, now)
        if not pod.has_live_tasks:
            self._switch(move, now)
        elif now >= pause_deadline:
            allowed = f"{move.max_pause:g} s, which is all that --max-pause allows"
            return MoveFailure(f"the server has not stopped within {allowed}", is_permanent=True)
        return None

    def _stop_when_ready(self, move: Move, pod: Pod, now: float) -> MoveWait | MoveFailure | None:
        """Stop the instance once offers have shown that the target exists and its agent is up.

        An instance that is down already switches immediately.
        """
        assert move.target is not None
        fresh_since = now - FRESH_OFFER_SECONDS
        has_fresh_offer = self._unreachable.has_offered(move.target.agent_id, fresh_since)
        # The target is `confirmed` once an offer has shown the reservation.
        if not (move.target.confirmed and has_fresh_offer):
            waited_seconds, _ = self._offers.request_offer(move, now)
            if waited_seconds < OFFER_SECONDS:
                return MoveWait(f"it waits for an offer of {move.target_host}")
            text = f"agent {move.target_host} does not offer what was reserved there"
            return MoveFailure(text, blames_target=True, is_permanent=True)
        why = why_not_copyable(self._ledger, pod) or why_volumes_unusable(
            self._ledger.replicas, pod
        )
        if why:
            # `blocked` shows operators that this wait may not end by itself.
            return MoveWait(why, blocked=True)
        if not pod.has_live_tasks:
            # `offline` records that the move did not have to stop the instance.
            self._switch(replace(move, offline=True), now)
            return None
        if why := why_stop_must_wait(self._ledger, pod):
            return MoveWait(why)
        return stop_for_move(move, self._ledger, self._gate, self._stopper, now)

    def _switch(self, move: Move, now: float) -> None:
        # The target belongs to the instance from here on, so no cleanup may release it.
        switching.switch(self._ledger, replace(move, disposable=False), self._new_id, now)
        self._outbox.log(
            f"{move.pod} has moved to {move.target_host}, and attaches its volumes there"
        )
