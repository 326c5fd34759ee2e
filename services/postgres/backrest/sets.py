"""Makes, fetches and expires pgBackRest's backups, for backups.py."""

import json
import os
import sys
import time
from typing import Any, Dict, Mapping, Sequence

import instance
import patroni_settings
import programs
import wal
import wal_rules
from database import DATABASE, here
from member import DAMAGED, psql
from wal_rules import Refused

from backrest import archives, info_files, rules, version
from backrest.repository import Broken, Repository
from backrest.rules import LABEL

BLOCKS = "PGBACKREST_BLOCKS"
"""The note of a backup that old versions cannot restore."""
NO_TIMEOUTS = """SELECT string_agg(format('-c %s=0', name), ' ') FROM pg_settings
  WHERE name IN ('statement_timeout', 'transaction_timeout', 'idle_session_timeout')"""


def make(repository: Repository, archive: wal.Archive, wait_seconds: float) -> Dict[str, str]:
    """Back up the leader, print the receipt, and return the notes.

    pgBackRest finds changed files by their times, which differ between members. It compares
    checksums instead on a new timeline, and so after each change of leader and each restore.
    """
    version.require(programs.of_data(DATABASE))
    if (DATABASE / "standby.signal").exists():
        repository.backups(archive.system)  # it is asked if the leader fails, maybe for this cause
        raise Refused("only the leader can back up with pgBackRest. See its `holdfast logs`")
    if any((DATABASE / "pg_tblspc").iterdir()):
        raise Refused("a database with tablespaces cannot be restored. Move their tables back")
    system, has_blocks = archive.system, version.installed() >= version.WITH_BLOCKS
    repository.create(system)
    info_files.repair(repository, system)
    _add_histories(repository, archive)
    days = int(os.environ["BACKUP_FULL_DAYS"])
    release = version.as_text(version.installed())
    site = patroni_settings.saved(DATABASE).get("holdfast_site") or {}
    data_class = os.environ.get("DATA_CLASS") or site.get("data_class", "")
    repository.write(
        system,
        "backup",
        f"--type={rules.next_type(repository.backups(system), time.time(), days, release)}",
        f"--annotation={rules.ANNOTATION}={instance.NAME}",
        f"--annotation={rules.CLASS_ANNOTATION}={json.dumps(data_class)}",
        f"--archive-timeout={wait_seconds:g}",
        *(["--repo1-block"] if has_blocks else []),
        *_log_in(),
    )
    made = repository.backups(system)[-1]
    info_files.keep(repository, system, at_once=True)
    _require_sound(repository, system, made)
    print(json.dumps({"stanza": system, **made}))
    return {
        LABEL: made["label"],
        **({BLOCKS: "true"} if has_blocks else {}),
        "TIMELINE": str(rules.own_wal(made)[0].timeline),
        "FIRST_WAL": made["archive"]["start"],
        "FIRST_POSITION": made["lsn"]["start"],
        "TOOL_BYTES": str(made["info"]["size"]),
        "TOOL_STORED_BYTES": str(made["info"]["repository"]["delta"]),
    }


def _log_in() -> Sequence[str]:
    """Let pgBackRest connect as members do. Set libpq's variables, and return the options."""
    folder, options = psql(here(), f"SHOW data_directory; {NO_TIMEOUTS}").splitlines()
    parts = dict(part.split("=") for part in here().split())
    os.environ.update({f"PG{name.upper()}": parts[name] for name in parts}, PGOPTIONS=options)
    return f"--pg1-path={folder}", f"--pg1-port={parts['port']}"


def _add_histories(repository: Repository, archive: wal.Archive) -> None:
    """Archive the history files from before the change to pgBackRest, or from before a copy."""
    present = repository.files(archive.system, "--filter=history$")
    for timeline in range(2, wal.own_history(DATABASE)[0] + 1):
        own = DATABASE / f"pg_wal/{timeline:08X}.history"
        if own.name in present:
            continue
        if own.exists() and own.read_bytes() != wal.RESERVED:
            repository.push(archive.system, own, with_others=False)
        elif archive.history(timeline):
            repository.push(archive.system, archive.place / own.name, with_others=False)


def _require_sound(repository: Repository, system: str, made: rules.Backup) -> None:
    """End the program if the backup has damaged pages, of which pgBackRest only warns."""
    if not made["error"]:
        DAMAGED.unlink(missing_ok=True)
        return
    told = repository.run(system, "info", f"--set={made['label']}").decode()
    files = told.partition("error list: ")[2].partition("\n")[0]
    found = f"{files.partition(',')[0] or 'a file'} has a wrong checksum"
    DAMAGED.write_text(found)
    sys.exit(
        f"DAMAGED data: {found}. If others are sound, type `holdfast pod replace {instance.NAME}`"
    )


def _source() -> Repository:
    repository = archives.of_backup()
    if repository is None:
        raise Refused("pgBackRest has this backup, and reads only a folder, S3, Azure or GCS")
    return repository


def require(notes: Mapping[str, str], major: int) -> rules.Backup:
    """Return the backup that a receipt names. Raises Refused if it cannot be restored."""
    version.require(major, BLOCKS in notes)
    repository, system, label = _source(), notes["SYSTEM_ID"], notes[LABEL]
    backups = {each["label"]: each for each in repository.backups(system)}
    other = "Choose another one from `holdfast backup list`"
    if label not in backups:
        raise Refused(f"pgBackRest no longer has the backup {label} of stanza {system}. {other}")
    for part in (label, *(backups[label]["reference"] or ())):  # backup.info outlives their files
        if not repository.names(f"backup/{system}/{part}", "--filter=^backup.manifest"):
            raise Refused(f"the repository lacks the files of {part}, which are needed. {other}")
    needed = {each.name for each in rules.own_wal(backups[label])}
    if missing := needed - set(repository.files(system)):
        raise Refused(f"the WAL archive lacks {min(missing)}, which the backup needs. {other}")
    return backups[label]


def fetch(notes: Mapping[str, str], major: int, with_wal: bool) -> None:
    """Fetch the files of a backup. `with_wal` is for a recovery without a network."""
    backup, repository, system = require(notes, major), _source(), notes["SYSTEM_ID"]
    repository.restore(system, notes[LABEL], DATABASE)
    if with_wal:
        history = f"{int(notes['TIMELINE']):08X}.history"
        for name in (history, *(each.name for each in rules.own_wal(backup))):
            if content := repository.read(system, name):
                (DATABASE / "pg_wal" / name).write_bytes(content)


def expire(repository: Repository, kept: Sequence[Mapping[str, Any]]) -> None:
    """Delete the backups that have no receipt any more. `kept` is $BACKUPS_KEPT."""
    wal_rules.unneeded((), kept, "")  # refuses if a receipt cannot be read
    named = {each["notes"].get(LABEL) for each in kept}
    for system in repository.systems():
        try:
            info_files.repair(repository, system)
            backups = repository.backups(system)
        except Broken as broken:  # the stanza of a former database must not hold up the others
            instance.say(f"no backup of stanza {system} is removed: {broken}")
            continue
        for label in rules.expired(backups, named):
            repository.write(system, "expire", f"--set={label}")
            instance.say(f"removed the backup {label} of stanza {system}")
