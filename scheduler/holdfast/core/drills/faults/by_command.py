"""Drivers for the faults of drills that a shell command causes on the scheduler's machine.

A *drill* causes a fault on purpose. Here the shell command `cmd` causes the fault, for example by
cutting a host off the network, and `undo` ends it. For the kind COMMAND both come from svc.yml. For
the other kinds they come from the *playground*, Holdfast's local test cluster. The driver only
emits the requests `BeginFault` and `UndoFault`. The scheduler's process runs the commands, also
runs `undo` at the fault's deadline, and reports each result as a `FaultCommandEnded`.

`cmd` is requested once, and never again after a failover of the scheduler. `undo` is repeated until
it succeeds or its time limit is over.

In the drill's record, `context.run`, `fault_at` and `undone_at` are None until `cmd` and `undo`
have succeeded. A drill is *cut short* if a check has failed, or it was stopped without a verdict.
"""

from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.drills import kinds
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.faults.driver import FaultDriver
from holdfast.core.drills.safety_rules import only_copies
from holdfast.core.effects import BeginFault, UndoFault
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.drills import DrillCheck, TimelineEntryKind
from holdfast.service.instance_names import type_of
from holdfast.service.model import Fault

UNDO_RETRY_SECONDS = 10.0
"""The interval at which `undo` is requested again."""
FAILING_UNDO_SECONDS = 60.0
"""The time limit for an `undo` that has failed. After it an operator must undo the fault."""
SILENT_UNDO_SECONDS = 600.0
"""The same limit for an `undo` that has not ended at all."""
REPLACE_DELAY_SECONDS = 1
"""The time from the scheduler's noticing of a lost machine until the first replacement."""
REPLACE_RETRY_SECONDS = 5.0
"""The pause after a refused replacement."""


class ShellCommandDriver(FaultDriver):
    """The driver of a fault that `cmd` causes and `undo` ends."""

    def __init__(self, context: DrillContext) -> None:
        super().__init__(context)
        self._undo_requested_at = 0.0
        """When `undo` was last requested."""
        self._undoing_since: float | None = None
        """When this scheduler began to undo the fault."""
        self._undo_error = ""
        """The last error of `undo`, or "" if it has not failed."""
        self._requested_interrupt = False
        """Whether the last request for `undo` asked to interrupt a `cmd` that still runs."""

    def begin(self) -> None:
        context = self.context
        spec = context.run.spec
        request = BeginFault(
            context.run.id,
            context.service_name,
            spec.fault,
            spec.cmd,
            spec.undo,
            self._environment(),
            kinds.duration_seconds(spec),
        )
        context.effects.append(request)

    def poll(self) -> bool:
        """Return whether the fault is over, or must be undone because its state is unknown."""
        run = self.context.run
        if self.context.inherited and run.fault_at is None:
            return True  # A previous scheduler has requested `cmd`, and its result is lost.
        return run.undone_at is not None

    def undo(self) -> bool:
        """Request `undo` repeatedly. Return True after its success, or after its time limit."""
        context = self.context
        if context.run.undone_at is not None:
            if context.run.fault_at is None and not context.is_cut_short:
                context.stop_drill(
                    "the scheduler changed, and does not know whether the fault began"
                )
            return True

        self._undoing_since = self._undoing_since or context.now
        time_limit = FAILING_UNDO_SECONDS if self._undo_error else SILENT_UNDO_SECONDS
        if context.now - self._undoing_since > time_limit:
            self._give_up_undoing()
            return True
        self._request_undo_if_due()
        return False

    def _give_up_undoing(self) -> None:
        hosts = self.context.run.hosts
        reason = f"`undo` fails: {self._undo_error}" if self._undo_error else "`undo` has not ended"
        location = f" on {', '.join(hosts)}" if hosts else ""
        text = f"the fault{location} is NOT undone: {reason}. Undo it by hand"
        self.context.fail_check(DrillCheck.UNDONE, text)

    def _request_undo_if_due(self) -> None:
        context = self.context
        spec = context.run.spec
        # The scheduler's process normally runs `undo` only after `cmd` has ended. If the drill is
        # cut short, it must interrupt a `cmd` from svc.yml instead. That request is sent
        # immediately, even if no retry is due.
        interrupts = context.is_cut_short and spec.fault is Fault.COMMAND
        is_retry_due = context.now - self._undo_requested_at >= UNDO_RETRY_SECONDS
        if not is_retry_due and interrupts == self._requested_interrupt:
            return
        self._undo_requested_at = context.now
        self._requested_interrupt = interrupts
        request = UndoFault(
            context.run.id,
            context.service_name,
            spec.fault,
            spec.undo,
            self._environment(),
            interrupts,
        )
        context.effects.append(request)

    def why_effects_pending(self) -> str | None:
        """Return which targets have lost their power, but are not known to have ended; or None.

        After a short power cut, Mesos may still report the dead tasks as running.
        """
        run = self.context.run
        if run.spec.fault not in (Fault.POWER_CUT, Fault.LOSE_DISK) or run.fault_at is None:
            return None
        names = [target.instance for target in run.targets if self.context.remaining_tasks(target)]
        return f"{', '.join(names)} has not started again" if names else None

    def on_shell_command_ended(self, event: ev.FaultCommandEnded) -> None:
        ended_at = self.context.now - event.seconds_ago
        if event.undo:
            self._on_undo_ended(event.failure, ended_at)
        else:
            self._on_cmd_ended(event.failure, ended_at)

    def _on_cmd_ended(self, error: str, ended_at: float) -> None:
        """Record the result of `cmd`. `error` is "" after a success."""
        context = self.context
        if error and context.is_cut_short:
            # The drill itself may have interrupted `cmd`, so the error fails no check.
            text = f"`cmd` may have done a part: {error}"
            context.add_to_timeline(TimelineEntryKind.FAULT, text, ended_at)
        elif error:
            context.fail_check(DrillCheck.FAULT, f"the fault was not caused: {error}")
        elif context.run.spec.fault is Fault.COMMAND:
            self.record_fault_began(ended_at, "`cmd` has succeeded")
        else:
            self.record_fault_began(ended_at, "the playground has caused the fault")

    def _on_undo_ended(self, error: str, ended_at: float) -> None:
        """Record the result of `undo`. Only its first error goes into the timeline."""
        if error:
            if not self._undo_error:
                text = f"`undo` is tried again: {error}"
                self.context.add_to_timeline(TimelineEntryKind.FAULT, text, ended_at)
            self._undo_error = error
        elif self.context.run.spec.fault is Fault.COMMAND:
            self.record_fault_undone(ended_at, "`undo` has succeeded")
        else:
            self.record_fault_undone(ended_at, "the playground has ended the fault")

    def _environment(self) -> dict[str, str]:
        """Return the environment variables from which `cmd` and `undo` learn their targets."""
        run = self.context.run
        agent_ids = dict.fromkeys(target.agent_id for target in run.targets)
        return {
            "DRILL_ID": run.id,
            "DRILL_NAME": run.name,
            "DRILL_SERVICE": self.context.service_name,
            "DRILL_INSTANCES": ",".join(run.instances),
            "DRILL_HOSTS": ",".join(run.hosts),
            "DRILL_AGENT_IDS": ",".join(agent_ids),
            "DRILL_ZONE": run.zone,
            "DRILL_SECONDS": str(kinds.duration_seconds(run.spec)),
        }


class LostDiskDriver(ShellCommandDriver):
    """The driver of LOSE_DISK, which practises the permanent loss of a machine.

    The playground turns the machine off. Meanwhile this driver *replaces* the machine's pod
    instances one by one, as an operator would: each starts elsewhere with EMPTY volumes. The old
    volumes are *retired*, which means that they are kept until an operator destroys them.
    """

    def __init__(self, context: DrillContext) -> None:
        super().__init__(context)
        self._next_replace_at = 0.0
        """The earliest time of the next attempt to replace an instance."""
        self._why_not_replaced = "Mesos did not miss the agent in time"
        """The explanation to give if an instance is still not replaced when the fault ends."""

    def poll(self) -> bool:
        if self._is_replacement_due():
            names = self._unreplaced_instances()
            if names:
                self._try_replace(names[0])
        return super().poll()

    def _is_replacement_due(self) -> bool:
        """Return whether the machine is still off, and the scheduler has noticed its loss."""
        context = self.context
        run = context.run
        if run.noticed_at is None or run.undone_at is not None or context.is_cut_short:
            return False
        return context.now >= max(run.noticed_at + REPLACE_DELAY_SECONDS, self._next_replace_at)

    def may_end_early(self) -> bool:
        return not self._unreplaced_instances()

    def undo(self) -> bool:
        """Turn the machine on. Stop the drill without a verdict if a replacement is missing."""
        if not super().undo():
            return False
        names = self._unreplaced_instances()
        if names and not self.context.is_cut_short:
            reason = f"{', '.join(names)} was not replaced: {self._why_not_replaced}"
            self.context.stop_drill(reason)
        return True

    def _unreplaced_instances(self) -> list[str]:
        """Return the targets with local data that still have their original volumes."""
        ledger = self.context.ledger  # The service's current records.
        run = self.context.run
        # An instance was replaced if it has retired its volumes since the fault was requested.
        fault_requested_at = run.ordered_at or 0.0
        replaced_names = {
            retired.pod for retired in ledger.retired.values() if retired.at >= fault_requested_at
        }
        types_with_data = {pod.type for pod in ledger.service.pods if pod.may_lose_data_with_agent}
        names_with_data = [name for name in run.instances if type_of(name) in types_with_data]
        return [
            name for name in names_with_data if name in ledger.pods and name not in replaced_names
        ]

    def _try_replace(self, name: str) -> None:
        """Replace the instance once Mesos misses its tasks, if enough peers have its data."""
        context = self.context
        availability = context.view.maintenance  # It says which instances are down or in doubt.
        if context.ledger.pods[name].has_live_tasks:
            return
        # A peer that is down, is not ready, or has stopped reporting does not count as a copy.
        doubtful_names = {*availability.down, *availability.unready, *availability.overdue_reports}
        doubtful_peers = [other for other in doubtful_names if type_of(other) == type_of(name)]
        # Ask whether the data has enough copies without this instance and those peers.
        at_risk = only_copies(context.view, sorted({name, *doubtful_peers}), data_only=True)
        if name in at_risk:
            self._why_not_replaced = at_risk[name]
            return

        reply = context.run_command(cmd.ReplacePod(name))
        if reply is None:
            return  # The command has to wait. The next poll gives it again.
        self._why_not_replaced = reply.body["message"]
        if reply.outcome is CommandOutcome.DONE:
            self._next_replace_at = 0.0
            context.add_to_timeline(TimelineEntryKind.FAULT, reply.body["message"])
        else:
            self._next_replace_at = context.now + REPLACE_RETRY_SECONDS
