"""Finds settings and lost files with which PostgreSQL runs on, but will not start again.

A reload logs a wrong setting and keeps the former one, or does not look at it. A start fails.

It needs Python 3.8 or later and nothing else.
"""

import os
import re
import ssl
import subprocess
from pathlib import Path
from typing import Any, Callable, Dict, Iterator, Mapping, Tuple

import libraries
import patroni_settings
from alert_rules import LONGEST, MINUTE, Alert, Member, reset_command
from serving import SECONDS

TLS = "SELECT json_object_agg(name, setting) FROM pg_catalog.pg_settings WHERE name LIKE 'ssl%'"
ACCESS = """SELECT json_build_object('file', current_setting('hba_file'),
  'line', min(line_number), 'error', (array_agg(error ORDER BY line_number))[1],
  'rules', (SELECT count(*) FROM pg_catalog.pg_hba_file_rules))
  FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL"""
OWN_FILES = ("ssl_cert_file", "ssl_key_file", "ssl_ca_file")
"""The service names them, and writes them at each start of the member."""
NEEDED = ("global/pg_control", "PG_VERSION", "pg_xact/*", "pg_wal/0*")
"""A server that runs misses these only at its next checkpoint or start."""
GRACE = MINUTE / 2
"""Patroni, and a renewal of certificates, write their files in steps."""

Ask = Callable[[str], Any]
Fault = Tuple[str, str]
"""A parameter, if it is known, and what is wrong with it."""


def found(member: Member, database: Path, ask: Ask) -> Iterator[Alert]:
    """`ask` returns the JSON of a query to the running server. Raises OSError."""
    if lost := list(of_data(member, database)):
        yield from lost
        return
    altered = patroni_settings.in_files(database, "postgresql.auto.conf")
    for name, cause in (*of_files(database), *of_tls(ask(TLS), database)):
        if name in altered:
            remedy = f"Type {reset_command(member, name, 'ALTER SYSTEM')}"
        elif name in OWN_FILES:
            remedy = f"Type `holdfast pod restart {member.name}`, which writes that file again"
        elif name in patroni_settings.parameters(patroni_settings.saved(database)):
            remedy = f"Mend that, or type {reset_command(member, name, '')}"
        else:
            remedy = f"Correct the files of settings in {database}"
        yield _alert(name, cause, remedy)
    yield from of_access(ask)


def of_data(member: Member, database: Path) -> Iterator[Alert]:
    """Yield the fault that a server which runs has lost files of its database."""
    if gone := [each for each in NEEDED if not any(database.glob(each))]:
        remedy = (
            f"If others replicate, type `holdfast pod replace {member.name}`. Otherwise do not"
            " restart it: first export the data with pg_dumpall"
        )
        yield _alert("files", f"{gone[0]} is GONE from its volume", remedy)._replace(grace=0)


def _alert(key: str, cause: str, remedy: str) -> Alert:
    harm = "PostgreSQL will NOT START again"
    room = max(LONGEST - len(f"{harm}: . {remedy}"), 0)
    return Alert(("no start", key), GRACE, f"{harm}: {cause[:room]}. {remedy}")


def of_files(database: Path) -> Iterator[Fault]:
    """Let PostgreSQL read its files of settings as at a start, and look for their libraries."""
    command = (f"{os.environ['POSTGRES_BIN']}/postgres", "-C", "port", "-D", str(database))
    try:
        done = subprocess.run(command, capture_output=True, errors="replace", timeout=4 * SECONDS)
    except subprocess.TimeoutExpired:
        raise OSError("PostgreSQL's files of settings cannot be read in time") from None
    if done.returncode > 0:
        told = re.search(r"(?:LOG|FATAL): +(?:\w{5}: )?(.*)", done.stderr)
        cause = (told[1] if told else done.stderr).replace(f"{database.absolute()}/", "")
        name = re.search(r'parameter "([\w.]+)"', cause)
        yield name[1].lower() if name else "", cause
    if missing := libraries.missing_at_start(database):
        yield libraries.PRELOADED, f"this agent lacks the library {', '.join(missing)}"


def of_tls(settings: Mapping[str, str], database: Path) -> Iterator[Fault]:
    """Take the result of TLS, and hand each setting to OpenSSL as PostgreSQL does."""
    if settings["ssl"] != "on":
        return
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # Python's own limits do not count

    def load_key(name: str) -> None:
        file = database / name
        told = file.stat()
        if told.st_mode & (0o037 if told.st_uid == 0 else 0o077):
            raise PermissionError(0, "others have access to it")
        if not settings["ssl_passphrase_command"]:
            context.load_cert_chain(database / settings["ssl_cert_file"], file, lambda: "")

    def load_parameters(name: str) -> None:
        if os.access(database / name, os.R_OK):  # otherwise PostgreSQL takes its own
            context.load_dh_params(str(database / name))

    def load(name: str) -> None:
        context.load_verify_locations(database / name)

    tries: Dict[str, Callable[[str], None]] = {
        **{"ssl_cert_file": load, "ssl_key_file": load_key, "ssl_ca_file": load},
        **{"ssl_crl_file": load, "ssl_dh_params_file": load_parameters},
        **{"ssl_ecdh_curve": context.set_ecdh_curve, "ssl_ciphers": context.set_ciphers},
    }
    for name, attempt in tries.items():
        try:
            if settings.get(name):
                attempt(settings[name])
        except (OSError, ValueError) as error:
            is_unread = isinstance(error, OSError) and not isinstance(error, ssl.SSLError)
            why = getattr(error, "strerror", "") if is_unread else "OpenSSL refuses it"
            yield name, f"{name} cannot be used ({why})"
            return  # a wrong certificate would also be blamed on the key
    if "" < settings["ssl_max_protocol_version"] < settings["ssl_min_protocol_version"]:
        yield "ssl_max_protocol_version", "ssl_max_protocol_version is below the minimum"


def of_access(ask: Ask) -> Iterator[Alert]:
    try:
        told = ask(ACCESS)
    except OSError as error:
        if "could not open" not in str(error):
            raise
        yield _alert("access", "its hba_file cannot be read", "Put that file back")
        return
    name = Path(told["file"]).name
    if told["error"]:
        cause = f"line {told['line']} of {name} is wrong: {told['error']}"
        yield _alert("access", cause, "Correct it. Until then the former rules are in force")
    elif not told["rules"]:
        yield _alert("access", f"{name} has no rules", "Put them back")
