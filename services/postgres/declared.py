"""Applies the file DECLARED_FILE and the passwords, and proves that this member has them in force.

Usage: python3 declared.py FILE

It runs beside each member, and writes to whichever leads. It drops nothing.

It needs Python 3.8 or later and nothing else.
"""

import hashlib
import hmac
import json
import locale
import os
import re
import subprocess
import sys
import time
import unicodedata
from base64 import b64decode
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Dict, Iterator, List, Mapping, Optional, Sequence

import declared_file
import dynamic_alerts
import libraries
import patroni_settings
import pg_hba
import programs
from backups import as_owner
from database import DATABASE, SETTINGS, connection_string, here, leader, program, psql_command
from declared_file import FLAGS, LOCALE_KEYS, TRUTHS, Declared, Section, names_in
from instance import NAME, say
from serving import NO_TIMEOUTS
from store import Store, parsed
from wal_rules import Refused

DEFAULT = "default"
IN_FORCE_SECONDS = 60.0
LOCK = "SELECT 1 FROM pg_advisory_lock(hashtext('holdfast'), hashtext('declared'));\n"
SESSION = (
    "-c statement_timeout=0 -c default_transaction_read_only=off -c client_min_messages=error"
    " -c password_encryption=scram-sha-256 -c log_statement=none -c log_min_error_statement=panic"
    " -c log_min_duration_statement=-1 -c pg_stat_statements.track_utility=off"
)
OF_SERVICE = re.compile(
    r"max_connections|synchronous_standby_names|(hba|ident|config|external_pid)_file|data_directory"
    r"|ssl(_.*_file|_crl_dir|_passphrase_command)?|unix_socket_.*|primary_.*|restore_command"
    r"|recovery_target.*|(session|local)_preload_libraries"
)
"""Parameters with which members could lose each other, besides those in their own files."""
HASHES = "SELECT json_object_agg(rolname, rolpassword) FROM pg_catalog.pg_authid"
SCRAM = re.compile(r"SCRAM-SHA-256\$(\d+):(.+)\$.+:(.+)")
PENDING = "SELECT string_agg(name, ', ' ORDER BY name) FROM pg_settings WHERE pending_restart"
WRONG_RULES = "SELECT count(*) FROM pg_hba_file_rules WHERE error IS NOT NULL"
LOCALE = """
SELECT json_build_object('encoding', pg_encoding_to_char(encoding),
  'lc_collate', datcollate, 'lc_ctype', datctype,
  'locale_provider', CASE known ->> 'datlocprovider'
    WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END,
  'icu_locale', coalesce(known ->> 'datlocale', known ->> 'daticulocale', 'none'))
FROM pg_catalog.pg_database d, to_json(d) known WHERE datname = '{}'
"""
TEMPLATE_IN_USE = (
    "template1 is in use, maybe only by PgBouncer. End its sessions: holdfast connect -- -c"
    " \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'template1'\""
)
"""PgBouncer keeps a connection for ten minutes after its client has gone."""


def run(connection: str, text: str, *options: str) -> str:
    """Give psql this input, and return its output. Raises Refused."""
    done = subprocess.run(
        (*psql_command(connection), *options),
        input=text.encode(errors="surrogateescape"),
        capture_output=True,
        env={**os.environ, "PGOPTIONS": SESSION, "PGCLIENTENCODING": "UTF8"},
        start_new_session=True,  # without a terminal, \password reads the input
    )
    if done.returncode:
        told = done.stderr.decode(errors="replace").strip()
        raise Refused(told.rpartition("ERROR: ")[2].strip().partition("\n")[0])
    return done.stdout.decode(errors="replace").strip()


@contextmanager
def alone() -> Iterator[None]:
    """Keep the tasks of the other members waiting: two changes of one role would collide."""
    pipe = subprocess.PIPE
    variables = {**os.environ, "PGOPTIONS": SESSION}  # or a read-only leader is not found
    command = psql_command(leader())
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=variables) as session:
        assert session.stdin is not None
        assert session.stdout is not None
        session.stdin.write(NO_TIMEOUTS + LOCK)
        session.stdin.flush()
        if not session.stdout.readline():
            raise Refused("no leader answers. `holdfast status` says why")
        yield


def _unless(catalog: str, column: str, name: str, statement: str) -> str:
    """Names have no quotes and no backslashes."""
    statement = statement.replace("'", "''")
    missing = f"NOT EXISTS (SELECT FROM pg_catalog.{catalog} WHERE {column} = '{name}')"
    return f"SELECT '{statement}' WHERE {missing} \\gexec"


def role_statements(roles: Mapping[str, Section]) -> Iterator[str]:
    yield "BEGIN;"
    for name, keys in roles.items():
        yield _unless("pg_roles", "rolname", name, f'CREATE ROLE "{name}"')
        options = [key if TRUTHS[keys[key].lower()] else f"no{key}" for key in FLAGS if key in keys]
        if "connection-limit" in keys:
            options.append(f"CONNECTION LIMIT {keys['connection-limit']}")
        yield f'ALTER ROLE "{name}" {" ".join(options)};'
    for name, keys in roles.items():
        yield from (f'GRANT "{each}" TO "{name}";' for each in names_in(keys.get("member-of", "")))
    yield "COMMIT;"


def locale_options(keys: Section) -> Dict[str, str]:
    """Return the options of CREATE DATABASE. Raises Refused if this agent lacks a locale."""
    encoding, collate, ctype, icu = map(keys.get, LOCALE_KEYS)
    for name in filter(None, (collate, ctype)):
        try:
            locale.setlocale(locale.LC_COLLATE, name)
        except locale.Error:
            raise Refused(f"this agent has no locale {name}. Add it on all agents") from None
    if encoding:  # it has several names
        usual = run(here(), f"SELECT pg_encoding_to_char(pg_char_to_encoding('{encoding}'))")
        encoding = usual or encoding
    options = {"encoding": encoding, "lc_collate": collate, "lc_ctype": ctype or collate}
    if icu or (collate and programs.of_data(DATABASE) >= 15):
        options.update(locale_provider="icu" if icu else "libc", icu_locale=icu)
    return {name: value for name, value in options.items() if value}


def other_locale(present: Section, options: Section) -> Iterator[str]:
    """Yield how a database differs from these options."""
    for name, value in options.items():
        if re.sub("[-_]", "", present[name].lower()) != re.sub("[-_]", "", value.lower()):
            yield (
                f"it has {name} {present[name]}, not {value}, and stays so. Correct the file, or"
                " declare a new database and copy the data with pg_dump"
            )


def apply_database(name: str, keys: Section) -> Iterator[str]:
    """Yield what PostgreSQL refuses, and go on with the rest."""
    create = f'CREATE DATABASE "{name}" OWNER "{keys.get("owner", "postgres")}"'
    try:
        if options := locale_options(keys):
            create += " TEMPLATE template0" + "".join(f" {n} '{v}'" for n, v in options.items())
        statements = [_unless("pg_database", "datname", name, create)]
        if "owner" in keys:
            statements.append(f'ALTER DATABASE "{name}" OWNER TO "{keys["owner"]}";')
        # A standby that is asked first may not have the database yet.
        host = run(leader(), "\n".join((*statements, "SELECT host(inet_server_addr())")))
        if options:
            yield from other_locale(json.loads(run(leader(), LOCALE.format(name))), options)
    except Refused as refusal:
        yield TEMPLATE_IN_USE if '"template1" is being' in str(refusal) else str(refusal)
        return
    # Its owner can set another search_path. The role postgres is the superuser of clients.
    session = "SET ROLE postgres; SET search_path = public;"
    for each in names_in(keys.get("extensions", "")):
        extension = f'CREATE EXTENSION IF NOT EXISTS "{each}" CASCADE;'
        try:
            run(f"{connection_string(host)} dbname={name}", session + extension)
        except Refused as refusal:
            yield str(refusal)


def set_passwords(passwords: Mapping[str, str]) -> None:
    """Set those that differ: with a new salt, PgBouncer could not log its open clients in again.

    psql sends only their hashes, so no log and no statistic gets a password.
    """
    stored = json.loads(run(leader(), HASHES))
    changed = {role: each for role, each in passwords.items() if not fits(each, stored.get(role))}
    if changed:
        commands = (f'--command=\\password "{role}"' for role in changed)
        run(leader(), "".join(f"{each}\n{each}\n" for each in changed.values()), *commands)


def fits(password: str, stored: Optional[str]) -> bool:
    """Return whether that is a hash of the password."""
    found = SCRAM.fullmatch(stored or "")
    if not found:
        return False
    text = unicodedata.normalize("NFKC", password).encode(errors="surrogateescape")
    salted = hashlib.pbkdf2_hmac("sha256", text, b64decode(found[2]), int(found[1]))
    return hmac.digest(salted, b"Server Key", "sha256") == b64decode(found[3])


def value_of(name: str, *options: str) -> str:
    """Return a parameter as PostgreSQL reads it from its files and these options."""
    command = (program("postgres"), "-C", name, "-D", str(DATABASE), *options)
    done = subprocess.run(command, capture_output=True, errors="replace")
    if done.returncode:
        cause = done.stderr.strip().rpartition("FATAL: ")[2].strip().partition("\n")[0]
        raise Refused(f"DECLARED_FILE, parameter {name}: {cause}")
    return done.stdout.strip()


def wanted_values(parameters: Section) -> Dict[str, str]:
    """Return the values in PostgreSQL's own spelling. Raises Refused for one that cannot apply."""
    own = dynamic_alerts.own_settings(SETTINGS).parameters
    values = {name: value for name, value in parameters.items() if value.lower() != DEFAULT}
    for name, value in parameters.items():
        why = dynamic_alerts.refusal(name, value) if name in values else ""
        if name in own or OF_SERVICE.fullmatch(name):
            why = "the service sets it"
        if why:
            raise Refused(f"DECLARED_FILE, parameter {name}: {why}. {dynamic_alerts.README}")
    if missing := libraries.missing(values, DATABASE):
        raise Refused(
            f"this agent lacks the library {', '.join(missing)}. Install it on all agents"
        )
    return {name: value_of(name, "-c", f"{name}={value}") for name, value in values.items()}


def with_declared(settings: Mapping[str, Any], declared: Declared) -> Dict[str, Any]:
    """Return Patroni's settings with the declared parameters and rules."""
    named = declared.parameters
    others = {
        n: v for n, v in patroni_settings.parameters(settings).items() if n.lower() not in named
    }
    values = {name: value for name, value in named.items() if value.lower() != DEFAULT}
    postgresql = {**(settings.get("postgresql") or {}), "parameters": {**others, **values}}
    own = {"parameters": sorted(named), "pg_hba": declared.rules or pg_hba.declared(settings)}
    return {**settings, "postgresql": postgresql, pg_hba.DECLARED: own}


def share(declared: Declared) -> Dict[str, Any]:
    """Give all members the parameters and rules. Return Patroni's settings."""
    store = Store()
    while settings := parsed(seen := store.read("config")):
        wanted = with_declared(settings, declared)
        if wanted == settings or store.swap({"config": (seen, json.dumps(wanted))}):
            return wanted
    raise Refused("Patroni has no settings in ZooKeeper yet")


def not_in_force(values: Section, settings: Mapping[str, Any], rules: Sequence[str]) -> str:
    """Return what this member lacks; "" if it has all. Raises Refused if waiting cannot help."""
    if patroni_settings.saved(DATABASE).get(pg_hba.DECLARED) != settings[pg_hba.DECLARED]:
        return "Patroni has not read the new settings. `holdfast status` says why"
    for name, value in values.items():
        if value_of(name) == value:
            continue
        if name in patroni_settings.in_files(DATABASE, "postgresql.auto.conf"):
            raise Refused(
                f"ALTER SYSTEM overrides {name}. Type `holdfast connect --instance {NAME} -- -c"
                f" 'ALTER SYSTEM RESET {name}'`"
            )
        return f"Patroni does not pass {name} on. It may be older than PostgreSQL: upgrade it"
    if rules:
        file = Path(run(here(), "SHOW hba_file"))
        lines: List[str] = file.read_text(errors="replace").splitlines()
        if lines[-len(rules) :] != list(rules) or run(here(), WRONG_RULES) != "0":
            return "the rules of pg_hba are not in force. Remove `hba_file` from Patroni's settings"
    return ""


def apply(text: str) -> None:
    declared = declared_file.read(text)
    passwords = declared_file.passwords(os.environ.get("PASSWORDS", ""), declared.roles)
    passwords["postgres"] = os.environ["SUPERUSER_PASSWORD"]
    if not passwords["postgres"] or re.search(r"[\r\n]", passwords["postgres"]):
        raise Refused("the secret `superuser` is empty or has several lines")
    programs.use_for(DATABASE)
    values = wanted_values(declared.parameters)
    follows = patroni_settings.follows(DATABASE)
    with alone():
        if follows:
            say("a standby site has the roles and databases of its source, not those of this file")
        else:
            run(leader(), "\n".join(role_statements(declared.roles)))
            set_passwords(passwords)
        # Before the extensions: some need a library that only a restart loads.
        settings = share(declared)
        refusals = [
            f"DECLARED_FILE, database {name}: {why}"
            for name, keys in declared.databases.items()
            if not follows
            for why in apply_database(name, keys)
        ]
    if refusals:
        raise Refused("\n".join(reversed(refusals)))  # the plan shows the last line
    deadline = time.monotonic() + IN_FORCE_SECONDS
    while why := not_in_force(values, settings, pg_hba.declared(settings)):
        if time.monotonic() > deadline:
            raise Refused(why)
        time.sleep(2)
    run(here(), "SELECT pg_reload_conf(), pg_sleep(0.5)")
    pending = run(here(), PENDING)
    say(f"all is applied. A restart is needed for {pending}" if pending else "all is applied")


if __name__ == "__main__":
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    content = Path(sys.argv[1]).read_text(encoding="utf-8")  # before it is closed to this process
    as_owner()
    try:
        apply(content)
    except Refused as refusal:
        sys.exit(str(refusal))
    except OSError as error:
        sys.exit(f"PostgreSQL or ZooKeeper does not answer, so this is tried again: {error}")
