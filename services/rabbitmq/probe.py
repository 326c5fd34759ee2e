"""The probe of failure drills: it publishes to quorum queues, and waits for each confirmation.

Each number goes to three queues, which begin with their leaders on different nodes. It speaks
AMQP 0-9-1 itself, and needs Python 3.8 or later and nothing else.
"""

import os
import socket
import ssl
import struct
from contextlib import closing, suppress
from itertools import cycle
from typing import Iterable, Set, Tuple

import probing

QUEUES = [f"holdfast-probe-{index}" for index in range(3)]
FRAME = struct.Struct(">BHI")  # type, channel, size
METHOD, HEADER, BODY = 1, 2, 3
START, START_OK, TUNE, TUNE_OK, OPEN, OPEN_OK = ((10, n) for n in (10, 11, 30, 31, 40, 41))
CLOSE, CLOSE_OK = (10, 50), (10, 51)
CHANNEL, CHANNEL_OK, CHANNEL_CLOSE = (20, 10), (20, 11), (20, 40)
DECLARE, DECLARE_OK, DELETE, DELETE_OK = (50, 10), (50, 11), (50, 40), (50, 41)
QOS, QOS_OK, CONSUME, PUBLISH, RETURN, DELIVER, ACK, NACK = (
    (60, n) for n in (10, 11, 20, 40, 50, 60, 80, 120)
)
CONFIRM, CONFIRM_OK = (85, 10), (85, 11)
DURABLE, MANDATORY, MULTIPLE, NO_WAIT = 2, 1, 1, 8
PERSISTENT = struct.pack(">HB", 0x1000, 2)
MOST_UNACKNOWLEDGED = 65535  # of one consumer
ANSWER_SECONDS = 20.0

Method = Tuple[int, int]


class NoQueue(OSError):
    """A message has come back."""


def short(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()


def long(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


ARGUMENTS = long(
    (short("x-queue-type") + b"S" + long(b"quorum"))
    + (short("x-queue-leader-locator") + b"S" + long(b"client-local"))
    # Each read returns all messages to the queue. RabbitMQ 4 would drop them at the 20th time.
    + (short("x-delivery-limit") + b"I" + struct.pack(">i", 1_000_000))
)


class Node(probing.Client):
    """A connection with one channel, on which RabbitMQ confirms each message."""

    def __init__(self, address: str) -> None:
        self._address, self._published = address, 0
        plain = socket.create_connection((address, int(os.environ["CLIENT_PORT"])), ANSWER_SECONDS)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.load_verify_locations("server.ca")
        self._socket = trust.wrap_socket(plain, server_hostname=address)
        self._stream = self._socket.makefile("rb")
        self._socket.sendall(b"AMQP\0\0\x09\x01")
        self._await(START)
        login = long(os.fsencode(f"\0rabbitmq\0{os.environ['PASSWORD']}"))
        limits = self._call(START_OK, long(b"") + short("PLAIN") + login + short("en_US"), TUNE)
        self._send(TUNE_OK, limits[:6] + bytes(2))  # without heartbeats
        self._call(OPEN, short("/") + bytes(2), OPEN_OK)
        self._call(CHANNEL, bytes(1), CHANNEL_OK)
        self._call(CONFIRM, bytes(1), CONFIRM_OK)

    def _send(self, method: Method, arguments: bytes, *more: Tuple[int, bytes]) -> None:
        channel = int(method[0] != START[0])
        frames = ((METHOD, struct.pack(">HH", *method) + arguments), *more)
        self._socket.sendall(
            b"".join(FRAME.pack(kind, channel, len(data)) + data + b"\xce" for kind, data in frames)
        )

    def _take(self, size: int) -> bytes:
        data = self._stream.read(size)
        if len(data) < size:
            raise ConnectionError("RabbitMQ has closed the connection")
        return data

    def _frame(self) -> Tuple[int, bytes]:
        kind, _, size = FRAME.unpack(self._take(FRAME.size))
        return kind, self._take(size + 1)[:-1]

    def _await(self, wanted: Method) -> bytes:
        """Return the arguments of the next such method. Raises OSError at a refusal."""
        while True:
            kind, data = self._frame()
            method = struct.unpack_from(">HH", data) if kind == METHOD else None
            if method == wanted:
                return data[4:]
            if method in (CLOSE, CHANNEL_CLOSE, RETURN):
                why = data[7 : 7 + data[6]].decode(errors="replace")
                raise NoQueue(why) if method == RETURN else ConnectionError(why)
            if method == NACK:
                raise ConnectionError("RabbitMQ has not taken the message")

    def _call(self, method: Method, arguments: bytes, answer: Method) -> bytes:
        self._send(method, arguments)
        return self._await(answer)

    def _declare(self, queue: str) -> Tuple[int, int]:
        """Return how many messages and consumers the queue has; none if its leader is slow."""
        told = self._call(
            DECLARE, bytes(2) + short(queue) + bytes([DURABLE]) + ARGUMENTS, DECLARE_OK
        )
        return int.from_bytes(told[-8:-4], "big"), int.from_bytes(told[-4:], "big")

    def _publish(self, queues: Iterable[str], body: bytes) -> None:
        """Return once the message is confirmed for each queue."""
        unconfirmed = set()
        for queue in queues:
            header = struct.pack(">HHQ", PUBLISH[0], 0, len(body)) + PERSISTENT
            arguments = bytes(2) + short("") + short(queue) + bytes([MANDATORY])
            self._send(PUBLISH, arguments, (HEADER, header), (BODY, body))
            self._published += 1
            unconfirmed.add(self._published)
        while unconfirmed:
            tag, flags = struct.unpack(">QB", self._await(ACK))
            unconfirmed -= {n for n in unconfirmed if n == tag or (n < tag and flags & MULTIPLE)}

    def write(self, number: int) -> None:
        try:
            self._publish(QUEUES, f"{probing.ID} {number}".encode())
        except NoQueue:
            for queue, address in zip(QUEUES, cycle(probing.ADDRESSES)):  # that node will lead it
                with closing(Node(address)) as node:
                    node._declare(queue)
            raise

    def _numbers(self, queue: str) -> Set[int]:
        """Take all messages up to a new last one. They return when the connection ends."""
        self._declare(queue)
        found: Set[int] = set()
        last, count = b"end " + os.urandom(8).hex().encode(), 0
        self._publish([queue], last)
        messages, consumers = self._declare(queue)
        if consumers or not messages:
            raise ConnectionError(f"another consumer may hold messages of {queue}")
        self._call(QOS, struct.pack(">IHB", 0, MOST_UNACKNOWLEDGED, 0), QOS_OK)
        while True:
            if count % MOST_UNACKNOWLEDGED == 0:
                names = short(queue) + short(f"probe-{count}")
                self._send(CONSUME, bytes(2) + names + bytes([NO_WAIT]) + long(b""))
            self._await(DELIVER)
            self._frame()  # the header
            _, body = self._frame()
            if body == last:
                self._call(CLOSE, struct.pack(">H", 200) + short("") + bytes(4), CLOSE_OK)
                return found
            probe, _, number = body.partition(b" ")
            if probe == probing.ID.encode():
                found.add(int(number))
            count += 1

    def read(self) -> Iterable[int]:
        found = []
        for queue in QUEUES:
            with closing(Node(self._address)) as node:
                found.append(node._numbers(queue))
        return set.intersection(*found)

    def clean(self) -> None:
        for queue in QUEUES:
            self._call(DELETE, bytes(2) + short(queue) + bytes(1), DELETE_OK)

    def close(self) -> None:
        with suppress(OSError):  # without this RabbitMQ logs a warning
            self._socket.settimeout(0)
            self._send(CLOSE, struct.pack(">H", 200) + short("") + bytes(4))
        self._stream.close()
        self._socket.close()


if __name__ == "__main__":
    probing.main(Node, seconds=8, every=0.2, read_seconds=100)
