"""Reads and writes the extended attribute that holds the stamp of a volume."""

from __future__ import annotations

import errno
import os

from holdfast_executor.contract.stamp import ATTRIBUTE, Stamp, decode_stamp


def read_stamp(folder: str | bytes | int) -> Stamp | None:
    """Return the stamp of a folder, or None if it has no valid one. Raises OSError."""
    try:
        return decode_stamp(os.getxattr(folder, ATTRIBUTE))
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.ENOENT):
            raise
        return None


def write_stamp(folder: int, stamp: Stamp) -> None:
    """Write the stamp on an open folder, and wait until the disk has it. Raises OSError."""
    os.setxattr(folder, ATTRIBUTE, stamp.encode().encode())
    os.fsync(folder)
