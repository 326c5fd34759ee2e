"""Replaces failed pod instances, or fails them over, when the deadline of their decision has come.

To *replace* an instance means to start it on another agent with EMPTY volumes. A *failover* starts
it on another agent with its replicated volumes. `assessment.py` keeps a decision with a deadline
for each failed instance. An operator can also request a *delayed replacement*, which is cancelled
if the instance comes back in time. The core calls `RecoveryPolicy.carry_out_due` in each step.

A deadline alone is not enough, because the records may be outdated. The instance may have come back
while no scheduler was subscribed. So a policy replaces nothing until all of this is true:

- Mesos has reported the instance's tasks since the scheduler subscribed.
- The agents have had a minute to make offers, or the policy's timeout if that is shorter.
- The *gate*, which has the rules for stopping an instance on purpose, agrees. One rule asks the
  service's own *disruption check*, a URL or shell command in svc.yml.
- The master has just confirmed that the scheduler has received all its status updates. It does so
  by answering the reconciliation of a made-up task (an *echo*).

An agent that an operator has marked as gone needs no timeout. But if the instance was already
stopped, Mesos reports the gone agent only in a reconciliation. The scheduler reconciles when Mesos
reports the agent as lost, and by default every 15 minutes.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest
from holdfast.core.instances.availability import agent_away_since
from holdfast.core.instances.replace import BY_COMMAND, describe_data_before_last_move, replace_pod
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.offers.duplicates import DuplicateTracker
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.assessment import RecoveryAssessment
from holdfast.core.recovery.decision import (
    WAITS_FOR_DUPLICATE,
    RecoveryChoice,
    RecoveryDecision,
)
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.replicated.failover import fail_over
from holdfast.service.instance_names import type_of

FIRST_OFFERS_SECONDS = 60.0
"""How long the agents may take after a subscription to offer their resources.

An instance that is down according to the records may only be waiting for such an offer.
"""

RECENT_OFFER_SECONDS = 15.0
"""Mesos' silence about a task counts only if an offer arrived at most this long before the
deadline. Without offers, the event stream itself may be broken."""

BY_POLICY = Cause(CauseCode.POLICY_REPLACE, "replaced by policy")
"""The stored reason of an automatic replacement."""

MAX_REPLACED_PER_STEP = 40
"""A step carries out no further decision once it has replaced this many instances."""

_GATE_ACTIONS = {
    RecoveryChoice.REPLACE: StopAction.POLICY,
    RecoveryChoice.FAILOVER: StopAction.FAILOVER,
}
"""The choices that this module carries out, each with the set of rules that the gate applies."""


class RecoveryPolicy:
    """The automatic replacements and failovers of one service. Instances are given by name."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        gate: Gate,
        unreachable: UnreachableAgents,
        duplicates: DuplicateTracker,
        new_id: Callable[[], str],
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Takes the log lines."""
        self._gate = gate
        """Decides whether an instance may be stopped."""
        self._unreachable = unreachable
        """Knows which agents are unreachable."""
        self._duplicates = duplicates
        """Knows the volumes that a second host offers, for example a clone of a machine."""
        self._new_id = new_id
        """Makes unique ids."""
        self.assessment = RecoveryAssessment(ledger, outbox, gate, unreachable, duplicates)
        """Keeps the decisions up to date."""
        self._obstacles: dict[str, WaitReason] = {}
        """By instance, why the last step did not replace it although its time had come."""
        self.unfinished = False
        """Whether `carry_out_due` has left work for the next step."""

    @property
    def decisions(self) -> Mapping[str, RecoveryDecision]:
        """The decisions by instance, for operators. The reason includes a present obstacle."""
        decisions = self.assessment.decisions
        for instance, obstacle in self._obstacles.items():
            decision = decisions.get(instance)
            if decision is not None:
                reason = f"{decision.reason}; but {obstacle.text}"
                decisions = decisions.with_decision(replace(decision, reason=reason))
        return decisions

    def carry_out_due(
        self, subscribed_at: float | None, awaits_answer: Callable[[str], bool], now: float
    ) -> list[str]:
        """Update the decisions and carry out the due ones. Return the instances concerned.

        `subscribed_at` is the time of the subscription to Mesos. It is None without a subscription,
        and while events of Mesos wait unread; nothing is carried out then. `awaits_answer` says
        whether the reconciliation of a task id is still unanswered.
        """
        self._obstacles = {}
        self.assessment.update(now)
        replaced: list[str] = []
        if subscribed_at is not None:
            replaced = self._carry_out_delayed_replacements(subscribed_at, awaits_answer, now)
            if replaced:
                self.assessment.update(now)
            while len(replaced) < MAX_REPLACED_PER_STEP:
                decision = self._next_due_decision(subscribed_at, awaits_answer, now)
                if decision is None:
                    break
                self._carry_out_decision(decision, now)
                self.assessment.update(now)  # one replacement can forbid or delay the next one
                replaced.append(decision.pod)
        self.unfinished = (
            self.assessment.has_pending_reviews or len(replaced) >= MAX_REPLACED_PER_STEP
        )
        return replaced

    def _carry_out_delayed_replacements(
        self, subscribed_at: float, awaits_answer: Callable[[str], bool], now: float
    ) -> list[str]:
        """Cancel or carry out an operator's delayed replacements. Return the replaced instances."""
        first_offers_due = subscribed_at + FIRST_OFFERS_SECONDS
        replaced = []
        for instance in sorted(self.assessment.delayed_replacements):
            pod = self._ledger.pods[instance]
            is_back = (
                pod.has_live_tasks
                and agent_away_since(pod, self._unreachable.unreachable_since) is None
            )
            if is_back:
                self._ledger.put_pod(replace(pod, replace_at=None))
                self._outbox.log(f"{instance} is back with its data: its replacement is cancelled")
                continue
            is_due = pod.replace_at is not None and now >= max(pod.replace_at, first_offers_due)
            if not is_due or any(awaits_answer(task.id) for task in pod.tasks):
                continue
            # If another host offers the instance's volumes, its data may be usable there.
            if instance in self._duplicates.advice_by_instance():
                text = f"its ordered replacement waits {WAITS_FOR_DUPLICATE}"
                self._obstacles[instance] = WaitReason(text)
            elif self._may_stop(StopAction.DELAYED_REPLACE, instance, BY_COMMAND, now):
                # An approval of the disruption check is good for one stop only.
                self._gate.disruption_checks.on_stop(instance)
                self._outbox.log(replace_pod(self._ledger, instance, self._new_id, now))
                replaced.append(instance)
        return replaced

    def _next_due_decision(
        self, subscribed_at: float, awaits_answer: Callable[[str], bool], now: float
    ) -> RecoveryDecision | None:
        """Return the first decision that may be carried out now; None if there is none."""

        def is_due(decision: RecoveryDecision) -> bool:
            return (
                decision.choice in _GATE_ACTIONS
                and self._earliest_time(decision, subscribed_at) <= now
                and self._are_task_states_known(decision, awaits_answer)
            )

        for instance in self.assessment.past_deadline(now):
            # The kept decision may be some seconds old, but is much cheaper than a fresh one.
            kept = self.assessment.decisions.get(instance)
            if kept is None or not is_due(kept):
                continue
            fresh = self.assessment.fresh_decision(instance, now)
            if fresh is None or not is_due(fresh):
                continue
            if self._may_stop(_GATE_ACTIONS[fresh.choice], instance, BY_POLICY, now):
                return fresh
        return None

    def _earliest_time(self, decision: RecoveryDecision, subscribed_at: float) -> float:
        """Return when the decision may be carried out: at its deadline, or after the first offers.

        1. The agent is marked as gone: normally at the deadline.
        2. A failover from an agent that is not available: at the deadline.
        3. Otherwise the first offers after the subscription may still let the instance restart
           where its data is. So the agents get time to make them.
        """
        deadline = decision.deadline or 0.0
        if decision.cause is FailureCause.MARKED_GONE:
            # A replacement that was due before this subscription may have been held back, because
            # another host offered the instance's volumes. That fact is not stored, so wait for the
            # first offers, which would show that host again.
            was_due_earlier = decision.choice is RecoveryChoice.REPLACE and deadline < subscribed_at
            return subscribed_at + FIRST_OFFERS_SECONDS if was_due_earlier else deadline
        if decision.choice is RecoveryChoice.FAILOVER and decision.cause is not FailureCause.DOWN:
            return deadline  # Mesos' answer about the tasks suffices, as no data is given up
        policy = self._ledger.service.pod(type_of(decision.pod)).replacement
        wait_seconds = FIRST_OFFERS_SECONDS
        if policy is not None:
            wait_seconds = min(FIRST_OFFERS_SECONDS, policy.timeout)
        return max(deadline, subscribed_at + wait_seconds)

    def _are_task_states_known(
        self, decision: RecoveryDecision, awaits_answer: Callable[[str], bool]
    ) -> bool:
        """Return whether Mesos has answered for the instance's tasks, or is not going to answer."""
        pod = self._ledger.pods[decision.pod]
        if pod.has_live_tasks:
            # The records show live tasks. So the instance counts as failed only because the master
            # does not answer for its agent. A recent offer proves that the master itself works.
            deadline = decision.deadline or 0.0
            return self._unreachable.last_offer_at >= deadline - RECENT_OFFER_SECONDS
        return not any(awaits_answer(task.id) for task in pod.tasks)

    def _may_stop(self, action: StopAction, instance: str, cause: Cause, now: float) -> bool:
        """Return whether the gate agrees and the records are current. If not, keep the obstacle."""
        pod = self._ledger.pods[instance]
        task_names = [task.name for task in pod.tasks if not task.dead]
        denial = self._gate.check_stop(StopRequest(action, pod, task_names, cause), now)
        if denial:
            self._obstacles[instance] = denial.reason
            return False
        if not self._gate.freshness.is_confirmed_by_echo(now):
            text = "the Mesos master has yet to confirm that it is not back"
            self._obstacles[instance] = WaitReason(text)
            return False
        return True

    def _carry_out_decision(self, decision: RecoveryDecision, now: float) -> None:
        """Change the records so that the instance starts on another agent, and log that."""
        ledger = self._ledger
        instance = decision.pod
        # An approval of the disruption check is good for one stop only.
        self._gate.disruption_checks.on_stop(instance)
        if decision.choice is RecoveryChoice.FAILOVER:
            text = fail_over(ledger, instance, decision.reason, self._new_id, now)
            self._outbox.log(f"{text}: {decision.reason}")
            return
        if decision.cause is FailureCause.MARKED_GONE:
            text = self._replace_on_gone_agent(decision, now)
        else:
            cause = replace(BY_POLICY, text=f"{BY_POLICY}: {decision.reason}")
            text = replace_pod(ledger, instance, self._new_id, now, cause)
            # The policy's rate limits count the stored times of replacements.
            ledger.put_replacement_history(ledger.replacement_history.with_replacement(now))
        self._outbox.log(f"{text}. {decision.reason}")

    def _replace_on_gone_agent(self, decision: RecoveryDecision, now: float) -> str:
        """Replace an instance whose agent is marked as gone, and return the text for the log."""
        instance = decision.pod
        old_reservation = self._ledger.pods[instance].reservation
        cause = Cause(CauseCode.MARKED_GONE, decision.reason)
        text = replace_pod(self._ledger, instance, self._new_id, now, cause)
        if old_reservation is None or not old_reservation.volumes:
            return text
        return (
            f"{instance} is being replaced and starts with an EMPTY volume. If the machine does"
            f" come back, `holdfast volumes restore {old_reservation.volumes[0].id}` returns to the"
            f" former data{describe_data_before_last_move(self._ledger, instance)}"
        )
