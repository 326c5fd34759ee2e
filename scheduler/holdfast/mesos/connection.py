"""Keeps the framework subscribed to the leading master.

https://mesos.apache.org/documentation/latest/scheduler-http-api/
"""

import logging
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, NoReturn, Protocol

from holdfast.mesos import calls
from holdfast.mesos.access import Access, leader_at
from holdfast.mesos.backoff import Backoff
from holdfast.mesos.channel import SENT, CallChannel, CallOutcome, CallResult, rejected
from holdfast.mesos.large_event import parse_event
from holdfast.mesos.leader import LeaderDetector, MasterAddressError
from holdfast.mesos.liveness import Liveness
from holdfast.mesos.messages import Json, MasterInfo
from holdfast.mesos.parse import ParseError, parse_master
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import Answer, EventStream, StreamEnded
from holdfast.mesos.subscription import HANGS, Subscription

SCHEDULER_PATH = "/api/v1/scheduler"
MISSED_HEARTBEATS = 5
MASTER_HEARTBEAT_SECONDS = 15.0
"""The default of Mesos masters; used until SUBSCRIBED reports the interval."""

LAST_EVENTS_SECONDS = 30.0
LAST_SILENCE_SECONDS = 1.0

_LEADER_WAIT_SECONDS = 5.0
_MOST_REDIRECTS = 3
_log = logging.getLogger(__name__)


class SubscriptionListener(Protocol):
    """Receives events of the master, in the subscription's thread. Its methods must return
    quickly.
    """

    def understand(self, event: Json) -> Callable[[], None]:
        """Parse any event except SUBSCRIBED and ERROR; calling the result delivers it.

        An event that raises ParseError, KeyError, TypeError or ValueError is logged and skipped.
        """
        ...

    def subscribed(self, framework_id: str, master: MasterInfo) -> None:
        """Subscribed, for the first time or again after `disconnected`."""
        ...

    def disconnected(self, reason: str) -> None:
        """The subscription ended and will be renewed. All outstanding offers are invalid."""
        ...

    def waiting(self, reason: str) -> None:
        """An attempt to subscribe failed. The connection tries again automatically."""
        ...

    def failed_over(self, message: str) -> None:
        """Final: another scheduler took over our framework id. The process should exit."""
        ...

    def removed(self, message: str) -> None:
        """Final: the framework was torn down, or its failover timeout expired."""
        ...

    def fatal(self, message: str) -> None:
        """Final: the master refuses this framework. The process should exit; tasks keep running."""
        ...


class SchedulerConnection:
    """Keeps one subscription to the leading master and sends calls to it.

    If the master has removed the framework, and `ignored` contains its id, it subscribes as a new
    framework. `info` returns the FrameworkInfo; `info` and `suppressed_roles` are called for each
    subscription. The connection owns the detector. Only `teardown` ends the framework: if the
    connection is lost or stopped, all tasks keep running.
    """

    def __init__(
        self,
        info: Callable[[], Mapping[str, Any]],
        detector: LeaderDetector,
        listener: SubscriptionListener,
        *,
        framework_id: str | None = None,
        ignored: Collection[str] = (),
        suppressed_roles: Callable[[], Sequence[str]] = tuple,
        access: Access | None = None,
        backoff: Backoff | None = None,
        steady_after: float = 15.0,
        in_pieces: bool = False,
        pings: bool = False,
        leads: Callable[[], bool] = lambda: True,
    ) -> None:
        """With `in_pieces`, very many offers reach the listener as an iterator. Only with `pings`
        does it send calls of its own, or hold any back. It subscribes only while `leads` is true,
        because a subscription would end a new leader."""
        self._in_pieces, self._pings, self._leads = in_pieces, pings, leads
        self._info = info
        self._detector = detector
        self._listener = listener
        self._framework_id = framework_id
        self._ignored = ignored
        self._suppressed_roles = suppressed_roles
        self._access = access or Access()
        self._backoff = backoff or Backoff()
        self._steady_after = steady_after
        self._channel = CallChannel(self._access)
        self._subscription: Subscription | None = None
        self._liveness: Liveness | None = None
        self._stream: EventStream | None = None
        self._parses = self._delivers = False
        self._ending: tuple[str, float] | None = None
        """Why the subscription ends, and until when its stream is searched for an ERROR event."""
        self._target: str | None = None
        self._stopped = threading.Event()
        self._final: str | None = None
        self.error: str | None = None
        """Why the master permanently refuses the framework, in the master's words if there
        are any.
        """
        self._told: Mapping[str, Any] | None = None
        self._thread = threading.Thread(target=self._run, name="mesos-events", daemon=True)

    @property
    def connected(self) -> bool:
        """Return True if the master currently knows our subscription. Never blocks."""
        return self._subscription is not None

    @property
    def master_url(self) -> str | None:
        """Return the base URL of the master that we are subscribed to; None without a
        subscription.
        """
        subscription = self._subscription
        return subscription.url.removesuffix(SCHEDULER_PATH) if subscription else None

    @property
    def framework_id(self) -> str | None:
        return self._framework_id

    def has_unread(self) -> bool:
        """Return whether events of the master wait to be read. Never blocks."""
        stream = self._stream
        return self._parses or (stream is not None and stream.has_unread())

    def owed(self) -> float:
        """Return for how long the master has owed an answer or a heartbeat."""
        return liveness.owed() if (liveness := self._liveness) else 0.0

    def silence(self) -> float:
        """Return for how long the master may have kept news back."""
        return liveness.silence() if (liveness := self._liveness) else 0.0

    def start(self) -> None:
        """Start to subscribe, in a separate thread."""
        self._detector.watch(self._leader_changed)
        self._thread.start()

    def stop(self, timeout: float = 5.0) -> None:
        """End the subscription but not the framework; wait at most `timeout` seconds."""
        self._stopped.set()
        self._detector.close()
        self._interrupt("the scheduler is stopping")
        if self._thread.ident is not None and self._thread is not threading.current_thread():
            self._thread.join(timeout)
        self._channel.close()

    def call(self, message: Mapping[str, Any]) -> CallResult:
        """Send one call of `holdfast.mesos.calls`. Thread-safe.

        Without a subscription nothing is sent, and the result is REJECTED.
        """
        return self._call(self._subscription, message)

    def _call(self, subscription: Subscription | None, message: Mapping[str, Any]) -> CallResult:
        if subscription is None or subscription is not self._subscription:
            return rejected(self._final or "not subscribed to a master")
        return subscription.send(message)

    def call_all(self, messages: Sequence[Mapping[str, Any]]) -> list[CallResult]:
        """Send calls in their order, many of them without waiting for each answer. For one thread
        at a time."""
        results: list[CallResult] = []
        known = self._subscription
        while known is not None and known is self._subscription:
            results += (sent := known.send_first(messages, len(results)))
            if not sent or sent[-1].outcome is not CallOutcome.SENT:
                break
        return [*results, *(self._call(known, each) for each in messages[len(results) :])]

    def _stale(self, subscription: Subscription, why: str) -> None:
        if self._subscription is subscription:
            reason = f"the master no longer knows the subscription ({why})"
            self._ending = self._ending or (reason, time.monotonic() + LAST_EVENTS_SECONDS)
            if not (self._delivers or self.has_unread()):
                self._interrupt(reason)

    def teardown(self) -> CallResult:
        """End the framework: the master kills all its tasks. Only for the last step of an
        uninstall.

        If the call was SENT, the connection ends for good.
        """
        result = self.call(calls.teardown())
        if result.outcome is CallOutcome.SENT:
            self._final = "the framework was torn down"
            self.stop()
        return result

    def framework_update(self) -> Callable[[], CallResult]:
        """Return what sends the present FrameworkInfo and suppressed roles, if they have changed.

        A master without `versions.UPDATE_FRAMEWORK` refuses the call, and gets a new subscription.
        """
        return partial(self._update_framework, self._info(), self._suppressed_roles())

    def _update_framework(self, info: Mapping[str, Any], suppressed: Sequence[str]) -> CallResult:
        subscription = self._subscription
        if subscription is None or info == self._told:
            return SENT if subscription else rejected("not subscribed to a master")
        message = calls.update_framework(info, subscription.framework_id, suppressed)
        if (result := subscription.attempt(message)) is HANGS:
            return result
        if result.outcome is CallOutcome.UNKNOWN:
            self._told = None  # It may still arrive after later calls, so the roles are unknown.
        elif result.outcome is CallOutcome.SENT:
            self._told = info if self._told is not None else None
        elif "authoriz" in result.reason.lower():
            pass  # Subscribing with a forbidden role would end the framework's scheduler.
        elif result.outcome is CallOutcome.REJECTED and self._subscription is subscription:
            self._interrupt(f"the roles of the framework changed ({result.reason})")
        return result

    def _run(self) -> None:
        try:
            self._subscribe_for_ever()
        except Exception as error:  # noqa: BLE001 - whatever it is, the engine must hear of it
            _log.exception("the connection to the Mesos master failed")
            self._end(f"The connection to the Mesos master failed: {error!r}", None)

    def _subscribe_for_ever(self) -> None:
        tried: MasterInfo | None = None
        wait = _LEADER_WAIT_SECONDS
        while not self._stopped.is_set():
            try:
                master = self._detector.detect(tried, wait)
            except LoginRefused as error:
                self._deny(str(error))
                return
            except MasterAddressError as error:
                self._listener.waiting(str(error))
                tried, wait = None, _LEADER_WAIT_SECONDS
                continue
            if master is None:
                return
            if tried is not None and master != tried:
                self._backoff.reset()
            tried = master
            reason, lived = self._attempt(master)
            if self._stopped.is_set():
                return
            if lived >= self._steady_after:
                self._backoff.reset()
            wait = self._backoff.next()
            _log.info("not subscribed to %s: %s; again in %.1f s", master.url, reason, wait)

    def _attempt(self, master: MasterInfo) -> tuple[str, float]:
        """Subscribe once and read until the end; return why it ended, and how many seconds it
        lasted.
        """
        began = None
        self._target = master.url
        try:
            url, answer = self._open(master.url)
            began = time.monotonic()
            self._read(url, answer)
        except StreamEnded as end:
            reason = str(end)
        except LoginRefused as error:
            reason = str(error)
            self._deny(reason)
        finally:
            if self._liveness is not None:
                self._liveness.end()
            self._liveness = None
            stream, self._stream = self._stream, None
            if stream is not None:
                stream.close()
        lived = time.monotonic() - began if began is not None else 0.0
        subscribed, self._subscription = self._subscription, None
        if self._stopped.is_set():
            return reason, lived
        if subscribed is not None:
            self._listener.disconnected(reason)
        else:
            self._listener.waiting(f"Not subscribed to the Mesos master {master.url}: {reason}.")
        return reason, lived

    def _open(self, url: str) -> tuple[str, Answer]:
        """Subscribe at the master `url`, or at the one it redirects to; return that URL and the
        answer.
        """
        self._told = info = self._info()
        message = calls.subscribe(info, self._framework_id, self._suppressed_roles())
        for _ in range(_MOST_REDIRECTS + 1):
            stream = self._stream = EventStream(self._access)
            if self._stopped.is_set():
                raise StreamEnded("the scheduler is stopping")
            if not self._leads():
                raise StreamEnded("ZooKeeper is unavailable, so another scheduler may lead")
            # No shorter: an abandoned request that arrives late ends the next subscription.
            answer = stream.open(
                url + SCHEDULER_PATH, message, MISSED_HEARTBEATS * MASTER_HEARTBEAT_SECONDS
            )
            if answer.status == 200:
                return url, answer
            if answer.status == 401:
                self._deny(
                    f"it does not accept this scheduler's credentials (HTTP 401: {answer.reason})"
                )
            if answer.status != 307:
                raise StreamEnded(f"HTTP {answer.status}: {answer.reason}")
            if (leader := leader_at(url, answer.location)) is None:
                raise StreamEnded(
                    f"it redirected to {answer.location!r}, which is not the address of a master,"
                    " or lacks TLS"
                )
            url = leader
            stream.close()
        raise StreamEnded(f"it redirected more than {_MOST_REDIRECTS} times, last to {url}")

    def _read(self, url: str, answer: Answer) -> NoReturn:
        """Deliver events until the stream ends."""
        assert self._stream is not None
        records, self._ending, self._delivers = self._stream.records(), None, False
        for record in records:
            self._parses = self._delivers = True
            if self._liveness is not None:
                self._liveness.heard()
            try:
                event = parse_event(record, self._in_pieces)
                deliver = self._understand(event, url, answer)
            except (ParseError, KeyError, TypeError, ValueError) as error:
                if self._subscription is None:
                    raise StreamEnded(
                        f"expected the event SUBSCRIBED, found {record[:200]!r}"
                    ) from error
                _log.error("skipped an invalid event of the master: %s: %.2000r", error, record)
                deliver = _skip
            finally:
                self._parses = False
            deliver()
            del deliver  # or thousands of offers are freed at once, when the next event comes
            self._delivers = False
            if self._liveness is not None:
                self._liveness.listening()
            if self._ending is not None:
                self._read_last(records, *self._ending)
            if self._stopped.is_set():
                raise StreamEnded("the scheduler is stopping")
        raise AssertionError("records() ends with StreamEnded only")

    def _read_last(self, records: Iterable[bytes], reason: str, deadline: float) -> NoReturn:
        """Skip the backlog of a stream whose calls are refused. Its last event may say that another
        scheduler has taken over, which a new subscription would disconnect."""
        assert self._stream is not None
        self._stream.limit_silence(LAST_SILENCE_SECONDS)
        try:
            for record in records:
                if b'"ERROR"' in record and (event := parse_event(record)).get("type") == "ERROR":
                    self._refused(event["error"].get("message", ""))
                if time.monotonic() > deadline:
                    break
        except (StreamEnded, ValueError) as end:
            raise StreamEnded(reason) from end
        raise StreamEnded(reason)

    def _understand(self, event: Json, url: str, answer: Answer) -> Callable[[], None]:
        """Parse an event; calling the result delivers it. This separates parsing errors from
        delivery errors.
        """
        kind = event["type"]
        if kind == "ERROR":
            return partial(self._refused, event["error"].get("message", ""))
        if self._liveness is not None and kind == "HEARTBEAT":
            self._liveness.heartbeat()
        if kind == "SUBSCRIBED":
            body = event["subscribed"]
            master = parse_master(body.get("master_info", {}), url=url)
            interval = float(body.get("heartbeat_interval_seconds", MASTER_HEARTBEAT_SECONDS))
            subscription = Subscription(
                self._channel,
                url + SCHEDULER_PATH,
                answer.stream_id,
                body["framework_id"]["value"],
                self._stale,
                interval if self._pings else None,
            )
            return partial(self._subscribed, subscription, master, interval)
        return self._listener.understand(event)

    def _subscribed(self, subscription: Subscription, master: MasterInfo, beat: float) -> None:
        if self._stream is not None:
            self._stream.limit_silence(MISSED_HEARTBEATS * beat)
        self._framework_id = subscription.framework_id
        self._liveness = subscription.liveness
        self._subscription = subscription
        self._listener.subscribed(subscription.framework_id, master)

    def _refused(self, message: str) -> NoReturn:
        """Stop after an ERROR event: a new subscription would disconnect the scheduler that took
        over.
        """
        self.error = message
        lowered = message.lower()
        if "failed over" in lowered:
            self._end(
                f"Another scheduler took over framework {self._framework_id} (the master says:"
                f" {message}). This one stops; tasks keep running under the other one.",
                self._listener.failed_over,
            )
        elif "removed" in lowered or "torn down" in lowered:
            former = self._framework_id
            if former in self._ignored:
                self._framework_id = None
                raise StreamEnded(
                    f"{message}; --ignore-framework names {former}, so the scheduler registers"
                    " a new framework"
                )
            self._end(
                f"The Mesos master no longer accepts framework {former} ({message}): "
                "it was torn down, or no scheduler was connected for longer than its failover "
                "timeout. Its tasks have been killed; reservations and volumes, with their data, "
                "are still on the agents. To start the service again on them, under a new id, start"
                f" its scheduler with --ignore-framework {former}.",
                self._listener.removed,
            )
        else:
            self._end(f"The Mesos master refuses this framework: {message}", None)
        raise StreamEnded(message)

    def _deny(self, why: str) -> None:
        """Stop after a refused login: trying again would not help, and could lock the account."""
        self.error = why
        master = f"The Mesos master {self._target}" if self._target else "The Mesos master"
        self._end(
            f"{master} refuses this scheduler: {why}. Nothing starts"
            " or changes until you start it with valid credentials; tasks keep running. Use"
            " scheduler.principal with --principal-secret-file, or a service account.",
            None,
        )

    def _end(self, message: str, tell: Callable[[str], None] | None) -> None:
        self._final = message
        self._subscription = None
        self._stopped.set()
        self._detector.close()
        (tell or self._listener.fatal)(message)

    def _leader_changed(self, leader: MasterInfo | None) -> None:
        """Handle a new leader: do not wait until the connection to the old one times out."""
        if leader is not None and leader.url != self._target:
            self._interrupt(f"{leader.url} is the new leader")

    def _interrupt(self, reason: str) -> None:
        stream = self._stream
        if stream is not None:
            stream.interrupt(reason)


def _skip() -> None:
    """Deliver nothing."""
