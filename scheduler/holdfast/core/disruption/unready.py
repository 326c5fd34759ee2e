"""Finds the instances that run, but fail the readiness check of a task that they need."""

from collections.abc import Iterator
from math import inf

from holdfast.core.evidence.checks import Failing
from holdfast.core.pacing import Alarms
from holdfast.core.records.ledger import Ledger
from holdfast_executor.contract.report import READINESS


class UnreadyInstances:
    """Looks at an instance when it changes, and when a failing check begins or ends to count."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        failing = ledger.observed.evidence.failing
        self._changed = dict.fromkeys(filter(None, map(ledger.owner_of, failing)))
        ledger.changes.follow_reports(self._changed)
        self._alarms = Alarms()
        self._unready: frozenset[str] = frozenset()

    def instances(self, now: float) -> frozenset[str]:
        """Return their names."""
        if not self._ledger.observed.evidence.failing and not self._unready:
            self._changed.clear()
            return self._unready
        turned = set()
        for name in (*self._changed, *self._alarms.due(now)):
            checks = list(self._failing(name))
            times = (at for each in checks for at in (each.counts_from, each.ends) if at > now)
            self._alarms.set(name, min(times, default=inf))
            if any(each.counts(now) for each in checks) != (name in self._unready):
                turned.add(name)
        self._changed.clear()
        if turned:
            self._unready ^= turned
        return self._unready

    def _failing(self, name: str) -> Iterator[Failing]:
        ledger = self._ledger
        if (pod := ledger.pods.get(name)) is None:
            return
        for task in pod.tasks:
            check = ledger.observed.evidence.failing.get(task.id, {}).get(READINESS)
            if check and task.running and task.name in ledger.spec_of(pod).vital_tasks:
                yield check
