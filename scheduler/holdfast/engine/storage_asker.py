"""Carries out the requests of the core in the pools of replicated volumes."""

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


class StorageAskers:
    """Each class has threads of its own for inspections, for copies, for removals and for other
    changes. So nothing waits for a copy, and no class for another one that does not answer."""

    def __init__(self, post: Post, catalog: Catalog) -> None:
        self._post, self._catalog = post, catalog
        self._lanes: dict[tuple[str, type | None], _Lane] = {}
        self._stopped = threading.Event()

    def ask(self, question: AskStorage) -> None:
        """Ask in the background and return at once. Does nothing after `stop`."""
        if self._stopped.is_set():
            return
        request = question.request
        key = question.storage, type(request) if isinstance(request, (Inspect, *LONG)) else None
        if key not in self._lanes:
            self._lanes[key] = _Lane(self._post, self._catalog)
        self._lanes[key].ask(question)

    def stop(self) -> None:
        """Kill the requests under way. The next scheduler repeats them."""
        self._stopped.set()
        for lane in list(self._lanes.values()):
            lane.stop()


class _Lane(Asker[AskStorage, StorageAnswered]):
    def __init__(self, post: Post, catalog: Catalog) -> None:
        super().__init__(post, "storage")
        self._catalog = catalog

    def answer(self, question: AskStorage) -> StorageAnswered:
        request, service = question.request, question.service
        cloned = request.source.service if isinstance(request, Create) and request.source else None
        try:
            storage = self._catalog.usable(question.storage, service, cloned)
            state = carry_out(storage, service, request, self.stopped)
        except NotUsable as error:
            return StorageAnswered(question.id, service, None, Fault.REFUSED, str(error))
        except StorageError as error:
            return StorageAnswered(question.id, service, None, error.fault, error.text)
        return StorageAnswered(question.id, service, state)

    def failed(self, question: AskStorage, reason: str) -> StorageAnswered:
        return StorageAnswered(question.id, question.service, None, Fault.UNREACHABLE, reason)
