"""The base class of the drivers that cause and undo the fault of a drill.

A *drill* causes one fault on purpose, such as freezing a task. The drill's state machine calls its
driver in this sequence:

1. `prepare`, until the fault can be requested.
2. `begin`, once.
3. `poll`, in each step of the scheduler while the fault lasts.
4. `undo`, in each step until it returns True.
5. `conclude`, once, after the wait for the service's recovery.

A request does not prove that the fault has happened, or has ended. A driver waits for evidence, and
then calls `record_fault_began` or `record_fault_undone`.

After a failover of the scheduler, a new driver continues from the drill's stored record,
`context.run`. So `poll` and `undo` must work in a driver whose `begin` was never called.
"""

from holdfast.core import events as ev
from holdfast.core.drills.context import DrillContext
from holdfast.core.records.drills import DrillCheck, TimelineEntryKind

CONFIRMATION_SECONDS = 30.0
"""How long a driver waits for evidence that a fault has begun, or has ended."""
LATE_UNDO_SECONDS = 10.0
"""If a fault ends more than this long after its deadline, the drill's report says so."""


class FaultDriver:
    """The logic for one kind of fault. The defaults suit a fault that needs no undoing."""

    def __init__(self, context: DrillContext) -> None:
        self.context = context
        """The drill's record, its service, and the current time."""

    def prepare(self) -> bool:
        """Gather the information that `begin` needs. Return whether `begin` can be called now."""
        return True

    def begin(self) -> None:
        """Request the fault. The time of the request, `run.ordered_at`, is stored in this step."""

    def poll(self) -> bool:
        """Check for evidence that the fault has begun. Return whether the fault is over."""
        raise NotImplementedError

    def may_end_early(self) -> bool:
        """Return False while the driver has work to do before the fault is undone."""
        return True

    def undo(self) -> bool:
        """Work on ending the fault. Return True once it is over, or the check UNDONE has failed."""
        return True

    def why_effects_pending(self) -> str | None:
        """Return a consequence of the fault that the service's status does not show yet, or None.

        The service does not count as recovered while there is such a consequence.
        """
        return None

    def conclude(self) -> None:
        """Stop the drill without a verdict if the fault has not tested what it should test."""

    def on_shell_command_ended(self, event: ev.FaultCommandEnded) -> None:
        """Handle the result of a shell command that causes or undoes the fault."""

    def record_fault_began(self, at: float, text: str) -> None:
        """Record that the fault took effect at the time `at`. Only the first call counts."""
        context = self.context
        run = context.run
        if run.fault_at is not None:
            return
        at = max(at, run.ordered_at or at)  # The fault cannot precede its request.
        context.update_run(fault_at=at)
        context.add_to_timeline(TimelineEntryKind.FAULT, text, at)

    def record_fault_undone(self, at: float, text: str) -> None:
        """Record that the fault ended at `at`, and pass the check UNDONE. The first call counts."""
        context = self.context
        run = context.run
        if run.undone_at is not None:
            return
        at = max(at, run.fault_at or at)  # The end cannot precede the beginning.
        seconds_late = at - (run.deadline or at)
        if seconds_late > LATE_UNDO_SECONDS:
            text += f", {seconds_late:.0f} s after its time"
        context.update_run(undone_at=at)
        context.add_to_timeline(TimelineEntryKind.UNDONE, text, at)
        context.pass_check(DrillCheck.UNDONE, text)
