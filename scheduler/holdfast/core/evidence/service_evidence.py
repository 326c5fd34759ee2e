"""Holds all that the executors of one service have reported about their volumes and checks.

Each executor sends a *report* once a minute. `core/tasks/reports.py` puts the reports, and the
check results from task status updates, into an `Evidence`. The object is immutable, so that the API
can read it from another thread. It is never stored: a new scheduler begins with empty evidence.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from immutables import Map

from holdfast.core.evidence.checks import CheckReport, CheckWarnings, FailingCheck, HealthCheckState
from holdfast.core.evidence.volumes import VolumeMeasurement


@dataclass(frozen=True, slots=True)
class Evidence:
    """The reported state of a service's volumes and checks. Times are seconds since the epoch.

    Each method returns a changed copy, or the same object if nothing changes.
    """

    listening_since: float | None = None
    """Since when reports can arrive; None while the scheduler is not subscribed to Mesos."""
    volumes: Map[str, VolumeMeasurement] = field(default_factory=Map)
    """The last measurement of each volume, by volume id."""
    check_reports: Map[str, CheckReport] = field(default_factory=Map)
    """The last report about the checks of each task, by task id."""
    failing_checks: Map[str, Mapping[str, FailingCheck]] = field(default_factory=Map)
    """The failing checks, by task id and then by kind of check. Other tasks have no entry."""
    health: Map[str, HealthCheckState] = field(default_factory=Map)
    """The state of the health check of each running task that has such a check, by task id."""
    ready_since: Map[str, float] = field(default_factory=Map)
    """Since when each running task is ready, by task id."""
    check_warnings: Map[str, CheckWarnings] = field(default_factory=Map)
    """The warnings that checks have printed, by task id. Other tasks have no entry."""

    def after_subscription(self, now: float) -> Evidence:
        """Return the evidence after the scheduler has subscribed to Mesos.

        After a change of svc.yml the core gets the event of a subscription again, although the
        connection was never lost. No report is missing then, so the earlier time stays.
        """
        return self if self.listening_since is not None else replace(self, listening_since=now)

    def after_disconnection(self) -> Evidence:
        """Return the evidence after the subscription has ended."""
        return replace(self, listening_since=None)

    def with_failing(self, task_id: str, checks: Mapping[str, FailingCheck]) -> Evidence:
        """Return the evidence in which exactly these checks of the task fail."""
        if checks == self.failing_checks.get(task_id, {}):
            return self
        if not checks:
            return replace(self, failing_checks=self.failing_checks.delete(task_id))
        return replace(self, failing_checks=self.failing_checks.set(task_id, checks))

    def with_warnings(self, task_id: str, warnings: CheckWarnings | None) -> Evidence:
        """Return the evidence with these warnings of the task. None removes its warnings."""
        if warnings == self.check_warnings.get(task_id):
            return self
        if warnings is None:
            return replace(self, check_warnings=self.check_warnings.delete(task_id))
        return replace(self, check_warnings=self.check_warnings.set(task_id, warnings))

    def without_task(self, task_id: str) -> Evidence:
        """Return the evidence without any entry for the task."""
        evidence = self.with_failing(task_id, {}).with_warnings(task_id, None)
        if task_id in self.health:
            evidence = replace(evidence, health=self.health.delete(task_id))
        if task_id in self.ready_since:
            evidence = replace(evidence, ready_since=self.ready_since.delete(task_id))
        if task_id in self.check_reports:
            evidence = replace(evidence, check_reports=self.check_reports.delete(task_id))
        return evidence

    def without_volume(self, volume_id: str) -> Evidence:
        """Return the evidence without the measurement of the volume."""
        if volume_id not in self.volumes:
            return self
        return replace(self, volumes=self.volumes.delete(volume_id))
