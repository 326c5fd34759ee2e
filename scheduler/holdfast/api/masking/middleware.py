"""Passes each response to a reader through the mask, whichever route has made it."""

import asyncio
import re
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor

from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from holdfast.api.answers import IS_FOR_CLIENTS, IS_PUBLIC
from holdfast.api.auth.access import caller_role, may_read
from holdfast.api.auth.credentials import Role
from holdfast.api.context import Context
from holdfast.api.masking.bodies import masked_strings, masked_text, without_values
from holdfast.api.masking.known_secrets import KnownSecrets

QUOTES_THE_REQUEST = (400, 404, 405)
"""These errors repeat what the caller has sent. A gap in them would confirm a guessed password."""

_WITH_STRINGS = ("application/json", "text/event-stream", "version=0.0.4")
"""The media types in which all texts are in double quotes, each within one line."""
_FOR_MONITORS = re.compile(r"/(health|metrics|metrics/prometheus)$")


class ReaderMask:
    """Must be inside `Access`, which finds the role of the caller."""

    def __init__(self, app: ASGIApp, context: Context) -> None:
        self._app = app
        self._context = context
        self._known = KnownSecrets()
        self._thread = ThreadPoolExecutor(1, "mask")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # A caller who may not read gets only the status of the health, and must not wait for it.
        if scope["type"] != "http" or caller_role.get() is Role.OPERATOR or not may_read.get():
            await self._app(scope, receive, send)
            return

        def secrets() -> set[str]:
            context = scope.get("context", self._context)
            return self._known.forms(context.source.view, context.service if context.many else None)

        thread = self._context.monitor if _FOR_MONITORS.search(scope["path"]) else self._thread
        await self._app(scope, receive, _MaskedResponse(scope, send, secrets, thread).send)


class _MaskedResponse:
    """Holds back what could be the beginning of a secret: a line, or all of a plain text."""

    def __init__(
        self, scope: Scope, send: Send, secrets: Callable[[], set[str]], thread: Executor
    ) -> None:
        self._scope = scope
        self._send = send
        self._secrets = secrets
        self._thread = thread
        self._start: Message | None = None
        self._is_masked = self._has_strings = False
        self._pending = b""

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            await self._begin(message)
        elif message["type"] == "http.response.body" and self._is_masked:
            await self._send_body(message.get("body", b""), message.get("more_body", False))
        else:
            await self._send(message)

    async def _begin(self, start: Message) -> None:
        headers = MutableHeaders(scope=start)
        is_exempt = self._scope.get(IS_PUBLIC) or start["status"] in QUOTES_THE_REQUEST
        self._is_masked = not is_exempt
        self._has_strings = any(each in headers.get("content-type", "") for each in _WITH_STRINGS)
        if self._is_masked and "content-length" in headers:
            self._start = start  # the length may change
        else:
            await self._send(start)

    async def _send_body(self, chunk: bytes, has_more: bool) -> None:
        body, self._pending = self._pending + chunk, b""
        if has_more:
            is_streamed = self._has_strings and self._start is None
            end = body.rfind(b"\n") + 1 if is_streamed else 0
            body, self._pending = body[:end], body[end:]
            if not body:
                return
        shown = await asyncio.wrap_future(self._thread.submit(self._mask, body)) if body else body
        if self._start is not None:
            if shown != body:
                headers = MutableHeaders(scope=self._start)
                headers["content-length"] = str(len(shown))
                del headers["etag"]  # a digest of the secret would let the reader test guesses
            await self._send(self._start)
        await self._send({"type": "http.response.body", "body": shown, "more_body": has_more})

    def _mask(self, body: bytes) -> bytes:
        if self._scope.get(IS_FOR_CLIENTS):
            return without_values(body, self._secrets())
        mask = masked_strings if self._has_strings else masked_text
        return mask(body, self._secrets())
