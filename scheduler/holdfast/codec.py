"""Converts a dataclass to its stored record and back, by its annotations.

The names of the fields are the stored keys: to rename a field, give it the key as an `alias`.
"""

from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from typing import Annotated, Any, TypeVar

from pydantic import Field, PlainSerializer, TypeAdapter, ValidationError

T = TypeVar("T")

SortedSet = Annotated[frozenset[T], PlainSerializer(lambda items: sorted(items))]
"""A set that is stored as a sorted list, so that equal values have equal bytes."""

OMIT_EMPTY = Field(exclude_if=lambda value: not value)
"""Annotates a field whose key is only written if it has a value."""

OMIT_NONE = Field(exclude_if=lambda value: value is None)
"""The same where False or 0 is a value."""


class Codec[T]:
    """The record of one class. A reader requires each key that is written, also if its field has a
    default, except the `optional` ones, which an earlier release did not write."""

    def __init__(self, kind: type[T], *, optional: Collection[str] = ()) -> None:
        self.kind = kind
        self._optional = optional

    @cached_property
    def _adapter(self) -> TypeAdapter[T]:
        return TypeAdapter(self.kind)

    def to_json(self, value: T) -> dict[str, Any]:
        """Return the record of the value. Mappings of any class become dictionaries."""
        record: dict[str, Any] = self._adapter.dump_python(
            value, mode="json", by_alias=True, fallback=dict, warnings=False
        )
        return record

    def from_json(self, record: Mapping[str, Any]) -> T:
        """Return the value. Raises ValueError, without values: they may be secret."""
        try:
            value = self._adapter.validate_python(record)
        except ValidationError as error:
            raise ValueError("; ".join(map(_problem, error.errors()))) from None
        if missing := list(self._missing(self.to_json(value), record)):
            raise ValueError("; ".join(f"{key}: Field required" for key in missing))
        return value

    def _missing(self, written: Mapping[str, Any], found: Mapping[str, Any]) -> Iterator[str]:
        for key, inner in written.items():
            if key not in found and key not in self._optional:
                yield key
            elif key in found and isinstance(inner, dict):
                yield from (f"{key}.{rest}" for rest in self._missing(inner, found[key]))


def _problem(error: Mapping[str, Any]) -> str:
    text = f"unknown code {error['input']!r}" if error["type"] == "enum" else error["msg"]
    return f"{'.'.join(map(str, error['loc']))}: {text}"
