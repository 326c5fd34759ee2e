"""Replaces failed pod instances, or fails them over, when their decision is due."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core.disruption.gate import Action, Gate, StopRequest
from holdfast.core.instances.availability import away_since
from holdfast.core.instances.copies import has_copy
from holdfast.core.instances.replace import ORDERED, before_last_move, replace_pod
from holdfast.core.instances.requirement import Reason
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.derive import RECOVERY, paused_recovery
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.replacements import ReplacementHistory
from holdfast.core.records.writers import waiting_instances, what_to_do
from holdfast.core.recovery.decision import (
    Choice,
    RecoveryDecision,
    RecoveryInputs,
    needs_operator,
    verdict,
)
from holdfast.core.recovery.disaster import disaster
from holdfast.core.recovery.failure import Failure, FailureCause, failure_of, serviced, stage
from holdfast.core.recovery.stranded import stranded
from holdfast.core.replicated.failover import fail_over
from holdfast.service.instance_names import type_of

SETTLE_SECONDS = 60.0
"""After a subscription, how long agents may take to offer what they have: an instance that is down
on record may only wait for that."""

HEARD_SECONDS = 15.0
"""That Mesos tells nothing of a task counts only if offers still came so shortly before the
deadline. Else the event stream may be broken."""

BY_POLICY = Cause(CauseCode.POLICY_REPLACE, "replaced by policy")

_ACTIONS = {Choice.REPLACE: Action.POLICY, Choice.FAILOVER: Action.FAILOVER}


class RecoveryPolicy:
    """Follows the records of a ledger, and replaces what is due."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        unreachable: UnreachableAgents,
        new_id: Callable[[], str],
    ) -> None:
        self._ledger = ledger
        self._out = out
        self._gate = gate
        self._unreachable = unreachable
        self._new_id = new_id
        self._ordered: set[str] = set()
        """The instances that an operator has ordered replaced unless they come back."""
        self._changes = ledger.follow()
        wanted = any(spec.replicated_volumes for spec in ledger.service.pods)
        self._replicates = wanted or bool(ledger.replicated.volumes)
        self._basis: object = None
        self._failures: dict[str, Failure] = {}
        self._replacing: dict[str, set[str]] = {}
        self._filled: dict[str, set[str]] = {}
        """By pod type, those that take over from a predecessor, and those that have data."""
        self._verdicts: Mapping[str, RecoveryDecision] = {}
        self._held_up: dict[str, Reason] = {}
        """Why those are not replaced whose time has come."""
        self.disaster: str | None = None

    @property
    def verdicts(self) -> Mapping[str, RecoveryDecision]:
        """By pod instance."""
        if not self._held_up:
            return self._verdicts
        return {
            name: replace(each, reason=f"{each.reason}; but {self._held_up[name].text}")
            if name in self._held_up
            else each
            for name, each in self._verdicts.items()
        }

    def act(
        self, subscribed: float | None, unanswered: Callable[[str], bool], now: float
    ) -> list[str]:
        """Decide, replace what is due, and return whom.

        `subscribed` is since when Mesos is heard, None when it is not; `unanswered` tells whether
        Mesos still owes an answer about a task. What is not known is not acted on.
        """
        self._held_up = {}
        self.renew(now)
        replaced = []
        if subscribed is not None:
            replaced = self._carry_out(subscribed + SETTLE_SECONDS, unanswered, now)
            if replaced:
                self.renew(now)
        while subscribed is not None:
            due = next(
                (
                    each
                    for each in self._verdicts.values()
                    if each.choice in _ACTIONS
                    and self._earliest(each, subscribed) <= now
                    and self._is_known(each, unanswered)
                    and self._may_stop(_ACTIONS[each.choice], each.pod, BY_POLICY, now)
                ),
                None,
            )
            if due is None:
                break
            self._replace(due, now)
            self.renew(now)
            replaced.append(due.pod)
        return replaced

    def _carry_out(
        self, settled: float, unanswered: Callable[[str], bool], now: float
    ) -> list[str]:
        """Replace what was ordered replaced, if its time has come and it is not back; whom."""
        replaced = []
        for name in sorted(self._ordered):
            pod = self._ledger.pods[name]
            if pod.has_live_tasks and away_since(pod, self._unreachable.away) is None:
                self._ledger.put_pod(replace(pod, replace_at=None))
                text = f"{name} is back with its data: its replacement is cancelled"
                self._out.log(text)
                continue
            due = pod.replace_at is not None and now >= max(pod.replace_at, settled)
            if not due or any(unanswered(task.id) for task in pod.tasks):
                continue
            if self._may_stop(Action.DELAYED_REPLACE, name, ORDERED, now):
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
            return deadline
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
        return denial is None

    def _replace(self, due: RecoveryDecision, now: float) -> None:
        self._gate.checks.done(due.pod)
        if due.choice is Choice.FAILOVER:
            text = fail_over(self._ledger, due.pod, due.reason, self._new_id, now)
            self._out.log(f"{text}: {due.reason}")
            return
        marked = self._failures[due.pod].cause is FailureCause.MARKED_GONE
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

    def renew(self, now: float) -> None:
        """Decide anew if something has changed that a decision depends on."""
        changed = list(self._changes)
        self._changes.clear()
        for name in changed:
            self._note(name)
        orders = self._ledger.orders.get(RECOVERY, PlanOverrides(RECOVERY))
        windows = stage(self._ledger.windows.values(), now)
        lost, replicated = self._replicated()
        basis = orders, self._ledger.history, self._unreachable.back, windows, replicated, lost
        if not changed and basis == self._basis:
            return
        failures = serviced(self._failures | lost, self._ledger.windows, now)
        if failures or self.disaster:
            self._note_disaster(failures, now)
        self._basis = (orders, self._ledger.history, *basis[2:])
        writers = {
            name: what_to_do(self._ledger, name, found)
            for name, found in waiting_instances(self._ledger)
        }
        if not failures and not writers and not self._verdicts:
            return
        situation = RecoveryInputs(
            failures,
            self._gate.down.by_type,
            self._replacing,
            self._ledger.history,
            self.disaster,
            {name for name in failures if paused_recovery(orders, name)},
            self._unreachable.back,
            {pod_type: self._serving(pod_type) for pod_type in map(type_of, failures)},
            writers,
            replicated,
        )
        before = self._verdicts
        self._verdicts = {
            name: verdict(name, self._ledger.service.pod(type_of(name)), situation)
            for name in failures
        } | {
            name: self._cannot_start(name, why, now)
            for name, why in writers.items()
            if name not in failures
        }
        for name, each in self._verdicts.items():
            if each != before.get(name):
                left = max(0.0, (each.deadline or now) - now)
                text = f"{each} (in {left:.0f} s)" if each.deadline else str(each)
                spec = self._ledger.service.pod(type_of(name))
                self._out.log(text, warning=needs_operator(each, spec))

    def _replicated(self) -> tuple[dict[str, Failure], dict[str, float]]:
        """Return the `stranded` instances, and for all failed ones with replicated volumes since
        when their storage answers."""
        ledger = self._ledger
        if not self._replicates:
            return {}, {}
        lost = dict(stranded(ledger, self._unreachable, self._failures))
        since = max((seen.since for seen in ledger.replicas.storages.values()), default=0.0)
        return lost, {n: since for n in (*self._failures, *lost) if ledger.pods[n].replicated}

    def _cannot_start(self, name: str, why: str, now: float) -> RecoveryDecision:
        """Return the decision about an instance that has not failed, but waits for a writer."""
        pod, before = self._ledger.pods.get(name), self._verdicts.get(name)
        # Where it has a reservation, nothing is to be replaced.
        cause = (
            FailureCause.UNREACHABLE
            if pod is None or pod.reservation is None
            else FailureCause.BLOCKED
        )
        return RecoveryDecision(name, Choice.ASK, why, before.since if before else now, cause=cause)

    def _serving(self, pod_type: str) -> int:
        """Return how many instances of the type serve, and do not take over from another one."""
        filled, down = self._filled.get(pod_type, set()), self._gate.down.by_type.get(pod_type, ())
        return len(filled) - sum(name in filled for name in down)

    def _note(self, name: str) -> None:
        """Whether the instance has failed, and whether it takes over from another."""
        pod = self._ledger.pods.get(name)
        wanted = pod is not None and self._ledger.rank(name) is not None
        failure = None
        if pod is not None and wanted and pod.tasks and not pod.has_live_tasks:
            failure = failure_of(pod, self._ledger.spec_of(pod))
        if pod is not None and wanted and pod.replace_at is not None:
            self._ordered.add(name)
        else:
            self._ordered.discard(name)
        if failure is not None:
            self._failures[name] = failure
        else:
            self._failures.pop(name, None)
        if pod is not None and wanted and pod.replaced is not None:
            self._replacing.setdefault(pod.type, set()).add(name)
        else:
            self._replacing.get(type_of(name), set()).discard(name)
        if pod is not None and wanted and has_copy(pod):
            self._filled.setdefault(pod.type, set()).add(name)
        else:
            self._filled.get(type_of(name), set()).discard(name)

    def _note_disaster(self, failures: Mapping[str, Failure], now: float) -> None:
        """Whether the failures are a disaster; its begin and its end are stored."""
        ledger = self._ledger
        instances = sum(spec.count for spec in ledger.service.pods)
        self.disaster = disaster(ledger.service.disaster, failures, instances)
        before = ledger.history
        if self.disaster and before.disaster is None:
            ledger.put_history(ReplacementHistory(before.replacements, now, before.ended))
            text = f"disaster: {self.disaster}; automatic replacement is off until it is over"
            self._out.log(text, warning=True)
        elif not self.disaster and before.disaster is not None:
            ledger.put_history(ReplacementHistory(before.replacements, None, now))
            self._out.log("the disaster is over; automatic replacement is on again")
