"""The marks of a restore on a volume without a stamp. The backup program writes them.

The mark of a half restored volume is an extended attribute of the volume's folder, so that
`restore` finds that empty. On a disk without attributes it is a file. It has JSON that names the
backup; that of 0.3.0 is empty.

Launches tell of restores in variables, which the executors of every release accept.
"""

from __future__ import annotations

import errno
import os

ATTRIBUTE, FILE = "user.holdfast.restoring", ".holdfast-restoring"

RESTORED = "user.holdfast.restored"
"""The attribute that names the backup once all of it is there."""

OF_THE_DISK = "lost+found"

LONGEST = 4096

ENV_RESTORES = "HOLDFAST_RESTORES"
"""Only the task that restores the volumes has it. The value names the backup, as in the mark."""

ENV_MADE_FOR = "HOLDFAST_MADE_FOR"
"""The backup that the volumes were created for, if the records do not show that it was restored.
If they are empty, its restore has not begun."""


def read_mark(volume: str) -> str | None:
    """Return the text of the volume's mark; None without one. Raises OSError."""
    try:
        text = os.getxattr(volume, ATTRIBUTE)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.ENOENT):
            raise
        path = os.path.join(volume, FILE)
        if os.path.islink(path) or not os.path.isfile(path):
            return None
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            text = file.read(LONGEST)
    return text[:LONGEST].decode(errors="replace")


def read_restored_mark(volume: str) -> str:
    """Return the backup that the attribute RESTORED names, or "". Raises OSError."""
    try:
        return os.getxattr(volume, RESTORED)[:LONGEST].decode(errors="replace")
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.ENOENT):
            raise
        return ""


def files_on(volume: str) -> list[str]:
    """Return the names in the volume's folder, except those of the disk and of the mark."""
    return [name for name in os.listdir(volume) if name not in (OF_THE_DISK, FILE)]
