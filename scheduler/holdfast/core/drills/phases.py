"""The state machine of one running drill.

A *drill* causes a fault on purpose, to test that a service survives it. Meanwhile the service's
*probe*, a test client, writes consecutive numbers. `DrillRunner` calls `Drill.step` in every step
of the scheduler. The phases are:

1. STARTING: show that the probe writes and reads back, and get permission for the fault.
2. FAULT: cause the fault, and observe the service.
3. UNDOING: end the fault.
4. RECOVERING: wait until the service is healthy, and has no open *condition* (a problem, or work
   under way, that operators are shown).
5. READING: stop writing, read all writes back, and clean up. Then the drill has ENDED.

A drill is *cut short* when one of its checks fails, or when it is stopped without a verdict. It
still goes through the remaining phases, so that its fault is undone and its writes are verified.

Everything that must survive a failover of the scheduler is in the drill's record, `context.run`.
Its field `ordered_at` is the time at which the fault was requested, and `fault_at` is the time at
which the fault took effect. The kind WATCH causes no fault, and only measures writes.

A *driver* causes and undoes the fault. The probe's *writers* run on executors, and stop unless the
scheduler renews their *lease*. A *check*, such as "no write is lost", passes or fails once, and its
outcome is a *finding*.
"""

from holdfast.core.drills import forgiving, kinds, safety_rules
from holdfast.core.drills.checker import acknowledged_writes, count_writes
from holdfast.core.drills.clearance import request_clearance
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.faults import create_driver
from holdfast.core.drills.probe import LEASE_SECONDS, RENEW_SECONDS, Probe
from holdfast.core.drills.reading import ReadBack
from holdfast.core.drills.verdict import Verdict
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.drills import DrillCheck, DrillPhase, TimelineEntryKind
from holdfast.service.model import DrillsSpec, Fault, ProbeSpec
from holdfast_executor.contract import drill

WRITES_BEFORE_FIRST_READ = 10
"""The test of the probe reads back as soon as this many writes were acknowledged."""
FIRST_READ_SECONDS = 5.0
"""After this time, one acknowledged write is enough for that read."""
FIRST_WRITE_SECONDS = 60.0
"""The test of the probe fails if no write is acknowledged within this time."""
CLEARANCE_SECONDS = 30.0
"""How long a drill with a working probe waits for the permission to cause its fault."""
FINAL_REPORT_SECONDS = 10.0
"""How long the last read waits for the final reports of the probe's writers."""
MAX_CLOCK_SKEW_SECONDS = 5.0
"""How far the clock of this scheduler may lag the clock of the previous scheduler."""

_NO_PROBE = ProbeSpec("", "", "", "", 0)
"""A placeholder for a drill that was loaded after drills were removed from svc.yml."""

_RESULT_TEXTS = {"passed": "passed", "failed": "FAILED", "stopped": "ended without a verdict"}
"""The end of the sentence "the drill has ...", by the drill's result."""


class Drill:
    """A running drill."""

    def __init__(self, context: DrillContext, spec: DrillsSpec | None) -> None:
        """`spec` is the section `drills` of svc.yml, or None if the section was removed."""
        self.context = context
        """The drill's record (`run`), its service's records (`ledger`) and snapshot (`view`)."""
        self.probe = Probe(context, spec.probe if spec else _NO_PROBE)
        """Runs the test client on the executors."""
        requires_notification = spec is None or spec.notification
        self.verdict = Verdict(context, self.probe, requires_notification)
        """Checks notifications, the other instances and pauses of writes during the fault."""
        self.driver = create_driver(context)
        """Causes and undoes the fault."""
        self._first_read = ReadBack(context, self.probe, DrillCheck.PROBE)
        """The read before the fault, which tests the probe."""
        self._final_read = ReadBack(context, self.probe, DrillCheck.DATA)
        """The read after the recovery, which searches for lost writes."""
        self._first_step_at: float | None = None
        """When this scheduler first stepped the drill."""
        self._end_quickly = False
        """Whether to skip the wait for the recovery, the final read and the clean-up."""

    @property
    def blocks_other_stops(self) -> bool:
        """Whether no other pod instance may be stopped on purpose, even if the targets seem up."""
        run = self.context.run
        if run.phase is DrillPhase.RECOVERING:
            # For example, after a short power cut Mesos may still report dead tasks as running.
            # `services` is empty before the first step after a failover.
            return bool(self.context.services and self.driver.why_effects_pending())
        # These faults are ordinary operations, such as a move, for which the usual rules apply.
        if run.spec.fault in kinds.SCHEDULER_OPERATIONS:
            return False
        return run.phase in (DrillPhase.FAULT, DrillPhase.UNDOING)

    @property
    def blocks_volume_growth(self) -> bool:
        """Whether volumes must not grow automatically now.

        The drill has freed the volume that it had filled, but the last measurement may still show
        it as full.
        """
        run = self.context.run
        return run.spec.fault is Fault.FILL_VOLUME and run.phase is DrillPhase.RECOVERING

    def on_stop_command(self, operator: str) -> str:
        """Carry out `holdfast drill stop`, and return the message for the operator.

        A second stop, after the fault is undone, ends the drill without reading back.
        """
        context = self.context
        run = context.run
        if run.spec.fault is Fault.WATCH and run.phase is DrillPhase.FAULT:
            # This is the normal end of a WATCH, so the drill keeps its verdict.
            context.enter_phase(DrillPhase.UNDOING)
            return f"{run.name} ends, and reads back what was written"
        if (
            run.phase is DrillPhase.READING
            and not run.stopped
            and context.has_finding(DrillCheck.DATA)
        ):
            return f"{run.name} has its verdict, and ends in a moment"

        # `run.stopped` is the reason of an earlier stop, or "".
        self._end_quickly = bool(run.stopped) and run.phase in (
            DrillPhase.RECOVERING,
            DrillPhase.READING,
        )
        context.update_run(cancelled=True)
        context.stop_drill(f"on the order of {operator or 'an operator'}")
        if self._end_quickly:
            return f"{run.name} ends now, without reading back what was written"
        return (
            f"{run.name} is being stopped. `holdfast drill report` shows when its fault is undone."
            " It then reads back what was written; to end it without that, repeat the command"
        )

    def step(self) -> None:
        """Advance the drill through as many phases as is possible now."""
        context = self.context
        if self._first_step_at is None:
            self._first_step_at = context.now
            if context.inherited:
                self._resume_after_failover()
        self._stop_if_service_changed()
        # Once the final read has decided the check DATA, late reports of writes are ignored. The
        # drill's report must not count writes that the read has not searched for.
        if not context.has_finding(DrillCheck.DATA):
            self.probe.collect_reports()

        step_of_phase = {
            DrillPhase.STARTING: self._step_starting,
            DrillPhase.FAULT: self._step_fault,
            DrillPhase.UNDOING: self._step_undoing,
            DrillPhase.RECOVERING: self._step_recovering,
            DrillPhase.READING: self._step_reading,
        }
        while context.run.phase is not DrillPhase.ENDED:
            phase = context.run.phase
            if phase is not DrillPhase.READING:
                self.probe.keep_writing()
            if phase in (DrillPhase.UNDOING, DrillPhase.RECOVERING):
                self.verdict.observe()
            step_of_phase[phase]()
            if context.run.phase is phase:
                return
            if context.services_to_step:
                # The drill has changed a service, whose snapshot is outdated until its next step.
                return

    def _resume_after_failover(self) -> None:
        """Continue a previous scheduler's drill, or stop it if its measurements are spoiled."""
        context = self.context
        run = context.run
        context.add_to_timeline(
            TimelineEntryKind.SCHEDULER, "another scheduler goes on with the drill"
        )
        # `observed` is the time up to which the probe's writes are known.
        last_activity_at = max(run.observed or 0.0, run.phase_at)
        downtime = context.now - last_activity_at
        still_writes = run.phase is not DrillPhase.READING
        # The probe's writers stop when their lease expires, which would count as a gap in writes.
        if still_writes and downtime > LEASE_SECONDS - RENEW_SECONDS:
            context.stop_drill(
                f"no scheduler ran for {duration(downtime)}, so the probe has paused"
            )
        elif downtime < -MAX_CLOCK_SKEW_SECONDS:
            # The stored times are in the future. They would show false gaps, and hide real gaps.
            context.update_run(phase_at=context.now, observed=context.now)
            if still_writes:
                context.stop_drill(
                    f"the clock of this scheduler is {duration(-downtime)} behind the last one's"
                )

    def _stop_if_service_changed(self) -> None:
        """Follow the current svc.yml, and stop the drill if it can no longer give a verdict."""
        context = self.context
        run = context.run
        ledger = context.ledger
        if ledger.service.drills is not None:
            self.probe.spec = ledger.service.drills.probe

        if ledger.uninstalling is not None:
            self._end_quickly = True
            context.stop_drill("the service is being uninstalled")
        elif self.probe.spec is _NO_PROBE:
            self._end_quickly = True
            context.stop_drill("drills were turned off")
        elif run.phase is DrillPhase.READING:
            return  # The changes below do not disturb the final read.
        elif ledger.service.drills is None:
            context.stop_drill("drills were turned off")
        elif ledger.target_id != run.config_id and run.spec.fault is not Fault.WATCH:
            context.stop_drill("the service got another definition")
        elif self.probe.is_record_full:
            context.stop_drill("the probe was interrupted so often that its record is full")

    def _seconds_in_phase(self) -> float:
        """Return for how long this scheduler has been able to work on the current phase.

        The time starts again after a failover and after a new subscription to Mesos.
        """
        context = self.context
        view = context.view
        if not view.connected:
            return 0.0
        # `mesos_link.changed_at` is when the subscription began.
        since = max(context.run.phase_at, self._first_step_at or 0.0, view.mesos_link.changed_at)
        return context.now - since

    # -- STARTING -----------------------------------------------------------------------------

    def _step_starting(self) -> None:
        context = self.context
        if not context.is_cut_short:
            is_probe_tested = self._test_probe()
            # A failed test cuts the drill short.
            if is_probe_tested and not context.is_cut_short:
                reason = request_clearance(context, self.probe, self.driver)
                if reason is None:
                    self._begin_fault()
                    return
                if self._seconds_since_probe_test() > CLEARANCE_SECONDS:
                    context.stop_drill(f"no fault was caused: {reason}")
        if context.is_cut_short:
            # No fault was caused, so nothing needs to be undone.
            self.probe.cancel_job()
            context.enter_phase(DrillPhase.READING)

    def _test_probe(self) -> bool:
        """Wait for the first writes, and read them back. Return whether that read is decided."""
        context = self.context
        write_count = count_writes(acknowledged_writes(context.run))
        if write_count >= WRITES_BEFORE_FIRST_READ:
            return self._first_read.step()
        if write_count and self._seconds_in_phase() >= FIRST_READ_SECONDS:
            return self._first_read.step()
        if self._seconds_in_phase() > FIRST_WRITE_SECONDS:
            text = f"before any fault, no write was acknowledged in {FIRST_WRITE_SECONDS:.0f} s"
            context.fail_check(DrillCheck.PROBE, text + self.probe.error_suffix)
        return False

    def _seconds_since_probe_test(self) -> float:
        """Return the time since the probe passed its test, or since a later failover."""
        findings = self.context.run.findings
        tested_at = next(finding.at for finding in findings if finding.check is DrillCheck.PROBE)
        return self.context.now - max(tested_at, self._first_step_at or 0.0)

    def _begin_fault(self) -> None:
        context = self.context
        context.inherited = False  # This scheduler sees the fault from its beginning.
        seconds = kinds.duration_seconds(context.run.spec)
        context.update_run(
            ordered_at=context.now,
            deadline=context.now + seconds if seconds else None,
            before=forgiving.failure_histories(context),
        )
        context.enter_phase(DrillPhase.FAULT)
        self.driver.begin()

    # -- FAULT and UNDOING --------------------------------------------------------------------

    def _step_fault(self) -> None:
        context = self.context
        is_fault_over = False
        if not context.is_cut_short:
            is_fault_over = self.driver.poll()
        self.verdict.observe()
        if is_fault_over or context.is_cut_short or self._is_time_to_undo():
            context.enter_phase(DrillPhase.UNDOING)

    def _is_time_to_undo(self) -> bool:
        """Return whether a lasting fault has reached its deadline, or has shown enough."""
        run = self.context.run
        if run.deadline is None:
            return False
        undo_at = run.deadline
        if run.spec.fault in kinds.SIMULATED_REBOOTS and run.fault_at:
            # The frozen tasks must be killed before their executors thaw them at the deadline.
            undo_at -= kinds.REBOOT_LEAD_SECONDS
        if self.context.now >= undo_at:
            return True

        if run.spec.seconds or run.spec.fault in (Fault.WATCH, Fault.LOSE_ZOOKEEPER):
            return False  # A fault with an explicit duration, or of these kinds, lasts its time.
        if run.fault_at is None:
            return False
        # Any other fault ends early, once an operator was notified and writes succeed again.
        if not self.verdict.is_notification_settled or not self.driver.may_end_early():
            return False
        if run.only_copy:
            return True  # No instance stands in for the target, so no write can succeed.
        if run.spec.fault is Fault.LOSE_MASTER:
            return True  # No report of the probe arrives. Gaps in the writes are judged afterwards.
        return self.probe.writes_succeed(since=run.fault_at)

    def _step_undoing(self) -> None:
        context = self.context
        if not self.driver.undo():
            return
        if context.run.fault_at is None and not context.is_cut_short:
            context.stop_drill("the time of the fault was over before it began")
        context.enter_phase(DrillPhase.RECOVERING)

    # -- RECOVERING ---------------------------------------------------------------------------

    def _step_recovering(self) -> None:
        context = self.context
        forgiving.forgive_drill_failures(context)
        # After the recovery, the drill may still have to wait for the notification of an operator.
        if not self._check_recovery():
            return
        if context.is_cut_short or not self.verdict.awaits_notification:
            self.driver.conclude()
            self.verdict.conclude()
            context.enter_phase(DrillPhase.READING)

    def _check_recovery(self) -> bool:
        """Decide the check RECOVERY. Return whether the wait for the recovery is over."""
        context = self.context
        run = context.run
        reason = self._why_not_recovered()
        # `well_at` is the time at which an earlier step has found the service healthy.
        if run.well_at is not None:
            return True
        # The check applies only to a drill that has caused and undone a fault, and was not stopped.
        # `fault_may_persist` means that the undoing has failed.
        had_fault = run.fault_at is not None and run.spec.fault is not Fault.WATCH
        check_applies = had_fault and not run.stopped and not run.fault_may_persist

        if reason is None:
            context.update_run(well_at=context.now)
            if check_applies:
                text = "no condition is open, and writes are acknowledged"
                context.add_to_timeline(TimelineEntryKind.WELL, text)
                context.pass_check(DrillCheck.RECOVERY, "all was well again")
            return True
        if self._seconds_in_phase() > run.spec.max_recovery:
            if check_applies:
                limit = duration(run.spec.max_recovery)
                context.fail_check(DrillCheck.RECOVERY, f"not well again after {limit}: {reason}")
            return True
        # To wait is pointless if the fault may still be in effect.
        return self._end_quickly or run.fault_may_persist

    def _why_not_recovered(self) -> str | None:
        """Return why the service has not recovered, or None if it is healthy and accepts writes."""
        if reason := self._why_service_unhealthy():
            return reason
        if not self.probe.writes_succeed(since=self.context.run.phase_at):
            return f"no write is acknowledged{self.probe.error_suffix}"
        return None

    def _why_service_unhealthy(self) -> str | None:
        """Return which problem or work the drill still waits for, or None.

        A stopped drill waits for its own targets, but not for other conditions or operations.
        """
        context = self.context
        run = context.run
        view = context.view
        if run.spec.fault is Fault.WATCH:
            return None
        # `maintenance.down` has the instances that count as down, for whatever reason.
        down_names = [name for name in run.instances if name in view.maintenance.down]
        if down_names:
            if context.conditions:
                return context.conditions[0].text
            return f"{', '.join(down_names)} is down"
        if view.mesos_link.reconciling:
            return "Mesos has not reported all tasks yet"
        if context.conditions and not run.stopped:
            worst = context.conditions[0]
            return f"{worst.code}: {worst.text}"
        if reason := self.driver.why_effects_pending():
            return reason
        if run.stopped:
            return None
        return safety_rules.why_operation_blocks(view, Activity.DRILL_END)

    # -- READING ------------------------------------------------------------------------------

    def _step_reading(self) -> None:
        context = self.context
        have_writers_ended = self.probe.stop_writing()
        if not self._end_quickly and not self._read_back_and_clean(have_writers_ended):
            return
        self.probe.cancel_job()
        context.update_run(
            phase=DrillPhase.ENDED, phase_at=context.now, ended_at=context.now, before=()
        )
        result_text = _RESULT_TEXTS[str(context.run.result)]
        context.add_to_timeline(TimelineEntryKind.ENDED, f"the drill has {result_text}")

    def _read_back_and_clean(self, have_writers_ended: bool) -> bool:
        """Work on the final read and the clean-up. Return True when both are over."""
        context = self.context
        if not have_writers_ended and self._seconds_in_phase() < FINAL_REPORT_SECONDS:
            return False
        if not context.view.connected:
            return False
        was_fault_requested = context.run.ordered_at is not None
        if was_fault_requested and not self._final_read.step():
            return False
        # If writes are lost or unreadable, the probe's data stays for an investigation.
        if self.probe.spec.clean and not context.run.lacks_writes:
            return self._clean_up()
        return True

    def _clean_up(self) -> bool:
        """Run the probe's `clean`, and return whether it has ended. An error fails no check."""
        result = self.probe.poll_job(drill.CLEAN)
        if result is None:
            return False
        if result.failure:
            text = f"what the probe wrote is still there: `clean` failed: {result.failure}"
            self.context.add_to_timeline(TimelineEntryKind.ENDED, text)
        return True
