"""Looks for the volumes of rebuilt instances in every class that the service may use.

An instance keeps its class until it is converted, so svc.yml does not tell where its data is.
"""

from collections.abc import Collection, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import StorageSeen
from holdfast.core.replicated.copies import is_half_copy
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.core.replicated.supply import settle_found


def classes_of(service: str, classes: Mapping[str, Collection[str] | None]) -> set[str]:
    """Return those that the service may use. `classes` is as in CoreSettings."""
    return {name for name, users in classes.items() if users is None or service.strip("/") in users}


class Search:
    """Knows the classes that are asked only because the records were lost."""

    def __init__(self, ledger: Ledger, in_use: Collection[str], allowed: Collection[str]) -> None:
        self._ledger, self._first = ledger, sorted(in_use)
        known, pods = ledger.replicated.volumes, ledger.pods.values() if in_use else ()
        is_lost = any(self._waits(p) or any(id_ not in known for id_ in p.replicated) for p in pods)
        self.open = set(allowed).difference(in_use) if is_lost else set()

    def due(self) -> set[str]:
        """Return those to ask. They come last: of two classes with one pool, svc.yml's counts."""
        return self.open if self.open and not self._unanswered(self._first) else set()

    def answered(self, storage: str) -> bool:
        """Note that its images were taken in. Return whether the service has volumes there."""
        if storage not in self.open:
            return True
        self.open.remove(storage)
        ledger = self._ledger
        found = [each for each in ledger.replicated.volumes.values() if each.storage == storage]
        for volume in found:
            if volume.pod in ledger.pods and ledger.pods[volume.pod].replicated:
                settle_found(ledger, volume.pod, volume.path)  # it runs, or an operator has chosen
        return bool(found)

    def failed(self, storage: str) -> None:
        """Give the class up, unless an instance waits for it."""
        if storage in self.open and not any(map(self._waits, self._ledger.pods.values())):
            self.open.remove(storage)

    def why_not_over(self, name: str) -> str:
        """Return why the newest volume of the instance may not be found yet; "" if it must be."""
        ledger, pod = self._ledger, self._ledger.pods.get(name)
        if pod is None or not self._waits(pod):
            return ""
        if not (storage := self._unanswered((*self._first, *sorted(self.open)))):
            return ""
        why = f"its records were lost, and {ledger.replicas.why_away(storage)}"
        own = (v for v in ledger.replicated.of_pod(name) if not v.foreign and not is_half_copy(v))
        last = max((v for v in own if v.used), key=lambda each: each.epoch, default=None)
        if last is None or ledger.replicas.storages.get(storage, StorageSeen()).trouble is None:
            return why
        return (
            f"{why}. Its newest volume may be there. If {name} has never used that class, `holdfast"
            f" volumes restore {last.id}` continues with the newest one that was found"
        )

    def _waits(self, pod: Pod) -> bool:
        if not is_rebuilt(pod) or pod.reservation or self._ledger.rank(pod.name) is None:
            return False
        return bool(self._ledger.service.pod(pod.type).replicated_volumes)

    def _unanswered(self, storages: Collection[str]) -> str:
        seen = self._ledger.replicas.storages
        return next((each for each in storages if seen.get(each, StorageSeen()).images is None), "")
