"""A small client of ZooKeeper. It needs Python 3.8 or later and nothing else."""

import socket
import struct
from typing import List, NamedTuple, Optional, Sequence, Tuple

SECONDS = 5.0
SESSION_MS = 30000


def servers(hosts: str) -> List[Tuple[str, int]]:
    """Return the addresses of ZooKeeper that can be resolved. Raises OSError if there is none."""
    found: List[Tuple[str, int]] = []
    last = OSError("no server of ZooKeeper is set")
    for server in hosts.split(","):
        host, _, port = server.partition(":")
        try:
            for *_, address in socket.getaddrinfo(host, int(port or 2181), socket.AF_INET):
                found.append((str(address[0]), int(address[1])))
        except OSError as error:
            last = error  # the name of a machine that is gone may be gone, too
    if not found:
        raise last
    return list(dict.fromkeys(found))


def buffer(data: Optional[bytes]) -> bytes:
    """Return the data as the protocol has it: after its length."""
    return struct.pack(">i", -1 if data is None else len(data)) + (data or b"")


class Node(NamedTuple):
    """`created` is a time in milliseconds. An ephemeral node ends with the session that made it."""

    data: bytes
    created: int
    is_ephemeral: bool


class ZooKeeper:
    """A connection to one of the `hosts` (host:port,...). Methods raise OSError."""

    CREATE, GET, SET, CHILDREN = 1, 4, 5, 8
    NO_NODE, EXISTS = -101, -110
    EVERYONE = struct.pack(">ii", 1, 31)  # one entry: all permissions

    def __init__(self, hosts: str) -> None:
        last: OSError = ConnectionError("no server is known")
        for server in servers(hosts):
            try:
                self.begin(socket.create_connection(server, SECONDS))
                return
            except OSError as error:
                last = error
        raise last

    def begin(self, connection: socket.socket) -> None:
        """Begin a session on the connection."""
        self._socket, self._stream = connection, connection.makefile("rb")
        password, read_only = buffer(bytes(16)), b"\0"
        self._exchange(struct.pack(">iqiq", 0, 0, SESSION_MS, 0) + password + read_only)

    def request(self, kind: int, body: bytes, xid: int = 1) -> Tuple[int, bytes]:
        """Return the code of ZooKeeper's error, 0 for none, and its answer."""
        answer = self._exchange(struct.pack(">ii", xid, kind) + body)
        return struct.unpack_from(">i", answer, 12)[0], answer[16:]

    def _exchange(self, message: bytes) -> bytes:
        self._socket.sendall(buffer(message))
        size = self._stream.read(4)
        length = struct.unpack(">i", size)[0] if len(size) == 4 else 0
        data = self._stream.read(length)
        if not data or len(data) < length:
            raise ConnectionError("ZooKeeper closed the connection")
        return data

    def _ask(self, kind: int, path: str, more: bytes, expected: Sequence[int] = ()) -> bytes:
        """Return the answer; empty if its error is one of `expected`."""
        error, answer = self.request(kind, buffer(path.encode()) + more)
        if error and error not in expected:
            raise OSError(f"ZooKeeper answers {error} for {path}")
        return b"" if error else answer

    def close(self) -> None:
        """Close the connection. The session expires by itself."""
        self._stream.close()
        self._socket.close()

    def _create(self, path: str, data: bytes) -> bool:
        """Create a node, and those above it. Return False if it exists."""
        self.make(path.rpartition("/")[0])
        rights = self.EVERYONE + buffer(b"world") + buffer(b"anyone")
        more = buffer(data) + rights + struct.pack(">i", 0)
        return bool(self._ask(self.CREATE, path, more, [self.EXISTS]))

    def make(self, path: str) -> None:
        """Create an empty node, and those above it, unless they exist."""
        if path and not self.read(path):
            self._create(path, b"")

    def write(self, path: str, data: bytes) -> None:
        """Set the data of a node, which is created if there is none."""
        any_version = buffer(data) + struct.pack(">i", -1)
        while not self._ask(self.SET, path, any_version, [self.NO_NODE]):
            if self._create(path, data):
                return

    def read(self, path: str) -> Optional[Node]:
        """Return the node, None if there is none."""
        answer = self._ask(self.GET, path, b"\0", [self.NO_NODE])
        if not answer:
            return None
        end = 4 + max(struct.unpack_from(">i", answer)[0], 0)
        created, session = struct.unpack_from(">16xq20xq", answer, end)
        return Node(answer[4:end], created, bool(session))

    def set(self, path: str, value: str) -> None:
        self.write(path, value.encode())

    def get(self, path: str) -> str:
        node = self.read(path)
        if not node:
            raise OSError(f"ZooKeeper has no {path}")
        return node.data.decode()

    def children(self, path: str) -> List[str]:
        answer = self._ask(self.CHILDREN, path, b"\0", [self.NO_NODE])
        names, at = [], 4
        while at < len(answer):
            (size,) = struct.unpack_from(">i", answer, at)
            names.append(answer[at + 4 : at + 4 + size].decode())
            at += 4 + size
        return names
