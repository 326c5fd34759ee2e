"""Gives the sandbox encrypted folders: one for temporary files, and one for the work of backups."""

from __future__ import annotations

import contextlib
import hmac
import os
from collections.abc import Callable, Iterator

from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.contract.encryption import (
    ENV_SCRATCH,
    KEY_BYTES,
    SCRATCH,
    TEMPORARY,
    identifier_of,
)
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.preparation import StartingTask, Step, TaskPlan
from holdfast_executor.volumes import disk_support, fscrypt
from holdfast_executor.volumes.keyring import Keyring

_NAME = "temporary files"


def variables(launch: TaskLaunch, sandbox: str, within: str) -> dict[str, str]:
    """Return the variables that name the folders, for a task that knows the sandbox as `within`."""
    is_asked = launch.encryption or ENV_SCRATCH in launch.environment
    if not is_asked or launch.transfer is not None:
        return {}
    found = {ENV_SCRATCH: SCRATCH} if launch.reports else {}
    with folder_fd(sandbox) as top:
        if fscrypt.can_encrypt(top):
            found["TMPDIR"] = os.path.join(within, TEMPORARY)
    return found


class Scratch(Step):
    """Comes after the keys of the volumes are proven.

    Each executor of a volume derives the same key, so none stays for good after a kill, and it is
    shredded with the volume's. Without a volume the key is random.
    """

    def __init__(self, keyring: Keyring, log: Callable[[str], None]) -> None:
        super().__init__()
        self._keyring = keyring
        self._log = log
        self._key = b""

    def prepare(self, task: StartingTask) -> None:
        plan = task.plan
        if plan.launch.encryption or ENV_SCRATCH in plan.environment:
            try:
                self._prepare(plan)
            except OSError as error:
                task.fail(
                    f"nothing was started, because {TEMPORARY} in its sandbox cannot be encrypted:"
                    f" {error.strerror}. Check the agent's disk, and its sysctl"
                    " kernel.keys.maxkeys. `holdfast pod restart` gives it a new sandbox",
                    Causes((NOT_STARTED,)),
                )
                return
        task.proceed()

    def _prepare(self, plan: TaskPlan) -> None:
        self._key = self._key or _key_for(plan.launch)
        with folder_fd(plan.sandbox) as top:
            self._keyring.inherit(_NAME, top, identifier_of(self._key))
            if os.path.basename(plan.environment.get("TMPDIR", "")) == TEMPORARY:
                with _made(TEMPORARY, top) as folder:
                    self._encrypt(folder, top)
                    os.fchmod(folder, 0o1777)  # a server may change its user
            elif not ("TMPDIR" in plan.launch.environment or plan.launch.reports):
                self._log("tasks get no encrypted TMPDIR on the disk of this sandbox")
            if ENV_SCRATCH in plan.environment:
                self._prepare_for_backups(top)

    def _prepare_for_backups(self, top: int) -> None:
        """The program of a backup looks for itself whether it is encrypted, and may not need it."""
        above, name = os.path.split(SCRATCH)
        try:
            with _made(above, top) as parent, _made(name, parent) as folder:
                self._encrypt(folder, top)
        except OSError as error:
            is_disk = error.errno in fscrypt.NOT_SUPPORTED
            why = disk_support.why_not(top, error) if is_disk else error.strerror
            self._log(f"backups get no encrypted folder in the sandbox: {why}")

    def _encrypt(self, folder: int, top: int) -> None:
        """The kernel refuses a folder that has files, unless it has this very policy."""
        fscrypt.set_policy(folder, self._keyring.add(_NAME, top, self._key))


def _key_for(launch: TaskLaunch) -> bytes:
    if not launch.encryption:
        return os.urandom(KEY_BYTES)
    first = min(launch.encryption, key=lambda each: each.path)
    assert first.key is not None
    # A clone has the key of its original, and may have its sandbox on the same disk.
    return hmac.digest(first.key, f"holdfast temporary files {first.reference}".encode(), "sha512")


@contextlib.contextmanager
def _made(name: str, above: int) -> Iterator[int]:
    with contextlib.suppress(FileExistsError):
        os.mkdir(name, 0o700, dir_fd=above)
    with folder_fd(name, os.O_NOFOLLOW, above) as folder:
        yield folder
