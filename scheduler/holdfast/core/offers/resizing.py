"""Grows and shrinks the persistent volumes of a stopped pod instance, before it starts again.

Mesos resizes a volume only while it is offered (GROW_VOLUME, SHRINK_VOLUME), and a launch can use
the volume only in a later offer. So an instance first spends one offer on the resize, and starts on
the next. Mesos may drop the operation without notice. After a timeout the instance therefore starts
with the sizes that it has.

The functions in `resize_stages.py` call this module. `wanted` is the instance to start, with the
sizes that it should have. A *pool* is the combined offers of one agent.
"""

from typing import NamedTuple

from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import AgentOperations
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.evaluate import are_all_volumes_offered, growth_operations
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.core.volumes.shrink import Shrinking

PARTIAL_OFFER_SECONDS = 3.0
"""How long a growing instance waits for an offer that also has its agent's free resources."""

GROW_SECONDS = 10.0
"""The longest time that an instance waits for its volumes to grow."""

GROW_RETRY_SECONDS = 300.0
"""The time after the first GROW_VOLUME from which a later start of the instance tries again."""


class _OfferedVolumes(NamedTuple):
    """An instance whose volumes are all offered."""

    pod: Pod
    """The record of the instance."""
    reservation: Reservation
    """Its reservation, which lists the volumes."""
    pool: AgentPool
    """The offers that contain the volumes."""


class Resizing:
    """The resizes of volumes that are under way, with their timers. They are only in memory."""

    def __init__(self, ledger: Ledger, headroom: Headroom) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._headroom = headroom
        """Knows whether an instance needs more than it has reserved."""
        self._partial_offer_since: dict[str, float] = {}
        """When each instance began to wait for its agent's free resources, by its name."""
        self._growing_since: dict[str, float] = {}
        """When the first GROW_VOLUME of each instance was sent, by its name."""
        self._shrinking = Shrinking(ledger)
        """Builds the SHRINK_VOLUME operations, and has their timers."""

    def must_wait_for_free_resources(
        self, wanted: Requirement, agents: OfferedAgents, now: float
    ) -> bool:
        """Return whether an instance that needs more resources should wait for a fuller offer.

        After a stop, Mesos may offer the instance's reservation alone, while another outstanding
        offer has the agent's free resources. An offer without any free port or free disk is likely
        such a partial offer. The instance must not conclude from it that the agent is full.
        """
        offered = self._offered_volumes(wanted, agents)
        if offered is None:
            return False
        free = offered.pool.copy_of_free(offered.reservation.pre_reserved_role)
        has_free_resources = free.ports or free.amounts["disk"]
        if has_free_resources or not self._headroom.must_grow(offered.pod, wanted.spec):
            self._partial_offer_since.pop(wanted.name, None)
            return False
        since = self._partial_offer_since.setdefault(wanted.name, now)
        if now - since < PARTIAL_OFFER_SECONDS:
            return True
        del self._partial_offer_since[wanted.name]
        return False

    def grow(
        self,
        owner: ReservationOwner,
        wanted: Requirement,
        agents: OfferedAgents,
        result: OfferEvaluation,
        now: float,
    ) -> AgentOperations | Refusal | None:
        """Return the operations that grow the volumes, or a refusal if the agent lacks the space.

        Return None if the volumes are not offered, are large enough, or have not grown in time.
        """
        offered = self._offered_volumes(wanted, agents)
        if offered is None:
            return None
        name, pool = wanted.name, offered.pool
        growth = growth_operations(owner, wanted.spec, name, offered.reservation, pool)
        if isinstance(growth, Refusal):
            return growth
        operations, remaining_free = growth
        if not operations:
            self._growing_since.pop(name, None)
            return None

        since = self._growing_since.get(name)
        if since is not None and now >= since + GROW_RETRY_SECONDS:
            since = None
        if since is not None and now >= since + GROW_SECONDS:
            result.log_lines.append(
                f"{name} starts with its volumes as they are: Mesos has not made them larger"
            )
            return None
        self._growing_since[name] = since or now
        pool.set_free(remaining_free)
        agents.resized.add(name)
        result.refuse(name, pool.hostname, "its volumes are made larger first")
        return AgentOperations(pool.key, operations)

    def shrink(
        self, wanted: Requirement, agents: OfferedAgents, result: OfferEvaluation, now: float
    ) -> AgentOperations | None:
        """Return the operations that shrink the offered volumes, or None if none must shrink."""
        offered = self._offered_volumes(wanted, agents)
        if offered is None:
            return None
        pod, pool = offered.pod, offered.pool
        operations, log_lines = self._shrinking.operations(pod, pool, now)
        result.log_lines += log_lines
        if not operations:
            return None
        agents.resized.add(pod.name)
        result.refuse(pod.name, pool.hostname, "its volumes are made smaller first")
        return AgentOperations(pool.key, operations)

    def _offered_volumes(
        self, wanted: Requirement, agents: OfferedAgents
    ) -> _OfferedVolumes | None:
        """Return the instance with its offers, or None unless one agent offers all its volumes."""
        pod = self._ledger.pods.get(wanted.name)
        if pod is None or pod.reservation is None:
            return None
        pool = agents.pool_that_offers(pod.reservation)
        if pool is None or not are_all_volumes_offered(
            pod.reservation, pool.offered_parts(pod.reservation)
        ):
            return None
        return _OfferedVolumes(pod, pod.reservation, pool)
