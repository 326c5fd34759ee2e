"""Decides whether a task may start on its volumes, and how it changes their stamps. Pure.

A volume without a stamp has marks for the states that keep tasks away. It is replicated, its disk
has no extended attributes, or a release before 0.18.0 has marked it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from holdfast_executor.contract import causes, stamp
from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES
from holdfast_executor.contract.stamp import Expected, Generation, Mismatch, Stamp
from holdfast_executor.contract.volume_use import vanished_paths
from holdfast_executor.preparation import Failure

UNFINISHED = (stamp.HALF_COPIED, stamp.HALF_RESTORED)

_MISMATCHES = {
    stamp.NO_STAMP: "has no stamp, so another directory or disk is in its place",
    stamp.OTHER_VOLUME: "has the stamp of another volume",
    stamp.OLDER: "has older data than it had before",
    stamp.MOVED_AWAY: "was left by a move that the scheduler's records lack",
    stamp.UNKNOWN_LAUNCH: "was used by a launch that the scheduler's records lack",
}


class Folder(NamedTuple):
    """What is at the path of a volume."""

    stamp: Stamp | None = None
    has_files: bool = True
    has_copy_mark: bool = False
    restore_mark: str | None = None
    restored_mark: str = ""
    """The backup that a program without stamps has restored completely."""


def refusal(launch: TaskLaunch, folders: Mapping[str, Folder]) -> Failure | None:
    """Return why the task must not start on these folders, which are by path. None if it may."""
    return (
        _wrong_volume(launch, folders)
        or _vanished(launch, folders)
        or _half_copied(launch, folders)
        or _half_restored(launch, folders)
    )


def at_start(launch: TaskLaunch, expected: Expected, folder: Folder) -> Stamp:
    """Return the stamp that the volume gets before a task starts on it."""
    assert launch.stamps is not None
    before = _own_stamp(launch, expected.path, folder) or Stamp(expected.volume)
    number = max(before.generation.launch, launch.stamps.launch)
    started = before._replace(generation=before.generation._replace(launch=number))
    if _receives(launch):
        assert launch.transfer is not None
        has_other_files = folder.has_files and not _is_half_copied(before, folder)
        if launch.transfer.fresh and has_other_files:
            return started  # the receiver refuses the volume, and its files stay usable
        return started._replace(state=stamp.HALF_COPIED)
    backup = _restored_backup(launch)
    if not backup:
        return started._replace(state=stamp.IN_USE)
    continues = _restore_mark(before, folder) is not None
    if not continues and folder.has_files and backup in (before.backup, folder.restored_mark):
        return started._replace(state=stamp.IN_USE, backup=backup)  # it is restored already
    had_files = folder.has_files and (before.had_files or not continues)
    return started._replace(state=stamp.HALF_RESTORED, backup=backup, had_files=had_files)


def at_success(launch: TaskLaunch, before: Stamp) -> Stamp:
    """Return the stamp that the volume gets when the task has finished."""
    if _receives(launch) or _restored_backup(launch):
        return before._replace(state=stamp.IN_USE)
    if launch.transfer is not None:
        return before._replace(state=stamp.LEFT)
    return before


def raised(before: Stamp, now: float) -> Stamp:
    """Return the stamp with the next counter, and the time in seconds since the epoch."""
    launch, counter, _ = before.generation
    return before._replace(generation=Generation(launch, counter + 1, max(0, int(now))))


def may_write(running: Iterable[TaskLaunch], launch: TaskLaunch | None = None) -> bool:
    """Return whether stamps are written now, beside the `running` tasks.

    `launch` is that of the task which starts or has ended, or None for the write of each minute.
    A write changes the ctime of the folder, and a `tar` that reads the folder then exits with "file
    changed as we read it". So a write waits for the end of all jobs, unless a move or a restore
    needs it.
    """
    if launch is not None and (launch.transfer is not None or _restored_backup(launch)):
        return True
    kinds = {_kind(each) for each in running}
    return stamp.JOB not in kinds and (launch is not None or stamp.SERVER in kinds)


def changes_stamps(launch: TaskLaunch) -> bool:
    """Return False for a paused task, which only checks the stamps.

    A copy that an operator has made of a paused instance must not become older, not even when the
    agent reboots and the paused task starts again.
    """
    return _kind(launch) != stamp.PAUSED


def has_first_hook(launch: TaskLaunch) -> bool:
    """Return whether the launch has a hook that must succeed only once on a volume."""
    return launch.hook is not None and launch.hook.name in ("create", "replace")


def _wrong_volume(launch: TaskLaunch, folders: Mapping[str, Folder]) -> Failure | None:
    """A stamp of an unknown launch comes last: the scheduler starts the task again after that."""
    if launch.stamps is None:
        return None
    wrong = []
    for expected in launch.stamps.volumes:
        verdict = stamp.judge(expected, folders[expected.path].stamp, launch.stamps.launch)
        if verdict != stamp.RIGHT:
            wrong.append((verdict, expected))
    if not wrong:
        return None
    mismatches = tuple(
        Mismatch(each.volume, folders[each.path].stamp, folders[each.path].has_files).encode()
        for _, each in wrong
    )
    verdict, first = min(wrong, key=lambda each: each[0] == stamp.UNKNOWN_LAUNCH)
    return Failure(
        f"volume {first.path} {_MISMATCHES[verdict]}. Nothing was started on it",
        Causes((NOT_STARTED,), mismatches=mismatches),
    )


def _vanished(launch: TaskLaunch, folders: Mapping[str, Folder]) -> Failure | None:
    """Without a stamp, only files show that a volume is back."""
    vanished = vanished_paths(launch.environment)
    for path, folder in folders.items():
        if path in vanished and not folder.has_files and not _own_stamp(launch, path, folder):
            return Failure(
                f"volume {path} has vanished, and nothing is started on the empty folder in its"
                " place",
                Causes((NOT_STARTED,)),
            )
    return None


def _half_copied(launch: TaskLaunch, folders: Mapping[str, Folder]) -> Failure | None:
    if _receives(launch):
        return None
    for path, folder in folders.items():
        if _is_half_copied(_own_stamp(launch, path, folder), folder):
            return Failure(
                f"volume {path} is the incomplete copy of a move, so nothing was started on it. The"
                " data is on the source of that move",
                Causes((NOT_STARTED,)),
            )
    return None


def _half_restored(launch: TaskLaunch, folders: Mapping[str, Folder]) -> Failure | None:
    """The failure names the backup, so that the scheduler can begin the restore again."""
    if ENV_RESTORES in launch.environment:
        return None
    marks = {
        path: _restore_mark(_own_stamp(launch, path, folder), folder)
        for path, folder in folders.items()
    }
    found = [(path, mark) for path, mark in marks.items() if mark is not None]
    made_for = launch.environment.get(ENV_MADE_FOR)
    if made_for and folders and not any(folder.has_files for folder in folders.values()):
        found.append((min(folders), made_for))  # the restore has not begun
    if not found:
        return None
    path, mark = found[0]
    return Failure(
        f"volume {path} is half restored, so nothing was started on it",
        Causes((causes.HALF_RESTORED, NOT_STARTED), restore_mark=mark),
    )


def _own_stamp(launch: TaskLaunch, path: str, folder: Folder) -> Stamp | None:
    """Return the folder's stamp, unless it names another volume.

    A scheduler before 0.18.0 names no volume, and can still launch tasks in a running executor.
    """
    volumes = launch.stamps.volumes if launch.stamps is not None else ()
    ids = [each.volume for each in volumes if each.path == path]
    return folder.stamp if folder.stamp is not None and folder.stamp.volume in ids else None


def _is_half_copied(own: Stamp | None, folder: Folder) -> bool:
    return folder.has_copy_mark or (own is not None and own.state == stamp.HALF_COPIED)


def _restore_mark(own: Stamp | None, folder: Folder) -> str | None:
    """Return the backup that the volume has a part of. None if it is not half restored."""
    if folder.restore_mark is not None:
        return folder.restore_mark
    if own is None or own.state != stamp.HALF_RESTORED:
        return None
    finished_by_earlier_release = folder.has_files and folder.restored_mark == own.backup
    return None if finished_by_earlier_release else own.backup


def _kind(launch: TaskLaunch) -> str:
    return launch.stamps.kind if launch.stamps is not None else stamp.SERVER


def _receives(launch: TaskLaunch) -> bool:
    return launch.transfer is not None and not launch.transfer.sends


def _restored_backup(launch: TaskLaunch) -> str:
    """Return the backup that the task restores, or "". A paused task only sleeps."""
    return launch.environment.get(ENV_RESTORES, "") if launch.reports else ""
