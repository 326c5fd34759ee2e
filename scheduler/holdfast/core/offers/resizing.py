"""Changes the size of an instance's volumes while they are on offer, before it starts."""

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.evaluation import Evaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import Operations
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.evaluate import grow, has_volumes
from holdfast.core.placement.owner import Owner
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation
from holdfast.core.volumes.shrink import Shrinking

PARTS_SECONDS = 3.0
"""For so long an instance that is to grow waits for an offer with all that its agent has free."""

GROW_SECONDS = 10.0
"""The longest that an instance waits for its volumes to grow; then it starts as they are."""

GROW_AGAIN_SECONDS = 300.0
"""After so long it is tried again, when the instance starts the next time."""


class Resizing:
    """Knows since when each instance waits for that. Nothing of it is stored."""

    def __init__(self, ledger: Ledger, headroom: Headroom) -> None:
        self._ledger, self._headroom = ledger, headroom
        self._in_parts: dict[str, float] = {}
        self._growing: dict[str, float] = {}
        """Since when the volumes of an instance are to grow."""
        self._shrinking = Shrinking(ledger)

    def awaits_free_part(self, wanted: Requirement, agents: OfferedAgents, now: float) -> bool:
        """Return whether an instance that is to grow waits a moment for the rest of its agent.

        Mesos offers what has just become free by itself while another offer has all that was free
        before. Without a free port and free disk, this is likely such a part.
        """
        if (found := self._on_offer(wanted, agents)) is None:
            return False
        pod, held, there = found
        free = there.free(held.pre_reserved_role)
        if free.ports or free.amounts["disk"] or not self._headroom.grows(pod, wanted.spec):
            self._in_parts.pop(wanted.name, None)
            return False
        if now - self._in_parts.setdefault(wanted.name, now) < PARTS_SECONDS:
            return True
        del self._in_parts[wanted.name]
        return False

    def grow(
        self,
        owner: Owner,
        wanted: Requirement,
        agents: OfferedAgents,
        result: Evaluation,
        now: float,
    ) -> Operations | Refusal | None:
        """Return where volumes of the instance are to grow before it starts, and the operations; or
        why they cannot; None when they need not.

        Mesos may not do it, and never says why: then the instance starts as it is, after a while.
        """
        if (found := self._on_offer(wanted, agents)) is None:
            return None
        _, held, there = found
        since = self._growing.get(wanted.name)
        if since is not None and now >= since + GROW_AGAIN_SECONDS:
            since = None
        grown = grow(owner, wanted.spec, wanted.name, held, there)
        if isinstance(grown, Refusal):
            return grown
        grow_volumes, free = grown
        if not grow_volumes:
            self._growing.pop(wanted.name, None)
            return None
        if since is not None and now >= since + GROW_SECONDS:
            result.decisions.append(
                f"{wanted.name} starts with its volumes as they are: Mesos has not made them larger"
            )
            return None
        self._growing[wanted.name] = since or now
        there.leave(free)
        agents.resized.add(wanted.name)
        result.refuse(wanted.name, there.hostname, "its volumes are made larger first")
        return Operations(there.key, grow_volumes)

    def shrink(
        self, wanted: Requirement, agents: OfferedAgents, result: Evaluation, now: float
    ) -> Operations | None:
        """Return where volumes of the instance shrink before it starts, and the operations."""
        if (found := self._on_offer(wanted, agents)) is None:
            return None
        pod, _, there = found
        operations, decisions = self._shrinking.operations(pod, there, now)
        result.decisions += decisions
        if not operations:
            return None
        agents.resized.add(pod.name)
        result.refuse(pod.name, there.hostname, "its volumes are made smaller first")
        return Operations(there.key, operations)

    def _on_offer(
        self, wanted: Requirement, agents: OfferedAgents
    ) -> tuple[Pod, Reservation, AgentPool] | None:
        """Return the instance, its reservation, and the agent that offers all its volumes."""
        pod = self._ledger.pods.get(wanted.name)
        if pod is None or (held := pod.reservation) is None:
            return None
        there = agents.holding(held)
        return (pod, held, there) if there and has_volumes(held, there.seen(held)) else None
