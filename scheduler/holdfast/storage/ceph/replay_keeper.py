"""The process that keeps a client during a long replay, and ends the attachment afterwards."""

from __future__ import annotations

from pathlib import Path
from typing import Sequence

from holdfast.core.storage.faults import StorageError
from holdfast.storage.ceph import dvdcli, replay
from holdfast.storage.ceph.host import Folder
from holdfast.storage.ceph.places import log


def run(arguments: Sequence[str]) -> int:
    """The argument is the file with its process id."""
    folder = Folder(Path(arguments[0]).parent.name)
    try:
        outcome = "has ended" if replay.finish(folder) else "makes no progress, and is given up"
        log(f"{folder.name}: the replay of the log {outcome}")
        dvdcli.unmount(folder.name)
    except (StorageError, OSError) as error:
        log(f"{folder.name}: cannot unmount after the replay: {error}")
        return 1
    return 0
