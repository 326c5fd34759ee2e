"""Reads from a CRUSH map where the OSDs are, and how far apart a rule keeps the copies."""

from __future__ import annotations

from typing import Any, Mapping

ZONE_TYPES = ("zone", "datacenter", "room", "rack")
"""The types of buckets that count as zones: the one that the rule chooses, else the first."""


def failure_domain(crush: Mapping[str, Any], rule_id: int) -> str:
    """Return the smallest type of bucket of which no two copies share one."""
    ranks = {each["name"]: each["type_id"] for each in crush["types"]}
    (rule,) = (each for each in crush["rules"] if each["rule_id"] == rule_id)
    kinds: list[str] = []
    follows_choice = False
    for step in rule["steps"]:
        if step["op"] == "take":
            follows_choice = False
        elif step["op"].startswith("choose"):
            if not (follows_choice and step.get("num") == 1):  # one of each: as far apart as before
                kinds.append(step["type"])
            follows_choice = True
    return min(kinds, key=ranks.__getitem__, default="osd")


def places(crush: Mapping[str, Any], domain: str) -> dict[int, tuple[str, str]]:
    """Return host and zone of each OSD that has a host; the zone is "" if it has none."""
    buckets = (each for each in crush["buckets"] if "~" not in each["name"])  # of device classes
    parents = {item["id"]: bucket for bucket in buckets for item in bucket["items"]}
    kinds = (domain, *ZONE_TYPES) if domain in ZONE_TYPES else ZONE_TYPES
    found = {}
    for osd in (id_ for id_ in parents if id_ >= 0):
        above, at = {}, osd
        while at in parents:
            above[parents[at]["type_name"]], at = parents[at]["name"], parents[at]["id"]
        if "host" in above:
            found[osd] = above["host"], next((above[k] for k in kinds if k in above), "")
    return found
