"""Keeps first-time work off volumes that may hold data.

First-time work is the tasks that end by themselves, the hooks `create` and `replace`, and a
restore. It needs proof that the volumes are new: a record that has followed every launch on them.
Without that proof, the work counts as done.
"""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Left
from holdfast.core.records.step_status import planned_tasks


def on_data(ledger: Ledger, pod: Pod, left: Left | None = None) -> Pod:
    """Return the instance as it starts on volumes with data. Only `left` can show open work."""
    done = _one_offs(ledger, pod) if left is None or left.done is None else left.done
    pod = replace(_with_done(pod, done), hook=left.hook if left is not None else None)
    owed = _one_offs(ledger, pod).keys() - pod.spared.keys()
    steps = ledger.service.steps_in(ledger.service.deploy.name, pod.type, pod.index) if owed else ()
    # Only the deploy plan prepares the volumes before it starts the server.
    return replace(pod, deployed=None) if steps and owed.issuperset(steps[0]) else pod


def unless_new(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record without first-time work, if it knows of no launch on its used volumes."""
    held = pod.reservation
    if pod.tasks or pod.source or held is None or not (held.used and held.volumes):
        return pod
    return _with_done(pod, pod.spared or _one_offs(ledger, pod))


def spared_by_restore(ledger: Ledger, pod: Pod) -> dict[str, str]:
    """Return the tasks that must not run on a backup's data, also if the instance still owes them.

    A task that an update has added since the instance was deployed still runs.
    """
    is_first = pod.deployed is None or (pod.replaced is not None and pod.source is None)
    return {
        **(_one_offs(ledger, pod) if is_first else {}),
        **pod.spared,
        **ledger.configs.finished(pod),
    }


def outdated(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record without first-time work, because it may have missed later launches."""
    keeps_data = any(spec.type == pod.type and spec.keeps_data for spec in ledger.service.pods)
    if not keeps_data or not pod.holds_anything:
        return pod
    done = {**pod.spared, **ledger.configs.finished(pod)}
    is_first = pod.deployed is None or pod.replaced is not None
    owed = {
        name: config
        for name, config in _one_offs(ledger, pod).items()
        if name not in done and (is_first or pod.task(name))
    }
    return _with_done(pod, owed) if owed or is_half_restored(pod) else replace(pod, hook=None)


def note_outdated(ledger: Ledger, name: str) -> str:
    """Store that record for the instance. Return what an operator should know; "" if nothing."""
    pod = ledger.pods.get(name)
    if pod is None or (guarded := outdated(ledger, pod)) == pod:
        return ""
    if (held := pod.reservation) is not None and held.volumes:  # they must not be created again
        guarded = replace(guarded, reservation=replace(held.proven(), used=True))
    ledger.put_pod(guarded)
    return (
        f"the records of {name} are from the time when its volumes were prepared, and it may have"
        " data by now. Its hook, its ONCE and FINISH tasks and its restore count as done. If they"
        f" were not, type `holdfast pod replace {name}`, or repeat the restore"
    )


def _one_offs(ledger: Ledger, pod: Pod) -> dict[str, str]:
    """Return the tasks that prepare the instance's volumes, each with the target's id."""
    service = ledger.service
    spec = next((each for each in service.pods if each.type == pod.type), None)
    if spec is None:
        return {}
    steps = service.steps_in("replace", pod.type, pod.index) if pod.replaced else ()
    names = (*planned_tasks(service, pod.type, pod.index), *(n for step in steps for n in step))
    return {name: ledger.target_id for name in names if spec.ends(name)}


def _with_done(pod: Pod, done: Mapping[str, str]) -> Pod:
    """A task that may still run keeps its record, and is not repeated however it ends."""
    unfinished = {task.name for task in pod.tasks if task.name in done and not task.reached}
    tasks = tuple(
        replace(task, reached=task.config_id) if task.name in unfinished else task
        for task in pod.tasks
        if task.name not in unfinished or not task.dead
    )
    return replace(pod, tasks=tasks, hook=None, replaced=None, spared={**done, **pod.spared})
