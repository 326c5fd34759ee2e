"""Reads the objects of Marathon's JSON, and remembers which keys were read."""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from holdfast.inputs.json_document import JsonDocument, KeyPath
from holdfast.inputs.problems import Report
from holdfast.inputs.section import LARGEST

MOST_ENTRIES = 1000


@dataclass(slots=True)
class Fields:
    """An object, or a list with its positions as keys. A value of the wrong type is reported, and
    then counts as missing, as `null` does."""

    values: dict[str, Any]
    path: KeyPath
    document: JsonDocument
    report: Report
    _read: dict[str, Fields | None] = field(default_factory=dict)

    def has(self, key: str) -> bool:
        return self.values.get(key) is not None

    def text(self, key: str, default: str = "") -> str:
        value = self._take(key, (str, int, bool), "a text in quotes", default)
        return value if isinstance(value, str) else json.dumps(value)

    def required(self, key: str) -> str:
        if self.values.get(key) in (None, ""):
            self.error(key, "is missing; add it")
        return self.text(key)

    def choice(self, key: str, default: str, *others: str) -> str:
        """Return one of the words. Like Marathon, accept it in any case."""
        words = {each.lower(): each for each in (default, *others)}
        if (given := self.text(key, default).lower()) not in words:
            self.error(key, f"expected one of {', '.join(filter(None, words.values()))}")
        return words.get(given, default)

    def number(self, key: str, default: float = 0) -> float:
        value = float(self._take(key, (int, float), "a number without quotes", default))
        if not 0 <= value <= LARGEST:
            self.error(key, f"expected a number from 0 to {LARGEST}")
            return default
        return value

    def whole(self, key: str, default: int = 0) -> int:
        if (value := self.number(key, default)) % 1:
            self.error(key, "expected a whole number")
        return int(value)

    def flag(self, key: str, default: bool = False) -> bool:
        return bool(self._take(key, (bool,), "true or false, without quotes", default))

    def child(self, key: str) -> Fields:
        return self._open(key, dict, "an object in { }")

    def items(self, key: str) -> Fields:
        return self._open(key, list, "a list in [ ]")

    def limited(self, key: str, most: int = MOST_ENTRIES) -> Fields:
        """Return a list whose entries are compared with each other. Stop if it is too long."""
        items = self.items(key)
        if len(items.values) > most:
            self.report.stop(*self._place(key), f"has more than {most} entries; remove some")
        return items

    def children(self, key: str, most: int = MOST_ENTRIES) -> list[Fields]:
        items = self.limited(key, most)
        return [items.child(each) for each in items.values]

    def texts(self, key: str) -> list[str]:
        items = self.items(key)
        return [items.text(each) for each in items.values]

    def pairs(self, key: str) -> dict[str, str]:
        child = self.child(key)
        return {name: child.text(name) for name in child.values}

    def error(self, key: str, message: str) -> None:
        """Refuse the import because of the key; with "", because of this object."""
        self.report.error(*self._place(key), message)

    def note(self, key: str, message: str) -> None:
        """Tell the user what to know or do about the key; with "", about this object."""
        self.report.warn(*self._place(key), message)

    def skip(self, *keys: str) -> None:
        """Count the keys as read, with all below them."""
        self._read |= dict.fromkeys(keys)

    def leave_out(self, message: str) -> None:
        """Note that this whole object is not translated."""
        self.note("", message)
        self.skip(*self.values)

    def unread(self) -> Iterator[tuple[Fields, str]]:
        for key in self.values:
            if key not in self._read:
                yield self, key
            elif (child := self._read[key]) is not None:
                yield from child.unread()

    def _take(self, key: str, types: tuple[type, ...], expected: str, default: Any) -> Any:
        self._read.setdefault(key, None)
        if type(value := self.values.get(key)) in types:
            return value
        if value is not None:
            self.error(key, f"expected {expected}")
        return default

    def _open(self, key: str, kind: type, expected: str) -> Fields:
        if (child := self._read.get(key)) is None:
            value = self._take(key, (kind,), expected, {})
            child = Fields(by_key(value), (*self.path, key), self.document, self.report)
            self._read[key] = child
        return child

    def _place(self, key: str) -> tuple[int, str]:
        path = (*self.path, key) if key else self.path
        near = (path, (*self.path, next(iter(self.values), "")), self.path, self.path[:-1])
        line = next(filter(None, map(self.document.lines.get, near)), 0)
        return line, "".join(f"[{k}]" if k.isdigit() else f".{k}" for k in path).removeprefix(".")


Origin = tuple[Fields, str]
"""An object of the JSON and one of its keys; with "", the object itself."""


def by_key(value: dict[str, Any] | list[Any]) -> dict[str, Any]:
    return value if isinstance(value, dict) else {str(n): each for n, each in enumerate(value)}
