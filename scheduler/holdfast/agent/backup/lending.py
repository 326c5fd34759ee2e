"""Feeds a pipe without copying: the kernel gets the pages of each block (vmsplice(2)).

The pipe refers to the memory of a block until its reader has taken it, so the block is kept that
long. The reader must copy what it takes, as restic does; one that passes pages on with splice(2),
as a command of svc.yml may, must not be fed so.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import sys
import termios
from collections import deque

from holdfast.agent.backup.container import libc

SPLICE_F_NONBLOCK = 2

LEAST_BYTES = 1 << 16
"""A smaller block is copied: lent, it would take whole pages of the pipe."""


def unread(pipe: int) -> int:
    """Return how many bytes are in the pipe."""
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


def read_block(pipe: int) -> bytes:
    """Return all that a readable pipe has; b"" at its end.

    If it asked for more, Python would shrink each block. That fragments the heap of glibc, which
    then grows by hundreds of MB in a long stream.
    """
    return os.read(pipe, unread(pipe) or 1)


class _Span(ctypes.Structure):
    _fields_ = (("base", ctypes.c_void_p), ("length", ctypes.c_size_t))


class Lender:
    """Writes to a pipe that does not block. It must be kept until the reader has ended."""

    def __init__(self, pipe: int) -> None:
        self._pipe = pipe
        self._written = 0
        self._lent: deque[tuple[int, bytes]] = deque()
        """The blocks that the pipe may refer to, each with the count of bytes up to its end."""

    def write(self, block: bytes, begin: int) -> int:
        """Write some of the block from that byte on, and return how many bytes that were."""
        read = self._written - unread(self._pipe)
        while self._lent and self._lent[0][0] <= read:
            self._lent.popleft()
        taken = -1
        if len(block) >= LEAST_BYTES:
            self._lent.append((self._written + len(block) - begin, block))  # a signal may raise
            address = ctypes.cast(ctypes.c_char_p(block), ctypes.c_void_p).value or 0
            span = ctypes.byref(_Span(address + begin, len(block) - begin))
            taken = libc.vmsplice(self._pipe, span, ctypes.c_ulong(1), SPLICE_F_NONBLOCK)
        if taken < 0:  # a sandbox may forbid it; any other error comes again, as an exception
            taken = os.write(self._pipe, memoryview(block)[begin:])
        self._written += taken
        return taken
