"""Carries DNS packets over UDP and TCP.

The server of dnslib cannot choose the address that it answers from, and closes a connection after
one question.
"""

import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress

from holdfast_cli.admin.dns_log import BadRequests

IDLE_SECONDS = 30.0
"""The idle timeout of a TCP connection. HAProxy closes its idle ones sooner."""
MOST_CONNECTIONS = 200
"""Each keeps a thread. One more ends the connection that has been without a question longest."""
AFTER_ERROR_SECONDS = 0.1
QUESTION_BYTES = 4096
LINUX = sys.platform == "linux"

Respond = Callable[[bytes, bool], bytes]
"""Returns the answer to a packet, which came over TCP or not."""


class Server:
    """Answers in threads of its own, until the process ends."""

    def __init__(self, respond: Respond, bad: BadRequests) -> None:
        self._respond = respond
        self._bad = bad
        self._last_asked: dict[socket.socket, float] = {}
        self._lock = threading.Lock()

    def listen(self, host: str, port: int) -> None:
        """Begin. Raises OSError."""
        six = ":" in host
        family = socket.AF_INET6 if six else socket.AF_INET
        with ExitStack() as on_error:
            udp = on_error.enter_context(socket.socket(family, socket.SOCK_DGRAM))
            if LINUX and six:
                udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            elif LINUX:
                udp.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
            # Port 5353 is also that of mDNS, whose daemons listen on all addresses.
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            both = six and socket.has_dualstack_ipv6()
            tcp = socket.create_server((host, port), family=family, dualstack_ipv6=both)
            on_error.enter_context(tcp)
            udp.bind((host, port))
            on_error.pop_all()
        for work in ((self._datagram, udp), (self._accept, tcp)):
            threading.Thread(target=self._repeat, args=work, daemon=True).start()

    def _repeat(self, step: Callable[[socket.socket], None], listener: socket.socket) -> None:
        while True:
            try:
                step(listener)
            except (OSError, RuntimeError) as error:  # no file or thread is left
                self._bad.add("a client", error)
                time.sleep(AFTER_ERROR_SECONDS)

    def _datagram(self, udp: socket.socket) -> None:
        """Answer from the address that was asked: clients drop all else (RFC 2181, 4.1)."""
        if not LINUX:
            packet, client = udp.recvfrom(QUESTION_BYTES)
            with self._bad.noting(client[0]):
                udp.sendto(self._respond(packet, False), client)
            return
        packet, asked_at, _, client = udp.recvmsg(QUESTION_BYTES, 64)
        # Without the number of the interface, so that the routes choose the way back.
        source = [
            (
                level,
                kind,
                bytes(4) + info[4:] if kind == socket.IP_PKTINFO else info[:16] + bytes(4),
            )
            for level, kind, info in asked_at
        ]
        with self._bad.noting(client[0]):
            udp.sendmsg([self._respond(packet, False)], source, 0, client)

    def _accept(self, tcp: socket.socket) -> None:
        connection, client = tcp.accept()
        with self._lock:
            if len(self._last_asked) >= MOST_CONNECTIONS:
                idle = min(self._last_asked, key=self._last_asked.__getitem__)
                del self._last_asked[idle]
                with suppress(OSError):  # it has just ended by itself
                    idle.shutdown(socket.SHUT_RDWR)
            self._last_asked[connection] = time.monotonic()
        threading.Thread(target=self._converse, args=(connection, client[0]), daemon=True).start()

    def _converse(self, connection: socket.socket, client: str) -> None:
        """Answer all questions of a connection (RFC 7766, 6.2.1), until it ends or is idle."""
        with connection, connection.makefile("rb") as stream:
            with self._bad.noting(client), suppress(TimeoutError, ConnectionError):
                connection.settimeout(IDLE_SECONDS)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while length := stream.read(2):
                    reply = self._respond(stream.read(int.from_bytes(length)), True)
                    connection.sendall(len(reply).to_bytes(2) + reply)
                    with self._lock:
                        self._last_asked[connection] = time.monotonic()
            with self._lock:
                self._last_asked.pop(connection, None)
