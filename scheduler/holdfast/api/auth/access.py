"""Authenticates and authorizes requests before they reach a route."""

import asyncio
import base64
import re
import time
from collections.abc import Collection
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Protocol

import structlog
from starlette.types import ASGIApp, Receive, Scope, Send

from holdfast.api.answers import as_json
from holdfast.api.auth.credentials import ANY_ACCOUNT, Accounts, Credentials, Role, digest_of
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.auth.origins import is_for_other_page, is_known_host, names_of_this_machine
from holdfast.api.auth.passwords import PasswordChecks, TooMany
from holdfast.engine.event_log import EventLog, EventLogKind
from holdfast.logs import SparingLog
from holdfast_executor.contract.session_order import PATH as SESSIONS

ANONYMOUS = "anonymous"
WEBSOCKET = "WEBSOCKET"
READS = frozenset({"GET", "HEAD"})
HEALTH = "/v1/health"
OPEN_PATHS = frozenset({HEALTH, "/openapi.json"})
OPEN_FOLDER = "/v1/artifacts"
"""Monitors of the health and the fetcher of agents send no credentials. Without them, these
paths show nothing private.
"""

FOR_OPERATORS = re.compile(r"/instances/[^/]+/logs$|/v1/login$")
"""The output of tasks can contain secrets; a login needs credentials."""

CHALLENGES = ('Bearer realm="holdfast"', 'Basic realm="holdfast", charset="UTF-8"')
SHOWN = 200


def method_of(scope: Scope) -> str:
    """Return the method of a request. A WebSocket begins with a GET, but does more than read."""
    return str(scope.get("method", WEBSOCKET))


def needed_role(method: str, path: str) -> Role | None:
    """Return the lowest role that may make the request; None if everybody may."""
    if (method, path) == (WEBSOCKET, SESSIONS):
        return None  # Executors use tokens that are valid for one session.
    if method not in READS or FOR_OPERATORS.search(path):
        return Role.OPERATOR
    is_open = path in OPEN_PATHS or path.rpartition("/")[0] == OPEN_FOLDER
    return None if is_open else Role.READ_ONLY


@dataclass(frozen=True, slots=True)
class Caller:
    name: str
    role: Role
    may_read: bool = True


caller: ContextVar[str] = ContextVar("caller", default=ANONYMOUS)
"""The user who sent the current request, if known."""

caller_role: ContextVar[Role] = ContextVar("caller_role")
"""What who sent the request under way may do."""

may_read: ContextVar[bool] = ContextVar("may_read", default=True)
"""False while a caller without valid credentials asks for the health, unless everybody may read."""


class Journalled(Protocol):
    """Records refused requests."""

    @property
    def events(self) -> EventLog: ...


class Denied(Exception):
    """`status` is 401, 403 or 429. The message says what is missing, never what was sent."""

    def __init__(self, status: int, message: str, by: str | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.by = by


class Access:
    """Passes allowed requests to `app`; answers and records the others."""

    def __init__(
        self,
        app: ASGIApp,
        source: Journalled,
        credentials: CredentialsFile | None,
        names: Collection[str] = (),
    ) -> None:
        """Without credentials everybody is allowed who addresses this machine or one of `names`."""
        self._app = app
        self._source = source
        self._log = SparingLog(structlog.get_logger("holdfast.api"), lines=20, seconds=60.0)
        self._file = credentials
        self._names = frozenset(name.lower() for name in names)
        self._passwords = PasswordChecks()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self._app(scope, receive, send)
            return
        try:
            who = await self._admit(scope)
        except Denied as denied:
            self._note(scope, denied)
            response = as_json({"message": str(denied)}, denied.status)
            if denied.status == 401:
                for challenge in CHALLENGES:
                    response.headers.append("www-authenticate", challenge)
            await response(scope, receive, send)
            return
        caller.set(who.name)
        caller_role.set(who.role)
        may_read.set(who.may_read)
        await self._app(scope, receive, send)

    async def _admit(self, scope: Scope) -> Caller:
        """Return the user who makes the request. Raises Denied."""
        method, path = method_of(scope), scope["path"]
        headers = {key: value.decode("latin-1") for key, value in scope["headers"]}
        if method not in READS and is_for_other_page(headers):
            # Browsers send a remembered password even with requests that other sites make.
            raise Denied(
                403, "Commands from pages of other sites are refused. Nothing was changed."
            )
        needed = needed_role(method, path)
        known = self._file.current() if self._file else None
        looks = needed is Role.READ_ONLY and b"authorization" not in headers
        if known is None or needed is None or (looks and known.anyone_reads):
            host = headers.get(b"host", "")
            if scope["scheme"] in ("https", "wss") or not host or await self._is_known(host):
                if path == HEALTH and known is not None and not known.anyone_reads:
                    return await self._health_caller(scope, headers.get(b"authorization"), known)
                return Caller(ANONYMOUS, Role.OPERATOR if known is None else Role.READ_ONLY)
            if known is None or needed is not None:
                raise Denied(
                    403,
                    f"The API does not accept the host name {host[:SHOWN]!r}. Use its address, or"
                    " start the scheduler with --api-name and that name. Nothing was changed.",
                )
        address = _address(scope)
        who = await self._identify(headers.get(b"authorization"), known, address)
        if who.role is Role.READ_ONLY and needed is Role.OPERATOR:
            what = f"this {method}" if method in READS else method
            raise Denied(
                403,
                f"{who.name} has the role {who.role}, but {what} needs {needed}. Nothing was "
                "changed.",
                who.name,
            )
        return who

    async def _health_caller(self, scope: Scope, header: str | None, known: Credentials) -> Caller:
        """Return who asks for the health. Wrong credentials count as none: monitors act on its
        status."""
        try:
            if header:
                return await self._identify(header, known, _address(scope))
        except Denied as denied:
            self._log.warning("ignored wrong credentials", at=_address(scope), why=str(denied))
        return Caller(ANONYMOUS, Role.READ_ONLY, may_read=False)

    async def _is_known(self, host: str) -> bool:
        return is_known_host(host, self._names) or is_known_host(
            host, await asyncio.to_thread(names_of_this_machine)
        )

    async def _identify(self, header: str | None, known: Credentials, address: str) -> Caller:
        if not header:
            raise Denied(
                401, "Credentials are missing: send a token (Authorization: Bearer) or a password."
            )
        scheme, _, value = header.strip().partition(" ")
        if scheme.lower() == "basic":
            return await self._user(value.strip(), known, address)
        if scheme.lower() == "bearer":
            return identify_token(value.strip(), known, time.time())
        if header.startswith("token="):  # the form that DC/OS uses
            return identify_token(header.removeprefix("token=").strip(), known, time.time())
        raise Denied(401, "The Authorization header must be Bearer, Basic or token=.")

    async def _user(self, value: str, known: Credentials, address: str) -> Caller:
        try:
            name, _, password = base64.b64decode(value, validate=True).decode().partition(":")
        except ValueError:
            raise Denied(401, "The Basic credentials are not name:password in base64.") from None
        try:
            right = await self._passwords.is_right(known, name, password, address)
        except TooMany:
            raise Denied(
                429,
                f"Too many wrong passwords from {address}. Wait a minute, or send a token.",
                name[:SHOWN],
            ) from None
        if not right:
            raise Denied(401, "The user name or the password is wrong.", name[:SHOWN])
        return Caller(name, known.users[name].role)

    def _note(self, scope: Scope, denied: Denied) -> None:
        what = f"{method_of(scope)} {scope['path']}"[:SHOWN]
        by = f"{denied.by or ANONYMOUS} at {_address(scope)}"
        self._source.events.append(
            EventLogKind.REFUSED, time.time(), str(denied), by=by, what=what, status=denied.status
        )
        self._log.warning(
            "refused a request", what=what, by=by, status=denied.status, why=str(denied)
        )


def _address(scope: Scope) -> str:
    """Return the address that the request comes from."""
    client = scope.get("client")
    return client[0] if client else "?"


def identify_token(token: str, known: Credentials, now: float) -> Caller:
    """Return the user of a token: one of ours, or a DC/OS account. Raises Denied."""
    ours = known.tokens.get(digest_of(token))
    if ours is not None:
        if ours.expires is not None and ours.expires <= now:
            raise Denied(401, f"The token {ours.name!r} has expired.", ours.name)
        return Caller(ours.name, ours.role)
    if known.accounts is None or token.count(".") != 2:
        raise Denied(401, "The token is unknown.")
    uid = _signed_uid(token, known.accounts)
    role = known.accounts.roles.get(uid) or known.accounts.roles.get(ANY_ACCOUNT)
    if role is None:
        raise Denied(403, f"The DC/OS account {uid[:SHOWN]!r} has no role here.", uid[:SHOWN])
    return Caller(uid, role)


def _signed_uid(token: str, accounts: Accounts) -> str:
    """Return the account of a token that one of the keys has signed. Raises Denied.

    DC/OS names the key in its JWKS, but not in its tokens (bouncer/app/crypt.py).
    """
    import jwt  # it slows each start, and only DC/OS needs it

    try:
        named = jwt.get_unverified_header(token).get("kid")
        for key_id, key in accounts.keys.items():
            if named is None or key_id in (named, None):
                with suppress(jwt.InvalidSignatureError):  # another key may have signed it
                    claims = jwt.decode(
                        token,
                        jwt.Key.load(key, "RS256"),
                        options={"require": ["exp", "uid"], "verify_aud": False},
                    )
                    return str(claims["uid"])
    except jwt.ExpiredSignatureError:
        raise Denied(401, "The DC/OS token has expired: run `dcos auth login`.") from None
    except jwt.PyJWTError:
        raise Denied(401, "The token is neither known here nor a valid DC/OS token.") from None
    raise Denied(401, "The token is signed with an unknown key.")
