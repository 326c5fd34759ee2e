"""Connects operators with executors, for commands in the containers of tasks.

Agents are not asked to start them: who may do that may do so as any user, and a scheduler that sent
such credentials to its agents would tell them to the one that is not what it seems. The executor of
the instance calls back instead, with a token that is good for one command in one task.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any

from holdfast.api.auth.credentials import digest_of
from holdfast.mesos import calls
from holdfast.mesos.channel import CallOutcome, CallResult, rejected
from holdfast_executor.contract.session_order import SessionOrder

if TYPE_CHECKING:
    from starlette.websockets import WebSocket

ATTEMPTS = 3
CALL_BACK_SECONDS = 5.0
"""How long an executor is waited for until it is told again: Mesos may lose messages."""

Call = Callable[[Mapping[str, Any]], CallResult]
"""Sends a call to the master."""


class NoSession(Exception):
    """Why no executor has called back."""


class Executors:
    """Has executors call back, and knows them by the digests of their tokens."""

    def __init__(self, call: Call, host: str, port: int, encrypted: bool) -> None:
        """`host` and `port` are where agents reach the API, by TLS if `encrypted`."""
        self._call = call
        self._where = (host, port, encrypted)
        self._awaited: dict[str, tuple[asyncio.Future[WebSocket], asyncio.Event]] = {}

    @asynccontextmanager
    async def session(
        self, agent_id: str, executor_id: str, task_id: str
    ) -> AsyncIterator[WebSocket]:
        """Yield the connection of the executor, which waits for the command. Raises NoSession."""
        token = secrets.token_urlsafe(32)
        order = SessionOrder(task_id, *self._where, token)
        came, over = asyncio.get_running_loop().create_future(), asyncio.Event()
        self._awaited[digest_of(token)] = came, over
        try:
            await self._have_called(calls.message(agent_id, executor_id, order.encode()), came)
            yield came.result()
        finally:
            self._awaited.pop(digest_of(token), None)
            over.set()

    async def _have_called(
        self, message: Mapping[str, Any], came: asyncio.Future[WebSocket]
    ) -> None:
        for _ in range(ATTEMPTS):
            result = await asyncio.to_thread(self._call, message)
            if result.outcome is CallOutcome.REJECTED:
                raise NoSession(f"its executor cannot be told: {result.reason}")
            done, _pending = await asyncio.wait([came], timeout=CALL_BACK_SECONDS)
            if done:
                return
        raise NoSession(
            f"its executor has not called back within {ATTEMPTS * CALL_BACK_SECONDS:g} s. Its agent"
            " may have failed, or not trust the certificate of this API: `holdfast logs` tells more"
        )

    async def take(self, websocket: WebSocket) -> None:
        """Take the connection of an executor, until its command is over."""
        token = websocket.headers.get("authorization", "").removeprefix("Bearer ")
        awaited = self._awaited.pop(digest_of(token), None)
        if awaited is None:
            await websocket.close()  # the answer is 403
            return
        await websocket.accept()
        came, over = awaited
        came.set_result(websocket)
        await over.wait()


NO_EXECUTORS = Executors(lambda message: rejected("no master is connected"), "", 0, False)
