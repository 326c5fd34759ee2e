"""Lets only one executor of a pod instance use the instance's external volumes on an agent.

A launch that a partition has held up can reach the agent together with its successor, and Mesos
then mounts the volumes for both. The executor cannot lock an external volume itself: the volume
may be shared, its lock may reach other hosts, and with an image only the tasks see it. So each
executor locks its own sandbox, and keeps that lock only if no other sandbox of the instance is
locked. Of two executors, the one that checks later finds the lock of the other.
"""

from __future__ import annotations

import fcntl
import glob
import os

from holdfast_executor.volumes.folder_lock import keep_lock, try_lock


class InstanceLock:
    """The lock of the executor with this sandbox, which is `executors/EXECUTOR/runs/CONTAINER`."""

    def __init__(self, sandbox: str) -> None:
        self._sandbox = sandbox
        self.folder = sandbox
        """The sandbox whose lock was in the way at the last attempt."""

    def take(self) -> bool:
        """Take the lock; return False if another executor of the instance has its lock.

        Raises OSError if a sandbox cannot be locked.
        """
        own_lock = try_lock(self._sandbox, fcntl.LOCK_EX)
        if own_lock is None:  # another executor is checking this sandbox at the moment
            return False
        try:
            locked_sandbox = next(filter(_is_locked, self._other_sandboxes()), None)
        except OSError:
            os.close(own_lock)
            raise
        if locked_sandbox is not None:
            self.folder = locked_sandbox
            os.close(own_lock)
            return False
        keep_lock(own_lock)
        return True

    def _other_sandboxes(self) -> list[str]:
        """Return the sandboxes of the executors whose ids differ only after the last `__`."""
        own_directory = os.path.dirname(os.path.dirname(self._sandbox))
        executors, executor_id = os.path.split(own_directory)
        instance, _, _ = executor_id.rpartition("__")
        directories = glob.glob(glob.escape(os.path.join(executors, instance)) + "__*")
        return [
            os.path.join(directory, "runs", "latest")
            for directory in directories
            if directory != own_directory
        ]


def _is_locked(sandbox: str) -> bool:
    try:
        descriptor = try_lock(sandbox, fcntl.LOCK_SH)
    except (FileNotFoundError, PermissionError):
        return False  # the agent has deleted the sandbox, or the service had another user then
    if descriptor is None:
        return True
    os.close(descriptor)
    return False
