"""Describes a restore that fails or takes long, and the commands that lead out of it.

An instance does not serve until its restore has succeeded, and a failed restore is retried without
end. So the API and the service's status must say what is wrong and what the operator can do: return
to the previous volumes, restore another backup, or give the restore up.

These functions read a `View`, the immutable snapshot of a service. In an instance's record,
`restore_source` names the backup that it is being restored from: `snapshot` is the backup's id, and
`backup` its section in svc.yml. `address_before_restore` is where the instance served before. An
instance with only that address takes part in a restore, but gets its data from a restored peer.
"""

import shlex
from dataclasses import dataclass
from typing import NamedTuple

from holdfast.core.backups.give_up import (
    PERMANENT_FAILURES,
    can_give_up_restore,
    give_up_arguments,
    restores_for_all,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.homes import retired_before_restore
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.half_restored import UNKNOWN_BACKUP, is_half_restored
from holdfast.core.records.pods import Pod
from holdfast.core.records.restore_groups import why_group_cannot_return
from holdfast.core.records.task_records import Task
from holdfast.core.replicated.returning import volume_id_before_restore
from holdfast.core.tasks.backup_end import failure_code_of
from holdfast.core.view import STALLED_SECONDS, View
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec, backup_task

RESTORE_TRIES = 2
"""After this many failures of the restoring task, the problem counts as lasting."""

SERVER_TRIES = 3
"""The same for the other tasks. A server may fail until its peers have started."""


@dataclass(frozen=True, slots=True)
class FailingRestore:
    """The description of a restore that fails or takes long."""

    text: str
    """The cause, followed by a sentence for each command that leads out."""
    commands: tuple[str, ...]
    """The command lines that lead out."""
    lasting: bool
    """Whether the problem is unlikely to end by itself, so that waiting is pointless."""
    cause: str
    """The beginning of `text`, without the commands."""


class _RestoreProblem(NamedTuple):
    """What is wrong with a restore."""

    phrase: str
    """The end of a sentence that begins with "the restore of db-0"."""
    lasting: bool
    """Whether the problem is unlikely to end by itself."""


def failing_restore(view: View, name: str) -> FailingRestore | None:
    """Return how the instance's restore fails or takes long. None if it has no such restore."""
    pod = view.pods.get(name)
    if (
        pod is None
        or not (pod.restore_source or pod.address_before_restore)
        or view.uninstalling is not None
    ):
        return None
    spec = next((spec for spec in view.service.pods if spec.type == pod.type), None)
    if spec is None or pod.index >= spec.count:
        return None
    # The section's backup task also restores. An instance that copies from a peer has no such task.
    task_name = backup_task(pod.restore_source.backup) if pod.restore_source else ""
    problem = (
        _missing_backup_problem(view, pod, task_name)
        or _failing_task_problem(pod, task_name)
        or _delay_problem(view, pod, task_name)
    )
    if problem is None:
        return None
    ways_out = _ways_out(view, pod, spec)
    advice = ". ".join(f"{purpose}, type `{command}`" for command, purpose in ways_out.items())
    origin = (
        f" from backup {pod.restore_source.snapshot}"
        if pod.restore_source and pod.restore_source.snapshot
        else ""
    )
    cause = f"the restore of {name}{origin} {problem.phrase}"
    return FailingRestore(f"{cause}. {advice}", tuple(ways_out), problem.lasting, cause)


def _missing_backup_problem(view: View, pod: Pod, restore_task: str) -> _RestoreProblem | None:
    """Return the problem if the backup is not known, or svc.yml no longer says how to read it."""
    source = pod.restore_source
    if source is None:
        return None
    # A restore marks the volumes as *half restored* until it succeeds. With UNKNOWN_BACKUP, a
    # volume has that mark, but nothing names its backup.
    if source == UNKNOWN_BACKUP:
        phrase = "broke off: a volume is half restored, and no backup is known that could fill it"
        return _RestoreProblem(phrase, lasting=True)
    if not source.snapshot and is_half_restored(pod) and not pod.has_live_tasks:
        return _RestoreProblem("broke off, and its backup is not known", lasting=True)
    if restore_task not in view.service.backups:
        phrase = f"cannot go on: svc.yml has no `backups.{source.backup}` any more"
        return _RestoreProblem(phrase, lasting=True)
    return None


def _failing_task_problem(pod: Pod, restore_task: str) -> _RestoreProblem | None:
    """Return the problem if the restoring task fails, or another task of the instance does."""
    task = next((task for task in pod.tasks if _is_failing(task)), None)
    if task is None:
        return None
    assert task.last_failure is not None
    log_hint = f"`holdfast logs {pod.name} {task.name}` has its output"
    if task.name != restore_task:
        return _RestoreProblem(
            f"fails, because {task.name} does not start: {log_hint}."
            " Mend the cause, and it goes on",
            lasting=task.last_failure.times >= SERVER_TRIES,
        )
    if failure_code_of(task.last_failure.backup_failure_code) in PERMANENT_FAILURES:
        phrase = f"cannot succeed, however often it is tried: {log_hint}"
        return _RestoreProblem(phrase, lasting=True)
    phrase = f"has failed, and is tried again: {log_hint}"
    return _RestoreProblem(phrase, lasting=task.last_failure.times >= RESTORE_TRIES)


def _is_failing(task: Task) -> bool:
    """Return whether the task has failed by its own fault, and has not recovered."""
    if task.last_failure is None or task.last_failure.kind is FailureKind.AGENT_LOST:
        return False
    never_reached_goal = task.goal_reached_under is None
    return never_reached_goal or (task.dead and task.failure_count > 0)


def _delay_problem(view: View, pod: Pod, restore_task: str) -> _RestoreProblem | None:
    """Return the problem if the restore waits for an agent, a slow task or an offer."""
    now = view.taken_at
    # An `uncertain` task is on an unreachable agent. `since` is when it entered its state.
    if any(task.uncertain for task in pod.tasks):
        lasting = all(now - task.since >= STALLED_SECONDS for task in pod.tasks)
        return _RestoreProblem("waits for an unreachable agent", lasting)
    for task in pod.tasks:
        seconds = now - task.since
        if task.state is not TaskState.RUNNING or task.paused or seconds < STALLED_SECONDS:
            continue
        if task.name == restore_task:
            return _RestoreProblem(
                f"has run for {duration(seconds)}: `holdfast logs {pod.name} {task.name}` has its"
                f" output. If it hangs, `holdfast pod restart {pod.name}` begins it again",
                lasting=False,
            )
        if not task.ready:
            return _RestoreProblem(f"waits until {task.name} is ready", lasting=False)
    waiting_since = view.starting_since.get(pod.name, now)
    if not pod.has_live_tasks and now - waiting_since >= STALLED_SECONDS:
        return _RestoreProblem("finds no room", lasting=True)
    return None


def _ways_out(view: View, pod: Pod, spec: PodSpec) -> dict[str, str]:
    """Return the purpose of each command line that leads out of the restore."""
    if pod.restore_source is not None and pod.restore_source.service:
        # The service is a new copy of another service, and has no data of its own yet.
        return {f"holdfast uninstall --confirm {view.service.name}": "To delete all and begin anew"}
    # Instances that hold copies of each other's data can only go back together.
    together = spec.min_serving_copies is not None
    ways_out = {}
    if volume_id := volume_before_restore(view, pod, spec):
        affected = f"all instances of {spec.type}" if together else pod.name
        command = f"holdfast volumes restore {volume_id}"
        ways_out[command] = f"To return {affected} to the former data"
    confirmation = f" --confirm {spec.type}" if together else ""
    command = f"holdfast restore BACKUP{confirmation}"
    ways_out[command] = "To restore another backup of `holdfast backup list`"
    if can_give_up_restore(spec, pod):
        command = shlex.join(("holdfast", *give_up_arguments(pod.name)))
        how = "with EMPTY volumes" if spec.keeps_data else "without it"
        who = f"ALL instances of {spec.type}" if restores_for_all(spec, pod) else pod.name
        ways_out[command] = f"To give the restore up and start {who} {how}"
    # Without a known backup, the instance can still start empty and copy the data of its peers.
    if pod.restore_source == UNKNOWN_BACKUP and together:
        ways_out[f"holdfast pod replace {pod.name}"] = "To fill it from instances that serve"
    return ways_out


def volume_before_restore(view: View, pod: Pod, spec: PodSpec) -> str:
    """Return the id of a volume from before the restore, for `holdfast volumes restore`.

    That command returns all instances that left their volumes together. Return "" if the volumes
    of one of them are gone or unusable.
    """
    if spec.data_outlives_agent:  # replicated volumes have other records
        return volume_id_before_restore(view, pod, spec)
    # A retired reservation is one that its instance has left. It keeps the previous volumes.
    being_destroyed = view.destroy_intents
    previous = retired_before_restore(view.retired.values(), being_destroyed, pod.name)
    if previous is None:
        return ""
    # The reservations that were left for the same restore. None of them may be unusable.
    group = [retired for retired in view.retired.values() if retired.group == previous.group]
    for retired in group:
        if any(volume.id in being_destroyed for volume in retired.reservation.volumes):
            return ""
        if is_half_restored(retired.former_record):
            return ""
    if why_group_cannot_return(spec, {retired.pod for retired in group}, pod.name):
        return ""
    return previous.reservation.volumes[0].id
