"""A kazoo client that fails fast, and messages for wrong ZooKeeper addresses."""

import contextlib
import logging
import re
import selectors
import socket
import ssl
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

from kazoo.client import KazooClient
from kazoo.exceptions import (
    ConnectionClosedError,
    ConnectionDropped,
    ConnectionLoss,
    NoAuthError,
    NodeExistsError,
    NoNodeError,
    OperationTimeoutError,
    SessionExpiredError,
    SessionMovedError,
    ZookeeperError,
)
from kazoo.handlers.threading import SequentialThreadingHandler
from kazoo.handlers.utils import selector_select
from kazoo.protocol.connection import AUTH_XID, ConnectionHandler
from kazoo.protocol.serialization import Auth, Connect, GetChildren, GetData
from kazoo.protocol.states import KeeperState
from kazoo.retry import KazooRetry
from kazoo.security import ACL, make_digest_acl

from holdfast import private_authorities
from holdfast.netloc import netloc
from holdfast.zookeeper.multi_read import MultiRead

DEFAULT_PORT = 2181

_READS_IN_FLIGHT = 500
_READS_IN_REQUEST = 100
_MOST_PROBES = 2

_quiet = logging.getLogger("holdfast.kazoo")
_quiet.setLevel(logging.ERROR)  # kazoo logs every attempt; our callers report a problem once


class ZkAddressError(ValueError):
    """The text is not the address of a ZooKeeper ensemble."""


@dataclass(frozen=True, slots=True)
class ZkAddress:
    """`hosts` is "a:2181,b:2181", `path` is absolute ("/" if missing), `auth` an optional digest
    login.
    """

    hosts: str
    path: str
    auth: str | None = None

    def __str__(self) -> str:
        """Return the address without the login."""
        return self.hosts + self.path.rstrip("/")


@dataclass(frozen=True, slots=True)
class ZkTls:
    """PEM files: `ca` signed the servers' certificates; ours are for servers that require one."""

    ca: str
    certificate: str | None = None
    key: str | None = None

    def context(self) -> ssl.SSLContext:
        """Return the TLS context. Raises ssl.SSLError or OSError if a file is invalid or
        unreadable.
        """
        private_authorities.accept()
        context = ssl.create_default_context(cafile=self.ca)
        if self.certificate:
            context.load_cert_chain(self.certificate, self.key)
        return context


class NotSent(ConnectionClosedError):  # type: ignore[misc]
    """There is no connection to ZooKeeper, so the request was not sent or queued."""


DISCONNECTED = (
    ConnectionClosedError,
    ConnectionLoss,
    OperationTimeoutError,
    SessionExpiredError,
    SessionMovedError,
)
"""Exceptions of kazoo that mean: the connection failed, not the request."""


class FailFastClient(KazooClient):  # type: ignore[misc]
    """Refuses requests without a connection, and gives up early on servers that do not answer.

    kazoo >= 2.7 queues such requests and sends them when ZooKeeper answers again: much later than
    the caller expects, and perhaps after another scheduler took over.
    """

    def __init__(self, *, patience: float, reads_many: bool = False, **options: Any) -> None:
        """With `reads_many`, each new connection asks its server whether it knows `multiRead`."""
        super().__init__(handler=_ImpatientHandler(patience), **options)
        self.probes_left = _MOST_PROBES if reads_many else 0
        self.has_multi_read = False
        self._connection = _ImpatientConnection(
            self, self._conn_retry.copy(), logger=self.logger, patience=patience
        )

    def make_path(self, path: str, acl: Sequence[ACL] | None = None) -> None:
        """Create an empty node and those above it, unless they exist.

        Use this instead of kazoo's `ensure_path` and `makepath`, which fail below the folder of
        another user: since 3.8.4 and 3.9.2, ZooKeeper refuses `exists` for a node that the client
        may not read. It never refuses that for a missing node.
        """
        try:
            if self.exists(path) is not None:
                return
        except NoAuthError:
            return
        self.make_path(path.rpartition("/")[0] or "/", acl)
        with contextlib.suppress(NodeExistsError):  # another client created it just now
            self.create(path, acl=acl)

    def get_each(self, paths: Sequence[str]) -> Iterator[tuple[str, Any]]:
        """Yield each path that exists with the result of `get`, in their order."""
        return self._each([GetData(path, None) for path in paths])

    def get_children_of_each(self, paths: Sequence[str]) -> Iterator[tuple[str, Any]]:
        """Yield each path that exists with the result of `get_children`, in their order."""
        return self._each([GetChildren(path, None) for path in paths])

    def _each(self, reads: Sequence[Any]) -> Iterator[tuple[str, Any]]:
        """Send many reads without waiting for each. Raises kazoo's exceptions."""
        together = self.has_multi_read
        size = _READS_IN_REQUEST if together else 1
        pending: deque[tuple[Sequence[Any], Any]] = deque()
        for start in range(0, len(reads), size):
            some, request = reads[start : start + size], self.handler.async_result()
            self._call(MultiRead(some) if together else some[0], request)
            pending.append((some, request))
            if len(pending) * size >= _READS_IN_FLIGHT:
                yield from _answers(*pending.popleft(), together)
        while pending:
            yield from _answers(*pending.popleft(), together)

    def _call(self, request: Any, async_object: Any) -> Any:
        if self._state == KeeperState.CONNECTING:
            async_object.set_exception(NotSent("not connected to ZooKeeper"))
            return False
        return super()._call(request, async_object)


def _answers(reads: Sequence[Any], request: Any, together: bool) -> Iterator[tuple[str, Any]]:
    if together:
        results = request.get()
    else:
        request.wait()
        results = [request.exception or request.value]
    for read, result in zip(reads, results, strict=True):
        if not isinstance(result, Exception):
            yield read.path, result
        elif not isinstance(result, NoNodeError):
            raise result


_POLL = SimpleNamespace(
    DefaultSelector=selectors.PollSelector,
    EVENT_READ=selectors.EVENT_READ,
    EVENT_WRITE=selectors.EVENT_WRITE,
)


class _ImpatientHandler(SequentialThreadingHandler):  # type: ignore[misc]
    """Waits only `patience` seconds for a TCP connection; kazoo waits for a whole session
    timeout.
    """

    def __init__(self, patience: float) -> None:
        super().__init__()
        self._patience = patience

    def create_connection(self, *args: Any, **kwargs: Any) -> Any:
        return super().create_connection(*args, **{**kwargs, "timeout": self._patience})

    def select(self, *args: Any, **kwargs: Any) -> Any:
        """kazoo creates four selectors for each request.

        Those of poll() need no system calls to create: reading ten thousand records takes a third
        less CPU.
        """
        return selector_select(*args, **kwargs, selectors_module=_POLL)


class _ImpatientConnection(ConnectionHandler):  # type: ignore[misc]
    """Waits only `patience` seconds for the answer to the handshake.

    A ZooKeeper server that has just started can accept a connection and never answer. kazoo would
    wait for a whole session timeout, and lose the session.
    """

    def __init__(self, *args: Any, patience: float, **options: Any) -> None:
        super().__init__(*args, **options)
        self._patience = patience

    def _invoke(self, timeout: float, request: Any, *args: Any, **options: Any) -> Any:
        answer = super()._invoke(min(timeout, self._patience), request, *args, **options)
        if isinstance(request, Connect) and answer[0].time_out > 0:  # else the session has expired
            self._probe()
        return answer

    def _probe(self) -> None:
        """Ask whether this server knows `multiRead`, before anything else uses the connection.

        A server before 3.6 refuses it and closes the connection, or does not answer. After two such
        failures in a row, the client stops asking and sends single reads.
        """
        client = self.client
        client.has_multi_read = False
        if not client.probes_left:
            return
        for scheme, login in list(client.auth_data):  # a server may take nothing else before that
            super()._invoke(self._patience, Auth(0, scheme, login), xid=AUTH_XID)
        client.probes_left -= 1
        try:
            super()._invoke(self._patience, MultiRead(()), xid=1)
        except ZookeeperError as error:
            raise ConnectionDropped(f"the server refuses multiRead: {error!r}") from error
        client.has_multi_read, client.probes_left = True, _MOST_PROBES


def parse_zk_address(text: str) -> ZkAddress:
    """Parse `zk://[user:password@]host[:port][,host...][/path]`, also without `zk://`.

    Raises ZkAddressError with a text that contains no password.
    """
    rest = text.removeprefix("zk://")
    auth, at, address = rest.rpartition("@")
    servers, slash, path = address.partition("/")
    shown = re.sub(r"^(\w+://)?.*@", r"\1...@", text)
    if "://" in rest:
        raise ZkAddressError(
            f"{shown!r} is not a ZooKeeper address; expected zk://host:port,host:port/path"
        )
    if at and ":" not in auth:
        raise ZkAddressError(f"{shown!r}: expected user:password before the @")
    hosts = [_host(shown, server) for server in servers.split(",")]
    path = "/" + path.strip("/") if slash else "/"
    if "//" in path:
        raise ZkAddressError(
            f"{shown!r}: the path {path!r} has an empty part; remove the extra slash"
        )
    if "," in path:
        raise ZkAddressError(f"{shown!r}: expected one path, after the last host")
    return ZkAddress(",".join(hosts), path, auth or None)


def new_client(
    hosts: str,
    *,
    session_timeout: float = 10.0,
    auth: str | None = None,
    tls: ZkTls | None = None,
    reads_many: bool = False,
) -> FailFastClient:
    """Return a client that always reconnects; the caller starts and stops it.

    With `auth` ("user:password") only that user can access the nodes it creates. The client refuses
    read-only servers, which lost their ensemble and may have old data.
    """
    return FailFastClient(
        hosts=hosts,
        timeout=session_timeout,
        read_only=False,
        patience=max(1.0, session_timeout / 4),
        reads_many=reads_many,
        connection_retry=KazooRetry(max_tries=-1, delay=0.1, max_delay=1.0),
        auth_data=[("digest", auth)] if auth else None,
        default_acl=[make_digest_acl(*auth.split(":", 1), all=True)] if auth else None,
        logger=_quiet,
        use_ssl=tls is not None,
        ca=tls and tls.ca,
        certfile=tls and tls.certificate,
        keyfile=tls and tls.key,
        check_hostname=tls is not None,
    )


def connect_problem(hosts: str, timeout: float = 2.0, tls: ZkTls | None = None) -> str:
    """Return why no host can be reached; tries each once."""
    problems = []
    for server in hosts.split(","):
        parts = urlsplit("//" + server)
        host = parts.hostname or ""
        try:
            with socket.create_connection((host, parts.port or DEFAULT_PORT), timeout) as plain:
                if tls is not None:
                    with tls.context().wrap_socket(plain, server_hostname=host) as secure:
                        _provoke(secure)
            problems.append(f"{server} accepts connections but does not answer like ZooKeeper")
        except ssl.SSLError as error:
            problems.append(f"TLS with {server} failed: {error}")
        except socket.gaierror:
            problems.append(f"cannot resolve the name {host}")
        except TimeoutError:
            problems.append(f"{server} does not answer")
        except OSError as error:
            problems.append(f"{server}: {(error.strerror or str(error)).lower()}")
    return "; ".join(problems)


def _provoke(secure: ssl.SSLSocket) -> None:
    """Read once more: with TLS 1.3 a server reports a refused or missing client certificate only
    now.
    """
    secure.settimeout(0.5)
    with contextlib.suppress(TimeoutError):
        secure.recv(1)


def _host(text: str, server: str) -> str:
    try:
        parts = urlsplit("//" + server.strip())
        host, port = parts.hostname, parts.port or DEFAULT_PORT
    except ValueError:
        host, port = None, 0
    if not host or parts.path or parts.query:
        raise ZkAddressError(f"{text!r}: expected host or host:port, found {server!r}")
    return netloc(host, port)
