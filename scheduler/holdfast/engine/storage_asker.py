"""Runs the core's requests to Ceph in the background, such as creating or inspecting volumes.

A *replicated volume* is an image in Ceph. A *storage class* names the Ceph pool that holds such
images. The scheduler's core makes a request (`AskStorage`), and gets the result as the event
`StorageAnswered`.

Requests run in *lanes*, each with its own threads. Each storage class has separate lanes for
inspections, copies, removals, and all other changes. So a quick request never waits for a long
copy, and a class that does not respond delays no other class.
"""

import threading
from collections.abc import Callable

from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.requests import Create, Inspect
from holdfast.core.effects import AskStorage
from holdfast.core.events import StorageAnswered
from holdfast.engine.background import Asker
from holdfast.storage.catalog import Catalog, NotUsable
from holdfast.storage.requests import LONG, carry_out

Post = Callable[[StorageAnswered], None]
"""Passes an event to the scheduler's main loop."""


class StorageAskers:
    """Passes each request to its lane."""

    def __init__(self, post: Post, catalog: Catalog) -> None:
        self._post = post
        self._catalog = catalog
        """The configured storage classes, and which services may use them."""
        self._lanes: dict[tuple[str, type | None], _Lane] = {}
        """The lanes by storage class and type of request. None stands for all other changes."""
        self._stopped = threading.Event()

    def ask(self, question: AskStorage) -> None:
        """Start the request in the background, and return immediately. Do nothing after `stop`."""
        if self._stopped.is_set():
            return
        has_own_lane = isinstance(question.request, (Inspect, *LONG))
        request_type = type(question.request) if has_own_lane else None
        key = question.storage, request_type
        if key not in self._lanes:
            self._lanes[key] = _Lane(self._post, self._catalog)
        self._lanes[key].ask(question)

    def stop(self) -> None:
        """Kill the running requests. The next scheduler repeats them."""
        self._stopped.set()
        for lane in list(self._lanes.values()):
            lane.stop()


class _Lane(Asker[AskStorage, StorageAnswered]):
    """A thread pool that runs requests, and posts an event for each."""

    def __init__(self, post: Post, catalog: Catalog) -> None:
        super().__init__(post, "storage")
        self._catalog = catalog

    def answer(self, question: AskStorage) -> StorageAnswered:
        """Check that the service may use the storage class, and run the request."""
        request = question.request
        service = question.service
        # A new volume can be a clone. The check then includes the service that owns the original.
        source_service = None
        if isinstance(request, Create) and request.source:
            source_service = request.source.service
        try:
            storage = self._catalog.usable(question.storage, service, source_service)
            state = carry_out(storage, service, request, self.stopped)
        except NotUsable as error:
            return StorageAnswered(question.id, service, None, Fault.REFUSED, str(error))
        except StorageError as error:
            return StorageAnswered(question.id, service, None, error.fault, error.text)
        return StorageAnswered(question.id, service, state)

    def failed(self, question: AskStorage, reason: str) -> StorageAnswered:
        """Return the event for a request that has raised an unexpected exception."""
        return StorageAnswered(question.id, question.service, None, Fault.UNREACHABLE, reason)
