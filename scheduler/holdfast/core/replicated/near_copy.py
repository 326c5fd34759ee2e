"""Tells how near an agent is to a whole copy of a volume, and which agents cannot attach it."""

from enum import IntEnum
from typing import Protocol

from holdfast.agent.ceph.rules.state import HostCopy, PoolState
from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import Replicas
from holdfast.service.model import NearReplica, PodSpec

RULE = "storage"

UNFIT_SECONDS = 60.0
DOUBTED_SECONDS = 3600.0
"""For so long an agent that could not attach a volume gets no other one, and is tried last."""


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


def too_far(known: Replicas, spec: PodSpec, machine: Machine) -> Refusal | None:
    """Return why `near-replica: require` forbids the machine."""
    for volume in spec.replicated_volumes:
        is_far = distance(_pool(known, volume.storage), machine) is Distance.ELSEWHERE
        if is_far and volume.near_replica is NearReplica.REQUIRE:
            where = nearness_in_words(known, volume.storage, machine)
            return Refusal(RULE, f"near-replica is `require`, and {where}")
    return None


def remoteness(known: Replicas, spec: PodSpec, machine: Machine) -> int:
    """Return how far the machine is from the copies that the pod wants to be near; 0 is best."""
    wanted = (v for v in spec.replicated_volumes if v.near_replica is not NearReplica.NO)
    return sum(distance(_pool(known, volume.storage), machine) for volume in wanted)


def _pool(known: Replicas, storage: str) -> PoolState | None:
    seen = known.storages.get(storage)
    return seen.pool if seen is not None else None


def pass_over(ledger: Ledger, agent_id: str, why: str, now: float) -> None:
    """Place no replicated volume on that agent for a while."""
    records = ledger.replicated
    records.unfit = {id_: was for id_, was in records.unfit.items() if is_doubted(ledger, id_, now)}
    records.unfit[agent_id] = now, why


def is_doubted(ledger: Ledger, agent_id: str, now: float) -> bool:
    """Return whether the agent was passed over lately."""
    known = ledger.replicated.unfit.get(agent_id)
    return known is not None and now - known[0] < DOUBTED_SECONDS


def unfit(ledger: Ledger, agent_id: str, now: float) -> Refusal | None:
    """Return why the agent is passed over now."""
    known = ledger.replicated.unfit.get(agent_id)
    return Refusal(RULE, known[1]) if known and now - known[0] < UNFIT_SECONDS else None
