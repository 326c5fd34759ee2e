"""Finds out why Apprise could not send: it only returns False.

Apprise has no hook for its requests. So this module wraps `requests.Session.send`, and the wrapper
acts only within `Trace.following`. For other protocols, such as mail, there is Apprise's log.
"""

import functools
import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any
from urllib.parse import urljoin, urlsplit

import requests

from holdfast import private_authorities
from holdfast.http_session import PIECE_BYTES, Answer, Origin, is_loopback, origin_of, trusted
from holdfast.notify.failures import (
    CORRECT,
    Busy,
    Gone,
    NotSent,
    Refused,
    SendError,
    of_answer,
    of_silence,
    without,
)
from holdfast.notify.remedies import remedy_for
from holdfast.printable import printable

_CAUSE = "Socket Exception: "
_SMTP_CODE = re.compile(r"(?:\(|was refused: )([45]\d\d),? b['\"]")
_RECIPIENT = re.compile(
    r"([^\s']+@[^\s']+)(?:': \(| was refused: )([45]\d\d),? b['\"](.*?)['\"](?:\)|$)", re.MULTILINE
)
_NOT_OK = re.compile(rb'"ok"\s*:\s*false')
_NO_CHANNEL = re.compile("is_archived|channel_not_found|not_in_channel")
_current: ContextVar[Trace | None] = ContextVar("apprise_trace", default=None)


class Trace:
    """The log and the answers of one call of Apprise. Once it is `over`, no request goes out."""

    def __init__(self, address: str, follows_redirects: bool = False) -> None:
        self._address = address
        self._follows_redirects = follows_redirects
        self._errors: list[SendError] = []
        self._last: SendError | None = None
        self._not_ok: list[str] = []
        self.logged: list[str] = []
        self.over = False

    @contextmanager
    def following(self) -> Iterator[None]:
        """Follow what this thread does."""
        _install()
        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)

    def said(self) -> str:
        """Return the end of Apprise's log, without credentials."""
        if refused := {to: rest for to, *rest in _RECIPIENT.findall("\n".join(self.logged))}:
            each = (
                f"{to} ({code} {without(self._address, why.replace(f'<{to}>: ', ''))})"
                for to, (code, why) in refused.items()
            )
            listed = printable(", ".join(each), 400)
            return f"the mail server refuses {listed}. If that lasts: {CORRECT}"
        text = without(self._address, "; ".join(self.logged[-2:]))
        remedy = remedy_for(" ".join(self.logged), mail=self._address.startswith("mailto"))
        return printable(text, 400) + remedy or "Apprise does not say why"

    def error(self, partly: bool) -> SendError:
        """Return why the call failed; `partly` if some recipients have the message."""
        # smtplib raises an error only if all recipients of a mail are refused.
        partly |= any(line.startswith("SMTP recipient ") for line in self.logged)
        error = self._cause(partly)
        if isinstance(error, Refused):
            error.doubtful = not partly
        if partly:
            error.args = (f"it reached only some recipients: {error}",)
        return error

    def _cause(self, partly: bool) -> SendError:
        if self._errors:
            # One recipient who has left must not keep the next message from the others.
            final = (403, 404, 410) if partly else ()
            passing = [e for e in self._errors if isinstance(e, NotSent) and e.status not in final]
            worst = max(passing or self._errors, key=lambda e: (isinstance(e, Busy), e.pause))
            is_final = worst.status in final or isinstance(worst, Gone)
            return Refused(str(worst)) if is_final else worst
        if partly and self._not_ok and all(map(_NO_CHANNEL.search, self._not_ok)):
            return Refused(self._not_ok[0])
        if self._last is not None:  # as Slack does: HTTP 200, and the error in the body
            return NotSent(next(iter(self._not_ok), str(self._last)), by_text=True)
        codes = {int(code) for line in self.logged for code in _SMTP_CODE.findall(line)}
        if codes and min(codes) >= 550:  # 530 to 539 are about the login
            # smtplib reports refused recipients by their addresses, and a refused text without.
            return Refused(self.said(), by_text=any(e.startswith("(") for e in self.logged))
        return NotSent(self.said())

    def answered(self, response: requests.Response, **_: object) -> None:
        """Note an answer. Raises _Stop where Apprise would go on, and must not."""
        if response.is_redirect and (self._follows_redirects or _is_harmless(response)):
            return
        answer = Answer(response.status_code, response.headers, response.content[:PIECE_BYTES])
        self._last = of_answer(response.url, answer, self._address)
        if answer.status >= 300:
            self._errors.append(self._last)
        elif _NOT_OK.search(answer.body):
            self._not_ok.append(str(self._last))
        self.over |= isinstance(self._last, Busy)  # some plugins would sleep, or ask again
        if response.is_redirect or self.over:
            raise _Stop

    def unanswered(self, url: str, error: requests.RequestException) -> None:
        if not isinstance(error, _Stop):
            self._errors.append(of_silence(url, error, self._address))


def _is_harmless(redirect: requests.Response) -> bool:
    """Return whether the same request goes to the same path and origin, or from HTTP to HTTPS.

    The path, the headers and the body can each have a credential.
    """
    new, former = urljoin(redirect.url, redirect.headers["Location"]), origin_of(redirect.url)
    secured = Origin("https", former.host, 443) if former and former.port == 80 else former
    if origin_of(new) not in (former, secured):
        return False
    same_path = urlsplit(new).path.rstrip("/") == urlsplit(redirect.url).path.rstrip("/")
    return same_path and (redirect.status_code in (307, 308) or redirect.request.method == "GET")


class _Stop(requests.RequestException):
    """Makes a plugin of Apprise give up."""


class _Log(logging.Handler):
    """Takes Apprise's log, which nobody else gets: credentials are in it."""

    def emit(self, record: logging.LogRecord) -> None:
        trace = _current.get()
        if trace and (record.levelno >= logging.WARNING or str(record.msg).startswith(_CAUSE)):
            trace.logged.append(record.getMessage().removeprefix(_CAUSE))


@functools.cache
def _install() -> None:
    private_authorities.accept()
    logger = logging.getLogger("apprise")
    logger.propagate = False
    logger.setLevel(logging.DEBUG)
    logger.addHandler(_Log())
    plain = requests.Session.send

    def send(
        self: requests.Session, request: requests.PreparedRequest, **kwargs: Any
    ) -> requests.Response:
        trace = _current.get()
        if trace is None:
            return plain(self, request, **kwargs)
        if trace.over:
            raise _Stop
        if trace.answered not in request.hooks["response"]:
            request.hooks["response"].append(trace.answered)
        if is_loopback(urlsplit(request.url or "").hostname or ""):
            kwargs["proxies"] = {}
        try:
            try:
                return plain(self, request, **kwargs)
            except requests.exceptions.SSLError:
                if kwargs.get("verify") is not True or trusted() is True:
                    raise
                # requests knows only public authorities, not those that this machine has added.
                return plain(self, request, **{**kwargs, "verify": trusted()})
        except requests.RequestException as error:
            trace.unanswered(request.url or "", error)
            raise

    requests.Session.send = send  # type: ignore[method-assign]
