"""PostgreSQL's archive_command, and the restore_command of a standby.

Usage: python3 -m backrest.archiver push FILE
       python3 -m backrest.archiver get VARIABLE NAME FILE     exit code 1: it has no such file

The leader uploads. A standby keeps each file until the archive has it, and uploads what the
leader has left out. So a failover leaves no gap, and each file is usually sent once.
"""

import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Collection

import wal
import wal_rules

from backrest import archives, info_files, rules
from backrest.repository import DATA, OWN, PROGRAM, SANDBOX, WORK, Broken, Failed, Repository

LEADER_SECONDS = 60.0  # so long a standby leaves a file to the leader
POLL_SECONDS = 2.0
STATUS = DATA / "pg_wal/archive_status"
SERVER = DATA / "postmaster.pid"


def follows() -> bool:
    """Return whether another member leads. A restored one begins as a standby, but is alone."""
    return (DATA / "standby.signal").exists() and not (DATA.parent / "restored").exists()


def push(repository: Repository, file: Path) -> None:
    """Return once the file needs no more archiving. Raises Unreachable, Refused and OSError."""
    system = wal.system_of(DATA)
    if follows() and not repository.has(system):  # no leader has changed over yet
        if wal.ARCHIVE:
            former = wal.archive_command(os.environ["FRAMEWORK_NAME"])
            os.execv("/bin/sh", ("sh", "-c", former.replace("%p", str(file))))
        return
    if skip_unfit(file.name):
        return
    while follows():
        if skip(repository.near(system, file.name), file.name):  # one by one it would fall behind
            return
        if not wait_for_leader(file.name):
            break
    if skip_unfit(file.name):  # a timeline may have ended meanwhile
        return
    may_lack_stanza = wal.LAST_ERROR.exists() or not (WORK / "archive" / system).exists()
    if may_lack_stanza and not follows():
        repository.create(system)
    if wal.LAST_ERROR.exists():
        _repair(repository, system)
    if file.suffix == ".history" and is_archived(repository, system, file):
        return  # pgBackRest would overwrite it
    try:
        repository.push(system, file, with_others=True)
    except Failed:  # pgBackRest also refuses a copy that differs only in its unused end
        if not is_archived(repository, system, file):
            raise


def _repair(repository: Repository, system: str) -> None:
    """Repair the stanza. Raises Broken only for archive.info: WAL needs no backup.info."""
    try:
        info_files.repair(repository, system)
    except Broken as broken:
        if broken.kind == "archive":
            raise
        print(f"WAL archive: {broken}", file=sys.stderr)


def is_archived(repository: Repository, system: str, file: Path) -> bool:
    """Return whether the archive has that WAL, or any part of a `.partial`. Raises Refused."""
    if not (archived := repository.read(system, file.name)):
        return False
    return not wal_rules.adds_to(file.name, archived, file.read_bytes()) or ".partial" in file.name


def wait_for_leader(name: str) -> bool:
    """Give the leader some time for a file. Return False if this member must not wait longer."""
    overdue = (STATUS / f"{name}.ready").stat().st_mtime + LEADER_SECONDS
    for _ in range(10):
        # Patroni also archives without a server, before a rewind removes the files.
        stops = not SERVER.exists() or "stopping" in SERVER.read_text().split()
        if stops or time.time() > overdue or not follows():
            return False
        time.sleep(POLL_SECONDS / 10)
    return True


def skip_unfit(name: str) -> bool:
    """Return whether that file must not be archived. Mark all others of its kind as done, because
    pgBackRest takes each file that waits."""
    histories = DATA.glob("pg_wal/*.history")
    unfit = {file.name for file in histories if file.read_bytes() == wal.RESERVED}
    unfit.update(rules.cut_segments(wal.own_history(DATA)[1]))
    return skip(unfit, name)


def skip(names: Collection[str], name: str) -> bool:
    """Return whether PostgreSQL's current file is one of these, and mark the others as done."""
    for other in {*names} - {name}:
        with suppress(FileNotFoundError):
            (STATUS / f"{other}.ready").rename(STATUS / f"{other}.done")
    return name in names


def get(variable: str, name: str, file: str) -> int:
    """Fetch a file for a standby, and return the exit code."""
    repository = Repository.named(variable)
    assert repository is not None
    service, system = os.environ["FRAMEWORK_NAME"], wal.system_of(DATA)
    if variable == "SOURCE_TOOL":  # only a service with a second site has that package
        decided = import_module("standby.archive").fetch(repository, system, name, Path(file))
        if decided is not None:
            return int(decided)
    if name.endswith(".history"):
        with tempfile.TemporaryDirectory(prefix="wal-", dir=SANDBOX) as place:
            wal.fetch_history(archives.Both(service, system, Path(place), repository), name, file)
        return 0
    command = (*PROGRAM, "archive-get", name, os.path.abspath(file))
    code = subprocess.call(command, env={**os.environ, **repository.environment(system)})
    if code and archives.has_former(service, system):
        former = wal.restore_command(service, system).replace("%f", name).replace("%p", '"$0"')
        code = subprocess.call(("sh", "-c", former, file))
    return 1 if code else 0  # a code above 125 would end PostgreSQL


def main(action: str, *words: str) -> int:
    try:
        if action == "get":
            return get(*words)
        assert OWN is not None
        push(OWN, Path(*words))
    except (OSError, wal_rules.Refused, wal.Unreachable) as error:
        print(f"WAL archive: {error}", file=sys.stderr)
        if action == "push":
            wal.LAST_ERROR.write_text(str(error))
        return 2
    wal.LAST_ERROR.unlink(missing_ok=True)
    info_files.keep(OWN, wal.system_of(DATA))
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
