"""The node `schema`: the oldest format of records that a release must know to read them.

Releases 0.1.0 and 0.2.0 both wrote 1 there, and refuse anything else.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from holdfast import __version__, releases
from holdfast.state.store import SchemaMismatch, Writes

SCHEMA_PATH = "schema"

_VALUE = re.compile(rb"(converting from )?([1-9][0-9]{0,5})")
_REMEDY = "Start the version that wrote the records, or a later one"


@dataclass(frozen=True, slots=True)
class Schema:
    """While `converting`, the records are a mix of two formats, and only their copy counts, which
    has the format `number`."""

    number: int
    converting: bool = False

    @property
    def is_current(self) -> bool:
        """Whether this release reads the records as they are."""
        return self.number >= releases.BASE_FORMAT and not self.converting

    @property
    def is_former(self) -> bool:
        """Whether the records are whole, and as a former release wrote them."""
        return self.number < releases.BASE_FORMAT and not self.converting

    def encode(self) -> bytes:
        return f"{'converting from ' if self.converting else ''}{self.number}".encode()


def read_schema(raw: bytes, where: str) -> Schema:
    """Return what the node says. Raises SchemaMismatch if this release cannot open the records."""
    found = _VALUE.fullmatch(raw)
    if found is None:
        raise SchemaMismatch(
            f"The format of the records {where} is unknown: `{SCHEMA_PATH}` has {raw[:40]!r},"
            " expected a number",
            "Restore that node, or start the version that wrote it",
        )
    if int(found[2]) > releases.FORMAT:
        raise SchemaMismatch(
            f"The records {where} have format {int(found[2])}, but Holdfast {__version__} reads"
            f" formats 1 to {releases.FORMAT}",
            _REMEDY,
        )
    return Schema(int(found[2]), converting=bool(found[1]))


def check_features(records: Mapping[str, Mapping[str, Any]], where: str) -> None:
    """Raise SchemaMismatch if a record requires a feature that this release does not know."""
    for path, record in records.items():
        required = record.get(releases.REQUIRES, [])
        if not isinstance(required, list):
            required = [required]
        if unknown := releases.unknown_features(map(str, required)):
            raise SchemaMismatch(
                f"The record {path} {where} requires {', '.join(unknown)}, which Holdfast"
                f" {__version__} does not know",
                _REMEDY,
            )


class OldestReader:
    """Tracks the oldest format that knows all features which the records require."""

    def __init__(self, records: Writes = ()) -> None:
        self._needs: dict[int, set[str]] = {}
        """The paths of the records that need each format."""
        self.note(records)

    @property
    def format(self) -> int:
        needed = (format_ for format_, paths in self._needs.items() if paths)
        return max(needed, default=releases.BASE_FORMAT)

    def during(self, writes: Writes) -> int:
        """Return the format that is enough before, between and after these writes."""
        return max(self.format, _needed(record for _, record in writes))

    def note(self, writes: Writes) -> None:
        """Take in writes that are stored."""
        for path, record in writes:
            for paths in self._needs.values():
                paths.discard(path)
            requires = record is not None and releases.REQUIRES in record
            if requires and (needed := _needed([record])) > releases.BASE_FORMAT:
                self._needs.setdefault(needed, set()).add(path)


def _needed(records: Iterable[Mapping[str, Any] | None]) -> int:
    names = (name for record in records if record for name in record.get(releases.REQUIRES, ()))
    return max((releases.FEATURES[name] for name in names), default=releases.BASE_FORMAT)
