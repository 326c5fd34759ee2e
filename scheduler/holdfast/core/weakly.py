"""Lets a part call its owner without keeping it in memory.

What refers to itself is freed only by a collection of all objects, and those are rare (see
`daemon/gc_pauses.py`). Until then a former core would keep all records of before its update.
"""

from collections.abc import Callable
from typing import ParamSpec, TypeVar
from weakref import WeakMethod

P = ParamSpec("P")
T = TypeVar("T")


def weakly(method: Callable[P, T]) -> Callable[P, T]:
    """Return what calls the method, as long as its object is there."""
    reference = WeakMethod(method)

    def call(*arguments: P.args, **named: P.kwargs) -> T:
        alive = reference()
        assert alive is not None, "a part has outlived its owner"
        return alive(*arguments, **named)

    return call
