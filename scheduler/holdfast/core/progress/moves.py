"""Describes how far each move is, for the API, the metrics and the health conditions.

A *move* takes a pod instance with its data from a source agent to a target agent. Its phases are:

1. WAITING: the move waits for its turn, or for a target.
2. COPYING: a *sender* task copies the volumes while the instance runs. The first pass copies all
   data, and further passes copy the changes.
3. STOPPED: the instance is down for the last pass and a comparison of checksums.
4. SWITCHED: the instance starts on the target. Its old volumes are *retired*: they are kept until
   an operator destroys them.
5. DONE, FAILED or CANCELLED.

*Replicated* volumes are in Ceph. The target only attaches them, so nothing is copied, and RESERVED
replaces COPYING. The exception is a *conversion*, a move with `--storage`, which copies the data to
another kind of volume.

The numbers come from the move's record and from the sender's last report.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from holdfast.core.instances.availability import is_recently_restarted
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import retired_volumes, volumes_of
from holdfast.core.progress.backup_tasks import PAUSED_SECONDS, SILENT_SECONDS, STALLED_SECONDS
from holdfast.core.progress.work_item import WorkItem, WorkUnit, format_size
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import ENDED_MOVE_PHASES, PHASES_BEFORE_SWITCH, Move, MovePhase
from holdfast.core.tasks.progress import ProgressReport
from holdfast.core.view import STALLED_SECONDS as START_SECONDS
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast_executor.contract import transfer

MEGABYTE = 1024 * 1024

SAMPLE_BYTES = 10 * MEGABYTE
"""The remaining time is estimated only after this much, or a hundredth of the total, is copied."""

_LATER_STAGE_TEXTS = {
    transfer.READY: "first pass done, now copying changes",
    transfer.LAST_PASS: "last pass",
    transfer.VERIFY: "comparing checksums",
}
"""The description of each stage of the sender after the first pass, which is `transfer.COPY`."""


@dataclass(frozen=True, slots=True)
class CopyProgress:
    """The numbers of a move's copy. None means that a value is unknown."""

    stage: str | None = None
    """The stage that the sender has reported. None if no sender is reporting."""
    done: int = 0
    """The bytes that this stage has finished."""
    total: int | None = None
    """The bytes of this stage in all."""
    estimated: bool = False
    """Whether `total` is the measured use of the volumes, because the sender has reported none."""
    rate: float | None = None
    """The speed in bytes per second."""
    seconds_left: float | None = None
    """The expected time until the first pass ends."""
    pause_seconds: float | None = None
    """The expected downtime in seconds: the last pass and the pod's shutdown delay."""
    stalled_seconds: float | None = None
    """For how many seconds the first pass has moved no byte. None unless that is unusually long."""


def used_bytes(view: View, name: str) -> int | None:
    """Return the size of the instance's files, or None unless all its volumes were measured."""
    pod = view.pods.get(name)
    if pod is None or pod.reservation is None:
        return None
    measurements = [view.volume_use.get(volume.id) for volume in volumes_of(view, pod)]
    used_mb = [measurement.used for measurement in measurements if measurement is not None]
    if len(used_mb) != len(measurements):
        return None
    return round(sum(used_mb) * MEGABYTE)


def copy_progress(view: View, move: Move) -> CopyProgress:
    """Return the numbers of the move. They are empty if it copies nothing, or was given up."""
    if move.only_reattaches(view.pods.get(move.pod)):
        return CopyProgress()
    if move.phase in (MovePhase.SWITCHED, MovePhase.DONE):
        return CopyProgress(done=move.size or 0, total=move.size)
    if move.phase not in PHASES_BEFORE_SWITCH:
        return CopyProgress()
    report = _last_report_of_sender(view, move)
    measured_bytes = used_bytes(view, move.pod)
    if report is None:
        return CopyProgress(total=measured_bytes, estimated=measured_bytes is not None)
    return _numbers_from_report(view, move, report, measured_bytes)


def _last_report_of_sender(view: View, move: Move) -> ProgressReport | None:
    """Return the last report of the current attempt to copy (the *session*), if there is one."""
    session = move.session
    # A move `wants_target` while it has reserved a target, and still intends to switch to it.
    if session is None or not move.wants_target or session.over or session.sender is None:
        return None
    return view.task_progress.get(session.sender.id)


def _numbers_from_report(
    view: View, move: Move, report: ProgressReport, measured_bytes: int | None
) -> CopyProgress:
    """Return the numbers that follow from the sender's last report.

    `measured_bytes` is the measured use of the volumes. It stands in for a total that the sender
    has not reported (0), unless more than that has already been copied.
    """
    progress = report.progress
    total: int | None = None
    if progress.total:
        total = progress.total
    elif measured_bytes is not None and measured_bytes >= progress.done:
        total = measured_bytes

    idle_seconds = progress.idle  # for how long the sender has copied no byte
    report_age = view.taken_at - report.at
    if report_age >= SILENT_SECONDS:  # a sender that has stopped reporting counts as idle
        idle_seconds += report_age
    rate = progress.rate if progress.rate and idle_seconds < PAUSED_SECONDS else None

    is_first_pass = progress.stage == transfer.COPY
    seconds_left = None
    if is_first_pass and rate and total:
        has_enough_samples = progress.done >= min(total / 100, SAMPLE_BYTES)
        if has_enough_samples and total > progress.done:
            seconds_left = (total - progress.done) / rate

    pause = None
    if progress.pause is not None:  # the sender's estimate of the last pass, in seconds
        pod_type = type_of(move.pod)
        delays = (spec.shutdown_delay for spec in view.service.pods if spec.type == pod_type)
        pause = progress.pause + next(delays, 0)

    return CopyProgress(
        stage=progress.stage,
        done=progress.done,
        total=total,
        estimated=not progress.total and total is not None,
        rate=rate,
        seconds_left=seconds_left,
        pause_seconds=pause,
        stalled_seconds=idle_seconds if is_first_pass and idle_seconds >= STALLED_SECONDS else None,
    )


def is_queued(view: View, move: Move) -> bool:
    """Return whether the move waits while another instance of its pod type is being moved."""
    if move.phase is not MovePhase.WAITING:
        return False
    pod_type = type_of(move.pod)
    return any(
        other.wants_target for other in view.moves.values() if type_of(other.pod) == pod_type
    )


def is_source_in_maintenance(view: View, move: Move) -> bool:
    """Return whether the source host is in maintenance, so that the instance cannot return."""
    return move.source_host in view.evacuations or move.source_host in view.maintenance.cordons


def volumes_retired_by(view: View, move: Move) -> list[str]:
    """Return the ids of the volumes that the move has retired, and that still exist."""
    volume_ids: list[str] = []
    # `move.source` is the id of the reservation that the instance has left.
    for retired in view.retired.values():
        if (
            retired.reason.code is CauseCode.MOVED
            and retired.reservation.resource_id == move.source
        ):
            volume_ids += (volume.id for volume in retired.reservation.volumes)
            break
    if move.storage:
        # A conversion can also retire replicated volumes. The `subject` of the stored reason for
        # their retirement is a list of ids, which includes the id of the move.
        volume_ids += sorted(
            entry.volume.id
            for entry in retired_volumes(view)
            if entry.volume.storage and move.id in entry.reason.subject.split(",")
        )
    return volume_ids


def fails_on_target(view: View, move: Move) -> bool:
    """Return whether the instance still crashes, or is lost, long after its switch."""
    pod = view.pods.get(move.pod)
    if pod is None or move.phase is not MovePhase.SWITCHED:
        return False
    is_failing = any(task.failure_count > 1 or task.uncertain for task in pod.tasks)
    return is_failing and view.taken_at - move.since >= START_SECONDS


def move_title(move: Move) -> str:
    """Return a title such as `move of db-0 from HOST to HOST`. An unknown target is left out."""
    text = f"move of {move.pod} from {move.source_host}"
    target_host = move.target_host or move.to  # the chosen host, or else the requested one
    if target_host:
        text += f" to {target_host}"
    if move.storage:
        text += f" (--storage {move.storage})"
    return text


def describe_move_state(view: View, move: Move) -> str:
    """Return a line that says how far the move is, and what it waits for."""
    if move.phase in ENDED_MOVE_PHASES:
        return f"{move.phase.value}: {move.message}" if move.message else move.phase.value
    pod = view.pods.get(move.pod)
    if move.phase is MovePhase.SWITCHED and pod is not None and is_recently_restarted(pod):
        return f"{move.pod} is ready on {move.target_host}, and must stay so for min-ready-secs"
    if move.only_reattaches(pod):
        return _describe_move_without_copy(view, move)
    if move.phase is MovePhase.SWITCHED:
        return f"the copy is proven equal, and {move.pod} starts on {move.target_host}"

    phrases = [f"{move.pod} is stopped"] if move.phase is MovePhase.STOPPED else []
    phrases += _describe_numbers(copy_progress(view, move), move.phase)
    text = ", ".join(phrases)
    wait = view.move_waits.get(move.pod)
    if wait is None:
        return text or move.phase.value
    return "; ".join(part for part in (text, wait.text) if part)


def _describe_move_without_copy(view: View, move: Move) -> str:
    if move.phase is MovePhase.SWITCHED:
        return f"{move.pod} starts on {move.target_host}, with the same replicated volumes"
    text = f"{move.pod} is stopped" if move.phase is MovePhase.STOPPED else "nothing is copied"
    wait = view.move_waits.get(move.pod)
    return f"{text}; {wait.text}" if wait else text


def _describe_numbers(numbers: CopyProgress, phase: MovePhase) -> Iterator[str]:
    """Yield a phrase for each known value, such as `1.2 GB of 4.0 GB` and `40.0 MB/s`."""
    if numbers.stage is None:
        if numbers.total is not None:
            yield f"about {format_size(numbers.total)} to copy, as of the last measurement"
        return
    if numbers.stage == transfer.READY and phase is MovePhase.STOPPED:
        yield "the last pass is next"
    elif numbers.stage in _LATER_STAGE_TEXTS:
        yield _LATER_STAGE_TEXTS[numbers.stage]
    if numbers.total:
        about = "about " if numbers.estimated else ""
        yield f"{format_size(numbers.done)} of {about}{format_size(numbers.total)}"
    else:
        yield format_size(numbers.done)
    if numbers.rate:
        yield f"{format_size(numbers.rate)}/s"
    if numbers.seconds_left:
        yield f"about {duration(numbers.seconds_left)} left"
    if numbers.pause_seconds is not None and phase is MovePhase.COPYING:
        bound = "at most " if numbers.stage == transfer.COPY else ""
        pause = duration(max(numbers.pause_seconds, 1))
        yield f"pause {bound}about {pause} plus the server's stop and start"
    if numbers.stalled_seconds:
        yield f"no data has moved for {duration(numbers.stalled_seconds)}"


def moves_under_way(view: View) -> Iterator[WorkItem]:
    """Yield an item for each move that has not ended, the oldest first. A move has no plan."""
    # `move.ordered` is the time at which the move was requested.
    for move in sorted(view.moves.values(), key=lambda move: (move.ordered, move.pod)):
        if move.phase in ENDED_MOVE_PHASES:
            continue
        numbers = copy_progress(view, move)
        yield WorkItem(
            kind="move",
            name=move.pod,
            plan="",
            instance=move.pod,
            since=move.ordered,
            text=f"{move_title(move)}: {describe_move_state(view, move)}",
            unit=WorkUnit.BYTES,
            done=numbers.done,
            total=numbers.total,
            estimated=numbers.estimated,
            rate=numbers.rate,
            seconds_left=numbers.seconds_left,
            stalled_seconds=numbers.stalled_seconds,
        )
