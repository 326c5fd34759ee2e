"""Finds the pod instances that run, but no longer pass a readiness check.

Such an instance may not serve its clients. So it counts as down when the scheduler decides whether
a healthy instance may stop (`max-unavailable`). Only the checks of *vital* tasks matter, which are
the tasks that the instance needs in order to serve.

The results of the checks come from status updates and from the executors' reports. They are kept as
*evidence* in the *ledger*, which has the records of the service in memory.
"""

from collections.abc import Iterator
from math import inf

from holdfast.core.evidence.checks import FailingCheck
from holdfast.core.pacing import Alarms
from holdfast.core.records.ledger import Ledger
from holdfast_executor.contract.report import READINESS


class UnreadyInstances:
    """The unready instances of a service.

    An instance is inspected only when its record or its evidence changes, and when the failure of a
    check begins or ceases to count. A failure counts only after it has lasted for some time
    (`counts_from`), and until the check passes again (`ends`).
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._changed: dict[str, None] = {}
        """The names of the instances to inspect, as an ordered set. The ledger adds to it."""
        for task_id in ledger.observed.evidence.failing_checks:
            if instance_name := ledger.owner_of(task_id):
                self._changed[instance_name] = None
        ledger.changes.follow_reports(self._changed)
        self._alarms = Alarms()
        """For each instance, the next time at which a failure begins or ceases to count."""
        self._unready: frozenset[str] = frozenset()
        """The names of the unready instances, as of the last call."""

    def instances(self, now: float) -> frozenset[str]:
        """Return the names of the unready instances; the same object while they do not change."""
        if not self._ledger.observed.evidence.failing_checks and not self._unready:
            self._changed.clear()
            return self._unready
        flipped = set()
        for name in (*self._changed, *self._alarms.take_due(now)):
            failures = list(self._readiness_failures(name))
            self._alarms.set(name, _next_change(failures, now))
            is_unready = any(failure.counts(now) for failure in failures)
            if is_unready != (name in self._unready):
                flipped.add(name)
        self._changed.clear()
        if flipped:
            self._unready = self._unready.symmetric_difference(flipped)
        return self._unready

    def _readiness_failures(self, name: str) -> Iterator[FailingCheck]:
        """Yield the failures of the readiness checks of the instance's running vital tasks."""
        ledger = self._ledger
        pod = ledger.pods.get(name)
        if pod is None:
            return
        for task in pod.tasks:
            failure = ledger.observed.evidence.failing_checks.get(task.id, {}).get(READINESS)
            if failure and task.running and task.name in ledger.spec_of(pod).vital_tasks:
                yield failure


def _next_change(failures: list[FailingCheck], now: float) -> float:
    """Return the next time at which a failure begins or ceases to count; `inf` if there is none."""
    times: list[float] = []
    for failure in failures:
        times += (failure.counts_from, failure.ends)
    return min((time for time in times if time > now), default=inf)
