"""Fetches restic from the scheduler, so that agents need not have it.

Part of the program on agents: Python 3.8 and the standard library are all it has.
"""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress

from holdfast.agent.backup.commands import FOLDER, make_own_folder
from holdfast.agent.backup.restic_call import BLOCK
from holdfast.agent.backup.rules.trouble import Failed


def fetch(url: str, sha256: str) -> str:
    """Return the path of restic, which is fetched from the scheduler unless it is there."""
    make_own_folder()
    program = os.path.abspath(os.path.join(FOLDER, "restic-" + sha256))
    if os.path.exists(program):
        return program
    import urllib.request  # only the first backup waits for this import

    partial = f"{program}.{os.getpid()}"
    try:
        with urllib.request.urlopen(url, timeout=60) as answer, open(partial, "wb") as file:
            digest = hashlib.sha256()
            for block in iter(lambda: answer.read(BLOCK), b""):
                digest.update(block)
                file.write(block)
        if digest.hexdigest() != sha256:
            raise Failed("restic was changed on its way from the scheduler")
        os.chmod(partial, 0o700)
        os.replace(partial, program)
    except OSError as error:
        why = getattr(error, "reason", error)  # urllib wraps it
        why = getattr(why, "strerror", None) or why
        raise Failed(f"restic could not be fetched from the scheduler: {why}") from error
    finally:
        with suppress(FileNotFoundError):
            os.unlink(partial)
    return program
