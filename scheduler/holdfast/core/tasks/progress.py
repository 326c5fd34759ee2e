"""Keeps the last report of each task that backs up, restores or copies. None is stored."""

from collections.abc import Mapping
from typing import NamedTuple

from holdfast.core.records.ledger import Ledger
from holdfast.core.tasks.transfers import live_transfers
from holdfast_executor.contract.progress import Progress


class Report(NamedTuple):
    """The progress that arrived `at` that time."""

    progress: Progress
    at: float


class Reports:
    """`latest` has the reports by task id. It is replaced, never changed."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.latest: Mapping[str, Report] = {}

    def note(self, task_id: str, progress: Progress, now: float) -> None:
        """Remember the report of a live task, and forget those of tasks that have ended."""
        if self._is_live(task_id):
            others = {id_: each for id_, each in self.latest.items() if self._is_live(id_)}
            self.latest = {**others, task_id: Report(progress, now)}

    def _is_live(self, task_id: str) -> bool:
        if task_id in self._ledger.index.transfers:
            return task_id in live_transfers(self._ledger)
        pod = self._ledger.pods.get(self._ledger.index.owners.get(task_id, ""))
        return pod is not None and any(task.id == task_id and task.live for task in pod.tasks)
