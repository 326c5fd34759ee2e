"""Asks a source what a copy of it needs, and an empty database on this agent what the agent has.

It needs Python 3.8 or later and nothing else.
"""

import json
import platform
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Iterator, List, Optional, Tuple

import libraries
from database import program
from instance import end_with_parent
from serving import NO_TIMEOUTS
from wal_rules import Refused

from standby import source
from standby.source_rules import Need

SECONDS = 120.0
EMPTY = Path("data/source-check")
SESSION = f"SET search_path = pg_catalog; {NO_TIMEOUTS}"

LOGIN = """SELECT json_build_array(current_setting('server_version_num')::int / 10000,
  current_setting('is_superuser')::bool)"""
SERVER = """
SELECT json_build_object(
  'layout', json_build_object('processor', substring(version(), ' on ([^-, ]+)'),
    'block_size', current_setting('block_size'), 'segment_size', current_setting('segment_size'),
    'wal_block_size', current_setting('wal_block_size'),
    'wal_segment_size', current_setting('wal_segment_size')),
  'wal_level', current_setting('wal_level'),
  'max_connections', current_setting('max_connections')::int,
  'free', json_build_object(
    'max_wal_senders',
      current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication),
    'max_replication_slots', current_setting('max_replication_slots')::int
      - (SELECT count(*) FROM pg_replication_slots WHERE slot_name <> :'name')),
  'bytes', (SELECT sum(pg_database_size(oid)) FROM pg_database),
  'roles', (SELECT json_object_agg(rolname, ARRAY[
      CASE WHEN rolsuper AND (rolcanlogin OR rolname = 'postgres') THEN 'SUPERUSER' END,
      CASE WHEN (rolsuper OR rolreplication) AND rolcanlogin THEN 'REPLICATION' END])
    FROM pg_roles),
  'tablespaces', ARRAY(SELECT spcname FROM pg_tablespace WHERE spcname !~ '^pg_'),
  'databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2),
  'closed', ARRAY(SELECT datname FROM pg_database
    WHERE NOT datallowconn AND datname <> 'template0'),
  'locales', ARRAY(SELECT json_build_array(name, min(datname::text))
    FROM pg_database, unnest(ARRAY[datcollate::text, datctype::text]) AS name GROUP BY name),
  'parameters', ARRAY(SELECT ARRAY[name, '', setting] FROM pg_settings
    WHERE name ~ '_preload_libraries$|^lc_(monetary|numeric|time)$'))
"""
PLAIN_SERVER = """
SET lc_messages = 'C';
SELECT json_build_object(
  'md5', ARRAY(SELECT rolname FROM pg_authid WHERE rolcanlogin AND rolpassword LIKE 'md5%'),
  -- Only the files have what this session overrides, and the parameters of applications.
  'parameters', ARRAY(SELECT json_build_array(lower(coalesce(s.name, f.name)),
      coalesce(category, ''),
      CASE WHEN context = 'postmaster' OR source = 'command line' THEN current_setting(s.name)
        ELSE coalesce(f.setting, current_setting(s.name)) END)
    FROM pg_settings s FULL JOIN (SELECT * FROM pg_file_settings WHERE applied) f
      ON lower(f.name) = lower(s.name)
    WHERE applied OR source IN ('command line', 'configuration file')))
"""
"""It needs a superuser. A source of Holdfast has its parameters in Patroni's settings."""
RECOVERY = """SELECT json_build_object('in_recovery', pg_is_in_recovery(),
  'hot_standby', current_setting('hot_standby')::bool,
  'fed_by', ARRAY(SELECT name FROM pg_settings
    WHERE name ~ '^(primary_conninfo|restore_command|recovery_target(_(lsn|name|time|xid))?)$'
      AND setting <> ''),
  'at_end', EXISTS (SELECT FROM pg_stat_activity
    WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'))"""
"""`at_end` means that recovery has replayed all WAL that it can find, and waits for more."""
DATABASE = """
SELECT json_build_object(
  'extensions', ARRAY(SELECT ARRAY[extname::text, extversion] FROM pg_extension),
  'libraries', ARRAY(SELECT DISTINCT probin FROM pg_proc WHERE oid >= 16384 AND probin <> ''),
  'unlogged', ARRAY(SELECT oid::regclass::text FROM pg_class
    WHERE CASE WHEN relpersistence <> 'u' OR pg_is_in_recovery() THEN false
      WHEN relkind = 'S' AND current_setting('is_superuser')::bool
        THEN pg_sequence_last_value(oid) IS NOT NULL
      ELSE relkind = 'r' AND pg_relation_size(oid) > 0 END ORDER BY relkind DESC),
  'is_utf8', getdatabaseencoding() = 'UTF8',
  -- As JSON, because each major version has other columns.
  'collations', ARRAY(
    SELECT json_build_array('"default"', coalesce(j ->> 'datlocprovider', 'c'),
        coalesce(j ->> 'datlocale', j ->> 'daticulocale', datcollate::text), datctype, {version})
      FROM pg_database d, to_json(d) j WHERE datname = current_database()
    UNION ALL SELECT json_build_array(oid::regcollation, collprovider,
        coalesce(j ->> 'colllocale', j ->> 'colliculocale', collcollate::text), collctype,
        pg_collation_actual_version(oid))
      FROM pg_collation c, to_json(c) j
      WHERE oid IN (SELECT refobjid FROM pg_depend
        WHERE refclassid = 'pg_collation'::regclass AND deptype <> 'p')))
"""
"""pg_depend has the collations of columns, indexes, domains, partition keys and views."""
DEFAULT_VERSION = "pg_database_collation_actual_version(oid)"
BEFORE_15 = """(SELECT max(pg_collation_actual_version(oid)) FROM pg_collation
  WHERE collprovider = 'c')"""
ORDER = """SELECT to_json(left(md5(string_agg(chr(n), '' ORDER BY chr(n) COLLATE {})), 8))
  FROM generate_series(1, 1114111, 31) n WHERE n NOT BETWEEN 55296 AND 57343"""
"""Stands for the version of C.UTF-8, which has none, although glibc 2.35 has changed its order."""
PROVIDERS = {"c": "libc", "i": "ICU"}
"""The order of the provider `builtin` depends only on the major version."""
EXTENSION = """SELECT coalesce(json_agg(version), 'null') FROM pg_available_extensions, LATERAL (
  SELECT default_version AS version UNION SELECT source FROM pg_extension_update_paths(name)
    WHERE target = default_version AND path IS NOT NULL) served WHERE name = :'name'"""
COLLATION = "BEGIN; CREATE COLLATION public.tried (provider = {}, locale = :'name');"
VERSION = "SELECT to_json(coalesce(pg_collation_actual_version('public.tried'::regcollation), ''))"


def run(*command: str, text: str = "") -> str:
    """Return the output of a program of PostgreSQL. Raises Refused with its first error."""
    try:
        done = subprocess.run(
            (program(command[0]), *command[1:]),
            input=text,
            env={**source.environment(), "LC_ALL": "C", "PGCLIENTENCODING": "UTF8"},
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=SECONDS,
        )
    except subprocess.TimeoutExpired:
        raise Refused(f"{command[0]} has not ended within {SECONDS:g} s") from None
    if done.returncode:
        cause = done.stderr.strip().partition("\n")[0].rpartition("failed: ")[2]
        raise Refused(cause.rpartition(":  ")[2])
    return done.stdout


def ask(connection: str, sql: str, name: str = "") -> Any:
    """Return the JSON that a query gives. It can use the name as `:'name'`. Raises Refused."""
    options = ("-XqAtw", "--set=ON_ERROR_STOP=1", f"--set=name={name}")
    return json.loads(run("psql", *options, connection, text=SESSION + sql))


def of_database(host: str, name: str, major: int) -> Tuple[List[Need], List[str]]:
    """Return what a database of the source needs, and its unlogged relations that have data."""
    connection, user = source.connection(host, name), f"database {name}"
    facts = ask(connection, DATABASE.format(version=DEFAULT_VERSION if major >= 15 else BEFORE_15))
    needs = [Need("extension", each, version, user) for each, version in facts["extensions"]]
    needs += [Need("library", each, "", user) for each in facts["libraries"]]
    for collation, provider, locale, ctype, version in facts["collations"]:
        if provider == "c":
            needs += [Need("locale", each, "", user) for each in (locale, ctype)]
        if provider not in PROVIDERS or locale in ("C", "POSIX"):
            continue
        if locale.startswith("C."):
            if not facts["is_utf8"]:
                continue
            version = ask(connection, ORDER.format(collation))
        needs.append(Need(f"{PROVIDERS[provider]} collation", locale, version or "", user))
    return needs, [f"{each} of {user}" for each in facts["unlogged"]]


def versions_here(empty: str, kind: str, name: str) -> Optional[List[str]]:
    """Return the versions of a need that this agent can serve; None if it lacks what is needed."""
    if kind == "library":
        return None if libraries.missing({libraries.PRELOADED: f'"{name}"'}, EMPTY) else [""]
    if kind == "extension":
        found: Optional[List[str]] = ask(empty, EXTENSION, name)
        return found
    if kind == "libc collation" and not name.startswith("C."):  # its locale is another need
        return [platform.libc_ver()[1]]
    try:
        if kind == "locale":
            return [ask(empty, "SET lc_time = :'name'; SELECT to_json(''::text)", name)]
        version = ORDER.format("public.tried") if name.startswith("C.") else VERSION
        return [ask(empty, COLLATION.format(kind.split()[0]) + version, name)]
    except Refused:
        ask(empty, LOGIN)  # raises if the server has failed, and not the locale
        return None


@contextmanager
def empty_database() -> Iterator[str]:
    """Run this agent's PostgreSQL without a network port, and yield how to connect to it."""
    if EMPTY.exists():
        shutil.rmtree(EMPTY)
    run("initdb", "--no-sync", "--auth=trust", "-Upatroni", "-EUTF8", "--locale=C", str(EMPTY))
    options = ("-h", "", "-k", ".", "-p", "5432", "-F", "-B", "128", "--log_min_messages=fatal")
    command = (program("postgres"), "-D", str(EMPTY), *options)
    # The whole path of the sandbox is too long for a socket.
    connection = f"host=/proc/self/cwd/{EMPTY} port=5432 user=patroni dbname=postgres"
    server = subprocess.Popen(command, stderr=subprocess.DEVNULL, preexec_fn=end_with_parent)
    try:
        deadline = time.monotonic() + SECONDS
        while subprocess.call((program("pg_isready"), "--quiet", "--dbname", connection)):
            if server.poll() is not None or time.monotonic() > deadline:
                raise Refused("an empty database does not start on this agent")
            time.sleep(0.2)
        yield connection
    finally:
        server.send_signal(signal.SIGQUIT)
        server.wait()
        shutil.rmtree(EMPTY)
