"""Sets up Python's garbage collector. No other module of the scheduler touches `gc`."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager

THRESHOLD = (10_000, 2, 1)
"""A step that launches many tasks creates thousands of objects that need no collector, so young
objects are examined less often than by default. Old objects are examined about as often as by
default, because only that frees the former core after an update."""


def settle() -> None:
    """Exclude all present objects from collections, and set the threshold.

    Call it after the imports and before a core exists: an excluded core would never be freed.
    """
    gc.freeze()
    gc.set_threshold(*THRESHOLD)


@contextmanager
def paused() -> Iterator[None]:
    """Let no allocation start a collection inside the block."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
