"""Makes or repairs a standby from a backup. Only the files that differ are fetched.

Usage: python3 -m backrest.replica

Patroni runs it for an empty volume and for `reinit`. If it fails, Patroni copies the leader.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import wal
import wal_rules
from database import DATABASE, ask_patroni, connection_string
from instance import say
from member import COPYING, DAMAGED, LEADER_SECONDS, psql

from backrest import rules
from backrest.repository import OWN, Repository

OF_LEADER = r"""SELECT json_build_object(
  'system', (SELECT system_identifier::text FROM pg_control_system()),
  'current', pg_walfile_name(pg_current_wal_lsn()),
  'kept', (SELECT name FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
    ORDER BY right(name, 16) LIMIT 1),
  'files', (SELECT json_object_agg(path, encode(pg_read_binary_file(path), 'hex')) FROM (
    SELECT 'pg_wal/' || name FROM pg_ls_waldir() WHERE name ~ '\.history$'
    UNION VALUES ('postgresql.auto.conf'), ('patroni.dynamic.json')) AS found (path)))"""
"""`files` are not in the WAL. The histories lead the standby past restores since the backup."""


def restore(repository: Repository) -> None:
    hosts = [each["host"] for each in ask_patroni("cluster")["members"] if each["role"] == "leader"]
    if not hosts:
        sys.exit("no primary tells which backup fits, so another member is copied")
    told = json.loads(psql(connection_string(hosts[0]), OF_LEADER, LEADER_SECONDS))
    system, timeline = told["system"], wal_rules.segment_named(told["current"]).timeline
    files = {path: bytes.fromhex(content) for path, content in told["files"].items()}
    backup = rules.for_standby(
        repository.backups(system),
        wal_rules.beginnings(timeline, files.get(f"pg_wal/{timeline:08X}.history", b"").decode()),
        wal_rules.whole_segments(repository.files(system)),
        wal_rules.segment_named(told["kept"]).number,
    )
    if backup is None:
        sys.exit("no backup leads to the leader's data, so the leader is copied")
    say(f"this standby is made from the backup {backup['label']}")
    COPYING.touch()
    for name in ("global/pg_control", "standby.signal"):  # the next start sees an interruption
        (DATABASE / name).unlink(missing_ok=True)
    repository.restore(system, backup["label"], DATABASE)
    # The standby asks the leader for each history file that it lacks, and the leader has none of
    # the timelines that a restore has abandoned.
    reserved = {f"pg_wal/{each:08X}.history": wal.RESERVED for each in range(2, timeline)}
    for path, content in {**reserved, **files}.items():
        wal.replace_file(DATABASE / path, content)
    DAMAGED.unlink(missing_ok=True)


if __name__ == "__main__":
    os.environ["HOME"] = str(Path.cwd())  # libpq looks for files there
    assert OWN is not None
    try:
        restore(OWN)
    except (OSError, wal.Unreachable, subprocess.SubprocessError) as error:
        sys.exit(f"no backup could be restored, so the leader is copied: {error}")
