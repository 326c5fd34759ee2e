"""Holds the definitions of a service, and compares them with each other and with what has run.

A definition is one version of svc.yml, stored under a config id. During an update the instances
run under different definitions. Plans use the comparisons here to decide whether an instance must
restart, and whether a task must run again.

Each task has a goal: a server must be running and ready, and a ONCE or FINISH task must have
finished. `Task.goal_reached_under` is the config id under which the task last reached its goal.
The deploy plan is the plan that installs and updates the service.
"""

from collections.abc import Mapping

from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import SizeRequest, with_sizes_of_all_instances
from holdfast.core.records.step_status import (
    ConfigComparison,
    StepAim,
    is_done,
    is_done_without_launch,
    planned_tasks,
)
from holdfast.service.changes import pod_changed, running_part
from holdfast.service.encode import pod_config_id
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.one_off import task_changed


class Configs(dict[str, ServiceSpec]):
    """The definitions by config id. Only the ledger, which holds all records, changes them."""

    def __init__(self, configs: Mapping[str, ServiceSpec]) -> None:
        super().__init__(configs)
        self._requested_sizes: Mapping[str, SizeRequest] = {}
        """The sizes to which volumes were resized without a change of svc.yml. See `sizes.py`."""
        self._comparisons: dict[tuple[str, str, str, str | None], bool] = {}
        """Cached results, by pod type, wanted config id, other config id and task name."""
        self._identities: dict[tuple[str, str], str] = {}
        """Cached results of `pod_identity`, by config id and pod type."""

    def set_requested_sizes(self, sizes: Mapping[str, SizeRequest]) -> None:
        """From now on, count a volume as at least as large as was requested for its pod type.

        Example: svc.yml says 10 GB, and an operator has resized the volumes to 20 GB by a command.
        If svc.yml then changes to 20 GB, both versions compare as equal, and no instance restarts.
        """
        self._requested_sizes = sizes
        self._comparisons = {}

    def pod_identity(self, config_id: str, pod_type: str) -> str:
        """Return a digest of those parts of a pod type's definition that affect running tasks."""
        key = (config_id, pod_type)
        if key not in self._identities:
            spec = self[config_id].pod(pod_type)
            self._identities[key] = pod_config_id(running_part(spec))
        return self._identities[key]

    def comparison_with(self, pod_type: str, config_id: str) -> ConfigComparison:
        """Return a function that compares another definition with `config_id`, for one pod type.

        Without a task name, the function returns whether an instance that runs under the other
        definition needs no restart. With a task name, it returns whether the task need not run
        again if it has reached its goal under the other definition.
        """

        def is_equivalent(other_id: str, task_name: str | None = None, /) -> bool:
            if other_id == config_id:
                return True
            key = (pod_type, config_id, other_id, task_name)
            if key not in self._comparisons:
                wanted = self._resized_pod_spec(config_id, pod_type)
                other = self._resized_pod_spec(other_id, pod_type)
                self._comparisons[key] = _are_equivalent(wanted, other, task_name)
            return self._comparisons[key]

        return is_equivalent

    def _pod_spec(self, config_id: str, pod_type: str) -> PodSpec | None:
        """Return the pod type's definition; None if the config id or the pod type is unknown."""
        service = self.get(config_id)
        if service is None:
            return None
        return next((spec for spec in service.pods if spec.type == pod_type), None)

    def _resized_pod_spec(self, config_id: str, pod_type: str) -> PodSpec | None:
        """Return `_pod_spec` with the volume sizes that were requested for all instances."""
        spec = self._pod_spec(config_id, pod_type)
        return None if spec is None else with_sizes_of_all_instances(spec, self._requested_sizes)

    def is_deployed(self, pod: Pod, config_id: str) -> bool:
        """Return whether the instance is deployed under that definition.

        The deploy plan must have tasks for the instance, and all of them must have reached their
        goals.
        """
        is_done_by_task = self.deploy_progress(pod, config_id)
        return bool(is_done_by_task) and all(is_done_by_task.values())

    def deploy_progress(self, pod: Pod, config_id: str) -> dict[str, bool]:
        """Return by task name whether the task has reached its goal under that definition.

        The result has the tasks that the deploy plan launches in the instance. It is empty if the
        definition lacks the pod type.
        """
        spec = self._pod_spec(config_id, pod.type)
        if spec is None:
            return {}
        # With this aim, a goal counts if it was reached under an equivalent definition.
        aim = StepAim(self.comparison_with(pod.type, config_id))
        is_done_by_task = {}
        for name in planned_tasks(self[config_id], pod.type, pod.index):
            task_spec = spec.task(name)
            has_reached_goal = is_done(task_spec, pod.task(name), aim)
            # A task may also count as done without a launch, for example if it would initialize a
            # volume that already has data.
            is_done_by_task[name] = has_reached_goal or is_done_without_launch(task_spec, pod, aim)
        return is_done_by_task

    def finished_tasks(self, pod: Pod) -> dict[str, str]:
        """Return by task name the config id under which each ONCE or FINISH task last finished.

        The work of these tasks is on the instance's volumes. Such a task may be about to run again.
        """
        config_by_task = {}
        for task in pod.tasks:
            if task.goal_reached_under is None:
                continue
            spec = self._pod_spec(task.goal_reached_under, pod.type)
            if spec is not None and spec.ends(task.name):  # the task ends by itself
                config_by_task[task.name] = task.goal_reached_under
        return config_by_task

    def deployed_tasks(self, pod: Pod) -> tuple[str, ...]:
        """Return the names of the deploy plan's tasks under the instance's last deployment.

        The result is empty if the instance was never deployed.
        """
        if not pod.deployed_config_id or self._pod_spec(pod.deployed_config_id, pod.type) is None:
            return ()
        return planned_tasks(self[pod.deployed_config_id], pod.type, pod.index)


def _are_equivalent(wanted: PodSpec | None, other: PodSpec | None, task_name: str | None) -> bool:
    """Return whether a pod, or one task, that has run under `other` also counts under `wanted`."""
    if wanted is None:
        return False
    if other is None:
        # The other definition is unknown. In doubt, a task that has finished does not run again,
        # because it would run over its own work.
        return task_name is not None and wanted.ends(task_name)  # a ONCE or FINISH task
    if task_name is None:
        return not pod_changed(other, wanted)
    return not task_changed(other, wanted, task_name)
