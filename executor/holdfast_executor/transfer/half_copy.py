"""Keeps every task off an incomplete copy.

The executor notes that state in the stamp. Only a volume without a stamp gets a file as its mark.
"""

from __future__ import annotations

import os
from typing import Sequence

from holdfast_executor.contract.stamp import HALF_COPIED
from holdfast_executor.contract.transfer import HALF_COPY_MARK, NOT_EMPTY
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.stamp_attribute import read_stamp
from holdfast_executor.transfer import entries, target_files
from holdfast_executor.transfer.faults import Failed, cannot_read, cannot_store, shown
from holdfast_executor.transfer.inventory import NOT_DATA

_MARK = b"/" + HALF_COPY_MARK.encode()


def is_stamped(root: bytes) -> bool:
    """Return whether the stamp of the volume says that it is a half copy."""
    try:
        stamp = read_stamp(root)
    except OSError as error:
        raise cannot_read(root, error) from None
    return stamp is not None and stamp.state == HALF_COPIED


def require_empty(roots: Sequence[bytes]) -> None:
    """Raise Failed if a volume has files, and is no half copy."""
    for root in roots:
        try:
            names = [name for name in os.listdir(root) if name not in NOT_DATA]
        except OSError as error:
            raise cannot_read(root, error) from None
        if names and not (is_stamped(root) or os.path.lexists(root + _MARK)):
            raise Failed(
                NOT_EMPTY,
                f"the new volume already has files, such as {shown(root + b'/' + min(names))}."
                " Choose another target, or save them and destroy it: see `holdfast volumes list`",
            )


def mark(root: bytes) -> None:
    """Set the mark durably, unless the stamp has that state."""
    if is_stamped(root):
        return
    try:
        target_files.open_up(root)
        os.close(os.open(root + _MARK, os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600))
        _sync(root)
    except OSError as error:
        raise cannot_store(root + _MARK, error) from None


def unmark(root: bytes) -> None:
    """Remove the mark durably, if there is one. The folder keeps its attributes."""
    if not os.path.lexists(root + _MARK):
        return
    try:
        attributes = entries.read_attributes(root, os.lstat(root))
        target_files.open_up(root)
        os.unlink(root + _MARK)
        target_files.settle(root, attributes)
        _sync(root)
    except OSError as error:
        raise cannot_store(root + _MARK, error) from None


def _sync(root: bytes) -> None:
    with folder_fd(root) as folder:
        os.fsync(folder)
