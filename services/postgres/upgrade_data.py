"""The data of a major upgrade on one volume: runs pg_upgrade, and swaps the two databases.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, Callable, List, Mapping, Optional, Sequence, Tuple

import patroni_settings
import programs
import wal
from database import DATABASE, here, sandbox
from instance import in_own_group, say
from member import COPYING, KEPT, SECONDS, drop_interrupted_copy, psql
from upgrade_record import UNDOING, UNDONE, UPGRADED, Upgrade
from wal_rules import Refused

WORK = Path("data/upgrade")
SPARE_BYTES = 128 << 20  # for the catalogs and the WAL of the new database
STOP_SECONDS = 60.0

FACTS = """
SELECT json_build_object(
  'settings', (SELECT json_object_agg(name, setting) FROM pg_settings WHERE name IN (
    'shared_preload_libraries', 'dynamic_library_path', 'max_connections', 'max_wal_senders',
    'max_worker_processes', 'max_locks_per_transaction', 'max_prepared_transactions', 'wal_level',
    'wal_log_hints', 'track_commit_timestamp')),
  'user', pg_get_userbyid(10),
  'checksums', current_setting('data_checksums')::bool,
  'encoding', pg_encoding_to_char(encoding), 'collate', datcollate, 'ctype', datctype,
  'bytes', (SELECT sum(pg_database_size(oid)) FROM pg_database),
  'owners', (SELECT json_object_agg(split_part(setting, '=', 1), concat_ws(' IN ',
      'ROLE ' || coalesce(quote_ident(rolname), CASE WHEN setdatabase = 0 THEN 'ALL' END),
      'DATABASE ' || quote_ident(d.datname)))
    FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
      LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting
    WHERE setting ~ '^\\w+='),
  'subscription', (SELECT min(subname) FROM pg_subscription),
  'logical replication slot', (SELECT min(slot_name) FROM pg_replication_slots
    WHERE slot_type = 'logical'),
  'tablespace', (SELECT min(spcname) FROM pg_tablespace WHERE spcname !~ '^pg_')
) FROM pg_database WHERE datname = 'template0'
"""
"""`settings` are those that extensions need, or that PostgreSQL notes in its control file.
`user` is the role of initdb, the only one that pg_upgrade accepts. An import has its own.
`owners` has a role or database for each parameter that one sets, except those of extensions."""
NOT_CARRIED = ("subscription", "logical replication slot", "tablespace")
NAMED_LOG = re.compile(r'the last few lines of "(.+?)"')
PASSWORD = re.compile(r" PASSWORD '[^']*'")


class Conversion:
    """Makes a database of the new version in the folder `work`. Methods raise Refused.

    `tick` is called while programs run. They are killed if it raises.
    """

    def __init__(self, work: Path, tick: Callable[[], None] = lambda: None) -> None:
        self._work, self._tick, self.data = work, tick, work / "postgres"
        self._new, self._old = programs.folders()
        self._user = ""  # `check` finds it

    def check(self) -> None:
        """Make an empty database, and check the upgrade while the old one runs."""
        try:
            facts = json.loads(psql(here(), FACTS, 4 * SECONDS))
        except subprocess.SubprocessError:
            raise Refused("PostgreSQL does not answer") from None
        for kind in NOT_CARRIED:
            if facts[kind]:
                raise Refused(
                    f"the {kind} {facts[kind]} would not survive the upgrade. Drop it, and make it"
                    " anew afterwards"
                )
        self.remove()
        needed, free = int(facts["bytes"] * 1.1) + SPARE_BYTES, shutil.disk_usage(DATABASE).free
        if free < needed:
            raise Refused(
                f"the old data is kept, so the volume needs {needed >> 20} MB more, and has"
                f" {free >> 20} MB. Raise NODE_DISK, or make room on the agent's disk"
            )
        self._work.mkdir(mode=0o700)
        self._read("port", "the new version refuses a setting; remove it")
        # pg_upgrade finds these only after the leader has stopped.
        for name, owner in (facts["owners"] or {}).items():
            self._read(name, f"the new version refuses a setting; run `ALTER {owner} RESET {name}`")
        self._user = facts["user"]
        self._make_empty(facts)
        self._pg_upgrade("--check")

    def _read(self, parameter: str, failure: str) -> None:
        """Have the new version read the files of settings, and look a parameter up."""
        command = (f"{self._new}/postgres", "-C", parameter, "-D", str(DATABASE.absolute()))
        self._run(failure, command)

    def _make_empty(self, facts: Mapping[str, Any]) -> None:
        options = [
            *(f"--username={self._user}", "--auth-local=trust", "--auth-host=reject", "--no-sync"),
            *(f"--encoding={facts['encoding']}", f"--locale={facts['collate']}"),
            f"--lc-ctype={facts['ctype']}",
        ]
        if facts["checksums"]:
            options.append("--data-checksums")
        elif programs.major_of(self._new) >= 18:
            options.append("--no-data-checksums")
        self._run("initdb fails", (f"{self._new}/initdb", *options, self.data.name))
        with (self.data / "postgresql.conf").open("a") as file:
            for name, value in facts["settings"].items():
                quoted = value.replace("\\", "\\\\").replace("'", "''")
                file.write(f"{name} = '{quoted}'\n")

    def convert(self) -> None:
        """Copy the old database, which was shut down, into the new one, with its settings."""
        self._pg_upgrade("--old-options=-c synchronous_standby_names=")
        # After the swap that script would delete the new database.
        (self._work / "delete_old_cluster.sh").unlink(missing_ok=True)
        for name in patroni_settings.OWN_FILES:
            wal.replace_file(self.data / name, (DATABASE / name).read_bytes())
        patroni_settings.save(self.data, patroni_settings.saved(DATABASE))
        for folder in (self._work, self._work.parent):
            wal.sync(folder)

    def remove(self) -> None:
        stop_server(self.data)
        if self._work.exists():
            self._wait(subprocess.Popen(("rm", "-rf", str(self._work)), preexec_fn=in_own_group))

    def _pg_upgrade(self, *options: str) -> None:
        command = (
            *(f"{self._new}/pg_upgrade", f"--username={self._user}", *options),
            *(f"--old-bindir={self._old}", f"--old-datadir={DATABASE.absolute()}"),
            *(f"--new-bindir={self._new}", f"--new-datadir={self.data.absolute()}"),
            *(f"--old-port={os.environ['POSTGRES_PORT']}", f"--socketdir={sandbox()}/{self._work}"),
        )
        self._run("pg_upgrade fails", command)

    def _run(self, failure: str, command: Sequence[str]) -> None:
        output = self._work / "output"
        with output.open("wb") as file:
            process = subprocess.Popen(
                command,
                cwd=self._work,
                env={**os.environ, "LC_ALL": "C"},
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                preexec_fn=in_own_group,
            )
        if self._wait(process):
            told = output.read_text(errors="replace")
            print(told, *self._details(), sep="\n", file=sys.stderr)
            logs = (self._work / each for each in NAMED_LOG.findall(told))
            error = error_in("".join(_text(each) for each in logs if each.exists()))
            raise Refused(f"{failure}: {error or cause_in(told)}")

    def _wait(self, process: "subprocess.Popen[bytes]") -> int:
        try:
            while True:
                self._tick()
                with suppress(subprocess.TimeoutExpired):
                    return process.wait(1)
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def _details(self) -> List[str]:
        """Return the lists of objects and the ends of the logs that pg_upgrade has left."""
        folders = (self._work, *self.data.glob("pg_upgrade_output.d/*"))
        files = (f for each in folders for kind in ("*.txt", "log/*.log") for f in each.glob(kind))
        return [f"{f.name}:\n{_text(f)[-2000:]}" for f in sorted(files)]


def _text(log: Path) -> str:
    """Return a log of pg_upgrade, without the hashes of passwords."""
    return PASSWORD.sub(" PASSWORD '...'", log.read_text(errors="replace"))


def error_in(log: str) -> str:
    """Return the last error in a log of pg_upgrade, with its database and object; "" if none."""

    def last(pattern: str) -> List[str]:
        return re.findall(pattern, log, re.MULTILINE)[-1:]

    errors = last(r"\b(?:ERROR|FATAL): +(.+)")
    place = last(r'^pg_restore: connecting to new (database ".+")$')
    place += last(r"^pg_restore: from TOC entry \d+; \d+ \d+ (.+) \S*$")
    return ": ".join((*place, *errors))[:200] if errors else ""


def cause_in(output: str) -> str:
    """Return the step of pg_upgrade that has failed, or else the first error of a program."""
    lines = [" ".join(line.split()) for line in output.splitlines() if line.strip()]
    for number, line in enumerate(lines):
        if "failed check: " in line:
            return f"{line.partition('failed check: ')[2]}. The output of this task lists them"
        if line.endswith(("fatal", "*failure*")):
            step = line.rpartition(" ")[0] or lines[number - 1]
            return " ".join((f"{step}.", *lines[number + 1 :]))[:200]
    errors = [line.partition("LOG: ")[2] for line in lines if "LOG: " in line]
    cause = " ".join(errors[:1] or lines[-3:]).partition(" in file ")[0]
    return cause.rpartition("FATAL: ")[2][:200]


def stop_server(database: Path) -> None:
    """End a PostgreSQL that still runs in that folder, as by a crash. Raises Refused."""

    def runs() -> bool:
        try:
            return os.path.samefile(f"/proc/{server}/cwd", database)
        except OSError:  # it has ended, or the number is now that of another process
            return False

    try:
        server = abs(int((database / "postmaster.pid").read_text().partition("\n")[0]))
    except (FileNotFoundError, ValueError):
        return
    deadline = time.monotonic() + STOP_SECONDS
    while runs():
        if time.monotonic() > deadline:
            raise Refused(f"the PostgreSQL in {database} does not end")
        with suppress(ProcessLookupError):
            os.kill(server, signal.SIGQUIT)
        time.sleep(0.2)


def system_in(database: Path) -> Optional[str]:
    try:
        return wal.system_of(database)
    except FileNotFoundError:
        return None


def kept(major: int, system: str) -> Path:
    """Return the folder of a database that is not in use."""
    return KEPT.with_name(KEPT.name.replace("*", f"{major}-{system}"))


def moves(upgrade: Upgrade) -> List[Tuple[Path, Path]]:
    """Return the renames that put the database that counts in place. Without one, it is copied."""
    old, new = (upgrade.old, upgrade.old_system), (upgrade.new, upgrade.new_system)
    if upgrade.state not in (UPGRADED, UNDOING, UNDONE):
        return []
    wanted, other = (new, old) if upgrade.state == UPGRADED else (old, new)
    present = system_in(DATABASE)
    found = [(DATABASE, kept(*other))] if present == other[1] else []
    if present in (None, other[1]):
        places = (kept(*wanted), WORK / "postgres")
        found += [(each, DATABASE) for each in places if system_in(each) == wanted[1]][:1]
    return found


def settle(upgrade: Upgrade) -> None:
    """Make these renames. No server may run."""
    drop_interrupted_copy()
    for source, target in moves(upgrade):
        COPYING.unlink(missing_ok=True)
        source.rename(target)
        wal.sync(target.parent)
        say(f"{source} is now {target}")
