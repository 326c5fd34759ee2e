"""Tells how near an agent is to a whole copy of a volume, and which agents cannot attach it."""

from collections.abc import Collection, Iterator
from enum import IntEnum
from typing import Protocol

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import Replicas
from holdfast.core.storage.state import HostCopy, PoolState
from holdfast.service.model import NearReplica, PodSpec

RULE = "storage"

UNFIT_SECONDS = 120.0
"""For so long an agent that could not attach a volume gets no other one."""


class Machine(Protocol):
    """An agent on offer, or a reservation."""

    @property
    def hostname(self) -> str: ...
    @property
    def ip(self) -> str: ...
    @property
    def zone(self) -> str | None: ...


class Distance(IntEnum):
    """Where the nearest whole copy is."""

    HOST = 0
    ZONE = 1
    ELSEWHERE = 2


def host_of(pool: PoolState, machine: Machine) -> HostCopy | None:
    """Return the machine as a host of the storage. Ceph knows those by their short names."""
    by_address = (host for host in pool.hosts if machine.ip in host.addresses)
    short = machine.hostname if machine.hostname == machine.ip else machine.hostname.split(".")[0]
    by_name = (host for host in pool.hosts if host.name in (machine.hostname, short))
    return next(by_name, None) or next(by_address, None)


def zone_of(pool: PoolState, machine: Machine) -> str:
    """Return the machine's zone in the storage; "" if it has none there."""
    host = host_of(pool, machine)
    if host is not None and host.zone:
        return host.zone
    return machine.zone if machine.zone in pool.zones and machine.zone else ""


def distance(pool: PoolState | None, machine: Machine) -> Distance:
    if pool is None:
        return Distance.ELSEWHERE
    host = host_of(pool, machine)
    if host is not None and host.share >= 1:
        return Distance.HOST
    return Distance.ZONE if pool.zones.get(zone_of(pool, machine), 0) >= 1 else Distance.ELSEWHERE


def nearness_in_words(known: Replicas, storage: str, machine: Machine) -> str:
    """Return where the instance on that machine reads from, for `explain`."""
    seen = known.storages.get(storage)
    if seen is None or seen.pool is None:
        return f"it is not known where storage {storage} has its copies"
    host = host_of(seen.pool, machine)
    match distance(seen.pool, machine):
        case Distance.HOST:
            return f"{machine.hostname} has a whole copy"
        case Distance.ZONE:
            return f"zone {zone_of(seen.pool, machine)} has a whole copy"
        case Distance.ELSEWHERE:
            part = f"; it has {host.share:.0%} of one" if host is not None and host.share else ""
            return f"neither {machine.hostname} nor its zone has a whole copy{part}"


class NearCopies:
    """Chooses among the agents for an instance with replicated volumes."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._unfit: dict[str, tuple[float, str]] = {}

    def pass_over(self, agent_id: str, why: str, now: float) -> None:
        """Place no replicated volume on that agent for a while."""
        self._unfit = {id_: known for id_, known in self._unfit.items() if now < known[0]}
        self._unfit[agent_id] = now + UNFIT_SECONDS, why

    def refusal(self, spec: PodSpec, agent: AgentPool, now: float) -> Refusal | None:
        """Return why the agent is no new place for the instance."""
        for volume in spec.replicated_volumes:
            until, why = self._unfit.get(agent.agent_id, (now, ""))
            if now < until:
                return Refusal(RULE, why)
            is_far = distance(self._pool(volume.storage), agent) is Distance.ELSEWHERE
            if is_far and volume.near_replica is NearReplica.REQUIRE:
                where = nearness_in_words(self._ledger.replicated.now, volume.storage, agent)
                return Refusal(RULE, f"near-replica is `require`, and {where}")
        return None

    def farther(self, spec: PodSpec, agents: Collection[AgentPool]) -> Iterator[set[str]]:
        """Yield the ids of the agents to pass over in each try, except in the last."""
        wanted = (v for v in spec.replicated_volumes if v.near_replica is not NearReplica.NO)
        pools = [self._pool(volume.storage) for volume in wanted]
        if not pools:
            return
        far = {agent.agent_id: sum(distance(pool, agent) for pool in pools) for agent in agents}
        for most in sorted(set(far.values()))[:-1]:
            yield {id_ for id_, each in far.items() if each > most}

    def _pool(self, storage: str) -> PoolState | None:
        seen = self._ledger.replicated.now.storages.get(storage)
        return seen.pool if seen is not None else None
