"""The shared checks of all commands that stop a pod instance, such as `pod restart`.

The *gate* (`disruption/gate.py`) is the one place that decides whether an instance may be stopped
on purpose. It applies a list of rules, and returns the first rule that forbids the stop. One rule
is `max-unavailable` (BUDGET). Another asks the *disruption check* (CHECK), a command or URL in
svc.yml that says whether tasks may stop now. This module asks the gate for a command, and turns a
denial into a message that says what the operator can do.

A *writer* is an unreachable task that may still write to an external (Docker or CSI) volume. The
instance cannot start elsewhere while there is a writer, so replies mention the writers.
"""

from collections.abc import Callable, Container, Sequence
from math import ceil

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import CAN_START, StopAction, StopRequest, StopRule
from holdfast.core.errors import CommandDeferred, Conflict
from holdfast.core.instances.replace import BY_COMMAND
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.external_writers import (
    PossibleWriter,
    blocked_start_message,
    unreachable_writers,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.tasks.readiness import Readiness

_REFUSAL_BY_RULE = {
    # CAN_START has the rules that make sure of the next launch, such as that its secrets exist.
    **dict.fromkeys(CAN_START, "{name} was not stopped, because it could not start again: {why}"),
    # The operator's policy allows the instance no new agent, or no new volumes.
    StopRule.GUARDRAILS: "{name} was left as it is: {why}. Nothing was changed",
    # The agent is deactivated in Mesos.
    StopRule.ACTIVE: (
        "{name} was not stopped, because it could not start again: {why}. To stop it all"
        " the same, repeat the command with --force"
    ),
    # The instance's volumes in Ceph accept no writes, or could not be attached again.
    StopRule.STORAGE: (
        "{name} was left as it is, because it could not start again: {why}. To go on all"
        " the same, repeat the command with --force"
    ),
    # The pending update needs a feature that an agent lacks.
    StopRule.SUPPORTED: "{name} was not stopped: {why}. First undo the update with `holdfast update"
    " rollback`. If another agent can run it, repeat the command with --force.",
    # The next container image was neither checked in its registry nor run before.
    StopRule.IMAGE: "{name} was not stopped: {why}. To try the image on this instance, repeat the"
    " command with --force",
    # The instance's volumes in Ceph accept no writes.
    StopRule.STOPPABLE: "{name} was left as it is: {why}. To go on all the same, repeat the command"
    " with --force",
    StopRule.BUDGET: "{why}. Nothing was changed. Wait until it is up{wait}, or repeat the command"
    " with --force",
    # Like BUDGET, but instances that fail their readiness check count as down, too.
    StopRule.READY: (
        "{why}. Nothing was changed. `holdfast status` tells why. Repair or restart that"
        " instance first, or repeat the command with --force"
    ),
    # A conflicting operation is under way.
    StopRule.ACTIVITY: "{name} was not stopped, because {why}. Repeat the command when that has"
    " ended, or now with --force",
    StopRule.CHECK: "the disruption check of {name} does not allow stopping it: {why}. Nothing was"
    " changed. Repeat the command later, or now with --force",
}
"""The reply for each rule that can forbid a stop. `name` is the instance, `why` is the gate's
reason, and `wait` is an estimate of the waiting time, or ""."""

_DEFAULT_REFUSAL = "{name} was not stopped: {why}"
"""The reply for all other rules."""


class StopChecks:
    """The access of commands to the gate, and to the writers of an instance."""

    def __init__(
        self,
        ledger: Ledger,
        gate: Gate,
        unreachable_agents: UnreachableAgents,
        request_all_offers: Callable[[float], None],
    ) -> None:
        self._ledger = ledger
        self._gate = gate
        self._unreachable_agents = unreachable_agents
        self._request_all_offers = request_all_offers
        """Revives offers for a while, so that the core sees the resources that it must release."""

    def require_stop_allowed(
        self,
        action: StopAction,
        name: str,
        now: float,
        skipped_rules: Container[StopRule] = (),
        task_names: Sequence[str] | None = None,
    ) -> None:
        """Return if the gate lets the tasks of the instance `name` stop. Otherwise raise Conflict.

        `action` selects the gate's rules. Without `task_names`, all tasks that may be running stop.
        Raises CommandDeferred while the service's disruption check has not answered.
        """
        pod = self._ledger.pods.get(name)
        if pod is None:
            return  # nothing would stop, and the command itself reports the unknown name
        if task_names is None:
            task_names = [task.name for task in pod.tasks if not task.dead]
        request = StopRequest(action, pod, task_names, BY_COMMAND, skipped_rules)
        denial = self._gate.check_stop(request, now)
        if denial is None:
            return

        reason = denial.reason.text
        if denial.rule is StopRule.CHECK:
            # The gate also denies while the check has not answered. Only after a real refusal does
            # the reason have `until`, the time at which the check will be asked again.
            check_has_answered = denial.reason.until is not None
            if not check_has_answered:
                raise CommandDeferred
            # Drop the remembered refusal, so that a repeated command asks the check immediately.
            # The call returns the check's own text of that refusal.
            reason = self._gate.disruption_checks.forget_answers(
                name, action.value.kind, BY_COMMAND.code
            )
        wait = self._estimate_wait(pod.type, now) if denial.rule is StopRule.BUDGET else ""
        template = _REFUSAL_BY_RULE.get(denial.rule, _DEFAULT_REFUSAL)
        raise Conflict(template.format(name=name, why=reason, wait=wait))

    def _estimate_wait(self, pod_type: str, now: float) -> str:
        """Return a phrase that says when `max-unavailable` allows a stop; "" if that is unknown.

        The time is known only if all instances that count as down are serving again, and merely
        have to stay ready for `min-ready-secs`.
        """
        # This has only the instances that count as down, each with whether it serves again.
        is_serving_by_name = self._gate.down.current_of_type(pod_type)
        readiness = Readiness(self._ledger)
        available_times = []
        for name in is_serving_by_name:
            pod = self._ledger.pods[name]
            for task in pod.servers:
                if task.min_ready_since is not None:  # its `min-ready-secs` are running
                    available_times.append(readiness.wait_ends_at(pod, task))
        if not available_times or not all(is_serving_by_name.values()):
            return ""
        seconds = max(ceil(max(available_times) - now), 1)
        return f" for long enough, in about {seconds} s"

    def are_task_states_current(self, now: float) -> bool:
        """Return whether Mesos has reported the state of all tasks, with no update left unread."""
        # `is_reconciled` is updated only after the commands of a step, so it may still be True
        # after a disconnection in this step. `is_stale` has the current state.
        return self._gate.is_reconciled and not self._gate.freshness.is_stale(now)

    def writers(self, name: str) -> list[PossibleWriter]:
        """Return the unreachable tasks that may write to the external volumes of the instance."""
        _, _, index = name.rpartition("-")
        if not index.isdecimal():
            return []  # this is no instance's name, which the command itself reports
        return unreachable_writers(self._ledger, name, self._unreachable_agents.unreachable_since)

    def remark_on_writers(self, name: str) -> str:
        """Return a sentence to append to the reply if writers delay the instance's start, or ""."""
        writers = self.writers(name)
        if not writers:
            return ""
        return f". {name} waits: {blocked_start_message(self._ledger, name, writers)}"

    def after_leaving_agent(self, name: str, now: float) -> str:
        """Finish a command that took the instance off its agent. Return `remark_on_writers`."""
        # Earlier answers of the disruption check must not count for the next stop.
        self._gate.disruption_checks.on_stop(name)
        self._request_all_offers(now)
        return self.remark_on_writers(name)
