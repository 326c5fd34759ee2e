"""Returns a restored pod instance to its previous agent, so that its address stays the same.

A restore from a backup gives an instance new volumes, so it needs a new reservation and could start
on any agent. Its `HomeAddress` records the host and the ports that it had before. The instance
prefers that host, and usually waits up to WAIT_SECONDS for it. It needs that time because the cpus,
memory and ports of its previous reservation must first be unreserved and offered again.

A *pool* is the combined offers of one agent. The *ledger* holds the service's records.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import HomeAddress, Pod

WAIT_SECONDS = 30.0
"""The longest time that an instance waits for its previous agent."""

LASTING_REFUSAL_SECONDS = 3.0
"""The remaining wait after a refusal that unreserving cannot end. The instance does not give up at
once, because one offer may have only a part of the agent's free resources."""

TEMPORARY_RULES = frozenset({"cpus", "mem", "gpus", "ports"})
"""The rules of the refusals that may end when the previous reservation is unreserved."""

WAITING = Refusal(
    "restore", f"it waits up to {WAIT_SECONDS:g} s for this agent, to keep its address"
)
"""The reason that operators see during the wait."""


class _HomeWait(NamedTuple):
    """The wait of one instance for its previous agent."""

    home: HomeAddress
    """The record for which the wait began. Another restore makes another record, and a new wait."""
    until: float
    """When the wait ends."""


class PreviousAgents:
    """The waits of restored instances for their previous agents. They are only in memory."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._waits: dict[str, _HomeWait] = {}
        """The waits, by the name of the instance."""

    def place(
        self,
        pod: Pod,
        home: HomeAddress,
        pools: Iterable[AgentPool],
        try_agent: Callable[[AgentPool], Placement | Refusal],
        now: float,
    ) -> Placement | Refusal | None:
        """Return a placement on the previous agent, or WAITING, or None to use another agent.

        `pools` are the offers to the instance's role. `try_agent` places the instance on a pool.
        """
        wait = self._waits.get(pod.name)
        if wait is None or wait.home is not home:
            wait = _HomeWait(home, now + WAIT_SECONDS)
            self._waits[pod.name] = wait
        # Without `awaited`, the instance takes its previous agent only if that fits at once.
        may_wait = home.awaited and now < wait.until

        home_pool = next((pool for pool in pools if pool.hostname == home.hostname), None)
        if home_pool is None:
            return WAITING if may_wait else None
        if may_wait and self._has_previous_ports_reserved(pod.name, home_pool):
            return WAITING
        result = try_agent(home_pool)
        if isinstance(result, Placement):
            del self._waits[pod.name]
            return result
        if result.rule not in TEMPORARY_RULES:
            self._waits[pod.name] = _HomeWait(home, min(wait.until, now + LASTING_REFUSAL_SECONDS))
        return WAITING if may_wait else None

    def agents_of_others(self, pod: Pod, pools: Iterable[AgentPool]) -> set[str]:
        """Return the ids of the offering agents to which others of the pod type will return."""
        hosts = set()
        for other in self._ledger.pods.values():
            if other.type != pod.type or other is pod:
                continue
            if other.address_before_restore is not None and other.reservation is None:
                hosts.add(other.address_before_restore.hostname)
        return {pool.agent_id for pool in pools if pool.hostname in hosts}

    def _has_previous_ports_reserved(self, name: str, pool: AgentPool) -> bool:
        """Return whether the pool has ports of a reservation that the instance has left.

        The answer to these offers unreserves the ports, so a later offer has them as free ports.
        """
        left_behind = (retired for retired in self._ledger.retired.values() if retired.pod == name)
        return any(pool.offered_parts(retired.reservation).ports for retired in left_behind)
