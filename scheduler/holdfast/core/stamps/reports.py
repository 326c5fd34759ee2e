"""Keeps track of the newest stamp of each volume, and notices a volume that was set back.

A *stamp* is a small record that the executor writes on the directory of a persistent volume. It has
the volume's id and a *generation*: the number of the last launch, and a counter that grows. The
scheduler sends the newest stamp that it knows with each launch, so that the executor can refuse an
older copy of the volume.

Executors send their stamps in task status updates, and in a *report* once a minute. A stamp changes
every minute, which is too often for ZooKeeper. So the newest generation is kept in memory
(`ledger.observed`), and is stored with the next write of the pod instance's record, for example at
the end of a task.

`judge` compares a stamp with the records. RIGHT means that it is the expected one, and OLDER that
the directory is an older copy. UNKNOWN_LAUNCH means that the volume is the right one, but its stamp
names a launch that the records lack: the records are outdated.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.first_time_work import protect_outdated_instance
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.observed import Observed
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.core.records.stamps import StampMismatch, StampRecord
from holdfast.mesos.messages import TaskStatus
from holdfast_executor.contract.stamp import OLDER, RIGHT, UNKNOWN_LAUNCH, Stamp, judge

OVERTAKING_SECONDS = 30.0
"""For how long the reports must have older stamps before the volume counts as set back.

A single older stamp proves nothing, because Mesos does not keep the order of reports.
"""


def newest_stamp_record(ledger: Ledger, volume: Volume) -> StampRecord:
    """Return the volume's stamp record, updated with the newest generation in memory."""
    generation = ledger.observed.stamp_generations.get(volume.id)
    return volume.stamp if generation is None else volume.stamp.with_report(generation)


def with_reported_stamps(ledger: Ledger, reservation: Reservation) -> Reservation:
    """Return the reservation with the newest stamps, or the same object if it has them already."""
    volumes = reservation.volumes
    records = [newest_stamp_record(ledger, volume) for volume in volumes]
    if all(record is volume.stamp for volume, record in zip(volumes, records, strict=True)):
        return reservation
    updated_volumes = tuple(
        replace(volume, stamp=record) for volume, record in zip(volumes, records, strict=True)
    )
    return replace(reservation, volumes=updated_volumes)


def pod_with_reported_stamps(ledger: Ledger, pod: Pod) -> Pod:
    """Return the instance with the newest stamps, or the same object if it has them already."""
    if pod.reservation is None:
        return pod
    reservation = with_reported_stamps(ledger, pod.reservation)
    return pod if reservation is pod.reservation else replace(pod, reservation=reservation)


def remember_status_stamps(
    ledger: Ledger, reservation: Reservation | None, status: TaskStatus
) -> None:
    """Remember the stamps in a status update of a task that runs on the reservation.

    Only a stamp that the records expect counts. A stamp of an unknown launch proves nothing here.
    An agent may repeat a status update much later, when the instance has already left the volume.
    """
    if reservation is None:
        return
    # `signs` is what Holdfast's executor has added to the status update.
    for stamp in status.signs.stamps:
        for volume in reservation.volumes:
            if volume.id == stamp.volume and _compare_with_records(ledger, volume, stamp) == RIGHT:
                ledger.observed.stamp_generations[volume.id] = stamp.generation


def on_reported_stamp(
    ledger: Ledger, instance: str, volume: Volume, stamp: Stamp, now: float
) -> Iterator[Log]:
    """Process the stamp in a report of the instance's executor, and yield the lines to log.

    Unlike status updates, reports are never repeated. So if the stamps stay older than the stamp of
    an earlier report, the volume or the entire machine was *set back* to a snapshot under its
    running tasks. For example, the counters 41, 42, 17, 18 show that. There are three cases:

    1. The volume is known to be set back. Its reports are ignored until an operator has decided.
    2. This report proves that it was set back. That is stored as wrong data (`record.wrong`).
    3. Otherwise an acceptable stamp is remembered as the newest one.
    """
    observed = ledger.observed
    record = newest_stamp_record(ledger, volume)
    is_known_as_set_back = record.wrong is not None and record.wrong.while_running
    if stamp.volume != volume.id or is_known_as_set_back:
        return

    seconds_with_older_stamps = _track_report_order(observed, stamp, now)
    if seconds_with_older_stamps >= OVERTAKING_SECONDS:
        # The two times say when the mismatch was first and last found.
        wrong_data = StampMismatch(OLDER, now, now, stamp.generation, while_running=True)
        put_volume(ledger, instance, replace(volume, stamp=replace(record, wrong=wrong_data)))
        text = f"volume {volume.path} of {instance} was set back while its tasks ran"
        yield Log(text, warning=True)
        return

    comparison = _compare_with_records(ledger, volume, stamp)
    if comparison not in (RIGHT, UNKNOWN_LAUNCH):
        return
    observed.stamp_generations[volume.id] = stamp.generation
    # Two stamps cannot wait for the next write: the first stamp of a volume, without which a launch
    # accepts any directory, and a stamp with a launch that the records lack.
    is_first_stamp = volume.stamp.reported is None
    if is_first_stamp or comparison == UNKNOWN_LAUNCH:
        put_volume(ledger, instance, replace(volume, stamp=newest_stamp_record(ledger, volume)))
    if comparison == UNKNOWN_LAUNCH:
        yield from on_unknown_launch(ledger, instance, volume)


def _track_report_order(observed: Observed, stamp: Stamp, now: float) -> float:
    """Remember the newest generation among the reports of a volume.

    Return for how many seconds the reports have had older generations; 0 if this one is not older.
    """
    newest_generation = observed.reported_generations.get(stamp.volume)
    if newest_generation is not None and stamp.generation < newest_generation:
        older_since = observed.older_reports_since.setdefault(stamp.volume, now)
        return now - older_since
    observed.reported_generations[stamp.volume] = stamp.generation
    observed.older_reports_since.pop(stamp.volume, None)
    return 0.0


def on_unknown_launch(ledger: Ledger, instance: str, volume: Volume) -> Iterator[Log]:
    """Protect a volume whose stamp shows a launch that the records lack, and yield a warning.

    The records are outdated, and the volume may have data that they do not know. So the work that
    prepares a new volume, such as a ONCE task that formats it, is marked as done.
    """
    text = f"the stamp of volume {volume.path} of {instance} shows a launch that the records lack"
    consequence = (
        protect_outdated_instance(ledger, instance) or "The instance keeps the data that is there"
    )
    yield Log(f"{text}. {consequence[0].upper()}{consequence[1:]}", warning=True)


def _compare_with_records(ledger: Ledger, volume: Volume, stamp: Stamp) -> str:
    """Return how the stamp relates to the expected one, for example RIGHT or OLDER."""
    return judge(newest_stamp_record(ledger, volume).expected(volume.path, volume.id), stamp)
