"""Checks that an agent has room for a larger pod instance, before an update stops the instance.

A pod instance with volumes can only restart on its own agent. If an update gives it more cpus,
memory, ports or disk, and the agent has none free, a stop would cause an outage in vain. The same
holds if the update needs a feature that the agent lacks, such as an isolator or a recent version of
Mesos. Both cases are called *growing* here.

1. Before the stop, the plan calls `reason_to_keep_running`. The instance begins to wait.
2. The evaluator of offers calls `check_offers`, which compares the agent's offers with the need.
3. The plan learns from `take_changed` that there is a result, and asks again as in 1.

An offer is no promise: another framework may take the resources before the instance has stopped.
The instance then *falls back*, which means that it restarts with its previous resources.
All state of this module is only in memory.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.offers.agent_features import AgentInspections, AgentRefusal, agent_needs
from holdfast.core.offers.versioned_keys import versioned_keys
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.evaluate import take_room_to_grow
from holdfast.core.placement.owner import ExecutorShare, role_for
from holdfast.core.placement.pool import AgentPool, FreeResources, PoolKey
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import PodSpec

VALID_SECONDS = 15.0
"""How long an offer with enough room permits the stop."""

RETRY_SECONDS = 300.0
"""How long an instance runs after it has fallen back, before it may be stopped for another try."""


@dataclass(frozen=True, slots=True)
class _RoomCheck:
    """The result of comparing an agent's offers with the needs of one growing instance."""

    at: float
    """When the offers were checked."""
    spec: PodSpec
    """The definition of the pod that was checked."""
    refusal: Refusal | None
    """The resource or the feature that the agent lacked. None if the instance fitted."""


@dataclass(frozen=True, slots=True)
class _Fallback:
    """A restart of an instance with its previous resources, because the room was gone."""

    at: float
    """When the instance was launched again."""
    resource_id: str
    """The id of its reservation. The delay does not apply to another reservation."""


class Headroom:
    """The running instances that wait for room to grow, and the latest check of each one."""

    def __init__(
        self, ledger: Ledger, executor: ExecutorShare, inspections: AgentInspections
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._executor = executor
        """The resources that each instance needs for its executor."""
        self._inspections = inspections
        """Knows which features each agent supports."""
        self.waiting: dict[str, PodSpec] = {}
        """The new definition of each instance that waits for room, by the instance's name."""
        self._checks: dict[str, _RoomCheck] = {}
        """The latest check, by instance."""
        self._fallbacks: dict[str, _Fallback] = {}
        """The fallbacks of the last RETRY_SECONDS, by instance."""
        self._changed: list[str] = []
        """The instances that `take_changed` returns next."""

    def must_grow(self, pod: Pod, spec: PodSpec) -> bool:
        """Return whether `spec` needs resources or agent features that the instance lacks now."""
        if pod.reservation is None:
            return False
        new_features = {*agent_needs(spec), *versioned_keys(spec)}
        if new_features and pod.tasks:
            running_spec = self._ledger.spec_of(pod)
            new_features -= {*agent_needs(running_spec), *versioned_keys(running_spec)}
        if new_features:
            return True
        # `take_room_to_grow` subtracts what `spec` needs beyond the reservation, and returns a
        # refusal if that is not free. With nothing free, any additional need is refused.
        nothing_free = FreeResources()
        return take_room_to_grow(self._executor, spec, pod.reservation, nothing_free) is not None

    def reason_to_keep_running(self, pod: Pod, spec: PodSpec, now: float) -> WaitReason | None:
        """Return why the instance must not be stopped for an update to `spec` yet.

        Return None if the instance does not grow, or if its agent has just offered the room. If an
        offer is needed, the instance is added to `waiting` until `stop_waiting` is called.
        """
        if pod.reservation is None or not self.must_grow(pod, spec):
            return None
        host = pod.reservation.hostname

        # After a fallback, the instance is left running for a while.
        fallback = self._fallbacks.get(pod.name)
        if fallback is not None and fallback.resource_id == pod.reservation.resource_id:
            next_try = fallback.at + RETRY_SECONDS
            if now < next_try:
                return WaitReason(
                    f"it cannot grow yet: agent {host} had no room for that when it was stopped. It"
                    " keeps its former resources until the next try",
                    next_try,
                )

        # A recent check that has found room for this `spec` permits the stop.
        check = self._checks.get(pod.name)
        refusal = None
        if check is not None and check.spec == spec:
            refusal = check.refusal
            if refusal is None and now - check.at <= VALID_SECONDS:
                return None
        self.waiting[pod.name] = spec
        return self._describe_wait(pod, host, refusal)

    def _describe_wait(self, pod: Pod, host: str, refusal: Refusal | None) -> WaitReason:
        """Return the reason for operators. `refusal` is None if no recent offer was checked."""
        if isinstance(refusal, AgentRefusal):  # a missing feature, not missing room
            return WaitReason(f"it keeps running unchanged: {refusal.sentence_for(host)}")
        if refusal is None:
            text = f"it keeps running unchanged until agent {host} offers the room to grow"
        else:
            problem = f"agent {host} lacks room ({refusal})"
            text = f"it cannot grow yet and keeps running unchanged: {problem}"
            # An instance that Holdfast is taking over from dcos-commons or Marathon may still be
            # handed back to that scheduler. It must keep its volumes, so it cannot be moved.
            if not may_be_given_back(pod):
                text += f". To move it to an agent with room, type `holdfast pod move {pod.name}`"
        return WaitReason(f"{text}{self._how_to_cancel_growth(pod)}", needs_room=True)

    def _how_to_cancel_growth(self, pod: Pod) -> str:
        """Return how to undo a pending `holdfast volumes grow` of the instance, or else ""."""
        for volume in pod.local_volumes:
            requested_mb = self._ledger.requested_size(pod.name, volume.path)
            if requested_mb > volume.size_mb:
                size = scalar_text(volume.size_mb)
                return f". To cancel that, type `holdfast volumes grow {volume.id} {size}`"
        return ""

    def why_unsupported(self, pod_type: str) -> str | None:
        """Return a warning if an update of the pod type waits because an agent lacks a feature.

        The warning is for an operator who wants to give an instance new volumes. That instance
        would start with the waiting update, and might find no agent that has the feature.
        """
        for name, spec in self.waiting.items():
            refusal = self._missing_feature(name)
            if spec.type != pod_type or refusal is None:
                continue
            pod = self._ledger.pods.get(name)
            if pod is not None and pod.reservation is not None:
                cause = refusal.sentence_for(pod.reservation.hostname)
                return f"it would start again with the update that waits, and {cause}"
        return None

    def _missing_feature(self, name: str) -> AgentRefusal | None:
        """Return the refusal of the instance's latest check, if it was about an agent feature."""
        check = self._checks.get(name)
        if check is not None and isinstance(check.refusal, AgentRefusal):
            return check.refusal
        return None

    def stop_waiting(self, name: str) -> None:
        """Stop checking offers for the instance. `reason_to_keep_running` may add it again."""
        self.waiting.pop(name, None)

    def check_offers(
        self, pools: Mapping[PoolKey, AgentPool], now: float
    ) -> dict[str, Refusal | None]:
        """Check the offers that launches have left over for each waiting instance.

        Return, by instance, the refusal of its agent, or None if the instance fits. An instance is
        missing from the result if its agent makes no offer.
        """
        refusals: dict[str, Refusal | None] = {}
        for name, spec in self.waiting.items():
            pod = self._ledger.pods.get(name)
            if pod is None or pod.reservation is None:
                continue
            reservation = pod.reservation
            role = role_for(self._ledger.service, reservation.pre_reserved_role)
            pool = pools.get(PoolKey(reservation.agent_id, role))
            if pool is None:
                continue
            free = pool.copy_of_free(reservation.pre_reserved_role)
            refusal = self._inspections.check_agent(spec, pool, now, pod)
            if refusal is None:
                refusal = take_room_to_grow(self._executor, spec, reservation, free)
            if refusal is None:
                pool.set_free(free)  # so that another instance does not count on the same room
            previous = self._checks.get(name)
            self._checks[name] = _RoomCheck(now, spec, refusal)
            refusals[name] = refusal
            if refusal is None or previous is None or previous.refusal != refusal:
                self._changed.append(name)
        return refusals

    def record_fallback(self, name: str, reservation: Reservation, now: float) -> None:
        """Record that the instance was stopped to grow, but restarts with its previous resources.

        If room was the cause, the next try is delayed by RETRY_SECONDS. A missing feature needs no
        delay, because its check stays on record and keeps the instance running.
        """
        if self._missing_feature(name) is None:
            self._fallbacks[name] = _Fallback(now, reservation.resource_id)
            self._checks.pop(name, None)
        self._changed.append(name)

    def take_changed(self, now: float) -> list[str]:
        """Return the instances with a new check, fallback or ended delay since the last call."""
        names = self._changed
        self._changed = []
        for name, fallback in list(self._fallbacks.items()):
            if fallback.at + RETRY_SECONDS <= now:
                del self._fallbacks[name]
                names.append(name)
        return names
