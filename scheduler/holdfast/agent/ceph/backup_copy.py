"""Gives a backup the files of a mounted volume as they are at one moment, and removes them again.

A snapshot cannot be mounted, because XFS must replay its log. So it is cloned. The backup gets the
open top folder of a mount that is in no namespace: it reaches no other file from there, and the
mount ends with its last reader. `BACKUP_SOCKET` describes the messages.
"""

from __future__ import annotations

import array
import os
import re
import socket
import stat
from contextlib import ExitStack, suppress
from dataclasses import replace
from typing import Sequence

from holdfast.agent.ceph import mounts
from holdfast.agent.ceph.host import AgentHost, Folder, mount_command
from holdfast.agent.ceph.images import ManagedCephPool
from holdfast.agent.ceph.names import FOR_BACKUP
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.processes import run as run_tool
from holdfast.agent.ceph.rules.attach import require_own
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import existing_claim
from holdfast.agent.ceph.rules.identity import refuse_another
from holdfast.agent.ceph.rules.manage import FOR_CLONE
from holdfast.agent.ceph.settings import latest_monitors
from holdfast_executor.contract.replicated import BACKUP_SOCKET, OK, TAKE, mount_name
from holdfast_executor.linux.descriptors import closing_fd

LOCK_SECONDS = 3600.0
"""The removal of the last copy takes long if the image is large."""
MOUNT_SECONDS = 600.0
"""The replay of a busy volume's log takes long."""

_LABEL = re.compile(rf"{FOR_BACKUP}(\d+)-[0-9a-f]{{8}}")
"""In the names of a snapshot and of its clone: the epoch, and a random part."""


def run(arguments: Sequence[str]) -> int:
    """The arguments are `answer` or `clean`, and the mount. Return 0 if nothing is left."""
    job, mounted = arguments[0], Folder(arguments[1])
    with ExitStack() as later:
        backup = None
        try:
            wanted = mounted.wanted()
            if job == "answer" and (backup := _connected(mounted)) is not None:
                later.enter_context(backup)
            folder = _folder_for(wanted)
            later.enter_context(folder.locked(LOCK_SECONDS))
            _end_mount(folder)  # of a process that was killed
            pool = ManagedCephPool(mounted.connect().connection)
            try:
                if backup is not None:
                    _serve(backup, wanted, folder, pool)
            except (StorageError, OSError) as error:
                _tell(mounted, backup, error)
            _end_mount(folder)
            _remove_copies(wanted, pool)
        except (StorageError, OSError) as error:
            _tell(mounted, backup, error)
            return 1
    return 0


def has_leftovers(mounted: Folder) -> bool:
    """Return whether `clean` has something to do. Raises StorageError."""
    wanted, pool = mounted.wanted(), ManagedCephPool(mounted.connect().connection)
    try:
        return _folder_for(wanted).path.exists() or any(_copies(wanted, pool))
    finally:
        pool.objects.close()
        pool.connection.cluster.shutdown()


def _folder_for(wanted: Attachment) -> Folder:
    """All launches share it, so that a later one ends the mount that an earlier one has left."""
    return Folder(mount_name(f"{wanted.volume_id}-backup", 0))


def _tell(mounted: Folder, backup: socket.socket | None, error: Exception) -> None:
    text = error.text if isinstance(error, StorageError) else str(error)
    log(f"{mounted.name}: copy for a backup: {text}")
    if backup is not None:
        with suppress(OSError):  # it has ended
            backup.send(text.encode(errors="replace"))


def _connected(mounted: Folder) -> socket.socket | None:
    """Return None if no backup waits. The volume's owner could put a link in the socket's place."""
    own = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with suppress(FileNotFoundError, ConnectionRefusedError):
        place = os.open(mounted.mount_point / BACKUP_SOCKET, os.O_PATH | os.O_NOFOLLOW)
        try:
            if stat.S_ISSOCK(os.fstat(place).st_mode):
                own.connect(f"/proc/self/fd/{place}")
                return own
        finally:
            os.close(place)
    own.close()
    return None


def _serve(
    backup: socket.socket, wanted: Attachment, folder: Folder, pool: ManagedCephPool
) -> None:
    """Return when the backup has closed the connection."""
    label = f"{FOR_BACKUP}{wanted.epoch}-{os.urandom(4).hex()}"
    copy = replace(wanted, image=f"{wanted.image}.{label}", monitors=latest_monitors(wanted))
    require_own(existing_claim(pool, wanted.image)[0], wanted)
    backup.send(OK)
    if backup.recv(len(TAKE)) != TAKE:
        return
    refuse_another(pool, wanted.image)
    pool.take_snapshot(wanted.image, FOR_CLONE + label)
    backup.send(OK)
    pool.clone(copy.image, wanted.image, FOR_CLONE + label)
    pool.remove_snapshot(wanted.image, FOR_CLONE + label)  # Ceph keeps it for as long as the clone
    with closing_fd(_mounted(copy, folder, pool)) as top:
        backup.sendmsg([OK], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [top]))])
    log(f"{wanted.name}: a backup reads {copy.image}")
    backup.recv(1)


def _mounted(copy: Attachment, folder: Folder, pool: ManagedCephPool) -> int:
    """Mount the clone, and return its open top folder."""
    folder.note(copy)
    AgentHost(folder, pool).map(copy)
    point, client = folder.mount_point, folder.client()
    point.mkdir()
    command = (*mount_command(copy, "ro", "noexec"), client.device(), point)
    run_tool(*command, fault=Fault.DAMAGED, seconds=MOUNT_SECONDS)
    client.mounted()
    top = os.open(point, os.O_RDONLY | os.O_DIRECTORY)
    try:
        mounts.detach(point)
        point.rmdir()  # also ends it in containers that have begun meanwhile
    except (StorageError, OSError):
        os.close(top)
        raise
    return top


def _end_mount(folder: Folder) -> None:
    if folder.path.exists():
        folder.release()
        folder.remove()


def _remove_copies(wanted: Attachment, pool: ManagedCephPool) -> None:
    snapshots, clones = _copies(wanted, pool)
    for snapshot in snapshots:
        pool.remove_snapshot(wanted.image, snapshot)
    for image in clones:
        pool.remove(image)
        log(f"{wanted.name}: removed {image}")


def _copies(wanted: Attachment, pool: ManagedCephPool) -> tuple[list[str], list[str]]:
    """Return the snapshots and the clones of this launch and of earlier ones. An earlier one is
    fenced or unmounted, so its backup fails whatever it reads."""

    def is_over(name: str, prefix: str) -> bool:
        found = _LABEL.fullmatch(name, len(prefix)) if name.startswith(prefix) else None
        return found is not None and int(found[1]) <= wanted.epoch

    snapshots, prefix = pool.image(wanted.image).snapshots, f"{wanted.image}."
    return (
        [each.name for each in snapshots if is_over(each.name, FOR_CLONE)],
        [name for name in pool.names(prefix) if is_over(name, prefix)],
    )
