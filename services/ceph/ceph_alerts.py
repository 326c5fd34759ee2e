"""Turns Ceph's health checks into warnings, and finds copies that are placed badly.

It needs Python 3.8 or later and nothing else.
"""

from typing import Any, Iterator, Mapping

import ceph_node
import ceph_places
from alerts import Alert, of_files
from ceph_places import COPIES, POOL, RULES

CEPH = "holdfast connect --"
DETAIL = f"See `{CEPH} health detail`"
BRING_BACK = "Bring the OSDs back that are down: `holdfast recover` shows what you can do"
MORE_ROOM = "Increase OSD_DISK or OSD_COUNT, or destroy volumes and snapshots"
ERROR_SECONDS, WARNING_SECONDS = 10, 120
"""A restart of one instance is over before a warning shows."""
SUMMARY_LETTERS = 130

ADVICE = {
    "PG_AVAILABILITY": (30, f"Reads and writes of volumes WAIT. {BRING_BACK}"),
    "PG_DEGRADED": (
        WARNING_SECONDS,
        f"If all OSDs are up, Ceph is copying. Otherwise: {BRING_BACK}",
    ),
    "PG_DAMAGED": (ERROR_SECONDS, f"Copies differ. {DETAIL}, then `{CEPH} pg repair GROUP`"),
    "OBJECT_UNFOUND": (ERROR_SECONDS, f"Do not destroy a retired volume of an OSD. {BRING_BACK}"),
    "OSD_DOWN": (WARNING_SECONDS, BRING_BACK),
    "MON_DOWN": (WARNING_SECONDS, "Without most monitors all volumes wait. See `holdfast recover`"),
    "MON_CLOCK_SKEW": (WARNING_SECONDS, "Synchronize the clocks of the agents"),
    "MON_DISK_LOW": (WARNING_SECONDS, "A monitor stops at 5 %. Free disk space on its agent"),
    "OSD_NEARFULL": (ERROR_SECONDS, f"Writes stop at 95 %. {MORE_ROOM}"),
    "OSD_BACKFILLFULL": (ERROR_SECONDS, f"Lost copies cannot be made again. {MORE_ROOM}"),
    "OSD_FULL": (0, f"Writes to all volumes WAIT. {MORE_ROOM}"),
    "RECENT_CRASH": (ERROR_SECONDS, f"See `{CEPH} crash ls`; `{CEPH} crash archive-all` ends this"),
}
IMPLIED = {
    **dict.fromkeys(("OSD_HOST_DOWN", "OSD_ZONE_DOWN", "OSD_ROOT_DOWN"), "OSD_DOWN"),
    **{f"POOL_{each}": f"OSD_{each}" for each in ("NEARFULL", "BACKFILLFULL", "FULL")},
}
"""Checks that add nothing to another one. Only five warnings are shown."""


def of_monitor(state: str, files: str) -> Iterator[Alert]:
    """Yield the faults of this monitor and of the cluster. Only the leader tells the latter."""
    yield from of_files(files, rescue=f"Look at `{CEPH} mon stat`")
    with ceph_node.cluster() as ceph:
        found = list(of_health(ceph.monitor("health", detail="detail")))
        rules = {each["rule_id"]: each for each in ceph.monitor("osd crush rule dump")}
        for pool in ceph.monitor("osd dump")["pools"]:
            if pool["pool_name"] == POOL:
                kind = ceph_places.domain_of(rules[pool["crush_rule"]])
                found += of_places(ceph.monitor("osd tree"), kind)
    yield from (each._replace(tells=state == "leader") for each in found)


def of_health(health: Mapping[str, Any]) -> Iterator[Alert]:
    """Yield the checks that are not muted, the most urgent first."""
    checks, found = health["checks"], []
    for code, check in checks.items():
        if not check.get("muted") and IMPLIED.get(code) not in checks:
            usual = ERROR_SECONDS if check["severity"] == "HEALTH_ERR" else WARNING_SECONDS
            grace, advice = ADVICE.get(code, (usual, DETAIL))
            summary = check["summary"]["message"][:SUMMARY_LETTERS]
            found.append(Alert(code, f"Ceph reports {code}: {summary}. {advice}", grace))
    yield from sorted(found, key=lambda each: each.grace)


def of_places(tree: ceph_places.Tree, kind: str) -> Iterator[Alert]:
    """Yield the fault that the pool's rule, which spreads over `kind`, does not fit the OSDs."""
    if kind == "zone" and (zones := len(ceph_places.domains(tree, kind))) < COPIES:
        text = (
            f"only {zones} zones have an OSD that is in, so the pool {POOL} cannot have {COPIES}"
            " copies. Bring back or replace the OSD of the missing zone. If that zone is gone, type"
            f" `{CEPH} osd pool set {POOL} crush_rule {RULES['host']}`"
        )
        yield Alert("few zones", text, WARNING_SECONDS)
    if kind == "host" and ceph_places.best_domain(tree) == "zone":
        text = (
            f"OSDs are in {COPIES} zones or more, but one zone may have all copies of some data. To"
            f" spread them, which moves data, type `{CEPH} osd pool set {POOL} crush_rule"
            f" {RULES['zone']}`"
        )
        yield Alert("rule by host", text, WARNING_SECONDS)
