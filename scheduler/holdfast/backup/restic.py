"""Opens folders of repositories for the scheduler, and measures and removes single backups."""

import hashlib
import os
import stat
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from holdfast.agent.backup.restic import Restic, json_in
from holdfast.agent.backup.restic_runner import STALL_SECONDS, Options
from holdfast.agent.backup.restic_urls import URL
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.contents import Partial
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.manifest import TOOL_STORED_BYTES, noted_bytes
from holdfast.agent.backup.rules.work import FORMER_PASSWORD, OTHER_PASSWORDS, PASSWORD
from holdfast.backup import folders
from holdfast.backup.repositories import Repositories
from holdfast.core.records.catalog import Backup

SECONDS = 18.0
"""The time in which a repository must answer. The command line waits 30 s."""

REMOVE_SECONDS = 600.0
"""The same for what removes data, and packs the rest anew."""

LOCK_SECONDS = 15.0
"""How long a deletion waits for a lock, or for restic to get further."""

NOT_INHERITED = ("RESTIC_REPOSITORY_FILE", FORMER_PASSWORD, *OTHER_PASSWORDS)
"""Variables of the scheduler that would override those of `env-file`."""


def open_folder(
    repositories: Repositories,
    name: str,
    folder: str,
    *,
    limit: float | None = SECONDS,
    stall: float = STALL_SECONDS,
    writes: bool = False,
    password: str = "",
) -> Restic:
    """Return a folder of the repository of that name. It needs no cache, and so no HOME.

    `limit` and `stall` are as in `Options`. With a `password`, only that one is tried.
    What it `writes` in a repository that is a folder locks no service out. Raises Failed.
    """
    repository = repositories.named(name)
    inherited = {key: value for key, value in os.environ.items() if key not in NOT_INHERITED}
    environment = {**inherited, **repository.environment}
    if password:
        environment |= {PASSWORD: password, FORMER_PASSWORD: ""}
    owner = None
    if writes and repository.path is not None:
        folders.make_service_folder(repository.path, folder.partition("/")[0])
        owner = folders.owner_of(repository.path / folder)
    if owner is not None and "TMPDIR" not in repository.environment:
        environment.pop("TMPDIR", None)  # it may be open to root alone
    options = Options(
        limit=limit,
        stall=stall,
        own=folder.count("/") == 1,  # the index, or the copies of the records
        note=_note_of(f"{environment[URL]}/{folder}") if writes else os.devnull,
        masked=repository.masked,
        of_service=False,
        owner=owner,
    )
    return Restic(str(repositories.restic), environment, folder, options)


def _note_of(url: str) -> str:
    """Return the file by which the next scheduler on this machine knows the locks of a killed one.
    Without it, they end after half an hour."""
    with suppress(OSError):
        notes = Path(tempfile.gettempdir(), f"holdfast-locks-{os.getuid()}")
        notes.mkdir(0o700, exist_ok=True)
        found = notes.lstat()
        if (found.st_uid, found.st_mode) == (os.getuid(), stat.S_IFDIR | 0o700):
            note = notes / hashlib.sha256(url.encode()).hexdigest()
            note.touch()
            return str(note)
    return os.devnull


@dataclass(frozen=True, slots=True)
class Size:
    """The bytes of a backup: as its command wrote them, and in the repository. Blocks that other
    backups have, too, count for each. None for what could not be measured."""

    data: int | None
    stored: int | None


def measure(repositories: Repositories, backup: Backup) -> Size:
    """Return the size of a backup. Raises Failed."""
    place, made = backup.place, backup.manifest
    if made and made.is_receipt:
        return Size(made.size, noted_bytes(made.notes, TOOL_STORED_BYTES))
    data = made.length if made else None
    if backup.stored.damaged:
        return Size(data, None)
    folder = open_folder(repositories, place.repository, place.folder)
    try:
        data = folder.length(backup.stored.id) if data is None else data
        told = folder.run("stats", "--json", "--no-lock", "--mode", "raw-data", backup.stored.id)
    except Failed:  # if the repository answers, it is the backup that cannot be read
        open_folder(repositories, place.repository, place.folder, limit=SECONDS / 3).snapshots()
        return Size(data, None)
    return Size(data, int(json_in(told)["total_size"]))


def remove(repositories: Repositories, backup: Backup) -> str:
    """Delete a backup. Return why its room is not free yet; "" if it is. Raises Failed unless it is
    seen to be gone."""
    place = backup.place
    folder = open_folder(
        repositories,
        place.repository,
        place.folder,
        limit=REMOVE_SECONDS,
        stall=LOCK_SECONDS,
        writes=True,
    )
    try:
        upkeep.remove(folder, [backup.stored])
    except Failed as error:
        if error.trouble in (FailureCode.UNREACHABLE, FailureCode.WRONG_PASSWORD):
            raise
        left = open_folder(repositories, place.repository, place.folder).snapshots()
        if left is None or isinstance(left, Partial):
            raise
        if any(each["id"] == backup.stored.id for each in left):
            raise
        return str(error)
    return ""
