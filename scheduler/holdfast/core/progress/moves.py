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

from holdfast.core.instances.availability import is_recent
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import retired_volumes, volumes_of
from holdfast.core.progress.item import Unit, WorkItem, size
from holdfast.core.progress.transfers import PAUSED_SECONDS, SILENT_SECONDS, STALLED_SECONDS
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import BEFORE_SWITCH, ENDED, Move, MovePhase
from holdfast.core.tasks.progress import Report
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
class Copied:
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
    pause: float | None = None
    """The expected downtime in seconds: the last pass and the pod's shutdown delay."""
    stalled: float | None = None
    """For how many seconds the first pass has moved no byte. None unless that is unusually long."""


def used_bytes(view: View, name: str) -> int | None:
    """Return the size of the instance's files, or None unless all its volumes were measured."""
    pod = view.pods.get(name)
    if pod is None or pod.reservation is None:
        return None
    measurements = [view.used.get(volume.id) for volume in volumes_of(view, pod)]
    used_mb = [measurement.used for measurement in measurements if measurement is not None]
    if len(used_mb) != len(measurements):
        return None
    return round(sum(used_mb) * MEGABYTE)


def copied(view: View, move: Move) -> Copied:
    """Return the numbers of the move. They are empty if it copies nothing, or has ended in vain."""
    if move.reattaches(view.pods.get(move.pod)):
        return Copied()
    if move.phase in (MovePhase.SWITCHED, MovePhase.DONE):
        return Copied(done=move.size or 0, total=move.size)
    if move.phase not in BEFORE_SWITCH:
        return Copied()
    report = _last_report_of_sender(view, move)
    measured_bytes = used_bytes(view, move.pod)
    if report is None:
        return Copied(total=measured_bytes, estimated=measured_bytes is not None)
    return _numbers_from_report(view, move, report, measured_bytes)


def _last_report_of_sender(view: View, move: Move) -> Report | None:
    """Return the last report of the current attempt to copy (the *session*), if there is one."""
    session = move.session
    if session is None or not move.copies or session.over or session.sender is None:
        return None
    return view.progress.get(session.sender.id)


def _numbers_from_report(
    view: View, move: Move, report: Report, measured_bytes: int | None
) -> Copied:
    progress = report.progress
    total: int | None = None
    if progress.total:
        total = progress.total
    elif measured_bytes is not None and measured_bytes >= progress.done:
        total = measured_bytes

    idle_seconds = progress.idle
    report_age = view.at - report.at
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
    if progress.pause is not None:
        pod_type = type_of(move.pod)
        delays = (spec.shutdown_delay for spec in view.service.pods if spec.type == pod_type)
        pause = progress.pause + next(delays, 0)

    return Copied(
        stage=progress.stage,
        done=progress.done,
        total=total,
        estimated=not progress.total and total is not None,
        rate=rate,
        seconds_left=seconds_left,
        pause=pause,
        stalled=idle_seconds if is_first_pass and idle_seconds >= STALLED_SECONDS else None,
    )


def is_queued(view: View, move: Move) -> bool:
    """Return whether the move waits while another instance of its pod type is being moved."""
    if move.phase is not MovePhase.WAITING:
        return False
    pod_type = type_of(move.pod)
    return any(other.copies for other in view.moves.values() if type_of(other.pod) == pod_type)


def source_closed(view: View, move: Move) -> bool:
    """Return whether the source host is in maintenance, so that the instance cannot return."""
    return move.source_host in view.evacuations or move.source_host in view.upkeep.cordons


def retired_by(view: View, move: Move) -> list[str]:
    """Return the ids of the volumes that the move has retired, and that still exist."""
    volume_ids: list[str] = []
    for retired in view.retired.values():
        if (
            retired.reason.code is CauseCode.MOVED
            and retired.reservation.resource_id == move.source
        ):
            volume_ids += (volume.id for volume in retired.reservation.volumes)
            break
    if move.storage:
        # A conversion can also retire replicated volumes. Their records name the move's id.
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
    is_failing = any(task.failures > 1 or task.uncertain for task in pod.tasks)
    return is_failing and view.at - move.since >= START_SECONDS


def title(move: Move) -> str:
    """Return a title such as `move of db-0 from HOST to HOST`. An unknown target is left out."""
    text = f"move of {move.pod} from {move.source_host}"
    target_host = move.target_host or move.to  # the chosen host, or else the requested one
    if target_host:
        text += f" to {target_host}"
    if move.storage:
        text += f" (--storage {move.storage})"
    return text


def state_of(view: View, move: Move) -> str:
    """Return a line that says how far the move is, and what it waits for."""
    if move.phase in ENDED:
        return f"{move.phase.value}: {move.message}" if move.message else move.phase.value
    pod = view.pods.get(move.pod)
    if move.phase is MovePhase.SWITCHED and pod is not None and is_recent(pod):
        return f"{move.pod} is ready on {move.target_host}, and must stay so for min-ready-secs"
    if move.reattaches(pod):
        return _describe_move_without_copy(view, move)
    if move.phase is MovePhase.SWITCHED:
        return f"the copy is proven equal, and {move.pod} starts on {move.target_host}"

    phrases = [f"{move.pod} is stopped"] if move.phase is MovePhase.STOPPED else []
    phrases += _describe_numbers(copied(view, move), move.phase)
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


def _describe_numbers(numbers: Copied, phase: MovePhase) -> Iterator[str]:
    """Yield a phrase for each known value, such as `1.2 GB of 4.0 GB` and `40.0 MB/s`."""
    if numbers.stage is None:
        if numbers.total is not None:
            yield f"about {size(numbers.total)} to copy, as of the last measurement"
        return
    if numbers.stage == transfer.READY and phase is MovePhase.STOPPED:
        yield "the last pass is next"
    elif numbers.stage in _LATER_STAGE_TEXTS:
        yield _LATER_STAGE_TEXTS[numbers.stage]
    if numbers.total:
        about = "about " if numbers.estimated else ""
        yield f"{size(numbers.done)} of {about}{size(numbers.total)}"
    else:
        yield size(numbers.done)
    if numbers.rate:
        yield f"{size(numbers.rate)}/s"
    if numbers.seconds_left:
        yield f"about {duration(numbers.seconds_left)} left"
    if numbers.pause is not None and phase is MovePhase.COPYING:
        bound = "at most " if numbers.stage == transfer.COPY else ""
        pause = duration(max(numbers.pause, 1))
        yield f"pause {bound}about {pause} plus the server's stop and start"
    if numbers.stalled:
        yield f"no data has moved for {duration(numbers.stalled)}"


def moves_under_way(view: View) -> Iterator[WorkItem]:
    """Yield an item for each move that has not ended, the oldest first. A move has no plan."""
    for move in sorted(view.moves.values(), key=lambda move: (move.ordered, move.pod)):
        if move.phase in ENDED:
            continue
        numbers = copied(view, move)
        yield WorkItem(
            kind="move",
            name=move.pod,
            plan="",
            instance=move.pod,
            since=move.ordered,
            text=f"{title(move)}: {state_of(view, move)}",
            unit=Unit.BYTES,
            done=numbers.done,
            total=numbers.total,
            estimated=numbers.estimated,
            rate=numbers.rate,
            seconds_left=numbers.seconds_left,
            stalled=numbers.stalled,
        )
