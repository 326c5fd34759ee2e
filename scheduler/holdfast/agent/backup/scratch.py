"""Chooses where commands and test restores put their files, which must not leave encrypted data
in plain text.
"""

from __future__ import annotations

import errno
import fcntl
import os
import sys
from contextlib import contextmanager
from typing import Iterator, Mapping, Sequence

from holdfast.agent.backup import cover
from holdfast.agent.backup.clone import GET_FLAGS
from holdfast.agent.backup.commands import answer, remove
from holdfast.agent.backup.download import FOLDER
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast_executor.contract.encryption import ENV_SCRATCH, SCRATCH, TEMPORARY

ENCRYPTED = 0x800
"""FS_ENCRYPT_FL, which `lsattr` shows as E."""

_REMEDY = "Run `tune2fs -O encrypt` on the disk of the agent's work_dir, which must be ext4"


def folder_for(environment: Mapping[str, str]) -> str:
    """Return the folder for a test restore, in a task with these variables. Raises Failed."""
    if ENV_SCRATCH not in environment:
        return FOLDER
    if not _is_encrypted(SCRATCH):
        raise Failed(f"its copy would not be encrypted. {_REMEDY}", FailureCode.UNDECIDED)
    return SCRATCH


def temporary(sandbox: str) -> dict[str, str]:
    """Return the variable for commands that know their cover or stand-in as `sandbox`."""
    return {"TMPDIR": os.path.join(sandbox, TEMPORARY)}


@contextmanager
def covered(
    environment: Mapping[str, str], name: str, sandbox: str, volumes: Sequence[str]
) -> Iterator[dict[str, str]]:
    """Yield the variables of commands whose new files in the `sandbox` are never plain on a disk,
    and end with the block. The caller has the lock of the backup `name`. Raises Failed.

    What a killed run leaves is removed by the next one: until then its `after` may need it.
    """
    place = os.path.join(SCRATCH, f"files-{name}")
    is_on_disk = _is_encrypted(SCRATCH)
    inside = {**environment, **temporary(sandbox)}
    inside[cover.COVER] = "\n".join(
        (place if is_on_disk else cover.IN_MEMORY, *map(os.path.normpath, volumes))
    )
    remove(place)
    try:
        if is_on_disk:
            os.mkdir(place)
            cover.make(place)
        code, words = answer("true", inside)
        if code != 0:
            raise Failed(
                f"its commands cannot get an encrypted folder ({words}). They need root with"
                " CAP_SYS_ADMIN, or another user on an agent that allows user namespaces"
            )
        yield inside
    except Failed as error:
        if is_on_disk or error.trouble is not FailureCode.COMMAND_FAILED:
            raise
        why = f"Each command has only {cover.MEMORY_MB} MB for files of its own. {_REMEDY}"
        raise Failed(f"{error}. {why}", error.trouble) from error
    finally:
        remove(place)


def _is_encrypted(path: str) -> bool:
    try:
        folder = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError:
        return False
    try:
        flags = fcntl.ioctl(folder, GET_FLAGS, bytes(8))
    except OSError as error:
        if error.errno not in (errno.ENOTTY, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS):
            raise
        return False
    finally:
        os.close(folder)
    return bool(int.from_bytes(flags[:4], sys.byteorder) & ENCRYPTED)
