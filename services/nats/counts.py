"""Tells whether a backup lacks messages: NATS leaves damaged ones out without an error.

A `state` is what NATS tells of a stream. It needs Python 3.8 or later and nothing else.
"""

import calendar
import time
from typing import Any, Mapping

NOTE = "REMOVED"
"""The note of a backup: so many messages were removed from its streams while it was made."""

TIMED = ("allow_msg_ttl", "allow_msg_schedules")
UNEVEN = ("allow_rollup_hdrs", "mirror")


def removed(before: Mapping[str, Any], after: Mapping[str, Any]) -> int:
    """Return how many messages clients or limits may have removed between two states."""
    added = max(0, after["last_seq"] - before["last_seq"])
    return int(max(0, before["messages"] + added - after["messages"]))


def dropped(config: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]) -> int:
    """Return how many messages are gone between two states, although no limit removes them."""
    if after["last_seq"] < before["last_seq"]:
        return removed(before, after)
    if config.get("retention") != "limits" or any(map(config.get, TIMED)):
        return 0
    # A new message may replace an older one of its subject, and a mirror skips numbers.
    is_uneven = config.get("max_msgs_per_subject", -1) > 0 or any(map(config.get, UNEVEN))
    if is_uneven and after["last_seq"] > before["last_seq"]:
        return 0
    return int(max(0, removed(before, after) - (after["first_seq"] - before["first_seq"])))


def missing(
    config: Mapping[str, Any], saved: Mapping[str, Any], restored: Mapping[str, Any], now: float
) -> int:
    """Return how many messages of the saved state are gone, and cannot have expired."""
    if (
        config.get("storage") == "memory"
        or config.get("retention") == "interest"  # they go with consumers that are not restored
        or config.get("allow_msg_ttl")
        or not saved["messages"]
    ):
        return 0
    expired = 0
    oldest = calendar.timegm(time.strptime(saved["first_ts"][:19], "%Y-%m-%dT%H:%M:%S"))
    if config.get("max_age") and now - oldest >= config["max_age"] / 1e9:
        if not restored["messages"]:
            return 0
        expired = restored["first_seq"] - saved["first_seq"]
    return int(max(0, saved["messages"] - expired - restored["messages"]))


def damage(lacking: Mapping[str, int], notes: Mapping[str, str]) -> str:
    """Return what shows that a backup is damaged, given what each stream lacks; else "".

    Backups of releases before 0.7.0 have no note, so nothing tells why a message is gone.
    """
    if NOTE not in notes or sum(lacking.values()) <= int(notes[NOTE]):
        return ""
    name = max(lacking, key=lacking.__getitem__)
    return (
        f"the backup has DAMAGED data: the stream {name} lacks {lacking[name]} messages. The server"
        " that led it may have a damaged file: see 'Restoring' in the README"
    )
