"""Sends many calls on one connection before it reads their answers, as Mesos' own library does.

A master takes them in their order. One by one, each call would wait for the network and the master,
and a step with hundreds of acknowledgements would last for seconds.
"""

import contextlib
import io
import os
import re
import time
from collections.abc import Sequence
from dataclasses import dataclass
from http.client import HTTPException, HTTPResponse
from urllib.parse import urlsplit

import requests
import urllib3
from urllib3.connection import HTTPConnection

from holdfast.http_session import CONNECT_SECONDS
from holdfast.mesos.tls import MesosTlsConnection

MOST_CALLS = 100
"""At once. Their answers fit the buffers of a connection, so the master never waits for us."""

IDLE_SECONDS = 2.0
"""An older connection is not used again: a proxy might close it just when calls are on it."""

AGAIN_SECONDS = 60.0
"""After a failure calls go one by one for so long: a proxy may not bear more."""

_REASON_BYTES = 2000
_ACCEPTED = re.compile(
    rb"HTTP/1\.1 202 [^\r]*\r\n(?:Date: [^\r]*\r\n)?Content-Length: 0\r\n(?:Date: [^\r]*\r\n)?\r\n"
)
"""The usual answer of a master. `http.client` reads all others, in many times as long."""


class NotConnected(Exception):
    """Nothing was sent."""


@dataclass(frozen=True, slots=True)
class Answers:
    """The status and text of the answers to the first calls.

    The other calls had no effect, unless the connection has `failed` with so many `calls` on it.
    """

    answers: Sequence[tuple[int, str]]
    failed: Exception | None = None
    calls: int = 0


class Pipeline:
    """Has the credentials and the trust of the session. Used by one thread at a time."""

    def __init__(self, session: requests.Session, answer_seconds: float) -> None:
        self._session, self._answer_seconds = session, answer_seconds
        self._connection: HTTPConnection | None = None
        self._url, self._used, self._not_before = "", 0.0, 0.0

    @property
    def is_in_use(self) -> bool:
        """Whether it has a connection that was used a moment ago."""
        return self._connection is not None and time.monotonic() - self._used < IDLE_SECONDS

    def post(self, url: str, headers: dict[str, str], bodies: Sequence[bytes]) -> Answers:
        """Send at most MOST_CALLS requests. Raises NotConnected.

        A new connection gets only the first one, whose answer shows whether it stays open.
        """
        if time.monotonic() < self._not_before:
            raise NotConnected
        former = self._connection
        try:
            head = self._head(url, headers)
            connection = self._connected(url)
        except (OSError, ValueError, urllib3.exceptions.HTTPError) as error:
            self.close()
            raise NotConnected from error
        bodies = bodies if connection is former else bodies[:1]
        answers: list[tuple[int, str]] = []
        try:
            parts = (b"%s%d\r\n\r\n%s" % (head, len(body), body) for body in bodies)
            connection.sock.sendall(b"".join(parts))
            with connection.sock.makefile("rb") as stream:
                stays_open = True
                while stays_open and len(answers) < len(bodies):
                    status, text, stays_open = _read(stream)
                    answers.append((status, text))
        except (OSError, HTTPException) as error:
            self.close(AGAIN_SECONDS)
            return Answers(answers, error, len(bodies))
        if not stays_open:  # then the server takes no further request (RFC 9112, section 9.6)
            self.close(0.0 if connection is former else AGAIN_SECONDS)
        self._used = time.monotonic()
        return Answers(answers)

    def close(self, seconds: float = 0.0) -> None:
        """Close the connection, and open none for so long."""
        self._not_before = time.monotonic() + seconds
        connection, self._connection = self._connection, None
        if connection is not None:
            with contextlib.suppress(OSError):
                connection.close()

    def _head(self, url: str, headers: dict[str, str]) -> bytes:
        """Return a request up to the value of its last header, `Content-Length`."""
        request = self._session.prepare_request(requests.Request("POST", url, headers))
        request.headers.pop("Content-Length", None)
        request.headers["Accept-Encoding"] = "identity"
        request.headers["Host"] = urlsplit(url).netloc.rpartition("@")[2]
        lines = [f"{name}: {value}" for name, value in request.headers.items()]
        if any("\r" in line or "\n" in line for line in lines):
            raise ValueError("a header has a line break")
        text = "\r\n".join([f"POST {request.path_url} HTTP/1.1", *lines, "Content-Length: "])
        return text.encode("latin-1")

    def _connected(self, url: str) -> HTTPConnection:
        known = self._connection
        is_fresh = url == self._url and self.is_in_use
        if known is not None and is_fresh and known.is_connected:
            return known
        self.close()
        self._url, self._connection = url, self._new(url)
        self._connection.connect()
        self._connection.sock.settimeout(self._answer_seconds)
        return self._connection

    def _new(self, url: str) -> HTTPConnection:
        parts, verify = urlsplit(url), self._session.verify
        if parts.scheme != "https":
            return HTTPConnection(parts.hostname or "", parts.port, timeout=CONNECT_SECONDS)
        trusted = requests.utils.DEFAULT_CA_BUNDLE_PATH if verify is True else verify or None
        is_folder = trusted is not None and os.path.isdir(trusted)
        own = self._session.cert
        certificate, key = own if isinstance(own, tuple) else (own, None)
        return MesosTlsConnection(
            parts.hostname or "",
            parts.port,
            timeout=CONNECT_SECONDS,
            cert_reqs="CERT_REQUIRED" if trusted else "CERT_NONE",
            ca_certs=None if is_folder else trusted,
            ca_cert_dir=trusted if is_folder else None,
            cert_file=certificate,
            key_file=key,
        )


def _read(stream: io.BufferedReader) -> tuple[int, str, bool]:
    """Return the status and text of the next answer, and whether the connection stays open."""
    if usual := _ACCEPTED.match(stream.peek(1)):
        stream.read(usual.end())
        return 202, "", True
    answer = HTTPResponse(_Lent(stream))  # type: ignore[arg-type]
    answer.begin()
    text = answer.read(_REASON_BYTES)
    if not answer.will_close and answer.read(_REASON_BYTES * 100) and answer.read(1):
        raise HTTPException(f"an answer with status {answer.status} does not end")
    reason = text.decode(errors="replace").strip() or answer.reason
    return answer.status, reason, not answer.will_close


class _Lent:
    """The stream for one `HTTPResponse`, which takes it from a socket and closes it at its end."""

    def __init__(self, stream: io.BufferedReader) -> None:
        self.read, self.readline, self.readinto = stream.read, stream.readline, stream.readinto

    def makefile(self, mode: str) -> _Lent:
        return self

    def close(self) -> None:
        """Further answers follow."""

    flush = close
