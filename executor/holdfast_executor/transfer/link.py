"""A TLS connection that carries frames in both directions, with heartbeats."""

from __future__ import annotations

import json
import queue
import select
import socket
import ssl
import struct
import threading
import time
from typing import Any, NamedTuple

from holdfast_executor.transfer.faults import Failed, connection_lost, in_thread

HEARTBEAT_SECONDS = 5.0
SILENCE_SECONDS = 60.0
FAULT_SECONDS = 0.5
"""How long a broken connection waits for the other end's fault, which tells more."""
BUFFER = 1 << 18

BEAT, DATA, END, MESSAGE, FAULT = range(5)
_HEADER = struct.Struct("!BI")


class Message(NamedTuple):
    """A step of the protocol: its name, small values, and bytes."""

    name: str
    values: dict[str, Any]
    blob: bytes


class Link:
    """Any thread may send. TLS works on buffers in memory, so sending never blocks receiving."""

    def __init__(self, connection: socket.socket, context: ssl.SSLContext, server: bool) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.settimeout(None)
        self._socket = connection
        self._readable = select.poll()
        self._readable.register(connection, select.POLLIN)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=server)
        self._tls_lock, self._send_lock = threading.Lock(), threading.Lock()
        self._patience = SILENCE_SECONDS
        self._frames: queue.Queue[tuple[int, bytearray]] = queue.Queue()
        self.closed = threading.Event()
        self.may_close = False

    def greet(self, peer: bytes, word: bytes, patience: float) -> bytes:
        """Shake hands with the owner of that certificate, and exchange a byte. Raises OSError."""
        self._patience = patience
        while True:
            try:
                self._tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                self._socket.sendall(self._outgoing.read())
                self._fill()
        if self._tls.getpeercert(binary_form=True) != peer:
            raise ConnectionError("it has another certificate")
        self._write(word)
        answer = bytes(self._read(1))
        self._patience = SILENCE_SECONDS
        return answer

    def start(self, backlog: int = 0) -> None:
        """Begin to read and to send heartbeats. At most `backlog` frames wait; 0 is any number."""
        self._frames = queue.Queue(backlog)
        in_thread(self._listen)
        in_thread(self._beat)

    def send(self, kind: int, payload: bytes = b"") -> None:
        try:
            self._write(_HEADER.pack(kind, len(payload)) + payload)
        except OSError as error:
            self._broken(error)

    def receive(self) -> tuple[int, bytearray]:
        return self._frames.get()

    def tell(self, name: str, blob: bytes = b"", **values: Any) -> None:
        self.send(MESSAGE, json.dumps([name, values]).encode() + b"\n" + blob)

    def hear(self, *names: str) -> Message:
        """Wait for the next message, which must have one of the names."""
        head, _, blob = bytes(self.receive()[1]).partition(b"\n")
        name, values = json.loads(head)
        if name not in names:
            raise connection_lost(f"it sent {name!r} instead of {names[0]!r}")
        return Message(name, values, blob)

    def _write(self, data: bytes) -> None:
        view = memoryview(data)
        with self._send_lock:
            while view:
                with self._tls_lock:
                    view = view[self._tls.write(view[: 2 * BUFFER]) :]
                    encrypted = self._outgoing.read()
                self._socket.sendall(encrypted)

    def _fill(self) -> None:
        if not self._readable.poll(self._patience * 1000):
            raise TimeoutError(f"it was silent for {self._patience:g} s")
        data = self._socket.recv(BUFFER)
        if not data:
            raise ConnectionError("it closed the connection")
        with self._tls_lock:
            self._incoming.write(data)

    def _read(self, size: int) -> bytearray:
        data = bytearray(size)
        view: Any = memoryview(data)
        read: Any = self._tls.read  # with a buffer it returns a count
        while view:
            try:
                with self._tls_lock:
                    while view:
                        count = read(len(view), view)
                        if not count:
                            raise ConnectionError("it closed the connection")
                        view = view[count:]
            except ssl.SSLWantReadError:
                self._fill()
        return data

    def _listen(self) -> None:
        try:
            while True:
                kind, size = _HEADER.unpack(self._read(_HEADER.size))
                payload = self._read(size)
                if kind == FAULT:
                    code, text = json.loads(payload)
                    raise Failed(code, text, of_peer=True)
                if kind != BEAT:
                    self._frames.put((kind, payload))
        except OSError as error:
            self.closed.set()
            self._broken(error)

    def _beat(self) -> None:
        while not self.closed.wait(HEARTBEAT_SECONDS):
            self.send(BEAT)

    def _broken(self, error: OSError) -> None:
        time.sleep(FAULT_SECONDS)
        if not self.may_close:
            raise connection_lost(error.strerror or error)
