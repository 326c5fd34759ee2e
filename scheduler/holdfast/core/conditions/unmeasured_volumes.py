"""Reports the volumes that have no recent measurement, and could therefore fill up unnoticed.

The executor of a pod instance measures each volume in two ways. It probes the file system, and it
counts the size of the files with `du`. It sends both results in a report once a minute. The part
that is missing shows the cause:

- No report arrives: the executor hangs, or the agent does not forward its messages.
- Reports arrive, but the probe is old: the disk or the storage does not respond.
- The probe is recent, but the count is old: `du` fails or hangs.

The functions return conditions, which are the faults that operators are shown. `volumes.py` calls
them with the view, a snapshot of the service, and with the volume's last measurement, if any.
"""

from typing import NamedTuple

from holdfast.core.conditions.codes import ERROR, INFO, WARNING, ConditionCode, Severity
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.missing_reports import running_since, severity_of_missing_report
from holdfast.core.evidence.volumes import (
    OLD_EXECUTOR_SECONDS,
    STALE_RESULT_SECONDS,
    VolumeMeasurement,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.launch.executor_release import release_of
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast_executor.contract.features import EVIDENCE, VOLUME_USE
from holdfast_executor.contract.report import EVERY_SECONDS

TWO_MISSED_REPORTS_SECONDS = 2.5 * EVERY_SECONDS
"""After this time without a report, two reports in a row are missing."""

FIRST_REPORT_SECONDS = 75.0
"""A new executor measures immediately, and again after a minute. It has this long to report."""

_NO_REPORT = "its executor hangs, or its agent does not pass messages on"
"""The explanation for a volume of which no report arrives."""


class _MeasurementGap(NamedTuple):
    """A period without a valid measurement, which lasts until now."""

    since: float
    """When the period began, in seconds since the epoch."""
    severity: Severity
    """How urgent the gap is. INFO means that the measurement is still expected."""
    why: str = ""
    """The probable cause. It is not shown for the severity INFO."""


def silent_executor_condition(
    view: View, pod: Pod, volume: AnyVolume, measurement: VolumeMeasurement | None
) -> Condition | None:
    """Return a condition if the executor of a replicated volume has missed two reports; else None.

    A replicated volume is an image in a Ceph storage, where a write can hang. Mesos never reports
    the end of a container whose last process waits for a write. So the silence of the executor may
    be the only sign that the instance has died.
    """
    started_at = running_since(pod)
    if started_at is None:
        return None
    if severity_of_missing_report(view, started_at, TWO_MISSED_REPORTS_SECONDS) is INFO:
        return None  # The executor has just started, or the scheduler has just subscribed.
    subscribed_since = view.evidence.listening_since or 0.0
    silent_since = max(started_at, measurement.reported_at if measurement else subscribed_since)
    if view.taken_at < silent_since + TWO_MISSED_REPORTS_SECONDS:
        return None
    subject = Subject(SubjectType.VOLUME, volume.path, pod.name)
    silence = duration(view.taken_at - silent_since)
    text = (
        f"{subject} was not measured for {silence}, because its executor is"
        f" silent. {pod.name} may have died during a write that hangs, which Mesos does not notice."
        f" If its server does not respond, type `holdfast pod failover {pod.name} --force`"
    )
    command = f"holdfast logs {pod.name}"
    data = "What was synced is in the storage."
    return make_instance_condition(
        view, ConditionCode.VOLUME_UNMEASURED, subject, silent_since, text, command, data=data
    )


def unmeasured_condition(
    view: View, pod: Pod, volume: AnyVolume, measurement: VolumeMeasurement | None
) -> Condition | None:
    """Return the condition of a volume without a fresh measurement, or None if none is due yet.

    After the tests for whether a measurement is expected at all, the gap is one of three: the
    present executor has never reported; the last probe has expired; or only the count is missing.
    """
    started_at = running_since(pod)
    if started_at is None:
        return None
    is_subscribed = view.evidence.listening_since is not None
    if measurement is None and not is_subscribed:
        return None
    features = release_of(pod.executor).features
    if VOLUME_USE not in features:
        return None  # This executor is too old to measure volumes.
    reports_every_minute = EVIDENCE in features
    grace_seconds = STALE_RESULT_SECONDS if reports_every_minute else OLD_EXECUTOR_SECONDS
    # The severity if no report arrives: INFO within the grace time, and WARNING afterwards.
    silence_severity = severity_of_missing_report(view, started_at, grace_seconds)

    if measurement is None or measurement.reported_at < started_at - FIRST_REPORT_SECONDS:
        # No report has come from the executor that runs now.
        gap = _gap_before_first_report(view, started_at, silence_severity)
    elif view.taken_at >= measurement.probe_expires:
        gap = _gap_in_probes(volume, measurement, view.taken_at, silence_severity)
    else:
        gap = _gap_in_counts(measurement, started_at, view.taken_at)
    if gap is None:
        return None

    subject = Subject(SubjectType.VOLUME, volume.path, pod.name)
    if gap.severity is INFO:
        text = f"{subject} waits to be measured"
        command = ""
    else:
        text = f"{subject} was not measured for {duration(view.taken_at - gap.since)}: {gap.why}"
        command = f"holdfast logs {pod.name}"
    return make_instance_condition(
        view, ConditionCode.VOLUME_UNMEASURED, subject, gap.since, text, command, gap.severity
    )


def _gap_before_first_report(
    view: View, started_at: float, silence_severity: Severity
) -> _MeasurementGap | None:
    """Return the gap since a report could first arrive, or None if the executor is very new."""
    subscribed_since = view.evidence.listening_since or 0.0
    started_while_subscribed = started_at >= subscribed_since
    if started_while_subscribed and view.taken_at < started_at + FIRST_REPORT_SECONDS:
        return None
    return _MeasurementGap(max(subscribed_since, started_at), silence_severity, _NO_REPORT)


def _gap_in_probes(
    volume: AnyVolume, measurement: VolumeMeasurement, now: float, silence_severity: Severity
) -> _MeasurementGap:
    """Return the gap since the last probe of the file system, which has expired."""
    last_report_at = measurement.reported_at
    still_reports = now < last_report_at + STALE_RESULT_SECONDS
    has_reported_without_probe = last_report_at > measurement.probed_at + FIRST_REPORT_SECONDS
    if still_reports and has_reported_without_probe:
        device = "storage" if volume.storage else "disk"
        return _MeasurementGap(measurement.probed_at, ERROR, f"its {device} does not respond")
    return _MeasurementGap(measurement.probed_at, silence_severity, _NO_REPORT)


def _gap_in_counts(
    measurement: VolumeMeasurement, started_at: float, now: float
) -> _MeasurementGap | None:
    """Return the gap since the last count of the files, or None if no count is due.

    The caller has found that the count is missing or has expired.
    """
    if measurement.fault is not None:
        return None  # The fault has its own condition.
    if now >= measurement.count_expires:
        why = "`du` fails or hangs when it counts the files"
        return _MeasurementGap(measurement.counted_at or started_at, WARNING, why)
    if now >= started_at + STALE_RESULT_SECONDS:
        return _MeasurementGap(started_at, INFO)  # The first count of a huge volume is under way.
    return None
