"""Decides what a move does after a failure: try again, try another agent, or end.

A move copies an instance's data from its *source* agent to a *target* reservation. A *session* is
one try to copy, with a sender task and a receiver task. For the last pass, the move stops the
instance. A move stops a running instance only once: a failure during that pause ends the move, and
the instance starts again on its source.

`MoveRunner` calls this module. It only changes the move's record, and marks the session as over.
`MoveCleanup` then kills the session's tasks, and releases a target that is no longer wanted.
"""

from dataclasses import replace

from holdfast.core.moves.sessions import MoveFailure
from holdfast.core.offers.cannot_encrypt import avoid_agent_for_encryption
from holdfast.core.outbox import Outbox
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.causes import CANNOT_ENCRYPT

MAX_FAILURES = 5
"""A move fails when this many sessions with one target have failed."""

RETRY_SECONDS = 2.0
"""The delay after the first failed session. It doubles with each further failure."""

MAX_TARGETS = 3
"""A move tries this many agents, unless the operator has named one."""


class MoveFailureHandler:
    """Records and logs the retries, changes of target, failures and cancellations of moves."""

    def __init__(self, ledger: Ledger, outbox: Outbox) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines of the step."""

    def on_failure(self, move: Move, failure: MoveFailure, now: float) -> None:
        """Schedule another session, look for another target, or end the move as FAILED.

        1. If the move has stopped the instance, it ends, so that the instance can start again.
        2. If the target is to blame for good, try another agent, unless the operator has named the
           host (`move.to`) or too many were tried (`move.avoid` has the earlier ones).
        3. If a retry cannot help, or too many have failed, the move ends.
        4. Otherwise try again with the same target.
        """
        if failure.code == CANNOT_ENCRYPT and move.target is not None:
            # For a while, no instance of this type is placed on that agent.
            avoid_agent_for_encryption(
                self._ledger, move.target.agent_id, type_of(move.pod), failure.text, now
            )
        # `offline` means that the instance was down anyway, so the move has not stopped it.
        has_stopped_instance = move.phase is MovePhase.STOPPED and not move.offline
        targets_tried = len(move.avoid) + 1
        may_change_target = failure.blames_target and not move.to and targets_tried < MAX_TARGETS
        if has_stopped_instance:
            self.fail(move, failure.text, now)
        elif failure.is_permanent and may_change_target:
            avoiding_target = replace(move, avoid=(*move.avoid, move.target_host))
            self.start_over(avoiding_target, failure.text, now)
        elif failure.is_permanent or move.failures + 1 >= MAX_FAILURES:
            self.fail(move, failure.text, now)
        else:
            self._retry(move, failure.text, now)

    def _retry(self, move: Move, why: str, now: float) -> None:
        """End the session. After a delay, a new session continues the copy on the same target."""
        self._outbox.log(f"the copy of {move.pod} is interrupted, and goes on: {why}")
        retrying = replace(
            move.with_phase(MovePhase.COPYING, now).with_session_over(),
            failures=move.failures + 1,
            not_before=now + RETRY_SECONDS * 2**move.failures,
            message=why,
        )
        self._ledger.put_move(retrying)

    def start_over(self, move: Move, why: str, now: float) -> None:
        """Abandon the target, and let the move wait for a new target."""
        self._outbox.log(f"the move of {move.pod} needs another target: {why}")
        waiting = move.with_phase(MovePhase.WAITING, now).with_session_over()
        # `images` are the new Ceph volumes that the move was copying into. They are given up too.
        self._ledger.put_move(replace(waiting, target_host="", failures=0, message=why, images=()))

    def fail(self, move: Move, why: str, now: float) -> None:
        """End the move as FAILED. The instance stays on its source."""
        self._end(move, MovePhase.FAILED, why, now)
        # An instance with replicated (Ceph) volumes only reattaches them, and has no data on a
        # host.
        with_data = (
            "" if move.only_reattaches(self._ledger.pods[move.pod]) else " with all its data"
        )
        stays = f"It stays on {move.source_host}{with_data}"
        self._outbox.log(f"the move of {move.pod} has failed: {why}. {stays}", warning=True)

    def cancel(self, move: Move, why: str, now: float) -> None:
        """End the move as CANCELLED, because another change has made it pointless."""
        self._end(move, MovePhase.CANCELLED, why, now)
        self._outbox.log(f"the move of {move.pod} is cancelled: {why}")

    def _end(self, move: Move, phase: MovePhase, why: str, now: float) -> None:
        self._ledger.put_move(replace(move.with_phase(phase, now).with_session_over(), message=why))


def describe_relocation(pod: Pod | None) -> str:
    """Return the reason to cancel the move of an instance that got other volumes or agents."""
    if pod is not None and pod.data_outlives_agent:
        return "it has failed over, or was replaced or restored meanwhile"
    return "it was replaced or restored meanwhile"
