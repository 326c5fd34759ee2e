"""Runs a TCP or HTTP check from the executor, which is in the same network as its tasks.

As in Mesos (checker_process.cpp, health_checker.cpp), status codes from 200 to 399 pass, redirects
are followed, and certificates are not verified. Unlike there, a check never leaves the task's host.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from string import punctuation
from urllib.parse import quote, urljoin, urlsplit

from holdfast_executor import port_users
from holdfast_executor.check_output import shown_line
from holdfast_executor.connection import Connection
from holdfast_executor.contract.port_check import PortCheck
from holdfast_executor.output import TAIL_SIZE
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import CheckResult
from holdfast_executor.stream import ResponseParser, StreamError

MOST_BYTES = 128 * 1024
MOST_REDIRECTS = 10
_USUAL_PORTS = {"http": 80, "https": 443}


class PortCheckRun:
    """A CheckRun that asks the first of the task's addresses that accepts a connection."""

    def __init__(self, reactor: Reactor, check: PortCheck, address: str) -> None:
        self._reactor = reactor
        self._check = check
        self._hosts = tuple(dict.fromkeys((address, "127.0.0.1", "::1")))
        self._connection: Connection | None = None

    def start(self, on_done: Callable[[CheckResult], None]) -> None:
        self._on_done = on_done
        self._redirects = 0
        self._ask(self._check, self._hosts)

    def kill(self) -> None:
        if self._connection is not None:
            self._end(False, "no complete answer" if self._is_open else "no connection")

    def _ask(self, target: PortCheck, hosts: Sequence[str], first_failure: str = "") -> None:
        host = f"[{hosts[0]}]" if ":" in hosts[0] else hosts[0]
        self._url = f"{target.scheme}://{host}:{target.port}{target.path}"
        self._response, self._body, self._received = ResponseParser(), bytearray(), 0
        self._is_open = False

        def on_open() -> None:
            self._is_open = True
            if target.scheme == "tcp":
                self._end(True, "connected")

        def on_end(reason: str) -> None:
            failure = first_failure or self._explained(reason)
            if self._is_open:
                self._judge(reason)
            elif hosts[1:]:
                self._ask(target, hosts[1:], failure)
            else:
                if where := port_users.listening():
                    failure += f"; the instance listens at {where}"
                self._close()
                self._on_done(CheckResult(1, failure))

        self._close()
        try:
            tls = None
            if target.scheme == "https":
                from holdfast_executor.tls import Tls  # ssl is slow to import, and may be missing

                tls = Tls.unverified()
            self._connection = Connection(
                self._reactor, (hosts[0], target.port), tls, self._on_data, on_end, on_open=on_open
            )
        except (OSError, ImportError) as error:
            on_end(str(error))
            return
        if target.scheme != "tcp":
            self._connection.write(
                f"GET {target.path} HTTP/1.1\r\nHost: {host}:{target.port}\r\nAccept: */*\r\n"
                "User-Agent: holdfast-check\r\nConnection: close\r\n\r\n".encode()
            )

    def _on_data(self, data: bytes) -> None:
        self._received += len(data)
        try:
            self._body += self._response.feed(data)
        except StreamError as error:
            self._end(False, str(error))
            return
        if self._response.ended or self._response.status == 204 or self._received > MOST_BYTES:
            self._judge("too much data")

    def _judge(self, why_ended: str) -> None:
        status = self._response.status
        if status is None:
            self._end(False, f"no HTTP answer: {why_ended}")
        elif status // 100 == 3 and not self._check.statuses and (target := self._redirect()):
            self._redirects += 1
            if self._redirects > MOST_REDIRECTS:
                self._end(False, f"more than {MOST_REDIRECTS} redirects")
            else:
                self._ask(target, self._hosts)
        elif any(first <= status <= last for first, last in self._check.statuses or ((200, 399),)):
            self._end(True, f"status {status}")
        else:
            body = self._body[:TAIL_SIZE].decode(errors="replace")
            self._end(False, f"status {status}: {body}" if body else f"status {status}")

    def _redirect(self) -> PortCheck | None:
        """Return where the response leads; None if that is no valid URL on the task's host."""
        try:
            location = quote(self._response.headers["location"], punctuation, "latin-1")
            url = urlsplit(urljoin(self._url, location))
            usual, port = _USUAL_PORTS[url.scheme], url.port
        except (KeyError, ValueError):
            return None
        path = (url.path or "/") + (url.query and f"?{url.query}")
        target = self._check._replace(scheme=url.scheme, port=port or usual, path=path)
        return target if url.hostname in (*self._hosts, "localhost") else None

    def _explained(self, text: str) -> str:
        """Leave out the query, which can contain a token."""
        return shown_line(f"{self._url.partition('?')[0]}: {text}".encode())

    def _end(self, passed: bool, text: str) -> None:
        self._close()
        self._on_done(CheckResult(0 if passed else 1, self._explained(text)))

    def _close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None
