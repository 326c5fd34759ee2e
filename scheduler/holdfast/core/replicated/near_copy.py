"""Rates agents for replicated volumes: by their distance to the data, and by recent failures.

A replicated volume is an image in a Ceph pool. If Ceph runs on the agents' machines, an instance
reads fastest on a machine, or in a zone, that has a complete copy of the pool. `near-replica` in
svc.yml says whether the placement prefers or requires such an agent.

The placement also avoids an agent for a while after it could not attach a volume, or after an
operator has failed an instance over from it.

The placement calls these functions for each offered agent, so they must stay cheap.
"""

from enum import IntEnum
from typing import Protocol

from holdfast.agent.ceph.rules.state import HostCopy, PoolState
from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import Replicas
from holdfast.service.model import NearReplica, PodSpec

RULE = "storage"
"""The name of the placement rule in this module's refusals, as `holdfast explain` shows it."""

UNFIT_SECONDS = 60.0
"""How long an avoided agent gets no replicated volume."""

TRIED_LAST_SECONDS = 3600.0
"""How long an avoided agent is tried only after the other agents."""


class Machine(Protocol):
    """The location of an agent. Both an offered agent and a reservation have these properties."""

    @property
    def hostname(self) -> str: ...
    @property
    def ip(self) -> str: ...
    @property
    def zone(self) -> str | None: ...


class Distance(IntEnum):
    """The distance from a machine to the nearest complete copy of a pool. Smaller is nearer."""

    HOST = 0
    """The machine itself has a complete copy."""
    ZONE = 1
    """The machines of its zone together have a complete copy."""
    ELSEWHERE = 2
    """Neither the machine nor its zone has a complete copy, or the pool's state is not known."""


# -- the distance to the data ---------------------------------------------------------------------


def ceph_host_of(pool: PoolState, machine: Machine) -> HostCopy | None:
    """Return Ceph's entry for the machine; None if the machine is no host of the pool.

    A match by name has priority over a match by address. Ceph knows hosts by their short names.
    """
    hostname = machine.hostname
    short_name = hostname if hostname == machine.ip else hostname.split(".")[0]
    for host in pool.hosts:
        if host.name in (hostname, short_name):
            return host
    for host in pool.hosts:
        if machine.ip in host.addresses:
            return host
    return None


def ceph_zone_of(pool: PoolState, machine: Machine) -> str:
    """Return the machine's zone in Ceph; "" if it has none.

    If Ceph has no zone for the machine, its Mesos zone counts, provided that Ceph knows that name.
    """
    host = ceph_host_of(pool, machine)
    if host is not None and host.zone:
        return host.zone
    if machine.zone and machine.zone in pool.zones:
        return machine.zone
    return ""


def distance(pool: PoolState | None, machine: Machine) -> Distance:
    """Return how far the machine is from a complete copy of the pool.

    Ceph reports for each host and zone which share of the pool it has. 1 is a complete copy.
    """
    if pool is None:
        return Distance.ELSEWHERE
    host = ceph_host_of(pool, machine)
    if host is not None and host.share >= 1:
        return Distance.HOST
    zone_share = pool.zones.get(ceph_zone_of(pool, machine), 0)
    return Distance.ZONE if zone_share >= 1 else Distance.ELSEWHERE


def describe_nearest_copy(replicas: Replicas, storage: str, machine: Machine) -> str:
    """Return a sentence for `holdfast explain` on where the machine's nearest copy is."""
    pool = _pool_of(replicas, storage)
    if pool is None:
        return f"it is not known where storage {storage} has its copies"
    match distance(pool, machine):
        case Distance.HOST:
            return f"{machine.hostname} has a whole copy"
        case Distance.ZONE:
            return f"zone {ceph_zone_of(pool, machine)} has a whole copy"
        case Distance.ELSEWHERE:
            host = ceph_host_of(pool, machine)
            share = f"; it has {host.share:.0%} of one" if host is not None and host.share else ""
            return f"neither {machine.hostname} nor its zone has a whole copy{share}"


def near_replica_refusal(replicas: Replicas, spec: PodSpec, machine: Machine) -> Refusal | None:
    """Return the refusal if `near-replica: require` forbids the machine; otherwise None."""
    for volume in spec.replicated_volumes:
        if volume.near_replica is not NearReplica.REQUIRE:
            continue
        if distance(_pool_of(replicas, volume.storage), machine) is Distance.ELSEWHERE:
            description = describe_nearest_copy(replicas, volume.storage, machine)
            return Refusal(RULE, f"near-replica is `require`, and {description}")
    return None


def distance_to_copies(replicas: Replicas, spec: PodSpec, machine: Machine) -> int:
    """Return the sum of the distances of all volumes that want a near copy; 0 is best."""
    total = 0
    for volume in spec.replicated_volumes:
        if volume.near_replica is not NearReplica.NO:
            total += distance(_pool_of(replicas, volume.storage), machine)
    return total


def _pool_of(replicas: Replicas, storage: str) -> PoolState | None:
    """Return the last reported state of a storage class's pool; None if Ceph has not answered."""
    observed = replicas.storages.get(storage)
    return observed.pool if observed is not None else None


# -- avoided agents -------------------------------------------------------------------------------


def avoid_agent_for_attaches(ledger: Ledger, agent_id: str, why: str, now: float) -> None:
    """Avoid the agent for replicated volumes for a while, and drop expired entries of others."""
    records = ledger.replicated
    records.unfit_agents = {
        other_id: entry
        for other_id, entry in records.unfit_agents.items()
        if was_avoided_lately(ledger, other_id, now)
    }
    records.unfit_agents[agent_id] = now, why


def was_avoided_lately(ledger: Ledger, agent_id: str, now: float) -> bool:
    """Return whether the agent was avoided lately, so that other agents are tried first."""
    entry = ledger.replicated.unfit_agents.get(agent_id)
    if entry is None:
        return False
    avoided_at, _ = entry
    return now - avoided_at < TRIED_LAST_SECONDS


def avoided_agent_refusal(ledger: Ledger, agent_id: str, now: float) -> Refusal | None:
    """Return the refusal if the agent gets no replicated volume at present; otherwise None."""
    entry = ledger.replicated.unfit_agents.get(agent_id)
    if entry is None:
        return None
    avoided_at, why = entry
    return Refusal(RULE, why) if now - avoided_at < UNFIT_SECONDS else None
