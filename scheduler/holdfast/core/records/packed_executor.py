"""Keeps the ExecutorInfo in an instance's record as JSON text, to save memory.

Each instance remembers the Mesos ExecutorInfo of its last launch, but the core seldom reads it. As
text it takes 1.5 kB, and as nested dictionaries 12 kB. With 10,000 instances that saves about
100 MB, a fifth of the scheduler's memory.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any

import orjson

_SHARED_KEYS = ("command", "labels")
"""The parts of an ExecutorInfo that stay parsed. The core reads them more often. They are equal for
all instances of a pod type, so these instances share one parsed copy."""


class PackedExecutor(Mapping[str, Any]):
    """A read-only mapping that is equal to the ExecutorInfo from which it was made.

    Callers must not change its values in place, because other instances share some of them.
    """

    __slots__ = ("_executor_id", "_json", "_keys", "_shared_parts")

    def __init__(self, info: Mapping[str, Any]) -> None:
        shared_parts = {key: info[key] for key in _SHARED_KEYS if key in info}
        # The text has null in place of each shared part, so that the keys keep their order.
        placeholders = dict.fromkeys(shared_parts)
        encoded = orjson.dumps({**info, **placeholders}, default=dict)
        self._json = bytes(memoryview(encoded))
        """The ExecutorInfo with null for the shared parts. It is a copy of orjson's result, because
        that result occupies more memory than its length."""
        self._shared_parts = _parse_shared(orjson.dumps(shared_parts, default=dict))
        """The values of `_SHARED_KEYS`."""
        self._keys = _intern_keys(tuple(info))
        """All top-level keys, in order."""
        self._executor_id = info.get("executor_id", {}).get("value")
        """The executor's id, so that reading it needs no parsing; None if the info has none."""

    def __getitem__(self, key: str) -> Any:
        if key not in self._keys:
            raise KeyError(key)
        if key == "executor_id" and self._executor_id is not None:
            return {"value": self._executor_id}
        if key in self._shared_parts:
            return self._shared_parts[key]
        return self.unpacked()[key]

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self._keys else default

    def __iter__(self) -> Iterator[str]:
        return iter(self._keys)

    def __len__(self) -> int:
        return len(self._keys)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Mapping) and self.unpacked() == unpack_executor(other)

    def __repr__(self) -> str:
        return repr(self.unpacked())

    def unpacked(self) -> dict[str, Any]:
        """Parse the text, and return the complete ExecutorInfo."""
        info: dict[str, Any] = orjson.loads(self._json)
        info.update(self._shared_parts)
        return info


def pack_executor(info: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return a `PackedExecutor` for a dictionary. Return any other argument as it is."""
    return PackedExecutor(info) if isinstance(info, dict) else info


def unpack_executor(info: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the ExecutorInfo as a dictionary, for a call or a record; an empty one for None."""
    return info.unpacked() if isinstance(info, PackedExecutor) else dict(info or {})


@lru_cache(maxsize=64)
def _intern_keys(keys: tuple[str, ...]) -> tuple[str, ...]:
    """Return the cached tuple that equals `keys`, so that all instances share one tuple."""
    return keys


@lru_cache(maxsize=128)
def _parse_shared(encoded: bytes) -> Mapping[str, Any]:
    """Parse the JSON. Through the cache, equal texts share one parsed object."""
    parts: Mapping[str, Any] = orjson.loads(encoded)
    return parts
