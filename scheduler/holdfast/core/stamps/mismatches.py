"""Stores that an executor has found the wrong data in the place of a volume, and ends that.

The instance keeps trying to start, with the usual pauses. So it starts by itself when the right
folder is back.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.errors import Conflict
from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task, Volume
from holdfast.core.records.preparation import note_outdated
from holdfast.core.records.stamps import StampRecord, WrongData
from holdfast.core.stamps.reports import newest_record, note_unknown_launch
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.stamp import (
    OLDER,
    OTHER_VOLUME,
    RIGHT,
    UNKNOWN_LAUNCH,
    Mismatch,
    judge,
)


def note_mismatches(ledger: Ledger, name: str, status: TaskStatus, now: float) -> Iterator[Log]:
    """Act on a task of the instance that the executor has refused because of stamps."""
    for mismatch in status.signs.mismatches:
        for volume in ledger.pods[name].local_volumes:
            if volume.id == mismatch.volume:
                yield from _note_mismatch(ledger, name, volume, mismatch, now)


def _note_mismatch(
    ledger: Ledger, name: str, volume: Volume, mismatch: Mismatch, now: float
) -> Iterator[Log]:
    """The stamp is judged again, because an operator may have accepted it since the launch."""
    record, found = newest_record(ledger, volume), mismatch.found
    verdict = judge(record.expected(volume.path, volume.id), found)
    if verdict == RIGHT:
        return
    if verdict == UNKNOWN_LAUNCH:
        assert found is not None
        put_volume(ledger, name, replace(volume, stamp=record.knowing(found.generation.launch)))
        yield from note_unknown_launch(ledger, name, volume)
        return
    wrong = WrongData(
        verdict=verdict,
        since=record.wrong.since if record.wrong else now,
        at=now,
        found=found.generation if found else None,
        other_volume=found.volume if found and verdict == OTHER_VOLUME else "",
        is_empty=not mismatch.has_files,
        while_running=record.wrong is not None and record.wrong.while_running,
    )
    put_volume(ledger, name, replace(volume, stamp=replace(record, wrong=wrong)))


def after_passed_check(pod: Pod, task: Task, status: TaskStatus) -> Pod:
    """Return the instance without the mismatches that this task shows to be over.

    A counter that was set back under a running task catches up in time. Such a stamp passes the
    check although the data is older, so only an operator ends that mismatch.
    """
    has_passed = status.state is TaskState.RUNNING or bool(status.signs.stamps)
    if pod.reservation is None or not has_passed or status.signs.mismatches:
        return pod

    def is_over(volume: Volume) -> bool:
        wrong = volume.stamp.wrong
        return wrong is not None and not wrong.while_running and task.launched >= wrong.at

    if not any(map(is_over, pod.local_volumes)):
        return pod
    volumes = tuple(
        replace(each, stamp=replace(each.stamp, wrong=None)) if is_over(each) else each
        for each in pod.local_volumes
    )
    return _without_refusals(replace(pod, reservation=replace(pod.reservation, volumes=volumes)))


def _without_refusals(pod: Pod) -> Pod:
    """Forget the failures of the instance's tasks, which were refused and have not crashed."""
    tasks = (each if each.run else replace(each, failures=0, failed=None) for each in pod.tasks)
    return replace(pod, tasks=tuple(tasks))


def require_wrong_data(pod: Pod) -> None:
    """Raise Conflict unless there is data to accept. Nobody accepts what has yet to be found."""
    if not pod.wrong_volumes:
        raise Conflict(
            f"no volume of {pod.name} was found to have the wrong data, so there is nothing to"
            f" accept. Nothing was changed. To restart it, type `holdfast pod restart {pod.name}`"
        )


def accept_data(ledger: Ledger, name: str) -> str:
    """Make what was last found on the instance's volumes its data. Return the answer.

    No first-time work runs on files that the records do not know.
    """
    volumes = ledger.pods[name].wrong_volumes
    ledger.put_pod(_without_refusals(ledger.pods[name]))
    for volume in volumes:
        ledger.observed.forget_stamp(volume.id)
        put_volume(ledger, name, replace(volume, stamp=_accepted(volume.stamp), vanished=None))
    paths = ", ".join(volume.path for volume in volumes)
    answer = f"{name} continues with the data that is in volume {paths} now"
    found = (volume.stamp.wrong for volume in volumes)
    is_unknown = any(each and each.verdict != OLDER and not each.is_empty for each in found)
    if is_unknown and (consequence := note_outdated(ledger, name)):
        answer += f". Note that {consequence}"
    return answer


def _accepted(record: StampRecord) -> StampRecord:
    """Return the record that expects the stamp that was found, so that older data is refused."""
    assert record.wrong is not None
    found = record.wrong.found
    if found is None or record.wrong.other_volume:
        return StampRecord(record.launches)
    return StampRecord(record.knowing(found.launch).launches, found)
