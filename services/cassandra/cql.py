"""A small client of Cassandra's native protocol, for checks that must not start a JVM each time.

It speaks version 4, which all releases from 2.2 on know.
"""

import socket
import ssl
import struct
from typing import List, NamedTuple, Optional, Sequence, Tuple

VERSION = 4
HEADER = struct.Struct(">BBhBI")  # version, flags, stream, opcode, length
TRACED, HAS_PAYLOAD, HAS_WARNINGS = 2, 4, 8
ONE, QUORUM = 1, 4
ERROR, STARTUP, AUTHENTICATE, QUERY, AUTH_RESPONSE = 0, 1, 3, 7, 15
ROWS = 2
LIST, MAP, SET = 0x20, 0x21, 0x22
HAS_GLOBAL_TABLE = 1

Row = Sequence[Optional[bytes]]


class CqlError(OSError):
    """The server has answered, and refuses."""


class Access(NamedTuple):
    """`authority` is the file with the certificate that the server's must be signed with."""

    port: int
    user: str = ""
    password: str = ""
    authority: str = ""


class Connection:
    """Use it in a `with` statement. Without a user it can do no more than find out that the server
    answers, if that wants passwords. Raises OSError."""

    def __init__(self, host: str, access: Access, seconds: float = 5.0) -> None:
        self._socket = _connected(host, access, seconds)
        try:
            name, value = b"CQL_VERSION", b"3.0.0"
            options = struct.pack(">HH", 1, len(name)) + name + struct.pack(">H", len(value))
            told, _ = self._call(STARTUP, options + value)
            if told == AUTHENTICATE and access.user:
                login = f"\0{access.user}\0{access.password}".encode()
                self._call(AUTH_RESPONSE, struct.pack(">i", len(login)) + login)
        except BaseException:
            self._socket.close()
            raise

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_raised: object) -> None:
        self._socket.close()

    def query(self, text: str, consistency: int = ONE) -> List[Row]:
        """Return the rows, if it has any; each value as the bytes that the server sent."""
        body = struct.pack(">I", len(text.encode())) + text.encode()
        body += struct.pack(">HB", consistency, 0)
        _, answer = self._call(QUERY, body)
        return _rows(answer)

    def _call(self, what: int, body: bytes) -> Tuple[int, bytes]:
        self._socket.sendall(HEADER.pack(VERSION, 0, 0, what, len(body)) + body)
        _, flags, _, told, size = HEADER.unpack(self._read(HEADER.size))
        answer = _without_extras(flags, self._read(size))
        if told == ERROR:
            raise CqlError(_message(answer))
        return told, answer

    def _read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            more = self._socket.recv(size - len(data))
            if not more:
                raise ConnectionError("the server closed the connection")
            data += more
        return data


def _connected(host: str, access: Access, seconds: float) -> socket.socket:
    plain = socket.create_connection((host, access.port), seconds)
    if not access.authority:
        return plain
    try:
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.load_verify_locations(access.authority)
        return trust.wrap_socket(plain, server_hostname=host)
    except BaseException:
        plain.close()
        raise


def _message(answer: bytes) -> str:
    return answer[6:].decode(errors="replace")  # after a code, and the length


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data, self._at = data, 0

    def number(self, form: str = "i") -> int:
        (value,) = struct.unpack_from(">" + form, self._data, self._at)
        self._at += struct.calcsize(form)
        return int(value)

    def data(self, size: int) -> Optional[bytes]:
        if size < 0:
            return None
        self._at += size
        return self._data[self._at - size : self._at]

    def rest(self) -> bytes:
        return self._data[self._at :]

    def skip_text(self) -> None:
        self.data(self.number("H"))

    def skip_type(self) -> None:
        kind = self.number("H")
        for _ in range({LIST: 1, SET: 1, MAP: 2}.get(kind, 0)):
            self.skip_type()


def _without_extras(flags: int, body: bytes) -> bytes:
    """Return the message of a frame. The flags tell what comes before it."""
    reader = _Reader(body)
    if flags & TRACED:
        reader.data(16)
    for _ in range(reader.number("H") if flags & HAS_WARNINGS else 0):
        reader.skip_text()
    for _ in range(reader.number("H") if flags & HAS_PAYLOAD else 0):
        reader.skip_text()
        reader.data(reader.number())
    return reader.rest()


def _rows(answer: bytes) -> List[Row]:
    reader = _Reader(answer)
    if reader.number() != ROWS:
        return []
    flags, columns = reader.number(), reader.number()
    if flags & HAS_GLOBAL_TABLE:
        reader.skip_text()
        reader.skip_text()
    for _ in range(columns):
        if not flags & HAS_GLOBAL_TABLE:
            reader.skip_text()
            reader.skip_text()
        reader.skip_text()
        reader.skip_type()
    return [[reader.data(reader.number()) for _ in range(columns)] for _ in range(reader.number())]
