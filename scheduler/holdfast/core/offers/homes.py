"""Brings restored instances back to the agents that they had, so that their addresses stay."""

from collections.abc import Callable, Iterable

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Home, Pod

WAIT_SECONDS = 30.0
"""For so long an instance waits for its former agent to offer what it has given up there."""

DOUBT_SECONDS = 3.0
"""An offer may have only a part of what is free. So a refusal must last this long to count."""

COMES_FREE = frozenset({"cpus", "mem", "gpus", "ports"})
"""The rules of refusals that may end when a former reservation is given back."""

WAITS = Refusal("restore", f"it waits up to {WAIT_SECONDS:g} s for this agent, to keep its address")


class Homes:
    """Remembers until when instances wait for their former agents. Nothing of it is stored."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._until: dict[str, tuple[Home, float]] = {}

    def place(
        self,
        pod: Pod,
        home: Home,
        pools: Iterable[AgentPool],
        ask: Callable[[AgentPool], Placement | Refusal],
        now: float,
    ) -> Placement | Refusal | None:
        """Return a place on the former agent, or why the instance waits for one; None if it goes
        elsewhere. `pools` are the agents on offer for its role."""
        known = self._until.get(pod.name)
        if known is None or known[0] is not home:
            known = self._until[pod.name] = home, now + WAIT_SECONDS
        waits = home.awaited and now < known[1]
        there = next((pool for pool in pools if pool.hostname == home.hostname), None)
        if there is None or (waits and self._still_holds(pod.name, there)):
            return WAITS if waits else None
        found = ask(there)
        if isinstance(found, Placement):
            del self._until[pod.name]
            return found
        if found.rule not in COMES_FREE:
            self._until[pod.name] = home, min(known[1], now + DOUBT_SECONDS)
        return WAITS if waits else None

    def of_others(self, pod: Pod, pools: Iterable[AgentPool]) -> set[str]:
        """Return the ids of the agents to which other instances of its type are to return."""
        hosts = {
            other.home.hostname
            for other in self._ledger.pods.values()
            if other.type == pod.type and other is not pod
            if other.home is not None and other.reservation is None
        }
        return {pool.agent_id for pool in pools if pool.hostname in hosts}

    def _still_holds(self, name: str, pool: AgentPool) -> bool:
        """Return whether the former ports of the instance are still reserved; they are given back
        with this offer."""
        former = (left for left in self._ledger.retired.values() if left.pod == name)
        return any(pool.seen(left.reservation).ports for left in former)
