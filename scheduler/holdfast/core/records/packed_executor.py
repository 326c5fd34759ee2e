"""Keeps the ExecutorInfo of a record as JSON text. It is seldom read.

Packed it takes 1.5 kB, and as dictionaries 12 kB. With 10,000 instances that saves about 100 MB,
a fifth of the scheduler's memory.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any

import orjson

_SHARED = ("command", "labels")
"""These are read more often, and are alike for the instances of a type."""


class PackedExecutor(Mapping[str, Any]):
    """Equal to the ExecutorInfo that it was made of. Its parts must not be changed in place."""

    __slots__ = ("_id", "_keys", "_shared", "_text")

    def __init__(self, info: Mapping[str, Any]) -> None:
        shared = {key: info[key] for key in _SHARED if key in info}
        own = orjson.dumps({**info, **dict.fromkeys(shared)}, default=dict)
        self._text = bytes(memoryview(own))  # a copy, since orjson's result has spare room
        self._shared = _parsed(orjson.dumps(shared, default=dict))
        self._keys = _shared_keys(tuple(info))
        self._id = info.get("executor_id", {}).get("value")

    def __getitem__(self, key: str) -> Any:
        if key not in self._keys:
            raise KeyError(key)
        if key == "executor_id" and self._id is not None:
            return {"value": self._id}
        return self._shared[key] if key in self._shared else self.unpacked()[key]

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self._keys else default

    def __iter__(self) -> Iterator[str]:
        return iter(self._keys)

    def __len__(self) -> int:
        return len(self._keys)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Mapping) and self.unpacked() == unpacked(other)

    def __repr__(self) -> str:
        return repr(self.unpacked())

    def unpacked(self) -> dict[str, Any]:
        info: dict[str, Any] = orjson.loads(self._text)
        info.update(self._shared)
        return info


def packed(info: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return an equal ExecutorInfo that needs little memory."""
    return PackedExecutor(info) if isinstance(info, dict) else info


def unpacked(info: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return it as a dictionary, for a message or a record; an empty one for None."""
    return info.unpacked() if isinstance(info, PackedExecutor) else dict(info or {})


@lru_cache(maxsize=64)
def _shared_keys(keys: tuple[str, ...]) -> tuple[str, ...]:
    return keys


@lru_cache(maxsize=128)
def _parsed(text: bytes) -> Mapping[str, Any]:
    parts: Mapping[str, Any] = orjson.loads(text)
    return parts
