"""Ensures a single writer for each persistent volume: locks its folder before any task starts.

Mesos gives a volume to one executor only, except if an agent has forgotten the first one: its tasks
may still run while the volume is offered again. The lock is flock(2) on the folder itself, so no
extra file disturbs the service. It ends with the last process that has the folder open: the
executor, or processes of its tasks, which inherit the lock and can outlive it.

External volumes are protected by the lock of `instance_lock.py` instead.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable

from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.mounts import ENV_MOUNTS
from holdfast_executor.preparation import Failure, StartingTask, Step
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.volumes.access import PASS_THROUGH, close_to_others, close_way_to
from holdfast_executor.volumes.folder_lock import FolderLock
from holdfast_executor.volumes.instance_lock import InstanceLock
from holdfast_executor.volumes.lock_holders import holders
from holdfast_executor.volumes.probe import has_files

PATIENCE = 15.0
"""Seconds to wait for a lock. Usually a forgotten executor ends its tasks in that time; if not, the
scheduler tries again.
"""
LOOK_AGAIN = 0.2
CANNOT_LOCK = (errno.EBADF, errno.EINVAL, errno.ENOLCK, errno.ENOSYS, errno.EOPNOTSUPP)
"""Errors of file systems without locks on folders, such as some network file systems."""


class VolumeLockError(Exception):
    """The folder of a volume cannot be opened; the text names it."""


class VolumeLocks(Step):
    """The executor keeps the locks until it ends."""

    waits_for = "its volumes"

    def __init__(
        self, reactor: Reactor, log: Callable[[str], None], patience: float = PATIENCE
    ) -> None:
        super().__init__()
        self._reactor = reactor
        self._log = log
        self._patience = patience
        self._wanted: dict[str, FolderLock | InstanceLock] = {}
        self._locked: set[str] = set()
        self._deadline = 0.0
        self._timer: Timer | None = None

    def prepare(self, task: StartingTask) -> None:
        for volume in task.plan.persistent:
            if volume.path not in self._locked:
                self._wanted[volume.path] = FolderLock(os.path.join(task.plan.sandbox, volume.path))
        external = ", ".join(task.plan.external)  # all of them have one lock
        if external and external not in self._locked:
            self._wanted[external] = InstanceLock(task.plan.sandbox)
        self.waiting.append(task)
        if len(self.waiting) == 1:
            self._deadline = self._reactor.now() + self._patience
            self._close_to_others(task.plan.launch)
            self._try(first=True)
        else:
            task.report(self._complaint())

    def release(self, task: StartingTask, failure: Failure | None) -> None:
        super().release(task, failure)
        if not self.waiting and self._timer is not None:
            self._timer.cancel()

    def _try(self, first: bool = False) -> None:
        try:
            self._take()
        except VolumeLockError as error:
            self._refuse(str(error))
            return
        if not self._wanted:
            for task in self.take_waiting():
                task.proceed()
        elif self._reactor.now() >= self._deadline:
            self._refuse(
                f"{self._complaint()} after {self._patience:g} s: nothing was started, and the "
                "data is unchanged"
            )
        else:
            if first:
                self._log(f"{self._complaint()}; waiting up to {self._patience:g} s")
                for task in self.waiting:
                    task.report(self._complaint())
            self._timer = self._reactor.call_later(LOOK_AGAIN, self._try)

    def _close_to_others(self, launch: TaskLaunch) -> None:
        """Make the volumes private before locking them, so that no other user can lock them.

        An image may have opened a mounted volume to its users. Backups and moves keep that, too.
        Then the folder above the volume keeps other users out.
        """
        keeps_modes = launch.mounts or ENV_MOUNTS in launch.environment or launch.transfer
        for name, wanted in self._wanted.items():
            if not isinstance(wanted, FolderLock):
                continue
            folder = wanted.folder
            try:
                close_to_others(folder, bool(keeps_modes) and has_files(folder))
                may_be_open = launch.container or os.stat(folder).st_mode & PASS_THROUGH
                if os.geteuid() == 0 and may_be_open and not close_way_to(folder):
                    self._log(
                        f"volume {name} may be open to other users of this machine. Keep its disk"
                        " below a folder that only root can enter"
                    )
            except OSError as error:
                self._log(
                    f"volume {name} remains accessible to other users of this machine: "
                    f"{error.strerror}"
                )

    def _take(self) -> None:
        """Lock all free volumes; those locked by others stay in `_wanted`."""
        for name, wanted in list(self._wanted.items()):
            try:
                locked = wanted.take()
            except OSError as error:
                if error.errno not in CANNOT_LOCK:
                    raise VolumeLockError(
                        f"volume {name} cannot be locked: {error.strerror}; nothing was started"
                    ) from None
                self._log(
                    f"volume {name} is on a file system without locks ({error.strerror}), so a "
                    "second writer would not be noticed"
                )
                locked = True
            if locked:
                del self._wanted[name]
                self._locked.add(name)

    def _complaint(self) -> str:
        """Return which volumes are locked by others, and by whom."""
        found = [f"volume {name} is still used by {self._users(name)}" for name in self._wanted]
        return "; ".join(found)

    def _users(self, name: str) -> str:
        processes = holders(self._wanted[name].folder)
        if not processes:
            return "a process that is not visible from here"
        shown = ", ".join(f"{pid} ({command})" for pid, command in processes)
        return f"process {shown}" if len(processes) == 1 else f"processes {shown}"

    def _refuse(self, message: str) -> None:
        for task in self.take_waiting():
            task.fail(message)
