"""Immutable dataclasses that are cheap to define, to make and to copy.

Python compiles six methods for each of its frozen ones, which would be a third of the scheduler's
start, and sets each field through a function call. For these it compiles at most `__init__`. mypy
forbids a change of a field; nothing checks that at run time.
"""

from collections.abc import Callable
from dataclasses import KW_ONLY, MISSING, Field, InitVar, dataclass, field, fields, make_dataclass
from functools import cache
from operator import attrgetter
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any, TypeVar, cast, dataclass_transform

__all__ = ["frozen", "replace"]

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: type[T]) -> type[T]:
    """Use it in place of `@dataclass(frozen=True, slots=True)`."""
    doc, cls.__doc__ = cls.__doc__, cls.__name__  # or `dataclass` takes long to make one up
    is_plain = _is_plain(cls)
    made: Any = dataclass(init=not is_plain, slots=True, eq=False, repr=False)(cls)
    if is_plain:
        made.__init__ = _plain_init(made)
    made.__doc__ = doc
    key = _reader([each.name for each in fields(made) if each.compare])
    hashed = _reader([f.name for f in fields(made) if (f.compare if f.hash is None else f.hash)])

    def equals(self: object, other: object) -> Any:
        return key(self) == key(other) if other.__class__ is self.__class__ else NotImplemented

    methods = {"__eq__": equals, "__hash__": lambda self: hash(hashed(self)), "__repr__": _shown}
    for name, method in methods.items():
        if vars(cls).get(name) is None:
            setattr(made, name, method)
    return cast("type[T]", made)


def _is_plain(cls: type) -> bool:
    """Return whether `__init__` only has to store its positional arguments."""
    own, kinds = vars(cls), cls.__annotations__.values()
    return (
        cls.__bases__ == (object,)
        and "__post_init__" not in own
        and not any(isinstance(value, Field) for value in own.values())
        and not any(map(_is_marker, kinds))
    )


def _is_marker(kind: object) -> bool:
    if isinstance(kind, str):
        return "KW_ONLY" in kind or "InitVar" in kind
    return kind is KW_ONLY or kind is InitVar or isinstance(kind, InitVar)


def _plain_init(cls: Any) -> FunctionType:
    """Return the method that `dataclass` would compile, by renaming one with as many fields."""
    known = fields(cls)
    names = tuple([each.name for each in known])
    code = _init_code(len(names)).replace(co_varnames=("self", *names), co_names=names)
    defaults = tuple([each.default for each in known if each.default is not MISSING])
    if any(each.default is MISSING for each in known[len(known) - len(defaults) :]):
        raise TypeError(f"{cls.__name__}: a field without a default follows one that has one")
    init = FunctionType(code, {}, "__init__", defaults or None)
    init.__qualname__ = f"{cls.__qualname__}.__init__"
    init.__annotations__ = {**{each.name: each.type for each in known}, "return": None}
    return init


@cache
def _init_code(count: int) -> CodeType:
    names = [f"_{number}" for number in range(count)]
    model: Any = make_dataclass("Model", names, namespace={"__doc__": "-"}, eq=False, repr=False)
    return cast("CodeType", model.__init__.__code__)


def _reader(names: list[str]) -> Callable[[Any], tuple[Any, ...]]:
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: tuple([getattr(value, name) for name in names])


def _shown(value: Any) -> str:
    parts = (f"{each.name}={getattr(value, each.name)!r}" for each in fields(value) if each.repr)
    return f"{type(value).__qualname__}({', '.join(parts)})"


@cache
def _arguments(cls: Any) -> tuple[Callable[[Any], Any], dict[str, int]] | None:
    """Return what reads the arguments of an instance as a tuple, and their positions by name."""
    names = [each.name for each in fields(cls) if each.init]
    if tuple(names) != cls.__match_args__:  # some are not positional
        return None
    return _reader(names), {name: position for position, name in enumerate(names)}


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
