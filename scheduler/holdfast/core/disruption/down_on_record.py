"""Finds the pod instances that are down directly from the records, just after a scheduler's start.

Usually `DownInstances` (in `disruption_budget.py`) keeps this information up to date. But a new
scheduler processes only some records in each step, and `DownInstances` is incomplete until all are
done. The API must not show a failed instance as healthy meanwhile. So the *view*, the snapshot of a
service that the API reads, gets the mapping of this module instead.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property

from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.records.ledger import Ledger


class DownOnRecord(Mapping[str, bool]):
    """The names of the instances that count as down for `max-unavailable`.

    The value is False for an instance that does not serve. It is True for an instance that serves,
    but has not been ready for `min-ready-secs` since its restart.

    The mapping is computed at its first use, because that takes a loop over all instances. Any
    thread may read it.
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service in memory."""
        self._pods = ledger.index.pods_snapshot
        """An immutable snapshot of the instances' records, by name."""

    @cached_property
    def _serves_by_name(self) -> Mapping[str, bool]:
        serves_by_name = {}
        for name, pod in self._pods.items():
            if self._ledger.position_if_wanted(name) is None:
                continue  # svc.yml no longer asks for the instance
            if is_down(self._ledger, pod):
                serves_by_name[pod.name] = False
            elif is_recently_restarted(pod):
                serves_by_name[pod.name] = True
        return serves_by_name

    def __getitem__(self, name: str) -> bool:
        return self._serves_by_name[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._serves_by_name)

    def __len__(self) -> int:
        return len(self._serves_by_name)
