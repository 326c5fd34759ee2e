"""Tells readers of a snapshot who is down, while a new scheduler has not looked at all yet."""

from collections.abc import Iterator, Mapping
from functools import cached_property

from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.records.ledger import Ledger


class DownOnRecord(Mapping[str, bool]):
    """As `DownInstances.names`. It is found when it is first read; safe from any thread."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger, self._pods = ledger, ledger.index.snapshot

    @cached_property
    def _names(self) -> Mapping[str, bool]:
        ledger = self._ledger
        wanted = (pod for name, pod in self._pods.items() if ledger.rank(name) is not None)
        found = ((pod, is_down(ledger, pod)) for pod in wanted)
        return {pod.name: not fails for pod, fails in found if fails or is_recent(pod)}

    def __getitem__(self, name: str) -> bool:
        return self._names[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)
