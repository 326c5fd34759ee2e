"""Finds the instances that serve, and are still to stop. Their leader waits for them."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from sortedcontainers import SortedSet

from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.disruption.gate import Action
from holdfast.core.plans.progress import Progress
from holdfast.core.records.causes import RESIZES
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index, type_of


class DueStops:
    """A change only marks an instance. `catch_up` files it, or else the next question does."""

    def __init__(self, ledger: Ledger, progress: Progress, down: DownInstances) -> None:
        self._ledger, self._progress, self._down = ledger, progress, down
        self._changed: set[str] = set()
        self._due: dict[tuple[str, Action], SortedSet[str]] = defaultdict(
            lambda: SortedSet(key=type_and_index)
        )

    def changed(self, names: Iterable[str]) -> None:
        """Note that the records of these instances have changed, or whether they have a turn."""
        self._changed.update(names)

    def of(self, pod_type: str, action: Action) -> Collection[str]:
        """Return the instances of the type that are to stop for that reason, by index."""
        self.catch_up(list(self._changed))
        return self._due[pod_type, action]

    def catch_up(self, names: Iterable[str]) -> None:
        """File these instances as they are now."""
        for name in names:
            self._changed.discard(name)
            pod = self._ledger.pods.get(name) if self._ledger.rank(name) is not None else None
            actions = tuple(self._actions(pod)) if pod is not None else ()
            for (_, action), due in self._due.items():
                if action not in actions:
                    due.discard(name)
            for action in actions:
                self._due[type_of(name), action].add(name)

    def _actions(self, pod: Pod) -> Iterator[Action]:
        if not pod.has_live_tasks or pod.stops_serving or self._down.fails(pod.name):
            return
        if pod.reservation is not None and pod.reservation.hostname in self._ledger.cordons:
            yield Action.CORDON
            return
        if self._progress.is_next_to_deploy(pod.type, pod.index):
            yield Action.UPDATE
        if pod.restart is not None:
            yield Action.RESIZE
            if pod.restart.code not in RESIZES:  # a resize may wait for room for ever
                yield Action.PENDING_RESTART
