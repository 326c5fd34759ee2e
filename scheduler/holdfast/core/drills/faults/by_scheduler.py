"""Faults that are work of the scheduler itself, or its own end."""

from dataclasses import replace

from holdfast.core import orders as od
from holdfast.core.backups import run_orders
from holdfast.core.backups.run_book import RunBook
from holdfast.core.drills.faults.means import PROOF_SECONDS, Means
from holdfast.core.drills.rails import backup_to_restore
from holdfast.core.effects import EndScheduler
from holdfast.core.errors import Outcome
from holdfast.core.records.drills import Check
from holdfast.core.records.moves import BEFORE_SWITCH, MovePhase
from holdfast.core.records.moves import Move as MoveRecord
from holdfast.core.records.runs import ResultCode, Run
from holdfast.service.model import trial_plan

AGENT_SECONDS = 30.0
"""By then all agents have made an offer. A move that has no target is called off."""


class Watch(Means):
    """No fault."""

    def begin(self) -> None:
        self.proven(self.scene.now, "the probe writes, and nothing is disturbed")

    def follow(self) -> bool:
        return False


class SchedulerFailover(Means):
    """That another scheduler finds the record is the proof."""

    def begin(self) -> None:
        self.scene.out.append(EndScheduler(self.scene.run.id))

    def follow(self) -> bool:
        scene = self.scene
        if scene.inherited:
            self.proven(scene.run.ordered_at or scene.now, "the leading scheduler has ended")
            return scene.view.connected
        if scene.now - scene.run.phase_at > PROOF_SECONDS:
            scene.judge(Check.FAULT, False, "the scheduler has not ended")
        return False

    def undo(self) -> bool:
        if self.scene.inherited:
            self.undone(self.scene.now, "another scheduler leads")
        return True


class _Command(Means):
    def _give(self, command: od.Command) -> None:
        reply = self.scene.order(command)
        assert reply is not None, f"{command.verb} asks nobody"
        if reply.outcome is Outcome.DONE:
            self.proven(self.scene.now, reply.body["message"])
        else:
            self.scene.stop(reply.body["message"])


class VolumeFailover(_Command):
    """The former server keeps running until the fence or a kill ends it."""

    def begin(self) -> None:
        for name in self.scene.run.instances:
            self._give(od.FailOverPod(name, force=True))

    def follow(self) -> bool:
        return True

    def conclude(self) -> None:
        """No other agent may have fitted, or a new scheduler did not know which one to avoid."""
        scene = self.scene
        for place in scene.run.targets if not scene.is_cut_short else ():
            pod = scene.ledger.pods.get(place.instance)
            if pod and pod.reservation and pod.reservation.hostname == place.host:
                scene.stop(f"{place.instance} has started on {place.host} again, not elsewhere")


class Move(_Command):
    """Undoing cancels a move that has not switched."""

    def begin(self) -> None:
        for name in self.scene.run.instances:
            self._give(od.MovePod(name))

    def _moves(self) -> list[MoveRecord]:
        run, known = self.scene.run, self.scene.ledger.moves
        moves = filter(None, map(known.get, run.instances))
        return [move for move in moves if move.ordered == run.ordered_at]

    def follow(self) -> bool:
        scene, moves = self.scene, self._moves()
        if len(moves) < len(scene.run.instances):
            scene.stop("another order has taken the place of its move")
        for move in moves:
            wait = scene.view.move_waits.get(move.pod)
            # With a target it waits for the gate: for a disruption check, or for a handover.
            patience = AGENT_SECONDS if move.target is None else scene.run.spec.max_recovery
            if move.phase is MovePhase.FAILED and not (move.target_host or move.avoid):
                scene.stop(f"{move.pod} cannot move: {move.message}")  # no agent was even tried
            elif move.phase is MovePhase.FAILED:
                scene.judge(Check.FAULT, False, f"the move of {move.pod} failed: {move.message}")
            elif move.phase is MovePhase.CANCELLED:
                scene.stop(f"the move of {move.pod} was cancelled")
            elif wait is not None and wait.blocked and scene.now - wait.since > patience:
                scene.stop(f"{move.pod} cannot move: {wait.text}")
        return all(move.phase not in BEFORE_SWITCH for move in moves)

    def undo(self) -> bool:
        scene = self.scene
        for move in self._moves():
            if move.phase in (*BEFORE_SWITCH, MovePhase.FAILED):
                scene.order(od.CancelMove(move.pod))
                self.undone(scene.now, f"the move is cancelled: {move.pod} stays where it was")
            elif move.phase is not MovePhase.CANCELLED:
                self.undone(scene.now, f"{move.pod} has its data on {move.target_host}")
        return True


class TestRestore(_Command):
    """A run of the plan that tests the last backups."""

    def begin(self) -> None:
        scene = self.scene
        if (backup := backup_to_restore(scene.view, scene.run.spec)) is None:
            scene.stop("there is no backup any more")
        else:
            self._give(od.StartPlan(trial_plan(backup)))

    def _found(self) -> tuple[RunBook, Run] | None:
        ledger, began = self.scene.ledger, self.scene.run.ordered_at
        plans = (trial_plan(each.name) for _, each in ledger.service.backups.values())
        books = (RunBook(ledger, plan) for plan in plans if plan in ledger.runs)
        return next(((b, run) for b in books for run in b.log.runs if run.began == began), None)

    def follow(self) -> bool:
        scene = self.scene
        if (found := self._found()) is None:
            scene.stop("its test restore is no longer known")
            return True
        book, run = found
        results = {name: run.result(book.known(name)) for name in book.names() if run.covers(name)}
        if any(each.code.is_open for each in results.values()):
            return False
        fine = (ResultCode.VERIFIED, ResultCode.LEFT)
        tested = [name for name, each in results.items() if each.code is ResultCode.VERIFIED]
        bad = {name: each for name, each in results.items() if each.code not in fine}
        if any(each.code in (ResultCode.CANCELLED, ResultCode.SUPERSEDED) for each in bad.values()):
            scene.stop(f"{book.plan} was stopped, or started again")
        elif bad or not tested:
            why = "; ".join(f"{name}: {each.words or each.code}" for name, each in bad.items())
            scene.judge(
                Check.FAULT, False, f"the test restore failed: {why or 'nothing was tested'}"
            )
        else:
            self.undone(scene.now, f"the backup was restored and tested by {', '.join(tested)}")
        return True

    def undo(self) -> bool:
        scene, found = self.scene, self._found()
        if found is None or scene.run.undone_at is not None:
            return True
        book, run = found
        if run == book.log.latest and not run.ended:
            suspended = book.log.suspended  # a drill suspends no schedule
            run_orders.stop_runs(book, scene.now)
            scene.ledger.put_runs(replace(book.log, suspended=suspended))
            scene.ledger.put_orders(replace(book.orders, interrupted=suspended is not None))
            scene.touched.add(scene.name)
            self.undone(scene.now, "the test restore is stopped")
        return True
