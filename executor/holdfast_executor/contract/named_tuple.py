"""`typing.NamedTuple` in half the time: it does not compile the annotation of each field.

An executor defines dozens of such classes before it starts a task. Type checkers see the original.
"""

from __future__ import annotations

from collections import namedtuple
from typing import TYPE_CHECKING, Any

__all__ = ["NamedTuple"]


class _MakesNamedTuples(type):
    def __new__(cls, name: str, bases: tuple[type, ...], body: dict[str, Any]) -> Any:
        if not bases:
            return super().__new__(cls, name, bases, body)
        fields = list(body["__annotations__"])
        defaults = [field for field in fields if field in body]
        if fields[len(fields) - len(defaults) :] != defaults:
            raise TypeError(f"{name} has a field without a default after one with a default")
        make: Any = namedtuple
        made = make(name, fields, defaults=[body.pop(field) for field in defaults])
        for key, value in body.items():
            setattr(made, key, value)
        return made


if TYPE_CHECKING:
    from typing import NamedTuple
else:

    class NamedTuple(metaclass=_MakesNamedTuples):
        """The base of a class in a module with `from __future__ import annotations`."""
