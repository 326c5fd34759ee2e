"""Where a member keeps its database, and how the scripts reach that database and its Patroni."""

import ctypes
import os
from contextlib import suppress
from pathlib import Path
from typing import Any, Sequence

import instance
import patroni_settings
from instance import HOST
from store import Store

SETTINGS = Path("patroni")
BOOTSTRAP = Path("bootstrap.yml")
DATABASE = Path("data/postgres")
NEW = Path("data/new")
"""There is no data yet that an empty database could take the place of. Made by the hook, removed by
the readiness check."""
BUSY = Path("upgrading")
"""Says why upgrading.py has stopped this member. The health check passes meanwhile."""

PR_SET_DUMPABLE = 4


def program(name: str) -> str:
    """Return the path of a program of PostgreSQL."""
    return f"{os.environ['POSTGRES_BIN']}/{name}"


def psql_command(connection: str) -> Sequence[str]:
    plain = ("--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set", "ON_ERROR_STOP=1")
    return (program("psql"), *plain, connection)


def put(file: Path, text: str) -> bool:
    """Give a file that content at once. Return whether it had another."""
    if file.exists() and file.read_text() == text:
        return False
    partial = Path(f"{file.name}.tmp")
    partial.write_text(text)
    partial.replace(file)
    return True


def sandbox() -> str:
    """Return a short path of the sandbox, valid as long as this process runs."""
    # After a change of user, the folder in /proc is closed to other processes of the new user.
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 1, 0, 0, 0)
    return f"/proc/{os.readlink('/proc/self')}/cwd"


def connection_string(hosts: str) -> str:
    """Return how members connect to each other."""
    return (
        f"host={hosts} port={os.environ['POSTGRES_PORT']} dbname=postgres user=patroni"
        " sslmode=verify-ca sslrootcert=member.ca sslcert=member.crt sslkey=member.key"
        " connect_timeout=5"
    )


def here() -> str:
    return connection_string(HOST)


def leader() -> str:
    """Return how to connect to the member that leads."""
    if patroni_settings.follows(DATABASE):
        with suppress(OSError):  # then no leader answers
            if host := Store().writing_host():
                return connection_string(host)
    hosts = ",".join((HOST, *instance.peers().values()))
    return connection_string(hosts) + " target_session_attrs=read-write"


def ask_patroni(page: str, host: str = HOST) -> Any:
    """Return a page of the API of that member's Patroni. Raises OSError."""
    return instance.get_json(f"https://{host}:{os.environ['PATRONI_PORT']}/{page}", "member.ca")
