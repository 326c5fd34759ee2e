"""Fits a folder to the image's folder that it is mounted over."""

from __future__ import annotations

import contextlib
import os
import stat

from holdfast_executor.contract.restore_mark import OF_THE_DISK

_PASS_THROUGH, _OTHERS_WRITE = 0o011, 0o022


def drop_lost_and_found(volume: str) -> None:
    """Remove that folder if it is empty: initdb refuses it, and fsck can create it again."""
    with contextlib.suppress(OSError):  # there is none, or it has files, which must stay
        os.rmdir(os.path.join(volume, OF_THE_DISK))


def give_to_image(folder: int, covered: str) -> None:
    """Let the users of the image into an open folder that root owns. Raises OSError.

    Mesos gives a volume back to root at each launch, so this is needed each time. If the `covered`
    folder has no other owner, an entry point may still give a subfolder to any user.
    """
    own = os.fstat(folder)
    if own.st_uid != 0 or os.geteuid() != 0:
        return
    model = os.stat(covered) if os.path.isdir(covered) else own
    os.fchown(folder, model.st_uid, model.st_gid)
    if model.st_uid == 0:
        mode = model.st_mode if model.st_mode & _OTHERS_WRITE else own.st_mode | _PASS_THROUGH
        os.fchmod(folder, stat.S_IMODE(mode))
