"""Finds the instances whose executor has missed its report.

Mesos tells nothing of an agent that has disconnected until it calls it unreachable, which can take
many minutes. Such an instance may still serve, so nothing is done to it; but nobody relies on it.
"""

from math import inf

from immutables import Map

from holdfast.core.launch.executor_release import release_of
from holdfast.core.pacing import Alarms, take
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast_executor.contract.features import EVIDENCE
from holdfast_executor.contract.report import EVERY_SECONDS

OVERDUE_SECONDS = EVERY_SECONDS + 15.0
"""A report may wait some seconds for its measurements."""


class OverdueReports:
    """Looks at an instance when it changes or reports, and when its report is due."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._changed: dict[str, None] = {}
        self._alarms = Alarms()
        self._overdue: Map[str, float] = Map()
        self._listening: float | None = None

    def follow(self) -> None:
        """Follow the changes of the ledger. Repeat that after its `begin_anew`."""
        self._ledger.changes.follow_reports(self._changed)

    def instances(self, now: float) -> Map[str, float]:
        """Return these instances, each with when it was last heard of."""
        ledger, listening = self._ledger, self._ledger.observed.evidence.listening
        if listening != self._listening:
            self._changed.update(ledger.changes.pod_names())
            self._listening, self._alarms, self._overdue = listening, Alarms(), Map()
        if listening is None or now < listening + OVERDUE_SECONDS:
            return self._overdue  # no report can be overdue yet
        for name in (*take(self._changed, len(self._changed)), *self._alarms.due(now)):
            heard = self._last_heard(ledger.pods[name]) if name in ledger.pods else inf
            if now >= heard + OVERDUE_SECONDS:
                if self._overdue.get(name) != heard:
                    self._overdue = self._overdue.set(name, heard)
                continue
            self._alarms.set(name, heard + OVERDUE_SECONDS)
            if name in self._overdue:
                self._overdue = self._overdue.delete(name)
        return self._overdue

    def _last_heard(self, pod: Pod) -> float:
        """Return since when a report is awaited; `inf` if none is."""
        evidence = self._ledger.observed.evidence
        running = {task.name: task for task in pod.tasks if task.running}
        if evidence.listening is None or not running or pod.reservation is None:
            return inf
        volumes, tasks = pod.reservation.volumes, running.values()
        specs = (each for each in self._ledger.spec_of(pod).tasks if each.name in running)
        reports = volumes or any(each.readiness_check or each.health_check for each in specs)
        if not reports or EVIDENCE not in release_of(pod.executor).features:
            return inf
        return max(
            evidence.listening,
            *(evidence.ready.get(task.id, task.since) for task in tasks),
            *(evidence.checked[task.id].heard for task in tasks if task.id in evidence.checked),
            *(evidence.volumes[each.id].heard for each in volumes if each.id in evidence.volumes),
        )
