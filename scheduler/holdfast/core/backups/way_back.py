"""Tells that a restore fails or takes long, and the commands that lead out of it."""

import shlex
from dataclasses import dataclass

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups.give_up import can_give_up, give_up_words
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.homes import former_data
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.groups import why_too_few
from holdfast.core.records.half_restored import MARKED, is_half_restored
from holdfast.core.records.pods import Pod, Task
from holdfast.core.replicated.returning import before_restore
from holdfast.core.tasks.backup_end import trouble_of
from holdfast.core.view import STALLED_SECONDS, View
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec, backup_task

HOPELESS = frozenset({Trouble.DAMAGED, Trouble.NO_SUCH_BACKUP, Trouble.UNSUPPORTED})
"""The troubles that no further try ends."""

RESTORE_TRIES, SERVER_TRIES = 2, 3
"""After so many failures it is not a passing one. Servers may fail until their peers are there."""


@dataclass(frozen=True, slots=True)
class FailingRestore:
    """`text` has the cause and the `commands` that lead out. If it is `lasting`, nobody should wait
    for it any longer."""

    text: str
    commands: tuple[str, ...]
    lasting: bool
    cause: str
    """The beginning of the text, without the commands."""


def failing_restore(view: View, name: str) -> FailingRestore | None:
    """Return how the restore of the instance fails or takes long; otherwise None."""
    pod = view.pods.get(name)
    if pod is None or not (pod.source or pod.home) or view.uninstalling is not None:
        return None
    spec = next((each for each in view.service.pods if each.type == pod.type), None)
    if spec is None or pod.index >= spec.count or (found := _fault(view, pod)) is None:
        return None
    why, lasting = found
    ways = _ways(view, pod, spec)
    told = ". ".join(f"{purpose}, type `{command}`" for command, purpose in ways.items())
    of = f" from backup {pod.source.snapshot}" if pod.source and pod.source.snapshot else ""
    cause = f"the restore of {name}{of} {why}"
    return FailingRestore(f"{cause}. {told}", tuple(ways), lasting, cause)


def _fault(view: View, pod: Pod) -> tuple[str, bool] | None:
    """Return the words that follow "the restore", and whether that lasts."""
    restores = backup_task(pod.source.backup) if pod.source else ""
    if pod.source == MARKED:
        return (
            "broke off: a volume is half restored, and no backup is known that could fill it",
            True,
        )
    unknown = pod.source is not None and not pod.source.snapshot
    if unknown and is_half_restored(pod) and not pod.has_live_tasks:
        return "broke off, and its backup is not known", True
    if pod.source is not None and restores not in view.service.backups:
        return f"cannot go on: svc.yml has no `backups.{pod.source.backup}` any more", True
    for task in filter(_fails, pod.tasks):
        assert task.failed is not None
        log = f"`holdfast logs {pod.name} {task.name}` has its output"
        if task.name != restores:
            why = (
                f"fails, because {task.name} does not start: {log}. Mend the cause, and it goes on"
            )
            return why, task.failed.times >= SERVER_TRIES
        if trouble_of(task.failed.trouble) in HOPELESS:
            return f"cannot succeed, however often it is tried: {log}", True
        return f"has failed, and is tried again: {log}", task.failed.times >= RESTORE_TRIES
    if any(task.uncertain for task in pod.tasks):
        lasting = all(view.at - task.since >= STALLED_SECONDS for task in pod.tasks)
        return "waits for an unreachable agent", lasting
    for task in pod.tasks:
        seconds = view.at - task.since
        if task.state is not TaskState.RUNNING or task.paused or seconds < STALLED_SECONDS:
            continue
        if task.name == restores:
            return (
                f"has run for {duration(seconds)}: `holdfast logs {pod.name} {task.name}` has its"
                f" output. If it hangs, `holdfast pod restart {pod.name}` begins it again",
                False,
            )
        if not task.ready:
            return f"waits until {task.name} is ready", False
    since = view.starting.get(pod.name, view.at)
    if not pod.has_live_tasks and view.at - since >= STALLED_SECONDS:
        return "finds no room", True
    return None


def _fails(task: Task) -> bool:
    own = task.failed is not None and task.failed.kind is not FailureKind.AGENT_LOST
    return own and (task.reached is None or (task.dead and task.failures > 0))


def _ways(view: View, pod: Pod, spec: PodSpec) -> dict[str, str]:
    """Return the commands that work, each with its purpose."""
    if pod.source is not None and pod.source.service:
        name = view.service.name
        return {f"holdfast uninstall --confirm {name}": "To delete all and begin anew"}
    together = spec.min_serving_copies is not None
    ways = {}
    if volume := former_volume(view, pod, spec):
        who = f"all instances of {spec.type}" if together else pod.name
        ways[f"holdfast volumes restore {volume}"] = f"To return {who} to the former data"
    again = f"holdfast restore BACKUP{f' --confirm {spec.type}' if together else ''}"
    ways[again] = "To restore another backup of `holdfast backup list`"
    if can_give_up(spec, pod):
        command = shlex.join(("holdfast", *give_up_words(pod.name)))
        ways[command] = f"To give the restore up and start {pod.name} without it"
    if pod.source == MARKED and together:
        ways[f"holdfast pod replace {pod.name}"] = "To fill it from instances that serve"
    return ways


def former_volume(view: View, pod: Pod, spec: PodSpec) -> str:
    """Return a volume with which the instance, and all that left with it, can return; or ""."""
    if spec.data_outlives_agent:
        return before_restore(view, pod, spec)
    left = former_data(view.retired.values(), view.intents, pod.name)
    if left is None:
        return ""
    group = [each for each in view.retired.values() if each.group == left.group]
    names = {each.pod for each in group}
    whole = not any(v.id in view.intents for each in group for v in each.reservation.volumes)
    whole = whole and not any(is_half_restored(each.former) for each in group)
    return (
        left.reservation.volumes[0].id if whole and not why_too_few(spec, names, pod.name) else ""
    )
