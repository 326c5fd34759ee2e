"""Lets a mounted file system follow the growth of its image, and answers its backups.

No data passes through it.
"""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import TYPE_CHECKING, Sequence

from holdfast.agent.ceph import mounts
from holdfast.agent.ceph.backup_calls import BackupCalls
from holdfast.agent.ceph.host import Folder, grow
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.rules.faults import StorageError

if TYPE_CHECKING:
    from holdfast.agent.ceph.pool import CephPool

LOOK_SECONDS = 2.0


def run(arguments: Sequence[str]) -> int:
    """The argument is the file with its process id. It ends with the mount."""
    folder = Folder(Path(arguments[0]).parent.name)
    client, image_id = folder.client(), folder.read("image")
    pool: CephPool | None = None

    def image_size() -> int | None:
        nonlocal pool
        pool = pool or folder.connect()
        return pool.size_of(image_id)

    trouble, backups = "", BackupCalls(folder)
    while mounts.is_mounted(folder.mount_point) and folder.watcher.pid() == os.getpid():
        try:
            client.follow(image_size)
            grow(folder)
            trouble = ""
        except (StorageError, OSError) as error:
            if str(error) != trouble:
                log(f"{folder.name}: cannot follow the size of its image: {error}")
            trouble = str(error)
        backups.look()
        time.sleep(LOOK_SECONDS)
    return 0
