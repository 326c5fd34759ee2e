"""Gives the idle CPUs of an instance to a restore, and to a backup that stops the instance.

An agent limits a container to the CPUs of its executor and of its running tasks. The executor of
such work takes the idle CPUs, and ends with the work. If the backup's task took them and could not
be killed, the server could not start. This way the server joins the executor, and uses its CPUs.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, TypeVar

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.difference import Json
from holdfast.core.records.pods import Pod
from holdfast.mesos import operations
from holdfast.mesos.parse import parse_labels
from holdfast.service.model import PodSpec, ResourceSetSpec, TaskSpec

LABEL = "holds_idle_cpus"
LEAST_CPUS = 0.001
"""Each task keeps the smallest amount. Mesos refuses a limit or a cgroup without any CPUs."""

_Part = TypeVar("_Part", TaskSpec, ResourceSetSpec)


def with_idle_cpus(executor: Json, wanted: Requirement, pod: Pod) -> Json:
    """Return a new executor, with the CPUs of the other tasks if these wait for its work."""
    spec = wanted.spec
    restores = wanted.tasks == (pod.restore_task,)
    if not restores and not spec.stops_for((wanted.run or "").rpartition("/")[0]):
        return executor
    labels = operations.as_labels({**parse_labels(executor["labels"]), LABEL: "true"})
    labelled = {**executor, "labels": labels}
    idle = _cpus(spec) - _cpus(as_run_by(labelled, spec))
    resources = [
        operations.portion(each, each["scalar"]["value"] + idle) if each["name"] == "cpus" else each
        for each in executor["resources"]
    ]
    return {**labelled, "resources": resources}


def as_run_by(executor: Mapping[str, Any] | None, spec: PodSpec) -> PodSpec:
    """Return the pod with the CPUs that this executor leaves to its tasks."""
    if executor is None or LABEL not in parse_labels(executor.get("labels")):
        return spec

    def reduced(part: _Part) -> _Part:
        limits = part.limits
        if spec.image is not None and part.cpus and limits.cpus is None:
            limits = replace(limits, cpus=part.cpus)  # a task with an image has its own quota
        return replace(part, cpus=min(part.cpus, LEAST_CPUS), limits=limits)

    tasks = tuple(task if task.backup else reduced(task) for task in spec.tasks)
    return replace(spec, tasks=tasks, resource_sets=tuple(map(reduced, spec.resource_sets)))


def _cpus(spec: PodSpec) -> float:
    return sum(each.cpus for each in spec.reserved_sets)
