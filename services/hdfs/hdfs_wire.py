"""Speaks with name nodes and data nodes as Hadoop's own client does, for files of one small block.

Over WebHDFS, a write that waits for a frozen node would block a thread of another data node's web
server, which also answers its checks. The numbers of fields are those of Hadoop's .proto files.
It needs Python 3.8 or later and nothing else. All functions raise OSError.
"""

import io
import os
import pwd
import socket
import struct
import zlib
from collections import defaultdict
from contextlib import contextmanager
from typing import Any, BinaryIO, Dict, Iterator, List, Sequence, Tuple, Union

PROTOCOL = b"org.apache.hadoop.hdfs.protocol.ClientProtocol"
GREETING = b"hrpc\x09\0\0"  # the version, the class of service, and no authentication
PROTOCOL_BUFFERS, CONTEXT_CALL = 2, 5
TRANSFER_VERSION, WRITE_BLOCK, READ_BLOCK = 28, 80, 81
NEW_PIPELINE, CRC_32, CHUNK = 6, 1, 512
CLIENT = b"holdfast-probe-" + os.urandom(8).hex().encode()

Message = Dict[int, List[Any]]
"""The values of each field: numbers, or bytes."""


class Broken(ConnectionError):
    """The data node with this index in the pipeline has failed."""

    def __init__(self, index: int, why: str) -> None:
        super().__init__(why)
        self.index = index


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def sized(data: bytes) -> bytes:
    return varint(len(data)) + data


def encode(*fields: Tuple[int, Union[int, bytes]]) -> bytes:
    return b"".join(
        varint(number << 3) + varint(value)
        if isinstance(value, int)
        else varint(number << 3 | 2) + sized(value)
        for number, value in fields
    )


def take(stream: BinaryIO, size: int) -> bytes:
    data = stream.read(size)
    if len(data) < size:
        raise ConnectionError("the node has closed the connection")
    return data


def take_varint(stream: BinaryIO) -> int:
    (byte,) = take(stream, 1)
    return byte if byte < 128 else byte & 127 | take_varint(stream) << 7


def take_sized(stream: BinaryIO) -> bytes:
    return take(stream, take_varint(stream))


def decode(data: bytes) -> Message:
    found: Message = defaultdict(list)
    stream = io.BytesIO(data)
    while stream.tell() < len(data):
        number, kind = divmod(take_varint(stream), 8)
        if kind in (0, 2):
            found[number].append(take_sized(stream) if kind else take_varint(stream))
        else:
            found[number].append(int.from_bytes(take(stream, 8 if kind == 1 else 4), "little"))
    return found


def connected(host: str, port: int, seconds: float) -> socket.socket:
    connection = socket.create_connection((host, port), seconds)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


class NameNode:
    """A connection as the user of this process."""

    def __init__(self, host: str, port: int, seconds: float) -> None:
        self._socket = connected(host, port, seconds)
        self._stream = self._socket.makefile("rb")
        self._id, self._calls = os.urandom(16), 0
        user = encode((1, pwd.getpwuid(os.getuid()).pw_name.encode()))
        self._socket.sendall(GREETING + self._frame(CONTEXT_CALL, encode((2, user), (3, PROTOCOL))))

    def _frame(self, call: int, *messages: bytes) -> bytes:
        header = encode((1, PROTOCOL_BUFFERS), (2, 0), (3, call), (4, self._id))
        body = b"".join(map(sized, (header, *messages)))
        return struct.pack(">i", len(body)) + body

    def ask(self, method: str, *fields: Tuple[int, Union[int, bytes]]) -> Message:
        self._calls += 1
        what = encode((1, method.encode()), (2, PROTOCOL), (3, 1))
        self._socket.sendall(self._frame(2 * self._calls, what, encode(*fields)))
        take(self._stream, 4)  # the length of all
        header = decode(take_sized(self._stream))
        if header[2] != [0]:
            why = b"".join(header[5] or header[4]).decode(errors="replace")
            raise OSError(f"{method}: {why.strip().splitlines()[0]:.200}")
        return decode(take_sized(self._stream))

    def close(self) -> None:
        self._stream.close()
        self._socket.close()


def address_of(data_node: bytes) -> Tuple[str, int]:
    """Return the node's IP address and port. Its host name is outdated after a move."""
    told = decode(decode(data_node)[1][0])
    return told[1][0].decode(), told[4][0]


def header_of(located: Message) -> bytes:
    """Return the header of an operation on a block: the block, its token, and this client."""
    return encode((1, encode((1, located[1][0]), (2, located[5][0]))), (2, CLIENT))


@contextmanager
def operation(
    nodes: Sequence[bytes], code: int, request: bytes, seconds: float
) -> Iterator[Tuple[socket.socket, BinaryIO]]:
    """Begin an operation at the first of the nodes, which passes a write on to the others."""
    names = ["{}:{}".format(*address_of(each)) for each in nodes]
    try:
        with connected(*address_of(nodes[0]), seconds) as node, node.makefile("rb") as stream:
            node.sendall(struct.pack(">HB", TRANSFER_VERSION, code) + sized(request))
            answer = decode(take_sized(stream))
            if answer[1] != [0]:
                bad = b"".join(answer[2]).decode()
                index = names.index(bad) if bad in names else 0
                raise Broken(index, f"the data node {names[index]} has failed")
            yield node, stream
    except Broken:
        raise
    except ConnectionError as error:
        raise Broken(0, f"the data node {names[0]}: {error}") from None


def packet(sequence: int, offset: int, data: bytes) -> bytes:
    """An empty packet is the last one."""
    head = struct.pack("<BqBqB?Bi", 0x09, offset, 0x11, sequence, 0x18, not data, 0x25, len(data))
    payload = struct.pack(">I", zlib.crc32(data)) + data if data else b""
    return struct.pack(">iH", 4 + len(payload), len(head)) + head + payload


def write_block(located: Message, content: bytes, seconds: float) -> bytes:
    """Write a new block of up to CHUNK bytes to all its nodes, and return it with its length."""
    nodes = located[3]
    request = encode(
        (1, header_of(located)),
        *((2, each) for each in nodes[1:]),
        (4, NEW_PIPELINE),
        (5, len(nodes)),
        (6, 0),
        (7, 0),
        (8, 0),
        (9, encode((1, CRC_32), (2, CHUNK))),
        *((11, each) for each in located[7][:1]),  # the types of storage
        *((12, each) for each in located[7][1:]),
    )
    with operation(nodes, WRITE_BLOCK, request, seconds) as (node, stream):
        for sequence, data in enumerate((content, b"")):
            node.sendall(packet(sequence, sequence * len(content), data))
            replies = decode(take_sized(stream))[2]
            if replies != [0] * len(nodes):
                index = next((at for at, reply in enumerate(replies) if reply), 0)
                raise Broken(index, f"the data node {address_of(nodes[index])[0]} has failed")
    block = decode(located[1][0])
    return encode(*((number, block[number][0]) for number in (1, 2, 3)), (4, len(content)))


def read_block(located: Message, node: bytes, seconds: float) -> bytes:
    """Return the content of a block that `write_block` has written, from one of its nodes."""
    request = encode((1, header_of(located)), (2, 0), (3, decode(located[1][0])[4][0]))
    with operation([node], READ_BLOCK, request, seconds) as (connection, stream):
        size, head = struct.unpack(">iH", take(stream, 6))
        take(stream, head)
        checksum, content = take(stream, 4), take(stream, size - 8)
        if checksum != struct.pack(">I", zlib.crc32(content)):
            raise Broken(0, f"the copy at {address_of(node)[0]} has a wrong checksum")
        take(stream, sum(struct.unpack(">iH", take(stream, 6))) - 4)  # the last packet
        connection.sendall(sized(encode((1, 0))))  # otherwise the node logs an error
    return content
