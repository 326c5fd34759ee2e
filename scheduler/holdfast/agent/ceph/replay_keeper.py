"""The process that keeps a client during a long replay, and ends the attachment afterwards."""

from __future__ import annotations

from pathlib import Path
from typing import Sequence

from holdfast.agent.ceph import dvdcli, replay
from holdfast.agent.ceph.host import AgentHost, Folder
from holdfast.agent.ceph.limited import within
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.rules.faults import Fault, StorageError

ASK_SECONDS = 30.0


def run(arguments: Sequence[str]) -> int:
    """The argument is the file with its process id."""
    folder = Folder(Path(arguments[0]).parent.name)
    try:
        _finish(folder)
        dvdcli.unmount(folder.name)
    except (StorageError, OSError) as error:
        log(f"{folder.name}: cannot unmount after the replay: {error}")
        return 1
    return 0


def _finish(folder: Folder) -> None:
    try:
        replay.finish(folder)
    except StorageError as error:
        log(f"{folder.name}: the replay of the log has failed: {error.text}")
        cause = _cause(folder, error) if error.fault is Fault.DAMAGED else error
        if cause.fault is not Fault.STALE:
            replay.leave_failure(folder.wanted().volume_id, cause)
    else:
        log(f"{folder.name}: the replay of the log has ended")


def _cause(folder: Folder, failure: StorageError) -> StorageError:
    """Return why `mount` has failed. It also fails when a later launch has blocked its client."""

    def ask() -> None:
        raise AgentHost(folder, folder.connect()).why_not_mounted(folder.wanted(), failure)

    try:
        within(ASK_SECONDS, "find out why `mount` has failed", ask)
    except StorageError as error:
        return error
    return failure
