"""Connects the two ends. Each accepts only the certificate of the other."""

from __future__ import annotations

import contextlib
import errno
import queue
import re
import socket
import ssl
import time
from collections import deque
from functools import partial
from typing import NamedTuple

from holdfast_executor.contract.transfer import CONNECTION, ENV_KEYS, NO_TLS, Transfer
from holdfast_executor.linux import memory_file
from holdfast_executor.transfer.faults import Failed, in_thread
from holdfast_executor.transfer.link import Link

LISTEN_SECONDS = 600.0
CONNECT_SECONDS = 60.0
HANDSHAKE_SECONDS = 10.0
MOST_HANDSHAKES = 32
"""A further connection ends the oldest, so strangers that hang cannot keep the sender out."""

_CONTROL, _DATA, _WELCOME = b"c", b"d", b"w"
_DATA_BACKLOG = 8
_BLOCK = re.compile(r"-----BEGIN [A-Z ]+-----.*?-----END [A-Z ]+-----", re.DOTALL)
_PARTIAL_CHAIN, _NO_CHECK_TIME = 0x80000, 0x200000
"""Flags of OpenSSL. The keys belong to one session, so the agents' clocks need not agree."""


class Keys(NamedTuple):
    """The TLS settings of this end, and the certificate of the other in DER."""

    context: ssl.SSLContext
    peer: bytes


class Links(NamedTuple):
    """`data` carries rsync's bytes and may stall; `control` is always read."""

    control: Link
    data: Link


def load_keys(pem: str, sends: bool) -> Keys:
    """Return the keys in the value of ENV_KEYS. They touch no disk."""
    if not ssl.HAS_TLSv1_3:
        raise Failed(
            NO_TLS,
            f"the agent's Python has no TLS 1.3, because it uses {ssl.OPENSSL_VERSION}. Install a"
            " Python with OpenSSL 1.1.1 or later there, and restart its instances",
        )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT if sends else ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= _PARTIAL_CHAIN | _NO_CHECK_TIME
    try:
        key, own, peer = _BLOCK.findall(pem)
        with open(memory_file.create("keys"), "w") as memory:
            memory.write(f"{key}\n{own}\n")
            memory.flush()
            context.load_cert_chain(f"/proc/self/fd/{memory.fileno()}")
        context.load_verify_locations(cadata=peer)
        return Keys(context, ssl.PEM_cert_to_DER_cert(peer))
    except (ValueError, OSError) as error:
        raise Failed(
            CONNECTION,
            f"{ENV_KEYS} must have a key and two certificates ({error}). Start the move again",
        ) from None


def connect(transfer: Transfer, keys: Keys) -> Links:
    """Connect to the receiver, which may not listen yet."""
    deadline = time.monotonic() + CONNECT_SECONDS
    return _started(*(_dial(transfer, keys, role, deadline) for role in (_CONTROL, _DATA)))


def _dial(transfer: Transfer, keys: Keys, role: bytes, deadline: float) -> Link:
    delay = 0.02
    while True:
        try:
            with contextlib.ExitStack() as on_failure:
                address = transfer.host, transfer.port
                connection = socket.create_connection(address, HANDSHAKE_SECONDS)
                on_failure.enter_context(connection)
                link = Link(connection, keys.context, server=False)
                link.greet(keys.peer, role, HANDSHAKE_SECONDS)
                on_failure.pop_all()
                return link
        except OSError as error:
            if time.monotonic() > deadline:
                raise Failed(
                    CONNECTION,
                    f"cannot reach the target at {transfer.host}:{transfer.port}. Allow connections"
                    f" between the agents on the ports of tasks. {error.strerror or error}",
                ) from None
        time.sleep(delay)
        delay = min(delay * 1.5, 1.0)


class Door:
    """The receiver's port. It is closed as soon as the sender has connected."""

    def __init__(self, transfer: Transfer, keys: Keys) -> None:
        self._keys = keys
        self._address = f"{transfer.host}:{transfer.port}"
        self._greeted: queue.Queue[tuple[bytes, Link]] = queue.Queue()
        self._pending: deque[socket.socket] = deque()
        self._open = True
        try:
            self._listener = _listen(transfer.host, transfer.port)
        except OSError as error:
            raise Failed(
                CONNECTION,
                f"cannot listen at {self._address}. Free that port, or check the address of the"
                f" agent. {error.strerror}",
            ) from None
        in_thread(self._accept)

    def wait(self) -> Links:
        """Return the connections of the sender."""
        links: dict[bytes, Link] = {}
        try:
            while not (_CONTROL in links and _DATA in links):
                role, link = self._greeted.get(timeout=CONNECT_SECONDS if links else LISTEN_SECONDS)
                links[role] = link
        except queue.Empty:
            raise Failed(
                CONNECTION,
                f"the source did not connect to {self._address}. Check its task, and allow"
                " connections between the agents on the ports of tasks",
            ) from None
        self._open = False
        self._listener.shutdown(socket.SHUT_RDWR)
        return _started(links[_CONTROL], links[_DATA])

    def _accept(self) -> None:
        while self._open:
            try:
                connection, _ = self._listener.accept()
            except OSError:  # the port was closed, or a stranger gave up early
                time.sleep(0.01)
                continue
            self._pending.append(connection)
            if len(self._pending) > MOST_HANDSHAKES:
                with contextlib.suppress(OSError, IndexError):  # it has ended meanwhile
                    self._pending.popleft().shutdown(socket.SHUT_RDWR)
            in_thread(partial(self._greet, connection))

    def _greet(self, connection: socket.socket) -> None:
        try:
            link = Link(connection, self._keys.context, server=True)
            self._greeted.put((link.greet(self._keys.peer, _WELCOME, HANDSHAKE_SECONDS), link))
        except OSError:  # a stranger gets nothing
            connection.close()
        with contextlib.suppress(ValueError):  # a later connection has pushed it out
            self._pending.remove(connection)


def _started(control: Link, data: Link) -> Links:
    control.start()
    data.start(_DATA_BACKLOG)
    return Links(control, data)


def _listen(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family)
    except OSError as error:
        if error.errno != errno.EADDRNOTAVAIL:
            raise
    # Offers name the agent's --advertise_ip, which may belong to a router.
    return socket.create_server(("", port), family=family)
