"""Immutable dataclasses that are cheap to make and to copy, for what a step makes by the hundred.

Python's frozen ones set each field through a function call, which takes several times as long as an
assignment. For these, mypy forbids a change, and nothing checks that at run time.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, fields
from functools import cache
from operator import attrgetter
from typing import TYPE_CHECKING, Any, TypeVar, dataclass_transform

__all__ = ["frozen", "replace"]

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: type[T]) -> type[T]:
    """Use it in place of `@dataclass(frozen=True, slots=True)`."""
    return dataclass(slots=True, unsafe_hash=True)(cls)


@cache
def _arguments(cls: Any) -> tuple[Callable[[Any], Any], dict[str, int]] | None:
    """Return what reads the arguments of an instance as a tuple, and their positions by name."""
    names = [each.name for each in fields(cls) if each.init]
    if len(names) < 2 or tuple(names) != cls.__match_args__:  # some are not positional
        return None
    return attrgetter(*names), {name: position for position, name in enumerate(names)}


if TYPE_CHECKING:
    from dataclasses import replace  # mypy checks the changes only for this one
else:
    import dataclasses

    def replace(value: T, /, **changes: Any) -> T:
        """Return what `dataclasses.replace` does, for any dataclass."""
        known = _arguments(type(value))
        if known is None or not changes.keys() <= known[1].keys():
            return dataclasses.replace(value, **changes)
        read, positions = known
        arguments = list(read(value))
        for name, change in changes.items():
            arguments[positions[name]] = change
        return type(value)(*arguments)
