"""Finds the files of a running pod instance that no volume keeps, so that a stop would erase them.

There are two cases:

- The container image declares a path for its data (`VOLUME`), but the instance was launched without
  a volume there. The files exist only in the container.
- The directory of a persistent volume has vanished from the agent, while a server still has its
  files open. The open files may be the last copy of the data.

In both cases the scheduler refuses to stop the instance on purpose, unless an operator forces it.
"""

from collections.abc import Container, Sequence

from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import InstanceRecords
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.image_volumes import erased_by_stop, relies_on_image, rescue


def why_stop_erases(
    records: InstanceRecords, pod: Pod, task_names: Container[str] | None = None
) -> str:
    """Return which files a stop of these tasks would erase; "" if it erases none.

    Without `task_names`, all tasks of the instance stop.
    """
    tasks = [task for task in pod.tasks if task_names is None or task.name in task_names]
    return _why_image_paths_are_lost(records, pod, tasks) or _why_last_copy(records, pod, tasks)


def _why_image_paths_are_lost(records: InstanceRecords, pod: Pod, tasks: Sequence[Task]) -> str:
    """Return a warning if a running server keeps data in its container; otherwise "".

    This concerns a pod that runs the image's own command, or has `mounts` in svc.yml
    (`relies_on_image`). Any other pod may not use the data paths of its image at all. One-off
    tasks, which end by themselves (`ends`), do not count either.
    """
    target_spec = next((spec for spec in records.service.pods if spec.type == pod.type), None)
    for task in tasks:
        if not task.running:
            continue
        launched_spec = records.configs[task.config_id].pod(pod.type)
        if not relies_on_image(launched_spec) or launched_spec.ends(task.name):
            continue
        # The current svc.yml may declare paths as `scratch`, which means that they may be erased.
        if paths := erased_by_stop(launched_spec, target_spec or launched_spec):
            why = f"a stop would ERASE the files of {pod.name} in {paths}, which no volume keeps"
            return f"{why}. {rescue(pod.name)}"  # `rescue` says how to save the files
    return ""


def _why_last_copy(records: InstanceRecords, pod: Pod, tasks: Sequence[Task]) -> str:
    """Return which server may have the open files of a vanished volume; "" if none may."""
    for volume in pod.local_volumes:
        vanished_at = volume.vanished
        if vanished_at is None:
            continue
        for task in tasks:
            is_one_off = records.configs[task.config_id].pod(pod.type).ends(task.name)
            runs = task.state is TaskState.RUNNING and not (task.stop_cause or task.paused)
            if runs and not is_one_off and task.launched_at < vanished_at:
                return (
                    f"the directory of volume {volume.path} is gone, so the open files of"
                    f" {task.name} may be the LAST COPY. First put the directory back, or save the"
                    f" data through the server. Then type `holdfast pod restart {pod.name} --force`"
                )
    return ""
