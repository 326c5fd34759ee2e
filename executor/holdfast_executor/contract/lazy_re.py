"""Regular expressions that are compiled when they are first used. Most tasks start without any."""

from __future__ import annotations

import re

from holdfast_executor.contract.light_typing import Any, AnyStr


class _Pattern:
    def __init__(self, pattern: str | bytes, flags: int) -> None:
        self._arguments: tuple[Any, int] = pattern, flags

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        found = getattr(re.compile(*self._arguments), name)
        setattr(self, name, found)
        return found


def compile(pattern: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """Like `re.compile`. Call the methods of the result: the functions of `re` do not take it."""
    return _Pattern(pattern, flags)  # type: ignore[return-value]
