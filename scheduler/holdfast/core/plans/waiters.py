"""Remembers what blocked pod instances wait for, and enqueues them when that may have changed.

The coordinator decides on an instance again when the instance's own record changes. That is not
enough if the instance waits for something else. The *gate* is the list of rules that must hold
before an instance is stopped on purpose. When a rule denies a stop, this module files the instance
under that rule. For example, `db-1` must not stop while `db-0` fails its readiness check. When the
set of unready instances changes, `db-1` is enqueued for a new decision.

Three rules can deny the stops of thousands of instances at once. To decide on all of them at each
change would take seconds. So at most about `MAX_WAITING_PER_RULE` instances are filed under each of
these rules. The others join the work queue's `stop_line`. That is the line for `max-unavailable`,
which releases its instances one by one when few enough others are down.

An instance is *unreliable* if it runs, but fails its readiness check or its executor has missed a
report. The rule READY counts such instances as down. An instance *surely serves* if it is neither
unreliable nor down. A *leader* is an instance that accepts the service's writes.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import LEADER_RULES, StopDenial, StopRule
from holdfast.core.disruption.unreliable import UnreliableInstances
from holdfast.core.instances.requirement import NO_WORK, WaitReason, WorkResult
from holdfast.core.plans.work_queue import Rank, WorkQueue
from holdfast.core.records.pods import Pod

MAX_WAITING_PER_RULE = 20
"""How many instances wait for each of the `_COMMON_RULES`, and show it as their reason."""

MOST_POLLED = 10
"""While at most this many stops are denied, each step asks the gate again for all of them. So
operators see the current first obstacle. With more denied stops, an instance keeps its reason until
that obstacle is gone."""

_COMMON_RULES = (StopRule.READY, StopRule.RECONCILED, StopRule.ECHO)
"""The rules that can deny the stops of very many instances at once: too many instances are
unreliable (READY), Mesos has not reported all tasks (RECONCILED), or status updates may still be on
their way (ECHO)."""


class ReadinessBasis(NamedTuple):
    """The facts by which the gate's rule READY decides."""

    doubts: UnreliableInstances
    """The unreliable instances. This is the same object as long as they do not change."""
    down: Mapping[str, bool]
    """The keys are the instances that count as down."""
    serviced_agents: frozenset[str]
    """The ids of the agents whose instances count as down, as during maintenance."""


class Waiters:
    """The instances that wait for something other than a change of their own record.

    All sets hold names of instances.
    """

    def __init__(self, queue: WorkQueue, gate: Gate, for_storage: set[str]) -> None:
        self._queue = queue
        """Takes the instances that need a new decision."""
        self._gate = gate
        """Decides whether an instance may be stopped."""
        self._denied: set[str] = set()
        """All instances whose stop the gate has denied."""

        self._for_storage = for_storage
        """They wait for the storage of their replicated volumes. The part of the core that watches
        the storage owns this set, and wakes them."""
        self.for_writers: set[str] = set()
        """They wait until another task can no longer write to their external volumes."""
        self.for_other_instances: set[str] = set()
        """They depend on the state of the other instances: on the end of reconciliation, or on
        whether the update makes another instance fail."""
        self._for_echo: set[str] = set()
        """They wait for an *echo*: an answer of the master which proves that all earlier status
        updates have arrived."""

        self._for_image: set[str] = set()
        """Their next container image could not be checked in its registry. They wait until another
        instance runs with it."""
        self._types_that_ran: frozenset[str] = frozenset()
        """The pod types that had run with their image at the last `poll`."""

        self._for_readiness: set[str] = set()
        """They wait because unreliable instances count against `max-unavailable`."""
        self._last_basis: ReadinessBasis | None = None
        """The facts by which the instances in `_for_readiness` were last judged."""
        self._types_for_readiness: set[str] = set()
        """The pod types of the instances in `_for_readiness`."""
        self._serving_in_line: set[str] = set()
        """They are in the `stop_line`, and surely served when they joined it."""

        self._for_leaders: set[str] = set()
        """They wait until the leader is known or has handed over, or they lead and wait for their
        followers."""
        self._leader_weights: Mapping[str, int] = {}
        """The instances that led or may have led at the last `poll`, each with its weight."""

    def on_stop_denied(self, rank: Rank, pod: Pod, denial: StopDenial, now: float) -> WaitReason:
        """File the instance under the rule that has denied its stop. Return the reason to show.

        If enough instances are filed under a common rule already, the instance joins the
        `stop_line` instead, and shows `max-unavailable` as its reason.
        """
        self._denied.add(pod.name)
        if self._depends_on_leader(pod, denial.rule):
            self._for_leaders.add(pod.name)  # The leader may change while the instance waits.
        reason = denial.reason
        serves = self._surely_serves(pod, now)
        if denial.rule in _COMMON_RULES and self._do_enough_wait(pod.type, serves, now):
            reason = self._gate.queue_reason(pod.type)

        # A reason has this limit only if the instance is to wait in the `stop_line`.
        max_unavailable = reason.max_unavailable
        if max_unavailable is not None:
            down = self._gate.down.by_type
            self._queue.stop_line.add(rank, pod.name, max_unavailable, down, serves)
            if serves:
                self._serving_in_line.add(pod.name)
        elif denial.rule is StopRule.ECHO:
            self._for_echo.add(pod.name)
        elif denial.rule is StopRule.IMAGE:
            self._for_image.add(pod.name)
        elif denial.rule is StopRule.WRITERS:
            self.for_writers.add(pod.name)
        elif denial.rule in (StopRule.STORAGE, StopRule.STOPPABLE):
            self._for_storage.add(pod.name)
        elif denial.rule is StopRule.READY:
            self._for_readiness.add(pod.name)
            self._types_for_readiness.add(pod.type)
            # Only the first waiting instance stores the facts. If a later one stored newer facts,
            # `poll` would see no change, and would not wake the first one.
            if len(self._for_readiness) == 1:
                self._last_basis = self._readiness_basis(now)
        elif denial.rule in (StopRule.RECONCILED, StopRule.UPDATE):
            self.for_other_instances.add(pod.name)
        return reason

    def forget(self, name: str) -> None:
        """Forget what the instance waits for. It gets a new decision, or is no longer wanted."""
        self._denied.discard(name)
        self.for_other_instances.discard(name)
        self._for_echo.discard(name)
        self._for_image.discard(name)
        self.for_writers.discard(name)
        self._for_readiness.discard(name)
        self._for_leaders.discard(name)
        self._serving_in_line.discard(name)

    def may_stop(self, pod_type: str, serves: bool, now: float) -> bool:
        """Return whether the `stop_line` may release an instance, once few enough are down.

        `serves` says whether that instance surely serves.
        """
        has_backlog = self._gate.freshness.has_long_backlog(now)  # Status updates may wait unread.
        return not has_backlog and not self._do_enough_wait(pod_type, serves, now)

    def released_by_echo(self, now: float) -> Iterable[str]:
        """Return the instances that wait for an echo, if the echo has arrived."""
        # `is_confirmed_by_echo` also requests an echo, so it is only called if an instance waits.
        if self._for_echo and self._gate.freshness.is_confirmed_by_echo(now):
            return self._for_echo
        return ()

    def poll(self, results: Mapping[str, WorkResult], now: float) -> None:
        """Enqueue the instances that wait for something whose change is not signalled.

        `results` has the last decision on each instance that waits.
        """
        if len(self._denied) <= MOST_POLLED:
            self._queue.enqueue(self._denied)
        else:
            self._queue.enqueue(self._for_leaders)
        self._poll_images()
        self._poll_leaders(results)
        if self._for_readiness:
            self._poll_readiness(now)

    def _poll_images(self) -> None:
        types_that_ran = self._gate.types_with_proven_image() if self._for_image else frozenset()
        if types_that_ran != self._types_that_ran:
            self._types_that_ran = types_that_ran
            self._queue.enqueue(self._for_image)

    def _poll_leaders(self, results: Mapping[str, WorkResult]) -> None:
        """If the leaders have changed, enqueue the new and the previous leaders that wait."""
        weights = self._gate.leaders.current_roles.stop_weights
        if weights == self._leader_weights:
            return
        leaders = (*weights, *self._leader_weights)
        self._leader_weights = weights
        self._queue.enqueue(name for name in leaders if results.get(name, NO_WORK).reason)

    def _poll_readiness(self, now: float) -> None:
        """Enqueue the instances that the rule READY may judge differently by now.

        1. Wake the instances in the `stop_line` that have become unreliable.
        2. If the rule's facts have changed, wake the instances that are filed under it.
        3. But if these are many and no serving instance can stop, skip the unreliable ones among
           them, unless the change may help them.
        """
        queue = self._queue
        # The rule is milder for an instance that is unreliable itself. So it may be able to stop
        # while the instances that serve cannot.
        for unreliable_of_type in self._gate.unreliable_instances(now).by_type.values():
            queue.enqueue(self._serving_in_line & unreliable_of_type)

        basis = self._readiness_basis(now)
        previous = self._last_basis
        if basis == previous:
            return
        self._last_basis = basis
        # "Full" means that no instance of the type which surely serves can stop.
        all_full = all(
            self._gate.is_budget_used_up(pod_type, now) for pod_type in self._types_for_readiness
        )
        if len(self._for_readiness) <= MAX_WAITING_PER_RULE or not all_full:
            self._types_for_readiness.clear()
            queue.enqueue(self._for_readiness)
            return
        # The unreliable instances can be many, so they are only enqueued if they have a chance.
        unreliable = basis.doubts.unready | basis.doubts.overdue
        queue.enqueue(self._for_readiness - unreliable)
        if previous is None or _may_have_improved(previous, basis):
            queue.enqueue(self._for_readiness & unreliable)

    def _readiness_basis(self, now: float) -> ReadinessBasis:
        gate = self._gate
        return ReadinessBasis(gate.unreliable_instances(now), gate.down.names, gate.down.serviced)

    def _do_enough_wait(self, pod_type: str, serves: bool, now: float) -> bool:
        """Return whether a common rule denies the stop, and has its maximum of waiting instances.

        The three checks are for the rules RECONCILED, ECHO and READY.
        """
        if len(self.for_other_instances) >= MAX_WAITING_PER_RULE and not self._gate.is_reconciled:
            return True
        enough_wait_for_echo = len(self._for_echo) >= MAX_WAITING_PER_RULE
        if enough_wait_for_echo and not self._gate.freshness.is_confirmed_by_echo(now):
            return True
        return (
            serves
            and len(self._for_readiness) >= MAX_WAITING_PER_RULE
            and self._gate.is_budget_used_up(pod_type, now)
        )

    def _surely_serves(self, pod: Pod, now: float) -> bool:
        """Return whether the instance is neither unreliable nor down."""
        unreliable = self._gate.unreliable_instances(now).by_type.get(pod.type, ())
        down = self._gate.down.by_type.get(pod.type, ())
        return pod.name not in unreliable and pod.name not in down

    def _depends_on_leader(self, pod: Pod, rule: StopRule) -> bool:
        """Return whether a change of the leader may alter the gate's answer for the instance.

        That is so if the instance may lead, or if a rule about leaders has denied its stop. It is
        also so for the service's own disruption check (CHECK), which the gate applies after such
        rules.
        """
        roles = self._gate.leaders.current_roles
        may_lead = pod.name in roles.stop_weights
        if not (rule in LEADER_RULES or rule is StopRule.CHECK or may_lead):
            return False
        # A pod type only has a leader if one of its endpoints has a `role` in svc.yml.
        first_role_of_type = next(roles.endpoints_of_type(pod.type), None)
        return first_role_of_type is not None


def _may_have_improved(previous: ReadinessBasis, current: ReadinessBasis) -> bool:
    """Return False if the only change is that more instances are down, which helps no stop."""
    previous_doubts, previous_down, previous_agents = previous
    doubts, down, agents = current
    if previous_doubts is not doubts or previous_agents != agents:
        return True
    return any(name not in down for name in previous_down)
