"""Sends calls to the master, on other connections than the event stream."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

import orjson
import requests
from urllib3.exceptions import NewConnectionError

from holdfast.http_session import CONNECT_SECONDS
from holdfast.mesos.access import Access
from holdfast.mesos.pipeline import NotConnected, Pipeline
from holdfast.mesos.service_account import LoginFailed
from holdfast.mesos.stream import connection_problem, read_reason

ANSWER_TIMEOUT_SECONDS = 15.0

_REPEATABLE = frozenset(
    {
        "ACKNOWLEDGE",
        "ACKNOWLEDGE_OPERATION_STATUS",
        "DECLINE",
        "KILL",
        "MESSAGE",
        "RECONCILE",
        "REVIVE",
        "SUPPRESS",
        "UPDATE_FRAMEWORK",
    }
)

# Texts of a master's 400 answers (src/master/http.cpp) that mean: subscribe again.
_UNKNOWN_TO_IT = ("stream id", "framework cannot be found")


class CallOutcome(StrEnum):
    """Whether the master received a call."""

    SENT = "sent"
    REJECTED = "rejected"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class CallResult:
    """The result of a call.

    SENT: the master accepted the call, which does not guarantee an effect. REJECTED: the call had
    no effect and will have none. UNKNOWN: it may have had an effect. `stale`: the master no longer
    knows our subscription. `malformed`: the master cannot parse the call.
    """

    outcome: CallOutcome
    reason: str = ""
    stale: bool = False
    malformed: bool = False
    is_answered: bool = True
    """Whether the master has taken the call, or refused it."""


SENT = CallResult(CallOutcome.SENT)


def rejected(reason: str, *, stale: bool = False, malformed: bool = False) -> CallResult:
    return CallResult(CallOutcome.REJECTED, reason, stale, malformed)


def unknown(reason: str) -> CallResult:
    return CallResult(CallOutcome.UNKNOWN, reason, is_answered=False)


def not_sent(why: str) -> CallResult:
    return CallResult(CallOutcome.REJECTED, f"not sent: {why}", is_answered=False)


class CallChannel:
    """A pool of open connections. Thread-safe."""

    def __init__(self, access: Access, answer_timeout: float = ANSWER_TIMEOUT_SECONDS) -> None:
        self._access = access
        self._session = access.session(None)
        self._timeout = (CONNECT_SECONDS, answer_timeout)
        self._pipeline = Pipeline(self._session, answer_timeout)

    def send(self, url: str, stream_id: str, message: Mapping[str, Any]) -> CallResult:
        """POST one call and classify the answer; never raises for network errors.

        urllib3 replaces an idle connection that the master has closed. If the master closes it
        while the request is on its way, idempotent calls are sent again. ACCEPT is not idempotent:
        the master would answer the second one with TASK_DROPPED for a task that runs.
        """
        body = orjson.dumps(message)
        try:
            return self._post(url, stream_id, body)
        except LoginFailed as error:
            return not_sent(str(error))
        except requests.ConnectionError as error:
            if _never_connected(error):
                return not_sent(connection_problem(error))
            if isinstance(error, requests.Timeout) or message["type"] not in _REPEATABLE:
                return unknown(connection_problem(error))
        except requests.RequestException as error:
            return unknown(connection_problem(error))
        try:
            return self._post(url, stream_id, body)
        except requests.RequestException as error:
            return unknown(connection_problem(error))

    @property
    def is_busy(self) -> bool:
        """Whether `send_all` has its connection still. Then it is faster even for one call."""
        return self._pipeline.is_in_use

    def send_all(
        self, url: str, stream_id: str, messages: Sequence[Mapping[str, Any]]
    ) -> list[CallResult]:
        """POST calls at once, and return the results of the first ones: the others had no effect.
        For one thread at a time."""
        bodies = [orjson.dumps(message) for message in messages]
        self._session.auth = self._access.login(url)
        try:
            sent = self._pipeline.post(url, _headers(stream_id), bodies)
        except NotConnected:
            return []
        if sent.failed is not None:
            # Also those with an answer: a proxy that has lost one call shifts all later answers.
            return [unknown(connection_problem(sent.failed))] * sent.calls
        results = [
            SENT if status in (200, 202) else _refused(status, text)
            for status, text in sent.answers
        ]
        for status, _ in reversed(sent.answers):
            if status != 401:
                break
            results.pop()  # `send` logs in again
        return results

    def close(self) -> None:
        self._pipeline.close()
        self._session.close()

    def _post(self, url: str, stream_id: str, body: bytes) -> CallResult:
        response = self._session.post(
            url,
            auth=self._access.login(url),
            data=body,
            headers=_headers(stream_id),
            timeout=self._timeout,
            allow_redirects=False,
            stream=True,
        )
        with response:
            if response.status_code in (200, 202):
                return _taken(response)
            return _refused(response.status_code, read_reason(response))


def _headers(stream_id: str) -> dict[str, str]:
    return {
        "Content-Type": "application/json",
        "Accept": "application/json",
        "Mesos-Stream-Id": stream_id,
    }


def _taken(response: requests.Response) -> CallResult:
    try:
        _ = response.content  # an unread body would block the connection for later calls
    except requests.RequestException:
        return SENT
    return SENT


def _refused(status: int, reason: str) -> CallResult:
    text = f"HTTP {status}: {reason}"
    if status == 307:
        return rejected("this master is no longer the leader", stale=True)
    if status == 403 or (status == 400 and any(text in reason.lower() for text in _UNKNOWN_TO_IT)):
        return rejected(text, stale=True)
    if status == 503 or 400 <= status < 500:
        return rejected(text, malformed=status == 400)
    return unknown(text)


def _never_connected(error: requests.ConnectionError) -> bool:
    if isinstance(error, requests.ConnectTimeout):
        return True
    cause = error.args[0] if error.args else None
    return isinstance(getattr(cause, "reason", None), NewConnectionError)
