"""Reads a file from one HTTP server, with limits on each wait.

Errors name hosts alone: any other part of an address can be a credential.
"""

from __future__ import annotations

import base64
import http.client
import queue
import socket
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from urllib.error import URLError
from urllib.parse import quote, unquote_to_bytes, urljoin, urlsplit

from holdfast_executor.contract.downloads import is_http
from holdfast_executor.downloads.proof import MB, Unusable

SILENT_SECONDS = 30.0
"""How long a server may take to answer, and to send the next bytes."""
SLOW_SECONDS = 30.0
SLOW_RATE = 100_000
"""A server is slow if it sends fewer bytes a second, for SLOW_SECONDS."""
MOST_REDIRECTS = 10

_REDIRECTS = (301, 302, 303, 307, 308)
_VALIDATORS = {"ETag": "If-None-Match", "Last-Modified": "If-Modified-Since"}
_KEPT = "!#$%&'()*+,/:;=?@[]~"
_ERRORS = (OSError, ValueError, http.client.HTTPException)


class Slow(Unusable):
    """The server sends, but another one may be faster."""


class Answer:
    """The answer of a server: the file, or that it is `unchanged`.

    `size` is 0 if it is not known. `validators` are the headers that ask whether it has changed.
    """

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self._response = response
        self.unchanged = response.status == http.HTTPStatus.NOT_MODIFIED
        self.size = response.length or 0
        told = {asks: response.headers.get(name, "") for name, asks in _VALIDATORS.items()}
        self.validators = {asks: text for asks, text in told.items() if text and text.isprintable()}

    def chunks(self, on_progress: Callable[[int], None], patient: bool) -> Iterator[bytes]:
        """Yield the file. Raises Unusable; unless `patient`, also Slow."""
        done, before, since = 0, 0, time.monotonic()
        with self._response:
            while chunk := self._read():
                done += len(chunk)
                yield chunk
                on_progress(done)
                lasted = time.monotonic() - since
                if lasted >= SLOW_SECONDS and done != self.size:
                    rate = (done - before) / lasted
                    if rate < SLOW_RATE and not patient:
                        raise Slow(f"too slow ({rate / 1000:.0f} kB/s)")
                    before, since = done, time.monotonic()
        if done < self.size:
            raise Unusable(f"the connection ended after {done} of {self.size} bytes")

    def _read(self) -> bytes:
        try:
            return self._response.read1(MB)
        except _ERRORS as error:
            raise Unusable(in_words(error)) from None


def host_of(uri: str) -> str:
    """Return the host of an address, with its port."""
    return urlsplit(uri.strip()).netloc.rpartition("@")[2]


def ask(uri: str, validators: Mapping[str, str], seconds: float, *, proven: bool) -> Answer:
    """Return the answer if it begins within `seconds`. Raises Unusable.

    Only a file that will be `proven` by a checksum may be redirected from https to http.
    A thread asks, because no timeout of a socket limits the lookup of a name.
    """
    results: queue.SimpleQueue[Answer | Unusable] = queue.SimpleQueue()

    def work() -> None:
        try:
            results.put(_follow(uri.strip(), validators, proven))
        except Unusable as error:
            results.put(error)
        except _ERRORS as error:
            results.put(Unusable(in_words(error)))

    threading.Thread(target=work, daemon=True).start()
    try:
        result = results.get(timeout=seconds)
    except queue.Empty:
        raise Unusable(f"no answer within {seconds:g} s") from None
    if isinstance(result, Unusable):
        raise result
    return result


def _follow(uri: str, validators: Mapping[str, str], proven: bool) -> Answer:
    logins: dict[tuple[str, str], str] = {}
    # By its time alone, a server would call an older file unchanged that was put back.
    asked = validators if _VALIDATORS["ETag"] in validators else {}
    for hops in range(MOST_REDIRECTS + 1):
        response = _get(uri, asked, logins)
        status, location = response.status, response.headers.get("Location")
        if status == http.HTTPStatus.OK or (status == http.HTTPStatus.NOT_MODIFIED and asked):
            answer = Answer(response)
            if validators and not asked and answer.validators == validators:
                answer.unchanged = True
                response.close()
            return answer
        response.close()
        if status not in _REDIRECTS or not location:
            where = f" from {host_of(uri)}" if hops else ""
            raise Unusable(f"HTTP {status} {http.client.responses.get(status, '')}".strip() + where)
        former, uri = uri, urljoin(uri, quote(location, _KEPT, "iso-8859-1"))
        if not is_http(uri):
            raise Unusable("it redirects to an address that is neither http nor https")
        if not proven and (urlsplit(former).scheme, urlsplit(uri).scheme) == ("https", "http"):
            raise Unusable("it redirects from https to http, which needs a checksum in svc.yml")
    raise Unusable(f"more than {MOST_REDIRECTS} redirects")


def _get(
    uri: str, validators: Mapping[str, str], logins: dict[tuple[str, str], str]
) -> http.client.HTTPResponse:
    """Send one request. A login is sent only to the scheme, host and port that it was given for."""
    parts = urlsplit(uri)
    login, _, host = parts.netloc.rpartition("@")
    origin = parts.scheme, host.lower()
    if login:
        pair = unquote_to_bytes(login if ":" in login else f"{login}:")
        logins[origin] = f"Basic {base64.b64encode(pair).decode()}"
    headers = {"User-Agent": "holdfast", **validators}
    if origin in logins:
        headers["Authorization"] = logins[origin]
    path, query = quote(parts.path, _KEPT), quote(parts.query, _KEPT)
    bare = parts._replace(netloc=host, path=path, query=query, fragment="").geturl()
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.ProxyHandler())
    opener.add_handler(urllib.request.HTTPHandler())
    opener.add_handler(urllib.request.HTTPSHandler())
    opener.add_handler(urllib.request.UnknownHandler())
    request = urllib.request.Request(bare, headers=headers)
    response: http.client.HTTPResponse = opener.open(request, timeout=SILENT_SECONDS)
    return response


def in_words(error: BaseException) -> str:
    """Return why a request has failed, without its address."""
    cause = error.reason if isinstance(error, URLError) else error
    if isinstance(cause, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({cause.verify_message})"
    if isinstance(cause, ssl.SSLError):
        return f"TLS fails ({cause.reason})"
    if isinstance(cause, socket.timeout):
        return f"nothing came for {SILENT_SECONDS:g} s"
    if isinstance(cause, (http.client.IncompleteRead, http.client.RemoteDisconnected)):
        return "the connection ended too early"
    if isinstance(cause, OSError):
        return cause.strerror or str(cause)
    if isinstance(cause, (str, ValueError, http.client.InvalidURL)):
        return "an address is not valid, maybe that of a redirect or of the proxy"
    return "its answer is not HTTP"
