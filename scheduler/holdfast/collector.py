"""Switches Python's garbage collector, which all threads share, off and on."""

import gc
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

MOST_PILED_UP = 0.005
"""Seconds taken to look through the objects of the next generation while they were new."""

EVERY_SECONDS = 0.15
"""Most new objects are the messages of the last step, which soon go by themselves."""

_switch = threading.Lock()
_piled_up = _due = 0.0


def switch(on: bool) -> None:
    """Switch collections on or off. Waits while another thread is in `paused`."""
    with _switch:
        if on:
            gc.enable()
        else:
            gc.disable()


def collect_young() -> None:
    """Look through the new objects now, unless collections are off or that was just done.

    Python does so by the number of objects made less those freed. While old ones go as fast as new
    ones come, as offers do, the new ones pile up for one long pause. So would the survivors, in the
    next generation.
    """
    global _piled_up, _due
    if not gc.isenabled() or time.monotonic() < _due:
        return
    _due = time.monotonic() + EVERY_SECONDS
    # By the time, since `gc.get_objects` breaks a tuple that another thread is building.
    began = time.thread_time()
    gc.collect(0)
    _piled_up += time.thread_time() - began
    if _piled_up >= MOST_PILED_UP:
        gc.collect(1)
        _piled_up = 0.0


@contextmanager
def paused() -> Iterator[None]:
    """Let no allocation start a collection inside the block."""
    with _switch:
        was_on = gc.isenabled()
        gc.disable()
        try:
            yield
        finally:
            if was_on:
                gc.enable()
