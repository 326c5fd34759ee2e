"""Loads Ceph's libraries on a second core while Python imports the driver."""

from __future__ import annotations

import ctypes
import os
import threading


def begin() -> None:
    """If this fails, the import of the bindings tells why. Unlike that, it lets Python go on."""
    thread = threading.Thread(target=ctypes.CDLL(None).dlopen, args=(b"librbd.so.1", os.RTLD_LAZY))
    thread.start()
    os.register_at_fork(before=thread.join)
