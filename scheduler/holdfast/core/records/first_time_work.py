"""Keeps first-time work from running on volumes that may already hold data.

First-time work prepares new volumes, and could destroy existing data. It consists of the tasks that
end by themselves (the goals ONCE and FINISH, such as a task that formats the volume), the hooks
`create` and `replace` of svc.yml, and a restore from a backup.

Such work only runs if the instance's record shows every launch on the volumes, and so proves that
the work is still open. Otherwise the work counts as done. That is so, for example, when an instance
returns to old volumes, or when the records were restored from an old copy.

The functions change these fields of an instance's record, the `Pod`:

- `pending_hook` is the hook that must still run.
- `predecessor` is set while a replacement or a restore is under way. For a restore,
  `restore_source` reads from it which backup is restored.
- `tasks_counted_as_done` has the tasks that count as done without a launch. Each name maps to a
  config id, which names the version of svc.yml under which the task counts as done.
- `deployed_config_id` is None until the deploy plan, which installs the service, has completed the
  instance.
"""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import VolumeRetirement
from holdfast.core.records.step_status import planned_tasks


def for_start_on_data(ledger: Ledger, pod: Pod, retirement: VolumeRetirement | None = None) -> Pod:
    """Return the record with which an instance starts on volumes that have data.

    All first-time work counts as done, unless `retirement` proves otherwise. A `retirement` was
    stored when the instance left these volumes. It has the tasks that were `done` by then (None if
    that is not known), and the `hook` that was still open.
    """
    if retirement is not None and retirement.done is not None:
        done = retirement.done
    else:
        done = _first_time_tasks(ledger, pod)
    open_hook = retirement.hook if retirement is not None else None
    pod = replace(_with_done(pod, done), pending_hook=open_hook)

    open_tasks = _first_time_tasks(ledger, pod).keys() - pod.tasks_counted_as_done.keys()
    if not open_tasks:
        return pod
    # Each step is a tuple of the names of the tasks that the deploy plan launches together.
    deploy_steps = ledger.service.steps_in(ledger.service.deploy.name, pod.type, pod.index)
    if deploy_steps and open_tasks.issuperset(deploy_steps[0]):
        # The first step is still open, so the volumes were never prepared. Recovery would just
        # start the server of a deployed instance. So the instance must count as not deployed.
        return replace(pod, deployed_config_id=None)
    return pod


def skip_first_time_work_if_used(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record without first-time work, if its local volumes are used but it has no tasks.

    `reservation.used` says that a task may have run on the volumes. A record without tasks cannot
    say which work was done there. Any other record is returned unchanged, and so is the record of
    an instance that is being restored from a backup.
    """
    if pod.tasks or pod.restore_source:
        return pod
    reservation = pod.reservation
    if reservation is None or not reservation.used or not reservation.volumes:
        return pod
    return _with_done(pod, pod.tasks_counted_as_done or _first_time_tasks(ledger, pod))


def tasks_skipped_by_restore(ledger: Ledger, pod: Pod) -> dict[str, str]:
    """Return `tasks_counted_as_done` for an instance that is about to be restored from a backup.

    An instance that awaits its first start skips all its first-time tasks, because they must not
    run on the backup's data. A deployed instance skips only those that it has done, so a task that
    an update has added since then still runs.
    """
    is_being_replaced = pod.predecessor is not None and pod.restore_source is None
    awaits_first_start = pod.deployed_config_id is None or is_being_replaced
    not_yet_run = _first_time_tasks(ledger, pod) if awaits_first_start else {}
    return {**not_yet_run, **pod.tasks_counted_as_done, **ledger.configs.finished_tasks(pod)}


def without_first_time_work(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record without first-time work, for a record that may have missed later launches.

    The result equals `pod` if no such work is open, or if the instance keeps no data.
    """
    keeps_data = any(spec.type == pod.type and spec.keeps_data for spec in ledger.service.pods)
    # `holds_anything` says that the instance has a reservation, or a volume in Ceph.
    if not keeps_data or not pod.holds_anything:
        return pod
    done = {**pod.tasks_counted_as_done, **ledger.configs.finished_tasks(pod)}
    awaits_first_start = pod.deployed_config_id is None or pod.predecessor is not None
    open_tasks = {}
    for name, config_id in _first_time_tasks(ledger, pod).items():
        # In a deployed instance, a task that was never launched was added by an update. It is meant
        # for existing data, so it still runs.
        if name not in done and (awaits_first_start or pod.task(name)):
            open_tasks[name] = config_id
    if open_tasks or is_half_restored(pod):  # an unfinished restore is first-time work too
        return _with_done(pod, open_tasks)
    return replace(pod, pending_hook=None)


def protect_outdated_instance(ledger: Ledger, name: str) -> str:
    """Store that the instance's first-time work counts as done, because its record is outdated.

    Return a message for the operator, or "" if the record needed no change.
    """
    pod = ledger.pods.get(name)
    if pod is None:
        return ""
    protected = without_first_time_work(ledger, pod)
    if protected == pod:
        return ""
    if pod.reservation is not None and pod.reservation.volumes:
        # `after_launch` records that the volumes exist, so that they are never created again.
        reservation = replace(pod.reservation.after_launch(), used=True)
        protected = replace(protected, reservation=reservation)
    ledger.put_pod(protected)
    return (
        f"the records of {name} are from the time when its volumes were prepared, and it may have"
        " data by now. Its hook, its ONCE and FINISH tasks and its restore count as done. If they"
        f" were not, type `holdfast pod replace {name}`, or repeat the restore"
    )


def _first_time_tasks(ledger: Ledger, pod: Pod) -> dict[str, str]:
    """Return the tasks that prepare the instance's volumes, as `tasks_counted_as_done` has them.

    These are the ONCE and FINISH tasks of the deploy plan, and during a replacement also those of
    the plan `replace`. Each name maps to the id of the service's present definition.
    """
    service = ledger.service
    spec = next((spec for spec in service.pods if spec.type == pod.type), None)
    if spec is None:
        return {}
    task_names = list(planned_tasks(service, pod.type, pod.index))
    if pod.predecessor:
        for step in service.steps_in("replace", pod.type, pod.index):
            task_names.extend(step)
    return {name: ledger.target_id for name in task_names if spec.ends(name)}


def _with_done(pod: Pod, done: Mapping[str, str]) -> Pod:
    """Return the record with the `done` tasks counted as done, and no hook or replacement open.

    One of these tasks may have a launch on record that has not reached its goal. If that launch may
    still run, it is marked as having reached its goal, so that it is not repeated however it ends.
    If the launch has ended, it is dropped from the record.
    """
    tasks = []
    for task in pod.tasks:
        is_unfinished = task.name in done and not task.goal_reached_under
        if not is_unfinished:
            tasks.append(task)
        elif not task.dead:
            tasks.append(replace(task, goal_reached_under=task.config_id))
    all_done = {**done, **pod.tasks_counted_as_done}
    return replace(
        pod, tasks=tuple(tasks), pending_hook=None, predecessor=None, tasks_counted_as_done=all_done
    )
