"""Runs the command of a switchover in the container of the leader, as `holdfast exec` does."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

import structlog

from holdfast.api.server.sessions import Executors, NoSession
from holdfast.core.effects import RunSwitchover
from holdfast.core.events import SwitchoverEnded
from holdfast.printable import printable

if TYPE_CHECKING:
    from starlette.websockets import WebSocket

KEPT_BYTES = 4096
"""Of the end of the output."""
MOST_SHOWN = 300
CHUNK_BYTES = 64 * 1024
_LOST = "has lost its connection to the scheduler"

log = structlog.get_logger("holdfast.api.switchover")

Start = Callable[[Coroutine[Any, Any, None]], None]
"""Runs a coroutine in the thread of the API, which has the connections of executors."""


class SwitchoverCommands:
    """Each command gets one event as its answer, which is posted."""

    def __init__(
        self, executors: Executors, start: Start, post: Callable[[SwitchoverEnded], None]
    ) -> None:
        self._executors, self._start, self._post = executors, start, post

    def ask(self, order: RunSwitchover) -> None:
        """Run the command in the background. The executor kills it when its time is over."""
        self._start(self._answer(order))

    async def _answer(self, order: RunSwitchover) -> None:
        from starlette.websockets import WebSocketDisconnect  # it would delay the start

        output = bytearray()
        try:
            failure = await asyncio.wait_for(self._run(order, output), order.seconds)
        except TimeoutError:
            failure = "was killed at its `timeout`"
        except NoSession as problem:
            failure = f"did not run: {problem}"
        except WebSocketDisconnect:
            failure = _LOST
        except Exception as error:  # otherwise it would stay hidden in the coroutine's future
            log.exception("the command of a switchover failed")
            failure = f"has failed in the scheduler, whose log tells more: {error!r}"
        lines = output.decode(errors="replace").strip().splitlines()
        said = printable(lines[-1].strip(), KEPT_BYTES) if failure and lines else ""
        self._post(SwitchoverEnded(order.id, order.service, failure, said))

    async def _run(self, order: RunSwitchover, output: bytearray) -> str:
        """Return how the command has failed; "" if it has succeeded."""
        where = (order.agent_id, order.executor_id, order.task_id)
        async with self._executors.session(*where) as executor:
            command = ["/bin/sh", "-c", order.spec.cmd]
            await executor.send_json({"command": command, "environment": dict(order.variables)})
            # A command that writes before it reads must not wait for the rest of its input.
            feeding = asyncio.ensure_future(_feed(executor, order.spec.input.encode()))
            try:
                return await _ending(executor, output)
            finally:
                feeding.cancel()
                await asyncio.gather(feeding, return_exceptions=True)  # it may have ended unread


async def _feed(executor: WebSocket, content: bytes) -> None:
    for start in range(0, len(content), CHUNK_BYTES):
        await executor.send_bytes(content[start : start + CHUNK_BYTES])
    await executor.send_json({"end": True})


async def _ending(executor: WebSocket, output: bytearray) -> str:
    """Collect the output, and return how the command has failed."""
    while (message := await executor.receive())["type"] == "websocket.receive":
        if message.get("bytes") is not None:
            output += message["bytes"][1:]
            del output[:-KEPT_BYTES]
            continue
        said = json.loads(message["text"])
        if "error" in said:
            return f"did not run: {printable(str(said['error']), MOST_SHOWN)}"
        return f"has ended with exit code {said['exit']}" if said["exit"] else ""
    return _LOST
