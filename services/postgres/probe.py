"""The probe of failure drills: it inserts rows on the leader, in a database of its own.

Usage: python3 probe.py write|read|clean

It sets no `synchronous_commit`, so a drill shows what other clients get.

It needs Python 3.8 or later and nothing else but psql.
"""

import os
import subprocess
from contextlib import suppress
from typing import Iterable, Iterator

import probing

DATABASE = "holdfast_probe"
"""Not a table in `postgres`: a publication of all tables there would send it to subscribers."""
DONE = "done"
WRITE_SECONDS = 4.0
"""Each connection starts a process, whose caches are empty. On a busy machine that takes long."""

CREATE = f"""
SELECT 'CREATE DATABASE {DATABASE} TEMPLATE template0'
  WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = '{DATABASE}') \\gexec
\\connect {DATABASE}
"""

# A backend that waits for a standby does not notice that its client has given up. Without the
# first statement such backends would take all connections.
BEGIN = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE wait_event = 'SyncRep' AND application_name = current_setting('application_name')
\\g /dev/null
CREATE TABLE IF NOT EXISTS numbers (probe text NOT NULL, number bigint NOT NULL)
"""


class Leader(probing.Client):
    """A session of psql, with the member's certificate. A standby refuses it."""

    def __init__(self, address: str) -> None:
        self._address, self._is_new = address, True
        self._psql = self._started(DATABASE)

    def _started(self, database: str) -> "subprocess.Popen[str]":
        variables = {
            **os.environ,
            "PGHOST": self._address,
            "PGPORT": os.environ["POSTGRES_PORT"],
            "PGUSER": "patroni",
            "PGDATABASE": database,
            "PGTARGETSESSIONATTRS": "read-write",
            "PGSSLMODE": "verify-full",
            "PGSSLROOTCERT": "member.ca",
            "PGSSLCERT": "member.crt",
            "PGSSLKEY": "member.key",
            "PGAPPNAME": f"probe of {os.environ['POD_INSTANCE']}",
            "PGOPTIONS": "-c statement_timeout=0 -c client_min_messages=warning",
        }
        options = ("-XqAtw", "--set=ON_ERROR_STOP=1", "--set=FETCH_COUNT=10000")
        folder = os.environ["POSTGRES_BIN"]
        return subprocess.Popen(
            ("psql" if folder == "runtime" else f"{folder}/psql", *options),
            env=variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def _begin(self) -> None:
        try:
            list(self._numbers(BEGIN))
        except ConnectionError as error:
            if DATABASE not in str(error):  # it is missing, in any language
                raise
            self.close()
            self._psql = self._started("postgres")
            list(self._numbers(CREATE + BEGIN))

    def _numbers(self, sql: str) -> Iterator[int]:
        """A warning fails it, too: PostgreSQL warns of a commit that no standby has confirmed."""
        assert self._psql.stdin
        assert self._psql.stdout
        with suppress(BrokenPipeError):  # its output says why
            print(f"{sql};\n\\echo {DONE}", file=self._psql.stdin, flush=True)
        for line in map(str.strip, self._psql.stdout):
            if line == DONE:
                return
            if not line.isdigit():
                raise ConnectionError(line.rpartition(" failed: ")[2])
            yield int(line)
        raise ConnectionError("psql has ended")

    def _run(self, sql: str) -> None:
        if self._is_new:
            self._begin()
            self._is_new = False
        list(self._numbers(sql))

    def write(self, number: int) -> None:
        self._run(f"INSERT INTO numbers VALUES ('{probing.ID}', {number})")

    def read(self) -> Iterable[int]:
        self._run("INSERT INTO numbers VALUES ('', 0)")  # a former leader cannot commit
        return self._numbers(f"SELECT number FROM numbers WHERE probe = '{probing.ID}'")

    def clean(self) -> None:
        self._run("TRUNCATE numbers")

    def close(self) -> None:
        with suppress(BrokenPipeError), self._psql:
            self._psql.kill()


if __name__ == "__main__":
    probing.main(Leader, seconds=WRITE_SECONDS)
