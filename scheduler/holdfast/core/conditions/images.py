"""Warns if a server from a container image may keep its data outside its persistent volumes.

Files outside the volumes are lost at the next restart. There are two signs of this mistake:

- The image declares a `VOLUME` path, and svc.yml mounts no volume at that path.
- The server has run for a while, and its volumes are still empty. This catches an image that does
  not declare its path, or whose declaration the scheduler does not know.

An operator silences both warnings by listing the path under `scratch` in svc.yml.

`of_image_volumes` yields the warnings as conditions, which are the faults that operators are shown.
`summary.py` calls it with the view, a snapshot of the service.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.instance_state import recorded_instances
from holdfast.core.conditions.missing_reports import running_since
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.executor_release import release_of
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.service.image_volumes import losing, relies_on_image, rescue, why_lost
from holdfast.service.model import PodSpec
from holdfast_executor.contract.features import MOUNTS

FIRST_FILE_SECONDS = 600.0
"""Most servers have created their first file after running for this long."""


def of_image_volumes(view: View) -> Iterator[Condition]:
    """Yield the warnings for each pod type that has an image."""
    for spec in view.service.pods:
        if not spec.image:
            continue
        pods = recorded_instances(view, spec)
        launched_specs = _launched_specs(view, spec, pods)
        # Keep the definitions that lose data: the server is expected to write to a `VOLUME` path of
        # its image, and no persistent volume is mounted there.
        losing_specs = {
            config_id: launched
            for config_id, launched in launched_specs.items()
            if losing(launched)
        }
        if losing_specs:
            yield from _of_uncovered_paths(view, spec, pods, losing_specs, loses_data=True)
        else:
            yield from _of_uncovered_paths(view, spec, pods, launched_specs, loses_data=False)
            yield from _of_empty_volumes(view, spec, pods)


def _launched_specs(view: View, spec: PodSpec, pods: Sequence[Pod]) -> dict[str, PodSpec]:
    """Return the definitions that running tasks were launched with, by the id of the definition.

    The image and the mounts count as they were launched. Only `scratch` is taken from the present
    `spec`, so that a change of `scratch` counts without a restart.
    """
    launched_specs: dict[str, PodSpec] = {}
    for pod in pods:
        for task in pod.tasks:
            if task.running and task.config_id not in launched_specs:
                launched = view.spec_at_launch(pod, task)
                launched_specs[task.config_id] = replace(launched, scratch=spec.scratch)
    return launched_specs


def _of_uncovered_paths(
    view: View,
    spec: PodSpec,
    pods: Sequence[Pod],
    launched_specs: Mapping[str, PodSpec],
    loses_data: bool,
) -> Iterator[Condition]:
    """Yield a condition if tasks run with one of the `launched_specs` and lack a volume at a path.

    Without `loses_data`, the server's data is redirected to a volume at another path, so the
    condition is only INFO.
    """
    # `why_lost` names the `VOLUME` paths that lack a volume, and returns "" if there are none.
    text_by_config_id = {
        config_id: why_lost(launched) for config_id, launched in launched_specs.items()
    }
    task_by_instance: dict[str, Task] = {}
    for pod in pods:
        for task in pod.tasks:
            if task.running and text_by_config_id.get(task.config_id):
                task_by_instance[pod.name] = task
    if not task_by_instance:
        return
    names = list(task_by_instance)
    oldest_task = min(task_by_instance.values(), key=lambda task: task.launched_at)
    text = text_by_config_id[oldest_task.config_id]
    code = ConditionCode.DATA_OUTSIDE_VOLUME
    severity = code.severity if loses_data else INFO
    # `rescue` returns the steps by which an operator saves the files of a running instance.
    data = f"{code.data} {rescue(min(names))}." if loses_data else ""
    subject = Subject(SubjectType.POD, spec.type)
    yield make_instance_condition(
        view, code, subject, oldest_task.launched_at, text, "", severity, names, data
    )


def _of_empty_volumes(view: View, spec: PodSpec, pods: Sequence[Pod]) -> Iterator[Condition]:
    """Yield a condition if instances have run for a while, and have written no file."""
    since_by_instance: dict[str, float] = {}
    for pod in pods:
        if overdue_since := _first_file_overdue_since(view, pod, spec):
            since_by_instance[pod.name] = overdue_since
    if not since_by_instance:
        return
    names = list(since_by_instance)
    paths = ", ".join(spec.data_mounts or spec.volume_paths)
    text = (
        f"{min(names)} runs, but has written no file to {paths}. Check where {spec.image}"
        " keeps its data"
    )
    code = ConditionCode.VOLUME_UNUSED
    # If the shell commands of svc.yml choose the data's path, and not the image, a wrong path is
    # less likely. Then empty volumes are only INFO.
    severity = code.severity if relies_on_image(spec) else INFO
    since = min(since_by_instance.values())
    yield make_instance_condition(
        view, code, Subject(SubjectType.POD, spec.type), since, text, "", severity, names
    )


def _first_file_overdue_since(view: View, pod: Pod, spec: PodSpec) -> float | None:
    """Return since when the instance's first file is overdue, or None if it is not.

    The file is due FIRST_FILE_SECONDS after the start. It is overdue if a later measurement has
    found all volumes empty. Volumes under `scratch` do not count. An old executor, without the
    feature MOUNTS, does not report empty volumes, so its result is None.
    """
    started_at = running_since(pod)
    if started_at is None or MOUNTS not in release_of(pod.executor).features:
        return None
    scratch_paths = {spec.volume_named(path) for path in spec.scratch}
    volumes = [volume for volume in volumes_of(view, pod) if volume.path not in scratch_paths]
    if not volumes:
        return None
    due_at = started_at + FIRST_FILE_SECONDS
    for volume in volumes:
        measurement = view.evidence.volumes.get(volume.id)
        if measurement is None or not measurement.is_empty or measurement.probed_at < due_at:
            return None
    return due_at
