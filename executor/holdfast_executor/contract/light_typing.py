"""What the executor uses of `typing`, without its import, which would delay each first task.

Type checkers see the originals. `NamedTuple` compiles the constructor of a class for its first
instance: most executors need few of the classes. The other names do nothing at run time, so a
module that uses them has `from __future__ import annotations`, and writes its aliases in quotes.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable
from operator import itemgetter

__all__ = [
    "IO", "TYPE_CHECKING", "Any", "AnyStr", "NamedTuple", "NoReturn", "Protocol", "TypeAlias"
]  # fmt: skip

TYPE_CHECKING = False

_field = getattr(collections, "_tuplegetter", lambda index, _doc: property(itemgetter(index)))


class _Fields(tuple):  # type: ignore[type-arg]
    """Has the methods that `collections.namedtuple` makes for each class."""

    __slots__ = ()
    if TYPE_CHECKING:  # `get_type_hints` would take them for fields
        _fields: tuple[str, ...]
        _field_defaults: dict[str, Any]

    def __new__(cls, /, *values: Any, **named: Any) -> Any:
        """Give the class a constructor of its own, and call that."""
        names = "".join(f"{field}, " for field in cls._fields)
        new = eval(f"lambda _cls, {names}: _new(_cls, ({names}))", {"_new": tuple.__new__})
        new.__defaults__ = tuple(cls._field_defaults.values())
        new.__qualname__ = f"{cls.__name__}.__new__"
        cls.__new__ = staticmethod(new)  # type: ignore[method-assign]
        return new(cls, *values, **named)

    @classmethod
    def _make(cls, values: Iterable[Any]) -> Any:
        return cls(*values)

    def _replace(self, /, **changes: Any) -> Any:
        changed = tuple.__new__(type(self), map(changes.pop, self._fields, self))
        if changes:
            raise ValueError(f"{type(self).__name__} has no field {', '.join(changes)}")
        return changed

    def _asdict(self) -> dict[str, Any]:
        return dict(zip(self._fields, self))

    def __getnewargs__(self) -> tuple[Any, ...]:
        return tuple(self)

    def __repr__(self) -> str:
        fields = ", ".join(f"{field}={value!r}" for field, value in zip(self._fields, self))
        return f"{type(self).__name__}({fields})"


class _MakesNamedTuples(type):
    def __new__(cls, name: str, bases: tuple[type, ...], body: dict[str, Any]) -> Any:
        if not bases:
            return super().__new__(cls, name, bases, body)
        fields = tuple(body["__annotations__"])
        defaults = {field: body[field] for field in fields if field in body}
        if fields[len(fields) - len(defaults) :] != tuple(defaults):
            raise TypeError(f"{name} has a field without a default after one with a default")
        body.update({field: _field(index, None) for index, field in enumerate(fields)})
        body.update(__slots__=(), __match_args__=fields, _fields=fields, _field_defaults=defaults)
        return type(name, (_Fields,), body)


if TYPE_CHECKING:
    from typing import IO, Any, AnyStr, NamedTuple, NoReturn, Protocol, TypeAlias
else:
    IO = Any = AnyStr = NoReturn = Protocol = TypeAlias = object

    class NamedTuple(metaclass=_MakesNamedTuples):
        """The base of a class whose annotations are its fields."""
