"""Decides how serious it is that an executor has not sent its report.

Holdfast's executor reports its volumes and checks once a minute. The scheduler does not store
these reports. So a report is always missing for a while after an executor has started, and after
the scheduler has subscribed. `checks.py` and `unmeasured_volumes.py` use this module so that they
do not warn of that normal gap.
"""

from holdfast.core.conditions.codes import INFO, WARNING, Severity
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState


def running_since(pod: Pod) -> float | None:
    """Return since when the executor of the pod instance is known to run.

    That is when the oldest of its RUNNING tasks entered that state. Return None if no task runs.
    """
    return min((task.since for task in pod.tasks if task.state is TaskState.RUNNING), default=None)


def severity_of_missing_report(view: View, started_at: float, grace_seconds: float) -> Severity:
    """Return WARNING if a report could have arrived for `grace_seconds`, and otherwise INFO.

    A report can arrive once the executor or task has started, at `started_at`, and the scheduler is
    subscribed. `view` is the snapshot of the service, which also has the present time.
    """
    subscribed_since = view.evidence.listening_since
    if subscribed_since is None:
        return INFO
    reports_possible_since = max(subscribed_since, started_at)
    return INFO if view.taken_at < reports_possible_since + grace_seconds else WARNING
