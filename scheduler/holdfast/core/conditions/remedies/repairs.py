"""The remedies that keep all data of an instance, for each kind of fault."""

from collections.abc import Callable, Iterator

from holdfast.core.conditions.crash_loop import failed_tasks
from holdfast.core.conditions.evidence_age import running_since
from holdfast.core.conditions.remedies.faults import Fault
from holdfast.core.conditions.remedies.remedy import Remedy, Way
from holdfast.core.conditions.volume_room import growth_command
from holdfast.core.evidence.volumes import Short
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.moves import ENDED
from holdfast.core.records.pods import Pod
from holdfast.core.records.unrecorded import WAY_BACK
from holdfast.core.records.writers import hosts_of, unreachable_writers
from holdfast.core.replicated.supply import why_unusable
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract.stamp import MOVED_AWAY

RECENT_UPDATE_SECONDS = 24 * 3600.0
"""A finished update is named as a possible cause of crashes for so long."""


def repairs(view: View, pod: Pod, fault: Fault) -> list[Remedy]:
    """Return the remedies for that fault which lose no write."""
    return list(_OF_FAULTS[fault](view, pod))


def _host(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else "its agent"


def _is_marked_gone(pod: Pod) -> bool:
    return any(task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks)


def _use_duplicate(duplicate_id: str, text: str) -> Remedy:
    return Remedy(Way.USE_DUPLICATE, text, ("volumes", "restore", duplicate_id), duplicate_id)


def _of_lost_agent(view: View, pod: Pod) -> Iterator[Remedy]:
    name = pod.name
    kept = " with all its data" if pod.volume_ids else ""
    if not _is_marked_gone(pod):
        yield Remedy(Way.WAIT, f"Bring {_host(pod)} back, and {name} restarts there{kept}")
    if pod.data_outlives_agent:
        if why := why_unusable(view.replicas, pod):
            yield Remedy(Way.BY_HAND, f"Repair its storage, so that it can fail over: {why}")
        elif not unreachable_writers(view, name, view.away):
            text = "Start it on another agent with its replicated volumes"
            yield Remedy(Way.FAIL_OVER, text, ("pod", "failover", name))
        else:
            yield from _of_second_writer(view, pod)
        return
    if pod.local_volumes and unreachable_writers(view, name, view.away):
        yield from _of_second_writer(view, pod)  # its agent may be back with another id
    for duplicate in view.duplicates.values():
        is_its = duplicate.volumes and duplicate.may_replace_agent_of(pod)
        if is_its and duplicate.is_worth_trying and duplicate.id not in view.intents:
            text = (
                f"If {duplicate.where} is {duplicate.recorded_where} under a new name or address,"
                " or has its disk, start it on its volumes there"
            )
            yield _use_duplicate(duplicate.id, text)


def _of_second_writer(view: View, pod: Pod) -> Iterator[Remedy]:
    hosts = hosts_of(unreachable_writers(view, pod.name, view.away))
    text = (
        f"Make sure that nothing on {hosts} has its external volumes mounted, for example by"
        " turning that machine off. Then confirm it"
    )
    verb = "replace" if pod.reservation is None else "restart"
    words = ("pod", verb, pod.name, "--confirm", f"{pod.name}:stopped")
    yield Remedy(Way.CONFIRM_STOPPED, text, words)


def _of_wrong_data(view: View, pod: Pod) -> Iterator[Remedy]:
    verdicts = {each.stamp.wrong.verdict for each in pod.wrong_volumes if each.stamp.wrong}
    if MOVED_AWAY in verdicts:
        yield Remedy(Way.BY_HAND, f"To keep the newer data, {WAY_BACK}")
    else:
        text = (
            f"Put the right disk or directory back on {_host(pod)}, and type `holdfast pod restart"
            f" {pod.name}`"
        )
        yield Remedy(Way.BY_HAND, text)
    for duplicate in view.duplicates.values():
        is_its = duplicate.pod == pod.name and duplicate.may_be_the_original(view.pods)
        if is_its and duplicate.is_worth_trying:
            text = f"Try the other copy, which {duplicate.where} has"
            yield _use_duplicate(duplicate.id, text)


def _of_faulty_disk(view: View, pod: Pod) -> Iterator[Remedy]:
    yield Remedy(Way.BY_HAND, f"Repair or mount the disk on {_host(pod)}, which keeps its data")


def _of_unusable_image(view: View, pod: Pod) -> Iterator[Remedy]:
    text = "Repair or bring back the volume in its storage, as the runbook says"
    if running_since(pod) is not None:
        text += f". {pod.name} still runs: copy its data out before you take another way"
    yield Remedy(Way.BY_HAND, text)


def _of_full_volume(view: View, pod: Pod) -> Iterator[Remedy]:
    failures = (task.failed for _, task in failed_tasks(view, pod) if task.failures)
    full = [each for each in failures if each and each.kind is FailureKind.DISK_FULL]
    paths = {path for failure in full for path in failure.full_volumes}
    for volume in volumes_of(view, pod):
        known = view.evidence.volumes.get(volume.id)
        short = known.short if known is not None else {}
        # An agent that enforces sizes may not say which volume was too large.
        is_suspect = bool(full) and not paths and Short.SIZE in short
        is_full = volume.path in paths or Short.FULL in short or is_suspect
        if is_full and (words := growth_command(view, pod.name, volume)):
            yield Remedy(Way.GROW, f"Make volume {volume.path} larger, with its data", words)
            return
    yield Remedy(Way.BY_HAND, f"Free space on the disk of {_host(pod)}, or make that disk larger")
    move = view.moves.get(pod.name)
    if move is not None and move.phase not in ENDED:
        yield Remedy(Way.WAIT, "Wait for its move, which is under way")
    elif pod.reservation is not None and all(each.can_grow for each in pod.local_volumes):
        text = "Move it with its data to another agent, if `holdfast agents` shows one with space"
        yield Remedy(Way.MOVE, text, ("pod", "move", pod.name))


def _of_failing_restore(view: View, pod: Pod) -> Iterator[Remedy]:
    if pod.source is None or pod.source.snapshot:
        text = f"Fix the cause that `holdfast explain {pod.name}` shows, and the restore goes on"
        yield Remedy(Way.BY_HAND, text)


def _of_failing_update(view: View, pod: Pod) -> Iterator[Remedy]:
    yield Remedy(Way.BY_HAND, "Correct the definition or setting, and start that as an update")
    # The previous revision may be a failed attempt, too.
    deployed = [each for each in view.revisions if each.config == view.deployed and each.recipe]
    if deployed:
        number = deployed[-1].number
        named = () if number == view.revisions[-1].number - 1 else (str(number),)
        text = f"Return to revision {number}, the last one that ran everywhere"
        yield Remedy(Way.ROLL_BACK, text, ("update", "rollback", *named))


def _of_failing_server(view: View, pod: Pod) -> Iterator[Remedy]:
    worst = max(pod.tasks, key=lambda task: task.failures)
    logs = f"holdfast logs {pod.name} {worst.name}"
    text = f"Fix the cause that `{logs}` shows, which keeps all data"
    last = view.revisions[-1] if view.revisions[1:] else None
    if last and last.at and view.at - last.at < RECENT_UPDATE_SECONDS:
        text += f". The last update was {duration(view.at - last.at)} ago: see `holdfast update"
        text += " history`"
    yield Remedy(Way.BY_HAND, text)


def _of_server_that_is_not_ready(view: View, pod: Pod) -> Iterator[Remedy]:
    text = f"Wait if `holdfast logs {pod.name}` shows that it is still loading or copying data"
    yield Remedy(Way.WAIT, text)


def _of_server_that_was_ready(view: View, pod: Pod) -> Iterator[Remedy]:
    yield from _of_server_that_is_not_ready(view, pod)
    yield Remedy(Way.RESTART, "Restart it on its volumes", ("pod", "restart", pod.name))


def _of_leaving_instance(view: View, pod: Pod) -> Iterator[Remedy]:
    if is_out_of_reach(view, pod):
        yield Remedy(Way.WAIT, f"Bring {_host(pod)} back, and {pod.name} finishes its steps there")
    elif pod.name in view.paused:
        yield Remedy(Way.RESUME, "Resume it", ("pod", "resume", pod.name))
    elif not _is_marked_gone(pod):
        yield from _of_failing_server(view, pod)


def is_out_of_reach(view: View, pod: Pod) -> bool:
    """Return whether the agent of the instance is unreachable, and not marked gone."""
    if _is_marked_gone(pod):
        return False
    is_away = pod.reservation is not None and pod.reservation.agent_id in view.away
    return is_away or any(task.uncertain for task in pod.tasks)


_OF_FAULTS: dict[Fault, Callable[[View, Pod], Iterator[Remedy]]] = {
    Fault.AGENT_LOST: _of_lost_agent,
    Fault.SECOND_WRITER: _of_second_writer,
    Fault.WRONG_DATA: _of_wrong_data,
    Fault.DISK_FAULTY: _of_faulty_disk,
    Fault.IMAGE_UNUSABLE: _of_unusable_image,
    Fault.VOLUME_FULL: _of_full_volume,
    Fault.RESTORE_FAILS: _of_failing_restore,
    Fault.UPDATE_FAILS: _of_failing_update,
    Fault.CANNOT_START: _of_failing_server,
    Fault.CRASHES: _of_failing_server,
    Fault.NEVER_READY: _of_server_that_is_not_ready,
    Fault.NO_LONGER_READY: _of_server_that_was_ready,
    Fault.CANNOT_LEAVE: _of_leaving_instance,
}
