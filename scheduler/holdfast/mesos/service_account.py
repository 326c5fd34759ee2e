"""Authenticates requests with a DC/OS service account: logs in with its key and renews the token.

https://docs.d2iq.com/mesosphere/dcos/2.2/security/ent/service-auth/
"""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import orjson
import requests
import structlog
from requests.auth import AuthBase

from holdfast.http_session import ask, open_session
from holdfast.inputs.json_document import parse_json
from holdfast.inputs.limits import PEM
from holdfast.inputs.problems import InputError

DEFAULT_LOGIN = "https://master.mesos/acs/api/v1/auth/login"
ANSWER_SECONDS = 10.0
LOGIN_TOKEN_SECONDS = 120
"""Lifetime of the signed login in seconds; DC/OS accepts at most ten minutes."""

log = structlog.get_logger("holdfast.login")


class LoginFailed(requests.RequestException):
    """There is no token at the moment; another attempt may succeed."""


class LoginRefused(LoginFailed):
    """The account is refused: it was deleted, or its key has changed."""


class CredentialError(ValueError):
    """The text is not the credential of a service account; the message contains no part of it."""


@dataclass(frozen=True, slots=True)
class Credential:
    """What DC/OS stores as the secret of a service account."""

    uid: str
    private_key: str = field(repr=False)
    login_endpoint: str = DEFAULT_LOGIN


def parse_credential(text: str) -> Credential:
    """Read the JSON that DC/OS creates. Raises CredentialError."""
    try:
        given = parse_json(text, "", PEM).value
    except InputError as error:
        why = f"line {error.problem.line} {error.problem.message}"
        raise CredentialError(f"expected the JSON of a service account, but {why}") from None
    if not isinstance(given, dict):
        raise CredentialError("expected a JSON object with uid and private_key")
    for name in ("uid", "private_key"):
        if not (isinstance(given.get(name), str) and given[name]):
            raise CredentialError(f"expected a text as {name!r}")
    if given.get("scheme", "RS256") != "RS256":
        raise CredentialError("expected the scheme RS256")
    login = given.get("login_endpoint", DEFAULT_LOGIN)
    if not (isinstance(login, str) and login.startswith(("http://", "https://"))):
        raise CredentialError("expected an http:// or https:// address as 'login_endpoint'")
    import jwt  # it slows each start, and only DC/OS needs it

    credential = Credential(given["uid"], given["private_key"], login)
    try:
        _signed(credential, 0)
    except ValueError, TypeError, jwt.PyJWTError:
        raise CredentialError("expected an RSA key in PEM form as 'private_key'") from None
    return credential


class ServiceAccount(AuthBase):
    """Adds `Authorization: token=...` to requests. Thread-safe.

    It renews the token `renew_before` seconds before it expires, and when a request gets 401. A
    request without a token raises LoginFailed or LoginRefused and is not sent. `failure` is why the
    last login failed, "" if none is needed; `token_ends` is 0 before the first token.
    """

    def __init__(
        self,
        credential: Credential,
        *,
        verify: bool | str = True,
        renew_before: float = 30.0,
        now: Callable[[], float] = time.time,
    ) -> None:
        self._credential = credential
        self._verify = verify
        self._renew_before = renew_before
        self._now = now
        self._token = ""
        self.token_ends = 0.0
        self.failure = ""
        self._lock = threading.Lock()

    @property
    def uid(self) -> str:
        return self._credential.uid

    @property
    def login_endpoint(self) -> str:
        return self._credential.login_endpoint

    def __call__(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        request.headers["Authorization"] = f"token={self._current()}"
        request.register_hook("response", self._again_when_unauthorized)  # type: ignore[no-untyped-call]
        return request

    def _again_when_unauthorized(
        self, response: requests.Response, **options: Any
    ) -> requests.Response:
        """Repeat a request once with a new token. After 401 the first one had no effect."""
        sent = response.request.headers.get("Authorization")
        if response.ok and self.token_ends - self._now() > self._renew_before:
            self.failure = ""
        if response.status_code != 401 or sent != f"token={self._token}":
            return response
        _ = response.content
        response.close()
        with self._lock:
            if sent == f"token={self._token}":
                self._login()
        again = response.request.copy()
        again.headers["Authorization"] = f"token={self._token}"
        answer: requests.Response = response.connection.send(again, **options)
        answer.history.append(response)
        answer.request = again
        return answer

    def _current(self) -> str:
        with self._lock:
            left = self.token_ends - self._now()
            if left > self._renew_before:
                return self._token
            try:
                self._login()
            except LoginRefused:
                raise
            except LoginFailed as error:
                if left <= 0:
                    raise
                log.warning("the token was not renewed yet", why=str(error), good_for_s=int(left))
            return self._token

    def _login(self) -> None:
        try:
            self._get_token()
        except (LoginFailed, LoginRefused) as error:
            self.failure = str(error)
            raise
        self.failure = ""

    def _get_token(self) -> None:
        where, uid = self._credential.login_endpoint, self.uid
        token = _signed(self._credential, self._now() + LOGIN_TOKEN_SECONDS)
        try:
            with open_session(self._verify) as session:
                known = {"uid": uid, "token": token}
                answer = ask(session, "POST", where, ANSWER_SECONDS, json=known)
        except requests.RequestException as error:
            raise LoginFailed(
                f"service account {uid!r} cannot log in: {where} does not answer: {error}"
            ) from error
        if answer.status in (400, 401, 403):
            raise LoginRefused(
                f"{where} refuses the login of service account {uid!r} (HTTP {answer.status}): "
                "the account was deleted or expired, or its key has changed"
            )
        import jwt

        try:
            if answer.status != 200:
                raise ValueError(f"HTTP {answer.status}")
            given = orjson.loads(answer.body)["token"]
            ends = float(jwt.decode(given, options={"verify_signature": False})["exp"])
        except (ValueError, KeyError, TypeError, jwt.PyJWTError) as error:
            reason = f"{where} returned no token: {type(error).__name__}"
            if answer.status != 200:
                reason = f"{where} returned no token but HTTP {answer.status}"
            raise LoginFailed(f"service account {uid!r} cannot log in: {reason}") from None
        self._token, self.token_ends = given, ends
        log.info("logged in", account=uid, good_for_s=int(ends - self._now()))


def _signed(credential: Credential, ends: float) -> str:
    import jwt

    claims = {"uid": credential.uid, "exp": int(ends)}
    return jwt.encode(claims, jwt.Key.load(credential.private_key, "RS256"))
