"""The probe of failure drills: it appends numbers to one list, each followed by WAIT.

Usage: python3 probe.py write|read|clean

It needs Python 3.8 or later and nothing else. It speaks the protocol itself, because redis-cli
connects again without a word, and WAIT only covers the writes of its own connection.
"""

import itertools
import os
import socket
import ssl
from contextlib import closing
from typing import Any, Iterator

import probing

KEY = "holdfast-probe"
GROUP = "redis"
PAGE = 5000


class Connection:
    """To a server or a Sentinel; `port` is the name of a variable."""

    def __init__(self, host: str, port: str) -> None:
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.load_verify_locations("server.ca")
        plain = socket.create_connection((host, int(os.environ[port])))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = trust.wrap_socket(plain, server_hostname=host)
        self._answers = self._socket.makefile("rb")
        self.ask("auth", os.environ["PASSWORD"])

    def ask(self, *words: object) -> Any:
        encoded = (str(word).encode() for word in words)
        parts = b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in encoded)
        self._socket.sendall(b"*%d\r\n%b" % (len(words), parts))
        return self._answer()

    def _answer(self) -> Any:
        line = self._line()
        kind, rest = line[0], line[1:]
        if kind == "-":
            raise ConnectionError(rest)
        if kind == "*":
            return [self._answer() for _ in range(int(rest))]
        return self._line() if kind == "$" else rest  # none of these texts has a line break

    def _line(self) -> str:
        line = self._answers.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("Redis closed the connection")
        return line[:-2]

    def close(self) -> None:
        self._answers.close()
        self._socket.close()


class Leader(probing.Client):
    """The server that the Sentinel at an address names."""

    def __init__(self, address: str) -> None:
        with closing(Connection(address, "SENTINEL_PORT")) as sentinel:
            host, _ = sentinel.ask("sentinel", "get-master-addr-by-name", GROUP)
        self._server = Connection(host, "REDIS_PORT")

    def _confirmed(self, *command: str) -> None:
        self._server.ask(*command)
        if not int(self._server.ask("wait", 1, 1000)):
            raise ConnectionError("no replica has confirmed the write")

    def write(self, number: int) -> None:
        self._confirmed("rpush", KEY, f"{probing.ID}:{number}")

    def read(self) -> Iterator[int]:
        self._confirmed("rpush", KEY, "read")  # a former leader has no replica
        for first in itertools.count(0, PAGE):
            page = self._server.ask("lrange", KEY, first, first + PAGE - 1)
            pairs = (each.partition(":") for each in page)
            yield from (int(number) for probe, _, number in pairs if probe == probing.ID)
            if len(page) < PAGE:
                return

    def clean(self) -> None:
        self._confirmed("unlink", KEY)

    def close(self) -> None:
        self._server.close()


if __name__ == "__main__":
    probing.main(Leader)
