"""Lists, for each lasting fault of a pod instance, the remedies that keep all of its data.

A lasting fault is a fault that restarts will not end, such as a lost agent or a full volume. A
remedy is one way out of the fault: a text for the operator, and the arguments of a `holdfast`
command if a command applies the remedy. This module has one function for each kind of fault, and
the table at its end connects them.

`ranking.py` calls `repairs_for` with the view, a snapshot of the service. It then adds the remedies
that give up volumes or lose writes.

The first arguments of `Remedy` are its kind, its text, and the arguments of its command. The kinds
WAIT and BY_HAND have no command.
"""

from collections.abc import Callable, Iterator

from holdfast.core.conditions.crash_loop import failed_tasks
from holdfast.core.conditions.missing_reports import running_since
from holdfast.core.conditions.moves import why_ended_move_keeps_down
from holdfast.core.conditions.remedies.faults import LastingFault
from holdfast.core.conditions.remedies.in_the_way import after_making_room, locations_of_type
from holdfast.core.conditions.remedies.remedy import Remedy, RemedyKind
from holdfast.core.conditions.volume_space import growth_arguments
from holdfast.core.evidence.volumes import VolumeShortage
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.records.external_writers import unreachable_writers, writer_hosts
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.moves import ENDED_MOVE_PHASES
from holdfast.core.records.pods import Pod
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE
from holdfast.core.replicated.supply import why_volumes_unusable
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract.stamp import MOVED_AWAY

RECENT_UPDATE_SECONDS = 24 * 3600.0
"""An update is mentioned as a possible cause of crashes for this long."""


def repairs_for(view: View, pod: Pod, fault: LastingFault) -> list[Remedy]:
    """Return the remedies for the instance's fault that lose no write."""
    find_repairs = _REPAIRS_BY_FAULT[fault]
    return [*_for_doubted_move(view, pod), *find_repairs(view, pod)]


def _for_doubted_move(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the step without which no repair could start the instance on its volumes."""
    if why := why_ended_move_keeps_down(view, pod.name):
        yield Remedy(RemedyKind.BY_HAND, f"First settle why it may not start: {why}")


def _for_lost_agent(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the ways to start an instance with its data although its agent is lost.

    1. Bring the agent back, unless an operator has marked it gone.
    2. With replicated volumes, fail over. Nothing else is needed then.
    3. With external volumes besides the local ones, confirm that the old task no longer writes.
    4. If another host offers the instance's volumes, start the instance there.
    """
    if not _is_agent_marked_gone(pod):
        kept = " with all its data" if pod.volume_ids else ""
        yield Remedy(
            RemedyKind.WAIT, f"Bring {_host(pod)} back, and {pod.name} restarts there{kept}"
        )
    if pod.data_outlives_agent:  # Its volumes are replicated.
        yield from _failover(view, pod)
        return
    if pod.local_volumes and unreachable_writers(view, pod.name, view.unreachable_agents):
        # The machine may be back under another agent id, while its old task is still unreachable.
        yield from _for_second_writer(view, pod)
    # A duplicate is a reservation of the instance that another host than the recorded host offers.
    for duplicate in view.duplicates.values():
        has_its_volumes = duplicate.volumes and duplicate.may_replace_agent_of(pod)
        is_being_destroyed = duplicate.id in view.destroy_intents
        # A duplicate is worth trying if nothing is known that keeps the instance from starting on
        # it.
        if has_its_volumes and duplicate.is_worth_trying and not is_being_destroyed:
            text = (
                f"If {duplicate.host_label} is {duplicate.recorded_host_label} under a new name"
                " or address,"
                " or has its disk, start it on its volumes there"
            )
            yield _use_duplicate(view, pod, duplicate, text)


def _failover(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the failover, or else the step that must come before it.

    A failover starts the instance on another agent with its replicated volumes, which are in Ceph.
    """
    if why := why_volumes_unusable(view.replicas, pod):
        yield Remedy(RemedyKind.BY_HAND, f"Repair its storage, so that it can fail over: {why}")
    elif unreachable_writers(view, pod.name, view.unreachable_agents):
        yield from _for_second_writer(view, pod)
    else:
        text = "Start it on another agent with its replicated volumes"
        yield Remedy(RemedyKind.FAIL_OVER, text, ("pod", "failover", pod.name))


def _for_second_writer(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the confirmation that no task on an unreachable agent writes to an external volume."""
    hosts = writer_hosts(unreachable_writers(view, pod.name, view.unreachable_agents))
    text = (
        f"Make sure that nothing on {hosts} has its external volumes mounted, for example by"
        " turning that machine off. Then confirm it"
    )
    verb = "replace" if pod.reservation is None else "restart"
    arguments = ("pod", verb, pod.name, "--confirm", f"{pod.name}:stopped")
    yield Remedy(RemedyKind.CONFIRM_STOPPED, text, arguments)


def _for_wrong_data(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the ways to get the right data back when a volume has other or older data."""
    # The executor checks a stamp in each volume's directory. `stamp.wrong` is what it has found.
    mismatches = (volume.stamp.wrong for volume in pod.wrong_volumes)
    if any(mismatch and mismatch.verdict == MOVED_AWAY for mismatch in mismatches):
        # The data was moved to another volume, and the scheduler's outdated records lack that move.
        yield Remedy(RemedyKind.BY_HAND, f"To keep the newer data, {OUTDATED_RECORDS_ADVICE}")
    else:
        text = (
            f"Put the right disk or directory back on {_host(pod)}, and type `holdfast pod restart"
            f" {pod.name}`"
        )
        yield Remedy(RemedyKind.BY_HAND, text)
    # The recorded host may be a clone, while another host offers the original volumes.
    for duplicate in view.duplicates.values():
        may_be_original = duplicate.pod == pod.name and duplicate.may_be_the_original(view.pods)
        if may_be_original and duplicate.is_worth_trying:
            text = f"Try the other copy, which {duplicate.host_label} has"
            yield _use_duplicate(view, pod, duplicate, text)


def _use_duplicate(view: View, pod: Pod, duplicate: Duplicate, text: str) -> Remedy:
    arguments = ("volumes", "restore", duplicate.id)
    remedy = Remedy(RemedyKind.USE_DUPLICATE, text, arguments, confirm=duplicate.id)
    spec = next((spec for spec in view.service.pods if spec.type == pod.type), None)
    if spec is None or pod.index >= spec.count:
        return remedy  # No placement rule holds for an instance that is being removed.
    peers = locations_of_type(view, pod.type).without(pod.name)
    return after_making_room(remedy, first_refusal(spec.placement, duplicate.location, peers))


def _for_faulty_disk(view: View, pod: Pod) -> Iterator[Remedy]:
    yield Remedy(
        RemedyKind.BY_HAND, f"Repair or mount the disk on {_host(pod)}, which keeps its data"
    )


def _for_unusable_image(view: View, pod: Pod) -> Iterator[Remedy]:
    text = "Repair or bring back the volume in its storage, as the runbook says"
    if running_since(pod) is not None:
        text += f". {pod.name} still runs: copy its data out before you take another way"
    yield Remedy(RemedyKind.BY_HAND, text)


def _for_full_volume(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the growth of a full volume if it can grow, or else other ways to get space."""
    for volume in _full_volumes(view, pod):
        if arguments := growth_arguments(view, pod.name, volume):
            yield Remedy(
                RemedyKind.GROW, f"Make volume {volume.path} larger, with its data", arguments
            )
            return
    yield Remedy(
        RemedyKind.BY_HAND, f"Free space on the disk of {_host(pod)}, or make that disk larger"
    )
    move = view.moves.get(pod.name)
    if move is not None and move.phase not in ENDED_MOVE_PHASES:
        yield Remedy(RemedyKind.WAIT, "Wait for its move, which is under way")
    elif pod.reservation is not None and all(volume.can_grow for volume in pod.local_volumes):
        text = "Move it with its data to another agent, if `holdfast agents` shows one with space"
        yield Remedy(RemedyKind.MOVE, text, ("pod", "move", pod.name))


def _full_volumes(view: View, pod: Pod) -> Iterator[AnyVolume]:
    """Yield the volumes that are full, according to a task's failure or to their measurement."""
    has_failed_on_full_disk = False
    paths_in_failures: set[str] = set()
    for _spec, task in failed_tasks(view, pod):
        if (
            task.failure_count
            and task.last_failure
            and task.last_failure.kind is FailureKind.DISK_FULL
        ):
            has_failed_on_full_disk = True
            paths_in_failures.update(task.last_failure.full_volumes)
    # An agent that enforces the sizes of volumes may not say which volume was too large.
    is_full_volume_unnamed = has_failed_on_full_disk and not paths_in_failures
    for volume in volumes_of(view, pod):
        measurement = view.evidence.volumes.get(volume.id)
        measured_shortages = measurement.shortages if measurement is not None else {}
        # In that case, suspect each volume whose use is near its size.
        is_suspect = is_full_volume_unnamed and VolumeShortage.SIZE in measured_shortages
        if (
            volume.path in paths_in_failures
            or VolumeShortage.FULL in measured_shortages
            or is_suspect
        ):
            yield volume


def _for_failing_restore(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the advice to fix the cause. A restore whose backup is not known cannot continue."""
    backup_is_unknown = pod.restore_source is not None and not pod.restore_source.snapshot
    if not backup_is_unknown:
        text = f"Fix the cause that `holdfast explain {pod.name}` shows, and the restore goes on"
        yield Remedy(RemedyKind.BY_HAND, text)


def _for_failing_update(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield a corrected update, and a rollback to the last revision that ran on all instances."""
    yield Remedy(
        RemedyKind.BY_HAND, "Correct the definition or setting, and start that as an update"
    )
    # A revision is a numbered change of the definition. The previous one may be a failed attempt,
    # too, so search for the definition that was last deployed completely. A rollback needs the
    # revision's `recipe`, the stored inputs from which the definition was made.
    good_revisions = [
        revision
        for revision in view.revisions
        if revision.config == view.deployed_config_id and revision.recipe
    ]
    if not good_revisions:
        return
    number = good_revisions[-1].number
    arguments: tuple[str, ...] = ("update", "rollback")
    is_previous_revision = number == view.revisions[-1].number - 1
    if not is_previous_revision:
        arguments += (str(number),)
    text = f"Return to revision {number}, the last one that ran everywhere"
    yield Remedy(RemedyKind.ROLL_BACK, text, arguments)


def _for_failing_task(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the advice to read the log of the task with the most failures."""
    worst_task = max(pod.tasks, key=lambda task: task.failure_count)
    logs_command = f"holdfast logs {pod.name} {worst_task.name}"
    text = f"Fix the cause that `{logs_command}` shows, which keeps all data"
    # The first revision is the installation, and no update.
    updated_at = view.revisions[-1].at if len(view.revisions) > 1 else None
    if updated_at and view.taken_at - updated_at < RECENT_UPDATE_SECONDS:
        age = duration(view.taken_at - updated_at)
        text += f". The last update was {age} ago: see `holdfast update history`"
    yield Remedy(RemedyKind.BY_HAND, text)


def _for_server_never_ready(view: View, pod: Pod) -> Iterator[Remedy]:
    text = f"Wait if `holdfast logs {pod.name}` shows that it is still loading or copying data"
    yield Remedy(RemedyKind.WAIT, text)


def _for_server_no_longer_ready(view: View, pod: Pod) -> Iterator[Remedy]:
    yield from _for_server_never_ready(view, pod)
    yield Remedy(RemedyKind.RESTART, "Restart it on its volumes", ("pod", "restart", pod.name))


def _for_stuck_removal(view: View, pod: Pod) -> Iterator[Remedy]:
    """Yield the way, if any, to let an instance that is being removed finish its last steps."""
    if is_agent_unreachable(view, pod):
        yield Remedy(
            RemedyKind.WAIT, f"Bring {_host(pod)} back, and {pod.name} finishes its steps there"
        )
    elif pod.name in view.paused:
        yield Remedy(RemedyKind.RESUME, "Resume it", ("pod", "resume", pod.name))
    elif not _is_agent_marked_gone(pod):
        yield from _for_failing_task(view, pod)
        text = (
            "No update reaches an instance that is leaving. If the cause is in its definition,"
            f" correct that and raise `count` of {pod.type} to {pod.index + 1}. Lower it again when"
            " that update is complete"
        )
        yield Remedy(RemedyKind.BY_HAND, text)


def is_agent_unreachable(view: View, pod: Pod) -> bool:
    """Return whether the agent of the instance is unreachable, and not marked gone."""
    if _is_agent_marked_gone(pod):
        return False
    if pod.reservation is not None and pod.reservation.agent_id in view.unreachable_agents:
        return True
    return any(task.uncertain for task in pod.tasks)


def _is_agent_marked_gone(pod: Pod) -> bool:
    return any(task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks)


def _host(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else "its agent"


_REPAIRS_BY_FAULT: dict[LastingFault, Callable[[View, Pod], Iterator[Remedy]]] = {
    LastingFault.AGENT_LOST: _for_lost_agent,
    LastingFault.SECOND_WRITER: _for_second_writer,
    LastingFault.WRONG_DATA: _for_wrong_data,
    LastingFault.DISK_FAULTY: _for_faulty_disk,
    LastingFault.IMAGE_UNUSABLE: _for_unusable_image,
    LastingFault.VOLUME_FULL: _for_full_volume,
    LastingFault.RESTORE_FAILS: _for_failing_restore,
    LastingFault.UPDATE_FAILS: _for_failing_update,
    LastingFault.CANNOT_START: _for_failing_task,
    LastingFault.CRASHES: _for_failing_task,
    LastingFault.NEVER_READY: _for_server_never_ready,
    LastingFault.NO_LONGER_READY: _for_server_no_longer_ready,
    LastingFault.CANNOT_LEAVE: _for_stuck_removal,
}
"""For each kind of fault, the function that yields its repairs."""
