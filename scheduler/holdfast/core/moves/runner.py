"""Takes each move through its phases: all that needs no offer."""

from collections.abc import Callable, Container
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.activity import activities, cancelled_by
from holdfast.core.instances.activity_table import NEW_DATA, Activity
from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.instances.encryption import is_left_plain
from holdfast.core.instances.replace import kept_up_to_then, what_is_kept
from holdfast.core.moves import conversion
from holdfast.core.moves import switch as switching
from holdfast.core.moves.obstacles import (
    busy,
    lacks_key,
    source_full,
    source_lost,
    unreachable_words,
    why_not_copied,
)
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.reattach import Reattach
from holdfast.core.moves.sessions import Failure, failure_of, not_from_the_future
from holdfast.core.moves.stop import stop_for
from holdfast.core.moves.target import outgrown, unusable
from holdfast.core.offers.cannot_encrypt import leave_out
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.actions import Stop
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.causes import MOVING
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.move_doubt import why_held
from holdfast.core.records.moves import BEFORE_SWITCH, ENDED, Move, MovePhase, MoveWait
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.progress import Reports
from holdfast.core.tasks.tracker import STAGING_SECONDS, TaskTracker
from holdfast.core.volumes.in_the_way import how_to_make_room
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast_executor.contract import transfer
from holdfast_executor.contract.causes import CANNOT_ENCRYPT

MAX_FAILURES = 5
RETRY_SECONDS = 2.0
"""A move fails with so many sessions. The pause between two begins with that, and doubles."""

MAX_TARGETS = 3
"""So many agents are tried, if the operator has named none."""

PLACE_SECONDS = 30.0
OFFER_SECONDS = 300.0
"""How long a move waits for an agent that fits, and for an offer of its source or its target."""

FRESH_SECONDS = 15.0
"""An older report of the sender is no reason to stop the instance."""

TOO_LONG_SECONDS = 30.0
"""For so long the expected pause may be over the limit: the load may drop."""

SETTLE_SECONDS = 10.0
"""After a subscription, the proof of a move may still be on its way for so long."""

TARGET_SECONDS = 30.0
"""After a subscription, a proven move waits so long for a sign that its target still exists."""

KEPT_SECONDS = 3600.0
"""How long a move is shown that is done or cancelled. A failed one stays until its cancel."""


class MoveRunner:
    """Drives the moves of one ledger. `waits` says by instance what each waits for."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        new_id: Callable[[], str],
        *,
        gate: Gate,
        stopper: TaskStopper,
        tasks: TaskTracker,
        reports: Reports,
        unreachable: UnreachableAgents,
        offers: MoveOffers,
        sweep: Callable[[float], None],
    ) -> None:
        """`sweep` looks for what is left behind."""
        self._ledger, self._out, self._new_id = ledger, out, new_id
        self._gate, self._stopper, self._tasks = gate, stopper, tasks
        self._reports, self._unreachable, self._offers = reports, unreachable, offers
        self._sweep = sweep
        self._reattach = Reattach(
            ledger, out, new_id, gate=gate, stopper=stopper, unreachable=unreachable, offers=offers
        )
        self._too_long: dict[str, float] = {}
        """By session, since when its pause would be too long."""
        self._asked: dict[str, float] = {}
        self._told: dict[str, str] = {}
        self.waits: dict[str, MoveWait] = {}

    def step(self, subscribed: float | None, now: float) -> None:
        """Take every move as far as it gets. `subscribed` is None without a master."""
        ledger = self._ledger
        waited, self.waits = self.waits, {}
        self._offers.begin_step(subscribed)
        if not ledger.moves:
            return
        turns = {type_of(m.pod) for m in ledger.moves.values() if m.copies}
        for name in sorted(ledger.moves, key=lambda each: (ledger.moves[each].ordered, each)):
            move = not_from_the_future(ledger.moves[name], now)
            if move is not ledger.moves[name]:
                ledger.put_move(move)
            if move.phase in BEFORE_SWITCH and (why := self._overtaken(move)):
                self._end(move, MovePhase.CANCELLED, why, now)
            elif move.phase in BEFORE_SWITCH and subscribed is not None:
                wait = self._advance(move, turns, subscribed, now)
                if wait is not None:
                    last = waited.get(name)
                    since = last.since if last and last.blocked == wait.blocked else now
                    self.waits[name] = replace(wait, since=since)
            self._wind_down(name, now)
            self._keep_doubt(ledger.moves[name])
            self._finish(ledger.moves[name], now)

    # -- before the switch ----------------------------------------------------------------------

    def _advance(
        self, move: Move, turns: set[str], subscribed: float, now: float
    ) -> MoveWait | None:
        """Make the next step of the move, and return what it waits for then."""
        pod = self._ledger.pods[move.pod]
        if move.copies and switching.is_proven(move, pod):
            return self._switch(move, pod, subscribed, now)
        if why := self._source_fault(pod) or conversion.why_lost(self._ledger, move):
            self._end(move, MovePhase.FAILED, why, now)
            return None
        if move.phase is MovePhase.WAITING:
            return self._wait_for_target(move, pod, turns, now)
        if move.reattaches(pod):
            return self._advance_without_copy(move, pod, subscribed, now)
        assert move.target is not None
        assert pod.reservation is not None
        if why := unusable(self._ledger, pod, move.target, self._away()):
            self._fail(move, Failure(why, of_target=True, final=True), now)
        elif outgrown(pod.reservation, move.target, bool(move.storage)):
            self._look_anew(move, "its volumes have grown, so the copy begins anew", now)
        elif is_left_plain(self._ledger.service.pod(pod.type), move.target):
            self._look_anew(move, "svc.yml now asks for encryption, so the copy begins anew", now)
        elif move.session is None or move.session.over:
            return self._wait_for_session(move, now)
        elif failure := failure_of(move, subscribed, now):
            self._fail(move, failure, now)
        elif move.phase is MovePhase.STOPPED:
            self._keep_down(move, pod, subscribed, now)
        else:
            return self._copy(move, pod, now)
        return None

    def _advance_without_copy(
        self, move: Move, pod: Pod, subscribed: float, now: float
    ) -> MoveWait | None:
        found = self._reattach.advance(move, pod, self._away(), _pause_ends(move, subscribed), now)
        if isinstance(found, Failure):
            self._fail(move, found, now)
            return None
        if self._ledger.moves[move.pod].phase is MovePhase.SWITCHED:
            self._sweep(now)
        return found

    def _overtaken(self, move: Move) -> str:
        """Return which other order has made the move pointless; "" if none has."""
        ledger = self._ledger
        pod = ledger.pods.get(move.pod)
        if ledger.uninstalling is not None:
            return "the service is being uninstalled"
        # A move may also be waiting for new data. It came first only if its source is gone.
        if why := cancelled_by(ledger, Activity.MOVE, move.pod, but=NEW_DATA):
            return why
        if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
            return _left_otherwise(pod)
        return conversion.why_unwanted(ledger, move, pod)

    def _source_fault(self, pod: Pod) -> str:
        assert pod.reservation is not None
        if pod.reservation.agent_id in self._lost():
            return unreachable_words(pod)
        return source_lost(pod)

    def _lost(self) -> set[str]:
        """Return the unreachable agents, but not those that a new master is still waiting for."""
        return set(self._unreachable.away) - self._unreachable.silent

    def _away(self) -> Container[str]:
        return {*self._lost(), *self._gate.deactivated, *self._gate.down.serviced}

    def _wait_for_target(
        self, move: Move, pod: Pod, turns: set[str], now: float
    ) -> MoveWait | None:
        """Instances of one type are copied one after the other: each changes where others fit."""
        if why := why_held(self._ledger, move.pod):
            return MoveWait(why, blocked=True)
        if move.target is not None or move.session is not None:
            last = (
                "target is being released" if move.reattaches(pod) else "half copy is being removed"
            )
            return MoveWait(f"the last {last}")
        if (
            why := why_not_copied(self._ledger, pod)
            or source_full(self._ledger.observed.used, pod)
            or lacks_key(self._ledger, pod)
        ):
            return MoveWait(why, blocked=True)
        if pod.type in turns:
            return MoveWait(f"another instance of {pod.type} moves first")
        if why := conversion.prepare(self._ledger, move, pod, self._new_id, now):
            return MoveWait(why, blocked=conversion.is_held_up(self._ledger, move))
        waited, refusals = self._offers.want(move, now)
        if waited < PLACE_SECONDS:
            turns.add(pod.type)
            return MoveWait("it waits for an agent that fits", refusals)
        text = f"{move.to} does not fit" if move.to else "no other agent fits"
        if move.to and move.to not in refusals:
            text = f"no agent with the name {move.to} has made an offer"
        ledger = self._ledger
        room = how_to_make_room(ledger.retired.values(), ledger.intents, refusals, may_return=False)
        if move.evacuates:  # a new machine may be on its way; the others need not wait for it
            return MoveWait(f"{text}: {room}" if room else text, refusals, blocked=True)
        reasons = [f"{host}: {why}" for host, why in list(refusals.items())[:5]]
        text = f"{text} ({'; '.join(reasons)})" if reasons else text
        text = f"{text}: {room}" if room else text
        self._end(move, MovePhase.FAILED, ". ".join(filter(None, (move.message, text))), now)
        return None

    def _wait_for_session(self, move: Move, now: float) -> MoveWait | None:
        if move.session is not None or now < move.not_before:
            return MoveWait("the copy is interrupted, and goes on in a moment")
        waited, refusals = self._offers.want(move, now)
        if waited < OFFER_SECONDS:
            return MoveWait(f"it waits for an offer of {move.target_host}", refusals)
        why = refusals.get(move.target_host, "it makes no offer")
        text = f"the copy cannot go on at {move.target_host}: {why}"
        self._fail(move, Failure(text, of_target=True, final=True), now)
        return None

    def _copy(self, move: Move, pod: Pod, now: float) -> MoveWait | None:
        """Have the sender launched, and stop the instance once the pause will be short."""
        assert move.session is not None
        session, sender = move.session, move.session.sender
        if sender is None:
            return self._wait_for_sender(move, pod, now)
        sealed = not pod.has_live_tasks or session.executor != pod.executor_id
        if sealed or sender.state is TaskState.FINISHED:
            # The sender keeps the executor, and so the volumes, from whatever starts next.
            self._ledger.put_move(move.without_session())
            return MoveWait("the instance restarts, and the copy goes on after that")
        report = self._reports.latest.get(sender.id)
        pause = report.progress.pause if report else None
        if report is None or pause is None or report.progress.stage != transfer.READY:
            return None
        if now - report.at > FRESH_SECONDS:
            return MoveWait(f"agent {move.source_host} does not report how far the copy is")
        pause += self._ledger.shutdown_delay(pod.type)
        if pause > move.max_pause:
            return self._pause_too_long(move, pause, now)
        self._too_long.pop(session.id, None)
        why = why_not_copied(self._ledger, pod) or busy(self._ledger, pod)
        why = why or lacks_key(self._ledger, pod, move)
        if why := why or conversion.waits_for(self._ledger, move, pod):
            return MoveWait(why)
        return stop_for(move, self._ledger, self._gate, self._stopper, now)

    def _wait_for_sender(self, move: Move, pod: Pod, now: float) -> MoveWait | None:
        assert move.session is not None
        if move.session.receiver.state is not TaskState.RUNNING:
            return MoveWait(f"the receiver starts on {move.target_host}")
        waited, refusals = self._offers.want(move, now)
        why = why_not_copied(self._ledger, pod) or source_full(self._ledger.observed.used, pod)
        why = why or refusals.get(move.source_host, "")
        if waited < OFFER_SECONDS:
            return MoveWait(why or f"it waits for an offer of {move.source_host}")
        text = f"the copy cannot start on {move.source_host}: {why or 'the agent makes no offer'}"
        self._end(move, MovePhase.FAILED, text, now)
        return None

    def _pause_too_long(self, move: Move, pause: float, now: float) -> MoveWait | None:
        assert move.session is not None
        faster = " raise --bandwidth," if move.limit else ""
        text = (
            f"the pause would be about {pause:.0f} s, and --max-pause allows {move.max_pause:g} s."
            f" Allow more,{faster} or move it when fewer files change"
        )
        if now - self._too_long.setdefault(move.session.id, now) < TOO_LONG_SECONDS:
            return MoveWait(text)
        self._end(move, MovePhase.FAILED, text, now)
        return None

    def _keep_down(self, move: Move, pod: Pod, subscribed: float, now: float) -> None:
        """Wait for the proof, but no longer than the instance may be down."""
        assert pod.reservation is not None
        self._stopper.stop(pod, Stop(tuple(task.name for task in pod.tasks), MOVING))
        if now < _pause_ends(move, subscribed):
            return
        if not move.offline:
            text = (
                f"the pause has lasted {move.max_pause:g} s, which is all that --max-pause allows"
            )
            text += ". The server had not stopped by then" if pod.has_live_tasks else ""
            self._end(move, MovePhase.FAILED, text, now)
        elif is_down(self._ledger, pod) and pod.reservation.hostname not in self._ledger.cordons:
            self._out.log(f"{move.pod} may try to start; its move goes on after that")
            self._ledger.put_move(move.entering(MovePhase.COPYING, now).without_session())

    def _switch(self, move: Move, pod: Pod, subscribed: float, now: float) -> MoveWait | None:
        """A proof may be older than the subscription, and Mesos does not repeat an agent's loss."""
        assert move.target is not None
        assert pod.reservation is not None
        grown = outgrown(pod.reservation, move.target, bool(move.storage))
        why = "its volumes have changed" if grown else conversion.why_lost(self._ledger, move)
        if away := conversion.waits_for(self._ledger, move, pod):
            if not why and now < _pause_ends(move, subscribed):
                return MoveWait(away)
            why = why or away
        if why := why or unusable(self._ledger, pod, move.target, self._away()):
            self._end(move, MovePhase.FAILED, why, now)
            return None
        target = move.target.agent_id
        if move.since <= subscribed and not self._unreachable.has_offered(target, subscribed):
            if now < min(subscribed + TARGET_SECONDS, _pause_ends(move, subscribed)):
                return MoveWait(f"it waits for an offer of {move.target_host}")
            text = f"agent {move.target_host} makes no offer, and may be lost"
            self._end(move, MovePhase.FAILED, text, now)
            return None
        left = switching.switch(self._ledger, move, self._new_id, now)
        text = f"{move.pod} has moved to {move.target_host}: the copy is proven equal"
        kept = what_is_kept(self._ledger, left.former, left.reason) or kept_up_to_then(left.former)
        self._out.log(f"{text}. {kept}" if kept else text)
        self._sweep(now)
        return None

    # -- failures -------------------------------------------------------------------------------

    def _fail(self, move: Move, failure: Failure, now: float) -> None:
        """Try again, try another agent, or give up. An instance is paused only once."""
        if failure.code == CANNOT_ENCRYPT and move.target is not None:
            pod_type = type_of(move.pod)
            leave_out(self._ledger, move.target.agent_id, pod_type, failure.text, now)
        elsewhere = failure.of_target and not move.to and len(move.avoid) + 1 < MAX_TARGETS
        if move.phase is MovePhase.STOPPED and not move.offline:
            self._end(move, MovePhase.FAILED, failure.text, now)
        elif failure.final and elsewhere:
            avoiding = replace(move, avoid=(*move.avoid, move.target_host))
            self._look_anew(avoiding, failure.text, now)
        elif failure.final or move.failures + 1 >= MAX_FAILURES:
            self._end(move, MovePhase.FAILED, failure.text, now)
        else:
            self._out.log(f"the copy of {move.pod} is interrupted, and goes on: {failure.text}")
            again = replace(
                move.entering(MovePhase.COPYING, now).without_session(),
                failures=move.failures + 1,
                not_before=now + RETRY_SECONDS * 2**move.failures,
                message=failure.text,
            )
            self._ledger.put_move(again)

    def _look_anew(self, move: Move, why: str, now: float) -> None:
        self._out.log(f"the move of {move.pod} needs another target: {why}")
        waiting = move.entering(MovePhase.WAITING, now).without_session()
        self._ledger.put_move(replace(waiting, target_host="", failures=0, message=why, images=()))

    def _end(self, move: Move, phase: MovePhase, why: str, now: float) -> None:
        self._ledger.put_move(replace(move.entering(phase, now).without_session(), message=why))
        if phase is MovePhase.FAILED:
            data = "" if move.reattaches(self._ledger.pods[move.pod]) else " with all its data"
            stays = f"It stays on {move.source_host}{data}"
            self._out.log(f"the move of {move.pod} has failed: {why}. {stays}", warning=True)
        else:
            self._out.log(f"the move of {move.pod} is cancelled: {why}")

    # -- what is left of a session and of a target ----------------------------------------------

    def _wind_down(self, name: str, now: float) -> None:
        """Kill the tasks of a session that is over, then give up a target that nobody wants."""
        ledger = self._ledger
        move = ledger.moves[name]
        unwanted = move.target is not None and not move.copies
        if unwanted and not move.disposable and switching.is_only_a_copy(ledger, move):
            move = replace(move, disposable=True)
            ledger.put_move(move)
        if move.session is not None:
            self._follow(move, now)
            if not move.session.over or any(task.live for task in move.tasks):
                return
            ledger.give_up(task.id for task in move.tasks)  # killed, should one show up after all
            self._too_long.pop(move.session.id, None)
            has_files = move.session.receiver.fault == transfer.NOT_EMPTY
            if has_files and name in ledger.observed.doubted:
                ledger.observed.doubted[name] = frozenset()
            move = replace(move, session=None, disposable=move.disposable and not has_files)
            ledger.put_move(move)
        if not unwanted:
            return
        if not (why := why_held(ledger, name)):
            self._give_up_target(move, now)
        elif self._gate.reconciled and self._told.get(name) != why:
            self._told[name] = why
            self._out.log(f"{name} does not start: {why}", warning=True)

    def _give_up_target(self, move: Move, now: float) -> None:
        text = switching.give_up_target(self._ledger, move, self._new_id, now)
        self._out.log(text, warning=not move.disposable)
        self._told.pop(move.pod, None)
        self._sweep(now)

    def _keep_doubt(self, move: Move) -> None:
        """Store the doubt about a target: tasks that start from now on say nothing about it.

        Once a sender gets data through, its receiver has found nothing but a half copy.
        """
        ledger = self._ledger
        sender = move.session and move.session.sender
        report = self._reports.latest.get(sender.id) if sender else None
        sent = report is not None and (
            report.progress.done > 0 or report.progress.stage == transfer.READY
        )
        if sent or move.target is None:
            ledger.observed.doubted.pop(move.pod, None)
        ids = ledger.observed.doubted.get(move.pod)
        witnesses = None if ids is None else tuple(sorted(ids))
        if witnesses != move.witnesses or (sent and not move.sent):
            ledger.put_move(replace(move, witnesses=witnesses, sent=sent or move.sent))

    def _follow(self, move: Move, now: float) -> None:
        """Kill what is to end, and ask for tasks of which nothing is heard."""
        assert move.session is not None
        for task in move.tasks:
            if task.live and move.session.over:
                self._tasks.kill(task.id, task.agent_id, now)
            report = self._reports.latest.get(task.id)
            heard = max(task.since, report.at if report else 0.0, self._asked.get(move.pod, 0.0))
            if task.live and now - heard >= STAGING_SECONDS:
                self._asked[move.pod] = now
                self._tasks.ask((each.id for each in move.tasks if each.live), now)

    # -- after the switch -----------------------------------------------------------------------

    def _finish(self, move: Move, now: float) -> None:
        """Note that the instance has served on its target for long enough; forget old moves."""
        ledger, pod = self._ledger, self._ledger.pods.get(move.pod)
        held = pod.reservation if pod is not None else None
        on_source = held is not None and held.resource_id == move.source
        if move.phase is MovePhase.SWITCHED:
            if pod is None or held is None or on_source or activities(ledger, move.pod, NEW_DATA):
                self._end(move, MovePhase.CANCELLED, _left_otherwise(pod), now)
            elif _has_started(ledger, pod):
                if move.paused is None and move.stopped_at is not None:
                    move = replace(move, paused=now - move.stopped_at)
                    ledger.put_move(move)
                if not is_recent(pod):
                    ledger.put_move(move.entering(MovePhase.DONE, now))
        elif move.phase in ENDED and move.target is None and move.session is None:
            reported = move.phase is MovePhase.FAILED and on_source
            if pod is None or (not reported and now - move.since >= KEPT_SECONDS):
                self._asked.pop(move.pod, None)
                ledger.drop_move(move.pod)


def _left_otherwise(pod: Pod | None) -> str:
    if pod is not None and pod.data_outlives_agent:
        return "it has failed over, or was replaced or restored meanwhile"
    return "it was replaced or restored meanwhile"


def _pause_ends(move: Move, subscribed: float) -> float:
    return max(move.since + move.max_pause, subscribed + SETTLE_SECONDS)


def _has_started(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the instance does on its target what it did on its source."""
    sleeps = pod.name in ledger.paused and any(t.state is TaskState.RUNNING for t in pod.tasks)
    return sleeps or not is_down(ledger, pod)
