"""Closes a file descriptor at the end of a `with` block."""

from __future__ import annotations

import os
from contextlib import contextmanager
from typing import ContextManager, Iterator


@contextmanager
def closing_fd(descriptor: int) -> Iterator[int]:
    """Yield the descriptor, as `contextlib.closing` yields an object."""
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def folder_fd(
    path: str | bytes | os.PathLike[str], flags: int = 0, above: int | None = None
) -> ContextManager[int]:
    """Open a folder for reading. A relative path starts at the open folder `above`."""
    return closing_fd(os.open(path, os.O_RDONLY | os.O_DIRECTORY | flags, dir_fd=above))
