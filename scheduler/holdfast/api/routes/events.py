"""Routes for events (commands and decisions), as pages or as a stream."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Annotated, TypedDict

import orjson
from fastapi import HTTPException, Query, Request, Response
from sse_starlette import EventSourceResponse, ServerSentEvent

from holdfast.api.answers import Example, as_json, documented, new_router, ok, ok_text, said
from holdfast.api.context import Current
from holdfast.api.server.parameters import between, required_number
from holdfast.engine.event_log import Event, EventLog, EventLogKind

router = new_router("events")


class EventBody(TypedDict):
    """`kind` is command, decision or refused; `by` and `what` belong to commands and refused
    requests.

    `id` increases with time; `at` is in seconds since the epoch, `time` the same as ISO 8601 in
    UTC.
    """

    id: Annotated[int, Example(1700000000000)]
    at: Annotated[float, Example(1700000000.0)]
    time: Annotated[str, Example("2023-11-14T22:13:20.000+00:00")]
    kind: Annotated[str, Example("command")]
    text: Annotated[
        str, Example("hello-0 is being restarted on agent 10.0.0.7, on its own volumes")
    ]
    by: Annotated[str | None, Example("ann")]
    what: Annotated[str | None, Example("pod restart hello-0")]
    status: Annotated[int | None, Example(200)]


class EventsBody(TypedDict):
    events: list[EventBody]
    next: Annotated[int | None, Example(1700000000000)]


class DecisionBody(TypedDict):
    at: Annotated[float, Example(1700000000.0)]
    text: Annotated[str, Example("operator: pod restart hello-0")]


LIMIT = 100
MAX_ID = 2**63
STREAMS = 20
PING_SECONDS = 15

KindName = Annotated[
    str | None, Query(description=f"Only events of this kind: {', '.join(EventLogKind)}.")
]
Limit = Annotated[
    int, between(1, 1000), Query(description=f"Maximum number of events; default {LIMIT}.")
]
Before = Annotated[
    int | None,
    between(1, MAX_ID),
    Query(description="Only events older than the event with this id."),
]

_STREAM = 'id: 1700000000000\nevent: command\ndata: {"kind":"command","by":"ann"}\n\n'
TOO_MANY = said(
    "Too many streams are open",
    f"There are already {STREAMS} streams of events. Poll /v1/events instead.",
)


@router.get("/events", responses=documented(ok(EventsBody), 400))
async def list_events(
    context: Current, limit: Limit = LIMIT, before: Before = None, kind: KindName = None
) -> Response:
    """List commands, decisions and refused requests, newest first.

    For the next page, send the value of `next` as `before`; it is null on the last page.
    """
    events = context.events.before(before, limit + 1, _kinds(kind))
    following = events[limit - 1].id if len(events) > limit else None
    return as_json({"events": [event_body(event) for event in events[:limit]], "next": following})


@router.get("/decisions", responses=documented(ok(list[DecisionBody]), 400))
async def list_decisions(context: Current, limit: Limit = LIMIT) -> Response:
    """List the latest decisions of the scheduler with their reasons, newest first."""
    events = context.events.before(None, limit, [EventLogKind.DECISION])
    return as_json([{"at": event.at, "text": event.text} for event in events])


@router.get(
    "/events/stream",
    responses=documented(ok_text("An endless stream", _STREAM, "text/event-stream"), 400)
    | {503: TOO_MANY},
)
async def stream_events(context: Current, request: Request, kind: KindName = None) -> Response:
    """Stream the same events as they happen, as server-sent events.

    With the header `Last-Event-ID` the stream starts after that event, if it is still kept.
    """
    kinds = _kinds(kind)
    given = request.headers.get("last-event-id")
    start = (
        context.events.last if given is None else required_number("Last-Event-ID", given, MAX_ID)
    )
    if len(context.streams) >= STREAMS:
        raise HTTPException(503, TOO_MANY["content"]["application/json"]["example"]["message"])
    me = object()

    async def stream() -> AsyncIterator[ServerSentEvent]:
        try:
            async for event in follow(context.events, start, kinds):
                data = orjson.dumps(event_body(event)).decode()
                yield ServerSentEvent(data, event=event.kind.value, id=str(event.id))
        finally:
            context.streams.discard(me)

    context.streams.add(me)
    return EventSourceResponse(stream(), ping=PING_SECONDS)


async def follow(log: EventLog, start: int, kinds: list[EventLogKind]) -> AsyncIterator[Event]:
    """Yield every event after `start`, and wait for new ones. A slow reader misses events that are
    no longer kept, so no backlog can grow.
    """
    loop = asyncio.get_running_loop()
    news = asyncio.Event()

    def tell() -> None:
        with contextlib.suppress(RuntimeError):  # the event loop is closed: there is no reader
            loop.call_soon_threadsafe(news.set)

    end = log.listen(tell)
    try:
        while True:
            news.clear()
            for event in log.after(start, kinds):
                start = event.id
                yield event
            await news.wait()
    finally:
        end()


def event_body(event: Event) -> EventBody:
    return {
        "id": event.id,
        "at": event.at,
        "time": datetime.fromtimestamp(event.at, UTC).isoformat(timespec="milliseconds"),
        "kind": event.kind.value,
        "text": event.text,
        "by": event.by,
        "what": event.what,
        "status": event.status,
    }


def _kinds(given: str | None) -> list[EventLogKind]:
    if given is None:
        return list(EventLogKind)
    try:
        return [EventLogKind(given)]
    except ValueError:
        raise HTTPException(
            400, f"There is no kind {given!r}; the kinds are {', '.join(EventLogKind)}."
        ) from None
