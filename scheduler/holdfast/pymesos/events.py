"""Converts the master's events to callbacks of a `Scheduler`."""

import logging
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol
from urllib.parse import urlsplit

from holdfast.mesos.messages import Json, MasterInfo
from holdfast.pymesos.callbacks import Callbacks
from holdfast.pymesos.data import shown
from holdfast.pymesos.interface import Scheduler

_log = logging.getLogger("pymesos")


class _Driver(Protocol):
    sched: Scheduler
    framework_id: Any
    implicit_acknowledgements: bool

    def on_event(self, event: Json) -> None: ...
    def acknowledgeStatusUpdate(self, status: Any) -> None: ...
    def acknowledgeOperationStatusUpdate(self, status: Any) -> None: ...


class Events:
    """Receives events of the connection and calls the driver's scheduler in its own thread.

    `message` converts the JSON of a message for the framework. After `patience` seconds without a
    subscription the driver fails.
    """

    def __init__(
        self,
        driver: _Driver,
        callbacks: Callbacks,
        message: Callable[[Json], Any],
        patience: float,
    ) -> None:
        self._driver = driver
        self._callbacks = callbacks
        self._message = message
        self._patience = patience
        self._silent_since = time.monotonic()
        self._told = False
        self._refusal: str | None = None

    def finish(self, error: str | None) -> None:
        """Run the last callbacks after the driver has stopped. `error` is the master's message."""
        if self._told:
            self._driver.sched.disconnected(self._driver)
        if self._refusal is not None:
            self._driver.sched.error(self._driver, error or self._refusal)

    def understand(self, event: Json) -> Callable[[], None]:
        """Return the function that handles an event; see SubscriptionListener."""
        return partial(self._callbacks.put, lambda: self._driver.on_event(event))

    def subscribed(self, framework_id: str, master: MasterInfo) -> None:
        self._callbacks.put(partial(self._subscribed, framework_id, master))

    def disconnected(self, reason: str) -> None:
        if not self._callbacks.over:
            _log.warning("disconnected: %s", reason)
        self._silent_since = time.monotonic()
        self._callbacks.put(self._disconnected)

    def waiting(self, reason: str) -> None:
        _log.warning("%s", reason)
        silent = time.monotonic() - self._silent_since
        if silent > self._patience:
            text = f"no Mesos master for {silent:.0f} s: {reason}"
            self._callbacks.put(partial(_fail, TimeoutError(text)))

    def failed_over(self, message: str) -> None:
        self.fatal(message)

    def removed(self, message: str) -> None:
        self.fatal(message)

    def fatal(self, message: str) -> None:
        self._refusal = message
        self._callbacks.end()

    def tell(self, event: Json) -> None:
        """Call the scheduler's method for an event."""
        scheduler, kind = self._driver.sched, event["type"]
        body = event.get(kind.lower(), {})
        if kind == "HEARTBEAT":
            scheduler.processHeartBeat(self._driver)
        elif kind == "OFFERS":
            self._tell(scheduler.resourceOffers, body["offers"])
        elif kind == "INVERSE_OFFERS":
            self._tell(scheduler.inverseOffers, body["inverse_offers"])
        elif kind == "RESCIND":
            self._tell(scheduler.offerRescinded, body["offer_id"])
        elif kind == "RESCIND_INVERSE_OFFER":
            self._tell(scheduler.inverseOfferRescinded, body["inverse_offer_id"])
        elif kind == "UPDATE":
            self._tell(scheduler.statusUpdate, body["status"])
            if self._driver.implicit_acknowledgements:
                self._driver.acknowledgeStatusUpdate(body["status"])
        elif kind == "UPDATE_OPERATION_STATUS":
            self._tell(scheduler.operationStatusUpdate, body["status"])
            if self._driver.implicit_acknowledgements:
                self._driver.acknowledgeOperationStatusUpdate(body["status"])
        elif kind == "MESSAGE":
            sender = body["executor_id"], body["agent_id"]
            self._tell(scheduler.frameworkMessage, *sender, body["data"])
        elif kind == "FAILURE" and "executor_id" in body:
            lost = body["executor_id"], body["agent_id"]
            self._tell(scheduler.executorLost, *lost, body.get("status"))
        elif kind == "FAILURE":
            self._tell(scheduler.slaveLost, body["agent_id"])
        else:
            _log.debug("ignored an event of type %s", kind)

    def _tell(self, method: Callable[..., None], *details: Any) -> None:
        method(self._driver, *(shown(self._message, detail) for detail in details))

    def _subscribed(self, framework_id: str, master: MasterInfo) -> None:
        url = urlsplit(master.url)
        info = {"hostname": url.hostname, "port": url.port, "version": master.version}
        known, self._told = self._driver.framework_id, True
        self._driver.framework_id = framework_id
        if known is None:
            self._tell(self._driver.sched.registered, {"value": framework_id}, info)
        else:
            self._tell(self._driver.sched.reregistered, info)

    def _disconnected(self) -> None:
        self._told = False
        self._driver.sched.disconnected(self._driver)


def _fail(error: Exception) -> None:
    raise error
