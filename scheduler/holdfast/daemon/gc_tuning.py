"""Reduces the work of Python's garbage collector."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager

from holdfast import collector

NEW_OBJECTS = 10_000
"""Collect less often: a step that launches many tasks creates thousands of objects, and most are
freed without the collector.
"""


@contextmanager
def importing() -> Iterator[None]:
    """Collect nothing inside the block, and exclude all objects until its end from collections.

    Classes and functions stay, so looking for garbage among them only delays the start.
    """
    was_on = gc.isenabled()
    fill()
    try:
        yield
    finally:
        gc.freeze()
        collector.switch(on=was_on)


def settle() -> None:
    """Exclude all current objects from future collections.

    A collection stops all threads, for longer the more objects there are. After the start most
    objects stay: libraries and records. Replaced ones are still freed when nothing refers to them.
    """
    gc.collect()
    keep()


def fill() -> None:
    """Pause collections until `keep` is called: almost nothing read meanwhile is garbage."""
    collector.switch(on=False)


def keep() -> None:
    """Like `settle`, but without a collection before, which would take time here.

    Garbage in cycles since `fill` stays in memory; it is little.
    """
    gc.freeze()
    gc.set_threshold(NEW_OBJECTS)
    collector.switch(on=True)
