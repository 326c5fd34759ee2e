"""Takes each move of an instance through its phases.

A move takes an instance from its *source* reservation to a *target* reservation, with its data:

| phase | what happens |
| --- | --- |
| WAITING | `MoveOffers` looks for an agent, and reserves the target |
| COPYING | a sender task copies the volumes to a receiver task while the instance runs |
| STOPPED | the instance is down for the last pass. This *pause* is limited by `--max-pause` |
| SWITCHED | equal checksums have *proven* the copy. The instance gets the target, and starts |

One try with a sender and a receiver is a *session*. Before the switch, a failure leaves the
instance on its source with all its data. Two kinds of moves involve replicated (Ceph) volumes:
`Reattach` takes them to another agent without a copy, and a *conversion* copies from or into such
volumes.

The core calls `MoveRunner.step` in each of its steps. `pod` is the record of the moving instance,
and `subscribed_at` is the time of the present subscription. A method that returns `MoveWait | None`
returns what the move waits for, or None if there is no wait to show to the operator.

`move.wants_target` says that the move has a target and still intends to switch to it. `move.to` is
the host that the operator has named, or "". A wait is `blocked` if it may need an operator.
"""

from collections.abc import Callable, Container, Mapping
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.activity import why_cancelled
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES, Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.encryption import has_unwanted_plain_volume
from holdfast.core.instances.replace import describe_kept_volumes, describe_volumes_left_by_move
from holdfast.core.moves import conversion
from holdfast.core.moves import switch as switching
from holdfast.core.moves.cleanup import MoveCleanup
from holdfast.core.moves.failures import MoveFailureHandler, describe_relocation
from holdfast.core.moves.obstacles import (
    describe_unreachable_source,
    why_key_unavailable,
    why_not_copyable,
    why_source_disk_full,
    why_source_unreadable,
    why_stop_must_wait,
)
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.reattach import Reattach
from holdfast.core.moves.sessions import MoveFailure, move_without_future_times, session_failure
from holdfast.core.moves.stop import stop_for_move
from holdfast.core.moves.target import has_outgrown_target, why_target_unusable
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.actions import StopTasks
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.causes import MOVING
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.move_doubt import why_move_blocks_start
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH, Move, MovePhase, MoveWait
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.progress import ProgressReports
from holdfast.core.tasks.tracker import TaskTracker
from holdfast.core.volumes.in_the_way import how_to_make_room
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast_executor.contract import transfer

PLACE_SECONDS = 30.0
"""How long a move waits for an agent that fits."""

OFFER_SECONDS = 300.0
"""How long a move waits for an offer of its source or its target."""

FRESH_REPORT_SECONDS = 15.0
"""The instance is stopped only if the sender's last progress report is at most this old."""

TOO_LONG_SECONDS = 30.0
"""How long the expected pause may exceed `--max-pause` before the move fails. The load may drop."""

SETTLE_SECONDS = 10.0
"""A pause does not time out this soon after a subscription: the proof may be on its way."""

TARGET_SECONDS = 30.0
"""After a subscription, a proven move waits this long for an offer of the target's agent."""

MAX_LISTED_REFUSALS = 5
"""How many agents the message of a failed move lists, with the reason why each does not fit."""


class MoveRunner:
    """Drives the moves of one service. It does all their work that needs no offer."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        new_id: Callable[[], str],
        *,
        gate: Gate,
        stopper: TaskStopper,
        tasks: TaskTracker,
        reports: ProgressReports,
        unreachable: UnreachableAgents,
        offers: MoveOffers,
        request_all_offers: Callable[[float], None],
    ) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines of the step."""
        self._new_id = new_id
        self._gate = gate
        """Decides whether an instance may be stopped on purpose."""
        self._stopper = stopper
        self._reports = reports
        """Has the latest progress report of each sender and receiver."""
        self._unreachable = unreachable
        self._offers = offers
        self._request_all_offers = request_all_offers
        """Asks for the offers of all agents, with which unused reservations are released."""
        self._too_long_since: dict[str, float] = {}
        """Since when the expected pause has exceeded `--max-pause`, by session id."""
        self.waits: dict[str, MoveWait] = {}
        """What each move waits for after the last step, by instance name."""
        self._failures = MoveFailureHandler(ledger, outbox)
        self._reattach = Reattach(
            ledger,
            outbox,
            new_id,
            gate=gate,
            stopper=stopper,
            unreachable=unreachable,
            offers=offers,
        )
        self._cleanup = MoveCleanup(
            ledger,
            outbox,
            new_id,
            gate=gate,
            tasks=tasks,
            reports=reports,
            failures=self._failures,
            request_all_offers=request_all_offers,
            on_session_removed=lambda session_id: self._too_long_since.pop(session_id, None),
        )

    def step(self, subscribed_at: float | None, now: float) -> None:
        """Advance each move, the oldest first. `subscribed_at` is None without a subscription."""
        ledger = self._ledger
        previous_waits = self.waits
        self.waits = {}
        self._offers.begin_step(subscribed_at)
        if not ledger.moves:
            return
        # Only one instance of a pod type moves at a time. These types have such a move already.
        moving_types = {type_of(move.pod) for move in ledger.moves.values() if move.wants_target}
        # `ordered` is when the move was requested.
        for name in sorted(ledger.moves, key=lambda name: (ledger.moves[name].ordered, name)):
            move = move_without_future_times(ledger.moves[name], now)
            if move is not ledger.moves[name]:
                ledger.put_move(move)
            if move.phase in PHASES_BEFORE_SWITCH:
                if why := self._why_obsolete(move):
                    self._failures.cancel(move, why, now)
                elif subscribed_at is not None:
                    wait = self._advance(move, moving_types, subscribed_at, now)
                    if wait is not None:
                        self.waits[name] = _with_start_time(wait, previous_waits.get(name), now)
            self._cleanup.clean_up(name, now)

    def _why_obsolete(self, move: Move) -> str | None:
        """Return which other change has made the move pointless, or None if none has."""
        ledger = self._ledger
        pod = ledger.pods.get(move.pod)
        if ledger.uninstalling is not None:
            return "the service is being uninstalled"
        # Some operations on the instance cancel its move. A restore or a replacement
        # (NEW_DATA_ACTIVITIES) does not, because the move may just be waiting for its end. If such
        # an operation takes the move's source away, the next check cancels the move.
        if why := why_cancelled(ledger, Activity.MOVE, move.pod, ignored=NEW_DATA_ACTIVITIES):
            return why
        if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
            return describe_relocation(pod)
        return conversion.why_obsolete(ledger, move, pod)

    def _advance(
        self, move: Move, moving_types: set[str], subscribed_at: float, now: float
    ) -> MoveWait | None:
        """Take the next action of a move that has not switched."""
        pod = self._ledger.pods[move.pod]
        # A proven copy no longer needs its source. So this comes before the check of the source.
        if move.wants_target and switching.is_proven(move, pod):
            return self._switch_if_target_usable(move, pod, subscribed_at, now)
        why_failed = self._why_source_lost(pod) or conversion.why_images_lost(self._ledger, move)
        if why_failed:
            self._failures.fail(move, why_failed, now)
            return None
        if move.phase is MovePhase.WAITING:
            return self._wait_for_target(move, pod, moving_types, now)
        if move.only_reattaches(pod):
            return self._advance_without_copy(move, pod, subscribed_at, now)
        return self._advance_with_copy(move, pod, subscribed_at, now)

    def _advance_with_copy(
        self, move: Move, pod: Pod, subscribed_at: float, now: float
    ) -> MoveWait | None:
        """Check the target and the session of a move in COPYING or STOPPED, and then continue.

        1. The target's agent is lost or no longer allowed: try another agent, or fail.
        2. The target's volumes are too small, or lack a wanted encryption: reserve a new target.
        3. No session runs: wait for the next one.
        4. The session has failed: retry, or fail.
        5. The session runs: follow the last pass, or the copy before it.
        """
        assert move.target is not None
        assert pod.reservation is not None
        failures = self._failures
        if why := why_target_unusable(self._ledger, pod, move.target, self._unavailable_agents()):
            failures.on_failure(move, MoveFailure(why, blames_target=True, is_permanent=True), now)
        elif has_outgrown_target(pod.reservation, move.target, is_conversion=bool(move.storage)):
            failures.start_over(move, "its volumes have grown, so the copy begins anew", now)
        elif has_unwanted_plain_volume(self._ledger.service.pod(pod.type), move.target):
            why = "svc.yml now asks for encryption, so the copy begins anew"
            failures.start_over(move, why, now)
        elif move.session is None or move.session.over:
            return self._wait_for_session(move, now)
        elif failure := session_failure(move, subscribed_at, now):
            failures.on_failure(move, failure, now)
        elif move.phase is MovePhase.STOPPED:
            self._keep_stopped(move, pod, subscribed_at, now)
        else:
            return self._copy(move, pod, now)
        return None

    def _advance_without_copy(
        self, move: Move, pod: Pod, subscribed_at: float, now: float
    ) -> MoveWait | None:
        """Advance a move that only attaches its replicated volumes on another agent."""
        deadline = _pause_deadline(move, subscribed_at)
        result = self._reattach.advance(move, pod, self._unavailable_agents(), deadline, now)
        if isinstance(result, MoveFailure):
            self._failures.on_failure(move, result, now)
            return None
        if self._ledger.moves[move.pod].phase is MovePhase.SWITCHED:
            self._request_all_offers(now)
        return result

    def _why_source_lost(self, pod: Pod) -> str | None:
        """Return why the instance's data cannot be read on its source, or None if it can."""
        assert pod.reservation is not None
        if pod.reservation.agent_id in self._lost_agents():
            return describe_unreachable_source(pod)
        return why_source_unreadable(pod)

    def _lost_agents(self) -> set[str]:
        """Return the ids of unreachable agents, except those that a new master still waits for."""
        return set(self._unreachable.unreachable_since) - self._unreachable.silent_ids

    def _unavailable_agents(self) -> Container[str]:
        """Return the ids of the agents that are lost, deactivated or down for maintenance."""
        return {*self._lost_agents(), *self._gate.deactivated_agents, *self._gate.down.serviced}

    # -- WAITING --------------------------------------------------------------------------------

    def _wait_for_target(
        self, move: Move, pod: Pod, moving_types: set[str], now: float
    ) -> MoveWait | None:
        """Request offers for a target, as soon as nothing else holds up the move.

        Instances of one pod type move one at a time, because each move changes where the others
        fit. `moving_types` has the types that are taken, and this method adds to it.
        """
        ledger = self._ledger
        # If ZooKeeper was restored from an old copy, an earlier move may have switched without the
        # records knowing. Its target then has the newest data, and must not be given up.
        if why := why_move_blocks_start(ledger, move.pod):
            return MoveWait(why, blocked=True)
        # `MoveCleanup` must first remove what an earlier try or move has left over.
        if move.target is not None or move.session is not None:
            cleanup = (
                "target is being released"
                if move.only_reattaches(pod)
                else "half copy is being removed"
            )
            return MoveWait(f"the last {cleanup}")
        why_blocked = (
            why_not_copyable(ledger, pod)
            or why_source_disk_full(ledger.observed.volume_use, pod)
            or why_key_unavailable(ledger, pod)
        )
        if why_blocked:
            return MoveWait(why_blocked, blocked=True)
        if pod.type in moving_types:
            return MoveWait(f"another instance of {pod.type} moves first")
        # A conversion to replicated volumes first needs its new images in Ceph.
        if why_not_ready := conversion.prepare_images(ledger, move, pod, self._new_id, now):
            return MoveWait(why_not_ready, blocked=conversion.is_wait_blocked(ledger, move))
        waited_seconds, refusals = self._offers.request_offer(move, now)
        if waited_seconds < PLACE_SECONDS:
            moving_types.add(pod.type)
            return MoveWait("it waits for an agent that fits", refusals)
        return self._on_no_agent_fits(move, refusals, now)

    def _on_no_agent_fits(
        self, move: Move, refusals: Mapping[str, str], now: float
    ) -> MoveWait | None:
        """Fail a move that has found no target in time. `refusals` has the reasons by hostname.

        A move that empties a host keeps waiting, because a new machine may be on its way. The other
        instances of its type do not wait for that move.
        """
        ledger = self._ledger
        if not move.to:
            text = "no other agent fits"
        elif move.to in refusals:
            text = f"{move.to} does not fit"
        else:
            text = f"no agent with the name {move.to} has made an offer"
        # Volumes that instances have left earlier may take up the space.
        advice = how_to_make_room(
            ledger.retired.values(), ledger.destroy_intents, refusals, may_return=False
        )
        if move.evacuates:
            return MoveWait(f"{text}: {advice}" if advice else text, refusals, blocked=True)
        reasons = [f"{host}: {why}" for host, why in list(refusals.items())[:MAX_LISTED_REFUSALS]]
        if reasons:
            text = f"{text} ({'; '.join(reasons)})"
        if advice:
            text = f"{text}: {advice}"
        if move.message:  # the reason why the previous target was abandoned
            text = f"{move.message}. {text}"
        self._failures.fail(move, text, now)
        return None

    # -- COPYING --------------------------------------------------------------------------------

    def _wait_for_session(self, move: Move, now: float) -> MoveWait | None:
        """Request an offer for a new receiver, once the last session and the delay have ended."""
        if move.session is not None or now < move.not_before:
            return MoveWait("the copy is interrupted, and goes on in a moment")
        waited_seconds, refusals = self._offers.request_offer(move, now)
        if waited_seconds < OFFER_SECONDS:
            return MoveWait(f"it waits for an offer of {move.target_host}", refusals)
        why = refusals.get(move.target_host, "it makes no offer")
        text = f"the copy cannot go on at {move.target_host}: {why}"
        failure = MoveFailure(text, blames_target=True, is_permanent=True)
        self._failures.on_failure(move, failure, now)
        return None

    def _copy(self, move: Move, pod: Pod, now: float) -> MoveWait | None:
        """Follow a running session, and stop the instance once the pause will be short enough.

        The sender copies in repeated passes, each with the changes since the previous pass. It
        reports the stage READY when further passes would not shorten the last pass, and estimates
        its length.
        """
        ledger = self._ledger
        session = move.session
        assert session is not None
        sender = session.sender
        if sender is None:
            return self._wait_for_sender(move, pod, now)
        instance_has_ended = not pod.has_live_tasks or session.executor != pod.executor_id
        if instance_has_ended or sender.state is TaskState.FINISHED:
            # The sender keeps the old executor alive. That executor holds the volumes, so the
            # instance cannot restart until the session ends.
            ledger.put_move(move.with_session_over())
            return MoveWait("the instance restarts, and the copy goes on after that")
        report = self._reports.latest.get(sender.id)
        if report is None or report.progress.stage != transfer.READY:
            return None
        last_pass_seconds = report.progress.pause  # the sender's estimate
        if last_pass_seconds is None:
            return None
        if now - report.at > FRESH_REPORT_SECONDS:
            return MoveWait(f"agent {move.source_host} does not report how far the copy is")
        # The instance also stops serving during its `shutdown-delay`, before it is killed.
        expected_pause = last_pass_seconds + ledger.shutdown_delay(pod.type)
        if expected_pause > move.max_pause:
            return self._on_pause_too_long(move, expected_pause, now)
        self._too_long_since.pop(session.id, None)
        # The pause is short enough. Stop only if nothing would hold up the last pass or the
        # restart.
        why_not_now = (
            why_not_copyable(ledger, pod)
            or why_stop_must_wait(ledger, pod)
            or why_key_unavailable(ledger, pod, move)
            or conversion.why_not_attachable(ledger, move, pod)
        )
        if why_not_now:
            return MoveWait(why_not_now)
        return stop_for_move(move, ledger, self._gate, self._stopper, now)

    def _wait_for_sender(self, move: Move, pod: Pod, now: float) -> MoveWait | None:
        """Request an offer for the sender once the receiver runs. Fail if none fits in time."""
        assert move.session is not None
        if move.session.receiver.state is not TaskState.RUNNING:
            return MoveWait(f"the receiver starts on {move.target_host}")
        waited_seconds, refusals = self._offers.request_offer(move, now)
        why = (
            why_not_copyable(self._ledger, pod)
            or why_source_disk_full(self._ledger.observed.volume_use, pod)
            or refusals.get(move.source_host)
        )
        if waited_seconds < OFFER_SECONDS:
            return MoveWait(why or f"it waits for an offer of {move.source_host}")
        text = f"the copy cannot start on {move.source_host}: {why or 'the agent makes no offer'}"
        self._failures.fail(move, text, now)
        return None

    def _on_pause_too_long(self, move: Move, pause_seconds: float, now: float) -> MoveWait | None:
        """Wait a while for a shorter estimate of the pause, and then fail the move."""
        assert move.session is not None
        raise_limit = " raise --bandwidth," if move.limit else ""
        text = (
            f"the pause would be about {pause_seconds:.0f} s, and --max-pause allows"
            f" {move.max_pause:g} s. Allow more,{raise_limit} or move it when fewer files change"
        )
        too_long_since = self._too_long_since.setdefault(move.session.id, now)
        if now - too_long_since < TOO_LONG_SECONDS:
            return MoveWait(text)
        self._failures.fail(move, text, now)
        return None

    # -- STOPPED --------------------------------------------------------------------------------

    def _keep_stopped(self, move: Move, pod: Pod, subscribed_at: float, now: float) -> None:
        """Keep the instance down until the proof arrives, but not beyond `--max-pause`.

        After that time the move fails, and the instance starts on its source. But if the instance
        was down anyway (`move.offline`), the move has caused no pause, and does not fail. It only
        interrupts the copy, so that the instance can try to start. It does not even do that if the
        instance is not expected to run, or if its host is in maintenance.
        """
        assert pod.reservation is not None
        self._stopper.stop(pod, StopTasks(tuple(task.name for task in pod.tasks), MOVING))
        if now < _pause_deadline(move, subscribed_at):
            return
        if not move.offline:
            text = (
                f"the pause has lasted {move.max_pause:g} s, which is all that --max-pause allows"
            )
            if pod.has_live_tasks:
                text += ". The server had not stopped by then"
            self._failures.fail(move, text, now)
            return
        is_host_in_maintenance = pod.reservation.hostname in self._ledger.cordons
        if is_down(self._ledger, pod) and not is_host_in_maintenance:
            self._outbox.log(f"{move.pod} may try to start; its move goes on after that")
            self._ledger.put_move(move.with_phase(MovePhase.COPYING, now).with_session_over())

    def _switch_if_target_usable(
        self, move: Move, pod: Pod, subscribed_at: float, now: float
    ) -> MoveWait | None:
        """Check the target of a proven copy for the last time. Then switch, wait or fail.

        1. If a conversion cannot attach its volumes at present, wait until the pause times out.
        2. Fail if the copy is of no use any more, or if the target's agent is lost or not allowed.
        3. After a new subscription, wait for a sign that the target's agent still exists.
        4. Switch.
        """
        assert move.target is not None
        assert pod.reservation is not None
        ledger = self._ledger
        deadline = _pause_deadline(move, subscribed_at)
        if has_outgrown_target(pod.reservation, move.target, is_conversion=bool(move.storage)):
            why_copy_useless: str | None = "its volumes have changed"
        else:
            why_copy_useless = conversion.why_images_lost(ledger, move)
        why_not_attachable = conversion.why_not_attachable(ledger, move, pod)
        if why_not_attachable and not why_copy_useless and now < deadline:
            return MoveWait(why_not_attachable)
        why_failed = (
            why_copy_useless
            or why_not_attachable
            or why_target_unusable(ledger, pod, move.target, self._unavailable_agents())
        )
        if why_failed:
            self._failures.fail(move, why_failed, now)
            return None
        # The proof may be older than the subscription. The target's agent may have been lost in
        # between, and Mesos does not repeat that message. An offer shows that the agent exists.
        proof_may_be_old = move.since <= subscribed_at
        agent_id = move.target.agent_id
        if proof_may_be_old and not self._unreachable.has_offered(agent_id, subscribed_at):
            if now < min(subscribed_at + TARGET_SECONDS, deadline):
                return MoveWait(f"it waits for an offer of {move.target_host}")
            text = f"agent {move.target_host} makes no offer, and may be lost"
            self._failures.fail(move, text, now)
            return None
        self._switch(move, now)
        return None

    def _switch(self, move: Move, now: float) -> None:
        """Give the instance its target, and log which volumes of the source are kept."""
        source = switching.switch(self._ledger, move, self._new_id, now)
        text = f"{move.pod} has moved to {move.target_host}: the copy is proven equal"
        old_pod = source.former_record
        kept = describe_kept_volumes(
            self._ledger, old_pod, source.reason
        ) or describe_volumes_left_by_move(old_pod)
        self._outbox.log(f"{text}. {kept}" if kept else text)
        self._request_all_offers(now)


def _with_start_time(wait: MoveWait, previous: MoveWait | None, now: float) -> MoveWait:
    """Return the wait with its start time. A wait begins again when `blocked` changes."""
    if previous is not None and previous.blocked == wait.blocked:
        return replace(wait, since=previous.since)
    return replace(wait, since=now)


def _pause_deadline(move: Move, subscribed_at: float) -> float:
    """Return when the pause of a move in the phase STOPPED times out."""
    return max(move.since + move.max_pause, subscribed_at + SETTLE_SECONDS)
