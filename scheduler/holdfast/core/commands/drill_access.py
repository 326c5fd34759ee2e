"""The interface through which a drill uses a service's core.

A *drill* causes a failure on purpose, such as killing a task, and checks that the service survives.
Drills run outside the core (`core/drills/`), because one drill may hit several services. A drill
needs three things from each core:

- The permission of the *gate*, which decides whether a pod instance may be stopped on purpose. So a
  drill respects `max-unavailable`, and the *disruption check*: a command or URL in svc.yml that
  says whether tasks may stop now.
- A guarantee that the core stops no other instance on purpose while the drill runs.
- A way to give commands as an operator does, such as `pod replace`.
"""

from collections.abc import Callable, Sequence

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest, StopRule
from holdfast.core.effects import Effect, Reply
from holdfast.core.instances.activity import ALL_INSTANCES, announce
from holdfast.core.instances.activity_table import Activity
from holdfast.core.operator_commands import Command
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger


class DrillAccess:
    """A drill's access to one core.

    The methods are called between the core's steps. The records that they change and the effects
    that they produce are returned by the core's next step.
    """

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        gate: Gate,
        carry_out_command: Callable[[Command, float], list[Effect]],
    ) -> None:
        self._ledger = ledger
        self._outbox = outbox
        self._gate = gate
        self._carry_out_command = carry_out_command
        """Returns a command's effects with its reply, or no effect if the command must wait."""
        self.has_asked_disruption_check = False
        """Whether the last call of `why_stop_refused` may have made a request to the disruption
        check. The core must then make a step, so that the request is sent."""

    def why_stop_refused(
        self, names: Sequence[str], drill_name: str, ends_in_replace: bool, now: float
    ) -> str | None:
        """Return why these instances must not go down together, or None if they may.

        `ends_in_replace` says that the drill replaces the instances by ones with EMPTY volumes.
        """
        action = StopAction.DRILL_REPLACE if ends_in_replace else StopAction.DRILL
        cause = Cause(CauseCode.OPERATOR_COMMAND, f"the drill {drill_name}")
        self.has_asked_disruption_check = False
        for name in names:
            pod = self._ledger.pods.get(name)
            if pod is None:
                continue
            task_names = [task.name for task in pod.tasks if not task.dead]
            request = StopRequest(action, pod, task_names, cause, stopping_together=names)
            denial = self._gate.check_stop(request, now)
            if denial is not None:
                # CHECK is the rule that asks the disruption check. It denies until that approves.
                self.has_asked_disruption_check = denial.rule is StopRule.CHECK
                return f"{pod.name}: {denial.reason.text}"
        return None

    def record_stop(self, names: Sequence[str]) -> None:
        """Record that these instances go down now. Earlier disruption checks no longer count."""
        for name in names:
            self._gate.disruption_checks.on_stop(name)

    def block_other_stops(self, hit_names: frozenset[str], has_filled_volume: bool) -> None:
        """Keep all other instances from being stopped on purpose while a drill hits `hit_names`.

        An empty set ends that. A drill may fill a volume on purpose, which must not make the volume
        grow. So automatic growth is also blocked during a drill, and while `has_filled_volume`.
        """
        # `announce` makes other operations wait. It takes, by instance, the reason that they show.
        # ALL_INSTANCES stands for each instance that is not listed, and "" exempts an instance.
        drill_reasons: dict[str, str] = {}
        if hit_names:
            listed = ", ".join(sorted(hit_names))
            reason = f"a drill has taken {listed}, until `holdfast drill stop` or its end"
            drill_reasons = {ALL_INSTANCES: reason, **dict.fromkeys(hit_names, "")}
        announce(self._ledger, Activity.DRILL, drill_reasons)

        filled_reasons: dict[str, str] = {}
        if has_filled_volume or hit_names:
            filled_reasons = {ALL_INSTANCES: "a drill may have filled a volume"}
        announce(self._ledger, Activity.FILLED, filled_reasons)

    def run_command(self, command: Command, now: float) -> Reply | None:
        """Carry out a command, and return its reply. None means: wait, and try it again later."""
        effects = self._carry_out_command(command, now)
        # The reply is for the drill, not for the API, so it stays out of the outbox.
        self._outbox.send(*(effect for effect in effects if not isinstance(effect, Reply)))
        return next((effect for effect in effects if isinstance(effect, Reply)), None)
