"""What the executor uses of `typing`, without its import, which would delay each first task.

Type checkers see the originals. `NamedTuple` takes half the time of the original, because it does
not compile the annotation of each field. The other names do nothing at run time, so a module that
uses them has `from __future__ import annotations`, and writes its aliases in quotes.
"""

from __future__ import annotations

from collections import namedtuple

__all__ = [
    "IO", "TYPE_CHECKING", "Any", "AnyStr", "NamedTuple", "NoReturn", "Protocol", "TypeAlias"
]  # fmt: skip

TYPE_CHECKING = False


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
    from typing import IO, Any, AnyStr, NamedTuple, NoReturn, Protocol, TypeAlias
else:
    IO = Any = AnyStr = NoReturn = Protocol = TypeAlias = object

    class NamedTuple(metaclass=_MakesNamedTuples):
        """The base of a class whose annotations are its fields."""
