"""Keeps spares of a stanza's archive.info and backup.info, and puts them back if they are lost.

These files have the only copies of the keys to all WAL and all backups, and pgBackRest cannot make
them again. Each member keeps the spares on its volume, encrypted as they are in the repository.
"""

import re
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import List

from instance import say
from wal import Unreachable, replace_file

from backrest.repository import DATA, WALK_SECONDS, WORK, Broken, Failed, Repository

SPARES = DATA.parent / "pgbackrest-spares"
"""It has the layout of a repository, so that pgBackRest can read and check it."""
CHECK_SECONDS = 600.0
KINDS = ("archive", "backup")
BACKUP_LABEL = "--filter=^[0-9]{8}-[0-9]{6}F"
KEY = re.compile(rb'^cipher-pass="(.+)"$', re.MULTILINE)
GZIP, MANIFEST = b"\x1f\x8b\x08", b"[backrest]"
SAMPLES = 3
"""A key is tried on so many of the newest files, because one of them may be damaged, too."""


def _paths(kind: str, system: str) -> List[str]:
    return [f"{kind}/{system}/{kind}.info{suffix}" for suffix in ("", ".copy")]


def _present(repository: Repository, kind: str, system: str) -> List[str]:
    names = repository.names(f"{kind}/{system}")
    return [path for path in _paths(kind, system) if Path(path).name in names]


def keep(repository: Repository, system: str, at_once: bool = False) -> None:
    """Repair the stanza and renew the spares, if that is due. A failure is only logged."""
    checked = WORK / f"checked-{system}"
    try:
        if at_once or not checked.exists() or time.time() - checked.stat().st_mtime > CHECK_SECONDS:
            if not repository.has(system):  # a standby waits for the leader to make it
                return
            WORK.mkdir(exist_ok=True)
            checked.touch()
            repair(repository, system)
            _renew(repository, system)
    except (OSError, Unreachable) as error:
        say(f"the spares of pgBackRest's info files were not renewed: {error}")


def _renew(repository: Repository, system: str) -> None:
    """Replace the spares only by files that pgBackRest accepts. Add a copy that is missing."""
    paths = [path for kind in KINDS for path in _present(repository, kind, system)]
    with TemporaryDirectory(dir=WORK) as place:
        for path in paths:
            Path(place, path).parent.mkdir(parents=True, exist_ok=True)
            Path(place, path).write_bytes(repository.run(system, "repo-get", "--raw", path))
        if not repository.in_folder(Path(place)).is_sound(system):
            return
        with repository.alone():
            for path in paths:
                (SPARES / path).parent.mkdir(parents=True, exist_ok=True)
                replace_file(SPARES / path, Path(place, path).read_bytes())
    if len(paths) < 2 * len(KINDS):
        repository.write(system, "stanza-create", "--no-online")


def repair(repository: Repository, system: str) -> None:
    """Put back each info file that is lost together with its copy.

    Raises Broken if no spare fits, and Unreachable.
    """
    for _ in KINDS:  # pgBackRest reports one file at a time
        try:
            repository.backups(system)
            return
        except Broken as broken:
            with repository.alone():
                try:
                    fits = _fits(repository, broken.kind, system)
                    if fits:
                        _put_back(repository, broken.kind, system)
                except Failed as error:  # pgBackRest 2.60 has no repo-put
                    say(f"the spare in {SPARES} cannot be put back: {error}")
                    fits = False
                if not fits:
                    raise
    repository.backups(system)


def _fits(repository: Repository, kind: str, system: str) -> bool:
    """Return whether the spare has the key to the stanza, which may have been made anew since."""
    spares = repository.in_folder(SPARES)
    if not SPARES.exists() or not spares.is_sound(system):
        return False
    keys = (KEY.search(spares.opened(path)) for path in _present(spares, kind, system))
    key = next((found[1].decode() for found in keys if found), "")
    folder = f"{kind}/{system}"
    if kind == "archive":
        samples = repository.names(folder, "--recurse", r"--filter=\.gz$", seconds=WALK_SECONDS)
        beginning = GZIP
    else:
        labels = repository.names(folder, BACKUP_LABEL)
        samples, beginning = [f"{label}/backup.manifest.copy" for label in labels], MANIFEST
    contents = (repository.opened(f"{folder}/{name}", key) for name in sorted(samples)[-SAMPLES:])
    return not samples or any(content.startswith(beginning) for content in contents)


def _put_back(repository: Repository, kind: str, system: str) -> None:
    for path in _present(repository, kind, system):  # in doubt, nothing is overwritten for good
        damaged = repository.run(system, "repo-get", "--raw", path)
        repository.put(f"{path}.damaged-{time.time():.0f}", damaged)
    for path in _present(repository.in_folder(SPARES), kind, system):
        repository.put(path, (SPARES / path).read_bytes())
    say(f"{kind}.info of stanza {system} was missing or damaged, and was put back from a spare")
    if kind == "backup":
        _list_later_backups(repository, system)


def _list_later_backups(repository: Repository, system: str) -> None:
    """Have pgBackRest add the backups that are newer than the spare, from their manifests.

    `annotate` does that on its way. Unlike `expire`, it deletes nothing.
    """
    for label in sorted(repository.names(f"backup/{system}", BACKUP_LABEL), reverse=True)[:SAMPLES]:
        try:
            repository.write(system, "annotate", f"--set={label}", "--annotation=repaired=yes")
            return
        except Failed as error:  # of an interrupted backup. The next backup adds them, too
            say(f"the list of backups was not completed from {label}: {error}")
