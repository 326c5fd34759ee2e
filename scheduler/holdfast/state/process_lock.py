"""Proves that another scheduler on this machine has ended, before its ZooKeeper session does.

Each scheduler locks a file of its own (flock(2)), and names it in its node in the election queue.
The kernel frees the lock when the process ends, in whatever way, but not while it is stopped or
hangs. A process id would prove less: /proc may hide a process, and cloned machines have the same
ids.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import tempfile
import uuid
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")

_NAME = re.compile(r"holdfast-[0-9a-f]{12}-[0-9a-f]{32}\.lock")


@dataclass(frozen=True, slots=True)
class LockFile:
    """One file under one running kernel. A copy of it has another device or inode, or is under
    another kernel. The name is random, so a machine that was cloned earlier has no such file.
    """

    boot: str
    name: str
    device: int
    inode: int
    owner: int


@dataclass(frozen=True, slots=True)
class Found:
    """A file on this machine, and whether the kernel has confirmed that nobody locks it."""

    file: LockFile
    is_free: bool


def has_ended(claimed: Any, found: Found | None) -> bool:
    """Return True if it is proven that the process has ended whose node has `claimed` that lock.

    A missing file proves nothing: the process may run on another machine or in another container.
    """
    return found is not None and found.is_free and claimed == asdict(found.file)


def lock_folder(environment: Mapping[str, str]) -> Path:
    """Return the folder that systemd keeps for a unit, or else that of temporary files."""
    return Path(environment.get("RUNTIME_DIRECTORY", "").split(":")[0] or tempfile.gettempdir())


class ProcessLock:
    """The lock of this process, and its view of the others in the same folder."""

    def __init__(self, folder: Path, group: str) -> None:
        """`group` is the same for all schedulers of a framework. Raises OSError."""
        self._folder = folder
        self._boot = BOOT_ID.read_text().strip()
        self._prefix = f"holdfast-{hashlib.sha256(group.encode()).hexdigest()[:12]}-"
        self._name = f"{self._prefix}{uuid.uuid4().hex}.lock"
        self._file = os.open(folder / self._name, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX)
            self.claim = asdict(self._identity(self._name, self._file))
            """What our node in the queue says about the lock."""
        except OSError:
            self.close()
            raise

    def look(self, claimed: Any) -> Found | None:
        """Return the file that another node names, if this machine has it."""
        name = claimed.get("name") if isinstance(claimed, dict) else None
        if not isinstance(name, str) or not _NAME.fullmatch(name):
            return None
        try:
            file = os.open(self._folder / name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        except OSError:  # missing, or of another user
            return None
        try:
            return Found(self._identity(name, file), _is_free(file))
        finally:
            os.close(file)

    def sweep(self) -> None:
        """Delete the files that ended schedulers of this framework have left."""
        with contextlib.suppress(OSError):  # an empty file that stays does no harm
            for path in self._folder.glob(f"{self._prefix}*"):
                if (found := self.look({"name": path.name})) is not None and found.is_free:
                    path.unlink(missing_ok=True)

    def close(self) -> None:
        """Delete the file. Call it once, after this scheduler has stopped all work."""
        with contextlib.suppress(OSError):  # the next leader sweeps it
            (self._folder / self._name).unlink()
        os.close(self._file)

    def _identity(self, name: str, file: int) -> LockFile:
        status = os.fstat(file)
        return LockFile(self._boot, name, status.st_dev, status.st_ino, status.st_uid)


def _is_free(file: int) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return False
    return True
