"""Whether agents have what running instances are to get in addition, before they are stopped: room,
and what an agent must be set up for.

What is heard of an agent comes with its offers, and is no promise: others may take the room until
the instance has stopped. Nothing of it is stored.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.instances.requirement import Reason
from holdfast.core.offers.agent_features import AgentRefusal, Inspections, needs
from holdfast.core.offers.versioned_keys import versioned_keys
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.evaluate import lacking
from holdfast.core.placement.owner import ExecutorShare, role_for
from holdfast.core.placement.pool import AgentPool, Free, PoolKey
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import PodSpec

VALID_SECONDS = 15.0
"""For so long room that was offered is taken to be there."""

AGAIN_SECONDS = 300.0
"""An instance that was stopped, and found the room gone, is let run for so long."""


@dataclass(frozen=True, slots=True)
class _Heard:
    """What the agent lacked at that time for the instance to be as in `spec`; None for nothing."""

    at: float
    spec: PodSpec
    lacks: Refusal | None


class Headroom:
    """Remembers who waits for room, and what the offers of its agent said."""

    def __init__(self, ledger: Ledger, executor: ExecutorShare, inspections: Inspections) -> None:
        self._ledger = ledger
        self._executor = executor
        self._inspections = inspections
        self.waiting: dict[str, PodSpec] = {}
        """The instances that wait for room, and as what they are to run."""
        self._heard: dict[str, _Heard] = {}
        self._fell_back: dict[str, float] = {}
        self._fell_back_on: dict[str, str] = {}
        self._look_at: list[str] = []

    def grows(self, pod: Pod, spec: PodSpec) -> bool:
        """Return whether the instance needs more of its agent to be as in `spec`."""
        held = pod.reservation
        if held is None:
            return False
        new = {*needs(spec), *versioned_keys(spec)}
        if new and pod.tasks:
            former = self._ledger.spec_of(pod)
            new -= {*needs(former), *versioned_keys(former)}
        return bool(new) or lacking(self._executor, spec, held, Free()) is not None

    def refusal(self, pod: Pod, spec: PodSpec, now: float) -> Reason | None:
        """Return why the instance must run on as it is; None when it does not grow, or has the
        room.

        From then on its agent's offers are looked at, until `forget`.
        """
        if pod.reservation is None or not self.grows(pod, spec):
            return None
        host = pod.reservation.hostname
        fell_back = self._fell_back.get(pod.name)
        here = self._fell_back_on.get(pod.name) == pod.reservation.resource_id
        if fell_back is not None and here and now < fell_back + AGAIN_SECONDS:
            return Reason(
                f"it cannot grow yet: agent {host} had no room for that when it was stopped. It"
                " keeps its former resources until the next try",
                fell_back + AGAIN_SECONDS,
            )
        heard = self._heard.get(pod.name)
        if heard is not None and heard.spec != spec:
            heard = None
        if heard is not None and heard.lacks is None and now - heard.at <= VALID_SECONDS:
            return None
        self.waiting[pod.name] = spec
        if heard and isinstance(heard.lacks, AgentRefusal):
            return Reason(f"it keeps running unchanged: {heard.lacks.about(host)}")
        text = f"it keeps running unchanged until agent {host} offers the room to grow"
        if heard and heard.lacks:
            lacks = f"agent {host} lacks room ({heard.lacks})"
            text = f"it cannot grow yet and keeps running unchanged: {lacks}"
        if heard and heard.lacks and not may_be_given_back(pod):
            text += f". To move it to an agent with room, type `holdfast pod move {pod.name}`"
        return Reason(f"{text}{self._way_back(pod)}", needs_room=True)

    def why_unsupported(self, pod_type: str) -> str | None:
        """Return why an update of the pod type waits, if an agent lacks a feature for it.

        An instance that gets new volumes starts with that update, and may then find no agent.
        """
        for name, spec in self.waiting.items():
            lacks, pod = self._lacking_feature(name), self._ledger.pods.get(name)
            if spec.type == pod_type and lacks and pod and pod.reservation:
                cause = lacks.about(pod.reservation.hostname)
                return f"it would start again with the update that waits, and {cause}"
        return None

    def _lacking_feature(self, name: str) -> AgentRefusal | None:
        """Return what the instance's agent is not set up for, by its last offer."""
        heard = self._heard.get(name)
        return heard.lacks if heard and isinstance(heard.lacks, AgentRefusal) else None

    def _way_back(self, pod: Pod) -> str:
        """Return how to cancel an order for a larger volume, if the instance has one."""
        for volume in pod.reservation.volumes if pod.reservation else ():
            if self._ledger.ordered_size(pod.name, volume.path) > volume.size_mb:
                size = scalar_text(volume.size_mb)
                return f". To cancel that, type `holdfast volumes grow {volume.id} {size}`"
        return ""

    def forget(self, name: str) -> None:
        """It does not wait for room, as far as is known before it is looked at."""
        self.waiting.pop(name, None)

    def offered(self, by_key: Mapping[PoolKey, AgentPool], now: float) -> dict[str, Refusal | None]:
        """Take in what is left of the offers; what the agents lack that have something on offer."""
        told: dict[str, Refusal | None] = {}
        for name, spec in self.waiting.items():
            pod = self._ledger.pods.get(name)
            held = pod.reservation if pod is not None else None
            if held is None:
                continue
            role = role_for(self._ledger.service, held.pre_reserved_role)
            pool = by_key.get(PoolKey(held.agent_id, role))
            if pool is None:
                continue
            free = pool.free(held.pre_reserved_role)
            lacks = self._inspections.refusal(spec, pool, now, pod) or lacking(
                self._executor, spec, held, free
            )
            if lacks is None:
                pool.leave(free)
            heard = _Heard(now, spec, lacks)
            before = self._heard.get(name)
            self._heard[name] = heard
            told[name] = heard.lacks
            if heard.lacks is None or before is None or before.lacks != heard.lacks:
                self._look_at.append(name)
        return told

    def fell_back(self, name: str, held: Reservation, now: float) -> None:
        """It was stopped in order to grow, found no room there, and runs as it was."""
        if self._lacking_feature(name) is None:  # otherwise room is not the cause
            self._fell_back_on[name] = held.resource_id
            self._fell_back[name] = now
            self._heard.pop(name, None)
        self._look_at.append(name)

    def due(self, now: float) -> list[str]:
        """Return the instances to look at again."""
        names, self._look_at = self._look_at, []
        for name in [n for n, at in self._fell_back.items() if at + AGAIN_SECONDS <= now]:
            del self._fell_back[name], self._fell_back_on[name]
            names.append(name)
        return names
