"""Notes what restores have brought back, for the log, the status and the conditions."""

from collections.abc import Iterable, Iterator

from holdfast.agent.backup.rules.caveats import Caveat
from holdfast.core.effects import Log
from holdfast.core.plans.backup_runs import warning_words
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Task
from holdfast.core.records.restores import RestoreResult
from holdfast.core.tasks.backup_end import backup_end
from holdfast.mesos.messages import TaskState


def note_results(ledger: Ledger, changed: Iterable[str]) -> Iterator[Log]:
    """Update the results of the changed instances, and yield a line for each new result.

    The next launch of a backup's task replaces its record. So the result is remembered until the
    instance leaves its reservation.
    """
    restores = ledger.observed.restores
    for name in changed:
        pod, known = ledger.pods.get(name), restores.results.get(name)
        place = pod.reservation.resource_id if pod and pod.reservation else ""
        if known is not None and known.resource_id != place:
            restores.results = restores.results.delete(name)
        for task in pod.tasks if pod and place else ():
            is_restore = task.name in ledger.service.backups and not task.run
            if is_restore and task.state is TaskState.FINISHED:
                result = _result(name, task, place)
                restores.results = restores.results.set(name, result)
                if result != known and name in ledger.index.restoring:
                    yield Log(result.text, warning=bool(result.caveats))


def _result(name: str, task: Task, resource_id: str) -> RestoreResult:
    end = backup_end(task)
    details = warning_words(end.caveats, end.words if end.caveats else end.words.partition(": ")[2])
    outcome = "was NOT restored" if end.caveats & Caveat.RESTORED_NOTHING else "was restored"
    text = ". ".join(filter(None, (f"{name} {outcome}", details)))
    return RestoreResult(task.name, resource_id, task.since, end.caveats, text)
