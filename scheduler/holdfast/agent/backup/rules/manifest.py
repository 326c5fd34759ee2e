"""What a backup says of itself.

Length and digest are known only when the data is saved. So the manifest is a second, small
snapshot, and a backup is complete once that exists. It is in a tag, too, so that one listing reads
all.
"""

from __future__ import annotations

import base64
import json
from typing import Any, Mapping, NamedTuple

VERSION = 1
"""The format of manifests. A reader ignores keys that it does not know, so a key that it must not
ignore needs the next number."""

FILE = "manifest.json"

COMMAND, FILES = "command", "files"
"""The methods: what `command` wrote, or a tar archive of the volumes."""

MAY_LACK_WRITES = "MAY_LACK_WRITES"
"""The note in which a command says why committed writes may be missing."""

TOOL_BYTES, TOOL_STORED_BYTES = "TOOL_BYTES", "TOOL_STORED_BYTES"
"""The notes of a backup that the service's own tool has stored: the size of the data, and what that
has added to the repository. The snapshot of such a backup is only a receipt."""

_LISTS = ("links_out", "failed_lines", "killed")


class SavedVolume(NamedTuple):
    """A volume of the instance when it was backed up."""

    id: str
    path: str
    size_mb: float


class Manifest(NamedTuple):
    """`snapshot` is restic's id of the data, or its beginning. `installation` is the id of the
    framework, `name` that of the section in `backups`, and `count` the number of instances of the
    `pod` type.

    `data` names the volumes whose data this is: those of all instances if it is `for_all`, or they
    are restored together. `unpacks` says that no `restore` of svc.yml was needed. `notes` are what
    the service has noted, such as the version of its server. `ended` is in seconds since the epoch.

    `had_files` says that the volumes were seen to have a file. `links_out` are the first links of
    saved volumes whose targets were not saved, as `LINK -> TARGET`. `killed` are the tasks that did
    not end in time when they were stopped for it, or that ended or started while it was read.
    `failed_lines` name the lines of `before` and `command` that failed without ending it, so data
    may be missing. A manifest may lack these three. `hostname` is the host name in the instance's
    image, if it has one that lasts.
    """

    snapshot: str
    service: str
    installation: str
    name: str
    pod: str
    index: int  # type: ignore[assignment]
    count: int  # type: ignore[assignment]
    run: int
    method: str
    unpacks: bool
    for_all: bool
    volumes: tuple[SavedVolume, ...]
    data: tuple[str, ...]
    length: int
    digest: str
    ended: float
    notes: Mapping[str, str]
    format: int = VERSION
    had_files: bool = False
    links_out: tuple[str, ...] = ()
    failed_lines: tuple[str, ...] = ()
    killed: tuple[str, ...] = ()
    hostname: str = ""

    @property
    def is_receipt(self) -> bool:
        return TOOL_BYTES in self.notes

    @property
    def size(self) -> int:
        """The bytes of the data, whoever has stored it."""
        return noted_bytes(self.notes, TOOL_BYTES) or self.length

    def to_json(self) -> dict[str, Any]:
        volumes = [volume._asdict() for volume in self.volumes]
        lists = {key: list(getattr(self, key)) for key in _LISTS}
        document = {**self._asdict(), "volumes": volumes, **lists}
        if not self.hostname:
            del document["hostname"]
        return document

    def encode(self) -> str:
        """Return it as a text without the commas that separate restic's tags."""
        text = json.dumps(self.to_json(), sort_keys=True, separators=(",", ":"))
        return base64.urlsafe_b64encode(text.encode()).decode()


def noted_bytes(notes: Mapping[str, str], name: str) -> int | None:
    """Return the number in a note; None if there is none."""
    text = str(notes.get(name))
    return int(text) if text.isdecimal() and len(text) < 19 else None


class Unreadable(NamedTuple):
    """A manifest of a later format, or a damaged one. `snapshot` is "" if even that is unknown."""

    snapshot: str
    why: str


_TYPES: Mapping[str, type | tuple[type, ...]] = {
    **dict.fromkeys(("snapshot", "service", "installation", "name", "pod", "method"), str),
    **dict.fromkeys(("index", "count", "run", "length"), int),
    **dict.fromkeys(("unpacks", "for_all", "had_files"), bool),
    **dict.fromkeys(("volumes", "data", *_LISTS), list),
    "digest": str,
    "hostname": str,
    "ended": (int, float),
    "notes": dict,
}
_OPTIONAL: Mapping[str, Any] = {"had_files": False, "hostname": "", **{key: [] for key in _LISTS}}


def decode(text: str) -> Manifest | Unreadable:
    """Return the manifest that `Manifest.encode` wrote."""
    snapshot = ""
    try:
        found = {**_OPTIONAL, **json.loads(base64.urlsafe_b64decode(text))}
        snapshot = str(found["snapshot"])
        if found["format"] != VERSION:
            return Unreadable(snapshot, f"has a manifest of format {found['format']}")
        fields = {key: found[key] for key in _TYPES}
        if wrong := [key for key in _TYPES if not isinstance(fields[key], _TYPES[key])]:
            raise TypeError(wrong[0])
        for key in ("data", *_LISTS):
            fields[key] = tuple(map(str, found[key]))
        fields["volumes"] = tuple(
            SavedVolume(str(each["id"]), str(each["path"]), float(each["size_mb"]))
            for each in found["volumes"]
        )
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError) as error:
        return Unreadable(snapshot, f"has a damaged manifest ({error!r})")
    return Manifest(**fields)
