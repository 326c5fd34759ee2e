"""Reads long streams from pipes, or moves them from one pipe to another."""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import sys
import termios

from holdfast.agent.backup.container import libc

SPLICE_F_NONBLOCK = 2


def unread(pipe: int) -> int:
    """Return how many bytes are in the pipe."""
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


def read_block(pipe: int) -> bytes:
    """Return all that a readable pipe has; b"" at its end.

    If it asked for more, Python would shrink each block. That fragments the heap of glibc, which
    then grows by hundreds of MB in a long stream.
    """
    return os.read(pipe, unread(pipe) or 1)


class BlockInPipe:
    """The next `length` bytes that a pipe has: the `UnreadBlock` of the steps.

    Its length shrinks as it is read or moved.
    """

    def __init__(self, pipe: int, length: int) -> None:
        self._pipe, self._length = pipe, length

    def __len__(self) -> int:
        return self._length

    def __bytes__(self) -> bytes:
        pieces = []
        while self._length:
            pieces.append(os.read(self._pipe, self._length))
            self._length -= len(pieces[-1])
        return b"".join(pieces)

    def move_to(self, pipe: int) -> int:
        """Move as many bytes as the other pipe has room for, and return their number.

        The kernel hands its pages over without copying them. Python has `os.splice` from 3.10 on.
        """
        length = ctypes.c_size_t(self._length)
        moved: int = libc.splice(self._pipe, None, pipe, None, length, SPLICE_F_NONBLOCK)
        if moved < 0:
            code = ctypes.get_errno()
            if code in (errno.EAGAIN, errno.EINTR):
                return 0
            raise OSError(code, f"splice: {os.strerror(code)}")
        self._length -= moved
        return moved
