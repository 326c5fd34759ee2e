"""Keeps the unpacked runtimes of this executor on the agent, and removes those that none uses.

The scheduler's `runtimes/start.sh` has unpacked them, and describes the store.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable

from holdfast_executor.reactor import Reactor

FIRST_SECONDS = 60.0
RENEW_SECONDS = 3600.0
UNUSED_SECONDS = 30 * 86400.0
_STORE = "holdfast-runtimes-"
_PART = ".part-"


def keep(reactor: Reactor, runtime_path: str, log: Callable[[str], None]) -> None:
    """Look after the runtimes from now on. `runtime_path` has their `bin` folders, like PATH."""
    folders = [os.path.dirname(each) for each in runtime_path.split(":")]
    used = [each for each in folders if os.path.basename(os.path.dirname(each)).startswith(_STORE)]

    def look() -> None:
        reactor.call_later(RENEW_SECONDS, look)
        try:
            for folder in used:
                renew(folder)
            remove_unused(os.path.dirname(used[0]), time.time())
        except (OSError, ImportError) as error:
            log(f"cannot maintain the runtimes on this agent; a restart repairs them: {error}")

    if used:
        reactor.call_later(FIRST_SECONDS, look)


def renew(folder: str) -> None:
    """Mark a runtime as used, also for programs that remove the old files of /var/tmp."""
    os.utime(folder)
    for parent, folders, files in os.walk(folder):
        for name in (*folders, *files):
            os.utime(os.path.join(parent, name), follow_symlinks=False)


def remove_unused(store: str, now: float) -> None:
    """Remove the runtimes that were long unused, and what interrupted launches have left."""
    for entry in list(os.scandir(store)):
        mark = os.path.join(entry.path, ".used")
        limit = RENEW_SECONDS if _PART in entry.name else UNUSED_SECONDS
        with contextlib.suppress(FileNotFoundError):  # another executor is removing it
            age = now - os.lstat(mark if os.path.exists(mark) else entry.path).st_mtime
            if entry.is_dir(follow_symlinks=False) and age > limit:
                import shutil  # slow, and seldom needed

                # A launch must not find it while it is half removed.
                doomed = os.path.join(store, _PART + os.urandom(8).hex())
                os.rename(entry.path, doomed)
                shutil.rmtree(doomed)
