"""Drivers for the faults of drills that the scheduler causes itself.

A *drill* causes a fault on purpose, to test that a service survives it. The drivers here end the
scheduler's own process, or give the service a command as an operator would: fail a pod instance
over, move it, or test a backup. The drill calls `begin` once, `poll` until it returns True, `undo`
until it returns True, and `conclude` after the service's recovery.

`fail_check` makes the drill fail, and is for an operation that went wrong. `stop_drill` ends the
drill without a verdict, and is for an operation that was refused, cancelled or had no effect.

`context.run` is the drill's stored record, and `context.ledger` has the service's records. The
drivers keep no state. They recognise their own move or restore by its start time, which equals
`run.ordered_at`, the time at which the drill has requested its fault.
"""

from dataclasses import replace

from holdfast.core import operator_commands as cmd
from holdfast.core.backups import run_commands
from holdfast.core.backups.run_book import RunBook
from holdfast.core.drills.faults.driver import CONFIRMATION_SECONDS, FaultDriver
from holdfast.core.drills.safety_rules import backup_to_restore
from holdfast.core.effects import EndScheduler
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.backup_runs import BackupResult, BackupRun, ResultCode
from holdfast.core.records.drills import DrillCheck
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH, Move, MovePhase
from holdfast.service.model import trial_plan

FIND_AGENT_SECONDS = 30.0
"""How long a move may wait for a destination. All agents have made an offer by then."""


class WatchDriver(FaultDriver):
    """The driver of WATCH, which causes no fault. The drill only measures its test writes."""

    def begin(self) -> None:
        self.record_fault_began(self.context.now, "the probe writes, and nothing is disturbed")

    def poll(self) -> bool:
        return False  # The drill lasts until its deadline, or until an operator stops it.


class SchedulerFailoverDriver(FaultDriver):
    """The driver of FAIL_OVER_SCHEDULER, which ends the leading scheduler as in a crash.

    The fault is confirmed when another scheduler loads the drill's record. In that scheduler,
    `context.inherited` is True.
    """

    def begin(self) -> None:
        self.context.effects.append(EndScheduler(self.context.run.id))

    def poll(self) -> bool:
        """Return whether another scheduler has taken over, and has subscribed to Mesos."""
        context = self.context
        if context.inherited:
            ended_at = context.run.ordered_at or context.now
            self.record_fault_began(ended_at, "the leading scheduler has ended")
            return context.view.connected
        if context.now - context.run.phase_at > CONFIRMATION_SECONDS:
            context.fail_check(DrillCheck.FAULT, "the scheduler has not ended")
        return False

    def undo(self) -> bool:
        if self.context.inherited:
            self.record_fault_undone(self.context.now, "another scheduler leads")
        return True


class _OperatorCommandDriver(FaultDriver):
    """The base class of the drivers whose fault is an operator's command."""

    def _run_command(self, command: cmd.Command) -> None:
        """Give the command. The fault has begun if it is accepted; otherwise the drill stops."""
        reply = self.context.run_command(command)
        # These commands never wait for another program, so the reply is immediate.
        assert reply is not None, f"{command.verb} asks nobody"
        if reply.outcome is CommandOutcome.DONE:
            self.record_fault_began(self.context.now, reply.body["message"])
        else:
            self.context.stop_drill(reply.body["message"])


class VolumeFailoverDriver(_OperatorCommandDriver):
    """The driver of FAIL_OVER_VOLUME: an instance starts on another agent with the same volumes.

    The volumes are replicated, so any agent can attach them. The old server is not stopped first.
    It runs until it is fenced off its volumes, or killed.
    """

    def begin(self) -> None:
        for name in self.context.run.instances:
            self._run_command(cmd.FailOverPod(name, force=True))

    def poll(self) -> bool:
        return True  # The rest of the failover counts as the service's recovery.

    def conclude(self) -> None:
        """Stop the drill if an instance has started on its old host again, which tests nothing.

        That happens if no other agent fits, or if a new scheduler did not know which host to avoid.
        """
        context = self.context
        if context.is_cut_short:
            return
        for target in context.run.targets:
            pod = context.ledger.pods.get(target.instance)
            if pod and pod.reservation and pod.reservation.hostname == target.host:
                context.stop_drill(
                    f"{target.instance} has started on {target.host} again, not elsewhere"
                )


class MoveDriver(_OperatorCommandDriver):
    """The driver of MOVE_INSTANCE: an instance's data is copied to another agent.

    At the *switch*, the instance begins to use the copy. `undo` cancels a move that has not
    switched. After the switch the instance stays on its new agent.
    """

    def begin(self) -> None:
        for name in self.context.run.instances:
            self._run_command(cmd.MovePod(name))

    def _own_moves(self) -> list[Move]:
        """Return the moves that this drill has started, and that no later move has superseded."""
        run = self.context.run
        moves = []
        for name in run.instances:
            move = self.context.ledger.moves.get(name)
            # `move.ordered` is the time at which the move was requested.
            if move is not None and move.ordered == run.ordered_at:
                moves.append(move)
        return moves

    def poll(self) -> bool:
        """Return whether all moves have switched or ended."""
        context = self.context
        moves = self._own_moves()
        if len(moves) < len(context.run.instances):
            context.stop_drill("another order has taken the place of its move")
        for move in moves:
            self._check_progress(move)
        return all(move.phase not in PHASES_BEFORE_SWITCH for move in moves)

    def _check_progress(self, move: Move) -> None:
        """Cut the drill short if the move has failed, was cancelled, or is blocked for too long."""
        context = self.context
        # Why the move waits, if it does. A wait is `blocked` if it may last until an operator acts.
        wait = context.view.move_waits.get(move.pod)
        if move.phase is MovePhase.FAILED:
            # `avoid` has the hosts that the move has tried in vain. If it never had a destination,
            # nothing was tested.
            has_tried_an_agent = move.target_host or move.avoid
            if has_tried_an_agent:
                context.fail_check(
                    DrillCheck.FAULT, f"the move of {move.pod} failed: {move.message}"
                )
            else:
                context.stop_drill(f"{move.pod} cannot move: {move.message}")
        elif move.phase is MovePhase.CANCELLED:
            context.stop_drill(f"the move of {move.pod} was cancelled")
        elif wait is not None and wait.blocked:
            # A move that has a destination (`target`) waits for the permission to stop the
            # instance. That may take longer: the service's own check may have to approve the stop,
            # or the instance may first have to hand its lead over. So the limit is the drill's
            # `max-recovery`.
            limit = FIND_AGENT_SECONDS if move.target is None else context.run.spec.max_recovery
            if context.now - wait.since > limit:
                context.stop_drill(f"{move.pod} cannot move: {wait.text}")

    def undo(self) -> bool:
        context = self.context
        for move in self._own_moves():
            if move.phase in (*PHASES_BEFORE_SWITCH, MovePhase.FAILED):
                context.run_command(cmd.CancelMove(move.pod))
                text = f"the move is cancelled: {move.pod} stays where it was"
                self.record_fault_undone(context.now, text)
            elif move.phase is not MovePhase.CANCELLED:
                text = f"{move.pod} has its data on {move.target_host}"
                self.record_fault_undone(context.now, text)
        return True


class RestoreTestDriver(_OperatorCommandDriver):
    """The driver of RESTORE_BACKUP: the last backups are restored beside the service, and tested.

    Each backup in svc.yml has a plan for this test, whose name `trial_plan` returns. The driver
    starts one *run* (execution) of that plan. A `RunBook` gives access to the stored runs of a
    plan, and to their results.
    """

    def begin(self) -> None:
        context = self.context
        backup_name = backup_to_restore(context.view, context.run.spec)
        if backup_name is None:
            context.stop_drill("there is no backup any more")
        else:
            self._run_command(cmd.StartPlan(trial_plan(backup_name)))

    def _find_own_restore(self) -> tuple[RunBook, BackupRun] | None:
        """Return the plan's run that this drill has started, with its book. None if it is gone."""
        ledger = self.context.ledger
        for _, backup in ledger.service.backups.values():
            plan_name = trial_plan(backup.name)
            if plan_name not in ledger.runs:
                continue
            book = RunBook(ledger, plan_name)
            for restore in book.log.runs:
                if restore.began == self.context.run.ordered_at:
                    return book, restore
        return None

    def poll(self) -> bool:
        """Return whether the test is over in all instances. If it is, record its outcome."""
        book_and_restore = self._find_own_restore()
        if book_and_restore is None:
            self.context.stop_drill("its test restore is no longer known")
            return True
        book, restore = book_and_restore
        results = {
            name: restore.result(book.results_of(name))
            for name in book.instance_names()
            if restore.covers(name)
        }
        if any(result.code.is_open for result in results.values()):
            return False
        self._record_outcome(book.plan, results)
        return True

    def _record_outcome(self, plan_name: str, results: dict[str, BackupResult]) -> None:
        """Judge the finished test by its `results`, which are by instance name."""
        context = self.context
        interrupted_codes = (ResultCode.CANCELLED, ResultCode.SUPERSEDED)
        if any(result.code in interrupted_codes for result in results.values()):
            context.stop_drill(f"{plan_name} was stopped, or started again")
            return

        verified_names = []
        errors = []
        for name, result in results.items():
            if result.code is ResultCode.VERIFIED:
                verified_names.append(name)
            elif result.code is not ResultCode.LEFT:  # LEFT: the work was left to another instance.
                errors.append(f"{name}: {result.message or result.code}")
        if errors or not verified_names:
            reason = "; ".join(errors) or "nothing was tested"
            context.fail_check(DrillCheck.FAULT, f"the test restore failed: {reason}")
        else:
            text = f"the backup was restored and tested by {', '.join(verified_names)}"
            self.record_fault_undone(context.now, text)

    def undo(self) -> bool:
        """Stop the test if it still runs."""
        context = self.context
        book_and_restore = self._find_own_restore()
        if book_and_restore is None or context.run.undone_at is not None:
            return True
        book, restore = book_and_restore
        if restore == book.log.latest and not restore.ended:
            # Stopping a run also suspends the plan's schedule. A drill must not change the
            # schedule, so the previous state is put back.
            suspension = book.log.suspended
            run_commands.stop_runs(book, context.now)
            context.ledger.put_runs(replace(book.log, suspended=suspension))
            context.ledger.put_plan_overrides(
                replace(book.overrides, interrupted=suspension is not None)
            )
            context.services_to_step.add(context.service_name)
            self.record_fault_undone(context.now, "the test restore is stopped")
        return True
