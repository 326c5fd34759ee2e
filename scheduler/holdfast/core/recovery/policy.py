"""Replaces failed pod instances, or fails them over, when their decision is due."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TypeGuard

from holdfast.core.disruption.gate import Action, Gate, StopRequest
from holdfast.core.instances.availability import away_since
from holdfast.core.instances.replace import ORDERED, before_last_move, replace_pod
from holdfast.core.instances.requirement import Reason
from holdfast.core.offers.duplicates import Duplicates
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.assessment import Assessment
from holdfast.core.recovery.decision import (
    WAITS_FOR_DUPLICATE,
    Choice,
    RecoveryDecision,
)
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.replicated.failover import fail_over
from holdfast.service.instance_names import type_of

SETTLE_SECONDS = 60.0
"""After a subscription, how long agents may take to offer what they have: an instance that is down
on record may only wait for that."""

HEARD_SECONDS = 15.0
"""That Mesos tells nothing of a task counts only if offers still came so shortly before the
deadline. Else the event stream may be broken."""

BY_POLICY = Cause(CauseCode.POLICY_REPLACE, "replaced by policy")

MOST_REPLACED = 40
"""So many instances are replaced in one step."""

_ACTIONS = {Choice.REPLACE: Action.POLICY, Choice.FAILOVER: Action.FAILOVER}


class RecoveryPolicy:
    """Follows the records of a ledger, and replaces what is due."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        unreachable: UnreachableAgents,
        duplicates: Duplicates,
        new_id: Callable[[], str],
    ) -> None:
        self._ledger = ledger
        self._out = out
        self._gate = gate
        self._unreachable = unreachable
        self._duplicates = duplicates
        self._new_id = new_id
        self.assessment = Assessment(ledger, out, gate, unreachable, duplicates)
        self._held_up: dict[str, Reason] = {}
        """Why those are not replaced whose time has come."""
        self.unfinished = False
        """Whether `act` has left work for the next step."""

    @property
    def verdicts(self) -> Mapping[str, RecoveryDecision]:
        """By pod instance."""
        verdicts = self.assessment.verdicts
        for name, why in self._held_up.items():
            if (each := verdicts.get(name)) is not None:
                verdicts = verdicts.put(replace(each, reason=f"{each.reason}; but {why.text}"))
        return verdicts

    def act(
        self, subscribed: float | None, unanswered: Callable[[str], bool], now: float
    ) -> list[str]:
        """Decide, replace what is due, and return whom.

        `subscribed` is since when Mesos is heard, None when it is not; `unanswered` tells whether
        Mesos still owes an answer about a task. What is not known is not acted on.
        """
        assessment, self._held_up = self.assessment, {}
        assessment.renew(now)
        replaced = []
        if subscribed is not None:
            replaced = self._carry_out(subscribed + SETTLE_SECONDS, unanswered, now)
            if replaced:
                assessment.renew(now)
        while subscribed is not None and len(replaced) < MOST_REPLACED:
            if (due := self._next_due(subscribed, unanswered, now)) is None:
                break
            self._replace(due, now)
            assessment.renew(now)
            replaced.append(due.pod)
        self.unfinished = assessment.reviews or len(replaced) >= MOST_REPLACED
        return replaced

    def _next_due(
        self, subscribed: float, unanswered: Callable[[str], bool], now: float
    ) -> RecoveryDecision | None:
        """Return a decision to carry out, made of all that is known now."""

        def is_due(each: RecoveryDecision | None) -> TypeGuard[RecoveryDecision]:
            return (
                each is not None
                and each.choice in _ACTIONS
                and self._earliest(each, subscribed) <= now
                and self._is_known(each, unanswered)
            )

        for name in self.assessment.past_deadline(now):
            if not is_due(self.assessment.verdicts.get(name)):
                continue
            due = self.assessment.confirmed(name, now)
            if is_due(due) and self._may_stop(_ACTIONS[due.choice], name, BY_POLICY, now):
                return due
        return None

    def _carry_out(
        self, settled: float, unanswered: Callable[[str], bool], now: float
    ) -> list[str]:
        """Replace what was ordered replaced, if its time has come and it is not back; whom."""
        replaced = []
        for name in sorted(self.assessment.ordered):
            pod = self._ledger.pods[name]
            if pod.has_live_tasks and away_since(pod, self._unreachable.away) is None:
                self._ledger.put_pod(replace(pod, replace_at=None))
                text = f"{name} is back with its data: its replacement is cancelled"
                self._out.log(text)
                continue
            due = pod.replace_at is not None and now >= max(pod.replace_at, settled)
            if not due or any(unanswered(task.id) for task in pod.tasks):
                continue
            if name in self._duplicates.advice():
                self._held_up[name] = Reason(f"its ordered replacement waits {WAITS_FOR_DUPLICATE}")
            elif self._may_stop(Action.DELAYED_REPLACE, name, ORDERED, now):
                self._gate.checks.done(name)
                self._out.log(replace_pod(self._ledger, name, self._new_id, now))
                replaced.append(name)
        return replaced

    def _is_known(self, due: RecoveryDecision, unanswered: Callable[[str], bool]) -> bool:
        """Return whether Mesos has answered for its tasks, or is not going to."""
        pod = self._ledger.pods[due.pod]
        if pod.has_live_tasks:
            return self._unreachable.last_offer >= (due.deadline or 0.0) - HEARD_SECONDS
        return not any(unanswered(task.id) for task in pod.tasks)

    def _earliest(self, due: RecoveryDecision, subscribed: float) -> float:
        deadline = due.deadline or 0.0
        if due.cause is FailureCause.MARKED_GONE:
            # It may have waited for a duplicate, which only the first offers show again.
            has_waited = due.choice is Choice.REPLACE and deadline < subscribed
            return subscribed + SETTLE_SECONDS if has_waited else deadline
        if due.choice is Choice.FAILOVER and due.cause is not FailureCause.DOWN:
            return deadline  # Mesos has answered for its tasks, and nothing is given up
        policy = self._ledger.service.pod(type_of(due.pod)).replacement
        settle = SETTLE_SECONDS if policy is None else min(SETTLE_SECONDS, policy.timeout)
        return max(deadline, subscribed + settle)

    def _may_stop(self, action: Action, name: str, reason: Cause, now: float) -> bool:
        pod = self._ledger.pods[name]
        tasks = [task.name for task in pod.tasks if not task.dead]
        if denial := self._gate.denial(StopRequest(action, pod, tasks, reason), now):
            self._held_up[name] = denial.reason
            return False
        if not (is_confirmed := self._gate.news.is_confirmed(now)):
            self._held_up[name] = Reason("the Mesos master has yet to confirm that it is not back")
        return is_confirmed

    def _replace(self, due: RecoveryDecision, now: float) -> None:
        self._gate.checks.done(due.pod)
        if due.choice is Choice.FAILOVER:
            text = fail_over(self._ledger, due.pod, due.reason, self._new_id, now)
            self._out.log(f"{text}: {due.reason}")
            return
        marked = due.cause is FailureCause.MARKED_GONE
        held = self._ledger.pods[due.pod].reservation
        reason = replace(BY_POLICY, text=f"{BY_POLICY}: {due.reason}")
        if marked:
            reason = Cause(CauseCode.MARKED_GONE, due.reason)
        text = replace_pod(self._ledger, due.pod, self._new_id, now, reason)
        if not marked:
            self._ledger.put_history(self._ledger.history.with_replacement(now))
        elif held is not None and held.volumes:
            text = (
                f"{due.pod} is being replaced and starts with an EMPTY volume. If the machine does"
                f" come back, `holdfast volumes restore {held.volumes[0].id}` returns to the former"
                f" data{before_last_move(self._ledger, due.pod)}"
            )
        self._out.log(f"{text}. {due.reason}")
