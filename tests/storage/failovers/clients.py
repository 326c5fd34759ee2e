"""Writes to a server on every agent that answers, whatever the scheduler says about it.

So a former server keeps its client until it ends, and a frozen one can answer when it wakes.
"""

import threading
import time
import uuid
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Self

import psycopg
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry

from tests.storage.failovers.history import Write

PASSWORD = "of-the-test"
PAUSE_SECONDS = 0.005
RETRY_SECONDS = 0.1
ERRORS = (RedisError, psycopg.Error, OSError)


class RedisList:
    """One connection, which is never renewed: another server may have the address by then."""

    def __init__(self, host: str) -> None:
        once = Retry(NoBackoff(), 0)
        self._client = Redis(host, decode_responses=True, retry=once, socket_timeout=None)

    def create(self) -> None:
        assert not self._client.exists("list")

    def server(self) -> str:
        return str(self._client.info("server")["run_id"])

    def append(self, key: str) -> int:
        return self._client.rpush("list", key)

    def read(self) -> list[str]:
        return self._client.lrange("list", 0, -1)

    def close(self) -> None:
        self._client.close()


class PostgresList:
    """The same in a table. Each write is one commit."""

    def __init__(self, host: str) -> None:
        self._client = psycopg.connect(
            host=host, user="postgres", password=PASSWORD, connect_timeout=30, autocommit=True
        )

    def create(self) -> None:
        self._client.execute("CREATE TABLE list (place int PRIMARY KEY, key text)")

    def server(self) -> str:
        return str(self._client.execute("SELECT pg_postmaster_start_time()").fetchone()[0])

    def append(self, key: str) -> int:
        sql = "INSERT INTO list SELECT coalesce(max(place), 0) + 1, %s FROM list RETURNING place"
        return self._client.execute(sql, (key,)).fetchone()[0]

    def read(self) -> list[str]:
        return [key for (key,) in self._client.execute("SELECT key FROM list ORDER BY place")]

    def close(self) -> None:
        self._client.close()


LISTS = {"redis": RedisList, "postgres": PostgresList}


class Writers:
    """One thread for each host. `writes` are the acknowledged ones."""

    def __init__(self, kind: str, hosts: Iterable[str]) -> None:
        self.writes: list[Write] = []
        self._connect, self._hosts = LISTS[kind], tuple(hosts)
        self._ended = threading.Event()
        self._threads = ThreadPoolExecutor(len(self._hosts))

    def __enter__(self) -> Self:
        self._jobs = [self._threads.submit(self._write, host) for host in self._hosts]
        return self

    def __exit__(self, *_raised: object) -> None:
        self._ended.set()  # a thread that waits for a server ends with that server
        self._threads.shutdown(wait=False)

    def since(self, moment: float) -> list[Write]:
        """Return the writes that were sent after that. Raises what has ended a thread."""
        for job in self._jobs:
            if job.done():
                job.result()
        return [each for each in list(self.writes) if each.sent > moment]

    def _write(self, host: str) -> None:
        while not self._ended.wait(RETRY_SECONDS):
            try:
                with closing(self._connect(host)) as client:
                    server = client.server()
                    while not self._ended.wait(PAUSE_SECONDS):
                        key, sent = uuid.uuid4().hex, time.monotonic()
                        position = client.append(key)
                        self.writes.append(
                            Write(key, position, server, host, sent, time.monotonic())
                        )
            except ERRORS:
                continue  # no server runs there, or the outcome of this write is unknown
