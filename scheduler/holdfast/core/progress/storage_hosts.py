"""Tells what the storage of replicated volumes loses with machines that are taken down."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from holdfast.agent.ceph.rules.state import HostCopy, PoolState
from holdfast.core.progress.replicated import fresh_pool, storages
from holdfast.core.replicated.near_copy import host_of
from holdfast.core.view import View


@dataclass(frozen=True, slots=True)
class _Named:
    """A machine of which only the name is known. That is often its address."""

    hostname: str
    ip: str
    zone: str | None = None


def _copies(view: View, pool: PoolState, hosts: Collection[str]) -> dict[str, HostCopy]:
    """Return those of the hosts that have current copies of the pool."""
    places = (pod.reservation for pod in view.pods.values() if pod.reservation)
    addresses = {place.hostname: place.ip for place in places}
    found = ((host, host_of(pool, _Named(host, addresses.get(host, host)))) for host in hosts)
    return {host: copy for host, copy in found if copy is not None and copy.share}


def copies_held(view: View, hosts: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the hosts that are part of a storage, each with a sentence on that."""
    for name, seen in storages(view).items():
        for host in _copies(view, seen.pool, hosts) if seen.pool is not None else ():
            text = (
                f"{host} has copies of storage {name}: before you take it down, ask Ceph with"
                " `ceph osd ok-to-stop`"
            )
            yield host, text


def stopped_writes(view: View, hosts: Collection[str], as_it_is: bool = True) -> Iterator[str]:
    """Yield why writes may stop without these hosts: in the pool `as_it_is`, or in a whole one."""
    for name, seen in storages(view).items():
        pool = seen.pool
        there = _copies(view, pool, hosts) if pool is not None else {}
        if pool is None or not there:
            continue
        if as_it_is and fresh_pool(view, name) is None:
            yield f"{', '.join(there)} had copies of storage {name}, which does not answer now"
            continue
        has = pool.copies
        if as_it_is and pool.degraded:
            guess = min(pool.copies - 1, pool.copies_for_writes)
            has = guess if pool.fewest_copies is None else pool.fewest_copies
        by_zone = pool.failure_domain not in ("host", "osd")
        lost = len({(by_zone and each.zone) or each.name for each in there.values()})
        if has - lost < pool.copies_for_writes:
            yield (
                f"without {', '.join(there)}, parts of storage {name} may have only"
                f" {max(has - lost, 0)} of the {pool.copies_for_writes} copies that writes need"
            )
