"""Reads the snapshots of one folder of a repository as backups, and makes the tags of new ones.

Besides data there are manifests, and reports on test restores, lost blocks and checks. All have the
tag REPORT, so that earlier releases do not list them.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Container, Iterable, List, Mapping, NamedTuple, Sequence

from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.manifest import MAY_LACK_WRITES, Manifest, Unreadable, decode
from holdfast.releases import FEATURES, FORMAT

Snapshot = Mapping[str, Any]
"""A snapshot in the JSON of `restic snapshots`."""

REPORT, VERIFIED, FAILED, DAMAGED = "trial__report", "verified", "failed", "blocks__lost"
"""The tags of a report, besides the short id of its backup. No backup has a name with `__`."""

BY_CHECK = "by__check"
"""The tag of a report on lost blocks that no test restore has made."""

RUN, FORMAT_TAG, REQUIRES_TAG, MANIFEST_TAG = "run=", "format=", "requires=", "manifest="
"""The beginnings of tags with a value."""

CLASS_TAG = "class="
"""The beginning of the tag with the class of the data, in the operator's policy."""

FOLDER_TAG = "folder="
"""The beginning of the tags with which the index of a service names its folders."""

READ_UNTIL = "read__until="
"""The beginning of the tag of a note on how far the regular check has got."""

NEEDS_MANIFEST = "manifest__follows"
"""The tag of data that is complete only with its manifest. Releases before 0.4.0 wrote none."""

UNMARKED, MARKED = 2, 3
"""The format of backups without a tag for it, and the oldest one that may read a new backup."""


class Partial(List[Snapshot]):
    """The snapshots that could be read, of a folder that has more. `why` says which."""

    def __init__(self, snapshots: Iterable[Snapshot], why: Failed) -> None:
        super().__init__(snapshots)
        self.why = why


class Stored(NamedTuple):
    """A backup in a `folder`. `at` is when it began, in seconds since the epoch.

    `verified` is the result of its last test restore, None without one; it is False, too, if it is
    `damaged`. `unsupported` says why this release must neither read nor remove it. `attached` are
    the ids of its manifest and its reports, of which the last was made at `reported`. `mark` is
    the id of that one if only a check has found it damaged.
    """

    id: str
    folder: str
    at: float
    tags: tuple[str, ...]
    manifest: Manifest | None
    verified: bool | None
    damaged: bool
    unsupported: str
    attached: tuple[str, ...]
    reported: float = 0.0
    mark: str = ""

    @property
    def short_id(self) -> str:
        return self.id[:8]

    @property
    def complete(self) -> bool:
        return self.manifest is not None or NEEDS_MANIFEST not in self.tags

    @property
    def is_foreign(self) -> bool:
        """Whether somebody has made it by hand: all releases tag theirs with section and run."""
        return self.folder.rpartition("/")[2] not in self.tags and not _values(self.tags, RUN)

    @property
    def good(self) -> bool:
        """Whether nothing speaks against a restore of it."""
        return self.complete and not self.unsupported and self.verified is not False

    @property
    def failed_lines(self) -> tuple[str, ...]:
        """The lines of its commands that failed, for people. With any, it may lack data."""
        return self.manifest.failed_lines if self.manifest else ()

    @property
    def killed(self) -> tuple[str, ...]:
        """The tasks that were killed in the middle of their shutdown."""
        return self.manifest.killed if self.manifest else ()

    @property
    def may_lack_writes(self) -> str:
        """Why committed writes may be missing, if a command has noted that."""
        return self.manifest.notes.get(MAY_LACK_WRITES, "") if self.manifest else ""

    @property
    def is_receipt(self) -> bool:
        """Whether the service's own tool has the data, or may have it: a manifest that this release
        cannot read does not tell."""
        if self.manifest is None:
            return bool(self.unsupported) and "tool-folders" in self.requires
        return self.manifest.is_receipt

    @property
    def is_doubtful(self) -> bool:
        return bool(self.failed_lines or self.killed or self.may_lack_writes)

    @property
    def run(self) -> int:
        """The number of the run that made it; 0 if it has none."""
        return next((int(each) for each in _values(self.tags, RUN) if each.isdecimal()), 0)

    @property
    def format(self) -> int | None:
        """The oldest format that may read it; None if its tag is not a number."""
        named = _values(self.tags, FORMAT_TAG)
        return max(map(int, named), default=UNMARKED) if all(map(str.isdecimal, named)) else None

    @property
    def data_classes(self) -> tuple[str, ...]:
        """The class that its service had; none if it had no class."""
        return tuple(_values(self.tags, CLASS_TAG))

    @property
    def requires(self) -> tuple[str, ...]:
        """The features that a reader must know."""
        return tuple(sorted(_values(self.tags, REQUIRES_TAG)))


class Reading(NamedTuple):
    """A note, made `at` that time, that the parts of all blocks were read that were due `until`."""

    id: str
    at: float
    until: float


def _short_ids(snapshot: Snapshot, listed: Container[str]) -> list[str]:
    """Return the ids by which manifests and reports name it. `restic copy` and `restic tag` give a
    snapshot another one, and note the first."""
    first = snapshot.get("original") or ""
    return [snapshot["id"][:8], *([first[:8]] if first and first not in listed else [])]


def backups_in(folder: str, snapshots: Sequence[Snapshot]) -> list[Stored]:
    """Return the backups among the snapshots of a folder, also incomplete ones, the oldest
    first."""
    ordered = sorted(snapshots, key=lambda each: seconds(each["time"]))
    manifests: dict[str, Manifest | Unreadable] = {}
    reports: dict[str, Snapshot] = {}
    attached: dict[str, list[str]] = {}
    for snapshot in ordered:
        tags = _tags(snapshot)
        if REPORT not in tags:
            continue
        if found := [decode(text) for text in _values(tags, MANIFEST_TAG)]:
            about = [found[0].snapshot[:8]]
            manifests[about[0]] = found[0]
        else:
            about = list(tags)
            reports.update(dict.fromkeys(about, snapshot))
        for short_id in about:
            attached.setdefault(short_id, []).append(snapshot["id"])
    listed = {each["id"] for each in ordered}
    return [
        _backup(
            folder,
            each,
            next((manifests[id_] for id_ in ids if id_ in manifests), None),
            next((reports[id_] for id_ in ids if id_ in reports), None),
            [other for id_ in reversed(ids) for other in attached.get(id_, ())],
        )
        for each in ordered
        if REPORT not in _tags(each)
        for ids in [_short_ids(each, listed)]
    ]


def _backup(
    folder: str,
    snapshot: Snapshot,
    manifest: Manifest | Unreadable | None,
    report: Snapshot | None,
    attached: Sequence[str],
) -> Stored:
    backup = Stored(
        id=snapshot["id"],
        folder=folder,
        at=seconds(snapshot["time"]),
        tags=_tags(snapshot),
        manifest=manifest if isinstance(manifest, Manifest) else None,
        verified=None if report is None else VERIFIED in _tags(report),
        damaged=report is not None and DAMAGED in _tags(report),
        unsupported="",
        attached=tuple(attached),
        reported=0.0 if report is None else seconds(report["time"]),
        mark=report["id"] if report is not None and BY_CHECK in _tags(report) else "",
    )
    if unknown := [name for name in backup.requires if name not in FEATURES]:
        what = f"requires {', '.join(unknown)}"
    elif backup.format is None or backup.format > FORMAT:
        what = f"has format {', '.join(_values(backup.tags, FORMAT_TAG))}"
    elif isinstance(manifest, Unreadable):
        what = manifest.why
    else:
        return backup
    return backup._replace(
        unsupported=f"backup {backup.short_id} {what}, which this release of Holdfast does not"
        " know. Use the release that made it, or another backup"
    )


def entries(snapshots: Iterable[Snapshot], kind: str) -> set[str]:
    """Return the folders or the services that the snapshots of an index name."""
    return {name for each in snapshots for name in _values(_tags(each), kind)}


def readings_in(snapshots: Sequence[Snapshot]) -> list[Reading]:
    """Return the notes of the regular check, the oldest first."""
    found = [
        Reading(each["id"], seconds(each["time"]), float(until))
        for each in snapshots
        for until in _values(_tags(each), READ_UNTIL)
        if until.isdecimal()
    ]
    return sorted(found, key=lambda each: each.at)


def valid_reports(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return the ids of all manifests, and of the reports and notes that no later one replaces."""
    valid = {each["id"] for each in snapshots if _values(_tags(each), MANIFEST_TAG)}
    for backup in backups_in("", snapshots):
        valid.update([id_ for id_ in backup.attached if id_ not in valid][-1:])
    return valid | {each.id for each in readings_in(snapshots)[-1:]}


def reading_tags(until: float) -> list[str]:
    """Return the tags of a note of the regular check."""
    return [REPORT, f"{READ_UNTIL}{int(until)}"]


def data_tags(name: str, installation: str, run: int, requires: Sequence[str]) -> list[str]:
    """Return the tags of the data of a new backup."""
    oldest = max([MARKED, *(FEATURES[feature] for feature in requires)])
    required = [REQUIRES_TAG + feature for feature in requires]
    return [name, installation, f"{RUN}{run}", f"{FORMAT_TAG}{oldest}", NEEDS_MANIFEST, *required]


def manifest_tags(manifest: Manifest) -> list[str]:
    """Return the tags of a manifest. Earlier releases would remove one with the installation's."""
    return [REPORT, MANIFEST_TAG + manifest.encode()]


def seconds(time: str) -> float:
    """Return a time of restic, which has nanoseconds, in seconds since the epoch."""
    found = re.match(r"(.{19})(\.[0-9]*)?(.*)", time)
    assert found is not None
    whole = datetime.fromisoformat(found[1] + found[3].replace("Z", "+00:00")).timestamp()
    return whole + float(found[2] or 0)


def _tags(snapshot: Snapshot) -> tuple[str, ...]:
    return tuple(snapshot.get("tags") or ())


def _values(tags: Iterable[str], prefix: str) -> list[str]:
    return [tag[len(prefix) :] for tag in tags if tag.startswith(prefix)]
