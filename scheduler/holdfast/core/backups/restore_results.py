"""Remembers how the last restore of each instance has ended, for the log and the status.

A restore can succeed with *caveats*: warnings, as bit flags, such as "nothing was restored" or "the
data was saved under another host name". The restore runs in the backup's task, whose record is
replaced by the task's next launch. So the result is copied to `ledger.observed`, which only this
scheduler process has. It stays there until the instance leaves its reservation.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from holdfast.agent.backup.rules.caveats import HOSTNAME_WORDS, Caveat, of_hostnames
from holdfast.core.effects import Log
from holdfast.core.plans.backup_runs import describe_caveats
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.restores import RestoreResult
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.backup_end import backup_end
from holdfast.mesos.messages import TaskState
from holdfast.service.hostnames import has_agents_hostname


def update_restore_results(ledger: Ledger, changed_names: Iterable[str]) -> Iterator[Log]:
    """Update the results of the changed instances, and yield a log line for each new result."""
    restores = ledger.observed.restores  # its `results` are an immutable map
    for name in changed_names:
        pod = ledger.pods.get(name)
        previous = restores.results.get(name)
        reservation_id = pod.reservation.resource_id if pod and pod.reservation else ""
        # 1. Forget a result that belongs to a reservation which the instance has left.
        if previous is not None and previous.resource_id != reservation_id:
            restores.results = restores.results.delete(name)
            previous = None
        if pod is None or not reservation_id:
            continue
        # 2. Renew the text of a kept result, because the instance's host name may have changed.
        if previous is not None:
            restores.results = restores.results.set(name, _with_current_text(ledger, pod, previous))
        # 3. Take a new result from a finished restore task.
        for task in pod.tasks:
            # A backup's task has a `plan_run` for all its other work: backups, tests and checks.
            is_restore = task.name in ledger.service.backups and not task.plan_run
            if not is_restore or task.state is not TaskState.FINISHED:
                continue
            result = _with_current_text(ledger, pod, _reported_result(task, reservation_id))
            restores.results = restores.results.set(name, result)
            # Log only while the restore is under way, and not an old result after a takeover.
            if result != previous and name in ledger.index.restore_sources:
                yield Log(result.text, warning=bool(result.caveats))


def _reported_result(task: Task, reservation_id: str) -> RestoreResult:
    """Return the result as the finished task has reported it, still without a text."""
    end = backup_end(task)
    # With caveats, the whole message describes them. Otherwise keep the part after the colon.
    details = end.description if end.caveats else end.description.partition(": ")[2]
    return RestoreResult(
        task=task.name,
        resource_id=reservation_id,
        at=task.since,
        caveats=end.caveats,
        text="",
        reported_caveats=end.caveats,
        details=details,
    )


def _with_current_text(ledger: Ledger, pod: Pod, result: RestoreResult) -> RestoreResult:
    """Return the result with the caveats that still apply, and with its text for operators."""
    caveats, details = _for_current_hostname(ledger, pod, result.reported_caveats, result.details)
    outcome = "was NOT restored" if caveats & Caveat.RESTORED_NOTHING else "was restored"
    text = f"{pod.name} {outcome}"
    if warnings := describe_caveats(caveats, details):
        text += f". {warnings}"
    return replace(result, caveats=caveats, text=text)


def _for_current_hostname(ledger: Ledger, pod: Pod, caveats: int, details: str) -> tuple[int, str]:
    """Return the caveats and their details, corrected for the instance's current host name.

    Some servers find their data only under the host name that they had at the backup. So a restore
    under another name warns, with both names in the text. If the instance has the backup's host
    name by now, the warning is removed. If svc.yml sets a third name, the warning is rewritten with
    it.
    """
    if not caveats & Caveat.OTHER_HOSTNAME:
        return caveats, details
    # Find the sentence of that warning in the details.
    match = HOSTNAME_WORDS.search(details)
    if match is None or not pod.tasks or pod.reservation is None:
        return caveats, details
    warning = match[0]
    hostname_of_backup = match["former"]
    spec = ledger.spec_of(pod)
    configured_hostname = spec.hostname(pod.index)
    agent_hostname = pod.reservation.hostname if has_agents_hostname(spec) else ""
    if hostname_of_backup in (configured_hostname, agent_hostname):
        return caveats - Caveat.OTHER_HOSTNAME, details.replace(warning, "").removeprefix(". ")
    if configured_hostname:
        current_warning = of_hostnames(hostname_of_backup, configured_hostname).words
        return caveats, details.replace(warning, current_warning)
    return caveats, details
