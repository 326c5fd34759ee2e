"""Reads long streams from pipes."""

from __future__ import annotations

import fcntl
import os
import sys
import termios


def unread(pipe: int) -> int:
    """Return how many bytes are in the pipe."""
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


def read_block(pipe: int) -> bytes:
    """Return all that a readable pipe has; b"" at its end.

    If it asked for more, Python would shrink each block. That fragments the heap of glibc, which
    then grows by hundreds of MB in a long stream.
    """
    return os.read(pipe, unread(pipe) or 1)
