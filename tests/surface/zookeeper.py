"""A stand-in for ZooKeeper: its wire protocol for one client, without watches and ACLs."""

import socketserver
import struct
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass, replace

CREATE, DELETE, EXISTS, GET, SET, GET_ACL, CHILDREN, SYNC = 1, 2, 3, 4, 5, 6, 8, 9
PING, CHILDREN_WITH_STAT, CHECK, MULTI, CREATE_WITH_STAT, CLOSE = 11, 12, 13, 14, 15, -11
UNIMPLEMENTED, NO_NODE, BAD_VERSION, NODE_EXISTS, NOT_EMPTY = -6, -101, -103, -110, -111
EPHEMERAL, SEQUENTIAL = 1, 2
SESSION = 1


class Refusal(Exception):
    """ZooKeeper's error code is the only argument."""


@dataclass(frozen=True)
class Node:
    data: bytes = b""
    version: int = 0
    owner: int = 0
    created: int = 0


class Reader:
    """Reads the fields of a request."""

    def __init__(self, content):
        self._content, self._at = content, 0

    def numbers(self, form):
        values = struct.unpack_from(form, self._content, self._at)
        self._at += struct.calcsize(form)
        return values

    def number(self):
        return self.numbers("!i")[0]

    def data(self):
        length = max(self.number(), 0)
        return self.numbers(f"{length}s")[0]


def sized(content):
    return struct.pack("!i", len(content)) + content


class Tree:
    """The nodes, by path."""

    def __init__(self):
        self._nodes = {"": Node()}
        self._sequence = 0

    def answer(self, kind, request):
        """Carry out a request, and return the body of the answer. Raises Refusal."""
        if kind in (PING, CLOSE):
            return b""
        if kind == MULTI:
            return self._transaction(request)
        path = request.data().decode().rstrip("/")
        if kind == SYNC:
            return sized(path.encode())
        if kind in (CREATE, CREATE_WITH_STAT):
            path = self._create(path, request)
            return sized(path.encode()) + (b"" if kind == CREATE else self._stat(path))
        if path not in self._nodes:
            raise Refusal(NO_NODE)
        if kind in (SET, DELETE, CHECK):
            return self._change(kind, path, request)
        names = [sized(name.encode()) for name in self._children(path)]
        listed = struct.pack("!i", len(names)) + b"".join(names)
        before_stat = {
            EXISTS: b"",
            GET: sized(self._nodes[path].data),
            GET_ACL: struct.pack("!ii", 1, 31) + sized(b"world") + sized(b"anyone"),
            CHILDREN_WITH_STAT: listed,
        }
        if kind in before_stat:
            return before_stat[kind] + self._stat(path)
        if kind == CHILDREN:
            return listed
        raise Refusal(UNIMPLEMENTED)

    def _create(self, path, request):
        data = request.data()
        for _ in range(request.number()):  # ACLs
            request.number(), request.data(), request.data()
        flags = request.number()
        if flags & SEQUENTIAL:
            self._sequence += 1
            path += f"{self._sequence:010}"
        if path in self._nodes:
            raise Refusal(NODE_EXISTS)
        if path.rpartition("/")[0] not in self._nodes:
            raise Refusal(NO_NODE)
        owner = SESSION if flags & EPHEMERAL else 0
        self._nodes[path] = Node(data, 0, owner, int(time.time() * 1000))
        return path

    def _change(self, kind, path, request):
        node = self._nodes[path]
        data = request.data() if kind == SET else b""
        if request.number() not in (-1, node.version):
            raise Refusal(BAD_VERSION)
        if kind == SET:
            self._nodes[path] = replace(node, data=data, version=node.version + 1)
            return self._stat(path)
        if kind == DELETE:
            if self._children(path):
                raise Refusal(NOT_EMPTY)
            del self._nodes[path]
        return b""

    def _transaction(self, request):
        before, results = dict(self._nodes), []
        try:
            while not (header := request.numbers("!iBi"))[1]:
                results.append(
                    struct.pack("!iBi", header[0], 0, 0) + self.answer(header[0], request)
                )
        except Refusal as refusal:
            self._nodes = before
            codes = [0] * len(results) + [refusal.args[0]]
            results = [struct.pack("!iBii", -1, 0, code, code) for code in codes]
        return b"".join(results) + struct.pack("!iBi", -1, 1, -1)

    def _children(self, path):
        parts = (other.rpartition("/") for other in self._nodes if other)
        return [name for parent, _, name in parts if parent == path]

    def _stat(self, path):
        node = self._nodes[path]
        times = struct.pack("!qqqq", 1, 1, node.created, node.created)
        sizes = struct.pack("!iiq", len(node.data), len(self._children(path)), 1)
        return times + struct.pack("!iiiq", node.version, 0, 0, node.owner) + sizes


@contextmanager
def zookeeper():
    """Serve an empty tree on a free port of this machine, and yield its host:port."""
    tree = Tree()

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self):
            timeout = self._request().numbers("!iqi")[2]
            self._send(struct.pack("!iiq", 0, timeout, SESSION) + sized(bytes(16)) + b"\0")
            while request := self._request():
                number, kind = request.numbers("!ii")
                try:
                    code, body = 0, tree.answer(kind, request)
                except Refusal as refusal:
                    code, body = refusal.args[0], b""
                self._send(struct.pack("!iqi", number, 1, code) + body)

        def _request(self):
            length = self.rfile.read(4)
            return Reader(self.rfile.read(int.from_bytes(length))) if length else None

        def _send(self, content):
            self.wfile.write(sized(content))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
