"""Decides which backups `keep` removes, and which are the last of their data."""

from __future__ import annotations

from datetime import datetime, timezone
from typing import Mapping, Sequence

from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.manifest import Manifest

PERIODS = {
    "hourly": "%Y-%m-%d %H",
    "daily": "%Y-%m-%d",
    "weekly": "%G-%V",
    "monthly": "%Y-%m",
    "yearly": "%Y",
}
"""What two times in one period have in common, in UTC."""

RECENT_SECONDS = 7 * 24 * 3600
"""Without `last` and `hourly`, all so recent stay: a backup after an accident replaces none from
before it."""

SHRUNK = 4
"""A backup does not stand in for one that is so many times as large."""


def last_of_their_data(backups: Sequence[Stored]) -> list[Stored]:
    """Return the good backups whose data no later good one has.

    A later one has it only if it was made of the same volumes, and in no earlier run. New volumes
    may have begun empty, or with an older backup. Backups without a manifest count as of volumes
    that no other has. A doubtful one does not have the data of a sure one, nor a small one
    that of a far larger one.
    """
    return _uncovered([each for each in backups if each.good])


def is_dispensable(backup: Stored, backups: Sequence[Stored]) -> bool:
    """Return whether it is incomplete, or a later good backup has its data."""
    later = (each for each in backups if each.good and each.at > backup.at)
    return not backup.complete or any(_covers(each, backup) for each in later)


def far_larger(backups: Sequence[Stored], made: Manifest) -> list[Stored]:
    """Return the good backups of the same data that have far more than a new one, the newest first.
    Only the last and the recent ones count: after that, the smaller size is the usual one."""
    same = [
        each
        for each in backups
        if each.good and each.manifest and made.installation in each.tags
        if made.for_all or set(made.data) >= set(each.manifest.data)
    ]
    return [
        each
        for number, each in enumerate(_newest_first(same))
        if number == 0 or each.at > made.ended - RECENT_SECONDS
        if each.manifest and _has_shrunk(made, each.manifest)
    ]


def _has_shrunk(later: Manifest, earlier: Manifest) -> bool:
    if earlier.had_files and not later.had_files:
        return True
    return later.method == earlier.method and later.size * SHRUNK < earlier.size


def _uncovered(backups: Sequence[Stored]) -> list[Stored]:
    found: list[Stored] = []
    for each in _newest_first(backups):
        if not any(_covers(later, each) for later in found):
            found.append(each)
    return found


def _covers(later: Stored, earlier: Stored) -> bool:
    if later.manifest is None or earlier.manifest is None:
        return later.manifest is earlier.manifest and later.folder == earlier.folder
    if later.is_doubtful and not earlier.is_doubtful:
        return False
    if _has_shrunk(later.manifest, earlier.manifest):
        return False
    if later.manifest.run < earlier.manifest.run:  # the clock of an agent may have been wrong
        return False
    # Two instances can make a backup for all at the same time. Either may have read its data last.
    if later.manifest.index != earlier.manifest.index and later.at < earlier.manifest.ended:
        return False
    return set(later.manifest.data) >= set(earlier.manifest.data)


def by_policy(backups: Sequence[Stored], keep: Mapping[str, int]) -> list[Stored]:
    """Return those that `keep` asks for: of each period the newest, as restic chooses them."""
    ordered = _newest_first(backups)
    kept = ordered[: keep.get("last", 0)]
    if ordered and not {"last", "hourly"} & set(keep):
        kept += [each for each in ordered if each.at > ordered[0].at - RECENT_SECONDS]
    for unit, form in PERIODS.items():
        newest: dict[str, Stored] = {}
        for each in ordered:
            newest.setdefault(datetime.fromtimestamp(each.at, timezone.utc).strftime(form), each)
        kept += list(newest.values())[: keep.get(unit, 0)]
    return kept


def asked_for(
    backups: Sequence[Stored], keep: Mapping[str, int], installation: str
) -> list[Stored]:
    """Return the complete backups that stay by the numbers of `keep`, and so need their logs. One
    of another installation does until later ones have taken its place, and pushes out none."""
    if not keep:
        return list(backups)
    own = [each for each in backups if installation in each.tags and not each.unsupported]
    return [*_counted(own, keep), *by_policy([each for each in backups if each.good], keep)]


def _counted(complete: Sequence[Stored], keep: Mapping[str, int]) -> list[Stored]:
    return [
        *by_policy(complete, keep),
        *by_policy([each for each in complete if not each.damaged], keep),
        *by_policy([each for each in complete if not (each.damaged or each.is_doubtful)], keep),
    ]


def to_remove(
    backups: Sequence[Stored],
    keep: Mapping[str, int],
    installation: str,
    whole_runs: Sequence[int] = (),
) -> list[Stored]:
    """Return those that are to go, of the backups of one instance, or of all with the same data.

    Never one of another installation, one that this release cannot read, the last that passed a
    test restore, one of the `whole_runs`, or the last of its data. Damaged and doubtful
    ones push out no other. An incomplete one does not say whose data it is, and goes once
    it is older than a backup that `keep` lets go.
    """
    if not keep:
        return []
    own = [each for each in backups if installation in each.tags and not each.unsupported]
    complete = [each for each in own if each.complete]
    kept = [
        *_counted(complete, keep),
        *_newest_first([each for each in complete if each.verified])[:1],
        *(each for each in complete if each.run in whole_runs),
        *last_of_their_data(complete),
        *_uncovered([each for each in complete if not each.damaged]),  # `verify` may be wrong
        *_uncovered(complete),  # lost blocks may come back
    ]
    staying = {each.id for each in kept}
    going = [each for each in complete if each.id not in staying]
    newest = max((each.at for each in going), default=float("-inf"))
    return going + [each for each in own if not each.complete and each.at < newest]


def _newest_first(backups: Sequence[Stored]) -> list[Stored]:
    return sorted(backups, key=lambda each: each.at, reverse=True)
