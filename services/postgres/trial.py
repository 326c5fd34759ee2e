"""The second half of a test restore: starts the restored database, and reads all of it.

Usage: python3 trial.py

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import subprocess
import sys

import alone
import programs
from backups import ON_TRIAL, as_owner, finish_restore
from database import DATABASE, psql_command
from instance import say
from serving import NO_TIMEOUTS

SESSION = (
    "-c statement_timeout=0 -c lock_timeout=0 -c default_transaction_read_only=off -c jit=off"
    " -c search_path=pg_catalog -c session_replication_role=replica -c client_min_messages=error"
)
"""Overrides the settings of databases and roles. `replica` keeps event triggers from firing."""

DATABASES = "SELECT json_agg(datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2"
"""The limit -2 marks a half dropped database."""

READ = r"""
WITH RECURSIVE part (whole, part) AS (
  SELECT oid, unnest(ARRAY[typelem, typbasetype]) FROM pg_type
  UNION SELECT type.oid, atttypid FROM pg_type type JOIN pg_attribute ON attrelid = typrelid
  UNION SELECT rngtypid, rngsubtype FROM pg_range
  UNION SELECT objid, refobjid FROM pg_depend
    WHERE classid = 'pg_type'::regclass AND refclassid = classid
), only_text (type) AS (
  SELECT oid FROM pg_type WHERE typsend::oid = 0 OR oid = 'anyarray'::regtype
  UNION SELECT whole FROM part JOIN only_text ON part = type
)
SELECT format($$COPY (SELECT %s FROM ONLY %s) TO '/dev/null' (FORMAT binary)$$,
    (SELECT string_agg(format(CASE WHEN atttypid IN (TABLE only_text) THEN 'concat(%I)'
        ELSE '%I' END, attname), ', ') FROM pg_attribute
      WHERE attrelid = class.oid AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v'),
    oid::regclass)
  FROM pg_class class WHERE relkind IN ('r', 'm') AND relispopulated AND relpersistence = 'p' \gexec
SELECT 'CREATE EXTENSION IF NOT EXISTS amcheck SCHEMA pg_catalog'
  FROM pg_available_extensions WHERE name = 'amcheck' \gexec
SELECT format('SELECT %s.bt_index_check(%s::regclass)', extnamespace::regnamespace, class.oid)
  FROM pg_extension, pg_index JOIN pg_class class ON class.oid = indexrelid
  WHERE extname = 'amcheck' AND relkind = 'i' AND relpersistence = 'p' AND indisvalid
    AND indisready AND relam = (SELECT oid FROM pg_am WHERE amname = 'btree') \gexec
"""
"""Copies each row, for which PostgreSQL needs long values and the libraries of extensions, too.
Text takes much more memory, so it is only for types that have, or contain one with, no binary form.
Then checks each B-tree index. Each has its own transaction, so that few locks are needed."""


def ask(database: str, sql: str, output: int) -> str:
    """Run statements in a database, and return their output. End the program if one fails."""
    # By this path the name of the socket is short enough.
    connection = f"host=/proc/self/cwd/{DATABASE} port={alone.PORT} user=patroni"
    done = subprocess.run(
        psql_command(connection),
        input=NO_TIMEOUTS + sql,
        stdout=output,
        stderr=subprocess.PIPE,
        errors="surrogateescape",
        env={**os.environ, "PGDATABASE": database, "PGOPTIONS": SESSION},
    )
    if done.returncode:
        cause = done.stderr.strip().partition("\n")[0]
        sys.exit(f"FATAL: database {database} of the backup cannot be read: {cause}")
    return done.stdout or ""


def main() -> None:
    if not ON_TRIAL:
        sys.exit("this is only for a test restore: type `holdfast backup verify`")
    as_owner()
    if (DATABASE / "backup_label").exists():  # pgBackRest's files were only fetched
        finish_restore("", {})
    programs.use_for(DATABASE)
    with alone.running({"archive_mode": "off"}, lambda _: None) as is_ready:
        if not is_ready:
            sys.exit("PostgreSQL does not start with the backup, and tells why")
        databases = json.loads(ask("postgres", DATABASES, subprocess.PIPE))
        for database in databases:
            ask(database, READ, subprocess.DEVNULL)
    say(f"all tables of {len(databases)} databases were read")


if __name__ == "__main__":
    # libpq looks for files in the home folder, and that of the agent's user may be closed.
    os.environ["HOME"] = os.getcwd()
    main()
