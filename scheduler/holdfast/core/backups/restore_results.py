"""Notes what restores have brought back, for the log, the status and the conditions."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from holdfast.agent.backup.rules.caveats import HOSTNAME_WORDS, Caveat, of_hostnames
from holdfast.core.effects import Log
from holdfast.core.plans.backup_runs import warning_words
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.restores import RestoreResult
from holdfast.core.tasks.backup_end import backup_end
from holdfast.mesos.messages import TaskState
from holdfast.service.hostnames import has_agents_hostname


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
            known = None
        if pod is None or not place:
            continue
        if known is not None:
            restores.results = restores.results.set(name, _current(ledger, pod, known))
        for task in pod.tasks:
            is_restore = task.name in ledger.service.backups and not task.run
            if is_restore and task.state is TaskState.FINISHED:
                result = _current(ledger, pod, _reported(task, place))
                restores.results = restores.results.set(name, result)
                if result != known and name in ledger.index.restoring:
                    yield Log(result.text, warning=bool(result.caveats))


def _reported(task: Task, resource_id: str) -> RestoreResult:
    """Return the result without a text, as the task has reported it."""
    end = backup_end(task)
    details = end.words if end.caveats else end.words.partition(": ")[2]
    return RestoreResult(task.name, resource_id, task.since, end.caveats, "", end.caveats, details)


def _current(ledger: Ledger, pod: Pod, result: RestoreResult) -> RestoreResult:
    """Return the result with its text, for the host name that the instance has now."""
    caveats, details = result.reported_caveats, result.details
    found = HOSTNAME_WORDS.search(details) if caveats & Caveat.OTHER_HOSTNAME else None
    if found is not None and pod.tasks and pod.reservation is not None:
        spec = ledger.spec_of(pod)
        own = spec.hostname(pod.index)
        of_agent = pod.reservation.hostname if has_agents_hostname(spec) else ""
        if found["former"] in (own, of_agent):
            caveats -= Caveat.OTHER_HOSTNAME
            details = details.replace(found[0], "").removeprefix(". ")
        elif own:
            details = details.replace(found[0], of_hostnames(found["former"], own).words)
    outcome = "was NOT restored" if caveats & Caveat.RESTORED_NOTHING else "was restored"
    text = ". ".join(filter(None, (f"{pod.name} {outcome}", warning_words(caveats, details))))
    return replace(result, caveats=caveats, text=text)
