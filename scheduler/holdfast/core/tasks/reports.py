"""Processes what executors report about their volumes and their checks.

An executor sends a *report* once a minute, as a framework message. Task status updates also carry
results of checks. The core passes both to this module. Most of the content goes into the *evidence*
(`ledger.observed.evidence`), which is kept only in memory. Other modules store the few facts that
must survive in the records: faults of volumes, proofs of encryption, and *stamps* (an id and a
counter on a volume, which reveal a wrong or an older directory).

If a readiness check fails after it has once passed, only the evidence shows that. The task's record
stays ready, so that plans and recovery do not act on that failure.

`ledger.changes.on_report_changed` notifies the parts of the core that watch the evidence of an
instance.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from holdfast.core import events as ev
from holdfast.core.effects import Log
from holdfast.core.evidence.checks import (
    FailingCheck,
    failing_after_report,
    failing_after_status,
    health_after_status,
    summarize_report,
    warnings_after_report,
)
from holdfast.core.evidence.volumes import measurement_after_report
from holdfast.core.instances.volumes import find_in_use
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.records.task_records import Task
from holdfast.core.stamps.reports import on_reported_stamp
from holdfast.core.tasks.cause import (
    HEALTH_CHECK_UPDATED,
    MAX_MESSAGE_LENGTH,
    READINESS_CHECK_UPDATED,
    message_for_record,
)
from holdfast.core.tasks.encryption import (
    record_encryption_from_report,
    record_encryption_from_status,
)
from holdfast.core.tasks.readiness import health_check_of
from holdfast.core.tasks.volume_faults import record_reported_fault
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.replicated import mounted_epochs
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState
from holdfast_executor.contract.stamp import decode_stamp
from holdfast_executor.contract.volume_use import VolumeState


def update_volume_evidence(ledger: Ledger, report: ev.VolumesMeasured, now: float) -> None:
    """Process the measurements in a report. Volumes that no pod instance uses are ignored."""
    observed = ledger.observed
    measurements = observed.evidence.volumes
    for volume_id in {*report.volumes, *report.states}:
        instance_and_volume = find_in_use(ledger, volume_id)
        if instance_and_volume is None:
            continue
        instance, volume = instance_and_volume
        use = report.volumes.get(volume_id)  # how full the volume is
        state = report.states.get(volume_id)  # its faults, its encryption and its stamp

        if isinstance(volume, Volume):
            # A local volume is on the agent's own disk, so only the instance's executor can report
            # on it. The other kind is a replicated volume, which a former executor may still have.
            ledger.changes.on_report_changed(instance)
            if state is not None:
                volume = record_reported_fault(ledger, instance, volume, state, now)
        elif _is_from_former_executor(ledger.pods.get(instance), volume_id, state):
            continue
        if state is not None:
            record_encryption_from_report(ledger, instance, volume, state, now)

        measurement = measurement_after_report(
            measurements.get(volume_id), volume.size_mb, use, state, now
        )
        measurements = measurements.set(volume_id, measurement)
        if use is not None and volume.vanished is None:  # vanished: its directory is gone
            observed.volume_use = observed.volume_use.set(volume_id, use)
    observed.evidence = replace(observed.evidence, volumes=measurements)


def _is_from_former_executor(pod: Pod | None, volume_id: str, state: VolumeState | None) -> bool:
    """Return whether a report on a replicated volume (in Ceph) is from before the last launch.

    After the instance has failed over to another agent, the old executor keeps reporting while its
    write hangs. Each launch mounts the volume with a higher *epoch*; 0 means no epoch.
    """
    if pod is None or state is None:
        return False
    current_epoch = mounted_epochs(pod.executor or {}).get(volume_id, 0)
    return 0 < state.epoch < current_epoch


def process_reported_stamps(
    ledger: Ledger, report: ev.VolumesMeasured, now: float
) -> Iterator[Log]:
    """Process the stamps of the local volumes in a report, and yield the lines to log."""
    for volume_id, state in report.states.items():
        stamp = decode_stamp(state.stamp) if state.stamp else None
        instance_and_volume = find_in_use(ledger, volume_id)
        if stamp is None or instance_and_volume is None:
            continue
        instance, volume = instance_and_volume
        if isinstance(volume, Volume):
            yield from on_reported_stamp(ledger, instance, volume, stamp, now)


def update_check_evidence(
    ledger: Ledger, states_by_task: Mapping[str, Mapping[str, CheckState]], now: float
) -> None:
    """Process the checks in a report, given by task id and then by kind of check.

    Tasks that are dead, or that belong to no pod instance, are ignored.
    """
    evidence = ledger.observed.evidence
    for task_id, states in states_by_task.items():
        pod_and_task = _find_task(ledger, task_id)
        if pod_and_task is None:
            continue
        pod, task = pod_and_task
        if task.dead or not states:
            continue
        ledger.changes.on_report_changed(pod.name)

        # Keep three things for the task: its failing checks, their warnings, and a summary.
        shortened_states = {
            kind: state._replace(output=state.output[:MAX_MESSAGE_LENGTH])
            for kind, state in states.items()
        }
        failing = failing_after_report(
            evidence.failing_checks.get(task_id, {}), shortened_states, now
        )
        evidence = evidence.with_failing(task_id, failing)
        warnings = warnings_after_report(evidence.check_warnings.get(task_id), states, now)
        evidence = evidence.with_warnings(task_id, warnings)
        summary = summarize_report(states, now)
        evidence = replace(evidence, check_reports=evidence.check_reports.set(task_id, summary))
    ledger.observed.evidence = evidence


def update_evidence_from_status(ledger: Ledger, status: TaskStatus, now: float) -> None:
    """Process the checks and the encryption labels of a status update that the tracker has applied.

    The evidence of a task that has ended is dropped. For a running task, this records:

    1. Since when the task is ready.
    2. Whether its health check has passed. Only status updates say that.
    3. Which checks fail, but only until the executor's first report, which is the better source.
       This covers executors of earlier releases, which never report their checks. It also covers
       the first minute of a new scheduler, to which Mesos repeats the last results.
    """
    task_id = status.task_id
    evidence = ledger.observed.evidence
    pod_and_task = _find_task(ledger, task_id)
    if pod_and_task is None:
        ledger.observed.evidence = evidence.without_task(task_id)
        return
    pod, task = pod_and_task
    # The labels name the keys that the executor has found, or a volume that it could not unlock.
    if status.signs.encrypted or status.signs.encryption_volume:
        record_encryption_from_status(ledger, pod, status.signs, now)
    ledger.changes.on_report_changed(pod.name)
    if task.dead:
        ledger.observed.evidence = evidence.without_task(task_id)
        return
    if status.state is not TaskState.RUNNING:
        return

    repeats_old_state = status.source == "SOURCE_MASTER"  # the answer to a reconciliation
    if task.ready and task_id not in evidence.ready_since:
        ready_since = task.since if repeats_old_state else now
        evidence = replace(evidence, ready_since=evidence.ready_since.set(task_id, ready_since))
    if health_check_of(ledger, pod, task) is not None:
        health = health_after_status(evidence.health.get(task_id), status.healthy)
        evidence = replace(evidence, health=evidence.health.set(task_id, health))

    has_report = task_id in evidence.check_reports
    if not has_report:
        failing: dict[str, FailingCheck] = dict(evidence.failing_checks.get(task_id, {}))
        for kind, passed, update_reason in _check_results(status, task):
            # The update's message is the check's output only if this check has caused the update.
            has_output = not passed and status.reason == update_reason
            output = message_for_record(status, ledger.spec_of(pod)).text if has_output else ""
            previous = failing.pop(kind, None)
            failure = failing_after_status(previous, passed, output, now, repeats_old_state)
            if failure is not None:
                failing[kind] = failure
        evidence = evidence.with_failing(task_id, failing)
    ledger.observed.evidence = evidence


class _StatusCheckResult(NamedTuple):
    """The result of one check in a status update."""

    kind: str
    """HEALTH or READINESS."""
    passed: bool
    """Whether the check has passed."""
    update_reason: str
    """The `reason` that a status update has if a new result of this check has caused it."""


def _check_results(status: TaskStatus, task: Task) -> list[_StatusCheckResult]:
    """Return the results in the update. A readiness check counts only once the task is ready."""
    results = []
    if status.healthy is not None:
        results.append(_StatusCheckResult(HEALTH, status.healthy, HEALTH_CHECK_UPDATED))
    if status.has_check and task.ready:
        results.append(
            _StatusCheckResult(READINESS, status.check_exit_code == 0, READINESS_CHECK_UPDATED)
        )
    return results


def _find_task(ledger: Ledger, task_id: str) -> tuple[Pod, Task] | None:
    """Return the task with its pod instance; None if no present instance has this task."""
    pod = ledger.pods.get(ledger.owner_of(task_id) or "")
    if pod is None:
        return None
    for task in pod.tasks:
        if task.id == task_id:
            return pod, task
    return None
