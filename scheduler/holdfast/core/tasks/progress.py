"""Keeps the latest progress of each task that backs up, restores or copies a volume.

The executor of such a task sends its progress to the scheduler as a framework message. The core
passes each message to `ProgressReports`, and the API shows the latest one to operators. The
progress is never stored: a new scheduler waits for the next message.
"""

from collections.abc import Mapping
from typing import NamedTuple

from holdfast.core.records.ledger import Ledger
from holdfast.core.tasks.transfers import live_transfer_ids
from holdfast_executor.contract.progress import Progress


class ProgressReport(NamedTuple):
    """One message about the progress of a task."""

    progress: Progress
    """How far the task has got."""
    at: float
    """When the message arrived, in seconds since the epoch."""


class ProgressReports:
    """The latest progress of the live tasks of one service."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self.latest: Mapping[str, ProgressReport] = {}
        """The reports by task id. The mapping is replaced and never modified, because snapshots
        for the API share it."""

    def on_progress(self, task_id: str, progress: Progress, now: float) -> None:
        """Keep the progress if the task is live, and then drop the reports of ended tasks."""
        if not self._is_live(task_id):
            return
        reports = {
            other_id: report for other_id, report in self.latest.items() if self._is_live(other_id)
        }
        reports[task_id] = ProgressReport(progress, now)
        self.latest = reports

    def _is_live(self, task_id: str) -> bool:
        ledger = self._ledger
        # A transfer task copies volumes to another agent. It belongs to a move, not to an instance.
        if task_id in ledger.index.move_by_transfer_task:
            return task_id in live_transfer_ids(ledger)
        pod = ledger.pods.get(ledger.index.task_owners.get(task_id, ""))
        return pod is not None and any(task.id == task_id and task.live for task in pod.tasks)
