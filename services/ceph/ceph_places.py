"""The hosts and zones of OSDs in the CRUSH map. It does no I/O.

It needs Python 3.8 or later and nothing else.
"""

import re
from typing import Any, Collection, Dict, List, Mapping, Set

ROOT = "default"
POOL = "holdfast"
COPIES = 3
RULES = {"zone": "holdfast-zones", "host": "holdfast-hosts"}
"""The CRUSH rules, by what the copies of an object must differ in."""

Tree = Mapping[str, Any]
"""The answer to `osd tree`."""


def crush_name(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "_", name)


def location(host: str, zone: str) -> List[str]:
    """Return the place of an agent. `zone` is empty if Mesos knows none."""
    host, zone = crush_name(host), crush_name(zone)
    if zone in (ROOT, host):  # names are unique across all levels
        zone = f"zone-{zone}"
    return [f"root={ROOT}", *([f"zone={zone}"] if zone else []), f"host={host}"]


def above(tree: Tree, id_: int) -> Dict[str, str]:
    """Return the names of the buckets that contain an OSD, by their type."""
    parents = {child: node for node in tree["nodes"] for child in node.get("children", ())}
    found = {}
    while id_ in parents:
        found[parents[id_]["type"]] = parents[id_]["name"]
        id_ = parents[id_]["id"]
    return found


def taking_data(tree: Tree, without: Collection[int] = ()) -> List[int]:
    """Return the OSDs that are in and have a weight. They need not be up."""
    osds = (node for node in tree["nodes"] if node["type"] == "osd" and node["id"] not in without)
    return [each["id"] for each in osds if each["reweight"] > 0 and each["crush_weight"] > 0]


def domains(tree: Tree, kind: str, without: Collection[int] = ()) -> Set[str]:
    """Return the zones or hosts that can take a copy."""
    places = (above(tree, id_) for id_ in taking_data(tree, without))
    return {place[kind] for place in places if kind in place}


def best_domain(tree: Tree) -> str:
    """Return what copies can differ in. A rule by zone would not use an OSD without a zone."""
    all_have_one = all("zone" in above(tree, id_) for id_ in taking_data(tree))
    return "zone" if all_have_one and len(domains(tree, "zone")) >= COPIES else "host"


def domain_of(rule: Mapping[str, Any]) -> str:
    """Return what a CRUSH rule spreads copies over first."""
    return str(next((step["type"] for step in rule["steps"] if "type" in step), "osd"))


def is_empty_bucket(tree: Tree, name: str) -> bool:
    return any(each["name"] == name and each.get("children") == [] for each in tree["nodes"])
