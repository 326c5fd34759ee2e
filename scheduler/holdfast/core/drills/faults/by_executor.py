"""The driver for the faults of drills that executors cause.

A *drill* causes a fault on purpose. An executor can kill its tasks (KILL), freeze them with SIGSTOP
(FREEZE), kill itself (EXIT), or fill a volume (FILL). A freeze or a full volume has a deadline, at
which the executor ends the fault by its own clock, even if no scheduler runs. A *simulated reboot*
of a host or zone first freezes the tasks, and kills them at the end.

Instructions are framework messages, which may be lost. So the driver repeats an instruction until
the executor's *report* shows the fault. After a failover, the next scheduler (`context.inherited`)
only asks what has happened, and never requests the fault: the permission to stop the instance is
old by then, and the stored deadline is by the clock of the previous scheduler.

In the drill's record, `context.run`, `targets` are the executors that are hit. `ordered_at` is the
time of the request for the fault, `fault_at` the time at which it took effect (None until that is
confirmed), and `phase_at` the start of the current phase, such as the undoing.

A drill is *cut short* if one of its checks fails (`fail_check`), or if an outside event spoils the
test (`stop_drill`). A report has a `FaultState` for the fault: when it `began` and `ended`, each
None until then, and any `failure`.
"""

from holdfast.core.drills import kinds
from holdfast.core.drills.faults.driver import CONFIRMATION_SECONDS, FaultDriver
from holdfast.core.records.drills import DrillCheck, DrillExecutor
from holdfast_executor.contract import drill

BEGIN_WITHIN_SECONDS = 10.0
"""An executor ignores an instruction that arrives later than this after the request."""
REBOOT_SECONDS = 5.0
"""For how long a simulated reboot tries to kill the frozen tasks. Survivors are then thawed."""

MAIN_FAULT_ID = "fault"
"""The id of the drill's fault in instructions and reports."""
REBOOT_FAULT_ID = "reboot"
"""The id of the kill that ends a simulated reboot."""

_BEGAN_TEXTS = {
    drill.KILL: "{names}: killed",
    drill.EXIT: "the executor of {names} is killed",
    drill.FREEZE: "{names}: frozen",
    drill.FILL: "the volume of {names} is filled",
}
"""The entry in the drill's timeline when the fault has taken effect, by the executor's action."""


class ExecutorFaultDriver(FaultDriver):
    """The driver of a fault that the executors of the targets cause."""

    @property
    def _action(self) -> str:
        """The executors' action: KILL, FREEZE, EXIT or FILL."""
        return kinds.BY_EXECUTOR[self.context.run.spec.fault]

    def _reported_state(self, target: DrillExecutor) -> drill.FaultState | None:
        """Return the state of the fault on this executor, or None if no report has shown it."""
        return self.context.executors.fault_state(target, MAIN_FAULT_ID)

    def _any_target_remains(self) -> bool:
        """Return whether any task that the drill hits is not known to have ended."""
        return any(self.context.remaining_tasks(target) for target in self.context.run.targets)

    def _is_confirmation_overdue(self, since: float) -> bool:
        """Return whether a report is overdue. No report can arrive without the Mesos master."""
        view = self.context.view
        if not view.connected:
            return False
        return self.context.now - max(since, view.mesos_link.changed_at) > CONFIRMATION_SECONDS

    # -- Causing the fault --------------------------------------------------------------------

    def prepare(self) -> bool:
        """Return whether the clocks of all targets are known, which the deadline needs."""
        context = self.context
        # This is a list, so that all executors with an unknown clock are asked in the same step.
        clocks_known = [
            context.executors.ensure_clock_known(target, context.now)
            for target in context.run.targets
        ]
        return all(clocks_known)

    def begin(self) -> None:
        self.poll()

    def poll(self) -> bool:
        """Request the fault until it is confirmed. Return whether it is over on all targets."""
        context = self.context
        requested_at = context.run.ordered_at
        assert requested_at is not None
        for target in context.run.targets:
            self._request_fault(target, requested_at)
        if context.run.fault_at is None:
            self._record_if_began()

        if context.run.fault_at is not None:
            return all(self._is_over(target) for target in context.run.targets)
        if self._is_confirmation_overdue(since=requested_at):
            self._give_up(f"no executor has confirmed it in {CONFIRMATION_SECONDS:.0f} s")
        return False

    def _request_fault(self, target: DrillExecutor, requested_at: float) -> None:
        """Send the instruction unless the executor has it. Give up if the fault cannot begin."""
        context = self.context
        state = self._reported_state(target)
        if state is not None:
            if state.failure and state.began is None:
                self._give_up(f"{target.instance}: {state.failure}")
            return
        if not context.remaining_tasks(target):
            return
        if not context.inherited:
            self._send_fault(
                target, MAIN_FAULT_ID, self._action, requested_at, context.run.deadline
            )
        elif context.executors.ensure_clock_known(target, context.now):
            # The executor has reported, but has not got the previous scheduler's instruction. An
            # inherited drill is stopped and does not fail, so no error text is needed.
            self._give_up("")

    def _give_up(self, error: str) -> None:
        """Cut short a drill whose fault has not begun.

        If an outside event explains that, the drill is stopped without a verdict. Otherwise the
        check FAULT fails with `error`.
        """
        context = self.context
        run = context.run
        if context.inherited:
            context.stop_drill("the scheduler changed before the fault began")
        elif not all(context.remaining_tasks(target) for target in run.targets):
            context.stop_drill("its target has ended for another reason, before the fault began")
        # The subscription to Mesos has ended or begun anew since the fault was requested.
        elif context.view.mesos_link.changed_at > (run.ordered_at or 0.0):
            context.stop_drill("the master was lost before the fault began")
        else:
            context.fail_check(DrillCheck.FAULT, f"the fault was not caused: {error}")

    def _record_if_began(self) -> None:
        """Record the beginning of the fault, if it has taken effect on all targets."""
        context = self.context
        run = context.run
        begin_times = []
        for target in run.targets:
            state = self._reported_state(target)
            if state is not None and state.began is not None:
                begin_times.append(context.executors.to_scheduler_time(target, state.began))

        # A freeze or a full volume has a duration, and a kill has none.
        if kinds.has_duration(run.spec):
            has_begun = len(begin_times) == len(run.targets)
        else:
            # After a kill the executor's last report may be lost, but Mesos reports the tasks' end.
            has_begun = not self._any_target_remains()
        if has_begun:
            began_at = min(begin_times, default=run.ordered_at or context.now)
            text = _BEGAN_TEXTS[self._action].format(names=", ".join(run.instances))
            self.record_fault_began(began_at, text)

    def _send_fault(
        self,
        target: DrillExecutor,
        fault_id: str,
        action: str,
        requested_at: float,
        deadline: float | None,
    ) -> None:
        """Send an instruction. Times are by the scheduler's clock; a kill needs no `deadline`."""
        context = self.context
        channel = context.executors
        if not channel.ensure_clock_known(target, context.now):
            return
        begin_by = requested_at + BEGIN_WITHIN_SECONDS
        if deadline:
            begin_by = min(begin_by, deadline)
        instruction = drill.Fault(
            context.run.id,
            fault_id,
            action,
            target.task_ids,
            begin_by=channel.to_executor_time(target, begin_by),
            until=channel.to_executor_time(target, deadline or begin_by),
            volume=self._volume_path() if action == drill.FILL else "",
            percent=context.run.spec.percent,
        )
        channel.send(target, fault_id, instruction, context.now)

    def _volume_path(self) -> str:
        """Return the volume to fill: the one that the drill names, or else the pod's first."""
        spec = self.context.run.spec
        pod_spec = self.context.ledger.service.pod(spec.pod)
        return spec.volume or pod_spec.volume_paths[0]

    # -- Ending the fault ---------------------------------------------------------------------

    def _is_over(self, target: DrillExecutor) -> bool:
        """Return whether the fault has ended on this target, or can no longer begin there."""
        if self._is_gone(target):
            return True
        state = self._reported_state(target)
        if state is None or state.ended is None:
            return False
        if state.began is None:
            return True  # The fault was called off, or could not be caused.
        # A kill is over only when Mesos has reported the task's end. Until then the scheduler would
        # count the instance as serving, and might stop another instance.
        return kinds.has_duration(self.context.run.spec)

    def _is_gone(self, target: DrillExecutor) -> bool:
        """Return whether the hit tasks have ended; for FILL, whether their executor has."""
        if self._action != drill.FILL:
            return not self.context.remaining_tasks(target)
        pod = self.context.ledger.pods.get(target.instance)
        if pod is None or pod.executor_id != target.executor_id:
            return True
        return all(task.dead for task in pod.tasks)

    def undo(self) -> bool:
        """End the fault on all targets. Return True once that is confirmed, or has failed.

        1. A simulated reboot first kills its frozen tasks, for at most `REBOOT_SECONDS`.
        2. Cancel the fault wherever it is not over. That thaws the tasks, or frees the volume.
        3. Wait until no kill can arrive any more, and then decide the check UNDONE.
        """
        context = self.context
        run = context.run
        pending_targets = [target for target in run.targets if not self._is_over(target)]
        if self._is_reboot_due() and self._any_target_remains():
            self._kill_frozen_tasks()
            return False

        for target in pending_targets:
            # An end time of 0 ends the fault immediately, or keeps it from ever beginning.
            cancellation = drill.Fault(
                run.id, MAIN_FAULT_ID, self._action, target.task_ids, begin_by=0.0, until=0.0
            )
            context.executors.send(target, "undo", cancellation, context.now)
        if run.fault_at is None:
            self._record_if_began()  # The confirmation may arrive late.
        if not kinds.has_duration(run.spec) and not pending_targets:
            return True  # A kill leaves nothing to undo.
        if self._may_kill_be_in_flight():
            return False
        self._check_undone(pending_targets)
        return context.has_finding(DrillCheck.UNDONE)

    def _is_reboot_due(self) -> bool:
        """Return whether a simulated reboot should kill its frozen tasks now."""
        context = self.context
        run = context.run
        if run.spec.fault not in kinds.SIMULATED_REBOOTS or context.is_cut_short:
            return False
        # At the deadline the executors thaw the tasks by themselves. If the undoing began after
        # that, no frozen task is left to kill.
        undoing_began_in_time = run.phase_at < (run.deadline or 0.0)
        return undoing_began_in_time and context.now < run.phase_at + REBOOT_SECONDS

    def _kill_frozen_tasks(self) -> None:
        run = self.context.run
        for target in run.targets:
            if self.context.remaining_tasks(target):
                give_up_at = run.phase_at + REBOOT_SECONDS
                self._send_fault(target, REBOOT_FAULT_ID, drill.KILL, run.phase_at, give_up_at)

    def _may_kill_be_in_flight(self) -> bool:
        """Return whether the kill of a simulated reboot may still reach a task."""
        run = self.context.run
        if run.spec.fault not in kinds.SIMULATED_REBOOTS:
            return False
        return self.context.now < run.phase_at + REBOOT_SECONDS and self._any_target_remains()

    def _check_undone(self, pending_targets: list[DrillExecutor]) -> None:
        """Decide the check UNDONE if possible. The fault is not over on the `pending_targets`."""
        context = self.context
        run = context.run
        for target in run.targets:
            state = self._reported_state(target)
            if state is not None and state.began and state.failure:
                error = f"{target.instance}: {state.failure}"
                context.fail_check(DrillCheck.UNDONE, f"the fault could not be undone: {error}")
                return
        if not pending_targets:
            ended_at = max(self._end_time(target) or context.now for target in run.targets)
            self.record_fault_undone(ended_at, self._describe_end())
        elif self._is_confirmation_overdue(since=max(run.deadline or 0.0, run.phase_at)):
            names = ", ".join(target.instance for target in pending_targets)
            context.fail_check(
                DrillCheck.UNDONE,
                f"the executor of {names} has not confirmed the end of the fault. Its time is over",
            )

    def _end_time(self, target: DrillExecutor) -> float | None:
        """Return when the fault ended on this target, or None if no report says so."""
        state = self._reported_state(target)
        if state is None or not state.ended:
            return None
        return self.context.executors.to_scheduler_time(target, state.ended)

    def _describe_end(self) -> str:
        names = ", ".join(self.context.run.instances)
        if self.context.run.fault_at is None:
            return "the fault is called off"
        if self._action == drill.FILL:
            return f"the room on the volume of {names} is free again"
        return f"{names}: {'thawed' if self._any_target_remains() else 'killed'}"

    def conclude(self) -> None:
        """Stop the drill without a verdict if its targets ended before the fault was noticed.

        A move, a backup or an operator may have stopped the targets, which ends the fault early.
        The service is then not to blame that the scheduler has not noticed the fault.
        """
        context = self.context
        run = context.run
        went_unnoticed = run.expects_failure and run.noticed_at is None and not context.is_cut_short
        # The fault has ended clearly before its deadline.
        ended_early = (run.undone_at or context.now) < (run.deadline or 0.0) - REBOOT_SECONDS
        if went_unnoticed and ended_early and not self._any_target_remains():
            context.stop_drill(
                "its target was stopped for another reason, before the fault could show"
            )
