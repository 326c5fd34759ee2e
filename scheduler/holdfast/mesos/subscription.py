"""Sends the calls of one subscription."""

import logging
import time
from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from typing import Any

from holdfast.mesos import calls
from holdfast.mesos.channel import CallChannel, CallOutcome, CallResult, not_sent
from holdfast.mesos.liveness import Liveness
from holdfast.mesos.messages import Json
from holdfast.mesos.pipeline import MOST_CALLS

LEAST_AT_ONCE = 8
"""Fewer calls are sent one by one, unless they follow many: a lost connection then leaves only one
of them in doubt."""

HANGS = not_sent("the master has not answered an earlier call")

_log = logging.getLogger("holdfast.mesos.connection")


class Subscription:
    """`stale` is told why, when the master no longer knows it. With `heartbeat_seconds` it pings
    the master, and holds calls back while that hangs."""

    def __init__(
        self,
        channel: CallChannel,
        url: str,
        stream_id: str,
        framework_id: str,
        stale: Callable[[Subscription, str], None],
        heartbeat_seconds: float | None,
    ) -> None:
        self._channel, self._stream_id, self._stale = channel, stream_id, stale
        self.url, self.framework_id = url, framework_id
        self.liveness = Liveness(self._ping, heartbeat_seconds) if heartbeat_seconds else None

    def send(self, message: Mapping[str, Any]) -> CallResult:
        """Thread-safe."""
        result = self.attempt(message)
        self._tell_if_stale([result])
        return result

    def attempt(self, message: Mapping[str, Any]) -> CallResult:
        """The same, but the caller judges a refusal: a forbidden role looks `stale`, too."""
        if self._hangs:
            return HANGS
        began = time.monotonic()
        result = self._channel.send(self.url, self._stream_id, self._addressed(message))
        self._note(began, [result])
        return result

    def send_first(self, messages: Sequence[Mapping[str, Any]], start: int) -> list[CallResult]:
        """Send some from `start` on at once, if that is worth it. The others have no result."""
        messages = messages[start : start + MOST_CALLS]
        if self._hangs or len(messages) < (1 if self._channel.is_busy else LEAST_AT_ONCE):
            return []
        first, *others = messages
        # A master before 1.10 would set the filter of an ACCEPT after a REVIVE just behind it.
        together = takewhile(lambda each: each["type"] != "REVIVE", others)
        some = [self._addressed(each) for each in (first, *together)]
        began = time.monotonic()
        results = self._channel.send_all(self.url, self._stream_id, some)
        self._note(began, results)
        self._tell_if_stale(results)
        return results

    @property
    def _hangs(self) -> bool:
        return self.liveness is not None and self.liveness.hangs

    def _addressed(self, message: Mapping[str, Any]) -> Json:
        return {**message, "framework_id": {"value": self.framework_id}}

    def _note(self, began: float, results: Sequence[CallResult]) -> None:
        if self.liveness is not None:
            is_answered = any(each.is_answered for each in results)
            self.liveness.called(time.monotonic() - began, is_answered)

    def _tell_if_stale(self, results: Sequence[CallResult]) -> None:
        if refused := next((each for each in results if each.stale), None):
            self._stale(self, refused.reason)

    def _ping(self) -> bool:
        message = self._addressed(calls.decline((), 0.0))
        result = self._channel.send(self.url, self._stream_id, message)
        if result.outcome is not CallOutcome.SENT:
            _log.warning("a ping of the master failed: %s", result.reason)
        self._tell_if_stale([result])
        return result.outcome is CallOutcome.SENT or result.malformed
