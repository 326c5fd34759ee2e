"""The stamp of a volume: a small record on its folder that tells which volume it is, and how new.

The executor writes the stamp, and reports it once it is on the disk. The scheduler sends the newest
reported stamp back with each launch. `judge` compares the two, for the executor and the scheduler.
docs/decisions/0015-each-volume-has-a-stamp.md has the reasons.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

ATTRIBUTE = "user.holdfast.stamp"
"""The extended attribute of the volume's folder. It is no file, because `initdb` and many other
programs require an empty folder."""

STAMP_LABEL = "holdfast.stamp"
"""The label of a task status with a stamp that is on the disk. There is one for each volume."""

NO_ATTRIBUTES = "its file system has no extended attributes"
"""What a report says instead of a stamp if the volume can never have one."""

IN_USE = "in-use"
HALF_COPIED = "half-copied"
HALF_RESTORED = "half-restored"
LEFT = "left"
"""The states of a volume. It is LEFT after a move has proven a copy of it."""

SERVER = "server"
JOB = "job"
PAUSED = "paused"
"""The kinds of tasks. A job ends by itself, as a backup does. A paused task only sleeps."""

RIGHT = "right"
UNKNOWN_LAUNCH = "unknown-launch"
"""The volume is the right one, but the scheduler's records lack its last launch."""
NO_STAMP = "no-stamp"
OTHER_VOLUME = "other-volume"
OLDER = "older"
MOVED_AWAY = "moved-away"
"""A move that the records lack has copied the volume, so newer data may be on its target."""

_LARGEST = 10**18
_LONGEST_TEXT = 4096


class Generation(NamedTuple):
    """A point in the history of a volume. A later point compares as greater."""

    launch: int
    """The number of the last launch. The scheduler chooses it."""
    counter: int
    """The executor raises it with each write of the stamp."""
    time: int
    """When the stamp was written, in seconds since the epoch by the agent's clock."""


class Stamp(NamedTuple):
    """What the executor has written on the folder of a volume."""

    volume: str
    """The persistence id."""
    generation: Generation = Generation(0, 0, 0)
    state: str = IN_USE
    hook_has_run: bool = False
    """Whether the hook `create` or `replace` has succeeded on the volume."""
    backup: str = ""
    """The backup that is being restored or was restored, as in ENV_RESTORES."""
    had_files: bool = False
    """Whether the folder had files when that restore began."""

    def encode(self) -> str:
        """Return the stamp as JSON, without the fields that have their default."""
        fields = {
            name: value
            for name, value in self._asdict().items()
            if value != self._field_defaults.get(name)
        }
        return json.dumps(fields, separators=(",", ":"))


class Expected(NamedTuple):
    """What the scheduler's records know of the stamp of the volume at `path` in the sandbox."""

    path: str
    volume: str
    launches: tuple[int, ...] = ()
    """The numbers of the earlier launches that the stamp can have, in ascending order."""
    reported: Generation | None = None
    """The newest generation that an executor has reported."""


class StampCheck(NamedTuple):
    """The part of a launch that makes the executor check and write stamps."""

    launch: int
    volumes: tuple[Expected, ...]
    kind: str = SERVER
    """The kind of the task, which decides when the stamps are written."""

    def to_json(self) -> dict[str, Any]:
        return {**self._asdict(), "volumes": [each._asdict() for each in self.volumes]}


class Mismatch(NamedTuple):
    """What an executor has found in the place of a volume on which it has started nothing."""

    volume: str
    found: Stamp | None
    has_files: bool

    def encode(self) -> str:
        found = self.found.encode() if self.found else ""
        return json.dumps({"volume": self.volume, "found": found, "has_files": self.has_files})


def judge(expected: Expected, found: Stamp | None, launch: int = 0) -> str:
    """Return whether the folder with the stamp `found` is the volume that the records expect.

    `launch` is the number of the launch that asks: another task of it may have written the stamp.
    """
    if found is None or found.volume != expected.volume:
        # A volume has no stamp before its first start. A whole disk may still have the stamp of a
        # destroyed volume, and releases before 0.18.0 copy stamps along with the data.
        if expected.reported is None:
            return RIGHT
        return NO_STAMP if found is None else OTHER_VOLUME
    if expected.reported is not None and found.generation < expected.reported:
        return OLDER
    number = found.generation.launch
    # Records that were rebuilt, or written by an earlier release, have not counted from the start.
    before_the_count = not expected.launches or number < expected.launches[0]
    if before_the_count or number == launch or number in expected.launches:
        return RIGHT
    return MOVED_AWAY if found.state == LEFT else UNKNOWN_LAUNCH


def decode_stamp(text: str | bytes) -> Stamp | None:
    """Return the stamp in a text, or None if it has none. A task can write any text there."""
    if len(text) > _LONGEST_TEXT:
        return None
    try:
        fields = json.loads(text)
        return Stamp(
            volume=_text(fields["volume"]),
            generation=_generation(fields["generation"]),
            state=_text(fields.get("state", IN_USE)),
            hook_has_run=fields.get("hook_has_run") is True,
            backup=_text(fields.get("backup", "")),
            had_files=fields.get("had_files") is True,
        )
    except (ValueError, TypeError, KeyError, RecursionError):
        return None


def decode_mismatch(text: str) -> Mismatch | None:
    """Return the inverse of `Mismatch.encode`, or None for any other text."""
    try:
        fields = json.loads(text)
        found = decode_stamp(_text(fields["found"]))
        return Mismatch(_text(fields["volume"]), found, fields["has_files"] is True)
    except (ValueError, TypeError, KeyError, RecursionError):
        return None


def check_from_json(fields: Mapping[str, Any]) -> StampCheck:
    """Return the inverse of `StampCheck.to_json`. Raises KeyError, TypeError or ValueError."""
    volumes = tuple(
        Expected(
            path=_text(each["path"]),
            volume=_text(each["volume"]),
            launches=tuple(map(int, each["launches"])),
            reported=None if each["reported"] is None else _generation(each["reported"]),
        )
        for each in fields["volumes"]
    )
    return StampCheck(int(fields["launch"]), volumes, _text(fields["kind"]))


def _generation(numbers: Any) -> Generation:
    if not all(type(number) is int and 0 <= number < _LARGEST for number in numbers):
        raise ValueError("expected whole numbers")
    return Generation(*numbers)


def _text(value: Any) -> str:
    """Return a text that can be stored and sent: JSON also allows half of a surrogate pair."""
    if not isinstance(value, str):
        raise TypeError("expected text")
    return value.encode().decode()
