"""Follows the stamps that executors report.

A stamp changes every minute, so the newest one is kept in memory. It is stored with the next write
of its instance, for example at the end of a task.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.observed import Observed
from holdfast.core.records.pods import Pod, Reservation, Volume
from holdfast.core.records.preparation import note_outdated
from holdfast.core.records.stamps import StampRecord, WrongData
from holdfast.mesos.messages import TaskStatus
from holdfast_executor.contract.stamp import OLDER, RIGHT, UNKNOWN_LAUNCH, Stamp, judge

OVERTAKING_SECONDS = 30.0
"""One report can overtake another, because Mesos does not keep their order."""


def newest_record(ledger: Ledger, volume: Volume) -> StampRecord:
    """Return the volume's record with the newest stamp that this scheduler has received."""
    generation = ledger.observed.generations.get(volume.id)
    return volume.stamp if generation is None else volume.stamp.with_report(generation)


def with_reported_stamps(ledger: Ledger, held: Reservation) -> Reservation:
    """Return the reservation with the newest stamps, or the same object if it has them."""
    records = [newest_record(ledger, volume) for volume in held.volumes]
    if all(record is volume.stamp for volume, record in zip(held.volumes, records, strict=True)):
        return held
    pairs = zip(held.volumes, records, strict=True)
    return replace(held, volumes=tuple(replace(volume, stamp=record) for volume, record in pairs))


def pod_with_reported_stamps(ledger: Ledger, pod: Pod) -> Pod:
    """Return the instance with the newest stamps, or the same object if it has them."""
    if pod.reservation is None:
        return pod
    held = with_reported_stamps(ledger, pod.reservation)
    return pod if held is pod.reservation else replace(pod, reservation=held)


def note_status_stamps(ledger: Ledger, held: Reservation | None, status: TaskStatus) -> None:
    """Remember the stamps in the status of a task on that reservation.

    An agent may repeat a status long after it was made. So a stamp of an unknown launch is ignored
    here: the volume may have been left by a move since then.
    """
    for stamp in status.signs.stamps if held is not None else ():
        assert held is not None
        for volume in held.volumes:
            if volume.id == stamp.volume and _verdict(ledger, volume, stamp) == RIGHT:
                ledger.observed.generations[volume.id] = stamp.generation


def note_report_stamp(
    ledger: Ledger, name: str, volume: Volume, stamp: Stamp, now: float
) -> Iterator[Log]:
    """Act on the stamp in the report of the executor of an instance.

    Reports are never repeated. So stamps that stay older than that of an earlier report show that
    the volume or the whole machine was set back under its running tasks.
    """
    observed, record = ledger.observed, newest_record(ledger, volume)
    if stamp.volume != volume.id or (record.wrong is not None and record.wrong.while_running):
        return
    if _seconds_behind(observed, stamp, now) >= OVERTAKING_SECONDS:
        wrong = WrongData(OLDER, now, now, stamp.generation, while_running=True)
        put_volume(ledger, name, replace(volume, stamp=replace(record, wrong=wrong)))
        yield Log(f"volume {volume.path} of {name} was set back while its tasks ran", warning=True)
        return
    verdict = _verdict(ledger, volume, stamp)
    if verdict in (RIGHT, UNKNOWN_LAUNCH):
        observed.generations[volume.id] = stamp.generation
    if verdict == UNKNOWN_LAUNCH or (verdict == RIGHT and volume.stamp.reported is None):
        put_volume(ledger, name, replace(volume, stamp=newest_record(ledger, volume)))
    if verdict == UNKNOWN_LAUNCH:
        yield from note_unknown_launch(ledger, name, volume)


def _seconds_behind(observed: Observed, stamp: Stamp, now: float) -> float:
    """Remember the stamp of a report. Return for how long the reports have had older stamps."""
    newest = observed.generations_of_reports.get(stamp.volume)
    if newest is not None and stamp.generation < newest:
        return now - observed.reports_behind.setdefault(stamp.volume, now)
    observed.generations_of_reports[stamp.volume] = stamp.generation
    observed.reports_behind.pop(stamp.volume, None)
    return 0.0


def note_unknown_launch(ledger: Ledger, name: str, volume: Volume) -> Iterator[Log]:
    """Keep first-time work off a volume on which something has run that the records lack."""
    text = f"the stamp of volume {volume.path} of {name} shows a launch that the records lack"
    consequence = note_outdated(ledger, name) or "The instance keeps the data that is there"
    yield Log(f"{text}. {consequence[0].upper()}{consequence[1:]}", warning=True)


def _verdict(ledger: Ledger, volume: Volume, stamp: Stamp) -> str:
    return judge(newest_record(ledger, volume).expected(volume.path, volume.id), stamp)
