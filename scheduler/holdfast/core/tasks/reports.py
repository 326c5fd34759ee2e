"""Notes what executors report of volumes and checks.

The record of a task stays ready: plans and recovery do not act on a check that fails later.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.effects import Log
from holdfast.core.evidence.checks import (
    checked_by,
    failing_after,
    failing_by,
    health_after,
    warned_by,
)
from holdfast.core.evidence.volumes import measured_after
from holdfast.core.instances.volumes import find_in_use
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task, Volume
from holdfast.core.stamps.reports import note_report_stamp
from holdfast.core.tasks.cause import CHECKED, HEALTH_CHECKED, LONGEST, message_of
from holdfast.core.tasks.encryption import note_encryption, note_policy
from holdfast.core.tasks.readiness import health_check_of
from holdfast.core.tasks.volume_faults import note_state
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.replicated import mounted_epochs
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState
from holdfast_executor.contract.stamp import decode_stamp
from holdfast_executor.contract.volume_use import VolumeState


def note_volumes(ledger: Ledger, report: ev.VolumesMeasured, now: float) -> None:
    """Remember the measurements of those volumes that pod instances have."""
    observed, known = ledger.observed, ledger.observed.evidence.volumes
    for id_ in {*report.volumes, *report.states}:
        use, state = report.volumes.get(id_), report.states.get(id_)
        if (found := find_in_use(ledger, id_)) is None:
            continue
        owner, volume = found
        if isinstance(volume, Volume):  # only the instance's own executor can have it
            ledger.changes.reported(owner)
            volume = note_state(ledger, owner, volume, state, now) if state else volume
        elif _is_of_former_executor(ledger.pods.get(owner), id_, state):
            continue
        if state is not None:
            note_policy(ledger, owner, volume, state, now)
        known = known.set(id_, measured_after(known.get(id_), volume.size_mb, use, state, now))
        if use is not None and volume.vanished is None:
            observed.used = observed.used.set(id_, use)
    observed.evidence = replace(observed.evidence, volumes=known)


def note_stamps(ledger: Ledger, report: ev.VolumesMeasured, now: float) -> Iterator[Log]:
    """Act on the stamps of those local volumes that pod instances have."""
    for id_, state in report.states.items():
        stamp = decode_stamp(state.stamp) if state.stamp else None
        found = find_in_use(ledger, id_)
        if stamp is None or found is None:
            continue
        name, volume = found
        if isinstance(volume, Volume):
            yield from note_report_stamp(ledger, name, volume, stamp, now)


def _is_of_former_executor(pod: Pod | None, id_: str, state: VolumeState | None) -> bool:
    """After a failover, one whose write hangs goes on reporting."""
    if pod is None or state is None:
        return False
    return 0 < state.epoch < mounted_epochs(pod.executor or {}).get(id_, 0)


def note_checks(ledger: Ledger, tasks: Mapping[str, Mapping[str, CheckState]], now: float) -> None:
    """Remember the state of the checks of those tasks that pod instances run."""
    evidence = ledger.observed.evidence
    for id_, states in tasks.items():
        found = _find(ledger, id_)
        if found is None or found[1].dead or not states:
            continue
        ledger.changes.reported(found[0].name)
        short = {kind: each._replace(output=each.output[:LONGEST]) for kind, each in states.items()}
        evidence = evidence.with_failing(id_, failing_by(evidence.failing.get(id_, {}), short, now))
        evidence = evidence.with_warned(id_, warned_by(evidence.warned.get(id_), states, now))
        evidence = replace(evidence, checked=evidence.checked.set(id_, checked_by(states, now)))
    ledger.observed.evidence = evidence


def note_status(ledger: Ledger, status: TaskStatus, now: float) -> None:
    """Take the results of checks from a status, until the task's executor reports them itself.

    Those of earlier releases never do. And Mesos repeats the last results to a new scheduler.
    Only a status tells that a health check has passed.
    """
    id_, evidence = status.task_id, ledger.observed.evidence
    found = _find(ledger, id_)
    if found is not None and (status.signs.encrypted or status.signs.encryption_volume):
        note_encryption(ledger, found[0], status.signs, now)
    if found is not None:
        ledger.changes.reported(found[0].name)
    if found is None or found[1].dead:
        ledger.observed.evidence = evidence.without_task(id_)
        return
    if status.state is not TaskState.RUNNING:
        return
    pod, task = found
    of_the_past = status.source == "SOURCE_MASTER"
    if task.ready and id_ not in evidence.ready:
        since = task.since if of_the_past else now
        evidence = replace(evidence, ready=evidence.ready.set(id_, since))
    if health_check_of(ledger, pod, task) is not None:
        health = health_after(evidence.health.get(id_), status.healthy)
        evidence = replace(evidence, health=evidence.health.set(id_, health))
    if id_ in evidence.checked:
        ledger.observed.evidence = evidence
        return
    results = {} if status.healthy is None else {HEALTH: (status.healthy, HEALTH_CHECKED)}
    if status.has_check and task.ready:
        results[READINESS] = (status.check_exit_code == 0, CHECKED)
    failing = dict(evidence.failing.get(id_, {}))
    for kind, (passed, reason) in results.items():
        tells = not passed and status.reason == reason
        output = message_of(status, ledger.spec_of(pod), staging=False).text if tells else ""
        after = failing_after(failing.pop(kind, None), passed, output, now, of_the_past)
        if after is not None:
            failing[kind] = after
    ledger.observed.evidence = evidence.with_failing(id_, failing)


def _find(ledger: Ledger, task_id: str) -> tuple[Pod, Task] | None:
    pod = ledger.pods.get(ledger.owner_of(task_id) or "")
    task = next((task for task in pod.tasks if task.id == task_id), None) if pod else None
    return None if pod is None or task is None else (pod, task)
