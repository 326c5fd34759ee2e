"""Tracks the pod instances that still serve, and are due to be stopped.

The *leader* of a pod type is the instance that accepts the service's writes. It stops after its
followers, so that the lead changes only once. Before the coordinator stops a leader, it asks here
which instances must still stop for the same reason, such as an update or the maintenance of a host.

The answer is cached, because a pod type may have thousands of instances.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from sortedcontainers import SortedSet

from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.disruption.stop_rules import StopAction
from holdfast.core.plans.progress import ProgressTracker
from holdfast.core.plans.work_queue import wanted_pod
from holdfast.core.records.causes import RESIZE_CODES
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index, type_of


class DueStops:
    """The instances that are due to be stopped, by pod type and by the reason for the stop."""

    def __init__(self, ledger: Ledger, progress: ProgressTracker, down: DownInstances) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._progress = progress
        """Knows which instances the deploy plan updates next."""
        self._down = down
        """Knows which instances do not serve."""
        self._outdated: set[str] = set()
        """The instances whose entries in `_due` may be wrong."""
        self._due: dict[tuple[str, StopAction], SortedSet[str]] = defaultdict(
            lambda: SortedSet(key=type_and_index)
        )
        """The names of the due instances, sorted by index, for each pod type and reason."""

    def mark_changed(self, names: Iterable[str]) -> None:
        """Mark instances whose record, or whose turn in the deploy plan, has changed.

        Their entries are recomputed by `refresh`, or else before the next answer.
        """
        self._outdated.update(names)

    def instances_due(self, pod_type: str, reason: StopAction) -> Collection[str]:
        """Return the instances of the type that are due to stop for that reason, by index."""
        self.refresh(list(self._outdated))
        return self._due[pod_type, reason]

    def refresh(self, names: Iterable[str]) -> None:
        """Recompute the entries of these instances."""
        for name in names:
            self._outdated.discard(name)
            pod = wanted_pod(self._ledger, name)
            reasons = tuple(self._reasons_to_stop(pod)) if pod is not None else ()
            for (_, reason), due_names in self._due.items():
                if reason not in reasons:
                    due_names.discard(name)
            for reason in reasons:
                self._due[type_of(name), reason].add(name)

    def _reasons_to_stop(self, pod: Pod) -> Iterator[StopAction]:
        """Yield each reason for which a leader must wait for the stop of this instance."""
        # Nobody waits for an instance that is down, or is being stopped already.
        if not pod.has_live_tasks or pod.stops_serving or self._down.is_not_serving(pod.name):
            return
        if pod.reservation is not None and pod.reservation.hostname in self._ledger.cordons:
            yield StopAction.CORDON  # Its host is in maintenance, so no plan works on the instance.
            return
        if self._progress.is_next_to_deploy(pod.type, pod.index):
            yield StopAction.UPDATE
        if pod.pending_restart is not None:
            # The instance must restart, to resize a volume or for another reason. A leader that
            # stops for a resize waits for it in both cases. A leader that restarts for another
            # reason does not wait for a resize, which may lack free space for ever.
            yield StopAction.RESIZE
            if pod.pending_restart.code not in RESIZE_CODES:
                yield StopAction.PENDING_RESTART
