"""Finds the files that a running instance keeps outside its volumes, which a stop would erase.

Those are also the open files of a volume whose directory is gone.
"""

from collections.abc import Container

from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import Records
from holdfast.mesos.messages import TaskState
from holdfast.service.image_volumes import erased_by_stop, relies_on_image, rescue


def why_stop_erases(known: Records, pod: Pod, tasks: Container[str] | None = None) -> str:
    """Return which files a stop of these tasks, by default all, would erase; "" if none.

    A pod that has only commands and no `mounts` may ignore its image's paths, and is not held up.
    """
    wanted = next((spec for spec in known.service.pods if spec.type == pod.type), None)
    for task in (t for t in pod.tasks if t.running and (tasks is None or t.name in tasks)):
        launched = known.configs[task.config_id].pod(pod.type)
        is_guarded = relies_on_image(launched) and not launched.ends(task.name)
        if is_guarded and (paths := erased_by_stop(launched, wanted or launched)):
            why = f"a stop would ERASE the files of {pod.name} in {paths}, which no volume keeps"
            return f"{why}. {rescue(pod.name)}"
    return _why_last_copy(known, pod, tasks)


def _why_last_copy(known: Records, pod: Pod, tasks: Container[str] | None) -> str:
    for volume in (each for each in pod.local_volumes if each.vanished is not None):
        for task in (t for t in pod.tasks if tasks is None or t.name in tasks):
            ends = known.configs[task.config_id].pod(pod.type).ends(task.name)
            runs = task.state is TaskState.RUNNING and not (task.stopping or task.paused)
            if runs and not ends and task.launched < (volume.vanished or 0.0):
                return (
                    f"the directory of volume {volume.path} is gone, so the open files of"
                    f" {task.name} may be the LAST COPY. First put the directory back, or save the"
                    f" data through the server. Then type `holdfast pod restart {pod.name} --force`"
                )
    return ""
