"""Reads what restic lists: backups, and reports on restores on trial.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Collection, Mapping, Sequence

from holdfast.releases import BASE_FORMAT, FEATURES, FORMAT

REPORT, VERIFIED, FAILED = "trial__report", "verified", "failed"
"""The tags of a report, each with the id of its backup. No backup has a name with `__`."""

RUN = "run="
"""The beginning of the tag that the backups of all instances in one run of the plan share."""

FORMAT_TAG, REQUIRES_TAG = "format=", "requires="
"""The beginnings of the tags with the oldest format that may read a backup, and with each feature
that a reader must know."""

UNMARKED = 2
"""The format of backups without such tags: those of release 0.2.0."""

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
    return next((int(number) for number in _values(snapshot, RUN) if number.isdecimal()), 0)


def marks(requires: Sequence[str]) -> list[str]:
    """Return the tags of a new backup that requires these features."""
    oldest = max([BASE_FORMAT, *(FEATURES[name] for name in requires)])
    return [f"{FORMAT_TAG}{oldest}", *(REQUIRES_TAG + name for name in requires)]


def _values(snapshot: Snapshot, prefix: str) -> list[str]:
    return [tag[len(prefix) :] for tag in snapshot.get("tags") or () if tag.startswith(prefix)]


def format_of(snapshot: Snapshot) -> int | None:
    """Return the format of a backup; None if its tag is not a number."""
    named = _values(snapshot, FORMAT_TAG)
    return max(map(int, named), default=UNMARKED) if all(map(str.isdecimal, named)) else None


def required_by(snapshot: Snapshot) -> list[str]:
    """Return the features that a reader of the backup must know."""
    return sorted(_values(snapshot, REQUIRES_TAG))


def why_unsupported(snapshot: Snapshot) -> str:
    """Return why this release must not read or remove a backup, and the remedy; "" if it may."""
    unknown = [name for name in required_by(snapshot) if name not in FEATURES]
    format_ = format_of(snapshot)
    if unknown:
        what = f"requires {', '.join(unknown)}"
    elif format_ is None or format_ > FORMAT:
        what = f"has format {', '.join(_values(snapshot, FORMAT_TAG))}"
    else:
        return ""
    return (
        f"backup {snapshot['short_id']} {what}, which this release of Holdfast does not know. Use"
        " the release that made it, or another backup"
    )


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

    The last backup stays that was restored on trial, and the last one that did not fail. Backups
    that this release cannot read stay, too. They do not count as kept: for each one that was not
    chosen, the latest of the chosen stays.
    """
    result = results(snapshots)
    backups = in_order([each for each in snapshots if not is_report(each)])
    readable = [each for each in backups if not why_unsupported(each)]
    proven = [each["id"] for each in readable if result.get(each["short_id"])]
    good = [each["id"] for each in readable if result.get(each["short_id"]) is not False]
    counted = sum(each["id"] not in chosen for each in backups if why_unsupported(each))
    old = [each["id"] for each in reversed(readable) if each["id"] in chosen][counted:]
    going = {id_ for id_ in old if id_ not in (*proven[-1:], *good[-1:])}
    left = {each["short_id"] for each in backups if each["id"] not in going}
    reports = [each for each in snapshots if is_report(each)]
    return [*going, *(each["id"] for each in reports if left.isdisjoint(each["tags"]))]


def expired(snapshots: Sequence[Snapshot], moment: float) -> list[str]:
    """Return the ids of all from before that time, except backups that this release cannot read
    and the reports on them."""
    staying = {each["short_id"] for each in snapshots if why_unsupported(each)}
    return [
        each["id"]
        for each in snapshots
        if seconds(each["time"]) < moment and staying.isdisjoint((each["short_id"], *each["tags"]))
    ]
