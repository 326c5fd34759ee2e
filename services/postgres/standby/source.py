"""Reaches the PostgreSQL that this service follows, and its Patroni."""

import base64
import json
import os
import ssl
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable, Dict, List, Optional, Sequence, Tuple, Union
from urllib.error import HTTPError

import wal_rules
from backrest.repository import Repository
from database import psql_command
from pg_hba import SITE_ROLE
from wal_rules import Refused

from standby import rules
from standby.rules import Server, Settings

HOSTS = os.environ.get("SOURCE_HOSTS", "").replace(",", " ").split()
PORT = os.environ.get("SOURCE_PORT", "")
USER = os.environ.get("SOURCE_USER", SITE_ROLE)
SSLMODE = os.environ.get("SOURCE_SSLMODE", "verify-ca")
IS_PLAIN = USER != SITE_ROLE
"""The source is no service of Holdfast."""
SLOT = "holdfast_" + os.environ.get("FRAMEWORK_NAME", "").lower().replace("-", "_")
"""Keeps WAL for this service on a plain source."""
AUTHORITY = Path("source.ca")
SECONDS = 10.0
ARCHIVE = Repository.named("SOURCE_TOOL")
READS_ARCHIVE = Path("reads-source-archive")
"""It is emptied for a promotion, which must not wait for the archive of a lost site."""
RESTORE = (
    f'[ -s "$HOME/{READS_ARCHIVE}" ] && WAL_ARCHIVE= PYTHONPATH="$HOME" timeout 60'
    " python3 -m backrest.archiver get SOURCE_TOOL %f %p"
)
"""It is the same for all members, whose HOME is their sandbox."""

STATE = r"""IDENTIFY_SYSTEM \gset
SET search_path = pg_catalog;
SELECT :timeline > 1 AS has_history, pg_is_in_recovery() AS standby \gset
SELECT json_build_object('system', :'systemid', 'timeline', :timeline, 'writes', NOT :'standby',
  'position', CASE WHEN :'standby' THEN pg_last_wal_replay_lsn() ELSE :'xlogpos' END - '0/0',
  'streams', EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
  'last_commit', extract(epoch FROM pg_last_xact_replay_timestamp()));
\if :has_history
TIMELINE_HISTORY :timeline;
\endif
"""


def connection(host: str, database: str = "postgres") -> str:
    name = database.replace("\\", "\\\\").replace("'", "\\'")
    return (
        f"host={host} port={PORT} dbname='{name}' user={USER} connect_timeout=5"
        f" sslmode={SSLMODE} sslrootcert={AUTHORITY}"
    )


def environment() -> Dict[str, str]:
    return {**os.environ, "PGPASSWORD": os.environ["SITE_PASSWORD"]}


def run(to: str, text: str, seconds: Optional[float] = SECONDS) -> str:
    """Return the result of statements on the connection `to`. Raises OSError."""
    try:
        done = subprocess.run(
            psql_command(to),
            input=text,
            env=environment(),
            capture_output=True,
            errors="replace",
            timeout=seconds,
        )
    except subprocess.TimeoutExpired:
        raise OSError(f"PostgreSQL does not answer within {seconds:g} s") from None
    if done.returncode:
        raise OSError(done.stderr.strip().partition("\n")[0].rpartition("failed: ")[2])
    return done.stdout.strip()


def sql(host: str, text: str, database: str = "postgres", seconds: float = SECONDS) -> str:
    return run(connection(host, database), text, seconds)


def server(host: str, to: Callable[[str], str] = connection) -> Server:
    """Return the state of a server, by default of the source. Raises OSError."""
    state, _, history = run(f"{to(host)} replication=database", STATE).partition("\n")
    return Server(host, history=wal_rules.switches(history.partition("|")[2]), **json.loads(state))


def servers(
    hosts: Sequence[str] = HOSTS, to: Callable[[str], str] = connection
) -> Tuple[List[Server], str]:
    """Return the servers that answer, and why the first of the others does not."""

    def ask(host: str) -> Union[Server, str]:
        try:
            return server(host, to)
        except OSError as error:
            return f"{host}: {error}"

    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(ask, hosts))
    why = next((each for each in answers if isinstance(each, str)), "")
    return [each for each in answers if isinstance(each, Server)], why


def writer() -> Server:
    """Return the server of the source that takes writes. Raises Refused."""
    found, why = servers()
    latest = rules.best(found)
    if not latest or not latest.writes:
        raise Refused(f"no server of SOURCE_HOSTS takes writes ({why or 'none is a leader'})")
    return latest


def settings(host: str, change: Optional[Settings] = None) -> Settings:
    """Return the settings of the source's Patroni, after a change of its keys under SITE, if any.
    Raises OSError, or Refused for a wrong password."""
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations(str(AUTHORITY))
    trust.check_hostname = False  # as with verify-ca: the other site may be behind NAT
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
    )
    request = urllib.request.Request(f"https://{host}:{os.environ['SOURCE_PATRONI_PORT']}/config")
    if change is not None:
        login = base64.b64encode(f"patroni:{os.environ['PATRONI_RESTAPI_PASSWORD']}".encode())
        request.add_unredirected_header("Authorization", f"Basic {login.decode()}")
        request.method, request.data = "PATCH", json.dumps({rules.SITE: change}).encode()
    try:
        with opener.open(request, timeout=SECONDS) as answer:
            return dict(json.load(answer))
    except OSError as error:
        if isinstance(error, HTTPError) and error.code == 401:
            raise Refused("the secret `patroni` must be the same at both sites") from None
        raise OSError(f"the source's Patroni at {request.host} does not answer: {error}") from None


def for_patroni(host: str) -> Dict[str, Any]:
    """Return the `standby_cluster` that follows this server of the source; "" for none."""
    address = {"host": host, "port": int(PORT)} if host else {}
    if IS_PLAIN:
        address["primary_slot_name"] = SLOT
    methods = ["first_copy", "basebackup"]
    return {**address, "restore_command": RESTORE, "create_replica_methods": methods}
