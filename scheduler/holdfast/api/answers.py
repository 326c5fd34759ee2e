"""Builds the responses of routes, and describes them in OpenAPI."""

import hashlib
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Annotated, Any, TypedDict, get_args, get_origin, get_type_hints

import orjson
from fastapi import APIRouter, Request, Response
from fastapi.responses import StreamingResponse
from starlette.exceptions import HTTPException

INDENTED = orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE
"""Answers are indented, because people read them with curl, too."""

IS_PUBLIC = "is_public"
"""A route sets this key of the request's scope if its response is a file of Holdfast itself. Every
other response to a reader is masked."""
IS_FOR_CLIENTS = "is_for_clients"
"""A route sets this key if the operator has written its response for the clients of the service.
Only known secrets are masked in it, because a guess would break the clients' configuration."""

Responses = dict[int | str, dict[str, Any]]

_ADDRESS = re.compile(r"[0-9]+(\.[0-9]*)+|[0-9a-fA-F]*:[0-9a-fA-F:.]+")
"""An IP address, or the beginning of one."""

_CONTROLS = re.compile(rb"\x7f|\xc2[\x80-\x9f]")
"""Control characters in UTF-8 that JSON does not escape. Terminals can obey them."""


def as_json(body: object, code: int = 200) -> Response:
    return Response(encoded(body, INDENTED), code, media_type="application/json")


def in_pieces(body: Mapping[str, Any], key: str) -> Response:
    """Answer as `as_json` does, but encode the items of a huge list only as they are sent."""
    line = b'\n  "%s": [' % key.encode()
    head, _, tail = encoded({**body, key: []}, INDENTED).partition(line)

    def pieces() -> Iterator[bytes]:
        yield head + line
        for number, item in enumerate(body[key]):
            piece = b"\n" + encoded(item, orjson.OPT_INDENT_2)
            yield (b"," if number else b"") + piece.replace(b"\n", b"\n    ")
        yield b"\n  " + tail

    return StreamingResponse(pieces(), media_type="application/json")


def encoded(body: object, option: int = 0) -> bytes:
    """Return JSON without control characters."""
    content = orjson.dumps(body, option=option)
    if b"\x7f" in content or b"\xc2" in content:
        return _CONTROLS.sub(lambda found: b"\\u%04x" % found[0][-1], content)
    return content


def if_changed(request: Request, content: bytes) -> Response:
    """Answer with this JSON, or with 304 if whoever asks has it already, as browsers do."""
    tag = f'"{hashlib.blake2b(content, digest_size=16).hexdigest()}"'
    headers = {"etag": tag, "cache-control": "private, no-cache"}
    if request.headers.get("if-none-match") == tag:
        return Response(status_code=304, headers=headers)
    return Response(content, media_type="application/json", headers=headers)


def as_text(text: str) -> Response:
    return Response(text, media_type="text/plain; charset=utf-8")


class Unknown(HTTPException):
    """A 404 for an unknown name, with the closest known name, or all if there are few.

    `kind` is singular, such as `pod instance`.
    """

    def __init__(self, kind: str, name: str, known: Collection[str]) -> None:
        text = f"There is no {kind} {name!r}. {_instead(name, known)}"
        if kind in ("agent", "host") and _ADDRESS.fullmatch(name):
            text = out_of_reach(name)  # a similar address is another machine, not a spelling
        super().__init__(404, text)
        self.name = name


class UnknownInstance(Unknown):
    """A 404 for a pod instance, which another service may have."""


def out_of_reach(host: str) -> str:
    """Return the sentence for a host that the master does not list."""
    return f"Agent {host!r} is unreachable or not registered."


def _instead(name: str, known: Collection[str]) -> str:
    lower = {other.lower(): other for other in known}
    begun = [other for other in lower if name and other.startswith(name.lower())]
    close = begun if len(begun) == 1 else get_close_matches(name.lower(), lower, n=1)
    if close:
        return f"Did you mean {lower[close[0]]!r}?"
    if not known:
        return "There are none."
    listed = ", ".join(sorted(known)[:10])
    return f"There are: {listed}{', ...' if len(known) > 10 else ''}."


def need(kind: str, name: str, known: Collection[str]) -> None:
    """Raise Unknown if `name` is not in `known`."""
    if name not in known:
        raise Unknown(kind, name, known)


def look_up[T](kind: str, name: str, known: Mapping[str, T]) -> T:
    """Return the value of `name`. Raises Unknown."""
    need(kind, name, known)
    return known[name]


@dataclass(frozen=True, eq=False)
class Example:
    """Annotates a key of a shape with its example. Never null, because FastAPI omits that."""

    value: Any


class MessageBody(TypedDict):
    """An error, or an answer that is only a message."""

    message: Annotated[str, Example("deploy was resumed")]


def example_of(hint: Any) -> Any:
    """Return the example of a shape, of a list of it, or of the first one of a union.

    A key without an `Example` has that of its own shape, or is left out if it is not required.
    """
    origin, inner = get_origin(hint), get_args(hint)
    if origin is Annotated:
        return inner[1].value
    if inner:
        return [example_of(inner[0])] if origin is list else example_of(inner[0])
    return {
        key: example_of(each)
        for key, each in get_type_hints(hint, include_extras=True).items()
        if key in hint.__required_keys__ or get_origin(get_args(each)[0]) is Annotated
    }


class JsonAnswer(dict[str, Any]):
    """Describes an answer in OpenAPI. `DocumentedApi` adds the schema of its `shape`.

    Given as FastAPI's `model`, each shape would get a validator that nothing uses. That would be
    two thirds of the time to build the routes.
    """

    def __init__(self, shape: Any, description: str, example: Any) -> None:
        super().__init__(
            description=description, content={"application/json": {"example": example}}
        )
        self.shape = shape


def ok(model: Any, description: str = "OK", example: Any = None) -> dict[str, Any]:
    """Describe a JSON answer; the default example is that of its shape."""
    return JsonAnswer(model, description, example_of(model) if example is None else example)


def ok_text(description: str, example: str, media_type: str = "text/plain") -> dict[str, Any]:
    """Describe an answer that is not JSON."""
    content = {"schema": {"type": "string"}, "example": example}
    return {"description": description, "content": {media_type: content}}


def said(description: str, message: str) -> dict[str, Any]:
    """Describe an answer with a message for people: the result of a command, or an error."""
    return ok(MessageBody, description, {"message": message})


BAD_REQUEST = said(
    "Invalid request; nothing was changed",
    "Step 'node-0:[server]' needs its phase: add phase=. Nothing was changed.",
)
NOT_FOUND = said("No such name", "There is no plan 'deplyo'. Did you mean 'deploy'?")
REFUSED = said(
    "Not possible now; nothing was changed",
    "hello-2 was never launched; there is nothing to restart",
)
UNANSWERED = said(
    "The scheduler has not answered in time",
    "The scheduler accepted `pod restart hello-0` but has not answered within 10 s. While"
    " ZooKeeper is unavailable, or the master takes no calls, scheduling is paused; the command is"
    " taken up afterwards, unless the scheduler restarts before. Tasks keep running. Check the pod,"
    " volume or plan before you repeat the command.",
)
UNKNOWN_CALLER = said(
    "Credentials are missing, wrong or expired",
    "Credentials are missing: send a token (Authorization: Bearer) or a password.",
)
NOT_ALLOWED = said(
    "The user's role does not allow this; nothing was changed",
    "ann has the role read-only, but POST needs operator. Nothing was changed.",
)
TOO_LARGE = said(
    "The body is too large; nothing was changed",
    "A request may have at most 1048576 bytes. Nothing was changed.",
)
FAULT = said(
    "Internal error of the scheduler",
    "The scheduler could not answer because of an internal error (KeyError).",
)


ANYTHING_ELSE: Responses = {
    401: UNKNOWN_CALLER,
    403: NOT_ALLOWED,
    500: FAULT,
    "default": said(
        "Any other error", "There is nothing at /v1/plan/deploy; /openapi.json lists all paths."
    ),
}


_ERRORS = {400: BAD_REQUEST, 404: NOT_FOUND, 409: REFUSED, 413: TOO_LARGE, 503: UNANSWERED}


def documented(success: dict[str, Any], *errors: int) -> Responses:
    """Describe the answers of a route: 200, and the usual errors with these statuses."""
    return {200: success, **{status: _ERRORS[status] for status in errors}}


def commanded(description: str, message: str, *errors: int) -> Responses:
    """Describe the answers to a command. Besides `errors`, each can be refused or unanswered."""
    return documented(said(description, message), *sorted({*errors, 409, 503}))


def new_router(*tags: str, prefix: str = "/v1") -> APIRouter:
    """Return a router whose routes also document the answers that every route can give."""
    return APIRouter(
        prefix=prefix, tags=[*tags], responses=ANYTHING_ELSE, default_response_class=Response
    )
