"""Finds the pod instances whose executor has missed its report, so that their agent may be down.

Mesos reports nothing about a disconnected agent until it declares the agent unreachable, which can
take many minutes. But Holdfast's executors send a *report* on their volumes and checks once a
minute. After 75 s without a report, an instance is *overdue*.

An overdue instance may still serve, so nothing is done to it. But it counts as down when the
scheduler decides whether a serving instance may stop, and `holdfast status` shows it as not ready.

There are two gaps:

- An instance with neither volumes nor checks sends no reports, and never becomes overdue. The same
  is true of an instance whose executor is older than release 0.5.0.
- Reports are not stored. So a new leading scheduler counts an instance on a disconnected agent as
  serving for its first 75 s.
"""

from math import inf

from immutables import Map

from holdfast.core.launch.executor_release import release_of
from holdfast.core.pacing import Alarms, take_first
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast_executor.contract.features import EVIDENCE
from holdfast_executor.contract.report import EVERY_SECONDS

OVERDUE_SECONDS = EVERY_SECONDS + 15.0
"""How long an executor may be silent. A report may wait some seconds for its measurements."""


class OverdueReports:
    """The overdue instances of a service.

    An instance is inspected only when its record changes, when it reports, and when its report is
    due. Times are seconds since the epoch.
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service. Its `observed.evidence` has the executors' reports."""
        self._changed: dict[str, None] = {}
        """The names of the instances to inspect, as an ordered set. The ledger adds to it."""
        self._alarms = Alarms()
        """For each instance that is not overdue, the time at which it becomes overdue."""
        self._overdue: Map[str, float] = Map()
        """The overdue instances, each with the time since which its report is awaited."""
        self._listening_since: float | None = None
        """Since when the scheduler could receive reports, at the last call; None if it couldn't."""

    def follow_changes(self) -> None:
        """Subscribe to the ledger's changes. Repeat that after an update has reset the ledger."""
        self._ledger.changes.follow_reports(self._changed)

    def instances(self, now: float) -> Map[str, float]:
        """Return the overdue instances, each with the time since which its report is awaited.

        The result is the same object as long as nothing has changed.
        """
        listening_since = self._ledger.observed.evidence.listening_since
        if listening_since != self._listening_since:
            self._start_over(listening_since)
        if listening_since is None or now < listening_since + OVERDUE_SECONDS:
            return self._overdue  # no report can be overdue yet
        changed_names = take_first(self._changed, len(self._changed))
        for name in (*changed_names, *self._alarms.take_due(now)):
            self._inspect(name, now)
        return self._overdue

    def _start_over(self, listening_since: float | None) -> None:
        """Forget all results, because the subscription to Mesos has ended or was renewed."""
        self._changed.update(self._ledger.changes.pod_names())
        self._listening_since = listening_since
        self._alarms = Alarms()
        self._overdue = Map()

    def _inspect(self, name: str, now: float) -> None:
        """Mark the instance as overdue, or else set the alarm for when it would become overdue."""
        pod = self._ledger.pods.get(name)
        silent_since = self._silent_since(pod) if pod is not None else inf
        overdue_at = silent_since + OVERDUE_SECONDS
        if now >= overdue_at:
            if self._overdue.get(name) != silent_since:
                self._overdue = self._overdue.set(name, silent_since)
            return
        self._alarms.set(name, overdue_at)
        if name in self._overdue:
            self._overdue = self._overdue.delete(name)

    def _silent_since(self, pod: Pod) -> float:
        """Return since when a report of the instance is awaited; `inf` if it sends no reports."""
        evidence = self._ledger.observed.evidence
        running_by_name = {task.name: task for task in pod.tasks if task.running}
        if evidence.listening_since is None or not running_by_name or pod.reservation is None:
            return inf
        volumes = pod.reservation.volumes
        task_specs = self._ledger.spec_of(pod).tasks
        has_something_to_report = bool(volumes) or any(
            spec.readiness_check or spec.health_check
            for spec in task_specs
            if spec.name in running_by_name
        )
        # EVIDENCE is the feature of the executors that send these regular reports.
        can_report = has_something_to_report and EVIDENCE in release_of(pod.executor).features
        if not can_report:
            return inf

        # The wait begins at the latest of: the subscription, a task becoming ready, and a report.
        times = [evidence.listening_since]
        for task in running_by_name.values():
            times.append(evidence.ready_since.get(task.id, task.since))
            if task.id in evidence.check_reports:
                times.append(evidence.check_reports[task.id].reported_at)
        for volume in volumes:
            if volume.id in evidence.volumes:
                times.append(evidence.volumes[volume.id].reported_at)
        return max(times)
