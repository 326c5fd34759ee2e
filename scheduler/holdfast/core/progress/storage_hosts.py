"""Warns when hosts that an operator wants to take down also hold data of Ceph.

A *storage* is a named Ceph pool in which a service has its replicated volumes. Ceph's daemons can
run on the same machines as Mesos agents. A pool keeps several copies of its data, and accepts
writes only while a minimum of them is available. So the maintenance of an agent can stop the writes
of services that have no task on that agent. The API's routes for maintenance show these warnings.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from holdfast.agent.ceph.rules.state import HostCopy, PoolState
from holdfast.core.progress.replicated import fresh_pool, storage_states
from holdfast.core.replicated.near_copy import ceph_host_of
from holdfast.core.view import View


@dataclass(frozen=True, slots=True)
class _Machine:
    """The name and address of a host, by which `ceph_host_of` finds it among Ceph's hosts."""

    hostname: str
    ip: str
    """The host's address. If that is unknown, the hostname, which often is an address."""
    zone: str | None = None


def _ceph_hosts_with_data(
    view: View, pool: PoolState, hosts: Collection[str]
) -> dict[str, HostCopy]:
    """Return by hostname Ceph's entry for each of the hosts that has current data of the pool."""
    reservations = (pod.reservation for pod in view.pods.values() if pod.reservation)
    ip_by_host = {reservation.hostname: reservation.ip for reservation in reservations}
    ceph_hosts = {}
    for host in hosts:
        ceph_host = ceph_host_of(pool, _Machine(host, ip_by_host.get(host, host)))
        # `share` is the part of the pool, from 0 to 1, of which the host has a current copy.
        if ceph_host is not None and ceph_host.share:
            ceph_hosts[host] = ceph_host
    return ceph_hosts


def storage_host_warnings(view: View, hosts: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield each of the hosts that has data of a storage, with a warning for the operator."""
    for name, storage in storage_states(view).items():
        if storage.pool is None:
            continue
        for host in _ceph_hosts_with_data(view, storage.pool, hosts):
            warning = (
                f"{host} has copies of storage {name}: before you take it down, ask Ceph with"
                " `ceph osd ok-to-stop`"
            )
            yield host, warning


def write_stop_warnings(
    view: View, hosts: Collection[str], use_current_state: bool = True
) -> Iterator[str]:
    """Yield a warning for each storage whose writes may stop if all these hosts go down together.

    By default, copies that a pool currently lacks also count as lost. Without `use_current_state`,
    each pool is assumed to be healthy, which suits the planning of a later maintenance.
    """
    for name, storage in storage_states(view).items():
        pool = storage.pool
        if pool is None:
            continue
        ceph_hosts = _ceph_hosts_with_data(view, pool, hosts)
        if not ceph_hosts:
            continue
        host_list = ", ".join(ceph_hosts)
        if use_current_state and fresh_pool(view, name) is None:
            yield f"{host_list} had copies of storage {name}, which does not answer now"
            continue
        copies = _fewest_current_copies(pool) if use_current_state else pool.copies
        remaining_copies = copies - _count_failure_domains(pool, ceph_hosts.values())
        if remaining_copies < pool.copies_for_writes:
            yield (
                f"without {host_list}, parts of storage {name} may have only"
                f" {max(remaining_copies, 0)} of the {pool.copies_for_writes} copies that writes"
                " need"
            )


def _fewest_current_copies(pool: PoolState) -> int:
    """Return how many copies the worst part of the pool has. If Ceph does not say, estimate it."""
    if not pool.degraded:
        return pool.copies
    if pool.fewest_copies is not None:
        return pool.fewest_copies
    return min(pool.copies - 1, pool.copies_for_writes)


def _count_failure_domains(pool: PoolState, ceph_hosts: Collection[HostCopy]) -> int:
    """Return in how many failure domains the hosts are. Each domain counts as one lost copy."""
    # Ceph puts each copy into another failure domain: a disk ("osd"), a host, or a zone.
    if pool.failure_domain in ("host", "osd"):
        return len({host.name for host in ceph_hosts})
    return len({host.zone or host.name for host in ceph_hosts})
