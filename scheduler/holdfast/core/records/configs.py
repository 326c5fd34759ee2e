"""Compares the configurations of a service with each other, and with what instances have run."""

from collections.abc import Mapping

from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import OrderedSize, as_all_are
from holdfast.core.records.step_status import Aim, SameConfig, is_done, is_spared, planned_tasks
from holdfast.service.changes import pod_changed, running_part
from holdfast.service.encode import pod_config_id
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.one_off import task_changed


class Configs(dict[str, ServiceSpec]):
    """The configurations by id. Only the ledger changes them."""

    def __init__(self, configs: Mapping[str, ServiceSpec]) -> None:
        super().__init__(configs)
        self._sizes: Mapping[str, OrderedSize] = {}
        self._same: dict[tuple[str, str, str, str | None], bool] = {}
        self._identities: dict[tuple[str, str], str] = {}

    def compare_with(self, sizes: Mapping[str, OrderedSize]) -> None:
        """From now on, a volume counts as at least as large as was ordered for its pod type."""
        self._sizes, self._same = sizes, {}

    def pod_identity(self, config_id: str, pod_type: str) -> str:
        """Return the identity of what runs of a pod type under a configuration."""
        key = (config_id, pod_type)
        if key not in self._identities:
            spec = self[config_id].pod(pod_type)
            self._identities[key] = pod_config_id(running_part(spec))
        return self._identities[key]

    def asks_the_same(self, pod_type: str, config_id: str) -> SameConfig:
        """Return what compares other configurations with `config_id`, for that pod type."""

        def same(other: str, task: str | None = None, /) -> bool:
            if other == config_id:
                return True
            key = (pod_type, config_id, other, task)
            if key not in self._same:
                here, there = (
                    spec and as_all_are(spec, self._sizes)
                    for spec in (self._pod_of(config_id, pod_type), self._pod_of(other, pod_type))
                )
                self._same[key] = _asks_the_same(here, there, task)
            return self._same[key]

        return same

    def _pod_of(self, config_id: str, pod_type: str) -> PodSpec | None:
        service = self.get(config_id)
        pods = service.pods if service else ()
        return next((pod for pod in pods if pod.type == pod_type), None)

    def is_deployed(self, pod: Pod, config_id: str) -> bool:
        """Return whether all that the deploy plan launches in the instance has reached its goal."""
        reached = self.reached(pod, config_id)
        return bool(reached) and all(reached.values())

    def reached(self, pod: Pod, config_id: str) -> dict[str, bool]:
        """Return what the deploy plan launches in the instance, and whether that has reached its
        goal."""
        spec = self._pod_of(config_id, pod.type)
        if spec is None:
            return {}
        aim = Aim(self.asks_the_same(pod.type, config_id))
        return {
            name: is_done(spec.task(name), pod.task(name), aim)
            or is_spared(spec.task(name), pod, aim)
            for name in planned_tasks(self[config_id], pod.type, pod.index)
        }

    def finished(self, pod: Pod) -> dict[str, str]:
        """Return the tasks of an instance that have finished, and the configuration they last did
        so under: their work is on its volumes. One of them may be about to do it again."""
        return {
            task.name: task.reached
            for task in pod.tasks
            if task.reached is not None
            and (spec := self._pod_of(task.reached, pod.type)) is not None
            and spec.ends(task.name)
        }

    def deployed_tasks(self, pod: Pod) -> tuple[str, ...]:
        """Return what the deploy plan launches in the instance under the configuration it is
        deployed."""
        service = self.get(pod.deployed or "")
        spec = self._pod_of(pod.deployed, pod.type) if pod.deployed else None
        return planned_tasks(service, pod.type, pod.index) if service and spec else ()


def _asks_the_same(here: PodSpec | None, there: PodSpec | None, task: str | None) -> bool:
    if here is None:
        return False
    if there is None:  # in doubt a task that has finished does not run again over its work
        return task is not None and here.ends(task)
    return not (pod_changed(there, here) if task is None else task_changed(there, here, task))
