"""Runs PgBouncer beside a member, and points it to whichever member leads.

Usage: python3 pooler.py

It needs Python 3.8 or later and nothing else.
"""

import os
import resource
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Iterator, NoReturn, Sequence

import pg_hba
from database import SETTINGS, put
from instance import HOST, fail, in_own_group, say
from member import pgbouncer
from store import Store

CONFIG, RULES = Path("pgbouncer.ini"), Path("pgbouncer_hba.conf")
ROUND_SECONDS = 0.25
MEMBERS = "hostssl all patroni,replication all reject"
"""PgBouncer has the member's certificate, with which these roles need no password."""
PASSWORD = (
    "SELECT usename, passwd FROM pg_catalog.pg_shadow WHERE usename OPERATOR(pg_catalog.=) $1"
    " AND (valuntil IS NULL OR valuntil OPERATOR(pg_catalog.>) pg_catalog.now())"
)


def config(leader: str) -> str:
    settings = {
        **{"listen_addr": HOST, "listen_port": os.environ["PGBOUNCER_PORT"], "unix_socket_dir": ""},
        "pool_mode": os.environ["PGBOUNCER_MODE"],
        "default_pool_size": os.environ["PGBOUNCER_POOL_SIZE"],
        "max_client_conn": os.environ["PGBOUNCER_CLIENTS"],
        **{"auth_type": "hba", "auth_hba_file": RULES, "auth_query": PASSWORD},
        **{"client_tls_sslmode": "require", "client_tls_ca_file": "member.ca"},
        **{"client_tls_cert_file": "member.crt", "client_tls_key_file": "member.key"},
        **{"server_tls_sslmode": "verify-ca", "server_tls_ca_file": "member.ca"},
        **{"server_tls_cert_file": "member.crt", "server_tls_key_file": "member.key"},
        # A leader that is gone sends no word of it.
        **{"server_connect_timeout": 5, "server_login_retry": 1, "tcp_user_timeout": 25000},
        **{"tcp_keepalive": 1, "tcp_keepidle": 10, "tcp_keepintvl": 5, "tcp_keepcnt": 3},
        "server_fast_close": 1,
        "ignore_startup_parameters": "extra_float_digits",  # JDBC sends it
        **{"log_connections": 0, "log_disconnections": 0, "log_stats": 0},
    }
    lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
    server = f"host={leader} port={os.environ['POSTGRES_PORT']} auth_user=patroni"
    return f"[databases]\n* = {server}\n[pgbouncer]\n{lines}"


def rules(declared: Sequence[str]) -> Iterator[str]:
    """Yield the rules for clients. PostgreSQL sees only the address of PgBouncer."""
    for rule in (MEMBERS, *pg_hba.with_own(SETTINGS, declared)):
        if "map=members" in rule or rule.startswith("local"):
            continue
        if pg_hba.fault(rule):  # of an edited patroni.yml. Later rules must not admit its clients
            return
        kind, databases, roles, address, method = rule.split()
        for each in ("0.0.0.0/0", "::/0") if address == "all" else (address,):
            yield f"{kind} {_quoted(databases)} {_quoted(roles)} {each} {method}\n"


def _quoted(names: str) -> str:
    """PgBouncer would skip a rule with the bare word `replication`."""
    return ",".join(n if n in ("all", "sameuser") else f'"{n}"' for n in names.split(","))


def main() -> NoReturn:
    found = pgbouncer()
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    store, leader = Store(), ""
    server = None
    while server is None or server.poll() is None:
        with suppress(OSError):  # without ZooKeeper the leader stays the same
            host, settings = store.writing_host() or leader, store.object("config")
            if host and settings:
                if host != leader:
                    say(f"PgBouncer leads to {host}")
                is_changed = put(RULES, "".join(rules(pg_hba.declared(settings))))
                is_changed |= put(CONFIG, config(host))
                leader = host
                if server is None:
                    server = subprocess.Popen((found, str(CONFIG)), preexec_fn=in_own_group)
                    time.sleep(1)  # the signal would end it while it starts
                elif is_changed:
                    server.send_signal(signal.SIGHUP)
        time.sleep(ROUND_SECONDS)
    fail(f"PgBouncer has ended with exit code {server.returncode}, and starts again")


if __name__ == "__main__":
    main()
