"""HTTP connections: proxies, certificates, logins and time limits, the same for every client.

By itself `requests` takes these from the environment: it asks a proxy for machines that the proxy
cannot reach, and replaces given credentials by those in ~/.netrc.

A credential goes only to the exact origin that it is for. A session follows no redirect, and a
`Login` adds nothing to a request for another scheme, host or port.
"""

import os
import ssl
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import ip_address
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import requests
import urllib3
from requests.adapters import HTTPAdapter
from requests.auth import AuthBase
from requests.utils import get_environ_proxies

from holdfast import private_authorities

CONNECT_SECONDS = 5.0
"""How long a connection may take to come about."""

PIECE_BYTES = 4096
MOST_BYTES = 1 << 20
USUAL_PORTS = {"http": 80, "https": 443}


Verify = bool | str
"""Whose certificates are accepted: those of whom the machine trusts, of a PEM file, or any."""


class BadAnswer(requests.RequestException):
    """The answer is too long, or takes too long."""


@dataclass(frozen=True, slots=True)
class Answer:
    """A complete answer."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    def text(self, most: int = 200) -> str:
        """Return the beginning of what it says."""
        return self.body.decode(errors="replace").strip()[:most]


class Origin(NamedTuple):
    """The scheme, host and port of a URL."""

    scheme: str
    host: str
    port: int


@lru_cache(64)
def origin_of(url: str) -> Origin | None:
    """Return where `requests` connects for the URL; None if it is not a valid http or https URL.

    `urlsplit` can find another host, for example behind a backslash.
    """
    try:
        parts = urllib3.util.parse_url(requests.Request("GET", url).prepare().url or "")
    except requests.RequestException, ValueError:
        return None
    if parts.scheme not in USUAL_PORTS or not parts.host:
        return None
    port = USUAL_PORTS[parts.scheme] if parts.port is None else parts.port
    return Origin(parts.scheme, parts.host, port)


class Login(AuthBase):
    """A credential for the origin of `url` alone: headers, or an authentication of `requests`."""

    def __init__(self, url: str, credential: AuthBase | Mapping[str, str]) -> None:
        self._origin, self._credential = origin_of(url), credential

    def at(self, url: str) -> Login:
        """Return the same credential for another origin, such as that of the leading master."""
        return Login(url, self._credential)

    def __call__(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        if self._origin is None or origin_of(request.url or "") != self._origin:
            return request
        if isinstance(self._credential, Mapping):
            request.headers.update(self._credential)
            return request
        return self._credential(request)


class _Session(requests.Session):
    """A session that follows no redirect. `requests` would send the body and most headers on."""

    def get_redirect_target(self, resp: requests.Response) -> None:
        return None


def open_session(
    verify: Verify = True,
    proxies: Mapping[str, str] | None = None,
    adapter: HTTPAdapter | None = None,
    login: Login | None = None,
) -> requests.Session:
    """Return a session that asks directly, unless `proxies` are given: see `proxies_for`."""
    private_authorities.accept()
    session = _Session()
    session.auth = login
    session.trust_env = False
    session.verify = trusted() if verify is True else verify
    session.proxies = dict(proxies or {})
    adapter = adapter or HTTPAdapter(pool_maxsize=8)
    session.mount("http://", adapter)
    session.mount("https://", adapter)
    return session


def proxies_for(url: str) -> dict[str, str]:
    """Return what `http_proxy`, `https_proxy` and `no_proxy` say of the URL.

    Nothing for this machine itself, all of 127.0.0.0/8, which no proxy can reach. It is for what is
    outside of the cluster; masters, agents and tasks are never asked through a proxy.
    """
    return {} if is_loopback(urlsplit(url).hostname or "") else get_environ_proxies(url)


def is_loopback(host: str) -> bool:
    """Return whether the host is this machine itself, by its address or as `localhost`."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def trusted() -> Verify:
    """Return whom this machine trusts: a file or folder, True for those that `requests` knows."""
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        if os.environ.get(name):
            return os.environ[name]
    paths = ssl.get_default_verify_paths()
    return paths.cafile or True


def within[T](seconds: float, exchange: Callable[[], T]) -> T:
    """Return or raise what `exchange` does, in a thread of its own.

    Raises requests.ReadTimeout after so many seconds, however the other side drags it out. The
    thread is then left to end by itself.
    """
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(exchange())
        except BaseException as error:  # noqa: BLE001 - the caller gets it
            result.set_exception(error)

    threading.Thread(target=run, name="exchange", daemon=True).start()
    if not wait([result], seconds).done:
        raise requests.ReadTimeout(f"no complete answer within {seconds:g} s")
    return result.result()


def ask(
    session: requests.Session,
    method: str,
    url: str,
    seconds: float,
    most_bytes: int = MOST_BYTES,
    json: Any = None,
    data: bytes | None = None,
    headers: Mapping[str, str] | None = None,
) -> Answer:
    """Return the answer, taken in within so many seconds, all of it. No redirection is followed.

    The time limit of `requests` is for each piece: who sends a byte now and then is never done.
    Raises requests.RequestException.
    """
    deadline = time.monotonic() + seconds
    with session.request(
        method,
        url,
        json=json,
        data=data,
        headers={
            "Accept": "application/json",
            "Accept-Encoding": "identity",
            **(headers or {}),
        },
        timeout=(min(CONNECT_SECONDS, seconds), seconds),
        allow_redirects=False,
        stream=True,
    ) as response:
        body = bytearray()
        try:
            while piece := response.raw.read1(PIECE_BYTES, decode_content=False):
                body += piece
                if len(body) > most_bytes:
                    raise BadAnswer(f"answers with more than {most_bytes} bytes")
                if time.monotonic() > deadline:
                    raise BadAnswer(f"takes more than {seconds:g} s to answer")
        except urllib3.exceptions.HTTPError as error:
            raise requests.ConnectionError(error) from error
        return Answer(response.status_code, response.headers, bytes(body))
