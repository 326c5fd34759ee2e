"""Switches Python's garbage collector, which all threads share, off and on."""

import gc
import threading
from collections.abc import Iterator
from contextlib import contextmanager

_switch = threading.Lock()


def switch(on: bool) -> None:
    """Switch collections on or off. Waits while another thread is in `paused`."""
    with _switch:
        if on:
            gc.enable()
        else:
            gc.disable()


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
