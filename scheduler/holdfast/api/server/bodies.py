"""Reads and limits request bodies. Parses them outside the server's event loop."""

import asyncio
from collections.abc import Callable
from typing import Any

import orjson
from starlette.datastructures import UploadFile
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from holdfast.inputs.characters import BYTE_ORDER_MARK
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import decode

BODY_BYTES = 1024 * 1024
"""Maximum bytes of a definition, which is stored as one record. Other requests need less."""


class BodyLimit:
    """Answers 413 to bodies longer than `BODY_BYTES`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        read = 0

        async def limited() -> Message:
            nonlocal read
            message = await receive()
            read += len(message.get("body", b""))
            if read > BODY_BYTES:
                raise HTTPException(
                    413, f"A request may have at most {BODY_BYTES} bytes. Nothing was changed."
                )
            return message

        await self._app(scope, limited if scope["type"] == "http" else receive, send)


def json_body(
    description: str, schema: object, example: object, required: bool = True
) -> dict[str, Any]:
    """Return how OpenAPI tells of a body that a route reads itself."""
    content = {"application/json": {"schema": schema, "example": example}}
    return {"requestBody": {"required": required, "description": description, "content": content}}


def bad_body(expected: str, cause: str) -> HTTPException:
    """Return the error for a body that is not the `expected` one."""
    return HTTPException(400, f"Expected {expected}: {cause}. Nothing was changed.")


async def json_of(
    request: Request,
    bad: Callable[[str], HTTPException],
    max_bytes: int = BODY_BYTES,
    too_long: HTTPException | None = None,
) -> Any:
    """Return the JSON body of the request, None if it is empty.

    Raises `bad` with what is wrong, or `too_long`, if given, for a long body.
    """
    content = b""
    async for chunk in request.stream():
        content += chunk
        if len(content) > max_bytes:
            raise too_long or bad(f"it is longer than {max_bytes} bytes")
    if not content.strip():
        return None
    try:
        text = decode(content, "the body").removeprefix(BYTE_ORDER_MARK)
        return await asyncio.to_thread(orjson.loads, text)
    except InputError as error:
        raise bad(f"the body {error.problem.message}") from None
    except orjson.JSONDecodeError as error:
        raise bad(f"the body is not valid JSON ({error})") from None


async def field_of(request: Request, name: str, most_fields: int) -> bytes | None:
    """Return a field of the form in the body; None if it is missing.

    Raises HTTPException if the body is not a form.
    """
    return await asyncio.to_thread(
        _field_in, {**request.scope}, await request.body(), name, most_fields
    )


def _field_in(scope: Scope, body: bytes, name: str, most_fields: int) -> bytes | None:
    async def receive() -> Message:
        return {"type": "http.request", "body": body}

    async def parsed() -> bytes | None:
        form = Request(scope, receive).form(max_files=1, max_fields=most_fields)
        async with form as fields:
            field = fields.get(name)
            if isinstance(field, UploadFile):
                return await field.read()
            return None if field is None else field.encode()

    return asyncio.run(parsed())  # parsed in its own event loop, so that other requests continue


def texts_in(given: Any, bad: Callable[[str], HTTPException]) -> list[str]:
    """Return a JSON list of texts; raise `bad` for anything else."""
    if not isinstance(given, list) or not all(isinstance(each, str) for each in given):
        raise bad("the body is not a list of strings")
    return given
