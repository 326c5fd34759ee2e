"""Client of the scheduler's API, with an error for each way a request can fail."""

import json
import os
import re
import sys
import time
from base64 import b64encode
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlsplit

import click

from holdfast import __version__
from holdfast_cli.client import clock
from holdfast_cli.display.terminal import for_terminal
from holdfast_cli.errors import (
    Failure,
    ManyServices,
    NotAllowed,
    NotFound,
    Refused,
    Trouble,
    Unknown,
    Unreachable,
)

if TYPE_CHECKING:
    from socket import socket

    from requests import Response, Session

DEFAULT_URL = "http://127.0.0.1:8080"
READ_SECONDS = 30.0
PROBE_SECONDS = 3.0
"""After so long a silence the next scheduler of a context is asked whether it leads."""

_SERVICE = "/v1/service/"


_MAY_HAVE_ARRIVED = " It may have carried out the command: check before you repeat it."
_SET_URL = "give the scheduler's address with --url or HOLDFAST_URL"


Query = Mapping[str, str | Sequence[str]]
"""The query of a URL; several values are told one after the other."""


@dataclass(frozen=True, slots=True)
class Access:
    """Credentials and trust for each request, and the advice that goes with its errors.

    `verify` is a file of certificate authorities, False to trust any certificate, or None for the
    authorities of this machine. `token_file` is read for each request. With `only_for`, only the
    schedulers at those URLs get the credentials.
    """

    headers: Mapping[str, str] = field(default_factory=dict)
    verify: bool | str | None = None
    elsewhere: str = f"If it runs at another address, {_SET_URL}."
    stranger: str = _SET_URL
    login: str = "Give a token with --token or HOLDFAST_TOKEN, or a user with HOLDFAST_USER."
    certificate: str = "Name its certificate authority with --ca."
    token_file: str | None = None
    only_for: Sequence[str] = ()

    def credentials(self) -> Mapping[str, str]:
        """Return the headers for a request. Raises Unknown."""
        if self.token_file is None:
            return self.headers
        from holdfast.inputs.characters import invisible_in
        from holdfast.inputs.limits import PASSWORD
        from holdfast.inputs.problems import InputError
        from holdfast.inputs.text import read_text

        try:
            text = read_text(Path(self.token_file), PASSWORD)
            token = sendable(text)
        except InputError as error:
            why = error.problem.message
        except click.UsageError:
            why = "is empty, or has more than a token"
            if invisible := invisible_in(text):
                why = f"has {invisible}; write the token into it again"
        else:
            return {"Authorization": f"Bearer {token}"}
        raise Unknown(f"The file of --token-file {why}. {self.login}")

    def trusted(self, url: str) -> bool | str:
        """Return what requests is to verify the certificate of `url` with.

        By default requests knows public authorities only, not those that a company has added to
        its machines. Raises Unreachable when the file is missing.
        """
        if self.verify is False or not url.startswith("https:"):
            import urllib3

            urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
            return False
        from holdfast.http_session import trusted

        file = self.verify or trusted()
        if isinstance(file, str) and not os.path.exists(file):
            raise Unreachable(
                f"The file {file} with certificate authorities does not exist. {self.certificate}"
            )
        return file

    def untrusted(self, url: str, error: BaseException) -> Failure:
        """Return the error for an untrusted certificate of `url`."""
        return Unreachable(
            f"The certificate of {url} is not trusted: {_cause(error)}. {self.certificate}"
        )


@dataclass(frozen=True, slots=True)
class Reply:
    """An answer of the API: `text` as it came, `data` what the JSON says."""

    status: int
    text: str
    data: Any


def reply_of(data: Any) -> Reply:
    """Return a successful answer with this content, formatted as the API does."""
    return Reply(200, json.dumps(data, indent=2, ensure_ascii=False), data)


def _checked(url: str) -> str:
    """Return the URL without a final slash. Raises click.UsageError unless it is an HTTP URL."""
    wrong = click.UsageError(
        f"{url.rpartition('@')[2]!r} is not an HTTP URL; expected something like {DEFAULT_URL}"
    )
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
        valid = valid and not (parts.query or parts.fragment)
    except ValueError:  # a port or IPv6 address that is none
        raise wrong from None
    if not valid:
        raise wrong
    if parts.username is not None:
        raise click.UsageError(
            "The URL must not contain a password: it would show up in messages and logs. Set"
            " HOLDFAST_USER to NAME:PASSWORD instead"
        )
    return url.rstrip("/")


class Connection:
    """A scheduler with its standbys. Loads `requests` only when it sends something."""

    def __init__(
        self, url: str, access: Access | None = None, standbys: Sequence[str] = ()
    ) -> None:
        """Raises click.UsageError for what is not an HTTP URL."""
        scheduler, _, self._service = _checked(url).partition(_SERVICE)
        # The leader comes first. The connections to its services share this list.
        self._schedulers = [scheduler, *map(_checked, standbys)]
        self._is_service_checked = True
        self.read_seconds = READ_SECONDS
        self._access = access or Access()

    @property
    def url(self) -> str:
        """The address at the scheduler that answered last."""
        return self._schedulers[0] + (self._service and f"{_SERVICE}{self._service}")

    def of_service(self, name: str) -> Connection:
        """Return the same for one of many services; `name` as in paths."""
        other = copy(self)
        other._service, other._is_service_checked = name, True
        return other

    def named(self, name: str) -> Connection:
        """Return the same for a service that the user has named, of a scheduler of one or many."""
        from holdfast.service.instance_names import service_key

        if not name.strip("/."):
            raise click.UsageError("The name of the service is empty. Is a variable not set?")
        other = self.of_service(quote(service_key(name), safe=""))
        other._is_service_checked = False
        return other

    def of_scheduler(self) -> Connection:
        """Return the same for the whole scheduler, if the URL is that of one of its services."""
        return self.of_service("") if self._service else self

    def at(self, url: str) -> Connection:
        """Return a connection to another scheduler, with the credentials if it may have them.

        Raises click.UsageError.
        """
        other = Connection(url, self._access)
        if self._access.only_for and other.of_scheduler().url not in self._access.only_for:
            other._access = Access(verify=self._access.verify)
        return other

    def get(
        self,
        *path: str,
        query: Query | None = None,
        good: Collection[int] = (200,),
    ) -> Reply:
        """Send a GET to the path, given in parts. `good` are the statuses that are no errors."""
        return self._ask("GET", path, good, query)

    def get_built_in(self, *path: str, query: Mapping[str, str] | None = None) -> Reply:
        """Send a GET to a path at which a service may have an endpoint of its own, and ask for the
        scheduler's answer. Raises NotFound if an earlier release sends the endpoint's addresses."""
        reply = self.get(*path, query={**(query or {}), "builtin": "true"})
        if list(reply.data) == [path[-1]] and any(isinstance(e, str) for e in reply.data[path[-1]]):
            raise NotFound(f"The scheduler at {self.url} is older than 0.5.0. Upgrade it.")
        return reply

    def conditions(self, *below: str) -> Sequence[Mapping[str, Any]]:
        """Return the conditions, the worst first. A scheduler before 0.5.0 tells none."""
        try:
            return list(self.get_built_in(*below, "conditions").data.get("conditions", ()))
        except NotFound:
            return ()

    def post(
        self,
        *path: str,
        query: Query | None = None,
        body: Mapping[str, Any] | Sequence[object] | None = None,
        good: Collection[int] = (200,),
    ) -> Reply:
        """Send a POST, with `body` as JSON."""
        return self._ask("POST", path, good, query, body)

    def put(
        self,
        *path: str,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
    ) -> Reply:
        return self._ask("PUT", path, (200,), query, body)

    def delete(self, *path: str, query: Mapping[str, str] | None = None) -> Reply:
        return self._ask("DELETE", path, (200,), query)

    def events(
        self,
        *path: str,
        query: Query | None = None,
        after: int,
        opened: Callable[[], None] = lambda: None,
    ) -> Iterator[Any]:
        """Yield the events of the stream at the path, from the one after the id `after`.

        Ends when the scheduler ends the stream. Raises Unreachable when the connection breaks.
        """
        import requests
        import sseclient

        headers = {"accept": "text/event-stream", "last-event-id": str(after)}
        with self._exchange("GET", path, query, headers=headers, stream=True) as response:
            if response.status_code != 200:
                self._understood("GET", response, ())
            if not response.headers.get("content-type", "").startswith("text/event-stream"):
                raise self._stranger("GET", response.url.partition("?")[0], 200)
            opened()
            try:
                for event in sseclient.SSEClient(response.iter_content(128)).events():
                    yield _read(event.data)
            except requests.RequestException as error:
                raise Unreachable(f"Lost the connection to {self.url} ({_cause(error)}).") from None

    @contextmanager
    def websocket(self, *path: str, query: Query | None = None) -> Iterator[socket]:
        """Yield the connection of an open WebSocket: frames go over it from now on."""
        from wsproto.utilities import generate_accept_token, generate_nonce

        nonce = generate_nonce()
        headers = {
            "connection": "Upgrade",
            "upgrade": "websocket",
            "sec-websocket-version": "13",
            "sec-websocket-key": nonce.decode(),
        }
        with self._exchange("GET", path, query, headers=headers, stream=True) as response:
            accepted = response.headers.get("sec-websocket-accept", "").encode()
            if response.status_code != 101 or accepted != generate_accept_token(nonce):
                self._substitute("GET", path)
                self._understood("GET", response, ())
            # The scheduler sends nothing before we do, so that nothing is left in the response.
            connection = response.raw.connection
            assert connection is not None
            yield connection.sock

    def _ask(
        self,
        method: str,
        path: tuple[str, ...],
        good: Collection[int],
        query: Query | None = None,
        body: Mapping[str, Any] | Sequence[object] | None = None,
    ) -> Reply:
        told = None
        while True:  # each answer takes a while, and the scanner's timeout ends it
            with self._exchange(method, path, query, body) as response:
                image = response.headers.get("Holdfast-Scanning")
                if response.status_code != 503 or image is None:
                    return self._reply(method, path, response, good)
            if image != told:
                click.echo(f"Waiting for the scan of {for_terminal(image)}.", err=True)
            told = image
            time.sleep(1)

    def _reply(
        self, method: str, path: tuple[str, ...], response: Response, good: Collection[int]
    ) -> Reply:
        try:
            return self._understood(method, response, good)
        except (NotFound, Trouble) as error:
            if response.status_code not in (404, 405) or isinstance(error, ManyServices):
                raise
            if (reply := self._substitute(method, path)) is None:
                raise
            return reply

    def _substitute(self, method: str, path: tuple[str, ...]) -> Reply | None:
        """Return another answer to a request that the scheduler does not know, if there is one."""
        return None

    def _check_service(self) -> None:
        """Raises NotFound unless the scheduler runs the service. An only service has no prefix."""
        scheduler = self.of_scheduler()
        found = self.of_service(self._service).get("uninstall", good=(200, 404))
        if found.status == 404:
            only = scheduler.get("uninstall", good=(200, 404)).data.get("service")
            if only and scheduler.named(only).url != self.url:
                raise NotFound(
                    f"The scheduler at {scheduler.url} runs {only}, not {self._service}."
                )
            if not only:
                raise NotFound(f"{found.data.get('message', '')} Choose the service with -s NAME.")
            self._service = ""
        self._is_service_checked = True

    def _find_leader(self) -> None:
        """Put the scheduler first that answers: a standby does not listen. Raises Unreachable.

        Only this question is repeated, so that no command can arrive twice.
        """
        causes = {}
        for seconds in (PROBE_SECONDS, self.read_seconds):  # the leader may only be slow
            for url in (urls := list(self._schedulers)):
                probe = Connection(url, replace(self._access, elsewhere=""))
                probe.read_seconds = seconds
                try:
                    probe.get("version")
                except (Unreachable, Trouble, NotFound) as error:
                    causes[url] = error.message.partition(" Is it running?")[0]
                else:
                    self._schedulers[:] = dict.fromkeys([url, *urls])
                    return
        advice = f"{self._access.elsewhere} Tasks keep running without a scheduler."
        raise Unreachable(" ".join([*causes.values(), advice]))

    @contextmanager
    def _exchange(
        self,
        method: str,
        path: tuple[str, ...],
        query: Query | None,
        body: Mapping[str, Any] | Sequence[object] | None = None,
        headers: Mapping[str, str] | None = None,
        stream: bool = False,
    ) -> Iterator[Response]:
        """Send the request and yield the response. Raises Unreachable when there is none."""
        import requests
        from urllib3.exceptions import ProtocolError, ReadTimeoutError

        from holdfast.http_session import CONNECT_SECONDS, within

        if "" in path:
            raise NotFound("A name or id in the command is empty. Is a variable not set?")
        if not self._is_service_checked:
            self._check_service()
        if self._schedulers[1:]:
            self._find_leader()
        url = "/".join([self.url, "v1", *(quote(part, safe="") for part in path)])
        with open_session(url, self._access) as session:
            try:
                request = partial(
                    session.request,
                    method,
                    url,
                    params=query,
                    json=body,
                    timeout=(CONNECT_SECONDS, self.read_seconds),
                    allow_redirects=False,
                    headers={"accept": "application/json", **(headers or {})},
                    stream=stream,
                )
                # The limit of requests is for each piece, so it never ends a trickling answer.
                response = within(CONNECT_SECONDS + 2 * self.read_seconds, request)
            except requests.ReadTimeout:
                raise self._silent(method) from None
            except requests.exceptions.SSLError as error:
                failure = self._access.untrusted(self.url, error)
                if method != "GET" and "CERTIFICATE_VERIFY_FAILED" not in str(error):
                    # TLS can also fail after the handshake.
                    failure = Unreachable(failure.message + _MAY_HAVE_ARRIVED)
                raise failure from None
            except requests.RequestException as error:
                if any(isinstance(arg, ReadTimeoutError) for arg in error.args):  # within the body
                    raise self._silent(method) from None
                was_cut = any(isinstance(arg, ProtocolError) for arg in error.args)
                secure = self.url.replace("http://", "https://", 1)
                hint = f" If it speaks TLS, use {secure}." if was_cut and secure != self.url else ""
                if was_cut and method != "GET":
                    hint += _MAY_HAVE_ARRIVED
                raise Unreachable(
                    f"No scheduler answers at {self.url} ({_cause(error)}). Is it running?"
                    f"{hint} {self._access.elsewhere} Tasks keep running without it."
                ) from None
            clock.note(response.headers.get("Date"))
            yield response

    def _silent(self, method: str) -> Failure:
        text = f"The scheduler at {self.url} did not answer within {self.read_seconds:g} s."
        if method != "GET":
            text += _MAY_HAVE_ARRIVED
        return Unreachable(text)

    def _understood(self, method: str, response: Response, good: Collection[int]) -> Reply:
        url, status, text = response.url.partition("?")[0], response.status_code, response.text
        if response.is_redirect:
            raise Unreachable(
                f"{self.url} redirects to {response.headers['location']}. {self._access.elsewhere}"
            )
        try:
            data = _read(text)
        except ValueError, RecursionError:
            if status in (401, 403):  # something before the scheduler, such as Admin Router
                asks = f"{self.url} requires credentials (HTTP {status}). {self._access.login}"
                raise (Unknown if status == 401 else NotAllowed)(asks) from None
            raise self._stranger(method, url, status) from None
        if status in good:
            return Reply(status, text, data)
        message = data.get("message") if isinstance(data, dict) else None
        if not isinstance(message, str):
            raise self._stranger(method, url, status)
        if status == 401:
            raise Unknown(f"{message} {self._access.login}")
        if status == 403:
            raise NotAllowed(message)
        if status == 404 and "services" in data:
            raise ManyServices(data["services"])
        if status == 404:
            raise NotFound(message)
        if status in (400, 409, 413):
            raise Refused(message)
        raise Trouble(message)

    def _stranger(self, method: str, url: str, status: int) -> Failure:
        hint = _MAY_HAVE_ARRIVED if method != "GET" and status >= 500 else ""  # a proxy gave up
        return Unreachable(
            f"{self.url} is not a Holdfast scheduler ({method} {url} returned HTTP {status});"
            f" {self._access.stranger}.{hint}"
        )


def open_session(url: str, access: Access) -> Session:
    """Return a session for that URL, with the credentials of `access` and no others."""
    from holdfast import http_session

    verify, proxies, credentials = (
        access.trusted(url),
        http_session.proxies_for(url),
        access.credentials(),
    )
    login = http_session.Login(url, credentials) if credentials else None
    session = http_session.open_session(verify, proxies, login=login)
    session.headers["User-Agent"] = f"holdfast/{__version__}"
    return session


def _read(text: str) -> Any:
    """Parse the JSON. For a terminal, escape its control characters."""
    data = json.loads(text)
    return for_terminal(data) if sys.stdout.isatty() else data


def access_for(
    url: str, token: str | None, user: str | None, ca: str | None, environment: Mapping[str, str]
) -> Access:
    """Return the credentials and trust that the command's options and variables name."""
    known = authorization(token, user, environment, url)
    return Access(headers={"Authorization": known} if known else {}, verify=ca)


def authorization(
    token: str | None, user: str | None, environment: Mapping[str, str], url: str
) -> str | None:
    """Return the Authorization header: a token, `name:password`, or the token of `dcos`.

    The last is sent only to its own cluster, DCOS_URL.
    """
    if token:
        return f"Bearer {sendable(token)}"
    if user:
        known = user.rstrip("\r\n").encode()
        return f"Basic {b64encode(known).decode()}"
    dcos_token, cluster = environment.get("DCOS_ACS_TOKEN"), environment.get("DCOS_URL")
    if dcos_token and cluster and f"{url.rstrip('/')}/".startswith(f"{cluster.rstrip('/')}/"):
        return f"token={sendable(dcos_token)}"
    return None


def sendable(token: str) -> str:
    """Return the token without a trailing newline.

    Raises click.UsageError, without the token, when it has characters that no token has.
    """
    token = token.removeprefix("\ufeff").strip()  # as `cat` passes on from a file of Windows
    if not re.fullmatch(r"[!-~]+", token):
        raise click.UsageError(
            "The token contains spaces, line breaks or non-ASCII letters; nothing was sent"
        )
    return token


def _cause(error: BaseException) -> str:
    """Return the innermost reason, without the wrappers of urllib3 and requests."""
    seen: BaseException = error
    while True:
        inner = getattr(seen, "reason", None) or next(
            (arg for arg in seen.args if isinstance(arg, BaseException)), None
        )
        if not isinstance(inner, BaseException):
            break
        seen = inner
    cause = seen.__cause__ or seen.__context__ or seen
    if isinstance(cause, OSError) and cause.strerror:
        return cause.strerror.lower()
    return str(seen).rpartition(": ")[2] or type(seen).__name__
