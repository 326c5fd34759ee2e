"""Devices and mounts on an agent: the port `Host`.

An unmount gets only a name, so each attachment has a folder with all that was done for it.
"""

from __future__ import annotations

import fcntl
import json
import math
import os
import signal
import time
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Iterator, Sequence

from holdfast.agent.ceph import cached_replay, ext4, kernel_client, mounts, ownership, places, xfs
from holdfast.agent.ceph import monitors as known_monitors
from holdfast.agent.ceph.kernel_client import KernelClient
from holdfast.agent.ceph.meanwhile import Meanwhile
from holdfast.agent.ceph.processes import Daemon, as_daemon, output_file, run, start, wait
from holdfast.agent.ceph.rules.attachment import Attachment, attachment_of
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.settings import (
    conf_text,
    key_digest,
    keyring_of,
    latest_monitors,
    own_conf,
)
from holdfast.agent.ceph.user_client import UserClient

if TYPE_CHECKING:
    from holdfast.agent.ceph.pool import CephPool

REPLAYS = "it was attached, but `mount` did not end in time"
HANDS_OVER = "its files are still being given to their new user"


def client_kind(keyrings: Sequence[Path], monitors: str = "") -> tuple[str, str]:
    """Return how this machine attaches images with these keys, and why not with the kernel.

    Without `monitors`, the latest ones of each class count.
    """
    asked = os.environ.get("HOLDFAST_STORAGE_CLIENT")
    if asked == UserClient.KIND:
        return UserClient.KIND, "HOLDFAST_STORAGE_CLIENT asks for it"
    why = kernel_client.why_unusable()
    for keyring in keyrings if asked != KernelClient.KIND else ():
        release, addresses = kernel_client.kernel(), monitors or known_monitors.latest(keyring.stem)
        why = why or kernel_client.why_not_with(keyring, release)
        why = why or kernel_client.why_not_to(addresses, own_conf(keyring.stem), release)
    return UserClient.KIND if why else KernelClient.KIND, why


def mount_command(wanted: Attachment, *options: str) -> tuple[str, ...]:
    """Return the command without device and folder. It mounts no other kind of file system."""
    kind, usual = ("ext4", ext4.MOUNT_OPTIONS) if wanted.encrypted else ("xfs", xfs.MOUNT_OPTIONS)
    return "mount", "-t", kind, "-o", ",".join((usual, *options))


class Folder:
    """The state of the attachment `name`."""

    def __init__(self, name: str) -> None:
        self.name, self.path = name, places.run_folder() / name
        self.mount_point = self.path / "mount"
        self.watcher = Daemon(self.path / "watcher.pid")
        self.replay = Daemon(self.path / "replay.pid")

    @contextmanager
    def locked(self, seconds: float) -> Iterator[None]:
        """Let one call at a time work on the attachment."""
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = self.path.parent / f"{self.name}.lock"
        held: list[int] = []

        def take() -> bool:
            handle = os.open(file, os.O_RDWR | os.O_CREAT, 0o600)
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if os.path.samestat(os.fstat(handle), file.stat()):
                    held.append(handle)
                    return True
            except (BlockingIOError, FileNotFoundError):
                pass  # another call has the lock, or has just removed its file
            os.close(handle)
            return False

        if not wait(take, seconds):
            raise StorageError(Fault.UNREACHABLE, f"an earlier call still works on {self.name}")
        try:
            yield
        finally:
            file.unlink()
            os.close(held[0])

    def note(self, wanted: Attachment) -> None:
        """Store what later calls need to reach the pool."""
        conf = conf_text(wanted)
        self.path.mkdir(mode=0o700, exist_ok=True)
        self.write("ceph.conf", conf)
        self.write("options.json", json.dumps(wanted.options()))
        self.write(
            "key", f"{wanted.storage} {wanted.image} {key_digest(wanted.storage, wanted.user)}"
        )

    def wanted(self) -> Attachment:
        return attachment_of(self.name, json.loads(self.read("options.json") or "{}"))

    def read(self, name: str) -> str:
        file = self.path / name
        return file.read_text() if file.exists() else ""

    def write(self, name: str, text: str) -> None:
        fresh = self.path / f"{name}.new"
        fresh.write_text(text)
        fresh.replace(self.path / name)

    def client(self) -> KernelClient | UserClient:
        return (KernelClient if self.read("kind") == KernelClient.KIND else UserClient)(self.path)

    def connect(self, monitors: str = "") -> CephPool:
        """Return the pool, if its cluster is the one that the scheduler means."""
        from holdfast.agent.ceph.connection import Connection
        from holdfast.agent.ceph.pool import CephPool

        wanted = self.wanted()
        conf, monitors = str(self.path / "ceph.conf"), monitors or latest_monitors(wanted)
        connection = Connection(conf, wanted.user, wanted.pool, monitors=monitors)
        if (found := connection.cluster.get_fsid()) != wanted.cluster:
            raise StorageError(
                Fault.REFUSED,
                f"the monitors of storage {wanted.storage} belong to the cluster {found}, and the"
                f" volume is in {wanted.cluster}",
            )
        return CephPool(connection)

    def release(self) -> str | None:
        """End mount and client. Return the client's address if none of its writes is under way."""
        self.watcher.end(signal.SIGKILL, 1.0)
        client, address = self.client(), self.read("address")
        is_idle = True
        if mounts.is_mounted(self.mount_point):
            is_idle = mounts.unmount(self.mount_point, client.device())
        elif self.mount_point.exists():
            self.mount_point.rmdir()
        device = client.device()
        has_ended = client.stop(is_idle and (device is None or mounts.becomes_free(device)))
        mounts.detach(self.mount_point)
        if self.mount_point.exists():
            self.mount_point.rmdir()
        for name in ("address", "filled", "client.log", "busy"):
            (self.path / name).unlink(missing_ok=True)
        return address if has_ended and address else None

    def remove(self) -> None:
        """Remove the folder after `release`."""
        import shutil

        if self.mount_point.exists():  # what is below it is never deleted
            self.mount_point.rmdir()
        if self.path.exists():
            shutil.rmtree(self.path)

    def start_watcher(self) -> None:
        """Start the process that lets the file system follow its image, unless it runs."""
        if self.watcher.pid() is None:
            self._start("holdfast-watch", self.watcher)

    def continue_replay(self) -> None:
        """Start the process that finishes the interrupted `mount`, and then unmounts."""
        self._start("holdfast-replay", self.replay)

    def _start(self, job: str, daemon: Daemon) -> None:
        command = as_daemon(places.own_file(), job, daemon.pid_file)
        with output_file() as output:
            self.write(daemon.pid_file.name, str(start(command, output, apart=True).pid))


class AgentHost:
    """Works on the one attachment that has `folder`."""

    def __init__(self, folder: Folder, pool: CephPool) -> None:
        self.name = places.host_name()
        self._folder, self._pool = folder, pool
        self._since = time.monotonic()
        self._took: list[str] = []
        self._opening: Meanwhile[str] | None = None

    def is_mounted(self, attachment: Attachment) -> bool:
        return mounts.is_mounted(self._folder.mount_point)

    def prepare(self, attachment: Attachment) -> None:
        self._opening = Meanwhile(lambda: self._open(attachment))

    def _open(self, attachment: Attachment) -> str:
        """Return the address of a client in user space, or "".

        The kernel's driver waits for `map`: udev reads a new device, and Linux caches that.
        """
        kind, _ = client_kind([keyring_of(attachment.storage)], attachment.monitors)
        self._folder.write("kind", kind)
        client, watchers = self._folder.client(), partial(self._pool.watchers, attachment.image)
        return client.open(attachment, watchers) if isinstance(client, UserClient) else ""

    def map(self, attachment: Attachment) -> str:
        self._done("claim and fence")
        address = self._opening.result() if self._opening else self._open(attachment)
        client = self._folder.client()
        if isinstance(client, UserClient):
            client.add_device()
        else:
            address = client.start(attachment, partial(self._pool.watchers, attachment.image))
        self._folder.write("address", address)
        self._folder.write("image", self._pool.image_id(attachment.image) or "")
        return address

    def format(self, attachment: Attachment) -> None:
        if attachment.encrypted:
            ext4.create(self._device(), attachment.owner)
        else:
            xfs.create(self._device(), attachment.owner, self._folder.path / "top")

    def mount(self, attachment: Attachment, was_cut_off: bool) -> None:
        point, device = self._folder.mount_point, self._device()
        user = ownership.user_named(attachment.owner)
        point.mkdir(exist_ok=True)
        self._done("attach")
        self._folder.write("busy", REPLAYS)
        if was_cut_off and not attachment.encrypted:  # ext4 replays on the cache by itself
            self._replay(device)
        options = ["discard"]  # XFS sends them after a commit, and does not wait
        if isinstance(self._folder.client(), KernelClient):
            options += ["_netdev"]  # at a shutdown, systemd unmounts it before it stops the network
        try:
            run(
                *mount_command(attachment, *options),
                device,
                point,
                fault=Fault.DAMAGED,
                seconds=math.inf,  # the whole call has a limit, and then the replay continues
            )
        except StorageError as error:
            self._folder.write("busy", "")
            raise self.why_not_mounted(attachment, error) from error
        self._folder.client().mounted()
        try:
            grow(self._folder)
        except StorageError as error:  # the watcher tries again, and the data is usable meanwhile
            places.log(f"{self._folder.name}: {error.text}")
        self._folder.write("busy", HANDS_OVER)
        ownership.hand_over(point, user, attachment.encrypted)
        self._done("mount")
        places.log(f"{self._folder.name}: {', '.join(self._took)}")

    def release(self, attachment: Attachment) -> str | None:
        self.await_opening()
        return self._folder.release()

    def await_opening(self) -> None:
        """A release finds a daemon only when that has started."""
        if self._opening is not None:
            self._opening.join()

    def _replay(self, device: str) -> None:
        """If this fails, the mount replays the log, or tells what is wrong with it."""
        try:
            cached_replay.replay(device, self._folder.mount_point, xfs.MOUNT_OPTIONS)
        except (StorageError, OSError) as error:
            places.log(f"{self._folder.name}: the replay on a cache has failed: {error}")
        self._done("replay")

    def _done(self, step: str) -> None:
        """Note the seconds of a step, so that the log tells where a slow failover has waited."""
        began, self._since = self._since, time.monotonic()
        self._took.append(f"{step} {self._since - began:.2f} s")

    def _device(self) -> str:
        device = self._folder.client().device()
        if device is None:
            raise StorageError(Fault.AGENT, f"the device of {self._folder.name} has disappeared")
        return device

    def why_not_mounted(self, attachment: Attachment, error: StorageError) -> StorageError:
        """Only a mount that could have worked says something about the volume."""
        if error.fault is not Fault.DAMAGED:
            return error
        if not attachment.encrypted and "xfs" not in Path("/proc/filesystems").read_text().split():
            return StorageError(Fault.AGENT, "the agent's kernel has no XFS")
        if self._pool.blocked_for(self._folder.read("address")):
            return StorageError(Fault.STALE, "a later launch took the volume during the mount")
        places.log(f"{self._folder.name}: {error.text}")
        device = self._folder.client().device()
        if device is not None and xfs.is_too_new(device, kernel_client.kernel()):
            return StorageError(Fault.AGENT, xfs.TOO_OLD)
        return StorageError(
            Fault.DAMAGED,
            f"the file system of {attachment.volume_id} cannot be mounted, and is left as it is."
            f" `dmesg` on {self.name} tells why. Return to a snapshot with `holdfast volumes"
            ' restore`, or see "Repairing a file system" in the manual',
        )


def grow(folder: Folder) -> None:
    """Let the file system fill its device."""
    device = folder.client().device() or "none"
    size = mounts.device_size(device)
    if size > int(folder.read("filled") or 0):
        if folder.wanted().encrypted:
            ext4.grow(folder.mount_point, device, size)
        else:
            xfs.grow(folder.mount_point, size)
        folder.write("filled", str(size))
        places.log(f"{folder.name}: the file system fills {size >> 20} MB")
