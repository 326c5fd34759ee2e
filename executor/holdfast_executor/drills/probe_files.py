"""The folder $PROBE_FILES: new for each job, in the sandbox, where tasks with an image see it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping

from holdfast_executor.linux.descriptors import folder_fd

MODE = 0o755


def new_name() -> str:
    """Return a name that no task can foresee."""
    return f".probe-{os.urandom(8).hex()}"


def write(folder: str, files: Mapping[str, str]) -> None:
    """Make the folder with these files, and follow no link. Raises OSError and ValueError."""
    os.mkdir(folder, 0o700)
    with folder_fd(folder, os.O_NOFOLLOW) as opened:
        if os.fstat(opened).st_uid != os.geteuid():
            raise OSError("another user has replaced their folder")
        for name, text in files.items():
            if "/" in name:
                raise ValueError(f"{name} is no plain name")
            file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=opened)
            with open(file, "wb") as stream:
                stream.write(text.encode())
                os.fchmod(file, MODE)
        os.fchmod(opened, MODE)


def remove(folder: str) -> None:
    """Remove it with all that the probe has put there, and follow no link. Raises OSError."""
    if os.path.lexists(folder):
        shutil.rmtree(folder)
