"""Fits the owner and the mode of a folder or file to the image that it is mounted in."""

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
    """Let the users of the image into an open folder. Raises OSError.

    A folder of root gets the owner of the `covered` folder. If that is root, or another image has
    given it to its user, an entry point may still give a subfolder to any user.
    """
    own = os.fstat(folder)
    if os.geteuid() != 0:
        return
    model = os.stat(covered) if os.path.isdir(covered) else own
    if own.st_uid != 0:
        if model.st_uid not in (0, own.st_uid):  # postgres is 999 in Debian, and 70 in Alpine
            os.fchmod(folder, stat.S_IMODE(own.st_mode) | model.st_mode & _PASS_THROUGH)
        return
    os.fchown(folder, model.st_uid, model.st_gid)
    if model.st_uid == 0:
        mode = model.st_mode if model.st_mode & _OTHERS_WRITE else own.st_mode | _PASS_THROUGH
        os.fchmod(folder, stat.S_IMODE(mode))


def open_to_all(file: int, is_writable: bool) -> None:
    """Let every user of the image read a mounted config file or secret, and run it if it is a
    script. An entry point may drop root; the sandbox keeps the agent's users out."""
    is_script = os.pread(file, 2, 0) == b"#!"
    os.fchmod(file, (0o555 if is_script else 0o444) | (stat.S_IWUSR if is_writable else 0))
