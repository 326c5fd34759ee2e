"""Passes the messages of a session between an operator and an executor."""

import asyncio

from starlette.websockets import WebSocket, WebSocketDisconnect, WebSocketState


async def relay(operator: WebSocket, executor: WebSocket) -> None:
    """Hand on what each of them says, until one has closed its connection; close the other."""
    ways = [
        asyncio.ensure_future(_forward(operator, executor)),
        asyncio.ensure_future(_forward(executor, operator)),
    ]
    try:
        await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for way in ways:
            way.cancel()
        await asyncio.gather(*ways, return_exceptions=True)
        for each in (operator, executor):
            if WebSocketState.DISCONNECTED not in (each.client_state, each.application_state):
                await each.close()


async def _forward(source: WebSocket, target: WebSocket) -> None:
    try:
        while (message := await source.receive())["type"] == "websocket.receive":
            await target.send({**message, "type": "websocket.send"})
    except WebSocketDisconnect:
        return  # the target has gone
