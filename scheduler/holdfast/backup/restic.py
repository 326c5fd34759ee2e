"""Lists the backups in repositories, which restic reads."""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from holdfast.backup.agent.restic import MISSING, last_words, repository_of
from holdfast.backup.agent.snapshots import (
    UNMARKED,
    format_of,
    is_report,
    required_by,
    results,
    run_of,
    seconds,
    why_unsupported,
)
from holdfast.backup.repositories import NONE, Repositories, Repository
from holdfast.core.backups.faults import repository_fault
from holdfast.service.hosted import backup_folder
from holdfast.service.model import ServiceSpec

UNKNOWN = "the scheduler does not know it: add it to the file of --backup-repositories"
AT_ONCE = 4
SECONDS = 20.0
"""The time in which a repository must answer."""

REMOVE_SECONDS = 600.0
"""The same for what removes data, and packs the rest anew."""


@dataclass(frozen=True, slots=True)
class Backup:
    """A complete backup: `name` is that of svc.yml, `at` when it began, in seconds since the epoch.

    `verified` tells whether it could be restored on trial, None if nobody has tried. `run` is the
    number of the plan's run that made it, which is the same for all instances. A reader must know
    its `format` and the features that it `requires`; `unsupported` says why this release does not.
    """

    id: str
    name: str
    instance: str
    at: float
    repository: str
    verified: bool | None = None
    run: int = 0
    format: int | None = UNMARKED
    requires: tuple[str, ...] = ()
    unsupported: str = ""

    def is_like(self, other: "Backup") -> bool:
        """Return whether both are of the same instance, made in the same way."""
        return (self.name, self.instance) == (other.name, other.instance)


@dataclass(frozen=True, slots=True)
class Found:
    """All backups in the `repositories`, the latest first, and why some could not be read."""

    backups: tuple[Backup, ...] = ()
    unreadable: Mapping[str, str] = field(default_factory=dict)
    repositories: Repositories = field(default=NONE, repr=False)


def find_backups(
    repositories: Repositories, service: ServiceSpec, made_by: str, many: bool = False
) -> Found:
    """Look into the repositories that the instances of the service have.

    They have its own backups, or those `made_by` another service if that is not "". As one of
    `many` services it gets nothing from a repository that does not list it.
    """
    known = {each.name: each for each in repositories.repositories}
    asked = [
        (task.backup.repository, f"{pod.type}-{index}", task.backup.name)
        for pod, index in service.instances()
        for task in pod.tasks
        if task.backup is not None
    ]
    backups: list[Backup] = []
    unreadable = {name: UNKNOWN for name, _, _ in asked if name not in known}
    allowed = repositories.allowed(many)
    for name in known.keys() & {name for name, _, _ in asked}:
        if why := repository_fault(name, service.name, allowed):
            unreadable[name] = why
    wanted = [
        (known[name], instance, backup)
        for name, instance, backup in asked
        if name not in unreadable
    ]

    def look(place: tuple[Repository, str, str]) -> None:
        try:
            folder = backup_folder(made_by or service.name, place[1], place[2])
            backups.extend(_in(repositories, *place, folder))
        except Unavailable as error:
            unreadable[place[0].name] = str(error)

    with ThreadPoolExecutor(AT_ONCE) as threads:
        list(threads.map(look, wanted))
    return Found(tuple(sorted(backups, key=lambda each: -each.at)), unreadable, repositories)


no_backups = partial(find_backups, NONE)
"""What a scheduler without repositories finds."""


class Unavailable(Exception):
    """A repository cannot be read, or a backup not be removed; the text says why."""


@dataclass(frozen=True, slots=True)
class Size:
    """The bytes of a backup: as its command wrote them, and in the repository without it. Blocks
    that other backups have, too, count for each."""

    data: int
    stored: int


def measure(found: Found, service: str, backup: Backup) -> Size:
    """Return the size of a backup of the service. Raises Unavailable."""
    data, stored = (
        json.loads(_of_it(found, service, backup, "stats", "--json", "--no-lock", "--mode", mode))
        for mode in ("restore-size", "raw-data")
    )
    return Size(data["total_size"], stored["total_size"])


def remove(found: Found, service: str, backup: Backup) -> None:
    """Delete a backup of the service. Raises Unavailable; then it is still there."""
    _of_it(found, service, backup, "forget", "--prune", timeout=REMOVE_SECONDS)


def _of_it(
    found: Found, service: str, backup: Backup, *words: str, timeout: float = SECONDS
) -> bytes:
    """Return what a command of restic says of a backup."""
    known = found.repositories
    repository = next(each for each in known.repositories if each.name == backup.repository)
    folder = backup_folder(service, backup.instance, backup.name)
    return _run(known, repository, folder, *words, backup.id, timeout=timeout)


def _in(
    repositories: Repositories, repository: Repository, instance: str, backup: str, folder: str
) -> Iterator[Backup]:
    words = ("snapshots", "--json", "--no-lock", "--no-cache")
    try:
        found = json.loads(_run(repositories, repository, folder, *words))
    except Unavailable as error:
        if not MISSING.search(str(error)):
            raise
        return iter(())  # nothing was backed up yet
    tried = results(found)
    return (
        Backup(
            *(each["short_id"], backup, instance, seconds(each["time"]), repository.name),
            verified=tried.get(each["short_id"]),
            run=run_of(each),
            format=format_of(each),
            requires=tuple(required_by(each)),
            unsupported=why_unsupported(each),
        )
        for each in found
        if not is_report(each)
    )


def _run(
    repositories: Repositories,
    repository: Repository,
    folder: str,
    *words: str,
    timeout: float = SECONDS,
) -> bytes:
    """Return what restic says of a folder."""
    try:
        ended = subprocess.run(
            [str(repositories.restic), *words],
            env={**os.environ, **repository_of(repository.environment, folder)},
            capture_output=True,
            timeout=timeout,
        )
    except subprocess.TimeoutExpired:
        raise Unavailable(f"it did not answer within {timeout:g} s") from None
    if ended.returncode != 0:
        raise Unavailable(repository.masked(last_words(ended.stderr, ended.returncode)))
    return ended.stdout
