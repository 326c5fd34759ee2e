"""Limits the connections to the API, and the time for each request to arrive.

Otherwise a client that opens many connections and sends nothing would use up the file descriptors
that the scheduler needs for ZooKeeper and Mesos, and block other clients.
"""

import asyncio
import contextlib
import resource
import socket
from dataclasses import dataclass
from typing import Any

import h11
import structlog
from uvicorn.protocols.http.h11_impl import H11Protocol

from holdfast.api.auth.origins import network_of
from holdfast.logs import SparingLog

HEADER_SECONDS = 10.0
"""Seconds from the start of a connection, or the previous answer, to the end of the headers."""
BODY_SECONDS = 60.0
READ_SECONDS = 60.0
"""Seconds for which a client may read nothing of an answer."""

MOST_CONNECTIONS = 1000
OPEN_FILES = 65536

BACKLOG = 100
"""Connections accepted at once: few, so that none is closed before its request was read."""

LIMITS = {h11.IDLE: HEADER_SECONDS, h11.SEND_BODY: BODY_SECONDS}

Client = tuple[str, int]


def most_connections() -> int:
    """Raise the limit of open files; return how many connections leave half of them for
    other uses.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if 0 <= soft < wanted:  # a negative limit means infinity
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    return min(MOST_CONNECTIONS, max(soft, wanted) // 2)


@dataclass(slots=True)
class _Open:
    socket: socket.socket
    network: str
    waits: bool = True
    """While the client sends its request."""
    served: bool = False
    """It has had an answer, and may just be sending the next request."""


class Listener(socket.socket):
    """A listening socket with a limit of connections, a quarter of it for each client.

    At the limit it closes the connection that has waited longest for its request. So clients that
    send their request at once are served.
    """

    def __init__(self, listening: socket.socket, most: int) -> None:
        super().__init__(fileno=listening.detach())
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(READ_SECONDS * 1000))
        self.log = SparingLog(structlog.get_logger("holdfast.api"), lines=1, seconds=600.0)
        self._most = most
        self._open: dict[Client, _Open] = {}
        """Connections in the order of their last change."""

    def accept(self) -> tuple[socket.socket, Any]:
        connection, address = super().accept()
        new = _Open(connection, network_of(address[0]))
        self._open = {key: one for key, one in self._open.items() if one.socket.fileno() >= 0}
        fellows = [key for key, one in self._open.items() if one.network == new.network]
        if len(fellows) >= self._most // 4:
            self._make_room(fellows, new)
        elif len(self._open) >= self._most:
            self._make_room(list(self._open), new)
        self._open[address[:2]] = new
        return connection, address

    def _make_room(self, full: list[Client], new: _Open) -> None:
        self.log.warning(
            "the API has too many connections; closing those without a request",
            connections=len(full),
            client=new.network,
        )
        waiting = [key for key in full if self._open[key].waits]
        if not waiting:
            new.socket.close()
            raise ConnectionAbortedError("all connections are in use")
        longest = next((key for key in waiting if not self._open[key].served), waiting[0])
        with contextlib.suppress(OSError):  # the client closed it
            self._open.pop(longest).socket.shutdown(socket.SHUT_RDWR)

    def note(self, client: Client, waits: bool) -> None:
        """Record whether the client's request is awaited or being answered."""
        if client in self._open:
            one = self._open[client] = self._open.pop(client)
            one.waits, one.served = waits, one.served or not waits


class Protocol(H11Protocol):
    """HTTP/1.1; closes connections whose request does not arrive in time."""

    def __init__(self, listener: Listener, **given: Any) -> None:
        super().__init__(**given)
        self._listener = listener
        self._state: Any = None
        self._is_websocket = False
        self._deadline: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._follow()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        if self._deadline:
            self._deadline.cancel()

    def handle_events(self) -> None:
        super().handle_events()
        self._follow()

    def handle_websocket_upgrade(self, event: h11.Request) -> None:
        """Let the client of a WebSocket take its time, as with `holdfast exec ... | less`."""
        taken = self.transport.get_extra_info("socket")
        taken.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        super().handle_websocket_upgrade(event)
        self._is_websocket = True

    def _follow(self) -> None:
        """Set the deadline of what the client is to send now, once."""
        state: Any = None if self._is_websocket else self.conn.their_state
        if state is self._state:
            return
        self._state = state
        if self._deadline:
            self._deadline.cancel()
        seconds = LIMITS.get(state)
        self._deadline = self.loop.call_later(seconds, self._give_up) if seconds else None
        if self.client:
            self._listener.note(self.client, waits=seconds is not None)

    def _give_up(self) -> None:
        self._listener.log.warning(
            "closed a connection to the API: its request did not arrive in time", client=self.client
        )
        self.transport.abort()
