"""The connection to the agent (v1 executor API): subscription, calls, and reconnecting.

Calls are sent one at a time, so updates keep their order. Each has its own connection, so an agent
needs no HEARTBEAT calls (executor.proto: only on persistent connections).
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Dict, Protocol

from holdfast_executor.connection import Post, json_request
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.settings import Settings
from holdfast_executor.stream import RecordParser, StreamError, message_in
from holdfast_executor.updates import UpdateLog

if TYPE_CHECKING:
    from holdfast_executor.tls import Tls

Message = Dict[str, Any]

ANSWER_TIMEOUT = 30.0
FIRST_BACKOFF = 0.25
RETRYABLE = (404, 408, 429)
"""4xx answers to SUBSCRIBE from an agent that is starting. Others mean: the agent does not
know us.
"""


class Listener(Protocol):
    """Receives the agent's events."""

    def on_event(self, event: Message) -> None:
        """Handle an event other than SUBSCRIBED and HEARTBEAT."""

    def on_subscribed(self, subscribed: Message) -> None:
        """Subscribed, for the first time or again."""

    def on_abandoned(self, reason: str) -> None:
        """The agent will not come back for this executor: stop everything."""


class AgentLink:
    """Keeps one subscription, and sends status updates until they are acknowledged."""

    def __init__(
        self,
        reactor: Reactor,
        settings: Settings,
        tls: Tls | None,
        updates: UpdateLog,
        listener: Listener,
        log: Callable[[str], None],
    ) -> None:
        self._reactor = reactor
        self._settings = settings
        self._tls = tls
        self._updates = updates
        self._listener = listener
        self._log = log
        self._subscription: Post | None = None
        self._records = RecordParser()
        self._refusal = b""
        self._subscribed = False
        self._failures = 0
        self._retry: Timer | None = None
        self._recovery: Timer | None = None
        self._resend: Timer | None = None
        self._calls: deque[Message | str] = deque()
        """The calls that wait; a text is the subject of news."""
        self._news: dict[str, Callable[[], str]] = {}
        self._sends_news = False
        self._after_news: list[Callable[[], None]] = []
        self._call: Post | None = None
        self._in_subscribe: list[Message] = []
        self._closed = False

    def start(self) -> None:
        """Subscribe. If that fails, the recovery timeout runs until it succeeds."""
        self._subscribe()

    def close(self) -> None:
        """Close all connections. No callback follows."""
        self._closed = True
        self._subscribed = False
        for timer in (self._retry, self._recovery, self._resend):
            if timer is not None:
                timer.cancel()
        for post in (self._subscription, self._call):
            if post is not None:
                post.close()

    def send_update(self, status: Message) -> None:
        """Store a TaskStatus and send it: now if subscribed, else with the next SUBSCRIBE."""
        self._updates.add(status, self._reactor.now())
        if self._subscribed:
            self._queue_update(status)
        self._schedule_resend()

    def send_message(self, data: str) -> None:
        """Send base64 data to the scheduler if subscribed. Nobody acknowledges it."""
        if self._subscribed:
            self._calls.append(self._to_scheduler(data))
            self._next_call()

    def send_news(self, subject: str, data: Callable[[], str]) -> None:
        """Like `send_message`, but only one of a subject waits, and its data is made in its turn.

        It leaves before every update that is sent later.
        """
        if self._subscribed:
            if subject not in self._news:
                self._calls.append(subject)
            self._news[subject] = data
            self._next_call()

    @property
    def has_news(self) -> bool:
        """Whether news waits, or is on its way to the agent."""
        return self._sends_news or bool(self._news)

    def after_news(self, callback: Callable[[], None]) -> None:
        """Call back once, after the next call that leaves no news behind."""
        self._after_news.append(callback)

    def acknowledged(self, task_id: str, uuid: str) -> None:
        """Remove an acknowledged update."""
        self._updates.acknowledged(task_id, uuid)
        self._schedule_resend()

    # Subscription

    def _subscribe(self) -> None:
        self._records = RecordParser()
        self._refusal = b""
        call = self._message("SUBSCRIBE")
        self._in_subscribe = self._updates.unacknowledged_updates()
        call["subscribe"] = {
            "unacknowledged_tasks": self._updates.unacknowledged_tasks(),
            "unacknowledged_updates": [{"status": status} for status in self._in_subscribe],
        }
        self._updates.subscribed(self._reactor.now())
        self._subscription = Post(
            self._reactor,
            (self._settings.host, self._settings.port),
            self._request(call),
            self._on_stream,
            self._on_stream_end,
            ANSWER_TIMEOUT,
            whole=False,
            tls=self._tls,
        )

    def _on_stream(self, status: int, body: bytes) -> None:
        if status != 200:
            self._refusal = (self._refusal + body)[:300]
            return
        try:
            events = [message_in(record) for record in self._records.feed(body)]
        except StreamError as error:
            self._resubscribe(f"the event stream is invalid: {error}")
            return
        for event in events:
            if not self._closed:
                self._on_record(event)

    def _on_record(self, event: Message) -> None:
        kind = event.get("type")
        if kind == "SUBSCRIBED":
            self._subscribed = True
            self._failures = 0
            if self._recovery is not None:
                self._recovery.cancel()
                self._recovery = None
            for status in self._updates.unacknowledged_updates():
                if status not in self._in_subscribe:
                    self._queue_update(status)
            self._schedule_resend()
            self._listener.on_subscribed(event.get("subscribed", {}))
        elif kind != "HEARTBEAT":
            self._listener.on_event(event)

    def _on_stream_end(self, status: int | None, error: str | None) -> None:
        self._subscription = None
        if status is None or status == 200:
            self._lost(error or "the agent ended the subscription")
            return
        text = self._refusal.decode("utf-8", "replace").strip()
        reason = f"the agent answered SUBSCRIBE with {status}: {text}"
        if 400 <= status < 500 and status not in RETRYABLE:
            self._listener.on_abandoned(reason)
        else:
            self._lost(reason)

    def _resubscribe(self, reason: str) -> None:
        if self._subscription is not None:
            self._subscription.close()
            self._subscription = None
            self._lost(reason)

    def _lost(self, reason: str) -> None:
        """Handle a lost agent. Without checkpointing a restarted agent does not know us, so stop at
        once.
        """
        if self._failures == 0:
            self._log(f"lost the connection to the agent: {reason}")
        self._subscribed = False
        self._calls.clear()
        self._news.clear()
        if not self._settings.checkpoint:
            self._listener.on_abandoned(f"{reason}; the framework does not use checkpointing")
            return
        if self._recovery is None:
            self._recovery = self._reactor.call_later(
                self._settings.recovery_timeout, self._recovery_timed_out
            )
        self._retry = self._reactor.call_later(self._backoff(), self._subscribe)
        self._failures += 1

    def _backoff(self) -> float:
        """Return the longest delay: a quarter of the agent's limit.

        A restarted agent waits that long for its executors, and then kills them, so there must be
        time for several attempts.
        """
        longest = min(FIRST_BACKOFF * 2.0 ** min(self._failures, 8), self._settings.backoff_max / 4)
        return longest * (0.2 + 0.8 * os.urandom(1)[0] / 255)  # `random` would slow down each fork

    def _recovery_timed_out(self) -> None:
        seconds = self._settings.recovery_timeout
        self._listener.on_abandoned(
            f"no agent answered within the recovery timeout of {seconds:g} s"
        )

    # Calls

    def _queue_update(self, status: Message) -> None:
        call = self._message("UPDATE")
        call["update"] = {"status": status}
        self._calls.append(call)
        self._next_call()

    def _next_call(self) -> None:
        if self._call is None and self._calls and self._subscribed:
            call = self._calls.popleft()
            if isinstance(call, str):
                self._sends_news, call = True, self._to_scheduler(self._news.pop(call)())
            self._call = Post(
                self._reactor,
                (self._settings.host, self._settings.port),
                self._request(call),
                lambda status, body: None,
                self._on_call_end,
                ANSWER_TIMEOUT,
                whole=True,
                tls=self._tls,
            )

    def _on_call_end(self, status: int | None, error: str | None) -> None:
        """Handle the end of a call. A failed call is not repeated here: the update log sends it
        again.
        """
        self._call, self._sends_news = None, False
        if status == 403:
            self._resubscribe("the agent answered that this executor is not subscribed")
        elif status != 202:
            self._log(f"the agent did not accept a call; updates are sent again: {error or status}")
        self._next_call()
        while self._after_news and not self.has_news:
            self._after_news.pop()()

    def _schedule_resend(self) -> None:
        if self._resend is not None:
            self._resend.cancel()
            self._resend = None
        due = self._updates.next_due()
        if due is not None and self._subscribed:
            self._resend = self._reactor.call_later(due - self._reactor.now(), self._send_due)

    def _send_due(self) -> None:
        for status in self._updates.due(self._reactor.now()):
            self._queue_update(status)
        self._schedule_resend()

    # Wire format

    def _message(self, kind: str) -> Message:
        return {
            "type": kind,
            "framework_id": {"value": self._settings.framework_id},
            "executor_id": {"value": self._settings.executor_id},
        }

    def _to_scheduler(self, data: str) -> Message:
        return {**self._message("MESSAGE"), "message": {"data": data}}

    def _request(self, call: Message) -> bytes:
        headers = ["Accept: application/json"]
        if call["type"] != "SUBSCRIBE":
            headers.append("Connection: close")
        return json_request(self._settings, self._settings.path, call, headers)
