"""Reads what restic lists: backups, and reports on restores on trial.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Collection, Mapping, Sequence

REPORT, VERIFIED, FAILED = "trial__report", "verified", "failed"
"""The tags of a report, each with the id of its backup. No backup has a name with `__`."""

RUN = "run="
"""The beginning of the tag that the backups of all instances in one run of the plan share."""

Snapshot = Mapping[str, Any]
"""A snapshot in the JSON of `restic snapshots`."""


def seconds(time: str) -> float:
    """Return a time of restic, which has nanoseconds, in seconds since the epoch."""
    found = re.match(r"(.{19})(\.[0-9]*)?(.*)", time)
    assert found is not None
    whole = datetime.fromisoformat(found[1] + found[3].replace("Z", "+00:00")).timestamp()
    return whole + float(found[2] or 0)


def in_order(snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Return them by their age, the oldest first."""
    return sorted(snapshots, key=lambda each: seconds(each["time"]))


def is_report(snapshot: Snapshot) -> bool:
    return REPORT in (snapshot.get("tags") or ())


def run_of(snapshot: Snapshot) -> int:
    """Return the number of the run that made a backup; 0 if it has none."""
    numbers = (tag[len(RUN) :] for tag in snapshot.get("tags") or () if tag.startswith(RUN))
    return next((int(number) for number in numbers if number.isdecimal()), 0)


def of_framework(framework: str, snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Return what that framework has made."""
    return [each for each in snapshots if framework in (each.get("tags") or ())]


def results(snapshots: Sequence[Snapshot]) -> dict[str, bool]:
    """Return whether the last restore on trial of each backup went well, by their short ids."""
    found = {}
    for each in in_order([each for each in snapshots if is_report(each)]):
        found.update(dict.fromkeys(each["tags"], VERIFIED in each["tags"]))
    return found


def to_remove(snapshots: Sequence[Snapshot], chosen: Collection[str]) -> list[str]:
    """Return the ids of what is to go: the `chosen` backups, and the reports on what is gone.

    The last backup stays that was restored on trial, and the last one that did not fail.
    """
    result = results(snapshots)
    backups = in_order([each for each in snapshots if not is_report(each)])
    proven = [each["id"] for each in backups if result.get(each["short_id"])]
    good = [each["id"] for each in backups if result.get(each["short_id"]) is not False]
    going = {id_ for id_ in chosen if id_ not in (*proven[-1:], *good[-1:])}
    left = {each["short_id"] for each in backups if each["id"] not in going}
    reports = [each for each in snapshots if is_report(each)]
    return [*going, *(each["id"] for each in reports if left.isdisjoint(each["tags"]))]
