"""Computes the state of a pool from the answers of monitors and manager. No OSD is asked."""

from __future__ import annotations

from collections import Counter
from typing import Any, Callable, Mapping, NamedTuple, Sequence

from holdfast.agent.ceph import topology
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.state import HostCopy, PoolState

Json = Mapping[str, Any]
Ask = Callable[..., Any]
"""Sends a command with its arguments to the monitors."""

_REPLICATED = 1
_UNFOUND = frozenset({"recovery_unfound", "backfill_unfound"})


class _Group(NamedTuple):
    """A placement group. `holders` are the running OSDs with a current copy; without the manager's
    report that is not `certain`, because some of them may still be catching up."""

    holders: frozenset[int]
    active: bool
    certain: bool
    states: frozenset[str]

    def copies(self, wanted: int) -> int:
        """A group that Ceph calls degraded lacks one, also if its report does not tell which."""
        return (
            min(len(self.holders), wanted - 1) if "degraded" in self.states else len(self.holders)
        )


def pool_state(ask: Ask, reports: Sequence[Json], name: str, user: str) -> PoolState:
    """`reports` are those of the manager on the pool's groups; none if it does not answer."""
    osd_map, crush = ask("osd dump"), ask("osd crush dump")
    pool = next((each for each in osd_map["pools"] if each["pool_name"] == name), None)
    if pool is None:
        raise StorageError(Fault.REFUSED, f"the cluster has no pool {name}")
    groups = _groups(ask, reports, osd_map, pool)
    domain = topology.failure_domain(crush, pool["crush_rule"])
    hosts, zones = _shares(groups, topology.places(crush, domain), osd_map)
    is_full = any(flag.startswith("full") for flag in pool["flags_names"].split(","))
    used, free = _use(ask("df"), pool)
    is_certain = all(group.certain for group in groups)
    copies = [group.copies(pool["size"]) for group in groups]
    return PoolState(
        cluster=osd_map["fsid"],
        pool=name,
        user=user,
        monitors=tuple(_monitor(each) for each in ask("mon dump")["mons"]),
        copies=pool["size"],
        copies_for_writes=pool["min_size"],
        failure_domain=domain,
        groups=len(groups),
        degraded=sum(each < pool["size"] for each in copies),
        inactive=sum(not group.active for group in groups),
        fewest_copies=min(copies) if is_certain else None,
        used=1.0 if is_full else used,
        free_mb=0 if is_full else free >> 20,
        full=is_full,
        hosts=hosts,
        zones=zones,
        flaws=flaws_of(pool, osd_map),
        unfound=sum(not _UNFOUND.isdisjoint(group.states) for group in groups),
        inconsistent=sum("inconsistent" in group.states for group in groups),
    )


def _groups(ask: Ask, reports: Sequence[Json], osd_map: Json, pool: Json) -> list[_Group]:
    """A report outlives its OSDs, so the monitors' map has the last word on which of them run."""
    running = {osd["osd"] for osd in osd_map["osds"] if osd["up"]}
    is_paused = "pause" in osd_map["flags"]
    by_id = {each["pgid"]: each for each in reports if each["state"] != "unknown"}
    groups = []
    for id_ in (f"{pool['pool']}.{number:x}" for number in range(pool["pg_num"])):
        report = by_id.get(id_)
        states = frozenset(report["state"].split("+") if report else ["active"])
        acting = holders = running.intersection((report or ask("pg map", pgid=id_))["acting"])
        has_counted = not states.isdisjoint({"active", "peered"})  # until then the list is empty
        if report and "degraded" in states and has_counted and "avail_no_missing" in report:
            whole = {int(str(each).partition("(")[0]) for each in report["avail_no_missing"]}
            holders = running & whole
        is_active = "active" in states and len(acting) >= pool["min_size"] and not is_paused
        groups.append(_Group(frozenset(holders), is_active, report is not None, states))
    return groups


def _shares(
    groups: Sequence[_Group], places: Mapping[int, tuple[str, str]], osd_map: Json
) -> tuple[tuple[HostCopy, ...], dict[str, float]]:
    by_host: Counter[str] = Counter()
    by_zone: Counter[str] = Counter()
    for group in groups:
        held = [places[osd] for osd in group.holders if osd in places]
        by_host.update({host for host, _ in held})
        by_zone.update({zone for _, zone in held})
    addresses: dict[str, set[str]] = {host: set() for host, _ in places.values()}
    for osd in (each for each in osd_map["osds"] if each["osd"] in places):
        found = (each["addr"] for each in osd["public_addrs"]["addrvec"])
        addresses[places[osd["osd"]][0]].update(a.rpartition(":")[0].strip("[]") for a in found)
    zone_of = dict(places.values())
    hosts = tuple(
        HostCopy(host, zone_of[host], tuple(sorted(ips)), by_host[host] / len(groups))
        for host, ips in sorted(addresses.items())
    )
    return hosts, {zone: by_zone[zone] / len(groups) for zone in sorted({*zone_of.values()} - {""})}


def _use(usage: Json, pool: Json) -> tuple[float, int]:
    """Return the used part, and the free bytes: up to the fullest OSD's limit, or the quota."""
    stats: Json = next((each["stats"] for each in usage["pools"] if each["id"] == pool["pool"]), {})
    used, free = float(stats.get("percent_used", 0)), int(stats.get("max_avail", 0))
    if quota := pool["quota_max_bytes"]:
        stored = stats.get("stored", 0)
        used, free = max(used, stored / quota), min(free, max(quota - stored, 0))
    if quota := pool["quota_max_objects"]:
        used = max(used, stats.get("objects", 0) / quota)
    return min(used, 1.0), free


def _monitor(monitor: Json) -> str:
    addresses = (f"{each['type']}:{each['addr']}" for each in monitor["public_addrs"]["addrvec"])
    return f"[{','.join(addresses)}]"


def flaws_of(pool: Json, osd_map: Json) -> tuple[str, ...]:
    """The names of Ceph's releases are in the order of the alphabet."""
    flaws = []
    if "blocklist" not in osd_map or osd_map["require_osd_release"] < "octopus":
        flaws.append(
            "its cluster is older than Ceph 16, so it cannot fence, or may read old data from a"
            " replica: complete its upgrade, up to `ceph osd require-osd-release`"
        )
    if pool["type"] != _REPLICATED:
        flaws.append("it is erasure-coded, so no host has a whole copy: use a replicated pool")
    if pool["tiers"]:
        flaws.append("it has a cache tier, which may keep fewer copies: remove the tier")
    return tuple(flaws)
