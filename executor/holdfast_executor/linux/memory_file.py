"""Creates files that exist only in memory."""

from __future__ import annotations

import os

_CLOSE_ON_EXEC = 1
_SYSTEM_CALLS = {"x86_64": 319, "aarch64": 279, "ppc64le": 360, "s390x": 350}


def create(name: str) -> int:
    """Do as `os.memfd_create`, which a Python that was built for glibc before 2.27 lacks."""
    number = _SYSTEM_CALLS.get(os.uname().machine)
    if hasattr(os, "memfd_create") or number is None:
        return os.memfd_create(name)
    import ctypes  # slow, and a failover waits for each import

    call = ctypes.CDLL(None, use_errno=True).syscall
    file: int = call(ctypes.c_long(number), name.encode(), ctypes.c_long(_CLOSE_ON_EXEC))
    if file < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return file
