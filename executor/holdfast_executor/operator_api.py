"""Calls the agent's v1 operator API, which launches, watches and kills nested containers."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Dict, NamedTuple

from holdfast_executor.connection import Connection, Post, json_request, request_head
from holdfast_executor.reactor import Reactor
from holdfast_executor.settings import Settings

if TYPE_CHECKING:
    from holdfast_executor.tls import Tls

Message = Dict[str, Any]

ANSWER_TIMEOUT = 30.0
AGENT_BUSY = (None, 408, 429, 503)
"""Answers of an agent that is starting; None means no answer."""


class Answer(NamedTuple):
    """`status` is the HTTP status, None without an answer; `text` is the body, or why there is
    none.
    """

    status: int | None
    text: str

    @property
    def agent_away(self) -> bool:
        """Return True if the same call may succeed a little later.

        An agent that starts listens before it has its routes. That 404 names no container.
        """
        is_unrouted = self.status == 404 and self.text.strip() in ("", "404 Not Found.")
        return is_unrouted or self.status in AGENT_BUSY

    @property
    def message(self) -> Message:
        """Return the JSON body of a 200. Raises ValueError if it is not JSON."""
        found: Message = json.loads(self.text)
        return found


def call_of(kind: str, **arguments: object) -> Message:
    """Return a call, which has its arguments under its type in lower case."""
    return {"type": kind, kind.lower(): arguments}


def record(message: Message) -> bytes:
    """A message of an `upload`: a record in a chunk of its own."""
    body = json.dumps(message, separators=(",", ":")).encode()
    content = f"{len(body)}\n".encode() + body
    return f"{len(content):x}\r\n".encode() + content + b"\r\n"


class OperatorApi:
    """`abandoned` is set when no agent will answer any more."""

    def __init__(self, reactor: Reactor, settings: Settings, tls: Tls | None) -> None:
        self._reactor = reactor
        self._settings = settings
        self._tls = tls
        self.abandoned = False

    def call(
        self,
        message: Message,
        on_answer: Callable[[Answer], None] = lambda answer: None,
        timeout: float | None = ANSWER_TIMEOUT,
    ) -> None:
        """Send one call; `timeout` None means no limit."""
        body = bytearray()

        def on_end(status: int | None, error: str | None) -> None:
            if error is not None:
                on_answer(Answer(None, error))
            else:
                on_answer(Answer(status, body.decode("utf-8", "replace")))

        self._post(
            message,
            lambda status, data: body.extend(data),
            on_end,
            timeout,
            ["Accept: application/json", "Connection: close"],
            whole=True,
        )

    def stream(
        self,
        message: Message,
        on_body: Callable[[int, bytes], None],
        on_end: Callable[[int | None, str | None], None],
    ) -> Post:
        """Send a call whose answer is a stream of records. Closing it ends what the call
        started.
        """
        headers = ["Accept: application/recordio", "Message-Accept: application/json"]
        return self._post(message, on_body, on_end, ANSWER_TIMEOUT, headers, whole=False)

    def upload(self, on_answer: Callable[[bytes], None], on_sent: Callable[[], None]) -> Connection:
        """A call of several messages, each written as a `record` when it is there.

        `on_answer` gets the head and body of what the agent says.
        """
        headers = [
            "Content-Type: application/recordio",
            "Message-Content-Type: application/json",
            "Accept: application/json",
            "Transfer-Encoding: chunked",
        ]
        connection = Connection(
            self._reactor,
            (self._settings.host, self._settings.port),
            self._tls,
            on_answer,
            lambda reason: None,  # what it was about ends, too
            on_sent,
        )
        connection.write(request_head(self._settings, self._settings.operator_path, headers))
        return connection

    def _post(
        self,
        message: Message,
        on_body: Callable[[int, bytes], None],
        on_end: Callable[[int | None, str | None], None],
        timeout: float | None,
        headers: list[str],
        whole: bool,
    ) -> Post:
        return Post(
            self._reactor,
            (self._settings.host, self._settings.port),
            json_request(self._settings, self._settings.operator_path, message, headers),
            on_body,
            on_end,
            timeout,
            whole=whole,
            tls=self._tls,
        )
