"""Encrypts new volumes, and proves before each task that its volumes have the right policies."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Sequence

from holdfast_executor.contract.causes import (
    CANNOT_ENCRYPT,
    KEY_REFUSED,
    NOT_ENCRYPTED,
    NOT_STARTED,
    Causes,
)
from holdfast_executor.contract.encryption import SUBFOLDER, VolumeKey, identifier_of
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.preparation import StartingTask, Step, TaskPlan
from holdfast_executor.volumes import disk_support, fscrypt
from holdfast_executor.volumes.keyring import Keyring

_RESTART = "`holdfast pod restart` tries again"


class _Refused(Exception):
    """No task may start on a volume; `why` follows its name in the message."""

    def __init__(self, code: str, why: str) -> None:
        super().__init__(why)
        self.code = code


class Encryption(Step):
    """Comes after the locks, so that only their holder adds and removes a key, and before all that
    reads a volume. `on_proven` gets the id of a task and the identifiers of its keys.
    `offer_key` is as `SnapshotKeys.offer`."""

    def __init__(
        self,
        keyring: Keyring,
        offer_key: Callable[[str, str, bytes], None],
        on_proven: Callable[[str, Sequence[str]], None],
    ) -> None:
        super().__init__()
        self._keyring = keyring
        self._offer_key = offer_key
        self._on_proven = on_proven
        self._encrypted: set[str] = set()

    def prepare(self, task: StartingTask) -> None:
        plan = task.plan
        keys = {key.path: key for key in plan.launch.encryption}
        plain = set(plan.replicated).difference(plan.in_subfolders)
        own = {each.path for each in plan.persistent}.difference(plain)
        for path in sorted(own | keys.keys()):
            try:
                if path not in own:
                    raise _Refused(NOT_ENCRYPTED, "is no volume that this executor can encrypt")
                if path in keys:
                    has_arrived = path in plan.replicated and path not in self._encrypted
                    self._unlock(os.path.join(plan.sandbox, path), keys[path], has_arrived)
                elif self._needs_key(plan, path):
                    raise _Refused(KEY_REFUSED, "is encrypted, but the launch has no key for it")
            except _Refused as refused:
                task.fail(
                    f"nothing was started, because volume {path} {refused}",
                    Causes((refused.code, NOT_STARTED), encryption_volume=path),
                )
                return
            except OSError as error:
                task.fail(
                    f"nothing was started, because the encryption of volume {path} cannot be"
                    f" proven: {error.strerror}. Check its disk",
                    Causes((NOT_STARTED,)),
                )
                return
        for path in keys.keys() & plan.replicated:
            self._offer_key(plan.sandbox, path, keys[path].key or b"")
        if keys:
            self._encrypted.update(keys)
            self._on_proven(plan.task_id, [key.identifier for key in keys.values()])
        task.proceed()

    def _needs_key(self, plan: TaskPlan, path: str) -> bool:
        """The kernel lets nobody write to a locked folder, but the top of its disk is open."""
        known = path in self._encrypted or path in plan.in_subfolders
        return known or os.path.lexists(os.path.join(plan.sandbox, path, SUBFOLDER))

    def _unlock(self, path: str, wanted: VolumeKey, has_arrived: bool) -> None:
        """Raises _Refused or OSError. A volume that `has_arrived` was set up by another kernel."""
        if wanted.key is None or identifier_of(wanted.key) != wanted.identifier:
            what = "no key" if wanted.key is None else "a wrong key"
            raise _Refused(KEY_REFUSED, f"has got {what}. Its data is unchanged")
        with folder_fd(path) as folder:
            found = fscrypt.policy_of(folder)
            is_unused = wanted.new and not os.listdir(folder)
            if found != wanted.identifier:
                _must_be_unused(folder, found, is_unused)
            try:
                self._add(folder, wanted.path, wanted.key)
                if is_unused:
                    _set_up(folder, wanted.identifier)
                elif has_arrived:
                    _try_ciphers(folder)
            except OSError as error:
                if not ((is_unused or has_arrived) and error.errno in fscrypt.NOT_SUPPORTED):
                    raise
                why = disk_support.why_not(folder, error)
                raise _Refused(CANNOT_ENCRYPT, f"cannot be encrypted: {why}") from None
            is_proven = fscrypt.policy_of(folder) == wanted.identifier
            if not (is_proven and fscrypt.has_key(folder, wanted.identifier)):
                raise _Refused(KEY_REFUSED, f"has not kept its policy or its key. {_RESTART}")

    def _add(self, folder: int, path: str, key: bytes) -> None:
        try:
            self._keyring.add(f"volume {path}", folder, key)
        except OSError as error:
            if error.errno != errno.EDQUOT:
                raise
            raise _Refused(
                KEY_REFUSED,
                "needs one key more than the kernel allows this user. Raise the sysctl"
                " kernel.keys.maxkeys and kernel.keys.maxbytes on the agent",
            ) from None


def _must_be_unused(folder: int, found: str, is_unused: bool) -> None:
    """Raise _Refused unless a folder with the policy `found` may get another one."""
    if is_unused and found:
        raise _Refused(
            CANNOT_ENCRYPT,
            "cannot be encrypted: its folder has inherited another key. Give the agent a disk whose"
            " folders are not encrypted yet",
        )
    if found:
        what = f"is encrypted with another key ({found})"
    elif is_unused:
        return
    elif os.listdir(folder):
        what = "has files that are not encrypted"
    else:
        what = "is gone: an empty folder that is not encrypted is in its place"
    remedy = "its secret is unchanged, and " if found else ""
    raise _Refused(
        NOT_ENCRYPTED, f"{what}. It was left as it is. Check that {remedy}the right disk is mounted"
    )


def _set_up(folder: int, identifier: str) -> None:
    """Set the policy durably: once the scheduler has heard of it, a plain folder is a fault."""
    fscrypt.set_policy(folder, identifier)
    os.fsync(folder)
    _open_a_file(folder)


def _open_a_file(folder: int) -> None:
    """The kernel looks for its ciphers only now."""
    os.close(os.open(".", os.O_TMPFILE | os.O_WRONLY | os.O_EXCL, 0o600, dir_fd=folder))


def _try_ciphers(folder: int) -> None:
    """A volume that is full, or closed to the executor, keeps no task from starting."""
    try:
        _open_a_file(folder)
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EACCES, errno.EPERM):
            raise
