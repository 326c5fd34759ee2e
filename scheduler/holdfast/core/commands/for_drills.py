"""What a drill uses of a service's core: its gate, and its commands."""

from collections.abc import Callable, Sequence

from holdfast.core import orders as od
from holdfast.core.disruption.gate import Action, Gate, Rule, StopRequest
from holdfast.core.effects import Effect, Reply
from holdfast.core.instances.activity import EVERY, announce
from holdfast.core.instances.activity_table import Activity
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger


class ForDrills:
    """What these methods store or send leaves with the core's next step."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        carry_out: Callable[[od.Command, float], list[Effect]],
    ) -> None:
        self._ledger, self._out, self._gate, self._carry_out = ledger, out, gate, carry_out
        self.has_asked = False
        """Whether the last refusal may have put a question to a disruption check."""

    def refusal(self, names: Sequence[str], drill: str, replaces: bool, now: float) -> str:
        """Return why these instances must not go down together; "" if they may."""
        action = Action.DRILL_REPLACE if replaces else Action.DRILL
        reason = Cause(CauseCode.OPERATOR_COMMAND, f"the drill {drill}")
        self.has_asked = False
        for pod in filter(None, map(self._ledger.pods.get, names)):
            tasks = [task.name for task in pod.tasks if not task.dead]
            request = StopRequest(action, pod, tasks, reason, together=names)
            if (denial := self._gate.denial(request, now)) is not None:
                self.has_asked = denial.rule is Rule.CHECK
                return f"{pod.name}: {denial.reason.text}"
        return ""

    def passed(self, names: Sequence[str]) -> None:
        """They go down now."""
        for name in names:
            self._gate.checks.done(name)

    def hold(self, names: frozenset[str], has_filled: bool) -> None:
        """Keep other instances from being stopped on purpose while a drill has taken these."""
        taken = ", ".join(sorted(names))
        why = f"a drill has taken {taken}, until `holdfast drill stop` or its end"
        others = {EVERY: why, **dict.fromkeys(names, "")} if names else {}
        announce(self._ledger, Activity.DRILL, others)
        filled = {EVERY: "a drill may have filled a volume"} if has_filled or names else {}
        announce(self._ledger, Activity.FILLED, filled)

    def order(self, command: od.Command, now: float) -> Reply | None:
        """Carry out a command. Return None while somebody is asked first."""
        effects = self._carry_out(command, now)
        self._out.send(*(each for each in effects if not isinstance(each, Reply)))
        return next((each for each in effects if isinstance(each, Reply)), None)
