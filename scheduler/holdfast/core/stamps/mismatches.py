"""Records that an executor has found the wrong data in the place of a volume, and clears that.

A *stamp* is a small record on the directory of a persistent volume, with the volume's id and a
counter. The executor refuses to start a task if the stamp is not the one that the launch expects,
and lists the *mismatch* in the task's status update. This happens, for example, after somebody has
restored the agent's disk from a snapshot. The task tracker passes such status updates to this
module, which stores the mismatch in the volume's record (`volume.stamp.wrong`).

A mismatch ends in one of two ways:

- The right directory is back. The pod instance keeps trying to start, with the usual backoff, so
  it then starts without an operator.
- An operator accepts the data that is in the directory (`accept_data`).

*First-time work* is what prepares a new volume, such as a ONCE task that formats it. It must never
run on files that the records do not know.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.errors import Conflict
from holdfast.core.instances.volumes import put_volume
from holdfast.core.records.first_time_work import protect_outdated_instance
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.records.stamps import StampMismatch, StampRecord
from holdfast.core.records.task_records import Task
from holdfast.core.stamps.reports import newest_stamp_record, on_unknown_launch
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.stamp import (
    OLDER,
    OTHER_VOLUME,
    RIGHT,
    UNKNOWN_LAUNCH,
    Mismatch,
    judge,
)


def record_mismatches(
    ledger: Ledger, instance: str, status: TaskStatus, now: float
) -> Iterator[Log]:
    """Store the mismatches that the status update lists for the volumes of the instance.

    Yield the lines to log. The records change only while the caller consumes the iterator.
    """
    # `signs` is what Holdfast's executor has added to the status update.
    for mismatch in status.signs.mismatches:
        for volume in ledger.pods[instance].local_volumes:
            if volume.id == mismatch.volume:
                yield from _record_mismatch(ledger, instance, volume, mismatch, now)


def _record_mismatch(
    ledger: Ledger, instance: str, volume: Volume, mismatch: Mismatch, now: float
) -> Iterator[Log]:
    """Store one mismatch, unless the stamp on the disk is acceptable by now.

    The stamp is compared again, because an operator may have accepted it since the launch. There
    are three results: it is right, it names a launch that the records lack, or the data is wrong.
    """
    record = newest_stamp_record(ledger, volume)
    stamp_on_disk = mismatch.found
    comparison = judge(record.expected(volume.path, volume.id), stamp_on_disk)
    if comparison == RIGHT:
        return
    if comparison == UNKNOWN_LAUNCH:
        # The data is right, and the records are outdated. Add the stamp's launch to the record, so
        # that the next launch accepts this stamp.
        assert stamp_on_disk is not None
        record_with_launch = record.with_launch_reached(stamp_on_disk.generation.launch)
        put_volume(ledger, instance, replace(volume, stamp=record_with_launch))
        yield from on_unknown_launch(ledger, instance, volume)
        return
    # `since` is when the mismatch was first found, and `at` when it was last found. A stamp's
    # *generation* is its launch number and its counter.
    wrong_data = StampMismatch(
        verdict=comparison,
        since=record.wrong.since if record.wrong else now,
        at=now,
        found=stamp_on_disk.generation if stamp_on_disk else None,
        other_volume=stamp_on_disk.volume if stamp_on_disk and comparison == OTHER_VOLUME else "",
        is_empty=not mismatch.has_files,
        while_running=record.wrong is not None and record.wrong.while_running,
    )
    put_volume(ledger, instance, replace(volume, stamp=replace(record, wrong=wrong_data)))


def without_resolved_mismatches(pod: Pod, task: Task, status: TaskStatus) -> Pod:
    """Return the instance without the mismatches that this status update of `task` disproves.

    A task that runs, or that reports stamps, has passed the executor's check. That ends each
    mismatch that was last found before the launch of the task.

    The exception is `while_running`: a virtual machine was reverted to a snapshot with its memory,
    and the task ran on. The executor keeps raising the counter on the older data, so in time the
    stamp passes the check again. Only an operator ends such a mismatch.
    """
    has_passed_check = status.state is TaskState.RUNNING or bool(status.signs.stamps)
    if pod.reservation is None or not has_passed_check or status.signs.mismatches:
        return pod

    def is_resolved(volume: Volume) -> bool:
        wrong_data = volume.stamp.wrong
        if wrong_data is None or wrong_data.while_running:
            return False
        return task.launched_at >= wrong_data.at

    if not any(map(is_resolved, pod.local_volumes)):
        return pod
    volumes = tuple(
        replace(volume, stamp=replace(volume.stamp, wrong=None)) if is_resolved(volume) else volume
        for volume in pod.local_volumes
    )
    pod = replace(pod, reservation=replace(pod.reservation, volumes=volumes))
    return _without_task_failures(pod)


def _without_task_failures(pod: Pod) -> Pod:
    """Return the instance without the failures of its tasks, which were refusals and not crashes.

    A task that was launched for a run of a plan, such as a backup, keeps its failures.
    """
    tasks = (
        task if task.plan_run else replace(task, failure_count=0, last_failure=None)
        for task in pod.tasks
    )
    return replace(pod, tasks=tuple(tasks))


def require_wrong_data(pod: Pod) -> None:
    """Raise Conflict unless a volume of the instance has a recorded mismatch.

    An operator can only accept data that an executor has already found.
    """
    if not pod.wrong_volumes:
        raise Conflict(
            f"no volume of {pod.name} was found to have the wrong data, so there is nothing to"
            f" accept. Nothing was changed. To restart it, type `holdfast pod restart {pod.name}`"
        )


def accept_data(ledger: Ledger, instance: str) -> str:
    """Accept the data that an executor last found on the instance's volumes.

    Return the reply to the operator. A directory may have unknown files: it is not empty, and is
    not just an older copy of its volume. First-time work then counts as done, so that nothing
    formats these files.
    """
    volumes = ledger.pods[instance].wrong_volumes
    ledger.put_pod(_without_task_failures(ledger.pods[instance]))
    for volume in volumes:
        # Forget the newer stamp in memory, and any note that the directory has vanished.
        ledger.observed.forget_stamp(volume.id)
        put_volume(
            ledger, instance, replace(volume, stamp=_accepted_record(volume.stamp), vanished=None)
        )
    paths = ", ".join(volume.path for volume in volumes)
    reply = f"{instance} continues with the data that is in volume {paths} now"
    if any(_has_unknown_files(volume) for volume in volumes):
        skipped_work = protect_outdated_instance(ledger, instance)  # marks first-time work as done
        if skipped_work:
            reply += f". Note that {skipped_work}"
    return reply


def _has_unknown_files(volume: Volume) -> bool:
    wrong_data = volume.stamp.wrong
    return wrong_data is not None and wrong_data.verdict != OLDER and not wrong_data.is_empty


def _accepted_record(record: StampRecord) -> StampRecord:
    """Return a record without the mismatch, which expects the stamp that the executor found.

    So the executor still refuses data that is even older. If the directory had no stamp of this
    volume, the new record expects no stamp.
    """
    assert record.wrong is not None
    generation_on_disk = record.wrong.found
    # A record has the launch numbers that a stamp may name, and the oldest acceptable generation.
    if generation_on_disk is None or record.wrong.other_volume:
        return StampRecord(record.launches)
    return StampRecord(
        record.with_launch_reached(generation_on_disk.launch).launches, generation_on_disk
    )
