"""Lends the idle CPUs of an instance to a restore, or to a backup that stops the instance.

An agent limits a container to the CPUs of its executor and of its running tasks. While the server
is stopped, its reserved CPUs would be unused, and the restore would be throttled. So such work gets
an executor of its own that takes those CPUs, and that ends with the work.

Why does the executor take them, and not the backup's task? That task may hang and be impossible to
kill. If it held the CPUs, the server could never start again. As it is, the server is launched in
this executor with LEAST_CPUS, and can use all CPUs of their common container.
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
"""The label of an executor that has the CPUs of its instance's tasks."""

LEAST_CPUS = 0.001
"""What each of those tasks keeps. Mesos refuses a limit or a cgroup without any CPUs."""

_HasCpus = TypeVar("_HasCpus", TaskSpec, ResourceSetSpec)


def with_idle_cpus(executor: Json, requirement: Requirement, pod: Pod) -> Json:
    """Return a new executor's ExecutorInfo, with the idle CPUs if it is launched for such work.

    `requirement` names the tasks that are launched with the executor.
    """
    spec = requirement.spec
    is_restore = requirement.tasks == (pod.restore_task,)
    plan_name = (requirement.run or "").rpartition("/")[0]  # a run's id is PLAN/NUMBER
    # `stops_for` is true for the plan of a backup for which all other tasks are stopped.
    if not is_restore and not spec.stops_for(plan_name):
        return executor

    labels = operations.as_labels({**parse_labels(executor["labels"]), LABEL: "true"})
    labelled = {**executor, "labels": labels}
    idle_cpus = _reserved_cpus(spec) - _reserved_cpus(with_cpus_left_by(labelled, spec))
    resources = []
    for resource in executor["resources"]:
        if resource["name"] == "cpus":
            resource = operations.portion(resource, resource["scalar"]["value"] + idle_cpus)
        resources.append(resource)
    return {**labelled, "resources": resources}


def with_cpus_left_by(executor: Mapping[str, Any] | None, spec: PodSpec) -> PodSpec:
    """Return the pod's definition with the CPUs that this executor leaves to the tasks."""
    if executor is None or LABEL not in parse_labels(executor.get("labels")):
        return spec

    def with_least_cpus(owner: _HasCpus) -> _HasCpus:
        limits = owner.limits
        if spec.image is not None and owner.cpus and limits.cpus is None:
            # A task with an image has its own cgroup. Its limit keeps the usual CPUs available.
            limits = replace(limits, cpus=owner.cpus)
        return replace(owner, cpus=min(owner.cpus, LEAST_CPUS), limits=limits)

    tasks = tuple(task if task.backup else with_least_cpus(task) for task in spec.tasks)
    return replace(spec, tasks=tasks, resource_sets=tuple(map(with_least_cpus, spec.resource_sets)))


def _reserved_cpus(spec: PodSpec) -> float:
    return sum(resource_set.cpus for resource_set in spec.reserved_sets)
