"""TCP connections that do not block the loop, and single HTTP POST requests.

A plain start uses `_socket`, because `socket` is slow to import.
"""

from __future__ import annotations

import _socket
import errno
import json
import os
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from holdfast_executor.reactor import READ, WRITE, Reactor, Timer
from holdfast_executor.settings import Settings
from holdfast_executor.stream import ResponseParser, StreamError

if TYPE_CHECKING:
    from holdfast_executor.tls import Tls

READ_SIZE = 64 * 1024
CLOSED = "the other side closed the connection"

KEEPALIVE = (("TCP_KEEPIDLE", 30), ("TCP_KEEPINTVL", 10), ("TCP_KEEPCNT", 3))
"""Keepalive settings: a peer that vanished without closing the connection is noticed after a
minute.
"""


class Connection:
    """A TCP connection to an IP address and port; `tls` None means no encryption.

    `on_data` gets received bytes. `on_end` gets the reason if the connection is lost or the other
    side closes it. `on_sent` is called each time all written data was sent, and `on_open` when the
    other side has accepted the connection.
    """

    def __init__(
        self,
        reactor: Reactor,
        address: tuple[str, int],
        tls: Tls | None,
        on_data: Callable[[bytes], None],
        on_end: Callable[[str], None],
        on_sent: Callable[[], None] = lambda: None,
        name: str = "",
        on_open: Callable[[], None] = lambda: None,
    ) -> None:
        """`name` is the host name that the certificate must have; default: the address."""
        self._reactor = reactor
        self._host = name or address[0]
        self._tls = tls
        self._tls_reads = tls.want_read if tls else ()
        self._tls_writes = tls.want_write if tls else ()
        self._on_data = on_data
        self._on_end = on_end
        self._on_sent = on_sent
        self._on_open = on_open
        self._out = bytearray()
        self._step = self._connected
        self._paused = False
        family = _socket.AF_INET6 if ":" in address[0] else _socket.AF_INET
        new_socket = tls.new_socket if tls else _socket.socket
        self._socket: _socket.socket | None = new_socket(family, _socket.SOCK_STREAM)
        self._socket.setblocking(False)
        self._socket.setsockopt(_socket.SOL_SOCKET, _socket.SO_KEEPALIVE, 1)
        for option, value in KEEPALIVE:
            if hasattr(_socket, option):
                self._socket.setsockopt(_socket.IPPROTO_TCP, getattr(_socket, option), value)
        self._socket.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
        code = self._socket.connect_ex(address)
        if code not in (0, errno.EINPROGRESS):
            reason = os.strerror(code)
            self._reactor.call_later(0, lambda: self._end(reason))
        else:
            self._reactor.watch(self._socket.fileno(), WRITE, self._turn)

    @property
    def unsent(self) -> int:
        """Return how many bytes are not sent yet."""
        return len(self._out)

    def write(self, data: bytes) -> None:
        """Send the data as soon as possible."""
        self._out += data
        self._soon()

    def pause(self, paused: bool) -> None:
        """Stop or resume receiving."""
        if self._paused != paused:
            self._paused = paused
            self._soon()

    def close(self) -> None:
        """Close the connection without calling `on_end`."""
        if self._socket is not None:
            self._reactor.unwatch(self._socket.fileno())
            self._socket.close()
            self._socket = None

    def _soon(self) -> None:
        """Continue in the next round of the loop, if already connected."""
        if self._socket is not None and self._step == self._transfer:
            self._reactor.watch(self._socket.fileno(), READ | WRITE, self._turn)

    def _turn(self) -> None:
        """Do everything that is possible without blocking, then wait for the socket."""
        if self._socket is None:
            return
        try:
            events = self._step()
        except OSError as error:
            self._end(error.strerror or str(error))
            return
        if self._socket is not None and events:
            self._reactor.watch(self._socket.fileno(), events, self._turn)
        elif self._socket is not None:
            self._reactor.unwatch(self._socket.fileno())

    def _connected(self) -> int:
        assert self._socket is not None
        code = self._socket.getsockopt(_socket.SOL_SOCKET, _socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
        self._on_open()
        if self._tls is None:
            self._step = self._transfer
        else:
            try:
                self._socket = self._tls.wrap(self._socket, self._host)
            except ValueError as error:
                raise OSError(str(error)) from None
            self._step = self._handshake
        return self._step()

    def _handshake(self) -> int:
        waits = self._attempt(0, self._socket.do_handshake)  # type: ignore[union-attr]
        if waits:
            return waits
        self._step = self._transfer
        return self._transfer()

    def _transfer(self) -> int:
        sending = self._attempt(WRITE, self._send)
        receiving = self._attempt(READ, self._receive)
        # `on_data` can have written more, which is not sent yet.
        return (sending or (WRITE if self._out else 0)) | receiving

    def _attempt(self, event: int, action: Callable[[], None]) -> int:
        """Return the events that the action must wait for; 0 if it is complete."""
        try:
            action()
        except BlockingIOError:
            return event
        except self._tls_reads:
            return READ
        except self._tls_writes:
            return WRITE
        return 0

    def _send(self) -> None:
        had = bool(self._out)
        while self._socket is not None and self._out:
            del self._out[: self._socket.send(self._out)]
        if had:
            self._on_sent()

    def _receive(self) -> None:
        while self._socket is not None and not self._paused:
            data = self._socket.recv(READ_SIZE)
            if not data:
                self._end(CLOSED)
            else:
                self._on_data(data)

    def _end(self, reason: str) -> None:
        if self._socket is not None:
            self.close()
            self._on_end(reason)


def json_request(
    settings: Settings, path: str, message: Mapping[str, object], headers: Sequence[str]
) -> bytes:
    """Return the HTTP request for a call to the agent, with the executor's token if it has one."""
    body = json.dumps(message, separators=(",", ":")).encode()
    length = [f"Content-Length: {len(body)}", "Content-Type: application/json"]
    return request_head(settings, path, [*length, *headers]) + body


def request_head(settings: Settings, path: str, headers: Sequence[str]) -> bytes:
    """Return the head of a POST request to the agent."""
    host = f"[{settings.host}]" if ":" in settings.host else settings.host
    head = [f"POST {path} HTTP/1.1", f"Host: {host}:{settings.port}", *headers]
    if settings.token is not None:
        head.append(f"Authorization: Bearer {settings.token}")
    return "\r\n".join(head).encode("latin-1") + b"\r\n\r\n"


class Post:
    """Sends `request`, passes the body to `on_body`, then calls `on_end(status, error)` once.

    `on_body` is also called for the head of the response, perhaps with no bytes. After a complete
    response `error` is None; otherwise it says what went wrong, and `status` may be None. `timeout`
    seconds apply to everything up to the head of the response, with `whole` also to its body; None
    means no limit. `tls` None means plain HTTP.
    """

    def __init__(
        self,
        reactor: Reactor,
        address: tuple[str, int],
        request: bytes,
        on_body: Callable[[int, bytes], None],
        on_end: Callable[[int | None, str | None], None],
        timeout: float | None,
        whole: bool,
        tls: Tls | None,
    ) -> None:
        self._on_body = on_body
        self._on_end = on_end
        self._whole = whole
        self._ended = False
        self._answered = False
        self._parser = ResponseParser()
        self._timer: Timer | None = (
            None if timeout is None else reactor.call_later(timeout, self._timed_out)
        )
        self._connection = Connection(
            reactor,
            address,
            tls,
            self._on_received,
            lambda reason: self._end(self._parser.status, reason),
        )
        self._connection.write(request)

    def pause(self, paused: bool) -> None:
        """Stop or resume receiving the answer."""
        self._connection.pause(paused)

    def close(self) -> None:
        """Close the connection without calling `on_end`."""
        self._ended = True
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._connection.close()

    def _on_received(self, data: bytes) -> None:
        try:
            body = self._parser.feed(data)
        except StreamError as error:
            self._end(None, str(error))
            return
        status = self._parser.status
        if status is not None:
            if self._timer is not None and not self._whole:
                self._timer.cancel()
            if body or not self._answered:
                self._answered = True
                self._on_body(status, body)
            if self._parser.ended:
                self._end(status, None)

    def _timed_out(self) -> None:
        self._end(self._parser.status, "no answer in time")

    def _end(self, status: int | None, error: str | None) -> None:
        if not self._ended:
            self.close()
            self._on_end(status, error)
