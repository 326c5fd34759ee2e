"""The executor's driver: calls and callbacks of pymesos on a subscription to the agent."""

import logging
import os
import signal
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import orjson
import requests
from addict import Dict
from requests.auth import AuthBase

from holdfast.mesos.access import Access
from holdfast.mesos.backoff import Backoff
from holdfast.mesos.channel import CallChannel, CallOutcome
from holdfast.mesos.messages import Json
from holdfast.mesos.stream import EventStream, StreamEnded
from holdfast.netloc import netloc
from holdfast.pymesos.callbacks import Callbacks, Driver
from holdfast.pymesos.data import encode_data, shown
from holdfast.pymesos.interface import Executor
from holdfast.pymesos.scheduler import DAY
from holdfast_executor import settings
from holdfast_executor.agent_link import RETRYABLE
from holdfast_executor.updates import UpdateLog

_log = logging.getLogger("pymesos")


class MesosExecutorDriver(Driver):
    """Keeps an executor subscribed to the agent that started it, and calls its `Executor`.

    It keeps each status until the agent acknowledges it, and sends unacknowledged ones again with
    the next subscription. Calls are thread-safe.
    """

    def __init__(
        self,
        executor: Executor,
        use_addict: bool = False,
        timeout: float = DAY,
        http_timeout: float = 10.0,
    ) -> None:
        """`timeout`: seconds without an agent after which the executor shuts down, unless the
        agent's own recovery timeout is shorter.

        Raises SettingsError if no agent started this process.
        """
        self.executor = executor
        self._settings = settings.read(os.environ)
        self._message: Callable[[Json], Any] = Dict if use_addict else dict
        self._patience = min(timeout, self._settings.recovery_timeout)
        self._access = _access(os.environ, self._settings.token)
        where = netloc(self._settings.host, self._settings.port)
        scheme = "https" if self._access.tls else "http"
        self._url = f"{scheme}://{where}{self._settings.path}"
        self._channel = CallChannel(self._access, http_timeout)
        self._lock = threading.Lock()
        self._updates = UpdateLog()
        self._stream: EventStream | None = None
        self._known = self._told = False
        """Whether `registered` was called, and whether `disconnected` must be called at the end."""
        self._connected = False

    @property
    def framework_id(self) -> Json:
        return {"value": self._settings.framework_id}

    @property
    def executor_id(self) -> Json:
        return {"value": self._settings.executor_id}

    @property
    def connected(self) -> bool:
        """Return True if the agent currently knows the executor."""
        return self._connected

    # Life -----------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start to subscribe."""
        if not self.aborted:
            _log.warning("the driver is already running")
            return
        self.join()
        self._callbacks = Callbacks(self._finish)
        target = partial(self._subscribe_until_over, self._callbacks)
        threading.Thread(target=target, name="pymesos-events", daemon=True).start()

    def stop(self) -> None:
        """Stop the driver and return at once. The agent ends an executor when its process ends."""
        self._end()

    def abort(self) -> None:
        """The same as `stop`."""
        self.stop()

    # Calls ----------------------------------------------------------------------------------------

    def sendStatusUpdate(self, status: dict[str, Any]) -> None:
        """Send a TaskStatus to the scheduler; `timestamp`, `uuid` and `source` are added."""
        status.setdefault("timestamp", int(time.time()))
        status.setdefault("uuid", encode_data(uuid.uuid4().bytes))
        status.setdefault("source", "SOURCE_EXECUTOR")
        with self._lock:
            self._updates.add(status, time.monotonic())
        if self._connected:
            self._update(status)

    def sendFrameworkMessage(self, data: str) -> None:
        """Send a message, encoded with `encode_data`, to the scheduler. It can get lost."""
        result = self._channel.send(self._url, "", self._call("MESSAGE", {"data": data}))
        if result.outcome is not CallOutcome.SENT:
            _log.warning("MESSAGE may be lost: %s", result.reason)

    def _update(self, status: Json) -> None:
        result = self._channel.send(self._url, "", self._call("UPDATE", {"status": status}))
        if result.malformed:
            with self._lock:
                self._updates.acknowledged("", status["uuid"])
            raise RuntimeError(f"The agent refused UPDATE: {result.reason}")
        stream = self._stream
        if result.outcome is not CallOutcome.SENT and stream is not None:
            stream.interrupt(f"the agent did not accept an update: {result.reason}")

    def _call(self, kind: str, body: Json) -> Json:
        ids = {"framework_id": self.framework_id, "executor_id": self.executor_id}
        return {"type": kind, **ids, kind.lower(): body}

    # Subscription ---------------------------------------------------------------------------------

    def _subscribe_until_over(self, callbacks: Callbacks) -> None:
        """Subscribe until the end. A restarted agent waits only seconds for its executors, so try
        often.
        """
        backoff = Backoff(longest=self._settings.backoff_max / 4)
        away_since = time.monotonic()
        while not callbacks.over:
            reason, refused = self._subscribe(callbacks)
            if self._connected:
                self._connected = False
                away_since = time.monotonic()
                backoff.reset()
                callbacks.put(self._disconnected)
            if callbacks.over:
                return
            _log.warning("not subscribed to the agent: %s", reason)
            if refused or time.monotonic() - away_since >= self._patience:
                self._shut_down(callbacks)
                return
            callbacks.wait(backoff.next())

    def _subscribe(self, callbacks: Callbacks) -> tuple[str, bool]:
        """Subscribe once; return why it ended, and whether the agent refuses this executor."""
        with self._lock:
            sent = self._updates.unacknowledged_updates()
            tasks = self._updates.unacknowledged_tasks()
        known = {
            "unacknowledged_tasks": tasks,
            "unacknowledged_updates": [{"status": status} for status in sent],
        }
        stream = self._stream = EventStream(self._access)
        try:
            answer = stream.open(self._url, self._call("SUBSCRIBE", known), None)
            if answer.status != 200:
                refused = 400 <= answer.status < 500 and answer.status not in RETRYABLE
                return f"HTTP {answer.status}: {answer.reason}", refused
            for record in stream.records():
                self._hear(orjson.loads(record), sent, callbacks)
        except StreamEnded as end:
            return str(end), False
        finally:
            stream.close()
        raise AssertionError("records() ends with StreamEnded only")

    def _hear(self, event: Json, sent: list[Json], callbacks: Callbacks) -> None:
        """Handle what must not wait for earlier callbacks."""
        kind = event["type"]
        if kind == "SUBSCRIBED":
            with self._lock:
                self._connected = True
                late = [one for one in self._updates.unacknowledged_updates() if one not in sent]
            for status in late:
                self._update(status)
        elif kind == "ACKNOWLEDGED":
            with self._lock:
                known = event["acknowledged"]
                self._updates.acknowledged(known["task_id"]["value"], known["uuid"])
        elif kind == "LAUNCH":
            self._launched([event["launch"]["task"]])
        elif kind == "LAUNCH_GROUP":
            self._launched(event["launch_group"]["task_group"]["tasks"])
        elif kind == "SHUTDOWN":
            self._shut_down(callbacks)
            return
        callbacks.put(lambda: self.on_event(event))

    def _launched(self, tasks: list[Json]) -> None:
        with self._lock:
            for task in tasks:
                self._updates.launched(task)

    def on_event(self, event: Json) -> None:
        """Call the executor for an event. Frameworks override this to see every event."""
        kind = event["type"]
        body = event.get(kind.lower(), {})
        if kind == "SUBSCRIBED":
            self._registered(body)
        elif kind == "LAUNCH":
            self._tell(self.executor.launchTask, body["task"])
        elif kind == "LAUNCH_GROUP":
            self._tell(self.executor.launchTaskGroup, body["task_group"]["tasks"])
        elif kind == "KILL":
            self._tell(self.executor.killTask, body["task_id"])
        elif kind == "MESSAGE":
            self._tell(self.executor.frameworkMessage, body["data"])
        elif kind == "ERROR":
            self._tell(self.executor.error, body["message"])
        elif kind == "SHUTDOWN":
            self.executor.shutdown(self)
            self.stop()

    def _tell(self, method: Callable[..., None], detail: Any) -> None:
        method(self, shown(self._message, detail))

    def _registered(self, body: Json) -> None:
        self._told = True
        infos = [body[name] for name in ("executor_info", "framework_info", "agent_info")]
        executor, framework, agent = map(self._message, infos)
        if self._known:
            self.executor.reregistered(self, agent)
        else:
            self._known = True
            self.executor.registered(self, executor, framework, agent)

    def _disconnected(self) -> None:
        self._told = False
        self.executor.disconnected(self)

    def _shut_down(self, callbacks: Callbacks) -> None:
        """End all tasks and then this process, within the grace period."""
        if "MESOS_LOCAL" not in os.environ:
            timer = threading.Timer(self._settings.shutdown_grace, os.killpg, (0, signal.SIGKILL))
            timer.daemon = True
            timer.start()

        callbacks.put(lambda: self.on_event({"type": "SHUTDOWN"}))

    def _finish(self) -> None:
        """Run the last callbacks, in their thread."""
        stream = self._stream
        if stream is not None:
            stream.interrupt("the driver stops")
        if self._told:
            self._disconnected()


class _Token(AuthBase):
    """The token for executors, if the agent requires authentication."""

    def __init__(self, token: str) -> None:
        self._header = f"Bearer {token}"

    def __call__(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        request.headers["Authorization"] = self._header
        return request


def _access(environment: Mapping[str, str], token: str | None) -> Access:
    """Return the TLS settings from LIBPROCESS_SSL_* (Mesos: ssl.md)."""

    def on(name: str) -> bool:
        return environment.get(f"LIBPROCESS_SSL_{name}", "").lower() in ("1", "true")

    verify = any(map(on, ("VERIFY_SERVER_CERT", "VERIFY_CERT", "REQUIRE_CERT")))
    certificate = environment.get("LIBPROCESS_SSL_CERT_FILE")
    key = environment.get("LIBPROCESS_SSL_KEY_FILE")
    return Access(
        account=_Token(token) if token else None,
        certificate=(certificate, key) if certificate and key else None,
        verify=(environment.get("LIBPROCESS_SSL_CA_FILE") or True) if verify else False,
        tls=on("ENABLED"),
    )
