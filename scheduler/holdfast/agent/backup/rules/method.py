"""Chooses how a backup is read: by what it is, since svc.yml may have changed after it was made."""

from __future__ import annotations

import posixpath
from typing import Collection

from holdfast.agent.backup.rules import manifest
from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import Work

HEADER = 512
"""The bytes of the first header of a tar archive."""


def restore_command(backup: Stored, restore: str, by_command: bool) -> str:
    """Return the command that reads the backup; "" to unpack it. Raises Failed if there is none.

    `restore` and `by_command` are what svc.yml has today, which may not be how the backup was made.
    """
    made = backup.manifest
    if made is None or (made.method == manifest.COMMAND) == by_command:
        return restore
    if made.unpacks:
        return ""
    how = "a `command`" if made.method == manifest.COMMAND else "`snapshot` and its own `restore`"
    raise _changed(backup, made.name, how)


def command_for(backup: Stored, work: Work, beginning: bytes) -> str:
    """Like `restore_command`. A backup without a manifest is known by its `beginning`, and none is
    unpacked beside the volumes."""
    commands = work.commands
    command = restore_command(backup, commands.restore, bool(commands.command))
    if backup.manifest is not None:
        paths = [each.path for each in backup.manifest.volumes]
    elif (first := packed_volume(beginning)) is not None:
        paths = [first]
        if commands.command and "--numeric-owner" not in commands.command:  # or it writes the same
            command = ""
    elif not commands.command and beginning[257:262] != b"ustar":
        raise _changed(backup, work.name, "a `command`")
    else:
        paths = []
    if not command:
        _must_have_volumes(backup, paths, [each.path for each in work.volumes])
    return command


def packed_volume(beginning: bytes) -> str | None:
    """Return the first volume, if this begins as `snapshot` did before there were manifests: with
    the folder `VOLUME/./`, in the format of GNU tar, and without the names of its owners."""
    name = beginning[:100].rstrip(b"\0")
    is_folder = beginning[156:157] == b"5" and name.endswith(b"/./")
    if is_folder and beginning[257:329] == b"ustar  \0" + bytes(64):
        return name[: -len("/./")].decode("utf-8", "replace")
    return None


def _must_have_volumes(backup: Stored, saved: Collection[str], present: Collection[str]) -> None:
    if lacking := sorted({*map(posixpath.normpath, saved)} - {*map(posixpath.normpath, present)}):
        raise Failed(
            f"backup {backup.short_id} has the files of a volume `{lacking[0]}`, which the pod"
            " lacks. Give it a volume with that `path`, or use another backup",
            FailureCode.UNSUPPORTED,
        )


def _changed(backup: Stored, name: str, how: str) -> Failed:
    return Failed(
        f"backup {backup.short_id} was made with {how}, which svc.yml no longer reads. Give"
        f" backups.{name} its former keys, then repeat the command",
        FailureCode.UNSUPPORTED,
    )
