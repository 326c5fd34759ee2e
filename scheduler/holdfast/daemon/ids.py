"""Makes the ids of tasks, reservations, volumes and commands."""

import os
import threading

_AT_ONCE = 256
_DIGITS = 32
_local = threading.local()


def new_id() -> str:
    """Return 32 random hexadecimal digits.

    They are fetched for many ids at once: after each system call the thread would have to wait for
    its turn again.
    """
    if not getattr(_local, "ids", None):
        digits = os.urandom(_AT_ONCE * _DIGITS // 2).hex()
        _local.ids = [digits[at : at + _DIGITS] for at in range(0, len(digits), _DIGITS)]
    id_: str = _local.ids.pop()
    return id_
